//! The event loop of a streaming task. It feeds input through the operator chain to the outputs, and handles
//! barriers, processing-time timers, buffer timeouts and lookup results in between.
//!
//! A barrier's `then` is `GoOn` unless the job is stopping with a savepoint. `TaskError` is the error type:
//! the task failed or was cancelled.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use arrow::datatypes::SchemaRef;
use datafusion::{error::DataFusionError, execution::TaskContext, physical_plan::ExecutionPlan};
use thalweg_connector_core::{guarantees, sink::StreamSink};
use thalweg_graph::{
    EdgeId,
    checkpoint::{AfterBarrier, Barrier, SourceState},
};
use tokio::{
    sync::Notify,
    time::{self, sleep_until},
};

use super::{
    checkpointing::{Checkpointing, SyncPart},
    ended::TaskError,
    explained::explained,
    idleness_announcer::IdlenessAnnouncer,
    input::{InputElement, TaskInput},
    stream_output::StreamOutput,
    work_timer::WorkTimer,
};
use crate::{
    counters::TaskCounters,
    exchange::{event::Signal, subpartition_queue::Demand},
    operator::{Chain, Element, traits::SplitChange},
    spill_pool::wait_for_memory,
    upsert::UpsertRecovery,
    wall_clock::now_ms,
    watermark::{TimeChange, Watermark},
};

/// An operator chain with its input and checkpointing, ready to run.
pub struct StreamingTask {
    pub input: TaskInput,
    pub chain: Chain,
    /// The rows that may be in flight to a consumer that has not granted credit yet.
    pub first_rows: usize,
    /// Notified when results of asynchronous lookups may be ready.
    pub response_ready: Arc<Notify>,
    /// Notified when another job needs memory that this job has borrowed.
    pub spill_requested: Arc<Notify>,
    /// Used to add context to errors.
    pub context: Arc<TaskContext>,
    pub checkpointing: Checkpointing,
    /// The uids of leading operators that had finished in the restored checkpoint and were removed from the
    /// chain. If there are any, the task reads no input.
    pub over: BTreeSet<String>,
    /// Whether the chain has received the final watermark.
    pub at_end: bool,
    /// When the last warning about late rows was logged.
    pub late_told: Option<Instant>,
    /// The side output edge for late rows, if any.
    pub late: Option<EdgeId>,
    /// If the source is a database's log, the edge and the schema of each split's rows.
    pub table_edges: Vec<(EdgeId, SchemaRef)>,
    /// One for each of `table_edges`, or else one if the task reads a source.
    pub announcers: Vec<IdlenessAnnouncer>,
    /// The settings for opening the sink, if the task has one.
    pub sink: Option<StreamSink>,
    /// Taken when the sink is opened.
    pub recovery: Option<Box<UpsertRecovery>>,
}

/// The minimum time between two warnings about late rows.
const LATE_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Whether the event loop continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flow {
    Continue,
    Stop,
}

impl StreamingTask {
    /// Returns the source's scan plan, for adding context to errors.
    pub fn source(&self) -> Option<&Arc<dyn ExecutionPlan>> {
        match &self.input {
            TaskInput::Source(source) => source.plan(),
            TaskInput::Edges(_) => None,
        }
    }

    /// Runs the event loop until the input ends, no more rows are wanted, or a barrier stops the job.
    pub async fn run(
        &mut self,
        output: &mut StreamOutput,
        buffer_timeout: Duration,
        counters: &TaskCounters,
    ) -> Result<(), TaskError> {
        let mut out = Vec::new();
        output.limit_rows(self.first_rows);
        // Operators that had finished in the checkpoint stay finished, even if the source has more data.
        if !self.over.is_empty() {
            return self.finish(&mut out, output, counters).await;
        }
        let mut buffered_since = None;
        let mut was_idle = false;
        let mut has_woken = false;
        let mut split = 0;
        let mut work = WorkTimer::new(self.first_rows, self.input.producers(), counters);
        loop {
            if !self.chain.is_full() {
                work.stop(output, counters);
            }
            // Yield regularly, even if the source is always ready.
            tokio::task::consume_budget().await;
            // An operator needs no more input, such as a `LIMIT` that has been reached.
            if self.chain.is_over() {
                return self.finish(&mut out, output, counters).await;
            }
            // These rows have already waited for their fetch.
            if output.holds_back()
                && matches!(&self.input, TaskInput::Source(source) if source.awaits_fetch())
            {
                output.flush().await?;
            }
            buffered_since = output.holds_back().then(|| buffered_since.unwrap_or_else(time::Instant::now));
            let flush_at = buffered_since.map(|since| since + buffer_timeout);
            if flush_at.is_some_and(|at| at <= time::Instant::now()) {
                output.flush().await?;
                buffered_since = None;
                continue;
            }
            let wake_at_ms = self.chain.wake_at_ms();
            // Timers take turns with the input, so that neither can starve the other.
            let is_overdue = !std::mem::take(&mut has_woken) && wake_at_ms.is_some_and(|ms| ms < now_ms());
            let arrival = tokio::select! {
                biased;
                state = self.checkpointing.completed() => {
                    self.completed(&state).await?;
                    continue;
                }
                () = self.response_ready.notified() => {
                    work.start(0, counters);
                    if self.emit_lookup_results(&mut out, output, counters).await? == Flow::Stop {
                        return self.close().await;
                    }
                    continue;
                }
                () = self.spill_requested.notified() => {
                    let spilled = self.chain.handle_memory_pressure();
                    self.explain(spilled).await?;
                    continue;
                }
                // The chain is full while a lookup join has reached its limit of pending requests.
                arrival = async {
                    wait_for_memory(self.context.memory_pool()).await;
                    self.input.next().await
                }, if !is_overdue && !self.chain.is_full() => arrival?,
                // These come last, because setting a timer can cost a system call and wake another thread.
                () = async { if !is_overdue { until(wake_at_ms.map(instant_of)).await } } => {
                    has_woken = true;
                    work.start(0, counters);
                    if self.fire_timers(&mut out, output, counters).await? == Flow::Stop {
                        return self.close().await;
                    }
                    continue;
                }
                () = until(flush_at) => continue,
            };
            let Some(arrival) = arrival else { return self.finish(&mut out, output, counters).await };
            let processed = match arrival {
                InputElement::Barrier { barrier, alignment } => {
                    if self.barrier(barrier, alignment, &mut out, output, counters).await? == Flow::Stop {
                        return Ok(());
                    }
                    continue;
                }
                InputElement::Announcement(announcement) => {
                    // It must not overtake an idle marker that waits behind lookups.
                    if std::mem::take(&mut was_idle) {
                        self.drain_lookups(&mut out, output, counters).await?;
                    }
                    output.signal(Signal::Announcement(announcement)).await?;
                    continue;
                }
                arrival if !self.table_edges.is_empty() => {
                    if let InputElement::Rows(_, batch) = &arrival {
                        work.start(batch.num_rows(), counters);
                    }
                    if self.route(arrival, &mut split, output).await? == Demand::Over {
                        return self.close().await;
                    }
                    continue;
                }
                arrival => {
                    was_idle |= is_idle_marker(&arrival);
                    self.process(arrival, &mut out, &mut work, counters)
                }
            };
            self.explain(processed).await?;
            self.count_late_rows(counters);
            if self.emit(&mut out, output, counters).await? == Flow::Stop {
                return self.close().await;
            }
        }
    }

    /// Waits for a pending snapshot, then records the final one, so that a restore does not read the input
    /// again.
    async fn close(&mut self) -> Result<(), TaskError> {
        self.checkpointing.stored().await;
        let mut finished = std::mem::take(&mut self.over);
        finished.extend(self.chain.uids().filter(|_| self.at_end).map(str::to_owned));
        self.checkpointing.finish(self.source_state()?, finished);
        Ok(())
    }

    /// Sends an element of a log's source to the edge of its table. `split` is that of the latest rows.
    async fn route(
        &mut self,
        arrival: InputElement,
        split: &mut u32,
        output: &mut StreamOutput,
    ) -> Result<Demand, TaskError> {
        let edges = &self.table_edges;
        match arrival {
            InputElement::Split(SplitChange::Rows(next)) => *split = next,
            InputElement::Split(SplitChange::Idle(idle)) => {
                let announcement = self.announcers[idle as usize].before_idle();
                for signal in announcement.into_iter().chain([Signal::Idle]) {
                    output.signal_to(edges[idle as usize].0, signal).await?;
                }
            }
            InputElement::Split(SplitChange::Snapshot { split, is_running }) => {
                output.signal_to(edges[split as usize].0, Signal::Snapshot { is_running }).await?;
            }
            InputElement::Rows(_, batch) => {
                let edge = edges[*split as usize].0;
                if let Some(announcement) = self.announcers[*split as usize].before_progress() {
                    output.signal_to(edge, announcement).await?;
                }
                return output.write_to(edge, batch).await;
            }
            _ => {}
        }
        Ok(Demand::Wanted)
    }

    /// Feeds one input element to the chain.
    fn process(
        &mut self,
        arrival: InputElement,
        out: &mut Vec<Element>,
        work: &mut WorkTimer,
        counters: &TaskCounters,
    ) -> Result<(), DataFusionError> {
        match arrival {
            InputElement::Rows(side, batch) => {
                self.at_end = false;
                work.start(batch.num_rows(), counters);
                self.chain.rows(side, batch, out)
            }
            InputElement::Time(TimeChange::Advanced(watermark)) => {
                work.start(0, counters);
                counters.event_time.note_input(watermark);
                self.advance(watermark, out)
            }
            InputElement::Time(TimeChange::Idle) => self.chain.idle(out),
            InputElement::Split(split) => self.chain.split(split, out),
            InputElement::Barrier { .. } | InputElement::Announcement(_) => Ok(()),
        }
    }

    fn advance(&mut self, watermark: Watermark, out: &mut Vec<Element>) -> Result<(), DataFusionError> {
        if watermark == Watermark::END && std::mem::replace(&mut self.at_end, true) {
            return Ok(());
        }
        self.chain.watermark(watermark, out)
    }

    /// Handles the end of the input. Emits the final watermark, unless the source was stopped for a
    /// savepoint.
    async fn finish(
        &mut self,
        out: &mut Vec<Element>,
        output: &mut StreamOutput,
        counters: &TaskCounters,
    ) -> Result<(), TaskError> {
        let stopped = matches!(&self.input, TaskInput::Source(source) if source.is_stopped());
        if !stopped {
            let ended = self.advance(Watermark::END, out);
            self.explain(ended).await?;
            self.emit(out, output, counters).await?;
            self.drain_lookups(out, output, counters).await?;
        }
        self.close().await
    }

    /// Waits for all pending lookups and emits their results. This terminates because each lookup has a
    /// deadline.
    async fn drain_lookups(
        &mut self,
        out: &mut Vec<Element>,
        output: &mut StreamOutput,
        counters: &TaskCounters,
    ) -> Result<(), TaskError> {
        while self.chain.is_waiting() {
            self.response_ready.notified().await;
            self.emit_lookup_results(out, output, counters).await?;
        }
        Ok(())
    }

    async fn fire_timers(
        &mut self,
        out: &mut Vec<Element>,
        output: &mut StreamOutput,
        counters: &TaskCounters,
    ) -> Result<Flow, TaskError> {
        let woken = self.chain.wake(now_ms(), out);
        self.explain(woken).await?;
        self.emit(out, output, counters).await
    }

    async fn emit_lookup_results(
        &mut self,
        out: &mut Vec<Element>,
        output: &mut StreamOutput,
        counters: &TaskCounters,
    ) -> Result<Flow, TaskError> {
        let processed = self.chain.poll_lookups(out);
        self.explain(processed).await?;
        self.count_late_rows(counters);
        self.emit(out, output, counters).await
    }

    /// Updates the count of late rows and logs a rate-limited warning.
    fn count_late_rows(&mut self, counters: &TaskCounters) {
        let late = self.chain.late_rows();
        let new = late.saturating_sub(counters.records_late.get());
        if new == 0 {
            return;
        }
        counters.records_late.raise_to(late);
        if self.late_told.is_none() && self.late.is_none() {
            guarantees::warn(
                "the job has dropped late rows, which arrived behind the watermark; allow a longer \
                 watermark delay or idle timeout, or keep them with `table.exec.late-rows.table`",
            );
        }
        if self.late_told.is_none_or(|warned| warned.elapsed() >= LATE_WARNING_INTERVAL) {
            self.late_told = Some(Instant::now());
            let watermark_ms = counters.event_time.get().0;
            tracing::warn!(attempt = %self.checkpointing.attempt(), late, watermark_ms, "dropped late rows whose windows had already fired");
        }
    }

    /// Runs the synchronous phase of a checkpoint: snapshots the source and the operators, and forwards the
    /// barrier.
    async fn barrier(
        &mut self,
        barrier: Barrier,
        alignment: Duration,
        out: &mut Vec<Element>,
        output: &mut StreamOutput,
        counters: &TaskCounters,
    ) -> Result<Flow, TaskError> {
        let start = Instant::now();
        counters.barrier.raise_to(barrier.checkpoint.0);
        counters.last_barriers.add(u64::from(barrier.then != AfterBarrier::GoOn));
        if barrier.then == AfterBarrier::Drain && matches!(self.input, TaskInput::Source(_)) {
            let ended = self.advance(Watermark::END, out);
            self.explain(ended).await?;
            self.emit(out, output, counters).await?;
        }
        let flushed = self.chain.before_barrier(out);
        self.explain(flushed).await?;
        self.emit(out, output, counters).await?;
        if barrier.then != AfterBarrier::GoOn && self.at_end {
            // A job restored from this savepoint treats the operators as finished, so pending lookups must
            // complete first.
            self.drain_lookups(out, output, counters).await?;
        }
        let source = self.source_state()?;
        let states = self.chain.snapshot();
        let states = self.explain(states).await?;
        let prepared = output.barrier(&barrier, self.checkpointing.newest_completed).await?;
        let then = barrier.then;
        let sync_time = start.elapsed();
        self.checkpointing.store(SyncPart { barrier, source, states, prepared, alignment, sync_time }).await;
        if then == AfterBarrier::GoOn {
            return Ok(Flow::Continue);
        }
        // The leader must receive the acknowledgement before the task's final state.
        self.close().await?;
        Ok(Flow::Stop)
    }

    /// Sends the chain's output, and resumes the chain until it has nothing more to emit.
    async fn emit(
        &mut self,
        out: &mut Vec<Element>,
        output: &mut StreamOutput,
        counters: &TaskCounters,
    ) -> Result<Flow, TaskError> {
        loop {
            if self.send(out, output, counters).await? == Flow::Stop {
                return Ok(Flow::Stop);
            }
            if self.chain.is_blocked() {
                self.wait_for_lookups(out).await?;
                continue;
            }
            let resumed = self.chain.emit_more(out);
            if !self.explain(resumed).await? {
                return Ok(Flow::Continue);
            }
            tokio::task::consume_budget().await;
        }
    }

    /// Waits until the lookup joins that block pending output have results or room.
    async fn wait_for_lookups(&mut self, out: &mut Vec<Element>) -> Result<(), TaskError> {
        while out.is_empty() && self.chain.is_blocked() {
            self.response_ready.notified().await;
            let polled = self.chain.poll_lookups(out);
            self.explain(polled).await?;
        }
        // The notification may have been for a lookup join that was skipped.
        self.response_ready.notify_one();
        Ok(())
    }

    async fn send(
        &mut self,
        out: &mut Vec<Element>,
        output: &mut StreamOutput,
        counters: &TaskCounters,
    ) -> Result<Flow, TaskError> {
        for rows in self.chain.take_late() {
            output.write_late(rows).await?;
        }
        for element in out.drain(..) {
            match element {
                Element::Rows(batch) => {
                    if output.write(batch).await? == Demand::Over {
                        return Ok(Flow::Stop);
                    }
                }
                Element::Watermark(watermark) => {
                    counters.event_time.note_output(watermark);
                    if let Some(announcement) =
                        self.announcers.first_mut().and_then(IdlenessAnnouncer::before_progress)
                    {
                        output.signal(announcement).await?;
                    }
                    output.signal(Signal::Watermark(watermark)).await?;
                }
                Element::Idle => {
                    counters.event_time.note_idle();
                    if let Some(announcement) =
                        self.announcers.first_mut().and_then(IdlenessAnnouncer::before_idle)
                    {
                        output.signal(announcement).await?;
                    }
                    output.signal(Signal::Idle).await?;
                }
            }
        }
        Ok(Flow::Continue)
    }

    fn source_state(&self) -> Result<Option<SourceState>, TaskError> {
        match &self.input {
            TaskInput::Source(source) => source.state().map(Some),
            TaskInput::Edges(_) => Ok(None),
        }
    }

    async fn completed(&mut self, state: &SourceState) -> Result<(), TaskError> {
        match &mut self.input {
            TaskInput::Source(source) => source.checkpoint_completed(state).await,
            TaskInput::Edges(_) => Ok(()),
        }
    }

    /// Converts an operator error into a task failure. This is not an `async fn`, so that `&self` and the
    /// operators are not held across the await.
    fn explain<T: Send>(
        &self,
        outcome: Result<T, DataFusionError>,
    ) -> impl Future<Output = Result<T, TaskError>> + Send + use<T> {
        let (source, context) = (self.source().cloned(), Arc::clone(&self.context));
        async move {
            match outcome {
                Ok(outcome) => Ok(outcome),
                Err(error) => Err(explained(source.as_ref(), &context, error).await),
            }
        }
    }
}

fn is_idle_marker(element: &InputElement) -> bool {
    matches!(element, InputElement::Time(TimeChange::Idle) | InputElement::Split(SplitChange::Idle(_)))
}

fn instant_of(time_ms: i64) -> time::Instant {
    let wait = time_ms.saturating_sub(now_ms()).max(0);
    time::Instant::now() + Duration::from_millis(wait as u64)
}

async fn until(time: Option<time::Instant>) {
    match time {
        Some(time) => sleep_until(time).await,
        None => std::future::pending().await,
    }
}
