//! Measures what a streaming task pays for a batch however few rows it has, as in a function that calls a server.
//! Smaller batches would only slow such a task down, so its inputs and all tasks before them allow for that time.

use std::{
    sync::atomic::Ordering::Relaxed,
    time::{Duration, Instant},
};

use thalweg_connector_core::throughput::FixedCost;

use super::stream_output::StreamOutput;
use crate::counters::TaskCounters;

/// A quicker batch without output was filtered out before it could show a fixed cost.
const FILTERED_TIME_MAX: Duration = Duration::from_millis(1);

/// Keeps [`TaskCounters::batch_ms`] up to date.
pub struct BatchCost {
    fixed: FixedCost,
    /// Each of the task's producers waits for a batch of all others.
    producers: u32,
    current: Option<BatchStart>,
}

struct BatchStart {
    rows: usize,
    time: Instant,
    backpressured: Duration,
    records_out: u64,
}

impl BatchCost {
    /// Creates the state for a task with so many producers. A source counts as one.
    pub fn new(producers: usize) -> Self {
        Self { fixed: FixedCost::default(), producers: producers as u32, current: None }
    }

    /// Records that the task took a batch.
    pub fn taken(&mut self, rows: usize, counters: &TaskCounters) {
        let backpressured = counters.backpressured.get();
        let records_out = counters.records_out.get();
        self.current = Some(BatchStart { rows, time: Instant::now(), backpressured, records_out });
    }

    /// Records that the task is ready for more input.
    pub fn asked(&mut self, output: &StreamOutput, counters: &TaskCounters) {
        let Some(start) = self.current.take() else { return };
        let time = start.time.elapsed().saturating_sub(counters.backpressured.get() - start.backpressured);
        let emitted = (counters.records_out.get() - start.records_out) as usize;
        if emitted > 0 || time > FILTERED_TIME_MAX {
            self.fixed.record(start.rows.max(emitted), time);
        }
        let own_ms = (self.fixed.batch_time() * self.producers).as_millis() as u32;
        counters.batch_ms.store(own_ms.max(output.batch_ms()), Relaxed);
    }
}
