//! Reads several runs as one, in key order. Merges and snapshots both do that.

use std::{
    cmp::Ordering,
    fs::File,
    io::{self, BufReader, Read as _},
    sync::Arc,
};

use datafusion::error::Result;

use super::block::{self, Entry, EntryLocation, HEADER_BYTES};
use crate::state::spill_file::SpillFile;

const READ_BYTES: usize = 128 << 10;

/// The file of a run, and its size.
pub type RunFile = (Arc<SpillFile>, usize);

/// The newest entry of each key in some runs.
pub struct Merged {
    /// Oldest first.
    cursors: Vec<Cursor>,
    /// The cursors that have entries left, by key and then newest first.
    order: Vec<CursorKey>,
    /// Whether the first cursor's entry has been returned.
    has_started: bool,
}

/// A cursor, and the leading bytes of its key.
#[derive(Clone, Copy)]
struct CursorKey {
    leading: u128,
    cursor: usize,
}

impl Merged {
    /// Opens `runs`, which are oldest first.
    pub fn open(runs: &[RunFile]) -> Result<Self> {
        let cursors = runs.iter().map(Cursor::open).collect::<Result<_>>()?;
        let mut merged = Self { cursors, order: Vec::new(), has_started: false };
        for cursor in 0..runs.len() {
            merged.order.insert(0, CursorKey { leading: 0, cursor });
            merged.advance(0)?;
        }
        Ok(merged)
    }

    /// Returns the next entry, which may be a deletion.
    #[inline]
    pub fn next_entry(&mut self) -> Result<Option<Entry<'_>>> {
        if std::mem::replace(&mut self.has_started, true)
            && let Some(&first) = self.order.first()
        {
            while self.order.get(1).is_some_and(|older| self.compare(first, *older).is_eq()) {
                self.advance(1)?;
            }
            self.advance(0)?;
        }
        Ok(self.order.first().map(|first| self.cursors[first.cursor].entry()))
    }

    /// Moves the cursor at `order[at]` to its next entry, and then to its place in the order.
    fn advance(&mut self, mut at: usize) -> Result<()> {
        let cursor = self.order[at].cursor;
        let Some(leading) = self.cursors[cursor].advance()? else {
            self.order.remove(at);
            return Ok(());
        };
        let moved = CursorKey { leading, cursor };
        while let Some(&other) = self.order.get(at + 1)
            && self.compare(other, moved).then(cursor.cmp(&other.cursor)).is_lt()
        {
            self.order[at] = other;
            at += 1;
        }
        self.order[at] = moved;
        Ok(())
    }

    #[inline]
    fn compare(&self, one: CursorKey, other: CursorKey) -> Ordering {
        one.leading.cmp(&other.leading).then_with(|| self.compare_keys(one.cursor, other.cursor))
    }

    /// Kept out of line, so that [`Self::compare`] is small enough to be inlined.
    #[inline(never)]
    fn compare_keys(&self, one: usize, other: usize) -> Ordering {
        self.cursors[one].entry().key.cmp(self.cursors[other].entry().key)
    }
}

/// A position in a run that is read from start to end.
struct Cursor {
    file: Arc<SpillFile>,
    reader: BufReader<File>,
    unread_bytes: u64,
    block: Vec<u8>,
    location: EntryLocation,
}

impl Cursor {
    fn open((file, bytes): &RunFile) -> Result<Self> {
        Ok(Self {
            file: Arc::clone(file),
            reader: BufReader::with_capacity(READ_BYTES.min(*bytes), file.open()?),
            unread_bytes: *bytes as u64,
            block: Vec::new(),
            location: EntryLocation::default(),
        })
    }

    #[inline]
    fn entry(&self) -> Entry<'_> {
        self.location.entry(&self.block)
    }

    /// Moves to the next entry, and returns the leading bytes of its key, or `None` at the end.
    fn advance(&mut self) -> Result<Option<u128>> {
        let mut at = self.location.end;
        if at == self.block.len() {
            if self.unread_bytes == 0 {
                return Ok(None);
            }
            self.read_block().map_err(|error| self.file.failed(error))?;
            at = HEADER_BYTES;
        }
        self.location = EntryLocation::read(&self.block, at);
        Ok(Some(block::leading_bytes(self.entry().key)))
    }

    fn read_block(&mut self) -> io::Result<()> {
        let mut header = [0; HEADER_BYTES];
        self.reader.read_exact(&mut header)?;
        let bytes = block::bytes_of(&header);
        self.unread_bytes = self.unread_bytes.checked_sub(bytes).ok_or_else(block::damaged)?;
        self.block.resize(bytes as usize, 0);
        self.block[..HEADER_BYTES].copy_from_slice(&header);
        self.reader.read_exact(&mut self.block[HEADER_BYTES..])?;
        block::verify(&self.block)
    }
}
