//! The resources that an operator needs to spill state: a directory, a memory budget and the task's counters.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use datafusion::execution::memory_pool::{MemoryLimit, MemoryPool, MemoryReservation};

use crate::counters::TaskCounters;

/// An operator may use an eighth of the memory pool before it spills.
const SHARE_DIVISOR: usize = 8;
/// The assumed size of an unbounded pool.
const MEMORY_BYTES_DEFAULT: usize = 1 << 30;

/// An operator's handle for spilling state to the worker's local disk.
#[derive(Clone)]
pub struct LocalDisk {
    folder: PathBuf,
    pool: Arc<dyn MemoryPool>,
    counters: Arc<TaskCounters>,
}

impl LocalDisk {
    /// Creates a handle that spills into the given directory when state outgrows its share of `pool`.
    pub fn new(folder: &Path, pool: &Arc<dyn MemoryPool>, counters: &Arc<TaskCounters>) -> Self {
        Self { folder: folder.to_owned(), pool: Arc::clone(pool), counters: Arc::clone(counters) }
    }

    /// Returns the spill directory, which is removed when the worker stops.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the worker's memory pool.
    pub fn pool(&self) -> &Arc<dyn MemoryPool> {
        &self.pool
    }

    /// Returns the size of the memory pool.
    pub fn memory_bytes(&self) -> usize {
        match self.pool.memory_limit() {
            MemoryLimit::Finite(bytes) => bytes,
            MemoryLimit::Infinite | MemoryLimit::Unknown => MEMORY_BYTES_DEFAULT,
        }
    }

    /// Returns the bytes that one operator may keep in memory before it spills.
    pub fn share_bytes(&self) -> usize {
        self.memory_bytes() / SHARE_DIVISOR
    }

    /// Tries to resize `memory` to `bytes + others`. Only `bytes` counts against the operator's share.
    /// Returns `false` if it exceeds that share or the pool is exhausted.
    pub fn takes(&self, memory: &MemoryReservation, bytes: usize, others: usize) -> bool {
        bytes <= self.share_bytes() && memory.try_resize(bytes + others).is_ok()
    }

    /// Adds `bytes` to the task's spill metric.
    pub fn wrote(&self, bytes: u64) {
        self.counters.bytes_spilled.add(bytes);
    }
}
