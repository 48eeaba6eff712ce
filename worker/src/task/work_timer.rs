//! Measures the time that a streaming task works on its input, without its waits for consumers, and keeps
//! [`TaskCounters::input_limit_rows`] up to date.

use std::{
    sync::atomic::Ordering::Relaxed,
    time::{Duration, Instant},
};

use super::{input_limit::InputLimit, stream_output::StreamOutput};
use crate::counters::TaskCounters;

/// Runs from the arrival of an element or timer until the task is ready for more input.
pub struct WorkTimer {
    limit: InputLimit,
    rows: usize,
    /// The start, and the task's backpressured time until then.
    started: Option<(Instant, Duration)>,
}

impl WorkTimer {
    /// Publishes a first limit of `first_rows` for each producer.
    pub fn new(first_rows: usize, producers: usize, counters: &TaskCounters) -> Self {
        let limit = InputLimit::new(first_rows, producers);
        counters.producers.store(producers, Relaxed);
        counters.input_limit_rows.store(limit.rows(), Relaxed);
        Self { limit, rows: 0, started: None }
    }

    /// Starts unless it is running. A watermark or timer has no rows.
    pub fn start(&mut self, rows: usize, counters: &TaskCounters) {
        self.rows += rows;
        self.started.get_or_insert_with(|| (Instant::now(), counters.backpressured.get()));
    }

    /// Stops if it is running, and publishes the new limit.
    pub fn stop(&mut self, output: &StreamOutput, counters: &TaskCounters) {
        let Some((start, backpressured)) = self.started.take() else { return };
        let time = start.elapsed().saturating_sub(counters.backpressured.get() - backpressured);
        self.limit.record(std::mem::take(&mut self.rows), time, output.channels());
        counters.input_limit_rows.store(self.limit.rows(), Relaxed);
    }
}
