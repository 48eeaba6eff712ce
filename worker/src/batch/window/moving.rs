//! An aggregate over moving frames. Each row is added to the state once, when the frame's end passes it, and
//! removed once, when the start does. If a bound moves back, the state is computed again.

use std::ops::Range;

use arrow::{array::ArrayRef, datatypes::DataType};
use datafusion::error::Result;

use super::{
    backlog::{Backlog, Block, Cursor, SharedReservation},
    boundaries::CurrentBatch,
    kernel::Kernel,
};

/// The state of an aggregate over the rows of one frame.
pub trait FrameState: Send + 'static {
    type Block: Block;
    type Value;

    /// Converts the arguments to the columns of a block.
    fn columns(arguments: Vec<ArrayRef>) -> Result<Vec<ArrayRef>> {
        Ok(arguments)
    }

    /// Removes all rows.
    fn clear(&mut self) -> Result<()>;

    /// Adds the next rows.
    fn add(&mut self, block: &Self::Block, rows: Range<usize>) -> Result<()>;

    /// Removes the oldest rows. Only frames that slide do so.
    fn remove(&mut self, block: &Self::Block, rows: Range<usize>) -> Result<()>;

    /// Returns the aggregate of the frame, which may have no rows.
    fn value(&mut self, is_empty: bool) -> Result<Self::Value>;

    /// Converts the values of a batch.
    fn finish(values: Vec<Self::Value>, result: &DataType) -> Result<ArrayRef>;
}

/// The kernel of an aggregate.
pub struct Moving<S: FrameState> {
    state: S,
    /// The rows in the state.
    frame: Range<usize>,
    slides: bool,
    result: DataType,
    arguments: Backlog,
    added: Cursor<S::Block>,
    removed: Cursor<S::Block>,
}

impl<S: FrameState> Moving<S> {
    /// Returns the kernel. Frames that do not slide start with their partition.
    pub fn kernel(state: S, slides: bool, result: &DataType, memory: &SharedReservation) -> Box<dyn Kernel> {
        let (arguments, added, removed) = (Backlog::new(memory), Cursor::new(), Cursor::new());
        Box::new(Self { state, frame: 0..0, slides, result: result.clone(), arguments, added, removed })
    }
}

impl<S: FrameState> Kernel for Moving<S> {
    fn push(&mut self, arguments: Vec<ArrayRef>) -> Result<()> {
        self.arguments.push(&S::columns(arguments)?)
    }

    fn compute(&mut self, current: &CurrentBatch, starts: &[usize], ends: &[usize]) -> Result<ArrayRef> {
        let Self { state, frame, arguments, added, removed, .. } = self;
        let mut values = Vec::with_capacity(starts.len());
        let rows = current.rows.clone().zip(&current.partitions.starts);
        for ((row, &partition_start), (&start, &end)) in rows.zip(starts.iter().zip(ends)) {
            if row == partition_start || start < frame.start || end.max(start) < frame.end {
                state.clear()?;
                *frame = start..start;
            }
            let is_empty = start >= end;
            let (entering, leaving) =
                if is_empty { (0..0, frame.clone()) } else { (frame.end..end, frame.start..start) };
            added.read(arguments, entering, |block, rows| state.add(block, rows))?;
            removed.read(arguments, leaving, |block, rows| state.remove(block, rows))?;
            *frame = start..end.max(start);
            values.push(state.value(is_empty)?);
        }
        arguments.release_before(current.kept_from.min(if self.slides { frame.start } else { frame.end }));
        S::finish(values, &self.result)
    }
}
