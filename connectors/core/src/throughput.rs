//! Sizes batches and buffers by how fast their rows are processed, so that a barrier never waits behind much work.
//!
//! This is the idea of Flink's buffer debloating (FLIP-183), with two additions. Sizes start small and grow with
//! the rows that were processed, like TCP's slow start. And they stay large where a small batch takes as long.

use std::time::Duration;

/// The time that one batch should take, unless batches have a high fixed cost.
pub const BATCH_TIME: Duration = Duration::from_millis(200);
const BATCH_TIME_MAX: Duration = Duration::from_secs(30);
/// Throughput is averaged over the time of this many batches.
const RECENT_BATCHES: f64 = 4.0;
/// The fixed cost is estimated from the batches of about this many batch times.
const FIT_BATCH_TIMES: f64 = 40.0;
/// The bounds of the weight that earlier batches lose with each new one.
const FIT_FADE_MIN: f64 = 0.01;
const FIT_FADE_MAX: f64 = 0.9;
/// Batch sizes must vary by this share of their mean to show a cost for each row.
const SIZE_DEVIATION_MIN: f64 = 0.05;
/// The rows of a batch may take this many times its fixed cost.
const FIXED_COST_FACTOR: f64 = 2.0;
/// At least this share of the time counts as the cost of rows, which bounds the harm of a wrong fit.
const ROW_SHARE_MIN: f64 = 0.25;
/// The batch time grows by at most this factor with each batch, since an estimate can be wrong.
const GROWTH_MAX: f64 = 1.2;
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

/// Finds the smallest batches that cost little throughput.
///
/// Throughput times [`BATCH_TIME`] alone would shrink to one row wherever a batch has a high fixed cost, such as a
/// round trip or a wait for a CPU. So time counts as fixed unless a least-squares fit shows that it grows with the rows.
#[derive(Debug)]
pub struct BatchSizer {
    throughput: Throughput,
    batch_time: Duration,
    producers: f64,
    /// Work since the last batch, such as for a watermark.
    pending_time: Duration,
    /// Fading sums over the batches of 1, rows, 1 / rows, seconds, and seconds / rows. The fit weighs a batch
    /// by 1 / rows, so that the noise of large batches does not hide what small ones cost.
    sums: [f64; 5],
}

impl BatchSizer {
    /// Starts with `first_rows`. Sizes are for one batch of each of the `producers` together.
    pub fn new(first_rows: usize, producers: usize) -> Self {
        let throughput = Throughput::new(first_rows);
        Self {
            throughput,
            batch_time: BATCH_TIME,
            producers: producers as f64,
            pending_time: Duration::ZERO,
            sums: [0.0; 5],
        }
    }

    /// Records that a batch of `rows` took `time`. Time without rows is added to the next batch.
    pub fn record(&mut self, rows: usize, time: Duration) {
        self.pending_time += time;
        if rows == 0 {
            return;
        }
        let time = std::mem::take(&mut self.pending_time);
        let fade =
            (time.div_duration_f64(self.batch_time) / FIT_BATCH_TIMES).clamp(FIT_FADE_MIN, FIT_FADE_MAX);
        let size = rows as f64;
        let seconds = time.as_secs_f64();
        for (sum, term) in self.sums.iter_mut().zip([1.0, size, 1.0 / size, seconds, seconds / size]) {
            *sum = *sum * (1.0 - fade) + term;
        }
        let fixed_cost = self.fixed_cost();
        let wanted = fixed_cost.mul_f64(FIXED_COST_FACTOR * self.producers);
        self.batch_time = wanted.min(self.batch_time.mul_f64(GROWTH_MAX)).clamp(BATCH_TIME, BATCH_TIME_MAX);
        let [batches, _, _, all_seconds, _] = self.sums;
        let row_share = (1.0 - fixed_cost.as_secs_f64() * batches / all_seconds).max(ROW_SHARE_MIN);
        self.throughput.record(rows, time.mul_f64(row_share), self.batch_time);
    }

    /// Returns the rows of this many batches, and at least one.
    pub fn rows(&self, batches: u32) -> usize {
        self.throughput.rows(batches)
    }

    /// Returns the time that a batch takes however few rows it has.
    pub fn fixed_cost(&self) -> Duration {
        let [_, rows, inverse_rows, seconds, seconds_per_row] =
            self.sums.map(|sum| sum / self.sums[0].max(1.0));
        // If all sizes are alike, all time counts as fixed. The sizes then grow, which shows the cost of a row.
        let variance = (rows * inverse_rows - 1.0).max(SIZE_DEVIATION_MIN.powi(2));
        let row_seconds = (seconds * inverse_rows - seconds_per_row) / variance;
        Duration::from_secs_f64((seconds - rows * row_seconds).clamp(0.0, seconds))
    }
}

/// The rows that a sink may buffer. The limit doubles with each quick flush.
#[derive(Debug)]
pub struct FlushLimit(BatchSizer);

impl Default for FlushLimit {
    fn default() -> Self {
        Self(BatchSizer::new(1, 1))
    }
}

impl FlushLimit {
    /// Records that a flush of `rows` took `time`.
    pub fn record(&mut self, rows: usize, time: Duration) {
        self.0.record(rows, time);
    }

    /// Returns the number of rows at which to flush.
    pub fn rows(&self) -> usize {
        self.0.rows(4).max(FLUSH_ROWS_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flushes_are_small_only_if_their_rows_are_slow() {
        for (fixed_ms, row_ms, expected) in
            [(5, 10, 64..=160), (5, 0, 5_000..=5_000), (2_000, 0, 5_000..=5_000)]
        {
            let mut limit = FlushLimit::default();
            for _ in 0..30 {
                let rows = limit.rows().min(5_000);
                limit.record(rows, Duration::from_millis(fixed_ms + row_ms * rows as u64));
            }
            assert!(expected.contains(&limit.rows().min(5_000)), "{limit:?}");
        }
    }
}
