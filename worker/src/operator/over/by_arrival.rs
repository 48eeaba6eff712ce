//! `OVER (ORDER BY processing_time)`: aggregates each row with the rows that arrived before it.

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, TimestampMillisecondArray},
    compute::max,
    datatypes::{Field, Schema, SchemaRef},
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation, physical_expr::PhysicalExpr};

use super::{
    Over, Shape,
    operator::{ENTRIES, FRAMES},
};
use crate::{
    evaluate::times::times,
    operator::traits::{Element, Next, Operator},
    state::{Restored, Snapshot, check_schema, local_disk::LocalDisk},
};

/// Emits each row at once, with its aggregates appended.
pub struct OverByArrival {
    /// Runs on the input rows with their time appended.
    over: Over,
    time: Arc<dyn PhysicalExpr>,
    /// The time of the latest row. Frames need times that never decrease, although senders' clocks differ.
    latest_ms: i64,
}

impl OverByArrival {
    /// Creates the operator. `shape.time` must be the number of input columns.
    pub fn new(
        shape: Shape,
        time: Arc<dyn PhysicalExpr>,
        groups: u16,
        memory: MemoryReservation,
    ) -> Result<Self> {
        let field = Arc::new(Field::new("time", time.data_type(&shape.input)?, true));
        let with_time = |schema: &SchemaRef| {
            let mut fields = schema.fields().to_vec();
            fields.insert(shape.time, Arc::clone(&field));
            Arc::new(Schema::new(fields))
        };
        let shape = Shape { input: with_time(&shape.input), output: with_time(&shape.output), ..shape };
        let mut over = Over::new(shape, groups, memory)?;
        over.partitions.has_peers = false;
        Ok(Self { over, time, latest_ms: i64::MIN })
    }

    /// Enables spilling, like [`Over::keep_on_disk`].
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) -> Result<()> {
        self.over.keep_on_disk(disk)
    }

    fn with_times(&mut self, rows: &RecordBatch) -> Result<RecordBatch> {
        let time = self.time.evaluate(rows)?.into_array(rows.num_rows())?;
        let ascending =
            TimestampMillisecondArray::from_iter_values(times(&time)?.values().iter().map(|time_ms| {
                self.latest_ms = self.latest_ms.max(*time_ms);
                self.latest_ms
            }));
        let mut columns = rows.columns().to_vec();
        columns.push(Arc::new(ascending.with_data_type(time.data_type().clone())));
        Ok(RecordBatch::try_new(Arc::clone(&self.over.shape.input), columns)?)
    }
}

impl Operator for OverByArrival {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let (timed, mut results) = (self.with_times(&batch)?, Vec::new());
        self.over.aggregate(&timed, &mut Next::new(&mut [], &mut results))?;
        for result in results {
            let Element::Rows(mut result) = result else { continue };
            result.remove_column(self.over.shape.time);
            next.rows(result)?;
        }
        self.over.prune(self.latest_ms)?;
        self.over.reserve_or_spill()
    }

    fn handle_memory_pressure(&mut self) -> Result<()> {
        self.over.reserve_or_spill()
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        self.over.snapshot()
    }

    fn takes_state_in_parts(&self) -> bool {
        self.over.takes_state_in_parts()
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        for chunk in &restored.chunks {
            let rows = match chunk.table {
                FRAMES => check_schema(&chunk.rows, &self.over.kept_schema)?.clone(),
                ENTRIES => self.over.rows_of_entries(check_schema(&chunk.rows, &self.over.entry_schema)?)?,
                _ => continue,
            };
            let latest_ms = max(times(rows.column(self.over.shape.keys.len()))?);
            self.latest_ms = self.latest_ms.max(latest_ms.unwrap_or(i64::MIN));
        }
        self.over.restore(restored)
    }
}
