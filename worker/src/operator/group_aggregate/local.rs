//! Mini-batch pre-aggregation: reduces the rows of each key to one partial aggregate, normally before the
//! exchange.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, Int64Array, RecordBatch, RecordBatchOptions},
    datatypes::SchemaRef,
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};
use thalweg_plan::stream::MiniBatch;

use super::{
    accumulators::{Accumulators, Rows, gather, state_columns},
    factory::{Retractions, create_accumulators},
};
use crate::{
    operator::{
        changelog,
        traits::{Next, Operator},
        window_aggregate::Kernel,
    },
    state::key_table::KeyTable,
    wall_clock::now_ms,
    watermark::Watermark,
};

/// Maximum rows per output batch.
const BATCH_ROWS: usize = 8192;

/// The local phase of a group aggregation. It flushes before every barrier, so it has no checkpointed state.
pub struct LocalGroupAggregate {
    kernel: Kernel,
    schema: SchemaRef,
    keys: KeyTable,
    /// The total weight of each group's rows: insertions minus retractions.
    weights: Vec<i64>,
    aggregates: Vec<Box<dyn Accumulators>>,
    mini_batch: MiniBatch,
    /// The number of input rows in the current mini-batch, which started at `since_ms`.
    rows: u64,
    since_ms: Option<i64>,
    memory: MemoryReservation,
}

impl LocalGroupAggregate {
    /// Creates an operator that emits partial aggregates of `schema`: key, weight, then accumulator states.
    pub fn new(
        kernel: Kernel,
        mini_batch: MiniBatch,
        schema: SchemaRef,
        memory: MemoryReservation,
    ) -> Result<Self> {
        let key_schema = Arc::clone(kernel.key_schema());
        let mut aggregates = create_accumulators(&kernel, Retractions::None)?;
        // Only sums of floats have other state with retractions, and only if the plan has columns for that state.
        if key_schema.fields().len() + 1 + state_columns(&aggregates) < schema.fields().len() {
            aggregates = create_accumulators(&kernel, Retractions::OfAnyRows)?;
        }
        Ok(Self {
            kernel,
            schema,
            keys: KeyTable::new(key_schema)?,
            weights: Vec::new(),
            aggregates,
            mini_batch,
            rows: 0,
            since_ms: None,
            memory,
        })
    }

    fn accumulate(&mut self, batch: &RecordBatch) -> Result<()> {
        let (rows, weights) = changelog::split(batch)?;
        let input = self.kernel.rows(&rows)?;
        self.keys.intern(&input.keys, input.rows)?;
        self.weights.resize(self.keys.count(), 0);
        for aggregate in &mut self.aggregates {
            aggregate.resize(self.keys.count());
        }
        let groups = self.keys.numbers();
        for (row, group) in groups.iter().enumerate() {
            self.weights[*group] += changelog::weight(&weights, row);
        }
        for (aggregate, (columns, mask)) in
            self.aggregates.iter_mut().zip(input.values.iter().zip(&input.filters))
        {
            let filter = Rows::filter(mask.as_ref());
            aggregate.update(&Rows { groups, columns, filter, weights: weights.as_ref() })?;
        }
        self.rows += input.rows as u64;
        self.since_ms.get_or_insert_with(now_ms);
        Ok(())
    }

    /// Emits the partial aggregates and starts a new mini-batch.
    fn flush(&mut self, next: &mut Next<'_>) -> Result<()> {
        if self.rows == 0 {
            return Ok(());
        }
        let groups: Vec<u32> = (0..self.keys.count() as u32).collect();
        for part in groups.chunks(BATCH_ROWS) {
            let mut columns: Vec<ArrayRef> = self.keys.take(part)?;
            columns.push(Arc::new(Int64Array::from(gather(&self.weights, part))));
            for aggregate in &mut self.aggregates {
                columns.extend(aggregate.states(part)?);
            }
            let options = RecordBatchOptions::new().with_row_count(Some(part.len()));
            next.rows(RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?)?;
        }
        self.keys = KeyTable::new(Arc::clone(self.kernel.key_schema()))?;
        self.weights.clear();
        for aggregate in &mut self.aggregates {
            aggregate.keep(&[])?;
        }
        self.memory.free();
        (self.rows, self.since_ms) = (0, None);
        Ok(())
    }

    fn bytes(&self) -> usize {
        let aggregates: usize = self.aggregates.iter().map(|aggregate| aggregate.bytes()).sum();
        self.keys.bytes() + self.weights.capacity() * size_of::<i64>() + aggregates
    }
}

impl Operator for LocalGroupAggregate {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        self.accumulate(&batch)?;
        let is_full = self.rows >= self.mini_batch.rows;
        if is_full || self.memory.try_resize(self.bytes()).is_err() {
            self.flush(next)?;
        }
        Ok(())
    }

    /// Flushes only at the end of input. The result has no event time, so other watermarks may overtake
    /// buffered rows.
    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        if watermark == Watermark::END {
            self.flush(next)?;
        }
        next.watermark(watermark)
    }

    fn before_barrier(&mut self, next: &mut Next<'_>) -> Result<()> {
        self.flush(next)
    }

    fn wake_at_ms(&self) -> Option<i64> {
        let wait_ms = i64::try_from(self.mini_batch.wait_ms).unwrap_or(i64::MAX);
        self.since_ms.map(|since| since.saturating_add(wait_ms))
    }

    fn handle_timer(&mut self, now_ms: i64, next: &mut Next<'_>) -> Result<()> {
        match self.wake_at_ms() {
            Some(at) if at <= now_ms => self.flush(next),
            _ => Ok(()),
        }
    }
}
