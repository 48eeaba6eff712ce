//! `OVER (ORDER BY processing_time)`: aggregates each row with the rows that arrived before it.

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, TimestampMillisecondArray},
    compute::{concat_batches, max},
    datatypes::{Field, Schema, SchemaRef},
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation, physical_expr::PhysicalExpr};
use thalweg_plan::stream::changelog::without_weight;

use super::{Over, Shape, operator::FRAMES};
use crate::{
    operator::{
        changelog,
        link::{Element, Next, Operator},
        times::{sorted_by_time, times},
    },
    state::{Restored, Snapshot, check_schema, local_disk::LocalDisk},
};

/// The state table in which savepoints of earlier releases hold the changelog of all emitted rows.
const EMITTED: u16 = 0;

/// Emits each row at once, with its aggregates and a weight of 1.
pub struct OverByArrival {
    /// Runs on the input rows with their time appended.
    over: Over,
    time: Arc<dyn PhysicalExpr>,
    /// The time of the latest row. Frames need times that never decrease, although senders' clocks differ.
    latest_ms: i64,
    output: SchemaRef,
    /// The restored part of [`EMITTED`].
    emitted: Vec<RecordBatch>,
}

impl OverByArrival {
    /// Creates the operator. `shape.time` must be the number of input columns, and `shape.output` must end
    /// with the weight.
    pub fn new(
        shape: Shape,
        time: Arc<dyn PhysicalExpr>,
        groups: u16,
        memory: MemoryReservation,
    ) -> Result<Self> {
        let field = Arc::new(Field::new("time", time.data_type(&shape.input)?, true));
        let with_time = |schema: &SchemaRef| {
            let mut fields = without_weight(schema).fields().to_vec();
            fields.insert(shape.time, Arc::clone(&field));
            Arc::new(Schema::new(fields))
        };
        let output = Arc::clone(&shape.output);
        let shape = Shape { input: with_time(&shape.input), output: with_time(&output), ..shape };
        let mut over = Over::new(shape, groups, memory)?;
        over.columns.has_peers = false;
        Ok(Self { over, time, latest_ms: i64::MIN, output, emitted: Vec::new() })
    }

    /// Enables spilling, like [`Over::keep_on_disk`].
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) -> Result<()> {
        self.over.keep_on_disk(disk)
    }

    fn with_times(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        let mut columns = rows.columns()[..self.over.shape.time].to_vec();
        columns.push(self.time.evaluate(rows)?.into_array(rows.num_rows())?);
        Ok(RecordBatch::try_new(Arc::clone(&self.over.shape.input), columns)?)
    }

    fn aggregate(&mut self, timed: RecordBatch) -> Result<Vec<Element>> {
        let (schema, mut columns, _) = timed.into_parts();
        let time = &mut columns[self.over.shape.time];
        let ascending =
            TimestampMillisecondArray::from_iter_values(times(time)?.values().iter().map(|time_ms| {
                self.latest_ms = self.latest_ms.max(*time_ms);
                self.latest_ms
            }));
        *time = Arc::new(ascending.with_data_type(time.data_type().clone()));
        let mut results = Vec::new();
        self.over
            .aggregate(&RecordBatch::try_new(schema, columns)?, &mut Next::new(&mut [], &mut results))?;
        self.over.prune(self.latest_ms)?;
        self.over.reserve_or_spill()?;
        Ok(results)
    }

    /// Builds the state from the rows in [`EMITTED`].
    fn replay_emitted(&mut self) -> Result<()> {
        let changes = concat_batches(&self.output, &std::mem::take(&mut self.emitted))?;
        let inputs: Vec<usize> = (0..self.over.shape.time).collect();
        let rows = changelog::insertions(&changelog::net(&changes, &inputs)?)?;
        self.aggregate(sorted_by_time(&self.with_times(&rows)?, self.over.shape.time)?).map(drop)
    }
}

impl Operator for OverByArrival {
    fn rows(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        for result in self.aggregate(self.with_times(&batch)?)? {
            let Element::Rows(result) = result else { continue };
            let (_, mut columns, rows) = result.into_parts();
            columns.remove(self.over.shape.time);
            next.rows(changelog::batch(&self.output, columns, vec![1; rows])?)?;
        }
        Ok(())
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        self.over.snapshot()
    }

    fn takes_state_in_parts(&self) -> bool {
        self.over.takes_state_in_parts()
    }

    fn restore(&mut self, mut restored: Restored) -> Result<()> {
        // A chunk-by-chunk restore ends with a call that has no chunks.
        let is_last = !self.takes_state_in_parts() || restored.chunks.is_empty();
        for chunk in restored.chunks.extract_if(.., |chunk| chunk.table == EMITTED) {
            self.emitted.push(check_schema(&chunk.rows, &self.output)?.clone());
        }
        for chunk in restored.chunks.iter().filter(|chunk| chunk.table == FRAMES) {
            let rows = check_schema(&chunk.rows, &self.over.kept_schema)?;
            let latest_ms = max(times(rows.column(self.over.columns.time))?);
            self.latest_ms = self.latest_ms.max(latest_ms.unwrap_or(i64::MIN));
        }
        self.over.restore(restored)?;
        if is_last && !self.emitted.is_empty() { self.replay_emitted() } else { Ok(()) }
    }
}
