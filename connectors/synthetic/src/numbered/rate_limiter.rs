//! Rate limiting for generated sources.

use std::time::Duration;

use tokio::time::Instant;

/// The minimum interval between wake-ups.
const TICK: Duration = Duration::from_millis(5);

/// Schedules row numbers at a constant rate.
#[derive(Debug, Clone, Copy)]
pub struct RateLimiter {
    rate: u64,
    started: Instant,
    first: u64,
    woken: Instant,
}

impl RateLimiter {
    /// Starts a schedule of `rate` rows per second, in which row `first` is due immediately.
    pub fn new(rate: u64, first: u64) -> Self {
        let now = Instant::now();
        Self { rate: rate.max(1), started: now, first, woken: now }
    }

    /// Returns the first row number that is not due yet.
    pub fn due(&self) -> u64 {
        let passed = self.started.elapsed().as_nanos() * u128::from(self.rate) / 1_000_000_000;
        self.first.saturating_add(u64::try_from(passed).unwrap_or(u64::MAX)).saturating_add(1)
    }

    /// Sleeps until the given row number is due.
    pub async fn wait(&mut self, number: u64) {
        let after = u128::from(number.saturating_sub(self.first)) * 1_000_000_000 / u128::from(self.rate);
        let after = Duration::from_nanos(u64::try_from(after).unwrap_or(u64::MAX));
        if after > self.started.elapsed() {
            tokio::time::sleep_until((self.started + after).max(self.woken + TICK)).await;
            self.woken = Instant::now();
        }
    }
}
