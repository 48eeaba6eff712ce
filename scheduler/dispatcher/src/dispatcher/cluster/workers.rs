//! The leader's side of the worker protocol: registration, incoming messages, worker loss and batched task
//! deployment.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_graph::{Attempt, JobId, TaskReport, WorkerId};
use thalweg_rpc::{Registration, RunningTask, TaskUpdate, ToLeader, ToWorker};
use thalweg_scheduler_core::clock::Timestamp;
use thalweg_scheduler_jobs::{job_master::Event, resource_manager::AllocationId};
use thalweg_scheduler_quorum::quorum::Command;

use super::{Cluster, Effect, SessionId, TASKS_PER_MESSAGE};

impl Cluster {
    /// Welcomes a new or reconnecting worker and reconciles the tasks that it reports.
    pub fn worker_registered(&mut self, session: SessionId, registration: Registration, now: Timestamp) {
        let worker = registration.worker.clone();
        self.effects.push(Effect::Send(
            session,
            ToWorker::Welcome {
                term: self.state.term(),
                heartbeat_interval: self.settings.heartbeat_interval,
                heartbeat_timeout: self.settings.heartbeat_timeout,
                job_managers: self.job_managers.clone(),
            },
        ));
        if self.is_retired(&worker) {
            tracing::info!(%worker, "stopping a worker whose container was given up");
            let stop = ToWorker::Stop { reason: "its container was given up".to_owned() };
            self.effects.extend([Effect::Send(session, stop), Effect::Close(session)]);
            return;
        }
        if let Some(old) = self.sessions.insert(worker.clone(), session) {
            self.effects.push(Effect::Close(old));
        }
        self.deployments.remove(&worker);
        if !self.state.workers().contains(&worker) {
            self.propose(Command::WorkerCame { worker: worker.clone() });
        }
        let mut actions = Vec::new();
        let known = self.resources.register(&registration, now, &mut actions);
        let (running, jobs) = (registration.running.clone(), jobs_of(&registration));
        if known || self.is_reconciling() {
            self.worker_returned(&worker, registration, now);
        }
        self.cancel_orphans(&worker, running, &jobs);
        self.execute_resource_actions(actions, now);
        self.container_registered(&worker, now);
        self.reconciled_with(&worker, now);
        self.grant_slots(now);
    }

    /// Updates the quorum's addresses and sends them to the workers, which use them to find the next leader.
    pub fn set_job_managers(&mut self, addresses: &[String]) {
        if self.job_managers == addresses {
            return;
        }
        self.job_managers = addresses.to_vec();
        for session in self.sessions.values() {
            let message = ToWorker::JobManagers { addresses: addresses.to_vec() };
            self.effects.push(Effect::Send(*session, message));
        }
    }

    /// Passes each job master the tasks and partitions that the worker reports for its job.
    fn worker_returned(&mut self, worker: &WorkerId, registration: Registration, now: Timestamp) {
        let Registration { mut running, mut ended, mut partitions, .. } = registration;
        let Some(location) = self.resources.worker(worker).map(|worker| worker.location.clone()) else {
            return;
        };
        let jobs: Vec<_> = self.masters.keys().copied().collect();
        for job in jobs {
            let event = Event::WorkerReturned {
                location: location.clone(),
                running: running.extract_if(.., |task| task.attempt.job == job).collect(),
                ended: ended.extract_if(.., |(attempt, _)| attempt.job == job).collect(),
                partitions: partitions.extract_if(.., |held| held.producer.job == job).collect(),
            };
            self.dispatch_event(job, event, now);
        }
    }

    /// Cancels tasks that run in slots no job owns. Either the worker was declared lost and the tasks were
    /// restarted elsewhere, or their job has ended. The slots stay occupied until the tasks stop.
    fn cancel_orphans(&mut self, worker: &WorkerId, running: Vec<RunningTask>, jobs: &BTreeSet<JobId>) {
        let term = self.state.term();
        let mut leaving = BTreeMap::new();
        for RunningTask { attempt, slot, .. } in running {
            let (job, slot) = (attempt.job, AllocationId(slot));
            // During reconciliation, the job master decides which of its tasks to keep.
            let is_open = self.masters.contains_key(&job);
            if is_open && (self.is_reconciling() || self.resources.holds(job, worker, slot)) {
                continue;
            }
            leaving.insert(attempt, slot);
            self.send(worker, ToWorker::Cancel { term, attempt });
        }
        self.resources.let_end(worker, leaving);
        for job in jobs {
            match self.masters.get_mut(job) {
                Some(master) => master.note_worker(worker),
                None => self.forget_if_ended(worker, *job),
            }
        }
    }

    /// Tells a worker to clean up a job that ended in its absence, once the job's last task there has
    /// stopped.
    fn forget_if_ended(&mut self, worker: &WorkerId, job: JobId) {
        let is_leaving = self.resources.worker(worker).is_some_and(|worker| worker.runs_out(job));
        if !is_leaving && !self.masters.contains_key(&job) {
            let term = self.state.term();
            self.send(worker, ToWorker::ForgetJob { term, job, abandoned: true });
        }
    }

    fn task_changed(&mut self, worker: &WorkerId, attempt: Attempt, update: TaskUpdate, now: Timestamp) {
        let ends = update != TaskUpdate::Running;
        if ends {
            self.resources.task_ended(worker, attempt);
        }
        if let TaskUpdate::Failed { failure, .. } = &update
            && failure.is_local_disk()
        {
            self.exclude_worker(worker, attempt.job, &failure.message, now);
        }
        if self.masters.contains_key(&attempt.job) {
            self.dispatch_event(attempt.job, Event::Task { worker: worker.clone(), attempt, update }, now);
        } else if ends {
            self.forget_if_ended(worker, attempt.job);
        } else {
            self.send(worker, ToWorker::Cancel { term: self.state.term(), attempt });
        }
    }

    /// Handles a message from a worker. Messages from a replaced session are ignored.
    pub fn worker_said(&mut self, session: SessionId, worker: &WorkerId, message: ToLeader, now: Timestamp) {
        if self.sessions.get(worker) != Some(&session) {
            return;
        }
        let memory = match &message {
            ToLeader::Heartbeat { memory_used_bytes, .. } => Some(*memory_used_bytes),
            _ => None,
        };
        self.resources.heard(worker, memory, now);
        match message {
            ToLeader::Task { attempt, update } => self.task_changed(worker, attempt, update, now),
            ToLeader::Heartbeat { tasks, .. } => self.dispatch_reports(tasks, now),
            ToLeader::Goodbye { reason } => {
                tracing::info!(%worker, reason, "a worker is shutting down");
                let mut actions = Vec::new();
                self.resources.worker_left(worker, &reason, &mut actions, now);
                self.execute_resource_actions(actions, now);
            }
            ToLeader::Draining => self.worker_departs(worker, now),
            ToLeader::Snapshot { attempt, checkpoint, snapshot } => {
                self.dispatch_event(attempt.job, Event::Snapshot { attempt, checkpoint, snapshot }, now);
            }
            ToLeader::PolledWatermark { attempt, highest_ms, polled_ms } => {
                self.dispatch_event(
                    attempt.job,
                    Event::PolledWatermark { attempt, highest_ms, polled_ms },
                    now,
                );
            }
            ToLeader::SourceTime { attempt, group, watermark_ms, max_drift_ms } => {
                let event = Event::SourceTime { attempt, group, watermark_ms, max_drift_ms };
                self.dispatch_event(attempt.job, event, now);
            }
            ToLeader::UndoLog { request, job, sink, operation } => {
                let response = match self.masters.contains_key(&job) {
                    true => self.undo_logs.apply(job, sink, operation),
                    false => Default::default(),
                };
                self.send(worker, ToWorker::UndoLog { request, response });
            }
            // The gateway handles result rows and log lines itself, and a session registers only once.
            ToLeader::ResultChunk { .. }
            | ToLeader::Log { .. }
            | ToLeader::Warnings { .. }
            | ToLeader::RequestToken { .. }
            | ToLeader::Register(_) => {}
        }
        self.grant_slots(now);
    }

    fn dispatch_reports(&mut self, tasks: Vec<TaskReport>, now: Timestamp) {
        let mut by_job = BTreeMap::<JobId, Vec<_>>::new();
        for report in tasks {
            by_job.entry(report.attempt.job).or_default().push(report);
        }
        for (job, tasks) in by_job {
            self.dispatch_event(job, Event::Reports(tasks), now);
        }
    }

    /// Handles a closed connection. The worker counts as lost unless it reconnects within the grace period.
    pub fn session_ended(&mut self, session: SessionId, worker: &WorkerId, now: Timestamp) {
        if self.sessions.get(worker) == Some(&session) {
            self.sessions.remove(worker);
            self.resources.session_ended(worker, now);
        }
    }

    pub(super) fn worker_lost(&mut self, worker: WorkerId, reason: String, now: Timestamp) {
        tracing::info!(%worker, reason, "a worker is gone");
        self.worker_lost_at = now;
        self.propose(Command::WorkerLeft { worker: worker.clone() });
        self.deployments.remove(&worker);
        // If the worker has just registered again, the session is its new one and must stay open.
        if self.resources.worker(&worker).is_none()
            && let Some(session) = self.sessions.remove(&worker)
        {
            self.effects.push(Effect::Close(session));
        }
        let jobs: Vec<_> = self.masters.keys().copied().collect();
        for job in jobs {
            self.dispatch_event(
                job,
                Event::WorkerLost { worker: worker.clone(), reason: reason.clone() },
                now,
            );
        }
    }

    pub(super) fn send(&mut self, worker: &WorkerId, message: ToWorker) {
        self.flush_deployments(worker);
        if let Some(session) = self.sessions.get(worker) {
            self.effects.push(Effect::Send(*session, message));
        }
    }

    /// Sends the worker's buffered deployments. Called before any other message to it, to preserve the order.
    pub(super) fn flush_deployments(&mut self, worker: &WorkerId) {
        let Some(tasks) = self.deployments.remove(worker) else { return };
        let Some(session) = self.sessions.get(worker).copied() else { return };
        let term = self.state.term();
        for tasks in tasks.chunks(TASKS_PER_MESSAGE) {
            self.effects.push(Effect::Send(session, ToWorker::Deploy { term, tasks: tasks.to_vec() }));
        }
    }
}

/// Returns the jobs for which a worker reports a task or a partition.
fn jobs_of(registration: &Registration) -> BTreeSet<JobId> {
    let running = registration.running.iter().map(|task| task.attempt.job);
    let ended = registration.ended.iter().map(|(attempt, _)| attempt.job);
    let held = registration.partitions.iter().map(|partition| partition.producer.job);
    running.chain(ended).chain(held).collect()
}
