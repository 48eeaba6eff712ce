//! The job master runs one job. It is a state machine without I/O: it takes an [`Event`] and the current
//! time, and returns [`Action`]s.
//!
//! A region requests slots once its blocking inputs are complete, and is deployed as a unit. When all sinks
//! have finished, the output is committed. A cancellation or a permanent failure stops all tasks and discards
//! the staged output.
//!
//! See `failover.rs` for restarts, `checkpointing.rs` for checkpoints, `take_over.rs` for leader changes, and
//! `adaptive.rs` and `speculation.rs` for what a batch job learns from its finished tasks.

mod adaptive;
mod alignment;
mod assignment;
mod backup_lease;
mod checkpointing;
mod checkpoints;
mod deploy;
mod drain;
mod event;
pub mod event_time;
mod execution_graph;
mod failover;
mod finish;
mod locality;
mod lazy_graph;
mod preemption;
mod rates;
mod region;
mod rescale;
mod change_log;
mod restart_strategy;
mod resume;
mod slots;
mod speculation;
mod take_over;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use thalweg_graph::{
    Attempt, Failure, JobEpoch, JobGraph, JobStatus, Options, RuntimeMode, SubtaskId, TaskMetrics,
    TaskReport, TaskState, VertexId, WorkerId, adaptivity, checkpoint::SubtaskSnapshot, options,
};
use thalweg_rpc::TaskUpdate;
use thalweg_scheduler_core::{clock::Timestamp, view::FailureRecord};

pub use self::{
    adaptive::Adaptation,
    alignment::AlignmentGroups,
    backup_lease::may_start_again,
    checkpoints::{SavepointRequest, removable_checkpoints, savepoint_folder},
    event::{Action, Event},
    execution_graph::ExecutionGraph,
    finish::RUN_TIME_EXCEEDED,
    region::break_cycles,
    resume::split_resume_advice,
    take_over::{NOT_ADOPTED, RecoveredJob},
};
use self::{
    assignment::AssignmentSettings,
    checkpoints::{CheckpointSettings, Checkpoints},
    execution_graph::{ExecutionVertex, Subtask},
    lazy_graph::UnloadedGraph,
    region::{Phase, Regions},
    restart_strategy::RestartStrategy,
    speculation::SlowTaskSettings,
    take_over::TakeOver,
};
pub use crate::resource_manager::RegionId;
use crate::resource_manager::{AllocationId, HostKey, JobClass, JobRequirements, Location};

/// How long an ending job waits for its tasks to stop. After that, they are left to their workers.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// The job options that the job master uses, parsed.
#[derive(Debug, Clone)]
pub struct Settings {
    strategy: RestartStrategy,
    failures_kept: usize,
    /// How long a slot request may wait while the cluster is too small for it.
    pub slot_timeout: Duration,
    /// The job's queue and priority.
    pub class: JobClass,
    /// The limit of the job's queue on the time from its first slot to its end.
    pub run_time_max: Option<Duration>,
    needs: JobRequirements,
    checkpoints: CheckpointSettings,
    assignment: AssignmentSettings,
    slow_tasks: SlowTaskSettings,
}

impl Settings {
    /// Parses and validates the settings from a job's options.
    pub fn read(job: &Options) -> Result<Self, options::InvalidValue> {
        Ok(Self {
            strategy: RestartStrategy::read(job)?,
            failures_kept: job.get(&options::EXCEPTION_HISTORY)? as usize,
            slot_timeout: job.get(&options::SLOT_REQUEST_TIMEOUT)?,
            class: JobClass {
                queue: job.get(&options::JOB_QUEUE)?.into(),
                priority: job.get(&options::JOB_PRIORITY)?,
                ..JobClass::default()
            },
            run_time_max: None,
            needs: JobRequirements {
                slot_memory_bytes: job.get(&options::SLOT_MEMORY)?.0,
                locality_wait: job.get(&options::LOCALITY_WAIT)?,
                leaves_room: job.get(&options::STREAM_SHARE)?.0 < 100
                    && job.get(&options::RECOVERY_PATH)?.is_empty(),
                ..JobRequirements::default()
            },
            checkpoints: CheckpointSettings::read(job)?,
            assignment: AssignmentSettings::read(job)?,
            slow_tasks: SlowTaskSettings::read(job)?,
        })
    }
}

/// A slot that is granted to this job.
#[derive(Debug)]
struct HeldSlot {
    location: Arc<Location>,
    /// Number of tasks in the slot that have not reported their end.
    live: u32,
}

/// The job master's lifecycle. It is more detailed than the `JobStatus` that users see.
#[derive(Debug, Clone, PartialEq)]
enum Stage {
    /// Collecting the workers' reports after a leader change.
    Reconciling,
    Executing,
    /// Waiting for the final commit.
    Committing,
    /// The output is committed. Waiting for leftover tasks to stop.
    Draining {
        until: Timestamp,
    },
    /// Failing or cancelling. Waiting for the tasks to stop.
    Stopping {
        until: Timestamp,
    },
    /// Waiting for the quorum to record that the job fails or is cancelled.
    Deciding,
    /// Waiting for the staged output to be discarded.
    Aborting,
    Ended,
}

/// The state machine that schedules, checkpoints and recovers one job.
#[derive(Debug)]
pub struct JobMaster {
    execution: ExecutionGraph,
    /// Set while the plans and splits of a large graph have not been loaded into `execution`.
    unloaded_graph: Option<UnloadedGraph>,
    regions: Regions,
    options: Arc<Options>,
    epoch: JobEpoch,
    /// Increases with every restart, rescale and second attempt. New attempts take it as their number, so no
    /// number is reused.
    generation: u32,
    /// The latest generation that the quorum has recorded. Deployment waits until it equals `generation`.
    recorded_generation: u32,
    /// Set during the stage `Reconciling`.
    take_over: Option<TakeOver>,
    settings: Settings,
    /// `None` for a batch job.
    checkpoints: Option<Checkpoints>,
    stage: Stage,
    status: JobStatus,
    status_times: BTreeMap<JobStatus, Timestamp>,
    slots: BTreeMap<AllocationId, HeldSlot>,
    /// Cancelled attempts that have not reported their end, and so still occupy a slot.
    strays: BTreeMap<Attempt, AllocationId>,
    /// Regions waiting to restart, ordered by restart time.
    delayed: BTreeSet<(Timestamp, RegionId)>,
    /// Whether the regions in `delayed` restart as soon as `strays` is empty.
    awaits_strays: bool,
    /// How many [`Event::BackedUp`] must come before a task is deployed.
    awaited_backups: u32,
    /// When to look for slow tasks next.
    slow_task_check: Option<Timestamp>,
    /// When to look for idle workers next, while a region is shrunk.
    growth_check: Option<Timestamp>,
    /// When a stream that runs in part stops waiting for the slots of its other regions.
    partial_until: Option<Timestamp>,
    /// When the job exceeds its queue's limit on run time.
    expires: Option<Timestamp>,
    has_speculated: bool,
    /// Workers to notify when the job ends.
    workers: BTreeSet<WorkerId>,
    /// Every worker that ran a task, including lost ones.
    ran_on: BTreeSet<WorkerId>,
    /// Workers whose loss has been announced.
    draining: BTreeSet<WorkerId>,
    /// Workers whose disks have failed, and until when they get no tasks.
    excluded: BTreeMap<WorkerId, Timestamp>,
    /// How many exclusions the job's own tasks have caused.
    exclusions: u32,
    hosts: BTreeMap<WorkerId, HostKey>,
    /// The size of all splits with known hosts, computed for the first slot request.
    located_bytes: Option<u64>,
    /// Whether any task was deployed, and so may have staged output.
    deployed: bool,
    /// The number of the attempt that first had each failure that is permanent if it recurs, such as a panic.
    first_failures: BTreeMap<(VertexId, String), u32>,
    failures: VecDeque<FailureRecord>,
    failures_dropped: bool,
    restarts: u32,
    last_restart: Timestamp,
    replans: change_log::ReplanCount,
    alignment: AlignmentGroups,
    failure: Option<Failure>,
    actions: Vec<Action>,
}

impl JobMaster {
    /// Creates the master of a new job. The graph must be valid and have no cycles between regions (see
    /// [`break_cycles`]).
    pub fn new(graph: Arc<JobGraph>, epoch: JobEpoch, settings: Settings, now: Timestamp) -> Self {
        let is_stream = graph.mode == RuntimeMode::Streaming;
        let (mut checkpoints, mut task_options) = (settings.checkpoints.clone(), graph.options.clone());
        // A worker sets up less for a job whose options equal those of the job before.
        task_options.0.remove(adaptivity::OPTION);
        if graph.has_live_result() {
            // A query whose rows the client reads while it runs never restarts, so it needs no checkpoints.
            checkpoints.interval = None;
            // A source that waits for checkpoints must know that none will come.
            task_options.0.remove(options::CHECKPOINT_INTERVAL.name);
        }
        let checkpoints = is_stream.then(|| Checkpoints::new(graph.job, checkpoints));
        Self {
            checkpoints,
            regions: Regions::of(&graph),
            options: Arc::new(task_options),
            execution: ExecutionGraph::new(graph),
            unloaded_graph: None,
            epoch,
            generation: 0,
            recorded_generation: 0,
            take_over: None,
            settings,
            stage: Stage::Executing,
            status: JobStatus::Created,
            status_times: [(JobStatus::Created, now)].into(),
            slots: BTreeMap::new(),
            strays: BTreeMap::new(),
            delayed: BTreeSet::new(),
            slow_task_check: None,
            growth_check: None,
            partial_until: None,
            expires: None,
            has_speculated: false,
            awaits_strays: false,
            awaited_backups: 0,
            workers: BTreeSet::new(),
            ran_on: BTreeSet::new(),
            draining: BTreeSet::new(),
            excluded: BTreeMap::new(),
            exclusions: 0,
            hosts: BTreeMap::new(),
            located_bytes: None,
            deployed: false,
            first_failures: BTreeMap::new(),
            failures: VecDeque::new(),
            failures_dropped: false,
            restarts: 0,
            last_restart: now,
            replans: change_log::ReplanCount::default(),
            alignment: AlignmentGroups::default(),
            failure: None,
            actions: Vec::new(),
        }
    }

    /// Handles one event and returns the actions to execute, in order.
    pub fn handle(&mut self, event: Event, now: Timestamp) -> Vec<Action> {
        match event {
            Event::BackedUp => self.backed_up(),
            Event::LeaseExpired => self.lease_expired(now),
            event if self.stage == Stage::Reconciling => self.reconcile(event, now),
            Event::Start => self.start(now),
            Event::OutputRecovered(outcome) => self.output_recovered(outcome, now),
            Event::OutputRolledBack(checkpoint, outcome) => self.output_rolled_back(checkpoint, outcome, now),
            Event::SlotsGranted { region, slots } => self.slots_granted(region, slots, now),
            Event::SpareSlotGranted { slow, slot } => self.spare_slot_granted(slow, slot),
            Event::Preempted(slots) => self.preempted(slots, now),
            Event::SlotsRefused { region, reason } => self.slots_refused(region, reason, now),
            Event::Task { worker, attempt, update } => self.task_changed(&worker, attempt, update, now),
            Event::Reports(tasks) => self.record_reports(tasks, now),
            Event::WorkerLost { worker, reason } => {
                self.worker_lost(&worker, &reason, now);
                self.draining.remove(&worker);
                self.renew_requests();
            }
            Event::WorkerReturned { location, running, ended, partitions } => {
                for (attempt, update) in ended {
                    if self.execution.current(attempt).is_some_and(Subtask::is_live) {
                        self.task_changed(&location.worker, attempt, update, now);
                    }
                }
                self.worker_returned(&location.worker, &running, &partitions, now);
            }
            Event::RestartNoted(generation) => {
                self.recorded_generation = self.recorded_generation.max(generation);
                self.restart_delayed(now);
                self.request_ready();
                self.deploy_speculative(now);
            }
            Event::Rescaled { graph, stored, generation } => {
                self.rescaled(graph, stored, generation, now);
            }
            Event::ReplanFailed(failure) => self.replan_failed(failure, now),
            Event::GraphLoaded { stored, loaded } => self.graph_loaded(stored, loaded, now),
            Event::EndDecided => self.end_decided(),
            Event::Reconciled => {}
            Event::Cancel => self.cancel(now),
            Event::CommitApplied(sinks) => self.commit_applied(sinks),
            Event::Committed(outcome) => self.committed(outcome, now),
            Event::Aborted => self.aborted(now),
            Event::Snapshot { attempt, checkpoint, snapshot } => {
                self.snapshot_taken(attempt, checkpoint, snapshot.map(|snapshot| *snapshot), now);
            }
            Event::CheckpointStored { checkpoint, outcome } => {
                self.checkpoint_stored(checkpoint, outcome, now)
            }
            Event::CheckpointCommitted { checkpoint, outcome } => {
                self.checkpoint_committed(checkpoint, outcome, now);
            }
            Event::PolledWatermark { attempt, highest_ms, polled_ms } => {
                self.share_watermark(attempt, highest_ms, polled_ms)
            }
            Event::SourceTime { attempt, group, watermark_ms, max_drift_ms } => {
                self.align_source(attempt, &group, watermark_ms, max_drift_ms);
            }
            Event::Savepoint(request) => self.request_savepoint(request, now),
            Event::Tick => self.tick(now),
        }
        self.watch_partial_stream(now);
        self.take_actions()
    }

    fn take_actions(&mut self) -> Vec<Action> {
        self.merge_stream_requests();
        let refused = self.checkpoints.iter_mut().flat_map(|checkpoints| checkpoints.refused.drain(..));
        let refused = refused.map(|(trigger, why)| Action::RefuseSavepoint { trigger, why });
        // These must precede `Ended`, because the quorum rejects commands for an ended job.
        let at = self.actions.iter().position(|action| matches!(action, Action::Ended { .. }));
        let refused: Vec<_> = refused.collect();
        let at = at.unwrap_or(self.actions.len());
        self.actions.splice(at..at, refused);
        std::mem::take(&mut self.actions)
    }

    /// Returns when the next [`Event::Tick`] is due.
    pub fn deadline(&self) -> Option<Timestamp> {
        let checkpoints = self.checkpoints.as_ref();
        // No timer is needed while waiting for a commit or for the quorum: an event ends those waits.
        let output_busy = checkpoints.is_some_and(Checkpoints::is_committing_or_rolling_back);
        match self.stage {
            Stage::Executing => {
                let restart = self.delayed.first().map(|(until, _)| *until);
                let restart = restart.filter(|_| !output_busy && self.recorded_generation == self.generation);
                [
                    restart,
                    checkpoints.and_then(Checkpoints::deadline),
                    self.slow_task_check,
                    self.growth_check,
                    self.partial_until,
                    self.expires,
                ]
                .into_iter()
                .flatten()
                .min()
            }
            Stage::Stopping { until } | Stage::Draining { until } => (!output_busy).then_some(until),
            Stage::Reconciling | Stage::Committing | Stage::Deciding | Stage::Aborting | Stage::Ended => None,
        }
    }

    fn tick(&mut self, now: Timestamp) {
        self.restart_delayed(now);
        self.checkpoint_tick(now);
        self.check_slow_tasks(now);
        self.check_growth(now);
        self.restart_partial_stream(now);
        self.check_run_time(now);
        self.end_if_stopped(now);
    }

    fn set_status(&mut self, status: JobStatus, now: Timestamp) {
        if let Some(limit) = self.settings.run_time_max
            && status == JobStatus::Running
            && self.expires.is_none()
        {
            self.expires = Some(now.after(limit));
            self.actions.push(Action::NoteStart(now));
        }
        if self.status != status {
            self.status = status;
            self.status_times.insert(status, now);
        }
    }

    fn subtasks_of(&self, id: RegionId) -> Vec<SubtaskId> {
        let region = &self.regions[id];
        let of_vertex = |vertex: &VertexId| {
            let parallelism = self.execution.vertices[vertex.index()].subtasks.len() as u32;
            let range = region.subtasks.start..region.subtasks.end.min(parallelism);
            let vertex = *vertex;
            range.map(move |index| SubtaskId { vertex, index })
        };
        region.vertices.iter().flat_map(of_vertex).collect()
    }

    fn task_changed(&mut self, worker: &WorkerId, attempt: Attempt, update: TaskUpdate, now: Timestamp) {
        let ends = !matches!(update, TaskUpdate::Running);
        if let Some(allocation) = self.strays.get(&attempt).copied() {
            // Keep the final metrics of a task that ended before the cancellation reached it.
            if let TaskUpdate::Finished { metrics, .. } | TaskUpdate::Failed { metrics, .. } = &update
                && self.execution.current(attempt).is_some()
            {
                self.execution.subtask_mut(attempt.subtask).metrics = *metrics;
            }
            if ends {
                self.strays.remove(&attempt);
                self.stray_ended(attempt, now);
                self.task_left_slot(allocation);
                self.restart_if_strays_ended(now);
            }
            if let TaskUpdate::Failed { failure, .. } = update {
                self.stray_failed(failure.of(attempt, worker.clone()), now);
            }
            return self.end_if_stopped(now);
        }
        if self.speculative_changed(worker, attempt, &update, now) {
            return;
        }
        let is_current = self.execution.current(attempt).is_some_and(|subtask| {
            subtask.is_live() && subtask.location().is_some_and(|location| location.worker == *worker)
        });
        if !is_current {
            if !ends {
                self.actions.push(Action::CancelTask { worker: worker.clone(), attempt });
            }
            return;
        }
        match update {
            TaskUpdate::Running => {
                self.execution.set_state(attempt.subtask, TaskState::Running);
                self.schedule_checkpoints(now);
            }
            TaskUpdate::Finished { metrics, committables, last, exchanges } => {
                self.stop_speculative(attempt.subtask);
                self.execution.subtask_mut(attempt.subtask).outputs = exchanges.outputs;
                self.execution.subtask_mut(attempt.subtask).committables = committables.clone();
                self.attempt_ended(attempt, TaskState::Finished, metrics, now);
                let last = last.map(|last| *last).unwrap_or_default();
                self.record_final_snapshot(attempt.subtask, SubtaskSnapshot { committables, ..last });
                self.task_finished(attempt, now);
            }
            TaskUpdate::Failed { failure, metrics } => {
                self.attempt_ended(attempt, TaskState::Failed, metrics, now);
                self.task_failed(failure.of(attempt, worker.clone()), now);
            }
            TaskUpdate::Canceled => {
                let metrics = self.execution.subtask(attempt.subtask).metrics;
                self.attempt_ended(attempt, TaskState::Failed, metrics, now);
                self.task_failed(not_running(attempt, worker), now);
            }
        }
    }

    fn attempt_ended(&mut self, attempt: Attempt, state: TaskState, metrics: TaskMetrics, now: Timestamp) {
        self.execution.set_state(attempt.subtask, state);
        self.alignment.forget(attempt.subtask);
        let subtask = self.execution.subtask_mut(attempt.subtask);
        subtask.metrics = metrics;
        subtask.ended = Some(now);
        let (allocation, _) = subtask.slot.clone().expect("a deployed subtask has a slot");
        self.task_left_slot(allocation);
    }

    /// Records that a task in the slot has ended, and releases the slot after the last one.
    fn task_left_slot(&mut self, allocation: AllocationId) {
        let Some(slot) = self.slots.get_mut(&allocation) else { return };
        slot.live -= 1;
        if slot.live == 0 {
            self.slots.remove(&allocation);
            self.actions.push(Action::ReleaseSlot(allocation));
        }
    }

    fn task_finished(&mut self, attempt: Attempt, now: Timestamp) {
        let vertex = attempt.subtask.vertex;
        if self.execution.vertices[vertex.index()].output.is_result() {
            self.actions.push(Action::PublishResult(attempt));
        }
        let region = self.regions.of_subtask(attempt.subtask);
        let region = &mut self.regions[region];
        region.unfinished -= 1;
        if region.unfinished == 0 {
            region.phase = Phase::Finished;
        }
        if self.execution.vertex_finished(vertex) {
            self.vertex_finished(vertex);
            if self.execution.output_complete() {
                self.output_complete(now);
            }
        }
    }

    fn vertex_finished(&mut self, vertex: VertexId) {
        let outputs = self.execution.vertices[vertex.index()].outputs.clone();
        for edge in outputs.into_iter().filter(|edge| !self.execution.is_pipelined(*edge)).collect::<Vec<_>>()
        {
            let target = self.execution.graph.edges[edge.index()].target;
            let parallelism = self.execution.graph.vertices[target.index()].parallelism;
            for region in self.regions.of_vertex(target, parallelism) {
                self.request_if_ready(region);
            }
        }
        self.release_inputs(vertex);
    }

    fn record_reports(&mut self, tasks: Vec<TaskReport>, now: Timestamp) {
        for TaskReport { attempt, metrics, splits, awaited_job } in tasks {
            if self.execution.current(attempt).is_some_and(|subtask| subtask.is_live()) {
                let subtask = self.execution.subtask_mut(attempt.subtask);
                subtask.meter.note(&metrics, now);
                subtask.metrics = metrics;
                subtask.splits = splits;
                subtask.awaited_job = awaited_job;
                if awaited_job.is_some()
                    && let Some(pending) = self.checkpoints.as_mut().and_then(|it| it.pending.as_mut())
                {
                    pending.timeout_start = now;
                }
            } else if let Some(second) = self.execution.speculative_mut(attempt) {
                second.metrics = metrics;
            }
        }
    }

    /// Returns the execution graph, for building views.
    pub fn execution(&self) -> &ExecutionGraph {
        &self.execution
    }

    /// Returns the current status, and when the job last entered each status.
    ///
    /// A job that has started, but has no slot now and waits for one, is `Created` again. That happens
    /// between the stages of a batch job.
    pub fn status(&self) -> (JobStatus, &BTreeMap<JobStatus, Timestamp>) {
        let is_starved = self.status == JobStatus::Running
            && self.stage == Stage::Executing
            && !self.has_live_task()
            && self.strays.is_empty()
            && self.regions.ids().any(|id| self.regions[id].phase == Phase::Requested);
        (if is_starved { JobStatus::Created } else { self.status }, &self.status_times)
    }

    fn has_live_task(&self) -> bool {
        self.execution.vertices.iter().any(ExecutionVertex::has_live_task)
    }

    /// Returns when the restart strategy's delay ends, if the job is in one.
    pub fn next_restart(&self) -> Option<Timestamp> {
        self.delayed.first().map(|(until, _)| *until)
    }

    /// Returns every worker that has run one of the job's tasks under this leader.
    pub fn ran_on(&self) -> &BTreeSet<WorkerId> {
        &self.ran_on
    }

    /// Returns the most recent failures, oldest first, and whether older ones were dropped.
    pub fn failures(&self) -> (&VecDeque<FailureRecord>, bool) {
        (&self.failures, self.failures_dropped)
    }

    /// Returns the failure that is ending the job, if any.
    pub fn failure(&self) -> Option<&Failure> {
        self.failure.as_ref()
    }

    /// Records that a worker holds data of this job, so that it is notified when the job ends.
    pub fn note_worker(&mut self, worker: &WorkerId) {
        self.workers.insert(worker.clone());
    }

    /// Returns how long a slot request may wait while the cluster is too small for it.
    pub fn slot_timeout(&self) -> Duration {
        self.settings.slot_timeout
    }

    /// Returns the number of restarts counted against the restart strategy.
    pub fn restarts(&self) -> u32 {
        self.restarts
    }
}

fn not_running(attempt: Attempt, worker: &WorkerId) -> Failure {
    let message = format!("worker `{worker}` does not run task `{attempt}` any more");
    Failure::new(thalweg_graph::FailureKind::WorkerLost, message).of(attempt, worker.clone())
}

#[cfg(test)]
mod checkpoint_tests;
#[cfg(test)]
mod rescale_tests;
#[cfg(test)]
mod savepoint_tests;
#[cfg(test)]
mod stream_testing;
#[cfg(test)]
mod tests;
