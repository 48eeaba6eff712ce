//! The state of one partition, and its stored form.

use super::{attempt::Attempt, prefilter::Prefilter};

const FORMAT: u8 = 1;
const HEADER_BYTES: usize = 19;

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
    pub(super) progress: Option<Box<Progress>>,
}

/// How far the search has come. At most one of the attempt and the prefilter is running.
#[derive(Default)]
pub(super) struct Progress {
    pub attempt: Attempt,
    pub prefilter: Option<Prefilter>,
    /// The long attempts that must fail before the prefilter is tried again without bounds.
    pub backoff: usize,
    /// The time of the row at which the prefilter with bounds has stopped. It is not repeated up to there.
    pub stop_time: Option<i64>,
}

impl Progress {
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
        self.rows.capacity() + self.progress.as_ref().map_or(0, |progress| progress.heap_bytes())
    }

    /// Appends the form that checkpoints store.
    pub fn encode(&self, to: &mut Vec<u8>) {
        to.extend([FORMAT, self.has_dropped_rows.into(), self.needs_end.into()]);
        to.extend(self.start.to_le_bytes());
        to.extend(self.matched_end.to_le_bytes());
        to.extend(self.matches.to_le_bytes());
        to.extend_from_slice(&self.rows);
    }

    /// Returns whether [`Self::decode`] can read the bytes.
    pub fn is_readable(bytes: &[u8]) -> bool {
        bytes.len() >= HEADER_BYTES && bytes[0] == FORMAT
    }

    /// Reads what [`Self::encode`] wrote. Returns `None` for any other format.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (&[FORMAT, has_dropped_rows, needs_end], rest) = bytes.split_first_chunk()? else { return None };
        let (start, rest) = rest.split_first_chunk()?;
        let (matched_end, rest) = rest.split_first_chunk()?;
        let (matches, rows) = rest.split_first_chunk()?;
        Some(Self {
            rows: rows.to_vec(),
            start: u32::from_le_bytes(*start),
            matched_end: u32::from_le_bytes(*matched_end),
            matches: u64::from_le_bytes(*matches),
            has_dropped_rows: has_dropped_rows == 1,
            needs_end: needs_end == 1,
            progress: None,
        })
    }
}
