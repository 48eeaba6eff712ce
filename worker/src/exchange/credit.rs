//! Bounds the rows in flight between two streaming tasks, wherever they wait: in a queue, a socket or a
//! decoder.
//!
//! The consumer reports how many rows of a channel it has processed, and how many more it can process in the
//! time of two batches. A producer that is so far ahead reads no more input. Signals need no credit.

use serde::{Deserialize, Serialize};

/// Four full batches keep a fast consumer busy. More would delay a barrier if the consumer turned slow.
const WINDOW_BATCHES_MAX: u64 = 4;
const FULL_BATCH_ROWS: u64 = 8192;
/// The weight that a channel's earlier batches keep in its share of the input with each new one.
const SHARE_DECAY: f64 = 0.9;

/// A consumer's report to one producer. It replaces all earlier ones.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowCredit {
    /// The rows that the consumer has processed since the channel was opened.
    pub processed_rows: u64,
    /// The producer waits while this many further rows are in flight.
    pub window_rows: u64,
    /// The rows of this channel that the consumer and the tasks after it can process in the time of one
    /// batch.
    pub batch_rows: u64,
}

impl RowCredit {
    /// For a consumer that takes no barriers.
    pub const UNLIMITED: Self = Self::first(u64::MAX);

    /// Returns the credit of a channel whose consumer has processed nothing yet.
    pub const fn first(window_rows: u64) -> Self {
        Self { processed_rows: 0, window_rows, batch_rows: window_rows }
    }

    /// Returns whether a producer that has sent so many rows may go on.
    pub fn has_room(&self, sent_rows: u64) -> bool {
        sent_rows.saturating_sub(self.processed_rows) < self.window_rows
    }
}

/// Computes one channel's credit: its share of the rows that the consumer can take.
#[derive(Debug, Default, Clone, Copy)]
pub struct RowWindow {
    /// The rows of the batch that the consumer works on.
    current_rows: u64,
    processed_rows: u64,
    /// The rows that the consumer had taken from all channels at this channel's last batch.
    task_rows: u64,
    recent_rows: f64,
    recent_task_rows: f64,
    reported: RowCredit,
}

impl RowWindow {
    /// Returns whether a batch of `rows` should be merged with one that is queued behind it. Hash edges and
    /// buffer timeouts divide batches, and a slow consumer would otherwise pay its fixed cost for each part.
    pub fn wants_more(&self, rows: u64) -> bool {
        rows < self.reported.window_rows && self.reported.window_rows < FULL_BATCH_ROWS
    }

    /// Records that the consumer took a batch, and with it `task_rows` from all channels since its start.
    pub fn taken(&mut self, rows: u64, task_rows: u64) {
        self.current_rows = rows;
        self.recent_rows = self.recent_rows * SHARE_DECAY + rows as f64;
        self.recent_task_rows = self.recent_task_rows * SHARE_DECAY + (task_rows - self.task_rows) as f64;
        self.task_rows = task_rows;
    }

    /// Records that the consumer asks for the next event, and can take `limit_rows` from all its `producers`
    /// in the time of one batch. Returns a credit if one is worth sending.
    pub fn asked(&mut self, limit_rows: u64, producers: usize) -> Option<RowCredit> {
        let rows = std::mem::take(&mut self.current_rows);
        if rows == 0 {
            return None;
        }
        self.processed_rows += rows;
        // Equal shares alone would halve the limit at each join that has a quiet input.
        let share = (self.recent_rows / self.recent_task_rows).max(1.0 / producers.max(1) as f64);
        let batch_rows = ((limit_rows as f64 * share).ceil() as u64).max(1);
        let window_rows = batch_rows.saturating_mul(2).min(WINDOW_BATCHES_MAX * rows.max(FULL_BATCH_ROWS));
        let unreported_rows = self.processed_rows - self.reported.processed_rows;
        let is_due =
            4 * unreported_rows >= self.reported.window_rows || batch_rows < self.reported.batch_rows / 2;
        is_due.then(|| {
            self.reported = RowCredit { processed_rows: self.processed_rows, window_rows, batch_rows };
            self.reported
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fast_consumer_reports_rarely_but_never_leaves_its_producer_waiting() {
        let mut window = RowWindow::default();
        let mut credits = Vec::new();
        for batches in 1..=1_000 {
            window.taken(100, batches * 100);
            credits.extend(window.asked(1_000_000, 1));
            assert!(credits.last().unwrap().has_room(batches * 100));
        }
        assert_eq!((credits.len(), credits[0].window_rows), (13, 32_768));
    }
}
