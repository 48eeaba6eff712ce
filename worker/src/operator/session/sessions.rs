//! The open sessions of one key, and their form in keyed state.
//!
//! A session has encoded rows: input rows or partial aggregates. When they grow, they move to pages, which
//! are entries of their own. A checkpoint or a spill thus writes only the newest rows of a long session.

use std::{ops::RangeInclusive, sync::Arc};

use anyhow::{Context as _, Result, anyhow, ensure};
use arrow::{
    array::{ArrayRef, AsArray as _, BinaryBuilder},
    datatypes::DataType,
};
use thalweg_row::{Reader, Row};

use super::encoded_rows::EncodedRows;
use crate::state::heap::heap_bytes;

const VERSION: u8 = 1;
/// More bytes of rows move to pages.
pub const UNPAGED_BYTES_MAX: usize = 4 << 10;
/// A page ends with the row that reaches this size.
const PAGE_BYTES: usize = 64 << 10;

/// A key's value in keyed state. A page is stored as one session that has only rows.
#[derive(Clone, Default)]
pub struct OpenSessions {
    /// In the order of their times.
    pub open: Vec<Session>,
    /// The last id of a session or a page.
    last_id: u64,
}

/// One session window. It ends one gap after its last row.
#[derive(Clone, Default)]
pub struct Session {
    pub first_ms: i64,
    pub last_ms: i64,
    /// When sessions are merged, their rows are in the order of these ids.
    id: u64,
    /// The size of the first rows that were added. For an aggregation, that is the last merged state.
    pub first_bytes: usize,
    /// The id and the size of each page, oldest first.
    pub pages: Vec<(u64, usize)>,
    /// The rows after those of the pages.
    pub rows: EncodedRows,
}

impl Session {
    /// Creates a session that is not in keyed state.
    pub fn new(first_ms: i64, last_ms: i64, rows: EncodedRows) -> Self {
        Self { first_ms, last_ms, rows, ..Self::default() }
    }

    /// Returns the size of all rows.
    pub fn bytes(&self) -> usize {
        self.rows.bytes().len() + self.pages.iter().map(|(_, bytes)| bytes).sum::<usize>()
    }

    /// Moves all rows into a copy of this session.
    pub fn take_rows(&mut self) -> Self {
        self.first_bytes = 0;
        Self { pages: std::mem::take(&mut self.pages), rows: std::mem::take(&mut self.rows), ..*self }
    }

    fn move_to_pages(&mut self, last_id: &mut u64, new_pages: &mut Vec<(u64, OpenSessions)>) {
        for rows in std::mem::take(&mut self.rows).split(PAGE_BYTES) {
            *last_id += 1;
            self.pages.push((*last_id, rows.bytes().len()));
            new_pages
                .push((*last_id, OpenSessions { open: vec![Self { rows, ..Self::default() }], last_id: 0 }));
        }
    }
}

impl OpenSessions {
    /// Returns a session whose rows are at most `distance_ms` from `time_ms`, or enclose it.
    pub fn near(&mut self, time_ms: i64, distance_ms: i64) -> Option<&mut Session> {
        let at = self.open.partition_point(|session| session.last_ms.saturating_add(distance_ms) < time_ms);
        self.open.get_mut(at).filter(|session| session.first_ms.saturating_sub(distance_ms) <= time_ms)
    }

    /// Adds rows that have no longer pause than `gap_ms` within `times`. That opens, extends or merges
    /// sessions. The caller must store `new_pages`.
    pub fn add(
        &mut self,
        times: RangeInclusive<i64>,
        rows: EncodedRows,
        gap_ms: i64,
        new_pages: &mut Vec<(u64, OpenSessions)>,
    ) -> &Session {
        let (first_ms, last_ms) = times.into_inner();
        let at = self.open.partition_point(|session| session.last_ms.saturating_add(gap_ms) < first_ms);
        let end = self.open.partition_point(|session| session.first_ms.saturating_sub(gap_ms) <= last_ms);
        if at == end {
            self.last_id += 1;
            // Most keys never have a second session.
            self.open.reserve_exact(usize::from(self.open.is_empty()));
            self.open.insert(at, Session { first_ms, last_ms, id: self.last_id, ..Session::default() });
        } else if end - at > 1 {
            self.merge(at, end, new_pages);
        }
        let session = &mut self.open[at];
        session.first_ms = session.first_ms.min(first_ms);
        session.last_ms = session.last_ms.max(last_ms);
        if session.first_bytes == 0 {
            session.first_bytes = rows.bytes().len();
        }
        session.rows.append(rows);
        if session.rows.bytes().len() > UNPAGED_BYTES_MAX {
            session.move_to_pages(&mut self.last_id, new_pages);
        }
        session
    }

    /// Replaces the sessions `at..end` with one.
    fn merge(&mut self, at: usize, end: usize, new_pages: &mut Vec<(u64, OpenSessions)>) {
        self.open[at..end].sort_unstable_by_key(|session| session.id);
        let mut whole = std::mem::take(&mut self.open[at]);
        for other in self.open.drain(at + 1..end) {
            whole.first_ms = whole.first_ms.min(other.first_ms);
            whole.last_ms = whole.last_ms.max(other.last_ms);
            whole.first_bytes = whole.first_bytes.max(other.first_bytes);
            if !other.pages.is_empty() {
                whole.move_to_pages(&mut self.last_id, new_pages);
            }
            whole.pages.extend(other.pages);
            whole.rows.append(other.rows);
        }
        self.open[at] = whole;
    }

    fn encode(&self, mut bytes: Vec<u8>) -> Result<Vec<u8>> {
        postcard::to_extend(&(VERSION, self.last_id), &mut bytes)?;
        for Session { first_ms, last_ms, id, first_bytes, pages, rows } in &self.open {
            postcard::to_extend(
                &(first_ms, last_ms, id, first_bytes, pages, rows.bytes().len()),
                &mut bytes,
            )?;
            bytes.extend_from_slice(rows.bytes());
        }
        Ok(bytes)
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        let damaged = |error| anyhow!("a session window cannot be decoded: invalid bytes ({error:?})");
        let ((version, last_id), mut bytes) =
            postcard::take_from_bytes::<(u8, u64)>(bytes).map_err(damaged)?;
        ensure!(version == VERSION, "a session window has the format of a later version");
        let mut open = Vec::new();
        while !bytes.is_empty() {
            let ((first_ms, last_ms, id, first_bytes, pages, rows), rest) =
                postcard::take_from_bytes::<(_, _, _, _, _, &[u8])>(bytes).map_err(damaged)?;
            open.push(Session {
                first_ms,
                last_ms,
                id,
                first_bytes,
                pages,
                rows: EncodedRows::from_bytes(rows),
            });
            bytes = rest;
        }
        Ok(Self { open, last_id })
    }
}

impl Row for OpenSessions {
    const HAS_HEAP: bool = true;

    fn data_type() -> DataType {
        DataType::Binary
    }

    fn write(values: &[Option<&Self>]) -> Result<ArrayRef> {
        let mut array = BinaryBuilder::new();
        let mut bytes = Vec::new();
        for value in values {
            bytes.clear();
            if let Some(sessions) = value {
                bytes = sessions.encode(bytes)?;
            }
            array.append_option(value.map(|_| &bytes));
        }
        Ok(Arc::new(array.finish()))
    }

    fn reader(array: ArrayRef) -> Result<impl Reader<Self>> {
        let values = array.as_binary_opt::<i32>().context("it has no session windows")?.iter();
        let values = values.map(|bytes| bytes.map_or_else(|| Ok(Self::default()), Self::decode));
        let values = values.collect::<Result<Vec<_>>>()?;
        Ok(move |at: usize| Ok(values[at].clone()))
    }

    fn heap_bytes(&self) -> usize {
        let owned =
            |session: &Session| session.rows.heap_bytes() + heap_bytes(size_of_val(&session.pages[..]));
        heap_bytes(self.open.capacity() * size_of::<Session>()) + self.open.iter().map(owned).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_does_not_change() {
        let stored = b"\x01\x02\x06\x0a\x01\x07\x01\x02\x09\x05\x01\0\0\0x";
        let sessions = OpenSessions::decode(stored).unwrap();
        let Session { first_ms, last_ms, id, first_bytes, pages, rows } = sessions.open[0].clone();
        assert_eq!((first_ms, last_ms, id, first_bytes, pages), (3, 5, 1, 7, vec![(2, 9)]));
        assert_eq!(Vec::from_iter(rows.iter()), [b"x"]);
        assert_eq!(sessions.encode(Vec::new()).unwrap(), stored);
    }
}
