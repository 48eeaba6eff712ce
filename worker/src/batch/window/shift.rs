//! `LAG` and `LEAD` with an offset or a default that differs from row to row. The frame is the whole partition.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray as _, UInt32Array},
    compute::{interleave, take},
    datatypes::Int64Type,
};
use datafusion::error::Result;

use super::{
    backlog::{Backlog, SharedReservation},
    boundaries::CurrentBatch,
    kernel::Kernel,
};

/// Gathers the values of other rows.
pub struct Shift {
    looks_back: bool,
    /// Values, offsets and defaults.
    arguments: Backlog,
}

impl Shift {
    /// Starts with no rows.
    pub fn new(looks_back: bool, memory: &SharedReservation) -> Self {
        Self { looks_back, arguments: Backlog::new(memory) }
    }
}

impl Kernel for Shift {
    fn push(&mut self, arguments: Vec<ArrayRef>) -> Result<()> {
        self.arguments.push(&arguments)
    }

    fn compute(&mut self, current: &CurrentBatch, starts: &[usize], ends: &[usize]) -> Result<ArrayRef> {
        let (_, own) = self.arguments.block(current.rows.start)?;
        let wanted = own[1].as_primitive::<Int64Type>().iter().enumerate().filter_map(|(row, offset)| {
            // As in Flink, a NULL offset reads the row itself.
            let offset = offset.unwrap_or_default() as isize;
            let offset = if self.looks_back { offset.saturating_neg() } else { offset };
            let source = (current.rows.start + row).checked_add_signed(offset)?;
            (starts[row]..ends[row]).contains(&source).then_some((source, row))
        });
        // In this order, each spilled block is read once.
        let mut wanted: Vec<(usize, usize)> = wanted.collect();
        wanted.sort_unstable();
        let (mut pieces, mut rest) = (vec![Arc::clone(&own[2])], &wanted[..]);
        let mut indices: Vec<_> = (0..starts.len()).map(|row| (0, row)).collect();
        while let Some((first, _)) = rest.first() {
            let (held, block) = self.arguments.block(*first)?;
            let (within, later) = rest.split_at(rest.partition_point(|(source, _)| *source < held.end));
            within
                .iter()
                .enumerate()
                .for_each(|(position, (_, row))| indices[*row] = (pieces.len(), position));
            let positions = within.iter().map(|(source, _)| (source - held.start) as u32);
            pieces.push(take(&block[0], &UInt32Array::from_iter_values(positions), None)?);
            rest = later;
        }
        self.arguments.release_before(starts[starts.len() - 1]);
        let pieces: Vec<&dyn Array> = pieces.iter().map(AsRef::as_ref).collect();
        Ok(interleave(&pieces, &indices)?)
    }
}
