//! A stand-in for the worker's `TaskTable`, with the methods that the real `leader_link` calls.
//!
//! The bookkeeping of attempts is the real `worker/src/attempts.rs`. The tasks themselves are simulated.

use std::sync::Arc;

use parking_lot::Mutex;
use thalweg_graph::{
    Attempt, CheckpointId, JobId, TaskDescriptor, TaskMetrics, TaskReport, Term, WorkerId,
    checkpoint::Barrier, exchange::ResultPartitionId,
};
use thalweg_rpc::{JobLog, RunningTask, TaskUpdate, ToLeader};
use tokio::sync::mpsc;

use crate::{
    attempts::{Attempts, Task as _},
    event::Event,
    hosts,
    leader::Leader,
    network::SimNetwork,
    task::{Command, End, Environment, SimTask},
    world::World,
};

/// The tasks of one simulated worker.
pub struct TaskTable {
    world: World,
    worker: WorkerId,
    network: Arc<SimNetwork>,
    pub(crate) leader: Arc<Leader>,
    attempts: Mutex<Attempts<SimTask>>,
    session: Mutex<Session>,
}

/// The member that the worker is connected to, and the leader and term last recorded in the trace.
#[derive(Default)]
struct Session {
    member: u64,
    recorded: Option<(u64, Term)>,
}

impl TaskTable {
    /// Creates an empty task table.
    pub fn new(world: World, worker: WorkerId, network: Arc<SimNetwork>) -> Self {
        let (leader, attempts, session) = Default::default();
        Self { world, worker, network, leader, attempts, session }
    }

    /// Returns whether commands of `term` are accepted, and records an event if the leader or term is new.
    pub fn admits(&self, term: Term) -> bool {
        let admitted = self.attempts.lock().admits(term);
        let session = &mut *self.session.lock();
        let now = Some((session.member, term));
        if admitted && session.recorded != now {
            session.recorded = now;
            self.world.record(Event::Follows { worker: self.worker.clone(), member: session.member, term });
        }
        admitted
    }

    /// Attaches a new session. Returns updates for the `registered` tasks that have ended in the meantime.
    pub fn connect(&self, leader: mpsc::Sender<ToLeader>, registered: &[RunningTask]) -> Vec<ToLeader> {
        self.leader.connect(leader);
        self.attempts.lock().ended_since(registered)
    }

    /// Detaches the session. Tasks keep running.
    pub fn disconnect(&self) {
        self.leader.disconnect();
    }

    /// Returns the final states of ended tasks, for a registration.
    pub fn ended_tasks(&self) -> Vec<(Attempt, TaskUpdate)> {
        self.attempts.lock().ended_tasks()
    }

    /// Returns the running tasks, for a registration. A session is starting, so this also notes which member
    /// was dialled.
    pub fn running_tasks(&self) -> Vec<RunningTask> {
        self.session.lock().member = hosts::member_at(&self.network.dialled());
        let tasks = self.attempts.lock().running_tasks();
        let running = tasks.iter().map(|task| task.attempt).collect();
        self.world.record(Event::Registers { worker: self.worker.clone(), running });
        tasks
    }

    /// Returns the finished blocking partitions on this worker.
    pub fn partitions(&self) -> Vec<ResultPartitionId> {
        let own = |(owner, id): &(WorkerId, ResultPartitionId)| (*owner == self.worker).then_some(*id);
        self.world.partitions(|all| all.iter().filter_map(own).collect())
    }

    /// Starts a task, unless it is a duplicate or stale, or there is no session.
    pub fn deploy(self: &Arc<Self>, descriptor: Arc<TaskDescriptor>) {
        if self.leader.session().is_none() {
            return;
        }
        let TaskDescriptor { attempt, epoch, slot, .. } = *descriptor;
        let is_batch = descriptor.fragment.mode == thalweg_graph::RuntimeMode::Batch;
        let Some(task) = self.attempts.lock().take(descriptor, SimTask::new) else { return };
        self.world.record(Event::TaskStarted { worker: self.worker.clone(), attempt, epoch, slot, is_batch });
        tokio::spawn(Arc::clone(self).run(task));
    }

    async fn run(self: Arc<Self>, task: Arc<SimTask>) {
        let attempt = task.descriptor().attempt;
        let environment = Environment {
            world: self.world.clone(),
            worker: self.worker.clone(),
            leader: Arc::clone(&self.leader),
            random: self.world.generator(&format!("{attempt} on {}", self.worker)),
        };
        let begun = async {
            self.attempts.lock().begun(attempt);
            self.leader.send(ToLeader::Task { attempt, update: TaskUpdate::Running }).await;
        };
        let metrics = TaskMetrics::default();
        let (how, update) = match task.run(environment, begun).await {
            End::Finished(committables, last) => {
                let exchanges = task.exchanges(&mut self.world.generator(&format!("sizes of {attempt}")));
                ("finished", TaskUpdate::Finished { metrics, committables, last, exchanges })
            }
            End::Failed(failure) => {
                let failure = failure.of(attempt, self.worker.clone());
                ("failed", TaskUpdate::Failed { failure, metrics })
            }
            End::Canceled => ("cancelled", TaskUpdate::Canceled),
        };
        self.world.record(Event::TaskEnded { worker: self.worker.clone(), attempt, how });
        if self.attempts.lock().ended(task.descriptor(), &update) {
            self.leader.send(ToLeader::Task { attempt, update }).await;
        }
    }

    /// Cancels an attempt. Returns the reply to send at once if the attempt is unknown.
    pub fn cancel(&self, attempt: Attempt) -> Option<ToLeader> {
        self.attempts.lock().cancel(attempt)
    }

    /// Injects a barrier into the given source tasks.
    pub fn checkpoint(&self, attempts: &[Attempt], barrier: &Barrier) {
        let running = self.attempts.lock().running(attempts);
        running.iter().for_each(|task| task.command(Command::Barrier(barrier.clone())));
    }

    /// Notifies the given tasks that a checkpoint is complete.
    pub fn checkpoint_completed(&self, attempts: &[Attempt], checkpoint: CheckpointId) {
        if let Some(Attempt { job, .. }) = attempts.first() {
            self.world.record(Event::Completed { worker: self.worker.clone(), job: *job, checkpoint });
        }
        let running = self.attempts.lock().running(attempts);
        running.iter().for_each(|task| task.command(Command::Completed(checkpoint)));
    }

    /// Does nothing: simulated sources do not use watermark alignment.
    pub fn align_source(&self, _: Attempt, _: i64) {}

    /// Does nothing: simulated sources poll no table.
    pub fn share_watermark(&self, _: Attempt, _: Option<i64>, _: Option<i64>) {}

    /// Does nothing: simulated tasks have no live results.
    pub fn result_taken(&self, _: Attempt, _: u32) {}

    /// Simulated tasks have no Hadoop user.
    pub fn impersonate(&self) {}

    /// Is called only under a backup's lease.
    pub fn cancel_writers(&self) {
        unreachable!("simulated clusters have no online backup");
    }

    /// Drops the given blocking partitions.
    pub fn release(&self, partitions: &[ResultPartitionId]) {
        self.world.partitions(|all| {
            all.retain(|(owner, id)| *owner != self.worker || !partitions.contains(id));
        });
    }

    /// Returns no lines: simulated workers keep no log.
    pub fn log_about(&self, _: JobId) -> JobLog {
        JobLog::default()
    }

    /// Does nothing: simulated tasks write no files.
    pub fn remove_leftovers(&self, _: JobId) {}

    /// Cancels a job's tasks and drops its partitions.
    pub fn forget(&self, job: JobId) {
        self.attempts.lock().forget(job);
        self.world
            .partitions(|all| all.retain(|(owner, id)| *owner != self.worker || id.producer.job != job));
    }

    /// Returns an empty heartbeat report for each running task.
    pub fn reports(&self) -> Vec<TaskReport> {
        let report = |task: &Arc<SimTask>| TaskReport {
            attempt: task.descriptor().attempt,
            metrics: TaskMetrics::default(),
            splits: Vec::new(),
            awaited_job: None,
        };
        self.attempts.lock().all_running().iter().map(report).collect()
    }

    /// Returns 0: simulated tasks reserve no memory.
    pub fn memory_used_bytes(&self) -> u64 {
        0
    }
}
