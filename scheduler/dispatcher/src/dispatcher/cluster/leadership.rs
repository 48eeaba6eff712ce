//! What a JobManager does when it gains or loses the leadership of its Raft group.
//!
//! A new leader first *reconciles*: it waits for the known workers to register and report their tasks. It
//! grants no slots until then, because it does not know which are free.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use thalweg_graph::{JobEpoch, JobId, JobStatus, Term, WorkerId};
use thalweg_scheduler_core::{
    clock::Timestamp,
    view::{EndedJob, JobEnd},
};
use thalweg_scheduler_jobs::job_master::{Event, JobMaster, RecoveredJob, SavepointRequest};
use thalweg_scheduler_quorum::quorum::{self, Command, JobRecord};
use thalweg_scheduler_schedules::{
    schedules::ChangeScope,
    schedules::{DeliveryQueue, DueQueue},
};

use super::{Cluster, Effect, timers::Timers};
use crate::dispatcher::ScriptRequest;

/// This member's role in the cluster.
#[derive(Debug)]
pub(super) enum Role {
    Follower,
    /// The leader, still waiting for the `missing` workers to register.
    Reconciling {
        missing: BTreeSet<WorkerId>,
        until: Timestamp,
    },
    Leader,
}

/// How long a new leader waits for the known workers. A worker that takes longer counts as lost.
/// The workers' write leases count on this value.
const RECONCILE_TIMEOUT: Duration = Duration::from_secs(10);

/// This long after a job's end, its checkpoint cleanup is assumed to have succeeded or been abandoned.
const CLEANUP_WINDOW: Duration = Duration::from_secs(600);

impl Cluster {
    /// Returns whether this member is the leader, even if it is still reconciling.
    pub fn leads(&self) -> bool {
        !matches!(self.role, Role::Follower)
    }

    pub(crate) fn is_reconciling(&self) -> bool {
        matches!(self.role, Role::Reconciling { .. })
    }

    /// Records the term that this member won, or `None` if it is not the Raft leader. It starts to act as the
    /// leader when its `Lead` command for that term is applied.
    pub fn elected(&mut self, term: Option<Term>) {
        self.elected = term;
    }

    /// Takes over all jobs, scripts and schedules in the replicated state, and starts reconciling.
    pub(super) fn become_leader(&mut self, now: Timestamp) {
        self.step_down();
        self.role =
            Role::Reconciling { missing: self.state.workers().clone(), until: now.after(RECONCILE_TIMEOUT) };
        self.worker_lost_at = now;
        self.update_queues(now);
        self.claim_fleet();
        let ended = self.state.jobs().filter(|(_, record)| record.end.is_some()).map(|(job, _)| job);
        let ended = ended.filter_map(|job| self.ended_job(job)).collect();
        self.effects.push(Effect::Leads(ended));
        self.repeat_checkpoint_cleanup(now);
        let open: Vec<JobId> =
            self.state.jobs().filter(|(_, record)| record.end.is_none()).map(|(job, _)| job).collect();
        for job in open {
            self.take_over(job, now);
            if self.had_waiting_client(job) {
                self.effects.push(Effect::ClientDisconnected(job));
            }
        }
        let scripts: Vec<_> = self.state.scripts().cloned().map(Box::new).collect();
        self.effects.extend(scripts.into_iter().map(Effect::ResumeScript));
        let schedules: Vec<_> = self.state.schedules().iter().map(|(schedule, _)| schedule.clone()).collect();
        schedules.iter().for_each(|schedule| self.look_at_schedule(schedule, ChangeScope::Own));
        self.end_reconciliation_if_due(now);
    }

    /// A query without a script is a gateway's or a program's. A script's client waits for one job at a time.
    fn had_waiting_client(&self, job: JobId) -> bool {
        let Some(record) = self.state.job(job) else { return false };
        let is_attached = record.script.is_none()
            || record.key.as_ref().is_some_and(|key| key.starts_with(ScriptRequest::ATTACHED_KEY_PREFIX));
        is_attached && self.state.runs_only_for_client(job) && self.earlier_open_job(job).is_none()
    }

    /// Repeats the checkpoint cleanup of recently ended jobs, in case the previous leader died during it.
    fn repeat_checkpoint_cleanup(&mut self, now: Timestamp) {
        let is_recent = |end: &(JobEnd, Timestamp)| end.1.after(CLEANUP_WINDOW) > now;
        let ended = self.state.jobs().filter(|(_, record)| record.end.as_ref().is_some_and(is_recent));
        let removals =
            ended.filter_map(|(job, record)| Some(Effect::RemoveCheckpoints(job, record.removable.clone()?)));
        self.effects.extend(removals);
    }

    /// Returns what this member knows about an ended job. It has the full details only if it was the leader
    /// at the time.
    fn ended_job(&self, job: JobId) -> Option<Arc<EndedJob>> {
        if let Some(archived) = self.archive.get(&job) {
            return Some(archived.clone());
        }
        let details = Arc::new(self.details(job)?);
        Some(Arc::new(EndedJob { details, subtasks: Vec::new(), savepoints: BTreeMap::new() }))
    }

    pub(super) fn take_over(&mut self, job: JobId, now: Timestamp) {
        let Some(record) = self.state.job(job) else { return };
        let (recovered, is_query, cancel) =
            (recovered(record, self.state.term()), record.is_query, record.cancel_requested);
        let (stored, fulfilled) = (record.stored, record.fulfilled_order());
        let Some(graph) = record.graph.clone() else {
            if is_query {
                self.effects.push(Effect::ExpectResult(job));
            }
            if cancel {
                self.end(job, JobEnd { status: JobStatus::Canceled, failure: None }, now);
            }
            return;
        };
        let rolling_back = record.rolling_back.clone();
        self.effects.extend(rolling_back.map(|damaged| Effect::RollBackOutput(job, damaged)));
        let Some(settings) = self.settings_of(&graph, now) else { return };
        self.expect_rows(&graph);
        self.start_autoscaler(&graph);
        self.resources.introduce(job, settings.class.clone());
        let master = JobMaster::take_over(graph, JobEpoch::default(), settings, recovered, now);
        self.masters.insert(job, master.with_stored(stored).with_fulfilled(fulfilled));
        self.await_backup(job);
    }

    /// Becomes a follower: drops all leader-only state and closes the worker sessions.
    pub fn step_down(&mut self) {
        self.role = Role::Follower;
        self.leave_fleet();
        self.masters.clear();
        self.undo_logs = Default::default();
        self.autoscalers.by_job.clear();
        self.due_queue = DueQueue::default();
        self.poller.clear();
        self.unfollowed.clear();
        self.delivery_queue = DeliveryQueue::default();
        self.timers = Timers::default();
        self.deployments.clear();
        self.departures = Default::default();
        self.proposals.clear();
        self.resources = self.resources.successor(self.state.term());
        let sessions = std::mem::take(&mut self.sessions);
        self.effects.extend(sessions.into_values().map(Effect::Close));
    }

    /// Clones the replicated state for a Raft snapshot.
    pub fn copy_state(&self) -> quorum::State {
        self.state.clone()
    }

    /// Installs the replicated state from a Raft snapshot. This member must be a follower.
    pub fn replace_state(&mut self, state: quorum::State) {
        self.state = state;
        self.remove_late_manifests();
        let state = &self.state;
        self.archive.retain(|job, _| state.job(*job).is_some());
        self.plans.clear();
    }

    pub(super) fn reconcile_deadline(&self) -> Option<Timestamp> {
        match &self.role {
            Role::Reconciling { until, .. } => Some(*until),
            Role::Follower | Role::Leader => None,
        }
    }

    /// Stops waiting for a worker, which has reported its tasks or lost its container.
    pub(super) fn reconciled_with(&mut self, worker: &WorkerId, now: Timestamp) {
        if let Role::Reconciling { missing, .. } = &mut self.role {
            missing.remove(worker);
            self.end_reconciliation_if_due(now);
        }
    }

    /// Ends reconciliation once all known workers have registered or the timeout has expired.
    pub(super) fn end_reconciliation_if_due(&mut self, now: Timestamp) {
        let Role::Reconciling { missing, until } = &mut self.role else { return };
        if !missing.is_empty() && *until > now {
            return;
        }
        let missing = std::mem::take(missing);
        self.role = Role::Leader;
        for worker in missing {
            tracing::warn!(%worker, "a worker did not register with the new leader in time; restarting its tasks");
            self.worker_lost_at = now;
            self.propose(Command::WorkerLeft { worker });
        }
        for job in self.masters.keys().copied().collect::<Vec<_>>() {
            self.dispatch_event(job, Event::Reconciled, now);
        }
        self.grant_slots(now);
    }
}

/// Appends the term to a savepoint's directory. The previous leader may have started writing to the original
/// one.
fn with_new_directory(request: SavepointRequest, Term(term): Term) -> SavepointRequest {
    let folder = request.folder.map(|folder| format!("{}-{term}", folder.trim_end_matches('/')));
    SavepointRequest { folder, ..request }
}

/// Extracts what a new job master needs from the job's replicated record.
fn recovered(record: &JobRecord, term: Term) -> RecoveredJob {
    RecoveredJob {
        generation: record.generation,
        graph_since: record.graph_since,
        restarts: record.restarts,
        last_restored: record.last_restored.clone(),
        submitted: record.submitted,
        started: record.started,
        checkpoints: record.checkpoints.clone(),
        complete_upto: record.complete_upto,
        restored: record.restored.clone(),
        open_commit: record.open_commits.last_key_value().map(|(id, sinks)| (*id, sinks.clone())),
        rolling_back: record.rolling_back.as_ref().map(|rolling_back| rolling_back.checkpoint),
        commit: record.commit.clone(),
        ending: record.ending.as_ref().map(|end| (end.status, end.failure.clone())),
        cancel_requested: record.cancel_requested,
        savepoints: record
            .open_savepoints()
            .into_iter()
            .map(|request| with_new_directory(request, term))
            .collect(),
    }
}
