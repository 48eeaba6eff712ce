//! The control plane as one state machine without I/O. It connects the replicated state, the resource manager
//! and the job masters, passing the actions of each to the others.
//!
//! It has two outputs. *Proposals* are commands for the quorum (the JobManagers' Raft group), which come back
//! through [`Cluster::apply`] once they are replicated. *Effects* are I/O that the event loop in `driver.rs`
//! performs, in order.
//!
//! A follower holds only the replicated state. `cluster/leadership.rs` shows how it becomes the leader.

mod timers;
mod undo_logs;
mod failed_checkpoints;
mod late_manifests;
mod impersonation;
mod backup_lease;
mod autoscaling;
mod leadership;
mod queues;
mod rescaling;
mod scheduling;
mod waiting;
mod slots;
mod containers;
mod departures;
mod workers;
mod job_actions;
mod effect_results;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use thalweg_graph::{
    Attempt, BUILD_ID, CheckpointId, Failure, FailureKind, JobEpoch, JobGraph, JobId, JobStatus,
    TaskDescriptor, Term, WorkerId,
    checkpoint::{CompletedCheckpoint, Manifest},
    profile,
    table::SinkOutput,
};
use thalweg_rpc::ToWorker;
use thalweg_scheduler_core::{
    clock::Timestamp,
    graph_store::StoredGraph,
    view::{EndedJob, JobEnd, SavepointStatus},
};
use thalweg_scheduler_jobs::{
    job_master::{self, Adaptation, Event, ExecutionGraph, JobMaster, SavepointRequest},
    resource_manager::{self, ResourceManager},
};
use thalweg_scheduler_quorum::quorum::{self, AcceptedScript, Command, KeyRecord, MemberId, Refusal};
use thalweg_scheduler_schedules::schedules::{Delivery, DeliveryQueue, DueQueue, Look, Poller, Start};

pub(super) use self::containers::ToSystem;
use self::{
    autoscaling::Autoscalers, containers::Containers, departures::Departures,
    failed_checkpoints::FailedCheckpoints, late_manifests::LateManifests, leadership::Role, timers::Timers,
    undo_logs::UndoLogs,
};
use super::Error;

/// Tasks per `Deploy` message. With a limit, the first tasks start while the rest are still being sent.
const TASKS_PER_MESSAGE: usize = 64;

/// Identifies one connection of a worker. A worker that reconnects gets a new id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionId(pub u64);

/// I/O that the driver must perform for the [`Cluster`].
#[derive(Debug)]
pub enum Effect {
    Send(SessionId, ToWorker),
    /// Close the session after flushing its queued messages.
    Close(SessionId),
    /// Commit the job's final output, then call [`Cluster::committed`] or [`Cluster::commit_applied`].
    Commit {
        job: JobId,
        sinks: Vec<SinkOutput>,
        is_repeated: bool,
    },
    /// Delete the staged output of a commit that has succeeded, then call [`Cluster::committed`].
    CleanUpCommit(JobId, Vec<SinkOutput>),
    /// Discard the job's staged output, then call [`Cluster::aborted`].
    Abort(JobId, Vec<SinkOutput>),
    /// Write a checkpoint's manifest (`_metadata`) to the URL, then call [`Cluster::checkpoint_stored`].
    StoreCheckpoint(JobId, String, Box<Manifest>),
    /// Commit a checkpoint's output, then call [`Cluster::checkpoint_committed`].
    CommitCheckpoint(JobId, CheckpointId, Vec<SinkOutput>),
    /// Roll back the output of a corrupt checkpoint, then call [`Cluster::output_rolled_back`].
    RollBackOutput(JobId, CompletedCheckpoint),
    /// Commit the output of the checkpoint that a job starts from, then call [`Cluster::output_recovered`].
    /// Holds the starting job, the checkpoint's URL, the job's sinks and all running jobs. Fails if the
    /// checkpoint belongs to another job that is still running.
    RecoverOutput(JobId, String, Vec<SinkOutput>, BTreeSet<JobId>),
    /// Delete the checkpoint with this manifest URL, except for files that the listed manifests refer to.
    RemoveCheckpoint(JobId, String, Vec<String>),
    /// Delete the checkpoint directory at this URL.
    RemoveCheckpoints(JobId, String),
    /// Plan the job again for its source's new schema. Call [`Cluster::replan_failed`] if that fails.
    Replan(JobId),
    /// Register a query with the result store, so that clients can wait for its rows.
    ExpectResult(JobId),
    /// Like `ExpectResult`, for a query whose rows are read while it runs.
    ExpectLiveResult(JobId),
    /// The query's client was connected to the previous leader, and may never come back.
    ClientDisconnected(JobId),
    /// Publish the rows that this attempt sent as the job's result.
    PublishResult(Attempt),
    /// Make the result of an `EXPLAIN ANALYZE` from the profiles that the job's last attempts sent.
    PublishProfiles(Arc<JobGraph>, Arc<EndedJob>, Vec<Adaptation>),
    /// Discard the rows that this attempt sent.
    DropResult(Attempt),
    /// The job may have changed: update the clients that watch its progress.
    Changed(JobId),
    /// Load the job's graph from the graph store, then call [`Cluster::graph_loaded`].
    LoadGraph(JobId, StoredGraph),
    /// Delete a graph from the graph store.
    DropGraph(JobId, StoredGraph),
    /// The job reached a terminal status: notify watchers and result readers.
    Ended(JobId, JobEnd),
    /// Write an ended job to the history.
    Archive(Arc<EndedJob>),
    /// The job was evicted from the replicated state: drop its result.
    Forgotten(JobId),
    /// This member became the leader. Holds the ended jobs, because the previous leader may have died before
    /// writing them to the history.
    Leads(Vec<Arc<EndedJob>>),
    /// Rescale the job for its autoscaler, and call [`Cluster::rescale_failed`] if that fails.
    Rescale(JobId, u32),
    /// Resume a script that a previous leader accepted.
    ResumeScript(Box<AcceptedScript>),
    /// Parse the script of a scheduled run and propose its jobs.
    StartRun(Start),
    /// Have the sensor evaluate a condition, and pass its answer to `looked`.
    Look(Look),
    /// Try to deliver a notice about a scheduled run.
    Deliver(Box<Delivery>),
    /// Call [`Cluster::job_backed_up`] after the next write to the online backup.
    AwaitBackup(JobId),
}

/// Heartbeat and queue settings. Workers receive the heartbeat settings when they register.
pub type WorkerSettings = resource_manager::Settings;

/// All control-plane state of one JobManager.
pub struct Cluster {
    settings: WorkerSettings,
    member: MemberId,
    ended_max: u32,
    role: Role,
    /// Addresses of the quorum's voting members.
    job_managers: Vec<String>,
    /// The current Raft term, if this member won its election.
    elected: Option<Term>,
    proposals: Vec<Command>,
    pub(super) state: quorum::State,
    pub(super) resources: ResourceManager,
    pub(super) masters: BTreeMap<JobId, JobMaster>,
    /// The next deadline of each job master.
    timers: Timers,
    autoscalers: Autoscalers,
    /// Details of the jobs that ended while this member was the leader.
    pub(super) archive: BTreeMap<JobId, Arc<EndedJob>>,
    /// Cache of job plans in Flink's JSON format.
    pub(super) plans: BTreeMap<JobId, Arc<serde_json::Value>>,
    sessions: BTreeMap<WorkerId, SessionId>,
    /// When each schedule next needs attention.
    due_queue: DueQueue,
    poller: Poller,
    /// The schedules that have changed since the poller was last told.
    unfollowed: BTreeSet<String>,
    /// When each schedule's outbox next needs attention.
    delivery_queue: DeliveryQueue,
    /// Task deployments, buffered per worker so that they go out in few messages.
    deployments: BTreeMap<WorkerId, Vec<Arc<TaskDescriptor>>>,
    /// Manifest writes that may outlive their job and then need cleaning up. Kept after a loss of leadership,
    /// because a write may still be in flight.
    manifests: LateManifests,
    failed_checkpoints: FailedCheckpoints,
    impersonates: bool,
    containers: Containers,
    departures: Departures,
    /// When a worker was last lost, or this member was elected and so cannot know.
    pub(super) worker_lost_at: Timestamp,
    undo_logs: UndoLogs,
    effects: Vec<Effect>,
}

impl Cluster {
    /// Creates a follower with no jobs or workers. It remembers the latest `ended_max` ended jobs.
    pub fn new(settings: WorkerSettings, member: MemberId, ended_max: u32) -> Self {
        Self {
            settings: settings.clone(),
            member,
            ended_max,
            role: Role::Follower,
            job_managers: Vec::new(),
            elected: None,
            proposals: Vec::new(),
            state: quorum::State::default(),
            resources: ResourceManager::new(settings, Term::default()),
            masters: BTreeMap::new(),
            timers: Timers::default(),
            autoscalers: Autoscalers::default(),
            archive: BTreeMap::new(),
            plans: BTreeMap::new(),
            sessions: BTreeMap::new(),
            due_queue: DueQueue::default(),
            poller: Poller::default(),
            unfollowed: BTreeSet::new(),
            delivery_queue: DeliveryQueue::default(),
            deployments: BTreeMap::new(),
            manifests: LateManifests::default(),
            failed_checkpoints: FailedCheckpoints::default(),
            impersonates: false,
            containers: Containers::default(),
            departures: Departures::default(),
            worker_lost_at: Timestamp(0),
            undo_logs: UndoLogs::default(),
            effects: Vec::new(),
        }
    }

    /// Takes the commands to propose to the quorum, in order.
    pub fn take_proposals(&mut self) -> Vec<Command> {
        std::mem::take(&mut self.proposals)
    }

    /// Flushes buffered deployments and takes the effects to perform, in order.
    pub fn take_effects(&mut self) -> Vec<Effect> {
        let workers: Vec<_> = self.deployments.keys().cloned().collect();
        workers.iter().for_each(|worker| self.flush_deployments(worker));
        std::mem::take(&mut self.effects)
    }

    /// Returns when [`tick`](Self::tick) must be called next.
    pub fn deadline(&self) -> Option<Timestamp> {
        let deadlines = [
            self.timers.next(),
            self.autoscalers.deadline(),
            self.resources.deadline(),
            self.reconcile_deadline(),
            self.departures.deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Fires all timers that are due at `now`.
    pub fn tick(&mut self, now: Timestamp) {
        let mut actions = Vec::new();
        self.resources.tick(now, &mut actions);
        self.execute_resource_actions(actions, now);
        for job in self.timers.due(now) {
            self.dispatch_event(job, Event::Tick, now);
        }
        self.end_reconciliation_if_due(now);
        self.grant_slots(now);
        self.review_departures(now);
        self.autoscale(now);
    }

    /// Validates a planned job and returns the command that submits it.
    pub fn submission(&self, graph: JobGraph, now: Timestamp) -> Result<Command, Error> {
        self.check_queue_of_job(&graph)?;
        Ok(Command::SubmitJob { graph: self.validate_graph(graph)?, at: now })
    }

    /// Checks that this cluster can run the graph, and breaks any cycles between its regions.
    fn validate_graph(&self, mut graph: JobGraph) -> Result<Arc<JobGraph>, Error> {
        graph.validate()?;
        if graph.build_id != BUILD_ID {
            return Err(Error::OtherBuild { planned: graph.build_id, ours: BUILD_ID.to_owned() });
        }
        job_master::Settings::read(&graph.options)?;
        self.autoscaler_settings(&graph)?;
        job_master::break_cycles(&mut graph);
        Ok(Arc::new(graph))
    }

    /// Returns the master of a running streaming job, or an error for any other job.
    fn streaming_master(&self, job: JobId) -> Result<&JobMaster, Error> {
        match self.masters.get(&job) {
            Some(master) if master.is_stream() => Ok(master),
            Some(_) => Err(Error::NoStream(job)),
            None if self.state.job(job).is_some() => Err(Error::NotRunning(job)),
            None => Err(Error::UnknownJob(job)),
        }
    }

    /// Ends a script's job that never got a graph: planning failed, an earlier statement failed, or the
    /// statement had nothing to run.
    pub fn end_unplanned(&mut self, job: JobId, end: JobEnd, now: Timestamp) {
        if self.state.job(job).is_some_and(|record| record.graph.is_none() && record.end.is_none()) {
            self.end(job, end, now);
        }
    }

    /// Finishes a job that has no graph, and records a decision for its run.
    pub fn end_decided(&mut self, job: JobId, holds: bool, now: Timestamp) {
        if self.state.job(job).is_some_and(|record| record.graph.is_none() && record.end.is_none()) {
            let end = JobEnd { status: JobStatus::Finished, failure: None };
            let files = Some(thalweg_scheduler_schedules::schedules::WrittenFiles::of_decision(holds));
            self.propose(Command::EndJob { job, end, at: now, ended_max: self.ended_max, files });
        }
    }

    /// Returns the directory of a checkpoint in progress, if it is a savepoint.
    pub fn savepoint_folder(&self, job: JobId, checkpoint: CheckpointId) -> Option<String> {
        self.masters.get(&job)?.savepoint_folder(checkpoint)
    }

    /// Validates a savepoint request and returns the command that records it.
    pub fn savepoint_command(&self, job: JobId, request: SavepointRequest) -> Result<Command, Error> {
        self.streaming_master(job)?;
        Ok(Command::RequestSavepoint { job, request })
    }

    /// Returns the status of the savepoint request with this trigger id.
    pub fn savepoint_status(&self, job: JobId, trigger: &str) -> Result<SavepointStatus, Error> {
        let running = self.masters.get(&job).and_then(|master| master.savepoint_status(trigger));
        let archived = self.archive.get(&job).and_then(|archived| archived.savepoints.get(trigger).cloned());
        let record = self.state.job(job).ok_or(Error::UnknownJob(job))?;
        // A request that a previous leader handled is only in the replicated state.
        let recovered = record.savepoints.get(trigger).map(|savepoint| match &savepoint.outcome {
            None => SavepointStatus::InProgress,
            Some(Ok(folder)) => SavepointStatus::Completed(folder.clone()),
            Some(Err(why)) => SavepointStatus::Failed(why.clone()),
        });
        let known = running.or(archived).or(recovered);
        known.ok_or_else(|| Error::UnknownTrigger { job, trigger: trigger.to_owned() })
    }

    fn propose(&mut self, command: Command) {
        self.proposals.push(command);
    }

    /// Applies a command that the quorum committed in `term`. Only the leader acts on its effects.
    pub fn apply(&mut self, command: Command, term: Term, now: Timestamp) -> Result<(), Refusal> {
        for effect in self.state.apply(command, term)? {
            match &effect {
                quorum::Effect::CommitCheckpoint(job, checkpoint, _) => {
                    self.manifests.completed(*job, *checkpoint);
                }
                quorum::Effect::Ended(_) => self.remove_late_manifests(),
                _ => {}
            }
            match effect {
                // The term check skips this member's old `Lead` entries, which are replayed when it restarts.
                quorum::Effect::Led(member) if member == self.member && self.elected == Some(term) => {
                    self.become_leader(now);
                }
                quorum::Effect::Led(_) => self.step_down(),
                quorum::Effect::Forgotten(job) => {
                    self.archive.remove(&job);
                    self.plans.remove(&job);
                    self.effects.push(Effect::Forgotten(job));
                }
                effect if self.leads() => self.execute_quorum_effect(effect, now),
                // Followers ignore all other effects.
                _ => {}
            }
        }
        self.grant_slots(now);
        Ok(())
    }

    /// Deletes manifests that this member wrote too late for a job that has ended. Followers do this too.
    fn remove_late_manifests(&mut self) {
        let orphans = self.manifests.take_orphans(&self.state);
        self.effects.extend(orphans.into_iter().map(|(job, folder)| Effect::RemoveCheckpoints(job, folder)));
    }

    fn execute_quorum_effect(&mut self, effect: quorum::Effect, now: Timestamp) {
        match effect {
            quorum::Effect::Expect(queries) => {
                self.effects.extend(queries.into_iter().map(Effect::ExpectResult));
            }
            quorum::Effect::Run(graph) => self.run(graph, now),
            quorum::Effect::Cancel(job) if self.masters.contains_key(&job) => {
                self.dispatch_event(job, Event::Cancel, now);
            }
            quorum::Effect::Cancel(job) => {
                self.end(job, JobEnd { status: JobStatus::Canceled, failure: None }, now);
            }
            quorum::Effect::Restarted(job, generation) => {
                self.dispatch_event(job, Event::RestartNoted(generation), now);
            }
            quorum::Effect::Rescale(graph, generation) => {
                let job = graph.job;
                let stored = self.stored_graph(job);
                self.plans.remove(&job);
                self.dispatch_event(job, Event::Rescaled { graph, stored, generation }, now);
            }
            quorum::Effect::EndDecided(job) => self.dispatch_event(job, Event::EndDecided, now),
            quorum::Effect::TakeSavepoint(job, request) => {
                self.dispatch_event(job, Event::Savepoint(request), now)
            }
            quorum::Effect::CleanUpCommit(job, sinks) => self.effects.push(Effect::CleanUpCommit(job, sinks)),
            quorum::Effect::Commit { job, sinks, is_repeated } => {
                self.effects.push(Effect::Commit { job, sinks, is_repeated });
            }
            quorum::Effect::CommitCheckpoint(job, checkpoint, sinks) => {
                self.effects.push(Effect::CommitCheckpoint(job, checkpoint, sinks));
            }
            quorum::Effect::RollBackOutput(job, damaged) => {
                self.effects.push(Effect::RollBackOutput(job, damaged));
            }
            quorum::Effect::Ended(job) => self.ended(job),
            quorum::Effect::LookAtSchedule(schedule, reach) => self.look_at_schedule(&schedule, reach),
            quorum::Effect::DropGraph(job, stored) => self.effects.push(Effect::DropGraph(job, stored)),
            quorum::Effect::RulesChanged => self.update_queues(now),
            quorum::Effect::Fleet(effect) => self.execute_fleet_effect(effect, now),
            quorum::Effect::Led(_) | quorum::Effect::Forgotten(_) => {}
        }
    }

    fn run(&mut self, graph: Arc<JobGraph>, now: Timestamp) {
        let job = graph.job;
        // The job is from a backup. The old cluster may have planned it too, and staged output under its id.
        if self.state.job(job).is_some_and(|record| record.generation > 0) {
            self.take_over(job, now);
            if !self.is_reconciling() {
                self.dispatch_event(job, Event::Reconciled, now);
            }
            return;
        }
        let Some(settings) = self.settings_of(&graph, now) else { return };
        tracing::info!(%job, name = graph.name, tasks = graph.task_count(), "job is planned");
        self.expect_rows(&graph);
        self.start_autoscaler(&graph);
        self.resources.introduce(job, settings.class.clone());
        self.undo_logs.job_submitted(job);
        let master = JobMaster::new(graph, JobEpoch::default(), settings, now);
        self.masters.insert(job, master.with_stored(self.stored_graph(job)));
        self.await_backup(job);
        self.dispatch_event(job, Event::Start, now);
    }

    /// Returns the job's entry in the graph store, if its graph is too large for the replicated state.
    fn stored_graph(&self, job: JobId) -> Option<StoredGraph> {
        self.state.job(job)?.stored
    }

    /// Parses the job's options, and fails the job if they are invalid. They were validated at submission,
    /// but a leader of another build may reject them.
    fn settings_of(&mut self, graph: &JobGraph, now: Timestamp) -> Option<job_master::Settings> {
        match job_master::Settings::read(&graph.options) {
            Ok(settings) => Some(self.with_queue_settings(graph, settings)),
            Err(error) => {
                let failure = Some(Failure::new(FailureKind::PlanRejected, error.to_string()));
                self.end(graph.job, JobEnd { status: JobStatus::Failed, failure }, now);
                None
            }
        }
    }

    fn expect_rows(&mut self, graph: &JobGraph) {
        if graph.has_live_result() {
            self.effects.push(Effect::ExpectLiveResult(graph.job));
        } else if graph.result_columns.is_some() {
            self.effects.push(Effect::ExpectResult(graph.job));
        }
    }

    /// Releases the job's slots and proposes `EndJob`. `ended` runs when that command is applied.
    fn end(&mut self, job: JobId, end: JobEnd, now: Timestamp) {
        self.resources.forget_job(job);
        self.propose(Command::EndJob { job, end, at: now, ended_max: self.ended_max, files: None });
    }

    /// Archives a job and drops its master, after the quorum has recorded the job's end.
    fn ended(&mut self, job: JobId) {
        // The job may have requested slots since its end was proposed.
        self.resources.forget_job(job);
        let plan = self.plan(job);
        if let Some(mut details) = self.details(job) {
            details.plan = plan.unwrap_or_default();
            let execution = self.masters.get(&job).map(JobMaster::execution);
            let subtasks = execution.map(ExecutionGraph::all_subtask_details).unwrap_or_default();
            let savepoints = self.masters.get(&job).map(JobMaster::savepoint_statuses).unwrap_or_default();
            let ended = Arc::new(EndedJob { details: Arc::new(details), subtasks, savepoints });
            if let Some(execution @ ExecutionGraph { graph, .. }) = execution
                && ended.details.summary.status == JobStatus::Finished
                && profile::is_enabled(&graph.options)
            {
                self.effects.push(Effect::PublishProfiles(
                    graph.clone(),
                    ended.clone(),
                    execution.adaptations(),
                ));
            }
            self.archive.insert(job, ended.clone());
            self.effects.push(Effect::Archive(ended));
        }
        self.bound_failed_checkpoints(job);
        self.plans.remove(&job);
        self.masters.remove(&job);
        self.undo_logs.job_ended(job);
        self.autoscalers.by_job.remove(&job);
        self.timers.set(job, None);
        let record = self.state.job(job).and_then(|record| record.end.clone());
        self.effects.extend(record.map(|(end, _)| Effect::Ended(job, end)));
    }

    /// If the job has failed and keeps its checkpoints by default, deletes those that it displaces.
    fn bound_failed_checkpoints(&mut self, job: JobId) {
        let record = self.state.job(job).filter(|record| record.status() == JobStatus::Failed);
        let folder = self.masters.get(&job).and_then(JobMaster::checkpoints_kept_by_default);
        let (Some(record), Some(folder)) = (record, folder) else { return };
        // One user's failures must not displace another's checkpoints.
        let name = format!("{}/{}", self.acting_user(job).flatten().unwrap_or_default(), record.name);
        let is_needed = |older| self.masters.values().any(|master| master.restores_from(older));
        for (older, folder) in self.failed_checkpoints.add(&name, job, folder.to_owned(), is_needed) {
            tracing::info!(job = %older, folder, "deleting a checkpoint: later jobs of its name failed too");
            self.effects.push(Effect::RemoveCheckpoints(older, folder));
        }
    }

    fn execute_resource_actions(&mut self, actions: Vec<resource_manager::Action>, now: Timestamp) {
        use resource_manager::Action;
        for action in actions {
            match action {
                Action::Grant { job, region, slots } => {
                    self.containers_used(&slots, now);
                    self.slots_granted(job, region, slots, now);
                }
                Action::TimedOut { job, region, shortfall } => {
                    let reason = self.resources.explain(job, &shortfall);
                    self.dispatch_event(job, Event::SlotsRefused { region, reason }, now);
                }
                Action::Preempt { job, slots } => self.dispatch_event(job, Event::Preempted(slots), now),
                Action::Heartbeat(worker) => self.send(&worker, ToWorker::Heartbeat),
                Action::Lost { worker, reason } => self.worker_lost(worker, reason, now),
            }
        }
    }

    /// Grants slot requests until no more can be satisfied.
    fn grant_slots(&mut self, now: Timestamp) {
        if self.is_reconciling() {
            // It is not known yet which slots the running jobs occupy.
            return;
        }
        loop {
            let mut actions = Vec::new();
            self.resources.grant_at(now, &mut actions);
            if actions.is_empty() {
                return;
            }
            self.execute_resource_actions(actions, now);
        }
    }

    /// Returns the time between two heartbeats of a worker.
    pub(super) fn heartbeat_interval(&self) -> Duration {
        self.settings.heartbeat_interval
    }

    /// Returns the number of jobs that are waiting or running.
    pub fn open_jobs(&self) -> usize {
        self.state.open_jobs()
    }

    /// Returns the number of slots on all registered workers.
    pub fn slots_total(&self) -> u32 {
        self.resources.slots().0
    }

    /// Returns the earlier submission that used this idempotency key, if any.
    pub fn used_key(&self, key: &str, now: Timestamp) -> Option<&KeyRecord> {
        self.state.key(key, now)
    }

    /// Returns the job's current status, or `None` if the job is unknown.
    pub fn job_status(&self, job: JobId) -> Option<JobStatus> {
        let record = self.state.job(job)?;
        let master = self.masters.get(&job).filter(|_| record.end.is_none());
        Some(master.map_or(record.status(), |master| master.status().0))
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod container_tests;
