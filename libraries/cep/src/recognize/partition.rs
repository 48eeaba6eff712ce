//! The state of one partition, and its stored form.

use std::ops::Range;

use super::{attempt::Attempt, blocks::BlockIndex, prefilter::Prefilter};

const FORMAT: u8 = 1;
const HEADER_BYTES: usize = 19;
/// The header of a delta also has the range of the earlier version's rows that come before its own.
const DELTA_FORMAT: u8 = 2;
const DELTA_HEADER_BYTES: usize = HEADER_BYTES + 8;
/// A delta must save this many bytes.
const SAVED_BYTES_MIN: usize = if cfg!(test) { 1 } else { 1024 };

/// The rows of one partition that may still be part of a match, or be read by `PREV`.
#[derive(Default)]
pub struct Partition {
    pub(super) rows: Vec<u8>,
    /// The offset of the row from which the next match is sought.
    pub(super) start: u32,
    /// The offset after the last row that was in a match.
    pub(super) matched_end: u32,
    /// Stays zero unless the query reads `MATCH_NUMBER()`.
    pub(super) matches: u64,
    /// Whether the first row is gone. Stays false unless the pattern has `^`.
    pub(super) has_dropped_rows: bool,
    pub(super) needs_end: bool,
    /// Kept only if it is too long to repeat for each row.
    pub(super) progress: Option<Box<SearchProgress>>,
    pub(super) index: Option<Box<BlockIndex>>,
    /// `rows` begins with this range of the last stored version's `rows`.
    pub(super) stored: Range<u32>,
    /// Whether `rows` lacks the `stored` bytes.
    is_delta: bool,
}

/// How far the search has come. At most one of the attempt and the prefilter is running.
#[derive(Default)]
pub(super) struct SearchProgress {
    pub attempt: Attempt,
    pub prefilter: Option<Prefilter>,
    /// The long attempts that must fail before the prefilter is tried again without bounds.
    pub backoff: usize,
    /// The time of the row at which the prefilter with bounds has stopped. It is not repeated up to there.
    pub stop_time: Option<i64>,
}

impl SearchProgress {
    fn heap_bytes(&self) -> usize {
        size_of::<Self>()
            + self.attempt.heap_bytes()
            + self.prefilter.as_ref().map_or(0, Prefilter::heap_bytes)
    }
}

impl Partition {
    /// Returns whether the partition is like a new one.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.matches == 0 && !self.has_dropped_rows
    }

    /// Returns whether the end of the partition may have output.
    pub fn needs_end(&self) -> bool {
        self.needs_end
    }

    /// Returns the memory that the partition owns.
    pub fn heap_bytes(&self) -> usize {
        self.rows.capacity()
            + self.progress.as_ref().map_or(0, |progress| progress.heap_bytes())
            + self.index.as_ref().map_or(0, |index| index.heap_bytes())
    }

    /// Makes this version the one that the next delta refers to.
    pub fn mark_stored(&mut self) {
        self.stored = 0..self.rows.len() as u32;
    }

    /// Returns the partition without the rows that are stored, if those are many. It can only be encoded.
    pub fn delta(&self) -> Option<Self> {
        (self.stored.len() >= SAVED_BYTES_MIN).then(|| Self {
            rows: self.rows[self.stored.len()..].to_vec(),
            progress: None,
            index: None,
            stored: self.stored.clone(),
            is_delta: true,
            ..*self
        })
    }

    /// Completes a decoded delta with the version before it. Returns `false` if that lacks the rows.
    pub fn complete(&mut self, mut earlier: Self) -> bool {
        if std::mem::take(&mut self.is_delta) {
            let Range { start, end } = std::mem::take(&mut self.stored);
            if start > end || end as usize != earlier.rows.len() {
                return false;
            }
            earlier.rows.drain(..start as usize);
            earlier.rows.append(&mut self.rows);
            self.rows = earlier.rows;
        }
        true
    }

    /// Appends the form that checkpoints store.
    pub fn encode(&self, to: &mut Vec<u8>) {
        let format = if self.is_delta { DELTA_FORMAT } else { FORMAT };
        to.extend([format, self.has_dropped_rows.into(), self.needs_end.into()]);
        to.extend(self.start.to_le_bytes());
        to.extend(self.matched_end.to_le_bytes());
        to.extend(self.matches.to_le_bytes());
        if self.is_delta {
            to.extend(self.stored.start.to_le_bytes());
            to.extend(self.stored.end.to_le_bytes());
        }
        to.extend_from_slice(&self.rows);
    }

    /// Returns whether [`Self::decode`] can read the bytes.
    pub fn is_readable(bytes: &[u8]) -> bool {
        matches!(
            (bytes, bytes.len()),
            ([FORMAT, ..], HEADER_BYTES..) | ([DELTA_FORMAT, ..], DELTA_HEADER_BYTES..)
        )
    }

    /// Reads what [`Self::encode`] wrote. Returns `None` for any other format.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (&[format @ (FORMAT | DELTA_FORMAT), has_dropped_rows, needs_end], rest) =
            bytes.split_first_chunk()?
        else {
            return None;
        };
        let (start, rest) = rest.split_first_chunk()?;
        let (matched_end, rest) = rest.split_first_chunk()?;
        let (matches, mut rows) = rest.split_first_chunk()?;
        let is_delta = format == DELTA_FORMAT;
        let mut offset = || Some(u32::from_le_bytes(*rows.split_off(..4)?.first_chunk()?));
        let stored = if is_delta { offset()?..offset()? } else { 0..0 };
        Some(Self {
            rows: rows.to_vec(),
            start: u32::from_le_bytes(*start),
            matched_end: u32::from_le_bytes(*matched_end),
            matches: u64::from_le_bytes(*matches),
            has_dropped_rows: has_dropped_rows == 1,
            needs_end: needs_end == 1,
            progress: None,
            index: None,
            stored,
            is_delta,
        })
    }
}
