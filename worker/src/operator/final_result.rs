//! Materializes the result of a streaming query over bounded input. It sums the changelog, then applies
//! `ORDER BY`, `OFFSET` and `LIMIT`.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, Int64Array, RecordBatch, RecordBatchOptions},
    compute::{lexsort_to_indices, take_record_batch},
    datatypes::{Int64Type, SchemaRef},
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};
use thalweg_plan::stream::changelog::{is_updating, with_weight};

use super::{
    changelog,
    traits::{Next, Operator},
};
use crate::{
    evaluate::sort_order::SortOrder,
    state::{
        Restored, Snapshot, check_schema, id_set::IdSet, key_table::KeyTable, row_store::RowStore,
        state_log::StateLog,
    },
    watermark::Watermark,
};

/// Maximum rows per output batch.
const BATCH_ROWS: usize = 8192;

/// Buffers all rows and emits the result when the input ends.
pub struct FinalResult {
    order_by: SortOrder,
    skip: usize,
    fetch: usize,
    schema: SchemaRef,
    buffer: Buffer,
    log: StateLog,
    key_groups: u16,
    memory: MemoryReservation,
}

enum Buffer {
    /// All rows of an insert-only input.
    InsertOnly(RowStore),
    /// The distinct rows of an updating input, with their multiplicities. `dirty` has the rows whose count
    /// has changed since the last snapshot.
    Updating { rows: KeyTable, counts: Vec<i64>, dirty: IdSet },
}

impl FinalResult {
    /// Creates the operator. `skip` is the `OFFSET`, `fetch` the `LIMIT`, and `schema` the output schema.
    pub fn new(
        order_by: SortOrder,
        skip: usize,
        fetch: usize,
        input: &SchemaRef,
        schema: SchemaRef,
        key_groups: u16,
        memory: MemoryReservation,
    ) -> Result<Self> {
        let buffer = match is_updating(input) {
            false => Buffer::InsertOnly(RowStore::new(Arc::clone(&schema))),
            true => Buffer::Updating {
                rows: KeyTable::new(Arc::clone(&schema))?,
                counts: Vec::new(),
                dirty: IdSet::default(),
            },
        };
        Ok(Self { order_by, skip, fetch, schema, buffer, log: StateLog::new(0), key_groups, memory })
    }

    fn bytes(&self) -> usize {
        let buffer = match &self.buffer {
            Buffer::InsertOnly(rows) => rows.bytes(),
            Buffer::Updating { rows, counts, .. } => rows.bytes() + counts.capacity() * size_of::<i64>(),
        };
        buffer + self.log.bytes()
    }

    fn all(&self) -> Result<RecordBatch> {
        let (columns, rows): (Vec<ArrayRef>, usize) = match &self.buffer {
            Buffer::InsertOnly(rows) => {
                let all: Vec<u32> = (0..rows.count() as u32).collect();
                (rows.take(&all)?, all.len())
            }
            Buffer::Updating { rows, counts, .. } => {
                let repeated = |(row, count): (usize, &i64)| {
                    std::iter::repeat_n(row as u32, usize::try_from(*count).unwrap_or(0))
                };
                let all: Vec<u32> = counts.iter().enumerate().flat_map(repeated).collect();
                (rows.take(&all)?, all.len())
            }
        };
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        Ok(RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?)
    }

    fn emit(&self, next: &mut Next<'_>) -> Result<()> {
        let mut all = self.all()?;
        if !self.order_by.is_empty() && all.num_rows() > 0 {
            let order = lexsort_to_indices(&self.order_by.columns(&all)?, None)?;
            all = take_record_batch(&all, &order)?;
        }
        let end = self.skip.saturating_add(self.fetch).min(all.num_rows());
        for offset in (self.skip.min(end)..end).step_by(BATCH_ROWS) {
            next.rows(all.slice(offset, BATCH_ROWS.min(end - offset)))?;
        }
        Ok(())
    }
}

impl Operator for FinalResult {
    fn process_batch(&mut self, batch: RecordBatch, _: &mut Next<'_>) -> Result<()> {
        match &mut self.buffer {
            Buffer::InsertOnly(rows) => rows.push(batch.columns().to_vec(), batch.num_rows())?,
            Buffer::Updating { rows, counts, dirty } => {
                let (batch, weights) = changelog::split(&batch)?;
                rows.intern(batch.columns(), batch.num_rows())?;
                counts.resize(rows.count(), 0);
                for (row, number) in rows.numbers().iter().enumerate() {
                    counts[*number] += changelog::weight(&weights, row);
                    dirty.mark(*number);
                }
            }
        }
        self.memory.try_resize(self.bytes())
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        if watermark == Watermark::END {
            self.emit(next)?;
        }
        next.watermark(watermark)
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        match &mut self.buffer {
            Buffer::InsertOnly(rows) => rows.seal().iter().for_each(|block| self.log.push(block.clone())),
            Buffer::Updating { rows, counts, dirty } => {
                for part in dirty.take().chunks(64 << 10) {
                    let mut columns = rows.take(part)?;
                    let values = part.iter().map(|number| counts[*number as usize]);
                    columns.push(Arc::new(Int64Array::from_iter_values(values)));
                    self.log.push(RecordBatch::try_new(with_weight(&self.schema), columns)?);
                }
            }
        }
        let mut snapshot = Snapshot::default();
        // The operator runs in a single subtask, so its state needs no key.
        self.log.snapshot(&mut snapshot, self.key_groups, |_| Ok(Vec::new()))?;
        Ok(snapshot)
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        for chunk in restored.chunks {
            match &mut self.buffer {
                Buffer::InsertOnly(rows) => {
                    let batch = check_schema(&chunk.rows, &self.schema)?;
                    rows.push(batch.columns().to_vec(), batch.num_rows())?;
                    rows.seal();
                }
                Buffer::Updating { rows, counts, .. } => {
                    let batch = check_schema(&chunk.rows, &with_weight(&self.schema))?;
                    let (columns, last) = batch.columns().split_at(batch.num_columns() - 1);
                    rows.intern(columns, batch.num_rows())?;
                    counts.resize(rows.count(), 0);
                    let values = last[0].as_primitive::<Int64Type>().values();
                    rows.numbers().iter().zip(values).for_each(|(number, count)| counts[*number] = *count);
                }
            }
            self.log.restore(chunk);
        }
        self.memory.try_resize(self.bytes())
    }
}
