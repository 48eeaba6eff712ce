//! Tests of the job master on batch jobs. This file has their harness of fake workers.

mod scheduling;
mod failover;
mod ending;
mod random_events;

use std::collections::BTreeMap;

use thalweg_graph::{
    FailureKind, TaskDescriptor,
    exchange::{ExchangeKind::*, ResultPartitionId},
    table::{Committable, SinkOutput},
};

use super::*;
use crate::testing::graph;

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
                Action::NoteRestart { generation, .. } => decided.push(Event::RestartNoted(generation)),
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
            Action::PublishResult(_) | Action::DropResult(_) => {}
            Action::NoteRestart { .. } | Action::DecideEnd { .. } => unreachable!("decided at once"),
            Action::AdoptSlot { .. } | Action::LoadGraph(_) => panic!("there is no other leader"),
            Action::AlignSource { .. } => panic!("a batch has no event time: {action:?}"),
            Action::TriggerCheckpoint { .. }
            | Action::NotifyCheckpoint { .. }
            | Action::StoreCheckpoint { .. }
            | Action::CompleteCheckpoint { .. }
            | Action::CommitCheckpoint { .. }
            | Action::RefuseSavepoint { .. }
            | Action::FallBack { .. }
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
        while let Some((region, width)) = self.requests.pop_first() {
            let slots: Vec<_> = (0..width)
                .map(|_| {
                    self.slots_made += 1;
                    let name = format!("w{}", self.slots_made % self.workers);
                    let location =
                        Location { worker: WorkerId(name.clone()), data_address: format!("{name}:1") };
                    let allocation = AllocationId(self.slots_made);
                    self.slots.insert(allocation, location.worker.clone());
                    GrantedSlot { allocation, location: Arc::new(location) }
                })
                .collect();
            self.send(Event::SlotsGranted { region, slots });
        }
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
        }
        self.send(Event::Task { worker, attempt, update });
    }

    fn finish(&mut self, attempt: Attempt) {
        let committables = vec![Committable(attempt.to_string().into())];
        self.update(
            attempt,
            TaskUpdate::Finished {
                metrics: TaskMetrics::default(),
                committables,
                last: None,
                exchanges: Default::default(),
            },
        );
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

    /// Advances the clock until the master has no deadline.
    fn wait(&mut self) {
        while let Some(at) = self.master.deadline() {
            self.now = self.now.max(at);
            self.send(Event::Tick);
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

/// Marks these vertices as nondeterministic.
fn nondeterministic(mut graph: JobGraph, vertices: &[usize]) -> JobGraph {
    vertices.iter().for_each(|vertex| graph.vertices[*vertex].deterministic = false);
    graph
}
