//! The window join: buffers both sides until a window is complete, then runs a batch join on its rows.

use arrow::array::RecordBatch;
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};

use super::{
    sub_plan::PlanOutput,
    traits::{Next, PairOperator, Side},
    two_sides::{BatchJoin, TwoSides},
};
use crate::{
    late_rows::LateRows,
    own_bytes::batch_bytes,
    state::{
        Restored, Snapshot, encode_value, local_disk::LocalDisk, progress::Progress,
        sorted_runs::SortPosition,
    },
    watermark::Watermark,
};

/// Joins the rows of complete windows. One run of the join can cover several windows, or part of a spilled
/// one.
pub struct WindowJoin {
    plan: BatchJoin,
    sides: TwoSides,
    progress: Progress,
    /// The watermark being processed, while some of its output is still pending.
    pending_watermark: Option<Watermark>,
    /// The rest of the output for the rows up to a position.
    joined: Option<(PlanOutput, SortPosition)>,
    memory: MemoryReservation,
}

impl WindowJoin {
    /// Creates the operator. Both `sides` must use the window end as their time column.
    pub fn new(plan: BatchJoin, sides: TwoSides, memory: MemoryReservation) -> Self {
        Self { plan, sides, progress: Progress::default(), pending_watermark: None, joined: None, memory }
    }

    /// Enables spilling of buffered rows to `disk`.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) {
        self.sides.keep_on_disk(disk);
    }
}

impl PairOperator for WindowJoin {
    fn process_batch(&mut self, side: Side, batch: RecordBatch, _: &mut Next<'_>) -> Result<()> {
        self.sides.of(side).add(batch, &mut self.progress)?;
        self.sides.fit(&self.memory)
    }

    fn handle_memory_pressure(&mut self) -> Result<()> {
        self.sides.fit(&self.memory)
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        self.pending_watermark = Some(watermark);
        self.emit_more(next)
    }

    fn has_more(&self) -> bool {
        self.pending_watermark.is_some()
    }

    fn emit_more(&mut self, next: &mut Next<'_>) -> Result<()> {
        let Some(watermark) = self.pending_watermark else { return Ok(()) };
        // Windows that end at or before this time (the watermark plus 1 ms) are complete.
        let until_ms = watermark.open_from_ms();
        // Each run of the join has as many due rows as fit into memory: those up to the position `upto`.
        if self.joined.is_none()
            && let Some(upto) = self.sides.reach(until_ms)?
        {
            let left = self.sides.left.take(upto)?;
            let right = self.sides.right.take(upto)?;
            // The rows have already been read, so account for them even if that exceeds the pool's limit.
            let taken: usize = left.iter().chain(&right).map(batch_bytes).sum();
            self.memory.resize(self.sides.bytes() + taken);
            let batches: PlanOutput =
                if taken > 0 { self.plan.join(left, right)? } else { Box::new(std::iter::empty()) };
            self.joined = Some((batches, upto));
        }
        if let Some((batches, _)) = &mut self.joined
            && let Some(batch) = batches.next()
        {
            return next.rows(batch?);
        }
        if let Some(upto) = self.joined.take().map(|(_, upto)| upto) {
            self.sides.fit(&self.memory)?;
            if upto < SortPosition::end_of(until_ms) {
                return Ok(());
            }
        }
        self.pending_watermark = None;
        self.progress.fired_ms = self.progress.fired_ms.max(until_ms);
        if watermark == Watermark::END {
            self.progress.log_late_rows();
        }
        next.watermark(watermark)
    }

    fn set_late_output(&mut self, to: LateRows) {
        self.progress.set_late_output(to);
    }

    fn late_rows(&self) -> u64 {
        self.progress.late_rows()
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot { value: Some(encode_value(&self.progress)), ..Snapshot::default() };
        self.sides.snapshot(&mut snapshot)?;
        Ok(snapshot)
    }

    fn takes_state_in_parts(&self) -> bool {
        self.sides.left.is_on_disk()
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        self.progress.restore(&restored.values)?;
        self.sides.restore(restored.chunks)?;
        self.sides.fit(&self.memory)
    }
}

#[cfg(test)]
mod tests;
