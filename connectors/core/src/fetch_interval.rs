//! The times at which a source reader that has caught up reads again.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;

/// Multiples of an interval on the system clock. All readers of a job so wake together, and the tasks after them
/// wake once.
#[derive(Debug, Clone, Copy)]
pub struct FetchInterval {
    length: Duration,
    created: Instant,
    /// The system clock at `created`.
    since_epoch: Duration,
}

impl FetchInterval {
    /// Returns `None` for a length of zero.
    pub fn new(length: Duration) -> Option<Self> {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        (!length.is_zero()).then(|| Self { length, created: Instant::now(), since_epoch })
    }

    /// Returns the next time to read, which is at most one interval away.
    pub fn next_fetch(self) -> Instant {
        let now = Instant::now();
        let passed_ns = (self.since_epoch + (now - self.created)).as_nanos() % self.length.as_nanos();
        now + (self.length - Duration::from_nanos(passed_ns as u64))
    }
}
