//! The recent rows of each key, which tell what drops out of a frame when it slides.

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::error::Result;

use super::frame::Frame;
use crate::{
    evaluate::times::times,
    own_bytes::compacted,
    state::{heap::heap_bytes, row_store::RowStore},
};

/// No compaction runs with fewer rows than this.
const ROWS_MIN: usize = 1024;

/// The rows that later frames may include, and always a key's last row, from which its values are read.
/// Older rows stay until the next compaction.
pub struct FrameRows {
    store: RowStore,
    /// Index of the time column.
    time: usize,
    frames: Vec<Frame>,
    /// Indexed by key id.
    keys: Vec<KeyRows>,
    /// The number of stored rows at which a compaction is due.
    compact_at: usize,
}

/// One key's rows, oldest first.
#[derive(Default)]
struct KeyRows {
    ids: Vec<u32>,
    times: Vec<i64>,
    /// The number of leading rows that are also on disk.
    flushed: usize,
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
        frames.dedup();
        Self { store: RowStore::new(schema), time, frames, keys: Vec::new(), compact_at: ROWS_MIN }
    }

    /// Appends each row to its key, and returns what that pushes out of each bounded frame. `is_flushed`
    /// means that the rows are also on disk.
    pub fn push(&mut self, rows: &RecordBatch, keys: &[usize], is_flushed: bool) -> Result<Vec<Dropped>> {
        let first = self.store.count() as u32;
        self.store.push(compacted(rows)?.columns().to_vec(), rows.num_rows())?;
        let mut positions = Vec::with_capacity(keys.len());
        for ((key, time_ms), id) in keys.iter().zip(times(rows.column(self.time))?.values()).zip(first..) {
            if *key >= self.keys.len() {
                self.keys.resize_with(key + 1, KeyRows::default);
            }
            let key = &mut self.keys[*key];
            positions.push(key.ids.len());
            key.ids.push(id);
            key.times.push(*time_ms);
            key.flushed += usize::from(is_flushed);
        }
        let bounded = self.frames.iter().filter(|frame| frame.is_bounded());
        bounded.map(|frame| self.dropped(*frame, keys, &positions)).collect()
    }

    fn dropped(&self, frame: Frame, keys: &[usize], positions: &[usize]) -> Result<Dropped> {
        let (mut dropped, mut offsets) = (Vec::new(), vec![0]);
        for (key, at) in keys.iter().zip(positions) {
            let KeyRows { ids, times, .. } = &self.keys[*key];
            dropped.extend(&ids[frame.first(times, at.saturating_sub(1))..frame.first(times, *at)]);
            offsets.push(dropped.len());
        }
        Ok(Dropped { frame, rows: self.take(&dropped)?, offsets })
    }

    /// Returns whether the key has rows in memory.
    pub fn contains(&self, key: usize) -> bool {
        self.keys.get(key).is_some_and(|key| !key.ids.is_empty())
    }

    /// Returns the ids of the keys that have rows, and the last row of each.
    pub fn last_rows(&self) -> Result<(Vec<usize>, RecordBatch)> {
        let last = self.keys.iter().enumerate().filter_map(|(key, rows)| Some((key, *rows.ids.last()?)));
        let (keys, ids): (Vec<usize>, Vec<u32>) = last.unzip();
        Ok((keys, compacted(&self.take(&ids)?)?))
    }

    /// Returns the needed rows that are only in memory.
    pub fn unflushed(&self) -> Result<RecordBatch> {
        self.gather(self.keys.iter().map(|key| &key.ids[key.first_needed(&self.frames).max(key.flushed)..]))
    }

    /// Returns the needed rows that are also on disk.
    pub fn flushed(&self) -> Result<RecordBatch> {
        let first = |key: &KeyRows| key.first_needed(&self.frames).min(key.flushed);
        self.gather(self.keys.iter().map(|key| &key.ids[first(key)..key.flushed]))
    }

    /// Returns whether the rows have doubled since the last compaction.
    pub fn needs_compaction(&self) -> bool {
        self.store.count() >= self.compact_at
    }

    /// Removes the rows that have dropped out of all frames.
    pub fn compact(&mut self) -> Result<()> {
        let mut needed = Vec::new();
        for key in &mut self.keys {
            key.drop_first(key.first_needed(&self.frames));
            for id in &mut key.ids {
                needed.push(std::mem::replace(id, needed.len() as u32));
            }
        }
        let rows = compacted(&self.take(&needed)?)?;
        self.store = RowStore::new(rows.schema());
        self.compact_at = ROWS_MIN.max(2 * needed.len());
        self.store.push(rows.columns().to_vec(), needed.len())
    }

    /// Removes the keys that no frame from `time_ms` on can reach, if they have a third of the rows. Returns
    /// whether it did, which invalidates all key ids.
    pub fn expire(&mut self, time_ms: i64) -> bool {
        let Some(length_ms) = Frame::longest_range(self.frames.iter().copied()) else { return false };
        let is_expired =
            |key: &KeyRows| key.times.last().is_none_or(|last| last.saturating_add(length_ms) < time_ms);
        let expired: usize = self.keys.iter().filter(|key| is_expired(key)).map(|key| key.ids.len()).sum();
        let is_worthwhile = 3 * expired >= self.store.count();
        if is_worthwhile {
            self.keys.retain(|key| !is_expired(key));
        }
        is_worthwhile
    }

    /// Removes all rows.
    pub fn clear(&mut self) {
        *self = Self::new(Arc::clone(self.store.schema()), self.time, self.frames.clone());
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        let index = self.store.count() * (size_of::<u32>() + size_of::<i64>());
        // A vector starts with room for four elements.
        let lists = self.keys.len() * (heap_bytes(4 * size_of::<u32>()) + heap_bytes(4 * size_of::<i64>()));
        self.store.bytes() + index + lists + self.keys.capacity() * size_of::<KeyRows>()
    }

    fn gather<'a>(&self, ids: impl Iterator<Item = &'a [u32]>) -> Result<RecordBatch> {
        Ok(compacted(&self.take(&ids.flatten().copied().collect::<Vec<_>>())?)?)
    }

    fn take(&self, ids: &[u32]) -> Result<RecordBatch> {
        Ok(RecordBatch::try_new(Arc::clone(self.store.schema()), self.store.take(ids)?)?)
    }
}

impl KeyRows {
    /// The capacity that a key may keep beyond its rows, so that it does not allocate for each batch.
    const SPARE_ROWS: usize = 16;

    fn first_needed(&self, frames: &[Frame]) -> usize {
        let Some(last) = self.times.len().checked_sub(1) else { return 0 };
        let bounded = frames.iter().filter(|frame| frame.is_bounded());
        bounded.map(|frame| frame.first(&self.times, last)).fold(last, usize::min)
    }

    fn drop_first(&mut self, rows: usize) {
        self.ids.drain(..rows);
        self.times.drain(..rows);
        self.flushed = self.flushed.saturating_sub(rows);
        let capacity = 2 * self.ids.len() + Self::SPARE_ROWS;
        self.ids.shrink_to(capacity);
        self.times.shrink_to(capacity);
    }
}
