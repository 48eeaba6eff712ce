//! The live counters of a task. Its operators and channels update them, and heartbeats sample them.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    pin::pin,
    sync::{
        OnceLock,
        atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use thalweg_graph::{
    change_log::ChangeLogMetrics,
    task::{IterationMetrics, LookupCacheMetrics, SplitProgress, Written},
};
use tokio::sync::watch;

use crate::watermark::Watermark;

/// An atomic counter that never decreases.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Increases the counter by `amount`.
    pub fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Relaxed);
    }

    /// Adds a duration, in nanoseconds.
    pub fn add_time(&self, time: Duration) {
        self.add(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX));
    }

    /// Sets the counter to `value` if that is higher.
    pub fn raise_to(&self, value: u64) {
        self.0.fetch_max(value, Relaxed);
    }

    /// Returns the current value.
    pub fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// Sums the lengths of time intervals, including those still in progress. Overlapping intervals each count in
/// full.
#[derive(Debug, Default)]
pub struct Stopwatch(Mutex<StopwatchState>);

#[derive(Debug, Default)]
struct StopwatchState {
    total: Duration,
    /// The number of intervals in progress. `total` includes them up to `since`.
    running: u32,
    since: Option<Instant>,
}

impl Stopwatch {
    /// Starts an interval that ends when the returned guard is dropped.
    pub fn start(&self) -> Running<'_> {
        self.0.lock().change(1);
        Running(self)
    }

    /// Awaits `future`, and counts the time between its polls.
    pub async fn count_waits<T>(&self, future: impl Future<Output = T>) -> T {
        let (mut future, mut waiting) = (pin!(future), None);
        poll_fn(|context| {
            drop(waiting.take());
            let polled = future.as_mut().poll(context);
            if polled.is_pending() {
                waiting.replace(self.start());
            }
            polled
        })
        .await
    }

    /// Returns the total time so far.
    pub fn get(&self) -> Duration {
        let mut state = self.0.lock();
        state.change(0);
        state.total
    }
}

impl StopwatchState {
    fn change(&mut self, by: i32) {
        let now = Instant::now();
        if let Some(since) = self.since {
            self.total += now.duration_since(since) * self.running;
        }
        self.since = Some(now);
        self.running = self.running.saturating_add_signed(by);
    }
}

/// A guard that ends a [`Stopwatch`] interval when dropped.
pub struct Running<'a>(&'a Stopwatch);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.0.lock().change(-1);
    }
}

/// All counters of one task attempt.
#[derive(Debug, Default)]
pub struct TaskCounters {
    /// Rows read from other tasks or from a streaming source.
    pub records_in: Counter,
    /// Bytes read from other tasks.
    pub bytes_in: Counter,
    pub records_out: Counter,
    pub bytes_out: Counter,
    /// Time spent computing rather than waiting.
    pub busy_ns: Counter,
    /// Time spent waiting for the sink, which counts as busy: the task could take no more rows meanwhile.
    pub sink_wait: Stopwatch,
    /// Time spent waiting for consumers.
    pub backpressured: Stopwatch,
    /// Elapsed running time, from which idle time is derived. A batch task sums it over its partitions.
    pub alive: Stopwatch,
    /// Rows that arrived too late for their windows.
    pub records_late: Counter,
    /// Malformed records and files that a streaming source skipped.
    pub records_skipped: Counter,
    /// Rows that wait for a streaming source, if its reader can tell.
    pub backlog_rows: Mutex<Option<u64>>,
    /// Set if the task reads a database's log.
    pub change_log: OnceLock<watch::Receiver<ChangeLogMetrics>>,
    /// Bytes of state spilled to the local disk.
    pub bytes_spilled: Counter,
    /// The id of the newest checkpoint whose barrier has reached the task.
    pub barrier: Counter,
    /// The number of stop-with-savepoint barriers that have reached the task.
    pub last_barriers: Counter,
    /// The rows that a streaming task takes from all its producers in the time of one batch.
    pub input_limit_rows: AtomicU64,
    /// The producers that share the input limit.
    pub producers: AtomicUsize,
    /// Set while a source emits a batch in parts. A watermark between them would make more rows late.
    pub is_within_batch: AtomicBool,
    pub event_time: EventTime,
    pub lookup_cache: LookupCache,
    /// Set when the task has finished its part of a batch `INSERT`.
    pub written: OnceLock<Written>,
    pub iteration: Mutex<Option<IterationMetrics>>,
}

/// Cache statistics, summed over all lookup joins of a task.
#[derive(Debug, Default)]
pub struct LookupCache {
    hits: Counter,
    misses: Counter,
    rows: AtomicU64,
}

impl LookupCache {
    /// Counts one cache hit or miss.
    pub fn note(&self, is_hit: bool) {
        if is_hit { &self.hits } else { &self.misses }.add(1);
    }

    /// Records that one join's cache went from `before` to `now` rows.
    pub fn note_rows(&self, before: u64, now: u64) {
        self.rows.fetch_add(now.wrapping_sub(before), Relaxed);
    }

    /// Returns the metrics, or `None` before the first lookup.
    pub fn get(&self) -> Option<LookupCacheMetrics> {
        let (hits, misses) = (self.hits.get(), self.misses.get());
        let metrics = LookupCacheMetrics { hits, misses, rows: self.rows.load(Relaxed) };
        (hits + misses > 0).then_some(metrics)
    }
}

/// The watermarks of a task and of its splits.
#[derive(Debug)]
pub struct EventTime {
    input_ms: AtomicI64,
    output_ms: AtomicI64,
    is_idle: AtomicBool,
    /// Rows whose timestamp was too far in the future to advance the watermark.
    pub records_ahead: Counter,
    splits: Mutex<BTreeMap<u32, SplitProgress>>,
}

/// Means that there has been no watermark yet.
const UNKNOWN: i64 = i64::MIN;

impl Default for EventTime {
    fn default() -> Self {
        Self {
            input_ms: AtomicI64::new(UNKNOWN),
            output_ms: AtomicI64::new(UNKNOWN),
            is_idle: AtomicBool::new(false),
            records_ahead: Counter::default(),
            splits: Mutex::default(),
        }
    }
}

impl EventTime {
    /// Records the task's input watermark.
    pub fn note_input(&self, watermark: Watermark) {
        self.input_ms.store(watermark.0, Relaxed);
    }

    /// Records the task's output watermark and clears the idle flag.
    pub fn note_output(&self, watermark: Watermark) {
        self.output_ms.store(watermark.0, Relaxed);
        self.is_idle.store(false, Relaxed);
    }

    /// Marks the task's output as idle.
    pub fn note_idle(&self) {
        self.is_idle.store(true, Relaxed);
    }

    /// Starts tracking a split's progress.
    pub fn begin_split(&self, number: u32, name: String) {
        let progress = SplitProgress { split: name, watermark_ms: None, is_idle: false };
        self.splits.lock().insert(number, progress);
    }

    /// Updates the progress of a split, if it is tracked.
    pub fn change_split(&self, number: u32, change: impl FnOnce(&mut SplitProgress)) {
        if let Some(split) = self.splits.lock().get_mut(&number) {
            change(split);
        }
    }

    /// Stops tracking a finished split.
    pub fn end_split(&self, number: u32) {
        self.splits.lock().remove(&number);
    }

    /// Returns the input watermark, the output watermark and the idle flag.
    pub fn get(&self) -> (Option<i64>, Option<i64>, bool) {
        let known = |time: &AtomicI64| Some(time.load(Relaxed)).filter(|time| *time != UNKNOWN);
        (known(&self.input_ms), known(&self.output_ms), self.is_idle.load(Relaxed))
    }

    /// Returns the highest watermark among the splits.
    pub fn highest_split_ms(&self) -> Option<i64> {
        self.splits.lock().values().filter_map(|split| split.watermark_ms).max()
    }

    /// Returns at most `limit` splits, lowest watermark first and idle splits last.
    pub fn slowest_splits(&self, limit: usize) -> Vec<SplitProgress> {
        let splits = self.splits.lock();
        let mut order: Vec<&SplitProgress> = splits.values().collect();
        order.sort_by_key(|split| (split.is_idle, split.watermark_ms));
        order.into_iter().take(limit).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stopwatch_counts_only_while_an_interval_is_open() {
        let watch = Stopwatch::default();
        let first = watch.start();
        while watch.get().is_zero() {
            std::hint::spin_loop();
        }
        let second = watch.start();
        drop((first, second));
        let stopped = watch.get();
        assert!(!stopped.is_zero());
        assert_eq!(watch.get(), stopped);
    }
}
