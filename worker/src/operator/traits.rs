//! The traits that streaming operators implement, and [`Next`], through which an operator emits to the rest
//! of its chain.

use std::{collections::VecDeque, ops::Range};

use arrow::array::RecordBatch;
use datafusion::error::Result;

use crate::{
    late_rows::LateRows,
    state::{Restored, Snapshot, key_group::KeyGroup},
    watermark::Watermark,
};

/// One item of a chain's output stream.
#[derive(Debug, Clone)]
pub enum Element {
    /// A batch with at least one row.
    Rows(RecordBatch),
    Watermark(Watermark),
    /// The stream is idle: downstream watermarks need not wait for it.
    Idle,
}

/// A streaming operator with one input. The task calls it synchronously, and it emits its output through
/// `next`.
pub trait Operator: Send {
    /// Processes a batch of input rows.
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()>;

    /// Processes a watermark. Watermarks never decrease. Any rows that it triggers must be emitted before it
    /// is forwarded.
    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        next.watermark(watermark)
    }

    /// Returns whether output from the last input is still pending. Large results are emitted in parts to
    /// bound memory.
    fn has_more(&self) -> bool {
        false
    }

    /// Emits the next part of the pending output. Called until [`Self::has_more`] is false, before any
    /// further input.
    fn emit_more(&mut self, _next: &mut Next<'_>) -> Result<()> {
        Ok(())
    }

    /// Called when the input becomes idle.
    fn handle_idle(&mut self, next: &mut Next<'_>) -> Result<()> {
        next.idle()
    }

    /// Called when a source split changes its status. Only operators chained to a source receive this.
    fn handle_split(&mut self, _split: SplitChange, _next: &mut Next<'_>) -> Result<()> {
        Ok(())
    }

    /// Called before a checkpoint barrier, to flush buffered rows that are not part of the state.
    fn before_barrier(&mut self, _next: &mut Next<'_>) -> Result<()> {
        Ok(())
    }

    /// Returns the state as of the barrier. Processing pauses meanwhile, so share existing rows instead of
    /// copying them.
    fn snapshot(&mut self) -> Result<Snapshot> {
        Ok(Snapshot::default())
    }

    /// Restores state before any input arrives. Not called when a job starts without a checkpoint or
    /// savepoint.
    fn restore(&mut self, _restored: Restored) -> Result<()> {
        Ok(())
    }

    /// Called between inputs when the memory budget has shrunk, to spill the state that exceeds it.
    fn handle_memory_pressure(&mut self) -> Result<()> {
        Ok(())
    }

    /// Returns whether no further input can change the output, so that the task may finish early.
    fn is_over(&self) -> bool {
        false
    }

    /// Returns the number of late rows dropped since this instance was created.
    fn late_rows(&self) -> u64 {
        0
    }

    /// Sets the side output for late rows. Only called on operators that drop late rows.
    fn set_late_output(&mut self, _to: LateRows) {}

    /// Returns whether [`Self::restore`] should be called once per chunk, which allows state larger than
    /// memory.
    fn takes_state_in_parts(&self) -> bool {
        false
    }

    /// Returns whether the operator accepts no more rows until an asynchronous lookup completes.
    fn is_full(&self) -> bool {
        false
    }

    /// Returns whether any rows are waiting for an asynchronous lookup.
    fn is_waiting(&self) -> bool {
        false
    }

    /// Polls for lookup responses and emits the rows that are ready.
    fn poll_lookups(&mut self, _next: &mut Next<'_>) -> Result<()> {
        Ok(())
    }

    /// Returns the next processing-time timer, in epoch milliseconds.
    fn wake_at_ms(&self) -> Option<i64> {
        None
    }

    /// Called when processing time has reached the timer. `now_ms` is the current time.
    fn handle_timer(&mut self, _now_ms: i64, _next: &mut Next<'_>) -> Result<()> {
        Ok(())
    }
}

/// A change in the status of a source split, used for per-split watermarks. Each variant holds the split's
/// id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SplitChange {
    /// The split was added. The watermark waits for it, even before it has produced rows.
    Begin(u32),
    /// The following rows come from this split.
    Rows(u32),
    /// The watermark ignores this split until it produces rows again.
    Idle(u32),
    /// The subtasks share one watermark, which only [`Advance`](Self::Advance) moves.
    Shared,
    /// The split has reached the shared watermark, in milliseconds.
    Advance(u32, i64),
    /// The split has been read completely.
    End(u32),
    /// No watermark is emitted while the split's snapshot is running.
    Snapshot { split: u32, is_running: bool },
}

/// One of the two inputs of a [`PairOperator`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    Left,
    Right,
}

/// A streaming operator with two inputs. It is always first in its chain and receives the combined watermark
/// of both inputs.
pub trait PairOperator: Send {
    /// Processes a batch from one of the inputs.
    fn process_batch(&mut self, side: Side, batch: RecordBatch, next: &mut Next<'_>) -> Result<()>;

    /// Processes a watermark, like [`Operator::handle_watermark`].
    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()>;

    /// Returns whether output is still pending, like [`Operator::has_more`].
    fn has_more(&self) -> bool {
        false
    }

    /// Emits the next part of the pending output, like [`Operator::emit_more`].
    fn emit_more(&mut self, _next: &mut Next<'_>) -> Result<()> {
        Ok(())
    }

    /// Spills state, like [`Operator::handle_memory_pressure`].
    fn handle_memory_pressure(&mut self) -> Result<()> {
        Ok(())
    }

    /// Returns the number of dropped late rows, like [`Operator::late_rows`].
    fn late_rows(&self) -> u64 {
        0
    }

    /// Sets the side output for late rows, like [`Operator::set_late_output`].
    fn set_late_output(&mut self, _to: LateRows) {}

    /// Returns the state as of the barrier, like [`Operator::snapshot`].
    fn snapshot(&mut self) -> Result<Snapshot>;

    /// Returns whether to restore one chunk at a time, like [`Operator::takes_state_in_parts`].
    fn takes_state_in_parts(&self) -> bool {
        false
    }

    /// Names the subtask's key groups before a restore, for an operator that checks its state against them.
    fn own_key_groups(&mut self, _groups: Range<KeyGroup>) {}

    /// Restores state before any input arrives, like [`Operator::restore`].
    fn restore(&mut self, restored: Restored) -> Result<()>;
}

/// The downstream part of a chain, into which an operator emits. It corresponds to Flink's `Output`.
pub struct Next<'a> {
    operators: &'a mut [Box<dyn Operator>],
    /// For each operator, the input that waits until its pending output has been taken.
    queues: &'a mut [VecDeque<Element>],
    out: &'a mut Vec<Element>,
}

impl<'a> Next<'a> {
    /// Creates an output that runs `operators` in order and appends their result to `out`. An operator's
    /// pending output is appended whole before it gets more input.
    pub fn new(operators: &'a mut [Box<dyn Operator>], out: &'a mut Vec<Element>) -> Self {
        Self::with_queues(operators, &mut [], out)
    }

    /// Creates an output that leaves pending output to the caller, and queues input for an operator that has any.
    pub(super) fn with_queues(
        operators: &'a mut [Box<dyn Operator>],
        queues: &'a mut [VecDeque<Element>],
        out: &'a mut Vec<Element>,
    ) -> Self {
        Self { operators, queues, out }
    }

    /// Emits a batch, unless it is empty.
    pub fn rows(&mut self, batch: RecordBatch) -> Result<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        self.emit(Element::Rows(batch))
    }

    /// Emits any number of rows, in batches of the usual size.
    pub(super) fn rows_in_parts(&mut self, rows: &RecordBatch) -> Result<()> {
        const BATCH_ROWS: usize = 8192;
        let part = |first| rows.slice(first, BATCH_ROWS.min(rows.num_rows() - first));
        (0..rows.num_rows()).step_by(BATCH_ROWS).try_for_each(|first| self.rows(part(first)))
    }

    /// Emits a watermark to the next operator.
    pub fn watermark(&mut self, watermark: Watermark) -> Result<()> {
        self.emit(Element::Watermark(watermark))
    }

    /// Signals idleness to the next operator.
    pub fn idle(&mut self) -> Result<()> {
        self.emit(Element::Idle)
    }

    fn emit(&mut self, element: Element) -> Result<()> {
        let Some((first, rest)) = self.operators.split_first_mut() else {
            self.out.push(element);
            return Ok(());
        };
        if let Some(queue) = self.queues.first_mut().filter(|queue| !queue.is_empty() || first.has_more()) {
            queue.push_back(element);
            return Ok(());
        }
        let mut next = Next::with_queues(rest, self.queues.get_mut(1..).unwrap_or_default(), self.out);
        while first.has_more() {
            first.emit_more(&mut next)?;
        }
        process(first.as_mut(), element, &mut next)
    }
}

/// Passes an element to an operator that has no pending output.
pub(super) fn process(operator: &mut dyn Operator, element: Element, next: &mut Next<'_>) -> Result<()> {
    match element {
        Element::Rows(batch) => operator.process_batch(batch, next),
        Element::Watermark(watermark) => operator.handle_watermark(watermark, next),
        Element::Idle => operator.handle_idle(next),
    }
}
