//! Computes the rows that a streaming task takes in the time of one batch. They size a source's batches and
//! the credits of other tasks.
//!
//! The limit is the lower of what the task itself can process, and what fills a batch of one of its
//! consumers. Waits for input and for credit do not count: small limits lengthen them, and so would keep
//! shrinking.

#[cfg(test)]
mod simulation;

use std::time::Duration;

use thalweg_connector_core::throughput::{BATCH_TIME, BatchSizer};

/// The ratio of output to input is averaged over this many times the limit.
const RECENT_LIMITS: f64 = 4.0;
/// One channel may get this many times its batch. Without that, each edge's random skew would lower the
/// limit.
const SKEW_MAX: f64 = 2.0;

/// One task's speed, and the ratio of each of its output channels to its input.
pub struct InputLimit {
    sizer: BatchSizer,
    recent_input_rows: f64,
    channels: Vec<ChannelOutput>,
    rows: u64,
}

#[derive(Default)]
struct ChannelOutput {
    sent_rows: u64,
    recent_rows: f64,
}

impl InputLimit {
    /// Starts with `first_rows` for each producer. A source counts as one.
    pub fn new(first_rows: usize, producers: usize) -> Self {
        let rows = first_rows * producers.max(1);
        let sizer = BatchSizer::new(rows, producers);
        Self { sizer, recent_input_rows: rows as f64, channels: Vec::new(), rows: rows as u64 }
    }

    /// Returns the limit for all producers together, which is at least one row.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Records that the task worked on `rows` for `time`. `channels` has, in a fixed order, all rows sent on
    /// each output channel and the `batch_rows` of its credit.
    pub fn record(&mut self, rows: usize, time: Duration, channels: impl Iterator<Item = (u64, u64)>) {
        self.sizer.record(rows, time);
        let decay = (-(rows as f64) / (RECENT_LIMITS * self.rows as f64)).exp();
        self.recent_input_rows = self.recent_input_rows * decay + rows as f64;
        // The consumers go on while this task works on a slow batch.
        let batch_times = self.sizer.fixed_cost().div_duration_f64(BATCH_TIME).max(1.0);
        let mut busiest = 0.0_f64;
        let mut all_recent_rows = 0.0;
        let mut all_batch_rows = 0.0;
        for (index, (sent_rows, batch_rows)) in channels.enumerate() {
            if index == self.channels.len() {
                self.channels.push(ChannelOutput::default());
            }
            let channel = &mut self.channels[index];
            channel.recent_rows = channel.recent_rows * decay + (sent_rows - channel.sent_rows) as f64;
            channel.sent_rows = sent_rows;
            busiest = busiest.max(channel.recent_rows / (batch_rows as f64 + 1.0));
            all_recent_rows += channel.recent_rows;
            all_batch_rows += batch_rows as f64;
        }
        let filled_batches = (all_recent_rows / f64::max(all_batch_rows, 1.0)).max(busiest / SKEW_MAX);
        let limit = (self.sizer.rows(1) as f64).min(batch_times * self.recent_input_rows / filled_batches);
        self.rows = (limit.round() as u64).max(1);
    }
}
