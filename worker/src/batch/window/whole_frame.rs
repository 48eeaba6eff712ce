//! Calls that may read any row of their frame, such as those with `EXCLUDE`. The arguments in the frames of one
//! batch must fit in memory.

use std::ops::Range;

use arrow::{
    array::{Array, ArrayRef},
    compute::concat,
};
use datafusion::{common::ScalarValue, error::Result, execution::memory_pool::MemoryReservation};
use thalweg_plan::functions::window::{FrameCall, FrameRows};

use super::{
    backlog::{Backlog, SharedReservation},
    boundaries::CurrentBatch,
    kernel::Kernel,
};
use crate::own_bytes::column_bytes;

/// Gathers the arguments that the frames of a batch reach.
pub struct WholeFrame {
    call: FrameCall,
    arguments: Backlog,
    /// Kept for the next batch, whose frames are the same if they span the partition.
    gathered: Option<(Range<usize>, FrameRows)>,
    reservation: MemoryReservation,
}

impl WholeFrame {
    /// Starts with no rows.
    pub fn new(call: FrameCall, memory: &SharedReservation) -> Self {
        Self { call, arguments: Backlog::new(memory), gathered: None, reservation: memory.separate() }
    }

    fn gather(&self, mut rows: Range<usize>) -> Result<FrameRows> {
        let mut blocks: Vec<Vec<ArrayRef>> = Vec::new();
        while !rows.is_empty() {
            let (held, block) = self.arguments.block(rows.start)?;
            let count = rows.end.min(held.end) - rows.start;
            blocks.push(block.iter().map(|column| column.slice(rows.start - held.start, count)).collect());
            rows.start = held.end;
        }
        let columns = (0..blocks[0].len()).map(|index| {
            let pieces: Vec<&dyn Array> = blocks.iter().map(|block| block[index].as_ref()).collect();
            concat(&pieces)
        });
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        // These cannot spill. Counting them makes the backlogs and other operators do so.
        self.reservation.resize(columns.iter().map(column_bytes).sum());
        FrameRows::new(&self.call, &columns)
    }
}

impl Kernel for WholeFrame {
    fn push(&mut self, arguments: Vec<ArrayRef>) -> Result<()> {
        self.arguments.push(&arguments)
    }

    fn compute(&mut self, current: &CurrentBatch, starts: &[usize], ends: &[usize]) -> Result<ArrayRef> {
        let first = starts.iter().copied().fold(current.rows.start, usize::min);
        let end = ends.iter().copied().fold(current.rows.end, usize::max);
        let reused = self.gathered.take().filter(|(held, _)| held.start <= first && end <= held.end);
        let (held, mut rows) = match reused {
            Some(gathered) => gathered,
            None => (first..end, self.gather(first..end)?),
        };
        let local = |row: usize| row.saturating_sub(held.start);
        let mut values = Vec::with_capacity(starts.len());
        for (index, row) in current.rows.clone().enumerate() {
            let peers = local(current.peers.starts[index])..local(current.peers.ends[index]);
            values.push(rows.evaluate(local(row), peers, local(starts[index])..local(ends[index]))?);
        }
        self.gathered = Some((held, rows));
        self.arguments.release_before(starts[starts.len() - 1].min(current.rows.end).min(current.kept_from));
        ScalarValue::iter_to_array(values)
    }
}
