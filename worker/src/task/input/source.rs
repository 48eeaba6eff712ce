//! The input of a source task. It polls the connector's reader, injects the leader's barriers between
//! batches, detects idle splits, and applies rate limiting and watermark alignment.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use datafusion::{
    execution::TaskContext,
    physical_plan::{ExecutionPlan, metrics::Count},
};
use thalweg_connector_core::source::{FetchInterval, SourceEvent, SourceReader, SplitPosition};
use thalweg_graph::checkpoint::{AfterBarrier, Barrier, SourceState, StoredPosition};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};

use super::{Alignment, InputElement, TableWatermark, batch_size::BatchSize};
use crate::{
    counters::TaskCounters,
    operator::traits::{Side, SplitChange},
    task::{ended::TaskError, explained::explained},
    watermark::TimeChange,
};

/// A subtask that has no split after this long is marked idle. That happens if there are fewer splits than
/// subtasks.
const NO_SPLIT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the backlog and the count of skipped input are updated while the reader has no events, as after
/// a damaged file.
const COUNT_INTERVAL: Duration = Duration::from_secs(1);
/// A reader that pauses this long after a part of a batch had no more rows.
const NEXT_PART_TIMEOUT: Duration = Duration::from_millis(2);
/// How often to ask a reader again whether a split may be idle.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Reads one subtask's splits of a source.
pub struct SourceInput {
    /// Identifies the source's positions in a checkpoint.
    uid: String,
    reader: Box<dyn SourceReader>,
    /// Barriers triggered by the leader.
    barriers: mpsc::Receiver<Barrier>,
    idle_timeout: Option<Duration>,
    /// When the reader was first polled.
    started: Option<Instant>,
    /// Whether the subtask has neither got a split nor become idle for lack of one.
    awaits_split: bool,
    rate_limiter: Option<RateLimiter>,
    batch_size: BatchSize,
    /// The split whose batch is being emitted in parts.
    divided_split: Option<u32>,
    splits: BTreeMap<u32, Activity>,
    queued: VecDeque<InputElement>,
    /// The reader's scan plan, if it has one. Used to add context to errors.
    plan: Option<(Arc<dyn ExecutionPlan>, Arc<TaskContext>)>,
    counters: Arc<TaskCounters>,
    /// The reader's count of malformed input, if it keeps one.
    skipped: Option<Count>,
    alignment: Option<Alignment>,
    table_watermark: Option<Box<TableWatermark>>,
    /// Set once a stop-with-savepoint barrier has been emitted.
    stopped: bool,
    has_fetch_interval: bool,
}

struct Activity {
    last: Instant,
    idle: bool,
}

/// The job's idleness, rate limit and batch size settings for sources.
#[derive(Debug, Clone, Copy, Default)]
pub struct Timing {
    /// A split without rows for this long is marked idle. With `None`, only the reader can mark it idle.
    pub idle_timeout: Option<Duration>,
    /// The rate limit per subtask, if any.
    pub rows_per_second: Option<u64>,
    /// The size of a full batch.
    pub full_rows: usize,
}

impl Timing {
    /// Caps the size of a full batch at 10 ms worth of rows under the rate limit.
    pub fn batch_rows(&self) -> usize {
        let rows = self.full_rows.max(1);
        match self.rows_per_second {
            Some(rate) => rows.min(usize::try_from(rate / 100).unwrap_or(usize::MAX).max(1)),
            None => rows,
        }
    }
}

/// Enforces the rate limit by computing when the next read is due.
#[derive(Debug, Clone, Copy)]
struct RateLimiter {
    per_row: Duration,
    due: Instant,
}

impl RateLimiter {
    fn new(rows_per_second: u64) -> Self {
        Self {
            per_row: Duration::from_secs(1) / u32::try_from(rows_per_second).unwrap_or(u32::MAX).max(1),
            due: Instant::now(),
        }
    }

    /// Delays the next read by the time budget of `rows`. Unused time is not saved up for a burst.
    fn consume(&mut self, rows: usize) {
        let rows = u32::try_from(rows).unwrap_or(u32::MAX);
        self.due = self.due.max(Instant::now()) + self.per_row.saturating_mul(rows);
    }
}

impl SourceInput {
    /// Wraps an open source reader.
    pub fn new(
        uid: String,
        reader: Box<dyn SourceReader>,
        barriers: mpsc::Receiver<Barrier>,
        timing: Timing,
        plan: Option<(Arc<dyn ExecutionPlan>, Arc<TaskContext>)>,
        counters: Arc<TaskCounters>,
    ) -> Self {
        let (splits, queued) = Default::default();
        let Timing { idle_timeout, rows_per_second, .. } = timing;
        let rate_limiter = rows_per_second.map(RateLimiter::new);
        Self {
            uid,
            skipped: reader.skipped(),
            reader,
            barriers,
            idle_timeout,
            started: None,
            awaits_split: true,
            rate_limiter,
            batch_size: BatchSize::new(timing.batch_rows()),
            divided_split: None,
            splits,
            queued,
            plan,
            counters,
            alignment: None,
            table_watermark: None,
            stopped: false,
            has_fetch_interval: false,
        }
    }

    /// Lets the reader wait for up to `length` whenever it has caught up.
    pub fn with_fetch_interval(mut self, length: Duration) -> Self {
        if let Some(interval) = FetchInterval::new(length) {
            self.reader.set_fetch_interval(interval);
            self.has_fetch_interval = true;
            // A split whose rows only wait to be fetched is not idle.
            self.idle_timeout = self.idle_timeout.map(|timeout| timeout.saturating_add(length));
        }
        self
    }

    /// Returns whether no rows are expected before the fetch interval has passed.
    pub fn awaits_fetch(&self) -> bool {
        self.has_fetch_interval && self.queued.is_empty() && self.reader.has_caught_up()
    }

    /// Sets the source's watermark alignment.
    pub fn aligned(self, alignment: Option<Alignment>) -> Self {
        Self { alignment, ..self }
    }

    /// Follows the watermark of the other subtasks, if the reader polls a table together with them.
    pub fn with_table_watermark(mut self, table_watermark: Option<TableWatermark>) -> Self {
        let table_watermark = table_watermark.filter(|_| self.reader.poll_started().is_some());
        if let Some(table) = &table_watermark {
            self.queued.push_back(InputElement::Announcement(table.announcement()));
            self.queued.push_back(InputElement::Split(SplitChange::Shared));
        }
        Self { table_watermark: table_watermark.map(Box::new), ..self }
    }

    /// Returns whether a stop-with-savepoint barrier has been emitted.
    pub fn is_stopped(&self) -> bool {
        self.stopped
    }

    /// Returns the reader's scan plan, for adding context to errors.
    pub fn plan(&self) -> Option<&Arc<dyn ExecutionPlan>> {
        self.plan.as_ref().map(|(plan, _)| plan)
    }

    /// Notifies the reader that the checkpoint with these positions is complete.
    pub async fn checkpoint_completed(&mut self, state: &SourceState) -> Result<(), TaskError> {
        let positions = state.positions.iter();
        let positions =
            positions.map(|at| SplitPosition { split: at.split.clone(), position: at.position.clone() });
        Ok(self.reader.checkpoint_completed(&positions.collect::<Vec<_>>()).await?)
    }

    /// Returns the positions from which to resume after the rows emitted so far.
    pub fn state(&self) -> Result<SourceState, TaskError> {
        let positions = self.reader.positions()?.into_iter();
        let positions =
            positions.map(|at| StoredPosition { split: at.split, position: at.position }).collect();
        Ok(SourceState { uid: self.uid.clone(), positions })
    }

    /// Returns the next element, or `None` once the source has finished or was stopped.
    pub async fn next(&mut self) -> Result<Option<InputElement>, TaskError> {
        loop {
            if let Some(skipped) = &self.skipped {
                self.counters.records_skipped.raise_to(skipped.value() as u64);
            }
            if let Some(arrival) = self.queued.pop_front() {
                return Ok(Some(arrival));
            }
            if self.divided_split.is_some() && !self.batch_size.is_within_batch() {
                self.end_batch();
                continue;
            }
            let rows = self.batch_size.asked(self.counters.input_limit_rows.load(Relaxed) as usize);
            self.reader.limit_batch_rows(rows);
            let backlog_rows = self.reader.backlog_rows();
            *self.counters.backlog_rows.lock() = backlog_rows;
            if self.stopped {
                return Ok(None);
            }
            let idle_deadline = self.next_idle_deadline();
            let watermark_ms = self.counters.event_time.get().1;
            let is_ahead = self.alignment.as_ref().is_some_and(|alignment| alignment.is_ahead(watermark_ms));
            let due = self.rate_limiter.map(|rate_limiter| rate_limiter.due);
            let takes_barriers = !self.reader.is_within_transaction();
            let reader = &mut self.reader;
            let next_event = async {
                if let Some(due) = due {
                    sleep_until(due).await;
                }
                reader.next().await
            };
            tokio::select! {
                biased;
                Some(barrier) = self.barriers.recv(), if takes_barriers => return Ok(Some(self.barrier(barrier))),
                () = until(idle_deadline) => self.mark_idle(),
                () = wait_for_alignment(&mut self.alignment, &self.counters) => {}
                (split, ms) = exchange_watermarks(self.table_watermark.as_deref_mut(), &self.counters) => {
                    // The idle timeout counts from the last rows of any subtask.
                    self.splits.insert(split, Activity { last: Instant::now(), idle: false });
                    let announcement = self.table_watermark.as_deref().map(TableWatermark::announcement);
                    self.queued.extend(announcement.map(InputElement::Announcement));
                    self.queued.push_back(InputElement::Split(SplitChange::Advance(split, ms)));
                }
                event = next_event, if !is_ahead => match event {
                    Ok(Some(event)) => self.event(event),
                    Ok(None) => return Ok(None),
                    Err(error) => {
                        let plan = self.plan.clone();
                        return Err(explain(plan, error).await);
                    }
                },
                () = sleep(NEXT_PART_TIMEOUT), if self.divided_split.is_some() => self.end_batch(),
                () = sleep(COUNT_INTERVAL), if self.skipped.is_some() || backlog_rows > Some(0) => {}
            }
        }
    }

    fn barrier(&mut self, barrier: Barrier) -> InputElement {
        self.stopped = barrier.then != AfterBarrier::GoOn;
        if self.stopped {
            self.reader.stop();
        }
        InputElement::Barrier { barrier, alignment: Duration::ZERO }
    }

    /// Releases the watermark that has waited for the last part of a batch.
    fn end_batch(&mut self) {
        self.batch_size.end_batch();
        self.counters.is_within_batch.store(false, Relaxed);
        self.queued
            .extend(self.divided_split.take().map(|split| InputElement::Split(SplitChange::Rows(split))));
    }

    fn event(&mut self, event: SourceEvent) {
        if !matches!(event, SourceEvent::Rows { .. }) {
            self.end_batch();
        }
        match event {
            SourceEvent::Begin { split, name } => {
                tracing::debug!(split = name, "a split begins");
                self.awaits_split = false;
                self.counters.event_time.begin_split(split, name);
                self.splits.insert(split, Activity { last: Instant::now(), idle: false });
                self.queued.push_back(InputElement::Split(SplitChange::Begin(split)));
            }
            SourceEvent::Rows { split, batch } => {
                self.counters.records_in.add(batch.num_rows() as u64);
                let has_backlog = !self.reader.has_caught_up() && self.reader.backlog_rows() > Some(0);
                self.batch_size.taken(batch.num_rows(), has_backlog);
                if self.batch_size.is_within_batch() {
                    self.divided_split = Some(split);
                    self.counters.is_within_batch.store(true, Relaxed);
                }
                if let Some(rate_limiter) = &mut self.rate_limiter {
                    rate_limiter.consume(batch.num_rows());
                }
                if self.idle_timeout.is_some() {
                    self.splits.insert(split, Activity { last: Instant::now(), idle: false });
                }
                self.queued.push_back(InputElement::Split(SplitChange::Rows(split)));
                self.queued.push_back(InputElement::Rows(Side::Left, batch));
            }
            SourceEvent::Idle { split } if self.table_watermark.is_some() => self.poll_finished(split),
            // A program may assign watermarks further on, which a subtask without any file must not hold
            // back.
            SourceEvent::Idle { .. }
                if self.reader.poll_started().is_some() && self.counters.records_in.get() == 0 =>
            {
                self.queued.push_back(InputElement::Time(TimeChange::Idle));
            }
            // A configured idle timeout overrides the reader's own idleness detection.
            SourceEvent::Idle { split } if self.idle_timeout.is_none() => {
                self.queued.push_back(InputElement::Split(SplitChange::Idle(split)));
            }
            SourceEvent::Idle { .. } => {}
            SourceEvent::End { split } => {
                self.splits.remove(&split);
                self.counters.event_time.end_split(split);
                self.queued.push_back(InputElement::Split(SplitChange::End(split)));
            }
            SourceEvent::Snapshot { split, is_running } => {
                self.queued.push_back(InputElement::Split(SplitChange::Snapshot { split, is_running }));
            }
        }
    }

    fn poll_finished(&mut self, split: u32) {
        let Some((table, started)) = self.table_watermark.as_mut().zip(self.reader.poll_started()) else {
            return;
        };
        table.poll_finished(split, started);
        if self.idle_timeout.is_none() && table.is_quiet() {
            self.queued.push_back(InputElement::Split(SplitChange::Idle(split)));
        }
    }

    /// Returns the next time at which a split, or a subtask without splits, would become idle.
    fn next_idle_deadline(&mut self) -> Option<Instant> {
        if self.awaits_split {
            return Some(*self.started.get_or_insert_with(Instant::now) + NO_SPLIT_TIMEOUT);
        }
        let timeout = self.idle_timeout?;
        self.splits.values().filter(|split| !split.idle).map(|split| split.last + timeout).min()
    }

    fn mark_idle(&mut self) {
        self.end_batch();
        if std::mem::take(&mut self.awaits_split) {
            return self.queued.push_back(InputElement::Time(TimeChange::Idle));
        }
        let Some(timeout) = self.idle_timeout else { return };
        let now = Instant::now();
        for (split, activity) in self.splits.iter_mut().filter(|(_, activity)| !activity.idle) {
            if activity.last + timeout > now {
                continue;
            }
            if self.reader.may_be_idle(*split, timeout) {
                activity.idle = true;
                self.queued.push_back(InputElement::Split(SplitChange::Idle(*split)));
            } else {
                activity.last = now - timeout.saturating_sub(IDLE_CHECK_INTERVAL);
            }
        }
    }
}

async fn explain(
    plan: Option<(Arc<dyn ExecutionPlan>, Arc<TaskContext>)>,
    error: thalweg_connector_core::Error,
) -> TaskError {
    match (error, plan) {
        (thalweg_connector_core::Error::Rows(error), Some((plan, context))) => {
            explained(Some(&plan), &context, error).await
        }
        (error, _) => error.into(),
    }
}

async fn wait_for_alignment(alignment: &mut Option<Alignment>, counters: &TaskCounters) {
    match alignment {
        Some(alignment) => alignment.wait_for_alignment(&counters.event_time).await,
        None => std::future::pending().await,
    }
}

async fn exchange_watermarks(
    table_watermark: Option<&mut TableWatermark>,
    counters: &TaskCounters,
) -> (u32, i64) {
    match table_watermark {
        Some(table_watermark) => table_watermark.exchange(&counters.event_time).await,
        None => std::future::pending().await,
    }
}

async fn until(time: Option<Instant>) {
    match time {
        Some(time) => sleep_until(time).await,
        None => std::future::pending().await,
    }
}
