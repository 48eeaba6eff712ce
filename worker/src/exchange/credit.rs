//! Bounds the rows in flight between two streaming tasks, wherever they wait: in a queue, a socket or a decoder.
//!
//! The consumer reports how many rows of a channel it has processed, and how many more it can process in the time
//! of two batches. A producer that is so far ahead reads no more input. Signals need no credit.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use thalweg_connector_core::throughput::Throughput;

/// Four full batches keep a fast consumer busy. More would delay a barrier if the consumer turned slow.
const WINDOW_BATCHES_MAX: usize = 4;
const FULL_BATCH_ROWS: usize = 8192;
/// After the first rows. With fewer, a consumer on a busy machine would mostly wait for its producer.
const WINDOW_ROWS_MIN: u64 = 64;

/// A consumer's report to one producer. It replaces all earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowCredit {
    /// The rows that the consumer has processed since the channel was opened.
    pub processed_rows: u64,
    /// The producer waits while this many further rows are in flight.
    pub window_rows: u64,
    /// The time that a batch needs because of fixed costs in the consumer or further downstream.
    pub batch_ms: u32,
}

impl RowCredit {
    /// For a consumer that takes no barriers.
    pub const UNLIMITED: Self = Self::first(u64::MAX);

    /// Returns the credit of a channel whose consumer has processed nothing yet.
    pub const fn first(window_rows: u64) -> Self {
        Self { processed_rows: 0, window_rows, batch_ms: 0 }
    }

    /// Returns whether a producer that has sent so many rows may go on.
    pub fn has_room(&self, sent_rows: u64) -> bool {
        sent_rows.saturating_sub(self.processed_rows) < self.window_rows
    }
}

/// Computes one channel's credit from the time between taking an event and asking for the next.
#[derive(Debug)]
pub struct RowWindow {
    throughput: Throughput,
    /// The rows of the event that the consumer works on, and when it took them.
    current: Option<(usize, Instant)>,
    processed_rows: u64,
    reported: RowCredit,
}

impl RowWindow {
    /// Starts with room for batches of `first_rows`.
    pub fn new(first_rows: usize) -> Self {
        let throughput = Throughput::new(first_rows);
        Self { throughput, current: None, processed_rows: 0, reported: RowCredit::first(0) }
    }

    /// Records that the consumer took an event. A signal has no rows.
    pub fn taken(&mut self, rows: usize, now: Instant) {
        self.current = Some((rows, now));
    }

    /// Records that the consumer asks for the next event. Returns a credit if one is worth sending.
    pub fn asked(&mut self, batch_ms: u32, now: Instant) -> Option<RowCredit> {
        let (rows, taken) = self.current.take()?;
        self.throughput.record(rows, now - taken, Duration::from_millis(batch_ms.into()));
        self.processed_rows += rows as u64;
        let window_rows = self.throughput.rows(2).min(WINDOW_BATCHES_MAX * rows.max(FULL_BATCH_ROWS)) as u64;
        let window_rows = window_rows.max(WINDOW_ROWS_MIN.min(self.processed_rows / 2));
        let unreported_rows = self.processed_rows - self.reported.processed_rows;
        let is_due =
            4 * unreported_rows >= self.reported.window_rows || 2 * window_rows < self.reported.window_rows;
        is_due.then(|| {
            self.reported = RowCredit { processed_rows: self.processed_rows, window_rows, batch_ms };
            self.reported
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Consumes 1,000 batches, and returns the credits. Checks that the producer is never left waiting.
    fn credits(rows: usize, work: Duration, pause: Duration) -> Vec<RowCredit> {
        let mut window = RowWindow::new(1);
        let mut now = Instant::now();
        let mut credits = Vec::new();
        for batches in 1..=1_000 {
            window.taken(rows, now);
            credits.extend(window.asked(0, now + work));
            now += work + pause;
            assert!(credits.last().unwrap().has_room(batches * rows as u64));
        }
        credits
    }

    #[test]
    fn a_slow_consumer_has_a_small_window_from_the_start() {
        let credits = credits(3, Duration::from_millis(30), Duration::ZERO);
        assert!(credits[0].window_rows <= 3);
        assert!(credits.iter().all(|credit| credit.window_rows <= 64));
        assert_eq!(credits.last().unwrap().window_rows, 64);
    }

    #[test]
    fn a_consumer_that_waits_for_rows_is_not_slow_and_reports_rarely() {
        let credits = credits(100, Duration::from_micros(10), Duration::from_secs(1));
        assert_eq!(credits.last().unwrap().window_rows, 32_768);
        assert!(credits.len() < 60, "{}", credits.len());
    }
}
