//! `FIRST_VALUE`, `LAST_VALUE`, `NTH_VALUE`, `LAG` and `LEAD`. Each returns the value at some distance from a
//! bound of its frame: the frame of `LAG` has the rows before the current one, and that of `LEAD` those after it.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, UInt64Array},
    compute::{filter, interleave, is_not_null},
};
use datafusion::error::Result;

use super::{
    backlog::{Backlog, Cursor, SharedReservation},
    boundaries::CurrentBatch,
    kernel::Kernel,
};

/// Which value of a frame is wanted.
#[derive(Clone)]
pub struct NthValue {
    pub from_end: bool,
    /// The number of values between the bound and the wanted one.
    pub distance: usize,
    pub skips_nulls: bool,
    /// One row, with the result for a frame that has too few values.
    pub default: ArrayRef,
}

struct Lookup {
    wanted: NthValue,
    slides: bool,
    /// Lacks the NULLs if those are skipped.
    values: Backlog,
    cursor: Cursor<Vec<ArrayRef>>,
    /// If NULLs are skipped, the number of values up to and including each row.
    counts: Backlog,
    /// For starts, ends and the first kept row.
    count_cursors: [Cursor<UInt64Array>; 3],
}

impl NthValue {
    /// Returns the kernel. Frames that do not slide start with their partition.
    pub fn kernel(&self, slides: bool, memory: &SharedReservation) -> Box<dyn Kernel> {
        Box::new(Lookup {
            wanted: self.clone(),
            slides,
            values: Backlog::new(memory),
            cursor: Cursor::new(),
            counts: Backlog::new(memory),
            count_cursors: [Cursor::new(), Cursor::new(), Cursor::new()],
        })
    }
}

impl Kernel for Lookup {
    fn push(&mut self, arguments: Vec<ArrayRef>) -> Result<()> {
        if !self.wanted.skips_nulls {
            return self.values.push(&arguments);
        }
        let (are_valid, mut count) = (is_not_null(&arguments[0])?, self.values.end() as u64);
        let counts = are_valid.values().iter().map(|is_valid| {
            count += u64::from(is_valid);
            count
        });
        self.counts.push(&[Arc::new(UInt64Array::from_iter_values(counts))])?;
        self.values.push(&[filter(&arguments[0], &are_valid)?])
    }

    fn compute(&mut self, current: &CurrentBatch, starts: &[usize], ends: &[usize]) -> Result<ArrayRef> {
        if !self.wanted.skips_nulls {
            return self.look_up(starts, ends, current.kept_from);
        }
        let (value_starts, value_ends) = (self.values_before(0, starts)?, self.values_before(1, ends)?);
        let values_kept_from = match current.kept_from {
            usize::MAX => usize::MAX,
            row => self.values_before(2, &[row])?[0],
        };
        self.counts.release_before(self.next_start(starts, ends).min(current.kept_from).saturating_sub(1));
        self.look_up(&value_starts, &value_ends, values_kept_from)
    }
}

impl Lookup {
    fn values_before(&mut self, cursor: usize, rows: &[usize]) -> Result<Vec<usize>> {
        let mut counts = Vec::with_capacity(rows.len());
        for row in rows {
            counts.push(match row.checked_sub(1) {
                Some(previous) => self.count_cursors[cursor].value(&self.counts, previous)? as usize,
                None => 0,
            });
        }
        Ok(counts)
    }

    fn look_up(&mut self, starts: &[usize], ends: &[usize], kept_from: usize) -> Result<ArrayRef> {
        let NthValue { from_end, distance, .. } = self.wanted;
        let (mut sources, mut source_start) = (vec![Arc::clone(&self.wanted.default)], None);
        let mut indices = Vec::with_capacity(starts.len());
        for (start, end) in starts.iter().zip(ends) {
            if end.saturating_sub(*start) <= distance {
                indices.push((0, 0));
                continue;
            }
            let row = if from_end { end - 1 - distance } else { start + distance };
            let (rows, block) = self.cursor.seek(&self.values, row)?;
            if source_start.replace(rows.start) != Some(rows.start) {
                sources.push(Arc::clone(&block[0]));
            }
            indices.push((sources.len() - 1, row - rows.start));
        }
        self.values.release_before(kept_from.min(match from_end {
            true => ends[ends.len() - 1].saturating_sub(distance + 1),
            false => self.next_start(starts, ends),
        }));
        let sources: Vec<&dyn Array> = sources.iter().map(AsRef::as_ref).collect();
        Ok(interleave(&sources, &indices)?)
    }

    /// Returns the lowest bound that a later frame can have, except for a start that a cursor still holds.
    fn next_start(&self, starts: &[usize], ends: &[usize]) -> usize {
        let (start, end) = (starts[starts.len() - 1], ends[ends.len() - 1]);
        if self.slides { start.min(end) } else { end }
    }
}
