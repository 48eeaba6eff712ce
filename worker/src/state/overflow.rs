//! The disk of a keyed operator that keeps all state in memory for as long as it fits.
//!
//! Until then the operator runs exactly as with the `memory` backend. When its state overflows, it moves all
//! of it to disk, and from then on runs exactly as with `lsm`.

use datafusion::{error::Result, execution::memory_pool::MemoryReservation};

use crate::state::local_disk::LocalDisk;

/// State moves to disk in this many parts, because writing a part takes several times its size in memory.
const PARTS: usize = 8;

/// Where state goes when it no longer fits, if anywhere.
#[derive(Default)]
pub struct Overflow(Option<LocalDisk>);

impl Overflow {
    /// Keeps `disk` for later if it is a last resort, and returns whether it did.
    pub fn defers(&mut self, disk: &LocalDisk) -> bool {
        self.0 = disk.is_last_resort().then(|| disk.clone());
        self.0.is_some()
    }

    /// Returns whether the state is in memory, but may move to disk.
    pub fn is_possible(&self) -> bool {
        self.0.is_some()
    }

    /// Reserves `bytes`, or returns the disk to which all state must move now. Fails if they do not fit and
    /// there is no disk.
    pub fn reserve(&mut self, memory: &MemoryReservation, bytes: usize) -> Result<Option<LocalDisk>> {
        if self.0.is_none() {
            memory.try_resize(bytes)?;
        }
        Ok(self.unless(memory, |disk| disk.takes_keyed(memory, bytes)))
    }

    /// Returns the disk to which all state must move now, unless it `fits`.
    pub fn unless(
        &mut self,
        memory: &MemoryReservation,
        fits: impl FnOnce(&LocalDisk) -> bool,
    ) -> Option<LocalDisk> {
        let disk = self.0.take_if(|disk| !fits(disk))?;
        let (operator, bytes) = (memory.consumer().name(), memory.size());
        tracing::info!(operator, bytes, "the state has outgrown its memory and moves to the local disk");
        Some(disk)
    }
}

/// Returns how many of `count` rows or keys move to disk at a time.
pub fn part_length(count: usize) -> usize {
    count.div_ceil(PARTS).max(1)
}
