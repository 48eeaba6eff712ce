//! The eviction policy and memory budget of operators that spill keyed state. Recently used keys stay
//! in memory.
//!
//! Keys are identified by their dense ids. The budget also covers the state log, in which the operator
//! records changes for the next incremental checkpoint.

use arrow::array::{ArrayRef, RecordBatch};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};

use super::state_log::StateLog;
use crate::state::local_disk::LocalDisk;

/// One batch may load at most the memory budget divided by this.
const LOAD_DIVISOR: usize = 4;
/// The state log is spilled when it exceeds the memory budget divided by this.
const LOG_DIVISOR: usize = 4;

/// Tracks when each in-memory key was last used, for approximate LRU eviction.
pub struct EvictionPolicy {
    /// Holds the evicted keys and the spilled state log.
    pub disk: LocalDisk,
    /// For each key, the sequence number of the last batch that used it.
    last_used: Vec<u32>,
    batch: u32,
}

impl EvictionPolicy {
    /// Creates an empty tracker whose budget is one operator's share of the worker's memory.
    pub fn new(disk: &LocalDisk) -> Self {
        Self { disk: disk.clone(), last_used: Vec::new(), batch: 0 }
    }

    /// Starts the next input batch. `keys` is the number of keys in memory, including new ones.
    pub fn begin(&mut self, keys: usize) {
        self.batch = self.batch.saturating_add(1);
        self.last_used.resize(keys, self.batch);
    }

    /// Marks `key` as used by the current batch.
    pub fn touch(&mut self, key: usize) {
        self.last_used[key] = self.batch;
    }

    /// Returns the keys that should survive an eviction: the most recently used, at most half of all.
    pub fn recent_keys(&self) -> Vec<u32> {
        let mut last_used = self.last_used.clone();
        let half = last_used.len() / 2;
        if last_used.is_empty() {
            return Vec::new();
        }
        let median = *last_used.select_nth_unstable(half).1;
        (0..self.last_used.len() as u32).filter(|key| self.last_used[*key as usize] > median).collect()
    }

    /// Keeps only `keys`, renumbered by their position in the slice.
    pub fn keep(&mut self, keys: &[u32]) {
        self.last_used = keys.iter().map(|key| self.last_used[*key as usize]).collect();
    }

    /// Tries to resize `memory` to `bytes`. Returns `false` if that exceeds the budget or the pool is
    /// exhausted.
    pub fn takes(&self, memory: &MemoryReservation, bytes: usize) -> bool {
        self.disk.takes_keyed(memory, bytes)
    }

    /// Returns whether `bytes` leaves at least a quarter of the budget free.
    pub fn has_room(&self, memory: &MemoryReservation, bytes: usize) -> bool {
        bytes <= self.disk.keyed_bytes_max(memory) / 4 * 3
    }

    /// Returns how many bytes one batch may load from disk. A batch that needs more is split.
    pub fn load_bytes_max(&self) -> usize {
        self.disk.share_bytes() / LOAD_DIVISOR
    }

    /// Spills the changes that await the next snapshot, if they use too much memory.
    pub fn spill_waiting(
        &self,
        log: &mut StateLog,
        groups: u16,
        keys: impl FnMut(&RecordBatch) -> Result<Vec<ArrayRef>>,
    ) -> Result<()> {
        if log.fresh_bytes() > self.disk.share_bytes() / LOG_DIVISOR {
            log.spill(&self.disk, groups, keys)?;
        }
        Ok(())
    }

    /// Spills the log like [`Self::spill_waiting`], unless it is [not worth it](StateLog::is_worth_spilling).
    /// Such a log is dropped and `false` is returned: the next snapshot must then be a full one.
    pub fn spill(
        &self,
        log: &mut StateLog,
        live: usize,
        groups: u16,
        keys: impl FnMut(&RecordBatch) -> Result<Vec<ArrayRef>>,
    ) -> Result<bool> {
        if !log.is_worth_spilling(live) {
            log.clear();
            return Ok(false);
        }
        self.spill_waiting(log, groups, keys)?;
        Ok(true)
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        self.last_used.capacity() * size_of::<u32>()
    }
}
