//! The recent rows of each key, which tell what drops out of a frame when it slides.
//!
//! Rows are stored in order of arrival, and each links to the next one of its key. So a key needs no
//! allocation, and the rows that a checkpoint lacks are the last ones.

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::error::Result;

use super::frame::Frame;
use crate::{evaluate::times::times, own_bytes::compacted, state::row_store::RowStore};

/// No compaction runs with fewer rows than this.
const ROWS_MIN: usize = 1024;
/// The most rows or keys that are copied into one batch.
pub const PART_ROWS: usize = 64 << 10;
const NO_ROW: u32 = u32::MAX;

/// The rows that later frames may include, and always a key's last row, from which its values are read.
/// Older rows stay until the next compaction.
pub struct FrameRows {
    store: RowStore,
    /// Index of the time column.
    time: usize,
    /// Indexed by row id.
    links: Vec<RowLink>,
    /// For each row, whether it is also on disk.
    is_flushed: Vec<bool>,
    /// The last row of each key.
    lasts: Vec<u32>,
    /// Each bounded frame, with its start for each key.
    frames: Vec<(Frame, Vec<FrameStart>)>,
    /// The number of leading rows that the last checkpoint covers.
    logged: usize,
    /// The number of stored rows at which a compaction is due.
    compact_at: usize,
}

#[derive(Clone, Copy)]
struct RowLink {
    time_ms: i64,
    key: u32,
    next: u32,
}

/// The first row of a frame, and the number of rows from there on.
#[derive(Clone, Copy, Default)]
struct FrameStart {
    /// A copy, which saves a cache miss for each row.
    time_ms: i64,
    row: u32,
    rows: u32,
}

/// The rows that drop out of one bounded frame during a batch.
pub struct Dropped {
    pub frame: Frame,
    pub rows: RecordBatch,
    /// The batch's row `i` pushes out the rows `offsets[i]..offsets[i + 1]`.
    pub offsets: Vec<usize>,
}

impl FrameRows {
    /// Creates an empty store for rows of `schema`.
    pub fn new(schema: SchemaRef, time: usize, mut frames: Vec<Frame>) -> Self {
        frames.retain(|frame| frame.is_bounded());
        frames.dedup();
        Self {
            store: RowStore::new(schema),
            time,
            links: Vec::new(),
            is_flushed: Vec::new(),
            lasts: Vec::new(),
            frames: frames.into_iter().map(|frame| (frame, Vec::new())).collect(),
            logged: 0,
            compact_at: ROWS_MIN,
        }
    }

    pub fn resize(&mut self, keys: usize) {
        self.lasts.resize(keys, NO_ROW);
        self.frames.iter_mut().for_each(|(_, starts)| starts.resize(keys, FrameStart::default()));
    }

    /// Appends each row to its key, and returns what that pushes out of each bounded frame. `is_flushed`
    /// means that the rows are also on disk.
    pub fn push(&mut self, rows: &RecordBatch, keys: &[usize], is_flushed: bool) -> Result<Vec<Dropped>> {
        let first = self.links.len();
        self.store.push(compacted(rows)?.columns().to_vec(), rows.num_rows())?;
        for (key, time_ms) in keys.iter().zip(times(rows.column(self.time))?.values()) {
            let row = self.links.len() as u32;
            let last = std::mem::replace(&mut self.lasts[*key], row);
            if let Some(last) = self.links.get_mut(last as usize) {
                last.next = row;
            }
            self.links.push(RowLink { time_ms: *time_ms, key: *key as u32, next: NO_ROW });
        }
        self.is_flushed.resize(self.links.len(), is_flushed);
        (0..self.frames.len()).map(|index| self.slide(index, first, rows)).collect()
    }

    /// Moves one of the frames over `rows`, whose ids start at `first`.
    fn slide(&mut self, index: usize, first: usize, rows: &RecordBatch) -> Result<Dropped> {
        let frame = self.frames[index].0;
        let starts = &mut self.frames[index].1;
        let mut dropped = Vec::new();
        let mut offsets = Vec::with_capacity(rows.num_rows() + 1);
        offsets.push(0);
        for (row, link) in (first as u32..).zip(&self.links[first..]) {
            let start = &mut starts[link.key as usize];
            if start.rows == 0 {
                *start = FrameStart { time_ms: link.time_ms, row, rows: 0 };
            }
            while start.rows > 0
                && !frame.reaches(start.rows as usize, link.time_ms.saturating_sub(start.time_ms))
            {
                dropped.push(start.row);
                let row = self.links[start.row as usize].next;
                *start = FrameStart { time_ms: self.links[row as usize].time_ms, row, rows: start.rows - 1 };
            }
            start.rows += 1;
            offsets.push(dropped.len());
        }
        let rows = if dropped.is_empty() { rows.slice(0, 0) } else { self.take(&dropped)? };
        Ok(Dropped { frame, rows, offsets })
    }

    /// Returns the number of stored rows, including those that await a compaction.
    pub fn count(&self) -> usize {
        self.links.len()
    }

    /// Returns whether the key has rows in memory.
    pub fn contains(&self, key: usize) -> bool {
        self.lasts[key] != NO_ROW
    }

    /// Returns the keys that have rows in memory.
    pub fn keys(&self) -> Vec<usize> {
        (0..self.lasts.len()).filter(|key| self.contains(*key)).collect()
    }

    /// Returns the last row of each of `keys`.
    pub fn last_rows(&self, keys: &[usize]) -> Result<RecordBatch> {
        self.copy(&keys.iter().map(|key| self.lasts[*key]).collect::<Vec<_>>())
    }

    /// Iterates over the needed rows of a key, oldest first.
    pub fn rows_of(&self, key: usize) -> impl Iterator<Item = u32> {
        let next = |row: &u32| Some(self.links[*row as usize].next).filter(|next| *next != NO_ROW);
        std::iter::successors(self.contains(key).then(|| self.first_needed(key)), next)
    }

    /// Returns the needed rows that are only in memory: all, or those that came since the last call.
    pub fn take_unflushed(&mut self, all: bool) -> Result<Vec<RecordBatch>> {
        let logged = std::mem::replace(&mut self.logged, self.links.len());
        let rows = self.needed_from(if all { 0 } else { logged });
        let rows: Vec<u32> = rows.filter(|row| !self.is_flushed[*row as usize]).collect();
        rows.chunks(PART_ROWS).map(|part| self.copy(part)).collect()
    }

    /// Returns the keys that got rows since the last [`Self::take_unflushed`].
    pub fn changed_keys(&self) -> Vec<usize> {
        let lasts = self.links[self.logged..].iter().filter(|link| link.next == NO_ROW);
        lasts.map(|link| link.key as usize).collect()
    }

    /// Once the rows have doubled, removes those that have dropped out of all frames. If keys without a row
    /// from `oldest_ms` on have a third of the rest, removes their rows too and returns `true`: the caller must
    /// then rebuild the state from the remaining rows.
    pub fn compact(&mut self, oldest_ms: i64) -> Result<bool> {
        if self.count() < self.compact_at {
            return Ok(false);
        }
        let mut needed: Vec<u32> = self.needed_from(0).collect();
        let is_live =
            |last: &u32| self.links.get(*last as usize).is_some_and(|last| last.time_ms >= oldest_ms);
        let is_live: Vec<bool> = self.lasts.iter().map(is_live).collect();
        let has_live_key = |row: &u32| is_live[self.links[*row as usize].key as usize];
        let expires = 3 * needed.iter().filter(|row| !has_live_key(row)).count() >= needed.len();
        if expires {
            needed.retain(has_live_key);
        }
        self.compact_at = ROWS_MIN.max(2 * needed.len());
        if 4 * needed.len() <= 3 * self.count() {
            self.keep(&needed)?;
        }
        Ok(expires)
    }

    /// Removes all rows, and returns the earlier state.
    pub fn clear(&mut self) -> Self {
        let frames = self.frames.iter().map(|(frame, _)| *frame).collect();
        std::mem::replace(self, Self::new(Arc::clone(self.store.schema()), self.time, frames))
    }

    /// Takes over what is on disk and in checkpoints from `earlier`, whose rows have all been pushed again.
    pub fn continue_from(&mut self, earlier: Self) {
        self.is_flushed = earlier.is_flushed;
        self.logged = earlier.logged;
        self.compact_at = earlier.compact_at;
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        let key_bytes = size_of::<u32>() + self.frames.len() * size_of::<FrameStart>();
        self.store.bytes() + self.count() * (size_of::<RowLink>() + 1) + self.lasts.capacity() * key_bytes
    }

    /// Gathers rows, without the strings of other rows.
    pub fn copy(&self, ids: &[u32]) -> Result<RecordBatch> {
        Ok(compacted(&self.take(ids)?)?)
    }

    fn keep(&mut self, rows: &[u32]) -> Result<()> {
        self.store.keep(rows)?;
        let mut new_ids = vec![NO_ROW; self.count()];
        (0..).zip(rows).for_each(|(id, row)| new_ids[*row as usize] = id);
        self.links = rows.iter().map(|row| self.links[*row as usize]).collect();
        self.is_flushed = rows.iter().map(|row| self.is_flushed[*row as usize]).collect();
        self.logged = rows.partition_point(|row| (*row as usize) < self.logged);
        let starts = self.frames.iter_mut().flat_map(|(_, starts)| starts).map(|start| &mut start.row);
        let ids = self.links.iter_mut().map(|link| &mut link.next).chain(&mut self.lasts).chain(starts);
        ids.for_each(|row| *row = new_ids.get(*row as usize).copied().unwrap_or(NO_ROW));
        Ok(())
    }

    fn first_needed(&self, key: usize) -> u32 {
        self.frames.iter().map(|(_, starts)| starts[key].row).fold(self.lasts[key], u32::min)
    }

    fn needed_from(&self, first: usize) -> impl Iterator<Item = u32> {
        let rows = first as u32..self.count() as u32;
        rows.filter(|row| *row >= self.first_needed(self.links[*row as usize].key as usize))
    }

    fn take(&self, ids: &[u32]) -> Result<RecordBatch> {
        Ok(RecordBatch::try_new(Arc::clone(self.store.schema()), self.store.take(ids)?)?)
    }
}
