//! Rate limiting for generated sources.

use std::time::Duration;

use thalweg_connector_core::source::FetchInterval;
use tokio::time::Instant;

/// The pause of a reader that has caught up and has no fetch interval.
const TICK: Duration = Duration::from_millis(5);

/// Schedules row numbers at a constant rate.
#[derive(Debug, Clone, Copy)]
pub struct RateLimiter {
    rate: u64,
    started: Instant,
    first: u64,
    pub interval: Option<FetchInterval>,
    paused_until: Option<Instant>,
}

impl RateLimiter {
    /// Starts a schedule of `rate` rows per second, in which row `first` is due immediately.
    pub fn new(rate: u64, first: u64) -> Self {
        Self { rate: rate.max(1), started: Instant::now(), first, interval: None, paused_until: None }
    }

    /// Returns the first row number that is not due yet.
    pub fn due(&self) -> u64 {
        let passed = self.started.elapsed().as_nanos() * u128::from(self.rate) / 1_000_000_000;
        self.first.saturating_add(u64::try_from(passed).unwrap_or(u64::MAX)).saturating_add(1)
    }

    /// Called when all due rows are taken. Without a pause, the few that fall due meanwhile would form a batch.
    pub fn pause(&mut self) {
        self.paused_until =
            Some(self.interval.map_or_else(|| Instant::now() + TICK, FetchInterval::next_fetch));
    }

    pub fn is_paused(&self) -> bool {
        self.paused_until.is_some()
    }

    /// Sleeps until the pause has ended and the given row number is due.
    pub async fn wait(&mut self, number: u64) {
        let after = u128::from(number.saturating_sub(self.first)) * 1_000_000_000 / u128::from(self.rate);
        let after = Duration::from_nanos(u64::try_from(after).unwrap_or(u64::MAX));
        let until = (self.started + after).max(self.paused_until.unwrap_or(self.started));
        if until > Instant::now() {
            tokio::time::sleep_until(until).await;
        }
        self.paused_until = None;
    }
}
