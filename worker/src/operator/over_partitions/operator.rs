//! The `OverPartitions` operator, for `OVER` functions whose results can change.
//!
//! For example, a new row changes the `LEAD` of the row before it. A row's weight is its multiplicity in the
//! changelog; a negative weight retracts it. The state log (`log`) records changes for incremental
//! checkpoints.

use std::{collections::HashMap, sync::Arc};

use arrow::{
    array::{ArrayRef, Int64Array, RecordBatch, RecordBatchOptions, UInt32Array},
    compute::{concat_batches, take_arrays, take_record_batch},
    datatypes::SchemaRef,
};
use datafusion::{
    error::Result, execution::memory_pool::MemoryReservation, physical_expr::PhysicalExpr,
    physical_plan::sorts::sort::SortExec,
};
use thalweg_plan::{stream::changelog::without_weight, tree::Tree as _};

use super::partitions::Partitions;
use crate::{
    evaluate::sort_order::is_newest_first,
    operator::{
        changelog,
        sub_plan::SubPlan,
        traits::{Next, Operator},
    },
    state::{Restored, Snapshot, check_schema, id_set::IdSet, key_group::hashes, state_log::StateLog},
};

/// The configuration of an [`OverPartitions`] operator.
pub struct Shape {
    /// The window plan, which is run on whole partitions.
    pub functions: SubPlan,
    /// The `PARTITION BY` expressions.
    pub keys: Vec<Arc<dyn PhysicalExpr>>,
    pub input: SchemaRef,
    /// The input's data columns, the function results, and the weight.
    pub output: SchemaRef,
}

/// Recomputes every partition that a batch touches and emits the difference as a changelog.
pub struct OverPartitions {
    functions: SubPlan,
    /// Whether the plan sorts rows that tie against their order of arrival.
    reverses_ties: bool,
    /// The input schema without the weight column.
    input: SchemaRef,
    output: SchemaRef,
    partitions: Partitions,
    touched: IdSet,
    log: StateLog,
    key_groups: u16,
    memory: MemoryReservation,
}

impl OverPartitions {
    /// Creates the operator with empty state.
    pub fn new(shape: Shape, key_groups: u16, memory: MemoryReservation) -> Result<Self> {
        let input = without_weight(&shape.input);
        let columns = without_weight(&shape.output);
        let reverses_ties = shape.functions.plan().exists(|node| {
            let last = node.downcast_ref::<SortExec>().and_then(|sort| sort.expr().last());
            Ok(last.is_some_and(|key| is_newest_first(&key.expr, key.options)))
        })?;
        Ok(Self {
            reverses_ties,
            functions: shape.functions,
            partitions: Partitions::new(shape.keys, &columns, input.fields().len())?,
            input,
            output: shape.output,
            touched: IdSet::default(),
            log: StateLog::new(0),
            key_groups,
            memory,
        })
    }

    /// For the partitions that `batch` touches, returns the ids of the rows emitted so far, and the input
    /// rows after applying the batch.
    fn touched_rows(&mut self, batch: &RecordBatch) -> Result<(Vec<u32>, RecordBatch)> {
        let (rows, weights) = changelog::split(batch)?;
        let partitions = self.partitions.intern(&rows)?;
        let input_hashes = hashes(rows.columns(), rows.num_rows())?;
        partitions.iter().for_each(|partition| {
            self.touched.mark(*partition);
        });
        let touched = self.touched.take();
        let before: Vec<u32> =
            touched.iter().flat_map(|partition| self.partitions.list(*partition as usize)).copied().collect();
        // Count the retractions of each row. They can cancel stored rows or insertions in this batch.
        let mut retractions: HashMap<(usize, u64), i64> = HashMap::new();
        for (row, partition) in partitions.iter().enumerate() {
            let weight = changelog::weight(&weights, row);
            if weight < 0 {
                *retractions.entry((*partition, input_hashes[row])).or_default() -= weight;
            }
        }
        let mut stays = |partition: usize, hash: u64| match retractions.get_mut(&(partition, hash)) {
            Some(count) if *count > 0 => {
                *count -= 1;
                false
            }
            _ => true,
        };
        let mut kept = Vec::with_capacity(before.len());
        for partition in touched {
            let list = self.partitions.list(partition as usize).iter();
            kept.extend(list.filter(|row| stays(partition as usize, self.partitions.hashes(**row).input)));
        }
        let mut added = Vec::new();
        for (row, partition) in partitions.iter().enumerate() {
            for _ in 0..changelog::weight(&weights, row) {
                if stays(*partition, input_hashes[row]) {
                    added.push(row as u32);
                }
            }
        }
        // `COUNT(*) OVER ()` has rows without columns.
        let input_rows = |columns, count| {
            let options = RecordBatchOptions::new().with_row_count(Some(count));
            RecordBatch::try_new_with_options(Arc::clone(&self.input), columns, &options)
        };
        let kept =
            input_rows(self.partitions.take(&kept)?.columns()[..rows.num_columns()].to_vec(), kept.len())?;
        let added = UInt32Array::from(added);
        let added = input_rows(take_arrays(rows.columns(), &added, None)?, added.len())?;
        Ok((before, concat_batches(&self.input, [&kept, &added])?))
    }

    /// Diffs the rows emitted so far against the recomputed rows. Returns `None` if nothing changed.
    fn changes(&self, before: &[u32], current: Vec<RecordBatch>) -> Result<Option<RecordBatch>> {
        let columns = without_weight(&self.output);
        let current = concat_batches(&columns, &current)?;
        let mut out: HashMap<u64, Vec<u32>> = HashMap::new();
        for row in before {
            out.entry(self.partitions.hashes(*row).whole).or_default().push(*row);
        }
        let mut new = Vec::new();
        for (row, hashes) in self.partitions.hashes_of(&current)?.iter().enumerate() {
            if out.get_mut(&hashes.whole).and_then(Vec::pop).is_none() {
                new.push(row as u32);
            }
        }
        if self.reverses_ties {
            new.reverse();
        }
        let mut gone: Vec<u32> = out.into_values().flatten().collect();
        gone.sort_unstable();
        if gone.is_empty() && new.is_empty() {
            return Ok(None);
        }
        let weights = gone.iter().map(|_| -1).chain(new.iter().map(|_| 1));
        let weights: ArrayRef = Arc::new(Int64Array::from_iter_values(weights));
        let parts = [self.partitions.take(&gone)?, take_record_batch(&current, &UInt32Array::from(new))?];
        let mut all = concat_batches(&columns, &parts)?.columns().to_vec();
        all.push(weights);
        Ok(Some(RecordBatch::try_new(Arc::clone(&self.output), all)?))
    }

    fn resize(&mut self) -> Result<()> {
        self.memory.try_resize(self.partitions.bytes() + self.log.bytes())
    }
}

impl Operator for OverPartitions {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let (before, current) = self.touched_rows(&batch)?;
        let computed = match current.num_rows() {
            0 => Vec::new(),
            _ => self.functions.run(self.functions.plan(), vec![vec![current]])?,
        };
        let Some(changes) = self.changes(&before, computed)? else { return Ok(()) };
        self.partitions.change(&changes, usize::MAX)?;
        self.log.push(changes.clone());
        if self.log.is_long(self.partitions.len()) {
            self.log.clear();
            self.partitions.all()?.into_iter().for_each(|part| self.log.push(part));
        }
        self.resize()?;
        next.rows_in_parts(&changes)
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot::default();
        let partitions = &self.partitions;
        self.log.snapshot(&mut snapshot, self.key_groups, |batch| partitions.keys_of(batch))?;
        Ok(snapshot)
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        for chunk in restored.chunks {
            check_schema(&chunk.rows, &self.output)?;
            self.partitions.change(&chunk.rows, usize::MAX)?;
            self.log.restore(chunk);
        }
        self.resize()
    }
}
