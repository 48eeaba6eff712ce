//! Sizes batches and buffers by how fast their rows are processed, so that a barrier never waits behind much work.
//!
//! This is the idea of Flink's buffer debloating (FLIP-183), with two additions. Sizes start small and grow with
//! the rows that were processed, like TCP's slow start. And they stay large where a small batch takes as long.

use std::{collections::VecDeque, time::Duration};

/// The time that one batch should take, unless batches have a high fixed cost.
const BATCH_TIME: Duration = Duration::from_millis(100);
const BATCH_TIME_MAX: Duration = Duration::from_secs(30);
/// Throughput is averaged over the time of this many batches.
const RECENT_BATCHES: f64 = 4.0;
/// A batch may take this many times its fixed cost.
const FIXED_COST_FACTOR: u32 = 3;
/// The fixed cost is estimated from this many of the latest batches.
const SAMPLES_MIN: usize = 4;
const SAMPLES_MAX: usize = 16;
/// A sink's first flush has this many rows, and no full flush has fewer.
const FLUSH_ROWS_MIN: usize = 64;

/// Counts the rows that were processed recently. Older rows fade with the time spent on newer ones.
#[derive(Debug, Clone, Copy)]
pub struct Throughput {
    recent_rows: f64,
    batch_time: Duration,
}

impl Throughput {
    /// Starts with batches of `batch_rows`.
    pub fn new(batch_rows: usize) -> Self {
        Self { recent_rows: batch_rows.saturating_sub(1) as f64 * RECENT_BATCHES, batch_time: BATCH_TIME }
    }

    /// Records that `rows` took `time`. From now on a batch may take `batch_time`, if that is above the default.
    pub fn record(&mut self, rows: usize, time: Duration, batch_time: Duration) {
        let batch_time = batch_time.clamp(BATCH_TIME, BATCH_TIME_MAX);
        self.recent_rows *= batch_time.div_duration_f64(self.batch_time).min(1.0);
        self.batch_time = batch_time;
        let periods = (time.div_duration_f64(batch_time) / RECENT_BATCHES).max(f64::EPSILON);
        let faded = -(-periods).exp_m1();
        self.recent_rows = self.recent_rows * (1.0 - faded) + rows as f64 * faded / periods;
    }

    /// Returns the rows that are processed in the time of this many batches, and at least one.
    pub fn rows(&self, batches: u32) -> usize {
        (1.0 + self.recent_rows * f64::from(batches) / RECENT_BATCHES) as usize
    }
}

/// Estimates the time that a batch takes however few rows it has, such as a round trip to a server.
#[derive(Debug, Default)]
pub struct FixedCost {
    samples: VecDeque<(usize, Duration)>,
    cost: Duration,
}

impl FixedCost {
    /// Records that a batch of `rows` took `time`.
    pub fn record(&mut self, rows: usize, time: Duration) {
        self.samples.truncate(SAMPLES_MAX - 1);
        self.samples.push_front((rows.max(1), time));
        // The quickest of the smallest batches and the slowest of the largest give the lowest estimate.
        if let (Some(small), Some(large)) = (self.samples.iter().min(), self.samples.iter().max())
            && self.samples.len() >= SAMPLES_MIN
            && large.0 >= 2 * small.0
        {
            let share = small.0 as f64 / (large.0 - small.0) as f64;
            self.cost = small.1.saturating_sub(large.1.saturating_sub(small.1).mul_f64(share));
        }
        self.cost = self.samples.iter().fold(self.cost, |cost, (_, time)| cost.min(*time));
    }

    /// Returns how long a batch must be allowed to take, so that most of the time goes to its rows.
    pub fn batch_time(&self) -> Duration {
        self.cost * FIXED_COST_FACTOR
    }
}

/// The rows that a sink may buffer. The limit doubles with each quick flush.
#[derive(Debug)]
pub struct FlushLimit {
    throughput: Throughput,
    fixed_cost: FixedCost,
    flushes: u64,
}

impl Default for FlushLimit {
    fn default() -> Self {
        Self { throughput: Throughput::new(1), fixed_cost: FixedCost::default(), flushes: 0 }
    }
}

impl FlushLimit {
    /// Records that a flush of `rows` took `time`.
    pub fn record(&mut self, rows: usize, time: Duration) {
        self.flushes += 1;
        self.fixed_cost.record(rows, time);
        self.throughput.record(rows, time, self.fixed_cost.batch_time());
    }

    /// Returns the number of rows at which to flush.
    pub fn rows(&self) -> usize {
        self.throughput.rows(4).max(varied(FLUSH_ROWS_MIN, self.flushes))
    }
}

/// Returns the least size of the batch with this number: `rows`, and twice that for every eighth. A
/// [`FixedCost`] shows only in batches of different sizes.
pub fn varied(rows: usize, number: u64) -> usize {
    if number % 8 == 7 { 2 * rows } else { rows }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sizes of 200 batches, given the microseconds that a batch of some number and size takes.
    fn sizes(micros: impl Fn(u64, u64) -> u64) -> Vec<usize> {
        let mut throughput = Throughput::new(1);
        let mut fixed_cost = FixedCost::default();
        let size = |number| {
            let rows = throughput.rows(1).clamp(varied(1, number), 8192);
            let time = Duration::from_micros(micros(number, rows as u64));
            fixed_cost.record(rows, time);
            throughput.record(rows, time, fixed_cost.batch_time());
            rows
        };
        (0..200).map(size).collect()
    }

    #[test]
    fn a_fast_consumer_soon_gets_full_batches() {
        assert!(sizes(|_, rows| 20 + rows / 10)[45..].iter().all(|rows| *rows == 8192));
    }

    #[test]
    fn a_slow_consumer_never_gets_a_large_batch() {
        assert_eq!(sizes(|_, rows| 1_000 + rows * 10_000).into_iter().max(), Some(10));
        assert_eq!(sizes(|_, rows| rows * 1_000_000).into_iter().max(), Some(2));
    }

    #[test]
    fn one_slow_batch_shrinks_the_next() {
        let sizes = sizes(|number, rows| if number < 100 { rows } else { rows * 10_000 });
        assert!(sizes[100] == 8192 && sizes[101..].iter().all(|rows| *rows <= 11), "{sizes:?}");
    }

    #[test]
    fn batches_grow_if_small_ones_take_as_long() {
        assert_eq!(sizes(|_, rows| 1_000_000 + rows)[80..], [8192; 120]);
    }

    #[test]
    fn flushes_are_small_only_if_their_rows_are_slow() {
        for (fixed_ms, row_ms, expected) in [(5, 10, 64), (5, 0, 5_000), (2_000, 0, 5_000)] {
            let mut limit = FlushLimit::default();
            for _ in 0..20 {
                let rows = limit.rows().min(5_000);
                limit.record(rows, Duration::from_millis(fixed_ms + row_ms * rows as u64));
            }
            assert_eq!(limit.rows().min(5_000), expected);
        }
    }
}
