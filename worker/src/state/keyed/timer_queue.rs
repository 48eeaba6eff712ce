//! The keys that have timers of one domain, by time.
//!
//! For each such key, the queue has an item that is not later than the key's earliest timer. It may have more:
//! deleting a timer leaves its item, which then leads to a key with nothing to fire.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use arrow::{
    array::{ArrayRef, AsArray as _, Int64Array, RecordBatch},
    datatypes::Int64Type,
};
use datafusion::error::Result;

use super::entry::{Key, read_keys, write_keys};
use crate::state::{
    ChunkId, StateChunk,
    local_disk::LocalDisk,
    spilled::{ChunkWriter, SpilledChunk},
};

/// One chunk of each spill may be in memory at a time, so chunks are small.
const CHUNK_ITEMS: usize = 1 << 10;
/// What the queue keeps in memory for a spilled chunk.
const SPILLED_CHUNK_BYTES: usize = 256;

pub(super) struct TimerQueue<K> {
    items: BTreeSet<(i64, K)>,
    /// What the keys in `items` own.
    heap_bytes: usize,
    /// Sorted chunks of further items, by their first times.
    spilled: BTreeMap<(i64, ChunkId), SpilledChunk>,
}

impl<K: Key> TimerQueue<K> {
    pub fn new() -> Self {
        Self { items: BTreeSet::new(), heap_bytes: 0, spilled: BTreeMap::new() }
    }

    pub fn push(&mut self, time_ms: i64, key: K) {
        let bytes = key.heap_bytes();
        if self.items.insert((time_ms, key)) {
            self.heap_bytes += bytes;
        }
    }

    pub fn first_ms(&self) -> Option<i64> {
        let spilled = self.spilled.first_key_value().map(|((time_ms, _), _)| *time_ms);
        spilled.into_iter().chain(self.items.first().map(|(time_ms, _)| *time_ms)).min()
    }

    /// Removes up to `count` items that are not after `until_ms`, and returns their keys in order.
    pub fn pop_due(&mut self, until_ms: i64, count: usize) -> Result<Vec<K>> {
        let mut keys = Vec::new();
        while keys.len() < count
            && let Some(first_ms) = self.first_ms().filter(|first_ms| *first_ms <= until_ms)
        {
            if self.items.first().is_none_or(|(time_ms, _)| *time_ms > first_ms) {
                self.load_first()?;
            } else if let Some((_, key)) = self.items.pop_first() {
                self.heap_bytes -= key.heap_bytes();
                keys.push(key);
            }
        }
        Ok(keys)
    }

    fn load_first(&mut self) -> Result<()> {
        let Some((_, chunk)) = self.spilled.pop_first() else { return Ok(()) };
        let chunk = chunk.read()?;
        let times = chunk.rows.column(0).as_primitive::<Int64Type>().values();
        times
            .iter()
            .zip(read_keys(chunk.rows.column(1))?)
            .for_each(|(time_ms, key)| self.push(*time_ms, key));
        Ok(())
    }

    /// Moves all items to one new file.
    pub fn spill(&mut self, disk: &LocalDisk) -> Result<()> {
        let (mut items, mut writer) =
            (std::mem::take(&mut self.items).into_iter(), ChunkWriter::create(disk)?);
        self.heap_bytes = 0;
        while items.len() > 0 {
            let (times, keys): (Vec<i64>, Vec<K>) = items.by_ref().take(CHUNK_ITEMS).unzip();
            let (first_ms, times) = (times[0], Arc::new(Int64Array::from(times)) as ArrayRef);
            let rows = RecordBatch::try_from_iter([("time", times), ("key", write_keys(&keys)?)])?;
            let chunk = StateChunk::new(0, rows, vec![0; keys.len()]);
            self.spilled.insert((first_ms, chunk.id()), writer.append(&chunk)?);
        }
        writer.finish()
    }

    /// Returns the memory that a spill would free. Rising times leave the tree's nodes half full.
    pub fn spillable_bytes(&self) -> usize {
        2 * self.items.len() * size_of::<(i64, K)>() + self.heap_bytes
    }

    pub fn bytes(&self) -> usize {
        self.spillable_bytes() + self.spilled.len() * SPILLED_CHUNK_BYTES
    }
}
