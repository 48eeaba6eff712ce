//! The on-disk state of one side of a join, and how it relates to the rows in memory.
//!
//! Keys and rows are identified by their dense in-memory ids. A row's weight is its multiplicity, and zero
//! means deleted. A flush writes changes to disk and keeps them in memory.

use crate::state::{disk_multimap::DiskMultimap, id_set::IdSet};

/// A side's spilled rows, with the load and flush status of the keys and rows in memory.
pub struct SpilledSide {
    pub rows: DiskMultimap,
    /// The number of rows of each key, in memory or on disk.
    pub counts: Vec<i64>,
    /// For each key, whether all its rows are in memory.
    pub is_fully_loaded: Vec<bool>,
    /// Keys whose on-disk header (row count and total weight) has changed since the last flush.
    pub unflushed_keys: IdSet,
    /// Rows inserted, updated or deleted since the last flush.
    pub unflushed: IdSet,
    /// For each row in memory, whether the disk has a copy, which may be stale.
    pub on_disk: Vec<bool>,
    next_id: u64,
}

impl SpilledSide {
    /// Creates the state for a side that spills to `rows`, where all allocated ids are less than `next_id`.
    pub fn new(rows: DiskMultimap, next_id: u64) -> Self {
        Self {
            rows,
            counts: Vec::new(),
            is_fully_loaded: Vec::new(),
            unflushed_keys: IdSet::default(),
            unflushed: IdSet::default(),
            on_disk: Vec::new(),
            next_id,
        }
    }

    /// Grows the per-key vectors to hold `keys` keys.
    pub fn resize(&mut self, keys: usize) {
        self.counts.resize(keys, 0);
        self.is_fully_loaded.resize(keys, true);
    }

    /// Allocates unique ids for insert-only rows, which are not identified by their hash.
    pub fn allocate_ids(&mut self, rows: usize) -> Vec<u64> {
        let first = self.next_id;
        self.next_id += rows as u64;
        (first..self.next_id).collect()
    }

    /// Records that a new row was added in memory.
    pub fn mark_added(&mut self, row: usize, key: usize) {
        self.on_disk.resize(row + 1, false);
        self.counts[key] += 1;
        self.unflushed.mark(row);
        self.unflushed_keys.mark(key);
    }

    /// Records a change of a row's weight, and returns whether the row must stay in its key's linked list. A
    /// deleted row stays as a tombstone while the disk has a copy.
    pub fn mark_changed(&mut self, row: usize, key: usize, was_live: bool, is_live: bool) -> bool {
        self.counts[key] += i64::from(is_live) - i64::from(was_live);
        self.unflushed.mark(row);
        self.unflushed_keys.mark(key);
        is_live || self.on_disk[row]
    }

    /// Records that the rows just appended came from disk. `rows` is the new total in memory.
    pub fn mark_loaded(&mut self, rows: usize) {
        self.on_disk.resize(rows, true);
    }

    /// Returns whether the disk has a copy of an in-memory row.
    pub fn is_on_disk(&self, row: usize) -> bool {
        self.on_disk.get(row).copied().unwrap_or_default()
    }

    /// Keeps only `keys`, renumbered by their position in the slice.
    pub fn keep_keys(&mut self, keys: &[u32]) {
        self.counts = keys.iter().map(|key| self.counts[*key as usize]).collect();
        self.is_fully_loaded = keys.iter().map(|key| self.is_fully_loaded[*key as usize]).collect();
        self.unflushed_keys.reset();
    }

    /// Resets the per-row status after rows were renumbered. Requires a preceding flush.
    pub fn reset_rows(&mut self) {
        self.unflushed.reset();
        self.on_disk.clear();
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        self.counts.capacity() * size_of::<i64>()
            + self.is_fully_loaded.capacity()
            + self.on_disk.capacity()
            + self.unflushed.bytes()
            + self.unflushed_keys.bytes()
    }
}
