//! The `OverPartitions` operator, for `OVER` functions whose results can change.
//!
//! For example, a new row changes the `LEAD` of the row before it. A row's weight is its multiplicity in the
//! changelog; a negative weight retracts it.

use std::{collections::HashMap, sync::Arc};

use arrow::{
    array::{AsArray as _, Int64Array, RecordBatch, RecordBatchOptions, UInt32Array},
    compute::{cast, concat_batches, kernels::numeric::add, take_arrays, take_record_batch},
    datatypes::{DataType, Int64Type, SchemaRef},
};
use datafusion::{
    error::Result, execution::memory_pool::MemoryReservation, physical_expr::PhysicalExpr,
    physical_plan::sorts::sort::SortExec,
};
use thalweg_plan::{stream::changelog::without_weight, tree::Tree as _};

use super::{
    partitions::{BatchRow, Partitions, sorted_rows},
    reach::{FrameReach, RecomputedRange},
    state::PartitionStore,
};
use crate::{
    evaluate::sort_order::is_newest_first,
    operator::{
        changelog::{self, Weights},
        sub_plan::SubPlan,
        traits::{Next, Operator},
    },
    state::{Restored, Snapshot, key_group::hashes, local_disk::LocalDisk},
};

/// The configuration of an [`OverPartitions`] operator.
pub struct Shape {
    /// The window plan, which is run on the rows around a batch's changes.
    pub functions: SubPlan,
    /// Which rows a changed row affects.
    pub reach: FrameReach,
    /// The `PARTITION BY` expressions.
    pub keys: Vec<Arc<dyn PhysicalExpr>>,
    pub input: SchemaRef,
    /// The input's data columns, the function results, and the weight.
    pub output: SchemaRef,
}

/// Recomputes the rows that a batch can affect, and emits the difference as a changelog.
pub struct OverPartitions {
    functions: SubPlan,
    /// Whether the plan sorts rows that tie against their order of arrival.
    reverses_ties: bool,
    /// The input schema without the weight column.
    input: SchemaRef,
    output: SchemaRef,
    reach: FrameReach,
    state: PartitionStore,
    memory: MemoryReservation,
}

/// The rows that are recomputed for a batch.
#[derive(Default)]
struct RecomputedRows<'a> {
    /// The stored rows whose results may change.
    affected: Vec<u32>,
    /// The stored rows that the plan reads.
    kept: Vec<u32>,
    /// The offsets of the batch's rows that the plan reads.
    added: Vec<u32>,
    /// The input hashes of the rows that are read but not affected. Their frames are incomplete.
    unaffected: foldhash::HashSet<u64>,
    /// For each partition, the position of the first row that is read.
    starts: foldhash::HashMap<usize, usize>,
    /// Each changed group of several peers, with their input hashes in the order that the plan gets.
    ties: Vec<(&'a BatchRow<'a>, Vec<u64>)>,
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
        let partitions = Partitions::new(shape.keys, shape.reach.order(), &columns, input.fields().len())?;
        Ok(Self {
            reverses_ties,
            functions: shape.functions,
            reach: shape.reach,
            state: PartitionStore::new(partitions, 0, Arc::clone(&shape.output), key_groups),
            input,
            output: shape.output,
            memory,
        })
    }

    /// Enables spilling, if the input is partitioned.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) {
        self.state.keep_on_disk(disk);
    }

    /// Applies a batch, and returns the retractions and the insertions of the output.
    fn apply(&mut self, batch: &RecordBatch) -> Result<[RecordBatch; 2]> {
        let (rows, weights) = changelog::split(batch)?;
        let ids = self.state.load(&rows)?;
        let sort_keys = self.state.partitions.sort_keys_of(&rows)?;
        let sorted = sorted_rows(&ids, sort_keys.as_ref());
        let input_hashes = hashes(rows.columns(), rows.num_rows())?;
        let mut selection = RecomputedRows::default();
        for own in sorted.chunk_by(|left, right| left.partition == right.partition) {
            self.select(own, &input_hashes, &weights, &mut selection);
            self.state.partitions.all[own[0].partition].matches_results = true;
        }
        let computed = self.compute(&rows, &selection)?;
        let computed = self.continue_ranks(computed, &selection)?;
        let changes = self.changes(&selection, &computed)?;
        self.state.change(&concat_batches(&self.output, &changes)?)?;
        let partitions = &mut self.state.partitions;
        for (row, computed) in selection.ties {
            let list = partitions.list(row.partition);
            let peers = &list[partitions.peers(list, row.sort_key)];
            let is_same = peers.iter().map(|peer| partitions.hashes(*peer).input).eq(computed);
            partitions.all[row.partition].matches_results &= is_same;
        }
        Ok(changes)
    }

    /// Adds what must be recomputed for the sorted `changes` of one partition to `selection`.
    fn select<'a>(
        &self,
        changes: &'a [BatchRow<'a>],
        input_hashes: &[u64],
        weights: &Weights,
        selection: &mut RecomputedRows<'a>,
    ) {
        let partitions = &self.state.partitions;
        let id = changes[0].partition;
        let list = partitions.list(id);
        let hash = |row: &u32| partitions.hashes(*row).input;
        let mut spans = Vec::new();
        if !partitions.all[id].matches_results {
            spans.push(RecomputedRange { affected: 0..list.len(), read: 0..list.len() });
        }
        // Retractions can cancel stored rows or insertions in this batch.
        let mut retractions: HashMap<u64, i64> = HashMap::new();
        for row in changes.iter().filter(|row| changelog::weight(weights, row.offset) < 0) {
            *retractions.entry(input_hashes[row.offset]).or_default() -=
                changelog::weight(weights, row.offset);
        }
        let mut removed: Vec<usize> = Vec::new();
        let mut staying = Vec::new();
        for changed in changes.chunk_by(|left, right| left.sort_key == right.sort_key) {
            let peers = partitions.peers(list, changed[0].sort_key);
            self.reach.add(&mut spans, partitions, list, &peers);
            staying.clear();
            let mut stays = |hash: u64| match retractions.get_mut(&hash) {
                Some(count) if *count > 0 => {
                    *count -= 1;
                    false
                }
                _ => {
                    staying.push(hash);
                    true
                }
            };
            removed.extend(peers.filter(|at| !stays(hash(&list[*at]))));
            for row in changed {
                let copies =
                    (0..changelog::weight(weights, row.offset)).filter(|_| stays(input_hashes[row.offset]));
                selection.added.extend(copies.map(|_| row.offset as u32));
            }
            if staying.len() > 1 {
                selection.ties.push((&changed[0], std::mem::take(&mut staying)));
            }
        }
        selection.starts.insert(id, spans[0].read.start);
        for RecomputedRange { affected, read } in spans {
            let around = list[read.start..affected.start].iter().chain(&list[affected.end..read.end]);
            selection.unaffected.extend(around.map(hash));
            selection.affected.extend(&list[affected]);
            selection.kept.extend(read.filter(|at| removed.binary_search(at).is_err()).map(|at| list[at]));
        }
    }

    /// Runs the plan on the selected rows.
    fn compute(
        &self,
        rows: &RecordBatch,
        RecomputedRows { kept, added, .. }: &RecomputedRows<'_>,
    ) -> Result<RecordBatch> {
        let schema = self.state.partitions.schema();
        if kept.is_empty() && added.is_empty() {
            return Ok(RecordBatch::new_empty(Arc::clone(schema)));
        }
        // `COUNT(*) OVER ()` has rows without columns.
        let input_rows = |columns, count| {
            let options = RecordBatchOptions::new().with_row_count(Some(count));
            RecordBatch::try_new_with_options(Arc::clone(&self.input), columns, &options)
        };
        let kept = input_rows(
            self.state.partitions.take(kept)?.columns()[..rows.num_columns()].to_vec(),
            kept.len(),
        )?;
        let added = UInt32Array::from(added.clone());
        let added = input_rows(take_arrays(rows.columns(), &added, None)?, added.len())?;
        Ok(concat_batches(schema, &self.functions.run(self.functions.plan(), vec![vec![kept, added]])?)?)
    }

    /// Adds the ranks of the rows that the plan has not read.
    fn continue_ranks(
        &mut self,
        computed: RecordBatch,
        selection: &RecomputedRows<'_>,
    ) -> Result<RecordBatch> {
        if self.reach.ranks.is_empty() {
            return Ok(computed);
        }
        let partitions = &mut self.state.partitions;
        let ids = partitions.intern(&computed)?;
        let starts: Vec<_> = selection.starts.iter().filter(|(_, start)| **start > 0).collect();
        let firsts: Vec<u32> = starts.iter().map(|(id, start)| partitions.list(**id)[**start]).collect();
        let firsts = partitions.take(&firsts)?;
        let mut columns = computed.columns().to_vec();
        for &(column, is_dense) in &self.reach.ranks {
            let stored = cast(firsts.column(column), &DataType::Int64)?;
            let stored = starts.iter().zip(stored.as_primitive::<Int64Type>().values());
            let skipped: foldhash::HashMap<usize, i64> = stored
                .map(|((id, start), rank)| (**id, if is_dense { rank - 1 } else { **start as i64 }))
                .collect();
            let skipped =
                Int64Array::from_iter_values(ids.iter().map(|id| skipped.get(id).copied().unwrap_or(0)));
            columns[column] = add(&columns[column], &cast(&skipped, columns[column].data_type())?)?;
        }
        Ok(RecordBatch::try_new(computed.schema(), columns)?)
    }

    /// Diffs the rows emitted so far against the recomputed rows. Returns retractions and insertions.
    fn changes(&self, selection: &RecomputedRows<'_>, current: &RecordBatch) -> Result<[RecordBatch; 2]> {
        let mut out: HashMap<u64, Vec<u32>> = HashMap::new();
        for row in &selection.affected {
            out.entry(self.state.partitions.hashes(*row).whole).or_default().push(*row);
        }
        let mut new = Vec::new();
        for (row, hashes) in self.state.partitions.hashes_of(current)?.iter().enumerate() {
            if !selection.unaffected.contains(&hashes.input)
                && out.get_mut(&hashes.whole).and_then(Vec::pop).is_none()
            {
                new.push(row as u32);
            }
        }
        if self.reverses_ties {
            new.reverse();
        }
        let mut gone: Vec<u32> = out.into_values().flatten().collect();
        gone.sort_unstable();
        let weighted = |rows: RecordBatch, weight: i64| {
            changelog::batch(&self.output, rows.columns().to_vec(), vec![weight; rows.num_rows()])
        };
        let new = take_record_batch(current, &UInt32Array::from(new))?;
        Ok([weighted(self.state.partitions.take(&gone)?, -1)?, weighted(new, 1)?])
    }

    fn reserve_or_spill(&mut self) -> Result<()> {
        let bytes = self.state.fit(&self.memory)?;
        self.memory.try_resize(bytes)
    }
}

impl Operator for OverPartitions {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let mut retractions = Vec::new();
        let mut insertions = Vec::new();
        for part in self.state.split(&batch)? {
            let [retracted, inserted] = self.apply(&part)?;
            retractions.push(retracted);
            insertions.push(inserted);
            self.reserve_or_spill()?;
        }
        // A row that moves to another partition must be retracted before it is inserted.
        next.rows_in_parts(&concat_batches(&self.output, retractions.iter().chain(&insertions))?)
    }

    fn handle_memory_pressure(&mut self) -> Result<()> {
        self.reserve_or_spill()
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot::default();
        self.state.snapshot(&mut snapshot)?;
        Ok(snapshot)
    }

    fn takes_state_in_parts(&self) -> bool {
        self.state.can_spill()
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        self.state.restore(restored.chunks, &self.memory)?;
        self.reserve_or_spill()
    }
}
