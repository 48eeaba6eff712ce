//! A simulated task. It processes no data, but looks to the leader like a real task (`worker/src/task`): it
//! takes time, counts rows, forwards barriers and checkpoints its positions.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use rand::{RngExt as _, rngs::StdRng};
use thalweg_graph::{
    CheckpointId, Failure, FailureKind, RuntimeMode, TaskDescriptor, VertexOutput, WorkerId,
    checkpoint::{AfterBarrier, Barrier, SourceState, StoredPosition, SubtaskSnapshot},
    exchange::{ExchangeKind, ExchangeReport, PartitionSizes},
    table::Committable,
};
use thalweg_rpc::ToLeader;
use tokio::{sync::mpsc, time::Instant};
use tokio_util::sync::CancellationToken;

use crate::{
    attempts::Task,
    leader::Leader,
    rows::{Rows, SHARDS},
    world::{Output, World},
};

/// How often a streaming task advances and polls its producers.
const STEP: Duration = Duration::from_millis(20);
/// How long a consumer waits for a producer that is being deployed.
const PRODUCER_WAIT: Duration = Duration::from_secs(3);
/// The rows in each subpartition of a batch job.
const BATCH_ROWS: u64 = 1_000;
/// How much longer a slow batch task takes. The job master looks for such tasks every second.
const STRAGGLER_MS: u64 = 2_500;
/// The uid of every simulated operator.
const UID: &str = "all";

/// A command for a running task.
#[derive(Debug, Clone)]
pub enum Command {
    /// Take a snapshot and forward the barrier.
    Barrier(Barrier),
    /// This checkpoint is complete.
    Completed(CheckpointId),
}

/// One attempt of a simulated subtask.
pub struct SimTask {
    descriptor: Arc<TaskDescriptor>,
    cancel: CancellationToken,
    commands: mpsc::UnboundedSender<Command>,
    inbox: Mutex<Option<mpsc::UnboundedReceiver<Command>>>,
    barrier: Mutex<Option<CheckpointId>>,
}

impl Task for SimTask {
    fn descriptor(&self) -> &TaskDescriptor {
        &self.descriptor
    }

    fn newest_barrier(&self) -> Option<CheckpointId> {
        *self.barrier.lock()
    }

    fn cancel(&self) {
        self.cancel.cancel();
    }
}

/// The outcome of an attempt.
pub enum End {
    /// Holds the sink's last committables and, for a streaming task, its final snapshot.
    Finished(Vec<Committable>, Option<Box<SubtaskSnapshot>>),
    Failed(Failure),
    Canceled,
}

/// The environment in which a task runs.
pub struct Environment {
    pub world: World,
    pub worker: WorkerId,
    pub leader: Arc<Leader>,
    pub random: StdRng,
}

impl SimTask {
    /// Creates the task without starting it.
    pub fn new(descriptor: Arc<TaskDescriptor>) -> Self {
        let (commands, inbox) = mpsc::unbounded_channel();
        let inbox = Mutex::new(Some(inbox));
        Self { descriptor, cancel: CancellationToken::new(), commands, inbox, barrier: Mutex::new(None) }
    }

    /// Sends a command to the task. A task that has ended ignores it.
    pub fn command(&self, command: Command) {
        let _ = self.commands.send(command);
    }

    /// Runs the task to its end. `begun` is awaited after the simulated startup delay.
    pub async fn run(&self, mut environment: Environment, begun: impl Future<Output = ()>) -> End {
        let starting = Duration::from_millis(environment.random.random_range(1..60));
        let (attempt, world) = (self.descriptor.attempt, environment.world.clone());
        let running = async {
            tokio::time::sleep(starting).await;
            begun.await;
            match self.descriptor.fragment.mode {
                RuntimeMode::Batch => self.batch(&mut environment).await,
                RuntimeMode::Streaming => self.stream(&mut environment).await,
            }
        };
        let end = tokio::select! {
            end = running => end,
            () = self.cancel.cancelled() => End::Canceled,
        };
        world.outputs(|outputs| {
            if let Some(output) = outputs.get_mut(&attempt) {
                match end {
                    End::Finished(..) => output.ended = true,
                    End::Failed(_) | End::Canceled => output.failed = true,
                }
            }
        });
        end
    }

    /// Returns the number in the fragment's `display`: milliseconds of work for a batch task, or rows per
    /// shard for a streaming task.
    fn work_amount(&self) -> u64 {
        let words = self.descriptor.fragment.display.split(' ');
        words.filter_map(|word| word.parse().ok()).next().unwrap_or(1)
    }

    /// Returns the report of a finished task. The sizes vary widely and between attempts, so that two leaders
    /// can come to different assignments.
    pub fn exchanges(&self, random: &mut StdRng) -> ExchangeReport {
        let outputs = self.descriptor.outputs.iter().filter(|output| output.kind == ExchangeKind::Blocking);
        let outputs = outputs.map(|output| PartitionSizes {
            edge: output.id.edge,
            is_forward: false,
            bytes: (0..output.subpartitions).map(|_| 1_u64 << random.random_range(18..28_u32)).collect(),
        });
        ExchangeReport { input_version: self.descriptor.input_version, outputs: outputs.collect() }
    }

    fn is_sink(&self) -> bool {
        matches!(*self.descriptor.output, VertexOutput::Sink(_))
    }

    /// Returns a committable for each shard that has advanced since the last barrier, if this task is a sink.
    fn staged(&self, shards: &[Shard], total: u64) -> Vec<Committable> {
        let attempt = self.descriptor.attempt;
        let grown = shards.iter().filter(|shard| self.is_sink() && shard.staged_from < shard.position);
        let rows = grown.map(|Shard { number: shard, staged_from: from, position: to }| {
            Rows { attempt, shard: *shard, shards: SHARDS, from: *from, to: *to, total }.committable()
        });
        rows.collect()
    }

    async fn batch(&self, environment: &mut Environment) -> End {
        let Environment { world, worker, random, .. } = environment;
        for gate in &self.descriptor.inputs {
            for producer in gate.producers.iter() {
                let exists = world.partitions(|all| all.contains(&(producer.worker.clone(), producer.id)));
                if !exists {
                    let kind = FailureKind::FetchFailed { edge: gate.edge, producer: producer.id.producer };
                    return End::Failed(Failure::new(
                        kind,
                        format!("{} has no such output", producer.worker),
                    ));
                }
            }
        }
        let work_ms = self.work_amount();
        let straggles_ms = if random.random_bool(0.1) { STRAGGLER_MS } else { 0 };
        let took_ms = random.random_range(work_ms / 2..=work_ms * 2) + straggles_ms;
        tokio::time::sleep(Duration::from_millis(took_ms)).await;
        if !world.is_healed() && random.random_bool(0.03) {
            return End::Failed(Failure::new(FailureKind::Io, "a simulated disk did not answer"));
        }
        world.partitions(|all| {
            all.extend(self.descriptor.outputs.iter().map(|output| (worker.clone(), output.id)));
        });
        let (attempt, shards) = (self.descriptor.attempt, self.descriptor.parallelism);
        // A sink writes what it was given to read: each subpartition is a shard.
        let mut committables = Vec::new();
        for range in self.descriptor.inputs.iter().flat_map(|gate| &gate.subpartitions) {
            let [from, to] =
                [range.share, range.share + 1].map(|it| BATCH_ROWS * u64::from(it) / u64::from(range.shares));
            let rows = |shard| Rows { attempt, shard, shards, from, to, total: BATCH_ROWS }.committable();
            committables.extend((range.start..range.end).map(rows));
        }
        End::Finished(committables, None)
    }

    async fn stream(&self, environment: &mut Environment) -> End {
        let attempt = self.descriptor.attempt;
        let total = self.work_amount();
        let mut state = match self.restored(&environment.world) {
            Ok(shards) => StreamState { shards, prepared: BTreeMap::new() },
            Err(failure) => return End::Failed(failure),
        };
        let output =
            Output { worker: environment.worker.clone(), barrier: None, ended: false, failed: false };
        environment.world.outputs(|outputs| outputs.insert(attempt, output));
        let Some(mut commands) = self.inbox.lock().take() else { return End::Canceled };
        // Snapshots are stored in order in the background while processing continues.
        let (storing, to_store) = mpsc::unbounded_channel();
        let storer = tokio::spawn(store(
            to_store,
            Arc::clone(&environment.leader),
            environment.world.generator(&format!("storing of {attempt}")),
        ));
        let began = Instant::now();
        let end = loop {
            tokio::select! {
                biased;
                command = commands.recv() => match command {
                    Some(Command::Barrier(barrier)) => {
                        let ends = barrier.then != AfterBarrier::GoOn;
                        self.checkpoint(barrier, total, &mut state, environment, &storing);
                        if ends {
                            break Ok(());
                        }
                    }
                    Some(Command::Completed(checkpoint)) => {
                        state.prepared = state.prepared.split_off(&CheckpointId(checkpoint.0 + 1));
                    }
                    None => break Ok(()),
                },
                () = tokio::time::sleep(STEP) => {}
            }
            for shard in &mut state.shards {
                shard.position = total.min(shard.position + environment.random.random_range(0..4));
            }
            let producers = match self.producers(environment, began) {
                Ok(producers) => producers,
                Err(failure) => break Err(failure),
            };
            if let Some(barrier) = producers.barrier
                && self.newest_barrier().is_none_or(|newest| newest < barrier.checkpoint)
            {
                self.checkpoint(barrier, total, &mut state, environment, &storing);
            }
            if state.shards.iter().all(|shard| shard.position == total) && producers.ended {
                break Ok(());
            }
        };
        drop(storing);
        if let Err(failure) = end {
            return End::Failed(failure);
        }
        // Pending checkpoint acknowledgements must reach the leader before the task's final state.
        let _ = storer.await;
        let committables = self.staged(&state.shards, total);
        let last = SubtaskSnapshot {
            earlier: state.earlier(),
            finished: [UID.to_owned()].into(),
            ..self.snapshot(&state.shards)
        };
        End::Finished(committables, Some(Box::new(last)))
    }

    /// Returns this subtask's shards at their restored positions, whichever subtasks owned them in the
    /// checkpoint.
    fn restored(&self, world: &World) -> Result<Vec<Shard>, Failure> {
        let TaskDescriptor { attempt, parallelism, checkpoints, .. } = &*self.descriptor;
        let own = (attempt.subtask.index..SHARDS).step_by(*parallelism as usize);
        let shard = |number, position| Shard { number, position, staged_from: position };
        let Some(url) = checkpoints.as_ref().and_then(|folder| folder.restored.as_ref()) else {
            return Ok(own.map(|number| shard(number, 0)).collect());
        };
        let Some(manifest) = world.manifests(|kept| kept.get(url).cloned()) else {
            return Err(Failure::new(FailureKind::StateLost, format!("there is no `{url}`")));
        };
        if world.is_corrupt(&manifest) {
            return Err(Failure::new(FailureKind::StateLost, format!("`{url}` is damaged")));
        }
        let of_vertex = manifest.subtasks.iter().filter(|(id, _)| id.vertex == attempt.subtask.vertex);
        let positions: BTreeMap<u32, u64> = of_vertex
            .flat_map(|(_, snapshot)| snapshot.source.iter().flat_map(|source| &source.positions))
            .filter_map(|StoredPosition { split, position }| {
                Some((split.parse().ok()?, std::str::from_utf8(position).ok()?.parse().ok()?))
            })
            .collect();
        let missing = |number| Failure::new(FailureKind::StateLost, format!("`{url}` has no shard {number}"));
        let found = |number| positions.get(&number).map(|position| shard(number, *position));
        own.map(|number| found(number).ok_or_else(|| missing(number))).collect()
    }

    fn snapshot(&self, shards: &[Shard]) -> SubtaskSnapshot {
        let positions = shards.iter().map(|shard| StoredPosition {
            split: shard.number.to_string(),
            position: Bytes::from(shard.position.to_string()),
        });
        let source = SourceState { uid: UID.to_owned(), positions: positions.collect() };
        SubtaskSnapshot { source: Some(source), ..SubtaskSnapshot::default() }
    }

    /// Takes a snapshot and forwards the barrier.
    fn checkpoint(
        &self,
        barrier: Barrier,
        total: u64,
        state: &mut StreamState,
        environment: &mut Environment,
        storing: &mpsc::UnboundedSender<ToLeader>,
    ) {
        let (attempt, checkpoint) = (self.descriptor.attempt, barrier.checkpoint);
        *self.barrier.lock() = Some(checkpoint);
        let earlier = state.earlier();
        let committables = self.staged(&state.shards, total);
        for shard in &mut state.shards {
            shard.staged_from = shard.position;
        }
        state.prepared.entry(checkpoint).or_default().extend(committables.clone());
        let snapshot = SubtaskSnapshot { committables, earlier, ..self.snapshot(&state.shards) };
        environment.world.outputs(|outputs| {
            if let Some(output) = outputs.get_mut(&attempt) {
                output.barrier = Some(barrier);
            }
        });
        // The send fails only if the task is shutting down.
        let _ = storing.send(ToLeader::Snapshot { attempt, checkpoint, snapshot: Ok(Box::new(snapshot)) });
    }

    /// Returns the combined progress of the task's producers. A source has none, so they count as ended.
    fn producers(&self, environment: &Environment, began: Instant) -> Result<Producers, Failure> {
        let mut all = Producers { barrier: None, ended: true };
        for gate in &self.descriptor.inputs {
            let outputs: Vec<_> = environment.world.outputs(|outputs| {
                let each = gate.producers.iter();
                each.map(|producer| (producer.id.producer, outputs.get(&producer.id.producer).cloned()))
                    .collect()
            });
            for (producer, output) in &outputs {
                let is_late = output.is_none() && began.elapsed() > PRODUCER_WAIT;
                if is_late || output.as_ref().is_some_and(|output| output.failed) {
                    let kind = FailureKind::FetchFailed { edge: gate.edge, producer: *producer };
                    return Err(Failure::new(kind, format!("{producer} cannot be read")));
                }
            }
            let ended = |output: &Option<Output>| output.as_ref().is_some_and(|output| output.ended);
            all.ended = outputs.iter().all(|(_, output)| ended(output));
            let live = outputs.iter().filter(|(_, output)| !ended(output));
            let newest = live.map(|(_, output)| output.as_ref()?.barrier.clone());
            let aligned = newest.collect::<Option<Vec<_>>>().unwrap_or_default();
            let same = aligned.iter().all(|barrier| Some(barrier) == aligned.first());
            all.barrier = aligned.first().filter(|_| same).cloned();
        }
        Ok(all)
    }
}

/// The combined progress of a task's producers.
struct Producers {
    /// The barrier that all unfinished producers have forwarded, if they are aligned.
    barrier: Option<Barrier>,
    /// Whether all producers have finished.
    ended: bool,
}

/// The state of a streaming task.
struct StreamState {
    shards: Vec<Shard>,
    /// Committables of checkpoints that are not yet known to be complete.
    prepared: BTreeMap<CheckpointId, Vec<Committable>>,
}

/// A streaming task's progress in one shard.
struct Shard {
    number: u32,
    /// The number of rows processed.
    position: u64,
    /// The first row that is not yet part of a committable.
    staged_from: u64,
}

impl StreamState {
    fn earlier(&self) -> Vec<(CheckpointId, Vec<Committable>)> {
        let prepared = self.prepared.iter().filter(|(_, prepared)| !prepared.is_empty());
        prepared.map(|(checkpoint, prepared)| (*checkpoint, prepared.clone())).collect()
    }
}

/// Simulates storing each snapshot in turn, then acknowledges it to the leader.
async fn store(mut kept: mpsc::UnboundedReceiver<ToLeader>, leader: Arc<Leader>, mut random: StdRng) {
    while let Some(snapshot) = kept.recv().await {
        let wait =
            if random.random_bool(0.1) { random.random_range(100..600) } else { random.random_range(1..40) };
        tokio::time::sleep(Duration::from_millis(wait)).await;
        leader.send(snapshot).await;
    }
}
