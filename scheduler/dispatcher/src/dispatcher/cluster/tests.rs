//! Tests of the whole [`Cluster`] with fake workers.

mod random_faults;
mod scenarios;

use std::collections::{BTreeMap, BTreeSet};

use thalweg_graph::{
    Attempt, EdgeId, FailureKind, Options, RuntimeMode, TaskMetrics, TaskState,
    exchange::{ExchangeKind, ResultPartitionId},
};
use thalweg_rpc::{RunningTask, TaskUpdate, ToLeader};
use thalweg_scheduler_core::testing::{graph, registration};

use super::*;

const SLOTS: u32 = 2;

/// The state of a worker, as far as it shows in the protocol.
#[derive(Default)]
struct FakeWorker {
    session: Option<SessionId>,
    running: BTreeMap<Attempt, Arc<TaskDescriptor>>,
    canceling: BTreeSet<Attempt>,
    ended: BTreeMap<Attempt, TaskUpdate>,
    partitions: BTreeSet<ResultPartitionId>,
}

struct World {
    cluster: Cluster,
    term: u64,
    /// While set, proposals queue up and are not applied.
    quorum_stalled: bool,
    undecided: Vec<Command>,
    now: Timestamp,
    workers: BTreeMap<String, FakeWorker>,
    sessions: u64,
    deployed: BTreeSet<Attempt>,
    commits: Vec<JobId>,
    aborts: Vec<JobId>,
    ended: BTreeMap<JobId, JobStatus>,
    committed: BTreeSet<JobId>,
}

impl World {
    fn new() -> World {
        let settings = WorkerSettings {
            heartbeat_interval: std::time::Duration::from_secs(2),
            heartbeat_timeout: std::time::Duration::from_secs(10),
            session_grace: std::time::Duration::from_millis(50),
            queues: Default::default(),
        };
        let mut world = World {
            cluster: Cluster::new(settings, 0, 100),
            term: 0,
            quorum_stalled: false,
            undecided: Vec::new(),
            now: Timestamp(0),
            workers: BTreeMap::new(),
            sessions: 0,
            deployed: BTreeSet::new(),
            commits: Vec::new(),
            aborts: Vec::new(),
            ended: BTreeMap::new(),
            committed: BTreeSet::new(),
        };
        world.elect();
        world
    }

    /// Fails over to a new leader. Proposals that were not applied are lost, and all sessions break.
    fn elect(&mut self) {
        let mut next = Cluster::new(self.cluster.settings.clone(), self.term + 1, 100);
        next.replace_state(self.cluster.copy_state());
        self.cluster = next;
        self.term += 1;
        self.undecided.clear();
        self.commits.clear();
        self.aborts.clear();
        self.workers.values_mut().for_each(|worker| worker.session = None);
        self.cluster.elected(Some(Term(self.term)));
        self.decide(Command::Lead { member: self.term }).unwrap();
    }

    fn decide(&mut self, command: Command) -> Result<(), Refusal> {
        self.decide_all();
        let decided = self.cluster.apply(command, Term(self.term), self.now);
        self.settle();
        decided
    }

    fn decide_all(&mut self) {
        loop {
            self.undecided.extend(self.cluster.take_proposals());
            if self.undecided.is_empty() {
                return;
            }
            for command in std::mem::take(&mut self.undecided) {
                // Commands for a job that has ended are rejected, which is expected.
                let _ = self.cluster.apply(command, Term(self.term), self.now);
            }
        }
    }

    fn submit(&mut self, graph: JobGraph) {
        let command = self.cluster.submission(graph, self.now).unwrap();
        self.decide(command).unwrap();
    }

    fn settle(&mut self) {
        if self.quorum_stalled {
            self.undecided.extend(self.cluster.take_proposals());
        } else {
            self.decide_all();
        }
        for effect in self.cluster.take_effects() {
            match effect {
                Effect::Send(session, message) => self.deliver(session, message),
                Effect::Commit { job, .. } | Effect::CleanUpCommit(job, _) => self.commits.push(job),
                Effect::Abort(job, _) => self.aborts.push(job),
                Effect::Ended(job, end) => {
                    assert!(end.status.is_terminal());
                    assert!(self.ended.insert(job, end.status).is_none(), "{job} ended twice");
                    assert!(
                        !self.committed.contains(&job) || end.status == JobStatus::Finished,
                        "committed and yet {}",
                        end.status
                    );
                }
                Effect::Close(session) => {
                    let worker = self.workers.values_mut().find(|worker| worker.session == Some(session));
                    worker.into_iter().for_each(|worker| worker.session = None);
                }
                _ => {}
            }
        }
        let (total, free) = self.cluster.resources.slots();
        assert!(free <= total);
        for (name, worker) in &self.workers {
            // A worker that the leader has lost, or not reconciled yet, may run the tasks of preempted slots.
            let known =
                self.cluster.resources.worker(&WorkerId(name.to_string())).filter(|it| it.leaving.is_empty());
            let preempted = known.filter(|_| !self.cluster.is_reconciling()).map_or(SLOTS, |it| it.demoted);
            let slots: BTreeSet<u64> = worker.running.values().map(|task| task.slot).collect();
            assert!(
                slots.len() <= (SLOTS + preempted.min(SLOTS)) as usize,
                "`{name}` runs tasks in the slots {slots:?}"
            );
        }
    }

    fn deliver(&mut self, session: SessionId, message: ToWorker) {
        let Some(worker) = self.workers.values_mut().find(|worker| worker.session == Some(session)) else {
            return;
        };
        match message {
            ToWorker::Deploy { tasks, term } => {
                assert_eq!(term, Term(self.term));
                for task in tasks {
                    assert!(self.deployed.insert(task.attempt), "{} is deployed twice", task.attempt);
                    worker.running.insert(task.attempt, task);
                }
            }
            ToWorker::Cancel { attempt, .. } => drop(worker.canceling.insert(attempt)),
            ToWorker::ForgetJob { job, .. } => {
                worker.running.retain(|attempt, _| attempt.job != job);
                worker.canceling.retain(|attempt| attempt.job != job);
                worker.ended.retain(|attempt, _| attempt.job != job);
                worker.partitions.retain(|partition| partition.producer.job != job);
            }
            _ => {}
        }
    }

    fn register(&mut self, name: &str) {
        self.sessions += 1;
        let session = SessionId(self.sessions);
        let worker = self.workers.entry(name.to_owned()).or_default();
        worker.session = Some(session);
        let mut registration = registration(name, SLOTS);
        let task = |task: &Arc<TaskDescriptor>| RunningTask {
            attempt: task.attempt,
            epoch: task.epoch,
            state: TaskState::Running,
            slot: task.slot,
            barrier: None,
            input_version: task.input_version,
        };
        registration.running = worker.running.values().map(task).collect();
        registration.ended = worker.ended.iter().map(|(attempt, end)| (*attempt, end.clone())).collect();
        registration.partitions = worker.partitions.iter().copied().collect();
        worker.canceling.clear();
        self.cluster.worker_registered(session, registration, self.now);
        self.settle();
    }

    /// Breaks the worker's connection. If `killed`, the worker also loses its tasks and partitions.
    fn disconnect(&mut self, name: &str, killed: bool) {
        let Some(worker) = self.workers.get_mut(name) else { return };
        let session = worker.session.take();
        if killed {
            self.workers.remove(name);
        }
        if let Some(session) = session {
            self.cluster.session_ended(session, &WorkerId(name.to_owned()), self.now);
            self.settle();
        }
    }

    fn send(&mut self, name: &str, message: ToLeader) {
        let Some(session) = self.workers.get(name).and_then(|worker| worker.session) else { return };
        self.cluster.worker_said(session, &WorkerId(name.to_owned()), message, self.now);
        self.settle();
    }

    fn update(&mut self, name: &str, attempt: Attempt, update: TaskUpdate) {
        let worker = self.workers.get_mut(name).expect("the worker lives");
        if worker.session.is_none() {
            return;
        }
        if let Some(task) = worker.running.remove(&attempt)
            && matches!(update, TaskUpdate::Finished { .. })
        {
            let kept = task.outputs.iter().filter(|output| output.kind == ExchangeKind::Blocking);
            worker.partitions.extend(kept.map(|output| output.id));
        }
        worker.canceling.remove(&attempt);
        if update != TaskUpdate::Running {
            worker.ended.insert(attempt, update.clone());
        }
        self.send(name, ToLeader::Task { attempt, update });
    }

    fn nth_running(&self, n: usize) -> Option<(String, Attempt)> {
        let all: Vec<_> = self
            .workers
            .iter()
            .flat_map(|(name, worker)| worker.running.keys().map(|attempt| (name.clone(), *attempt)))
            .collect();
        (!all.is_empty()).then(|| all[n % all.len()].clone())
    }

    fn advance(&mut self, ms: u64) {
        self.now = Timestamp(self.now.0 + ms);
        for name in self.workers.keys().cloned().collect::<Vec<_>>() {
            self.send(&name, ToLeader::Heartbeat { tasks: Vec::new(), memory_used_bytes: 0 });
        }
        self.cluster.tick(self.now);
        self.settle();
    }

    fn answer_sinks(&mut self) {
        for job in std::mem::take(&mut self.commits) {
            self.committed.insert(job);
            self.cluster.committed(job, Ok(()), self.now);
            self.settle();
        }
        for job in std::mem::take(&mut self.aborts) {
            self.cluster.aborted(job, self.now);
            self.settle();
        }
    }

    fn answer_cancels(&mut self) {
        for name in self.workers.keys().cloned().collect::<Vec<_>>() {
            for attempt in self.workers[&name].canceling.clone() {
                self.update(&name, attempt, TaskUpdate::Canceled);
            }
        }
    }

    fn finish(&mut self, name: &str, attempt: Attempt) {
        let update = TaskUpdate::Finished {
            metrics: TaskMetrics::default(),
            committables: Vec::new(),
            last: None,
            exchanges: Default::default(),
        };
        self.update(name, attempt, update);
    }

    /// Stops all faults and runs every job to its end.
    fn heal(&mut self, jobs: usize) {
        self.quorum_stalled = false;
        self.settle();
        for name in ["w0", "w1", "w2"] {
            if self.workers.get(name).is_none_or(|worker| worker.session.is_none()) {
                self.register(name);
            }
        }
        self.finish_all(jobs);
    }

    fn finish_all(&mut self, jobs: usize) {
        for _ in 0..2_000 {
            if self.ended.len() == jobs {
                return;
            }
            self.answer_cancels();
            let running: Vec<_> = (0..)
                .map_while(|n| (n < self.running_count()).then(|| self.nth_running(n)))
                .flatten()
                .collect();
            for (name, attempt) in running {
                if self.workers[&name].running.contains_key(&attempt) {
                    self.finish(&name, attempt);
                }
            }
            self.answer_sinks();
            self.advance(1_000);
        }
        panic!("{} of {jobs} jobs have ended: {:?}", self.ended.len(), self.cluster.overview());
    }

    fn running_count(&self) -> usize {
        self.workers.values().map(|worker| worker.running.len()).sum()
    }
}
