//! Tests of the job master on batch jobs. This file has their harness of fake workers.

mod rows;
mod scheduling;
mod sharing;
mod failover;
mod ending;
mod adaptive;
mod random_events;

use std::collections::BTreeMap;

use thalweg_graph::{
    FailureKind, TaskDescriptor,
    exchange::{ExchangeKind::*, ResultPartitionId},
    table::{Committable, SinkOutput},
    task::Written,
};
use thalweg_rpc::RunningTask;
use thalweg_scheduler_core::testing::graph;

use super::*;
use crate::resource_manager::GrantedSlot;

/// A job master with unlimited slots, and workers that the test controls.
struct World {
    master: JobMaster,
    now: Timestamp,
    slots_made: u64,
    /// The slots that the job holds, with their workers.
    slots: BTreeMap<AllocationId, WorkerId>,
    /// Deployed attempts that have not reported their end.
    running: BTreeMap<Attempt, (WorkerId, Arc<TaskDescriptor>)>,
    /// Running attempts that the master has cancelled.
    canceling: BTreeSet<Attempt>,
    /// The attempts that have reported their end, which their workers tell each new leader.
    ended: BTreeMap<Attempt, (WorkerId, TaskUpdate)>,
    /// The rows of each subpartition that was ever written.
    partitions: BTreeMap<ResultPartitionId, Vec<Vec<rows::Row>>>,
    /// The rows of each finished attempt, by its name.
    written: BTreeMap<String, Vec<rows::Row>>,
    /// The latest generation that the master has asked the quorum to record.
    generation: u32,
    /// Whether the quorum's answers to that are held back.
    is_quorum_slow: bool,
    /// Every attempt ever deployed.
    deployed: Vec<Attempt>,
    /// The producer attempts that each attempt was deployed to read.
    read: BTreeMap<Attempt, Vec<Attempt>>,
    requests: BTreeMap<RegionId, usize>,
    released: Vec<ResultPartitionId>,
    commits: Vec<Vec<SinkOutput>>,
    aborts: usize,
    aborting: bool,
    committing: bool,
    end: Option<(JobStatus, Option<Failure>)>,
    workers: u64,
}

impl World {
    fn start(mut graph: JobGraph, workers: u64) -> World {
        graph.validate().unwrap();
        break_cycles(&mut graph);
        let settings = Settings::read(&graph.options).unwrap();
        let master = JobMaster::new(Arc::new(graph), JobEpoch(0), settings, Timestamp(0));
        let mut world = World {
            master,
            now: Timestamp(0),
            slots_made: 0,
            slots: BTreeMap::new(),
            running: BTreeMap::new(),
            canceling: BTreeSet::new(),
            ended: BTreeMap::new(),
            partitions: BTreeMap::new(),
            written: BTreeMap::new(),
            generation: 0,
            is_quorum_slow: false,
            deployed: Vec::new(),
            read: BTreeMap::new(),
            requests: BTreeMap::new(),
            released: Vec::new(),
            commits: Vec::new(),
            aborts: 0,
            aborting: false,
            committing: false,
            end: None,
            workers,
        };
        world.send(Event::Start);
        world
    }

    fn send(&mut self, event: Event) {
        let mut decided = Vec::new();
        for action in self.master.handle(event, self.now) {
            assert!(self.end.is_none(), "an action after the end: {action:?}");
            match action {
                Action::NoteRestart { generation, .. } => {
                    self.generation = generation;
                    decided.extend((!self.is_quorum_slow).then_some(Event::RestartNoted(generation)));
                }
                Action::RequestSpareSlots { slow, avoided } => {
                    let mut others = (0..self.workers).map(|number| WorkerId(format!("w{number}")));
                    let Some(worker) = others.find(|worker| !avoided.contains(worker)) else { continue };
                    for slow in slow {
                        decided.push(Event::SpareSlotGranted { slow, slot: self.slot_on(&worker.0) });
                    }
                }
                Action::DecideEnd { .. } => decided.push(Event::EndDecided),
                action => self.act(action),
            }
        }
        decided.into_iter().for_each(|event| self.send(event));
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::RequestSlots { region, preferences, .. } => {
                assert!(self.requests.insert(region, preferences.len()).is_none(), "asked twice");
            }
            Action::CancelRequest(region) => drop(self.requests.remove(&region)),
            Action::ReleaseSlot(id) => assert!(self.slots.remove(&id).is_some(), "a slot given back twice"),
            Action::Deploy { worker, tasks } => {
                for task in tasks {
                    assert!(!self.deployed.contains(&task.attempt), "{} is used twice", task.attempt);
                    self.deployed.push(task.attempt);
                    let producers = task.inputs.iter().flat_map(|gate| gate.producers.iter());
                    self.read.insert(task.attempt, producers.map(|place| place.id.producer).collect());
                    self.running.insert(task.attempt, (worker.clone(), task));
                }
            }
            Action::CancelTask { attempt, .. } => drop(self.canceling.insert(attempt)),
            Action::ReleasePartitions { partitions, .. } => self.released.extend(partitions),
            Action::NoteStart(_)
            | Action::PublishResult(_)
            | Action::DropResult(_)
            | Action::RequestGrowth { .. } => {}
            Action::NoteRestart { .. } | Action::DecideEnd { .. } | Action::RequestSpareSlots { .. } => {
                unreachable!("decided at once")
            }
            Action::AdoptSlot { worker, allocation } => drop(self.slots.insert(allocation, worker)),
            Action::LoadGraph(_) => panic!("the graph is complete"),
            Action::AlignSource { .. } | Action::ShareWatermark { .. } => {
                panic!("a batch has no event time: {action:?}")
            }
            Action::TriggerCheckpoint { .. }
            | Action::NotifyCheckpoint { .. }
            | Action::StoreCheckpoint { .. }
            | Action::CompleteCheckpoint { .. }
            | Action::CommitCheckpoint { .. }
            | Action::RefuseSavepoint { .. }
            | Action::FallBack { .. }
            | Action::Replan
            | Action::RecoverOutput { .. }
            | Action::RemoveCheckpoint { .. }
            | Action::RemoveCheckpoints { .. } => panic!("a batch has no checkpoints: {action:?}"),
            Action::Commit(sinks) => {
                self.committing = true;
                self.commits.push(sinks);
            }
            Action::Abort(_) => {
                self.aborts += 1;
                self.aborting = true;
            }
            Action::Ended { status, failure, .. } => self.end = Some((status, failure)),
        }
    }

    /// Grants all pending slot requests.
    fn grant(&mut self) {
        while !self.requests.is_empty() {
            self.grant_first();
        }
    }

    fn grant_first(&mut self) {
        if let Some((region, width)) = self.requests.pop_first() {
            let on_next_worker = |_| self.slot_on(&format!("w{}", (self.slots_made + 1) % self.workers));
            let slots = (0..width).map(on_next_worker).collect();
            self.send(Event::SlotsGranted { region, slots });
        }
    }

    fn slot_on(&mut self, worker: &str) -> GrantedSlot {
        self.slots_made += 1;
        let (allocation, location) = (AllocationId(self.slots_made), location(worker));
        self.slots.insert(allocation, location.worker.clone());
        GrantedSlot { allocation, location }
    }

    fn set_quorum_slow(&mut self, is_slow: bool) {
        if std::mem::replace(&mut self.is_quorum_slow, is_slow) && !is_slow && self.end.is_none() {
            self.send(Event::RestartNoted(self.generation));
        }
    }

    /// Replaces the master with that of a new leader, with which these workers register. The tasks that run
    /// on the others are lost, but a later leader may hear of those that had ended.
    fn change_leader(&mut self, workers: &[&str]) {
        let (graph, settings) = (self.master.execution.graph.clone(), self.master.settings.clone());
        let recovered = RecoveredJob {
            generation: self.generation,
            restarts: self.master.restarts,
            commit: self.commits.pop(),
            ..Default::default()
        };
        self.master = JobMaster::take_over(graph, JobEpoch(0), settings, recovered, self.now);
        self.running.retain(|_, (worker, _)| workers.contains(&worker.0.as_str()));
        (self.slots, self.requests, self.canceling) = Default::default();
        for location in workers.iter().map(|worker| location(worker)) {
            let running = self.running.values().filter(|(worker, _)| *worker == location.worker);
            let running = running.map(|(_, task)| RunningTask {
                attempt: task.attempt,
                epoch: task.epoch,
                state: TaskState::Running,
                slot: task.slot,
                barrier: None,
                input_version: task.input_version,
            });
            let ended = self.ended.iter().filter(|(_, (worker, _))| *worker == location.worker);
            let ended: Vec<_> = ended.map(|(attempt, (_, update))| (*attempt, update.clone())).collect();
            let is_held = |id: &ResultPartitionId| {
                !self.released.contains(id) && ended.iter().any(|(attempt, _)| *attempt == id.producer)
            };
            let (running, partitions) =
                (running.collect(), self.partitions.keys().copied().filter(is_held).collect());
            self.send(Event::WorkerReturned { location, running, ended, partitions });
        }
        self.send(Event::Reconciled);
    }

    fn attempt(&self, vertex: u32, index: u32) -> Attempt {
        let id = SubtaskId { vertex: VertexId(vertex), index };
        *self.running.keys().filter(|attempt| attempt.subtask == id).max().expect("the subtask runs")
    }

    /// Returns a subtask's latest attempt, even if it has ended.
    fn attempt_of(&self, vertex: u32, index: u32) -> Attempt {
        let id = SubtaskId { vertex: VertexId(vertex), index };
        *self.deployed.iter().filter(|attempt| attempt.subtask == id).max().expect("the subtask ran")
    }

    /// Returns a fingerprint of an attempt's output, built from the attempt numbers of the nondeterministic
    /// tasks that contribute to it. Equal fingerprints mean equal rows.
    fn version(&self, attempt: Attempt) -> String {
        let vertex = &self.master.execution.graph.vertices[attempt.subtask.vertex.index()];
        let own = if vertex.deterministic { 0 } else { attempt.number };
        let read: Vec<_> = self.read[&attempt].iter().map(|producer| self.version(*producer)).collect();
        format!("{own}{read:?}")
    }

    fn update(&mut self, attempt: Attempt, update: TaskUpdate) {
        let (worker, _) = self.running[&attempt].clone();
        if !matches!(update, TaskUpdate::Running) {
            self.running.remove(&attempt);
            self.canceling.remove(&attempt);
            self.ended.insert(attempt, (worker.clone(), update.clone()));
        }
        self.send(Event::Task { worker, attempt, update });
    }

    fn finish(&mut self, attempt: Attempt) {
        let committables = vec![Committable(attempt.to_string().into())];
        let exchanges = self.run_task(&self.running[&attempt].1.clone());
        let metrics =
            TaskMetrics { written: Some(Written { rows: 1, files: 1, bytes: 1 }), ..Default::default() };
        self.update(attempt, TaskUpdate::Finished { metrics, committables, last: None, exchanges });
    }

    fn fail(&mut self, attempt: Attempt, kind: FailureKind, message: &str) {
        let failure = Failure::new(kind, message);
        self.update(attempt, TaskUpdate::Failed { failure, metrics: TaskMetrics::default() });
    }

    fn lose(&mut self, worker: &str) {
        let worker = WorkerId(worker.to_owned());
        let canceling = &mut self.canceling;
        self.running.retain(|attempt, (on, _)| {
            let stays = *on != worker;
            if !stays {
                canceling.remove(attempt);
            }
            stays
        });
        self.slots.retain(|_, on| *on != worker);
        self.send(Event::WorkerLost { worker, reason: "killed".to_owned() });
    }

    /// Advances the clock to the master's deadline, if it has one.
    fn tick(&mut self) {
        if let Some(at) = self.master.deadline() {
            self.now = self.now.max(at);
            self.send(Event::Tick);
        }
    }

    /// Advances the clock until the master has no deadline.
    fn wait(&mut self) {
        while self.master.deadline().is_some() {
            self.tick();
        }
    }

    fn answer_cancels(&mut self) {
        while let Some(attempt) = self.canceling.pop_first() {
            if self.running.contains_key(&attempt) {
                self.update(attempt, TaskUpdate::Canceled);
            }
        }
    }

    fn answer_sinks(&mut self) {
        if std::mem::take(&mut self.committing) {
            self.send(Event::Committed(Ok(())));
        }
        if std::mem::take(&mut self.aborting) {
            self.send(Event::Aborted);
        }
    }

    /// Runs the job to its end without further faults.
    fn run_to_end(&mut self) -> JobStatus {
        self.set_quorum_slow(false);
        for _ in 0..1_000 {
            if let Some((status, _)) = &self.end {
                return *status;
            }
            self.grant();
            self.answer_cancels();
            let running: Vec<_> = self.running.keys().copied().collect();
            running
                .into_iter()
                .filter(|id| !self.canceling.contains(id))
                .collect::<Vec<_>>()
                .into_iter()
                .for_each(|id| {
                    if self.running.contains_key(&id) {
                        self.finish(id);
                    }
                });
            self.answer_sinks();
            if self.running.is_empty() && self.requests.is_empty() {
                self.wait();
            }
        }
        panic!("the job does not end: {:?}", self.master);
    }

    fn running_vertices(&self) -> Vec<u32> {
        let mut vertices: Vec<_> = self.running.keys().map(|attempt| attempt.subtask.vertex.0).collect();
        vertices.dedup();
        vertices
    }
}

fn location(worker: &str) -> Arc<Location> {
    Arc::new(Location { worker: WorkerId(worker.to_owned()), data_address: format!("{worker}:1") })
}

/// Marks these vertices as nondeterministic.
fn nondeterministic(mut graph: JobGraph, vertices: &[usize]) -> JobGraph {
    vertices.iter().for_each(|vertex| graph.vertices[*vertex].deterministic = false);
    graph
}
