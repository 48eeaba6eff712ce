//! How a job ends. A successful job commits its sinks' output (stage `Committing`) and waits for leftover
//! tasks (`Draining`). A failed or cancelled job stops its tasks (`Stopping`), records its outcome in the
//! Raft log (`Deciding`) and discards its uncommitted output (`Aborting`).
//!
//! A *stray* is a task that was cancelled but has not reported its end yet.

use thalweg_graph::{
    Attempt, Failure, FailureKind, JobStatus, TaskState, VertexId, VertexOutput, exchange::ResultPartitionId,
    table::SinkOutput,
};
use thalweg_scheduler_core::clock::Timestamp;

use super::{
    Action, JobMaster, RegionId, STOP_TIMEOUT, Stage, checkpoints::Checkpoints, region::Phase, resume,
};

/// How the failure of a job starts that exceeded its queue's `run-time`.
pub const RUN_TIME_EXCEEDED: &str = "the job has run for";

impl JobMaster {
    /// Starts the final commit, once all sink and result vertices have finished.
    pub(super) fn output_complete(&mut self, now: Timestamp) {
        if self.stage != Stage::Executing {
            return;
        }
        // Wait for the pending checkpoint, whose output must be committed first.
        if self.checkpoints.as_ref().is_some_and(|checkpoints| checkpoints.pending.is_some()) {
            return;
        }
        if self.start_final_checkpoint(now) {
            return;
        }
        // Producers may still be running if a consumer finished early, for example at a `LIMIT`.
        self.stop_everything();
        let sinks = self.sinks(true);
        if sinks.is_empty() {
            return self.drain(now);
        }
        self.stage = Stage::Committing;
        self.actions.push(Action::Commit(sinks));
    }

    pub(super) fn sinks(&self, with_committables: bool) -> Vec<SinkOutput> {
        let outputs = self.execution.vertices.iter().filter_map(|vertex| match &*vertex.output {
            VertexOutput::Sink(sink) => Some((vertex, sink)),
            VertexOutput::Edges | VertexOutput::Result | VertexOutput::LiveResult => None,
        });
        outputs
            .map(|(vertex, sink)| {
                let staged: Vec<_> = match &self.checkpoints {
                    None => vertex.subtasks.iter().flat_map(|subtask| &subtask.committables).collect(),
                    Some(checkpoints) => {
                        let last =
                            checkpoints.final_snapshots.iter().filter(|(id, _)| id.vertex == vertex.id);
                        last.flat_map(|(_, last)| checkpoints.prepared(last)).collect()
                    }
                };
                let committables =
                    if with_committables { staged.into_iter().cloned().collect() } else { Vec::new() };
                SinkOutput { sink: sink.clone(), committables }
            })
            .collect()
    }

    pub(super) fn commit_applied(&mut self, sinks: Vec<SinkOutput>) {
        if self.stage == Stage::Committing {
            self.actions.push(Action::Commit(sinks));
        }
    }

    pub(super) fn committed(&mut self, outcome: Result<(), Failure>, now: Timestamp) {
        if self.stage != Stage::Committing {
            return;
        }
        match outcome {
            Ok(()) => self.drain(now),
            Err(failure) => {
                let message = format!("the output could not be committed: {}", failure.message);
                let failure = Failure { kind: FailureKind::CommitFailed, message, ..failure };
                self.record_failure(&failure, now);
                self.fail(failure, now);
            }
        }
    }

    fn drain(&mut self, now: Timestamp) {
        self.stage = Stage::Draining { until: now.after(STOP_TIMEOUT) };
        self.end_if_stopped(now);
    }

    /// Fails the job. It ends after its tasks have stopped and its staged output is discarded, or immediately
    /// if it never ran.
    pub(super) fn fail(&mut self, failure: Failure, now: Timestamp) {
        if matches!(self.stage, Stage::Executing | Stage::Committing) {
            self.failure = Some(failure);
            self.stop(JobStatus::Failing, now);
        }
    }

    pub(super) fn cancel(&mut self, now: Timestamp) {
        // Once the final commit has started, the output may be visible, so the job finishes regardless.
        if self.stage == Stage::Executing {
            self.stop(JobStatus::Cancelling, now);
        }
    }

    pub(super) fn slots_refused(&mut self, region: RegionId, reason: String, now: Timestamp) {
        if self.requested_regions(region).is_empty() {
            return;
        }
        let waited = humantime::format_duration(self.settings.slot_timeout);
        let is_wide = self.is_stream() && self.regions[region].subtasks.len() > 1;
        let advice = if is_wide { "add workers, or lower `parallelism.default`" } else { "add workers" };
        let message = format!("the job got no slots within {waited}: it {reason}; {advice}");
        let failure = Failure::new(FailureKind::NoSlots, message);
        self.record_failure(&failure, now);
        self.fail(failure, now);
    }

    /// Fails the job if it has run for longer than its queue allows.
    pub(super) fn check_run_time(&mut self, now: Timestamp) {
        if let Some(limit) = self.settings.run_time_max
            && self.stage == Stage::Executing
            && self.expires.is_some_and(|at| at <= now)
        {
            let message = format!(
                "{RUN_TIME_EXCEEDED} {}, the limit of queue `{}`; choose another queue with `scheduler.queue`",
                humantime::format_duration(limit),
                self.settings.class.queue
            );
            let failure = Failure::new(FailureKind::Deterministic, message);
            self.record_failure(&failure, now);
            self.fail(failure, now);
        }
    }

    /// Fails the job because the container system will never start the workers that it waits for. Returns the
    /// actions to execute.
    pub fn workers_refused(&mut self, reason: &str, now: Timestamp) -> Vec<Action> {
        if self.stage == Stage::Executing {
            let failure =
                Failure::new(FailureKind::NoSlots, format!("no worker can be started for the job: {reason}"));
            self.record_failure(&failure, now);
            self.fail(failure, now);
        }
        self.take_actions()
    }

    fn stop(&mut self, status: JobStatus, now: Timestamp) {
        // An aborted checkpoint's manifest would look like the newest restore point, but lack its output.
        if !self.checkpoints.as_ref().is_some_and(Checkpoints::is_storing) {
            self.interrupt_checkpoint("the job is ending", now);
        }
        self.fail_savepoints("the job is ending");
        self.set_status(status, now);
        self.stage = Stage::Stopping { until: now.after(STOP_TIMEOUT) };
        self.stop_everything();
        self.end_if_stopped(now);
    }

    fn stop_everything(&mut self) {
        self.delayed.clear();
        for region in self.regions.ids() {
            if self.regions[region].phase == Phase::Requested {
                self.actions.push(Action::CancelRequest(region));
            }
        }
        let subtasks: Vec<_> = self.execution.subtask_ids().collect();
        for subtask in subtasks {
            self.stop_speculative(subtask);
            match self.execution.subtask(subtask).state() {
                TaskState::Created | TaskState::Scheduled => {
                    self.execution.set_state(subtask, TaskState::Canceled);
                }
                state if state.is_terminal() => {}
                _ => {
                    self.stop_attempt(subtask);
                    self.execution.set_state(subtask, TaskState::Canceling);
                }
            }
        }
    }

    /// Marks a `Canceling` attempt as `Canceled`, after it reported its end or its worker was lost.
    pub(super) fn stray_ended(&mut self, attempt: Attempt, now: Timestamp) {
        let canceling =
            self.execution.current(attempt).is_some_and(|subtask| subtask.state() == TaskState::Canceling);
        if canceling {
            self.execution.set_state(attempt.subtask, TaskState::Canceled);
            self.execution.subtask_mut(attempt.subtask).ended = Some(now);
        }
    }

    /// Continues ending the job once all tasks have stopped or `STOP_TIMEOUT` has expired.
    pub(super) fn end_if_stopped(&mut self, now: Timestamp) {
        // An abort must not race with a checkpoint's commit or rollback.
        if self.checkpoints.as_ref().is_some_and(Checkpoints::is_committing_or_rolling_back) {
            return;
        }
        let is_storing = self.checkpoints.as_ref().is_some_and(Checkpoints::is_storing);
        match self.stage {
            Stage::Draining { until } if self.strays.is_empty() || until <= now => {
                self.end(JobStatus::Finished, now);
            }
            Stage::Stopping { until } if self.strays.is_empty() && !is_storing || until <= now => {
                self.interrupt_checkpoint("the job is ending", now);
                let sinks = self.sinks(false);
                let keeps_staged =
                    self.checkpoints.as_ref().is_some_and(|checkpoints| checkpoints.keeps_staged);
                // Skip the abort if nothing was staged, or if the staged output must be kept.
                if !self.deployed || keeps_staged || sinks.is_empty() {
                    self.stage = Stage::Aborting;
                    return self.aborted(now);
                }
                self.stage = Stage::Deciding;
                let (status, failure) = (self.unsuccessful_status(), self.failure.clone());
                self.actions.push(Action::DecideEnd { status, failure });
            }
            _ => {}
        }
    }

    /// Discards the staged output. This is safe once the quorum has recorded that no leader will commit it.
    pub(super) fn end_decided(&mut self) {
        if self.stage == Stage::Deciding {
            self.stage = Stage::Aborting;
            self.actions.push(Action::Abort([self.sinks(false), self.unneeded_slots()].concat()));
        }
    }

    pub(super) fn unsuccessful_status(&self) -> JobStatus {
        if self.failure.is_some() { JobStatus::Failed } else { JobStatus::Canceled }
    }

    pub(super) fn aborted(&mut self, now: Timestamp) {
        if self.stage == Stage::Aborting {
            self.end(self.unsuccessful_status(), now);
        }
    }

    fn end(&mut self, status: JobStatus, now: Timestamp) {
        self.stage = Stage::Ended;
        self.set_status(status, now);
        self.fail_savepoints("the job has ended");
        self.clean_checkpoints(status);
        if self.deployed
            && let (Some(failure), Some(checkpoints)) = (&mut self.failure, &self.checkpoints)
        {
            resume::advise(failure, checkpoints);
        }
        let (failure, workers) = (self.failure.clone(), std::mem::take(&mut self.workers));
        self.actions.push(Action::Ended { status, failure, workers });
    }

    /// Releases the blocking result partitions that a finished vertex consumed.
    pub(super) fn release_inputs(&mut self, vertex: VertexId) {
        for edge in self.execution.vertices[vertex.index()].inputs.clone() {
            let released = self.execution.edges[edge.index()].released;
            if released || self.execution.is_pipelined(edge) {
                continue;
            }
            self.execution.edges[edge.index()].released = true;
            let source = self.execution.graph.edges[edge.index()].source;
            for producer in &mut self.execution.vertices[source.index()].subtasks {
                producer.outputs.retain(|sizes| sizes.edge != edge);
            }
            let mut by_worker = std::collections::BTreeMap::<_, Vec<_>>::new();
            let producers = self.execution.edges[edge.index()].producers.take();
            for location in producers.iter().flat_map(|producers| producers.iter()) {
                let partition = ResultPartitionId { producer: location.id.producer, edge };
                by_worker.entry(location.worker.clone()).or_default().push(partition);
            }
            for (worker, partitions) in by_worker {
                self.actions.push(Action::ReleasePartitions { worker, partitions });
            }
        }
    }
}
