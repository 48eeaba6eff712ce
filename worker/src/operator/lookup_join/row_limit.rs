//! Bounds the rows that wait for lookups by how fast they leave, so that a slow table or a slow consumer is noticed
//! before many large batches are queued.

use std::time::Duration;

use thalweg_connector_core::throughput::Throughput;
use tokio::time::Instant;

/// The limit never falls below this, however slow the lookups are.
const ROWS_MIN: usize = 100;

/// Admits the rows that leave in the time of four batches, or of four of the quickest lookups if that is longer.
pub struct RowLimit {
    throughput: Throughput,
    latency_min: Option<Duration>,
    waiting_rows: usize,
    last_emitted: Instant,
}

impl RowLimit {
    pub fn new(now: Instant) -> Self {
        Self { throughput: Throughput::new(1), latency_min: None, waiting_rows: 0, last_emitted: now }
    }

    pub fn queued(&mut self, rows: usize) {
        self.waiting_rows += rows;
    }

    pub fn answered(&mut self, latency: Duration) {
        self.latency_min = Some(self.latency_min.map_or(latency, |least| least.min(latency)));
    }

    pub fn emitted(&mut self, rows: usize, now: Instant) {
        self.waiting_rows = self.waiting_rows.saturating_sub(rows);
        self.throughput.record(rows, now - self.last_emitted, self.latency_min.unwrap_or_default());
        self.last_emitted = now;
    }

    pub fn is_reached(&self) -> bool {
        self.waiting_rows >= self.throughput.rows(4).max(ROWS_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the rows that are admitted in the tenth round.
    fn admitted(latency: Duration, per_row: Duration) -> usize {
        let mut now = Instant::now();
        let mut rows = 0;
        let mut limit = RowLimit::new(now);
        for _ in 0..10 {
            while !limit.is_reached() {
                limit.queued(1);
            }
            rows = limit.waiting_rows;
            now += latency + per_row * rows as u32;
            limit.answered(latency);
            limit.emitted(rows, now);
        }
        rows
    }

    #[test]
    fn slow_rows_keep_the_limit_low_but_a_distant_table_does_not() {
        assert_eq!(admitted(Duration::from_millis(1), Duration::from_millis(10)), ROWS_MIN);
        assert!(admitted(Duration::from_secs(1), Duration::ZERO) > 4_000);
    }
}
