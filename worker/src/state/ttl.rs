//! State TTL (`table.exec.state.ttl`): decides when state that has not been updated expires.
//!
//! State is kept for at least the TTL in wall-clock time. Operators sweep for expired state when rows arrive,
//! at most four times per TTL. Update times are not checkpointed, so a restore resets the TTL.

use std::time::Duration;

use crate::wall_clock::now_ms;

const SWEEPS_PER_TTL: i64 = 4;

/// A state TTL and the time of the next sweep for expired state.
#[derive(Debug, Clone, Copy)]
pub struct StateTtl {
    ttl_ms: i64,
    clock: fn() -> i64,
    next_sweep_ms: i64,
}

impl StateTtl {
    /// Creates a wall-clock TTL. Returns `None` for zero, which means that state never expires.
    pub fn after(ttl: Duration) -> Option<Self> {
        (!ttl.is_zero()).then(|| Self::by_clock(ttl, now_ms))
    }

    /// Creates a TTL with a custom clock in milliseconds.
    pub fn by_clock(ttl: Duration, clock: fn() -> i64) -> Self {
        let ttl_ms = i64::try_from(ttl.as_millis()).unwrap_or(i64::MAX).max(1);
        Self { ttl_ms, clock, next_sweep_ms: 0 }
    }

    /// Returns the current time, to be recorded with an update.
    pub fn now_ms(&self) -> i64 {
        (self.clock)()
    }

    /// Returns the cutoff: state last updated at or before this time has expired.
    pub fn oldest_ms(&self) -> i64 {
        self.now_ms().saturating_sub(self.ttl_ms)
    }

    /// Returns the cutoff if a sweep is due, and schedules the next sweep.
    pub fn look(&mut self) -> Option<i64> {
        let now_ms = self.now_ms();
        if now_ms < self.next_sweep_ms {
            return None;
        }
        self.next_sweep_ms = now_ms.saturating_add((self.ttl_ms / SWEEPS_PER_TTL).max(1));
        Some(now_ms.saturating_sub(self.ttl_ms))
    }
}
