//! Describes the exchange on an edge: how rows are partitioned, whether it is pipelined or blocking, and
//! where a consumer finds its producers.

use std::{
    collections::BTreeMap,
    ops::{Deref, Range},
    sync::Arc,
};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Attempt, EdgeId, JobId, SubtaskId, VertexId, WorkerId};

/// Decides which consumer subtask receives a row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Partitioning {
    /// By hash of the key expressions. Used by batch jobs.
    Hash {
        /// Each expression as `datafusion-proto` bytes.
        expressions: Vec<Bytes>,
        /// The expressions as `EXPLAIN` shows them: `l_orderkey@0`.
        display: String,
    },
    /// By key group of the key expressions. Used by streaming jobs, whose state is partitioned the same way.
    /// Unlike `Hash`, the result is stable across builds.
    KeyGroups {
        /// Each expression as `datafusion-proto` bytes.
        expressions: Vec<Bytes>,
        display: String,
        groups: u16,
    },
    /// Producer `i` sends to consumer `i`. The consumer has at least the producer's parallelism.
    Forward,
    /// Sends whole batches to each consumer subtask in turn.
    RoundRobin,
    /// Sends all rows to the only consumer subtask.
    Single,
    Broadcast,
    /// Broadcasts only the key columns of a join's build side, to the vertex that filters its probe side.
    Keys {
        columns: Vec<usize>,
        /// A producer stops once it has sent more than this, and the consumers then filter nothing.
        bytes_max: u32,
    },
}

impl Partitioning {
    /// Returns Flink's name for the strategy, as plans print it.
    pub fn ship_strategy(&self) -> &'static str {
        match self {
            Partitioning::Hash { .. } | Partitioning::KeyGroups { .. } => "HASH",
            Partitioning::Forward => "FORWARD",
            Partitioning::RoundRobin => "REBALANCE",
            Partitioning::Single => "GLOBAL",
            Partitioning::Broadcast | Partitioning::Keys { .. } => "BROADCAST",
        }
    }

    /// Returns whether every consumer subtask receives the same rows.
    pub fn is_broadcast(&self) -> bool {
        matches!(self, Partitioning::Broadcast | Partitioning::Keys { .. })
    }
}

/// Whether producer and consumer run at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExchangeKind {
    /// Producer and consumer run together; rows pass through bounded memory. Both restart together.
    Pipelined,
    /// The producer finishes first and keeps its output in a file on its worker.
    Blocking,
}

/// The output of one attempt over one edge, with one subpartition for each consumer subtask.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ResultPartitionId {
    pub producer: Attempt,
    pub edge: EdgeId,
}

/// Tells a consumer which worker holds a result partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResultPartitionLocation {
    pub id: ResultPartitionId,
    pub worker: WorkerId,
    /// The worker's data port as `host:port`.
    pub data_address: String,
}

/// The input of one consumer subtask on one edge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InputGate {
    pub edge: EdgeId,
    pub kind: ExchangeKind,
    /// What to read from each producer. That is the subpartition with the subtask's index, unless the
    /// scheduler has assigned a blocking input by its sizes.
    pub subpartitions: Vec<SubpartitionRange>,
    pub producers: Producers,
    /// The uncompressed size of what all subtasks read on this edge. Set if it is known, and if the vertex's
    /// joins may choose their build side by it.
    pub edge_bytes: Option<u64>,
}

/// The subpartitions `start..end` of a result partition, or a share of one subpartition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SubpartitionRange {
    pub start: u32,
    pub end: u32,
    /// Which of the `shares` this is, counted from 0.
    pub share: u32,
    /// The number of subtasks to which the blocks are dealt in turn.
    pub shares: u32,
}

impl SubpartitionRange {
    /// Returns all rows of one subpartition.
    pub fn single(index: u32) -> Self {
        Self::whole(index..index + 1)
    }

    /// Returns all rows of these subpartitions.
    pub fn whole(range: Range<u32>) -> Self {
        Self { start: range.start, end: range.end, share: 0, shares: 1 }
    }

    /// Returns whether the share has the block with this number.
    pub fn has_block(&self, block: usize) -> bool {
        block % self.shares.max(1) as usize == self.share as usize
    }
}

/// The producers of one edge, ordered by subtask index.
///
/// All consumer subtasks use the same list, so it is shared in memory. The wire form names each worker once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "ProducersWire", into = "ProducersWire")]
pub struct Producers(pub Arc<[ResultPartitionLocation]>);

impl Deref for Producers {
    type Target = [ResultPartitionLocation];

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl FromIterator<ResultPartitionLocation> for Producers {
    fn from_iter<I: IntoIterator<Item = ResultPartitionLocation>>(locations: I) -> Self {
        Producers(locations.into_iter().collect())
    }
}

/// The compact wire form of [`Producers`].
#[derive(Serialize, Deserialize)]
struct ProducersWire {
    workers: Vec<(WorkerId, String)>,
    /// Runs of consecutive partitions with the same job, vertex and edge.
    runs: Vec<ProducerRun>,
}

#[derive(Serialize, Deserialize)]
struct ProducerRun {
    job: JobId,
    vertex: VertexId,
    edge: EdgeId,
    /// `(subtask index, attempt number, index into workers)` for each partition.
    subtasks: Vec<(u32, u32, u32)>,
}

impl From<Producers> for ProducersWire {
    fn from(producers: Producers) -> Self {
        let mut positions = BTreeMap::<(&WorkerId, &str), u32>::new();
        let mut wire = ProducersWire { workers: Vec::new(), runs: Vec::<ProducerRun>::new() };
        for location in producers.iter() {
            let worker = *positions.entry((&location.worker, &location.data_address)).or_insert_with(|| {
                wire.workers.push((location.worker.clone(), location.data_address.clone()));
                wire.workers.len() as u32 - 1
            });
            let Attempt { job, subtask, number } = location.id.producer;
            let edge = location.id.edge;
            let entry = (subtask.index, number, worker);
            match wire.runs.last_mut() {
                Some(run) if (run.job, run.vertex, run.edge) == (job, subtask.vertex, edge) => {
                    run.subtasks.push(entry);
                }
                _ => wire.runs.push(ProducerRun { job, vertex: subtask.vertex, edge, subtasks: vec![entry] }),
            }
        }
        wire
    }
}

impl From<ProducersWire> for Producers {
    fn from(wire: ProducersWire) -> Self {
        let ProducersWire { workers, runs } = wire;
        let locate = |run: &ProducerRun, &(index, number, worker): &(u32, u32, u32)| {
            let subtask = SubtaskId { vertex: run.vertex, index };
            // A malformed message may have a worker index out of range. An empty address makes the read fail
            // later instead of panicking here.
            let (worker, data_address) = workers
                .get(worker as usize)
                .cloned()
                .unwrap_or_else(|| (WorkerId(String::new()), String::new()));
            let id =
                ResultPartitionId { producer: Attempt { job: run.job, subtask, number }, edge: run.edge };
            ResultPartitionLocation { id, worker, data_address }
        };
        runs.iter().flat_map(|run| run.subtasks.iter().map(move |entry| locate(run, entry))).collect()
    }
}

/// The output of one producer subtask on one edge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResultPartitionDescriptor {
    pub id: ResultPartitionId,
    pub partitioning: Partitioning,
    pub kind: ExchangeKind,
    /// The consumer's parallelism. For a blocking edge, it is the planned one.
    pub subpartitions: u32,
}

/// What a finished task has read and written on its edges.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ExchangeReport {
    /// The task's [`input_version`](crate::TaskDescriptor::input_version).
    pub input_version: u64,
    /// One for each blocking output.
    pub outputs: Vec<PartitionSizes>,
}

/// The sizes of a blocking result partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionSizes {
    pub edge: EdgeId,
    /// Whether it was written with [`Partitioning::Forward`], which the scheduler may put in place of a hash.
    pub is_forward: bool,
    /// The uncompressed bytes of each subpartition. A broadcast has only one.
    pub bytes: Vec<u64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn producers_survive_the_wire() {
        let location = |index: u32, worker: u32| ResultPartitionLocation {
            id: ResultPartitionId {
                producer: Attempt {
                    job: JobId(7),
                    subtask: SubtaskId { vertex: VertexId(1), index },
                    number: index % 2,
                },
                edge: EdgeId(3),
            },
            worker: WorkerId(format!("w{worker}")),
            data_address: format!("host-{worker}:1"),
        };
        let producers: Producers = (0..10).map(|index| location(index, index % 3)).collect();
        let wire = serde_json::to_string(&producers).unwrap();
        assert_eq!(serde_json::from_str::<Producers>(&wire).unwrap(), producers);
        assert_eq!(wire.matches("host-").count(), 3, "each worker is named once: {wire}");
    }
}
