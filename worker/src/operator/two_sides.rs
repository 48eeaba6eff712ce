//! The parts of a window join: a row buffer per side, and a DataFusion join to run over buffered rows.

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::{
    error::Result,
    execution::memory_pool::MemoryReservation,
    physical_plan::{
        ExecutionPlan,
        joins::{HashJoinExec, PartitionMode},
    },
};

use super::{
    sub_plan::{PlanOutput, SubPlan},
    traits::Side,
};
use crate::state::{
    Snapshot, StateChunk, check_schema, event_time_buffer::EventTimeBuffer, local_disk::LocalDisk,
    sorted_runs::SortPosition,
};

/// The state table id of a join's left side.
pub const LEFT: u16 = 0;
/// The state table id of a join's right side.
pub const RIGHT: u16 = 1;

/// The buffered rows of both sides of a join, which share one memory budget.
pub struct TwoSides {
    pub left: EventTimeBuffer,
    pub right: EventTimeBuffer,
    /// The schemas of the left and right inputs.
    pub inputs: [SchemaRef; 2],
}

impl TwoSides {
    /// Returns the buffer of one side.
    pub fn of(&mut self, side: Side) -> &mut EventTimeBuffer {
        match side {
            Side::Left => &mut self.left,
            Side::Right => &mut self.right,
        }
    }

    /// Returns the size of both sides' rows in memory.
    pub fn bytes(&self) -> usize {
        self.left.bytes() + self.right.bytes()
    }

    /// Enables spilling to `disk` for both sides.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) {
        self.left.keep_on_disk(disk);
        self.right.keep_on_disk(disk);
    }

    /// Resizes `memory` to fit the rows, spilling both sides first if necessary.
    pub fn fit(&mut self, memory: &MemoryReservation) -> Result<()> {
        if !self.left.has_room(memory, self.bytes(), 0) {
            self.left.spill()?;
            self.right.spill()?;
        }
        memory.try_resize(self.bytes())
    }

    /// Returns the end of the next read step for both sides, like [`EventTimeBuffer::reach`].
    pub fn reach(&mut self, until_ms: i64) -> Result<Option<SortPosition>> {
        let both = [self.left.reach(until_ms)?, self.right.reach(until_ms)?];
        Ok(both.into_iter().flatten().min())
    }

    /// Adds the rows of both sides to a snapshot.
    pub fn snapshot(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.left.snapshot(snapshot)?;
        self.right.snapshot(snapshot)
    }

    /// Restores each chunk to the side that its table id names.
    pub fn restore(&mut self, chunks: Vec<Arc<StateChunk>>) -> Result<()> {
        for chunk in chunks {
            let (rows, schema) = match chunk.table {
                LEFT => (&mut self.left, &self.inputs[0]),
                _ => (&mut self.right, &self.inputs[1]),
            };
            check_schema(&chunk.rows, schema)?;
            rows.restore(chunk)?;
        }
        Ok(())
    }
}

/// A DataFusion join over rows in memory.
pub struct BatchJoin {
    plan: SubPlan,
    /// The same join with its inputs swapped, so that the smaller input can be the build side.
    swapped: Option<Arc<dyn ExecutionPlan>>,
}

impl BatchJoin {
    /// Wraps a join plan, and prepares a swapped variant if it is a hash join.
    pub fn new(plan: SubPlan) -> Result<Self> {
        // A null-aware anti join (`NOT IN`) cannot be swapped.
        let hash_join = plan.plan().downcast_ref::<HashJoinExec>().filter(|join| !join.null_aware);
        let swapped = hash_join.map(|join| join.swap_inputs(PartitionMode::CollectLeft)).transpose()?;
        Ok(Self { plan, swapped })
    }

    /// Joins the two inputs, building the hash table from the smaller one if possible.
    pub fn join(&self, left: Vec<RecordBatch>, right: Vec<RecordBatch>) -> Result<PlanOutput> {
        let count = |side: &[RecordBatch]| side.iter().map(RecordBatch::num_rows).sum::<usize>();
        match &self.swapped {
            Some(swapped) if count(&right) < count(&left) => self.plan.start(swapped, vec![right, left]),
            _ => self.plan.start(self.plan.plan(), vec![left, right]),
        }
    }
}
