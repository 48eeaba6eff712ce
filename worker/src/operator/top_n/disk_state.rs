//! The on-disk state of Top-N, and how it relates to the rows in memory.

use crate::state::{
    disk_multimap::DiskMultimap, eviction::EvictionPolicy, id_set::IdSet, keyed::spill_delay::SpillDelay,
};

/// The spilled partitions, with the load and flush status of the partitions and rows in memory.
pub struct SpilledPartitions {
    pub rows: DiskMultimap,
    pub eviction: EvictionPolicy,
    pub delay: SpillDelay,
    /// For each interned partition, the number of rows still to load. A partition is loaded completely or not
    /// at all.
    pub missing: Vec<i64>,
    /// The on-disk id of each row in memory. Ids increase in arrival order, which breaks ties after a load.
    pub numbers: Vec<u64>,
    pub partition_of: Vec<u32>,
    /// For each row in memory, whether the disk has a copy.
    pub on_disk: Vec<bool>,
    /// Rows added or removed since the last flush.
    pub unflushed: IdSet,
    pub unflushed_partitions: IdSet,
    /// The number of rows that are only on disk.
    pub disk_only_rows: usize,
    next_id: u64,
}

impl SpilledPartitions {
    /// Creates the state for an operator that spills to `rows`, where all ids are less than `next_id`.
    pub fn new(rows: DiskMultimap, eviction: EvictionPolicy, next_id: u64) -> Self {
        Self {
            rows,
            eviction,
            delay: SpillDelay::default(),
            missing: Vec::new(),
            numbers: Vec::new(),
            partition_of: Vec::new(),
            on_disk: Vec::new(),
            unflushed: IdSet::default(),
            unflushed_partitions: IdSet::default(),
            disk_only_rows: 0,
            next_id,
        }
    }

    /// Records that a new row of `partition` was stored in memory.
    pub fn mark_added(&mut self, partition: usize) {
        self.unflushed.mark(self.numbers.len());
        self.numbers.push(self.next_id);
        self.next_id += 1;
        self.partition_of.push(partition as u32);
        self.on_disk.push(false);
    }

    /// Records that one occurrence of a row was removed from its partition.
    pub fn mark_removed(&mut self, row: u32) {
        if (row as usize) < self.numbers.len() {
            self.unflushed.mark(row as usize);
        }
    }

    /// Keeps only `rows`, renumbered by their position in the slice. Requires a preceding flush.
    pub fn keep_rows(&mut self, rows: &[u32]) {
        self.numbers = rows.iter().map(|row| self.numbers[*row as usize]).collect();
        self.partition_of = rows.iter().map(|row| self.partition_of[*row as usize]).collect();
        self.on_disk = vec![true; rows.len()];
        self.unflushed.reset();
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        (self.missing.capacity() + self.numbers.capacity()) * size_of::<u64>()
            + self.partition_of.capacity() * size_of::<u32>()
            + self.on_disk.capacity()
            + self.unflushed.bytes()
            + self.unflushed_partitions.bytes()
            + self.eviction.bytes()
    }
}
