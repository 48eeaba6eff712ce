//! Keeps a key that is larger than its operator's share of memory from being spilled and loaded for each batch.

use datafusion::execution::memory_pool::MemoryReservation;

use crate::{spill_pool::job_share, state::local_disk::LocalDisk};

/// Loading a key with fewer rows costs little more than the lookup.
const LARGE_KEY_ROWS: usize = 256;

/// After large keys were loaded, delays the next spill for as many input rows as those keys have.
#[derive(Default)]
pub struct SpillDelay {
    rows: usize,
}

impl SpillDelay {
    /// Records that one key with `rows` rows was loaded.
    pub fn count_loaded(&mut self, rows: usize) {
        if rows >= LARGE_KEY_ROWS {
            self.rows += rows;
        }
    }

    /// Records that `rows` input rows were processed.
    pub fn count_input(&mut self, rows: usize) {
        self.rows = self.rows.saturating_sub(rows);
    }

    /// Reserves `bytes` beyond the operator's share, if the delay lasts and the quarter of the pool that is
    /// assured to other operators stays free. Otherwise the operator must spill.
    pub fn takes(&mut self, disk: &LocalDisk, memory: &MemoryReservation, bytes: usize) -> bool {
        let takes = self.rows > 0
            && job_share(disk.pool()).is_none_or(|job| !job.must_spill)
            && disk.pool().reserved().saturating_sub(memory.size()) + bytes <= disk.memory_bytes() / 4 * 3
            && memory.try_resize(bytes).is_ok();
        if !takes {
            self.rows = 0;
        }
        takes
    }
}
