//! The descriptor that deploys a task to a worker, and the metrics that the task reports back.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{
    Attempt, EdgeId, Fragment, JobEpoch, JobId, Options, VertexOutput,
    change_log::ChangeLogMetrics,
    exchange::{InputGate, ResultPartitionDescriptor},
    source::Split,
};

/// Everything a worker needs to run one attempt of a subtask.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TaskDescriptor {
    pub attempt: Attempt,
    /// The job's epoch, for fencing.
    pub epoch: JobEpoch,
    /// The id that the leader gave to the task's slot.
    pub slot: u64,
    /// The vertex's name, for logs and panics.
    pub name: String,
    /// The build that encoded the fragment.
    pub build_id: String,
    /// The vertex's planned parallelism. This subtask runs partitions `index, index + parallelism, ...`.
    pub parallelism: u32,
    pub fragment: Arc<Fragment>,
    pub splits: Vec<TaskSplits>,
    pub inputs: Vec<InputGate>,
    /// A fingerprint of what decides the rows that the vertex reads. The worker reports it back, so that a new
    /// leader adopts only attempts that fit together.
    pub input_version: u64,
    pub outputs: Vec<ResultPartitionDescriptor>,
    pub output: Arc<VertexOutput>,
    pub options: Arc<Options>,
    /// Set for streaming jobs, and for batch jobs that iterate and have a checkpoint directory.
    pub checkpoints: Option<CheckpointFolder>,
}

/// Where a streaming task writes checkpoints, and which one it restores.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointFolder {
    /// URL of the job's checkpoint directory.
    pub folder: String,
    /// URL of the manifest to restore from. `None` starts with empty state.
    pub restored: Option<String>,
}

/// One task's share of one file scan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskSplits {
    /// Which scan (see [`crate::source::SourceSplits::scan`]).
    pub scan: u32,
    /// `(partition, splits)` for each partition that this task runs.
    pub partitions: Vec<(u32, Vec<Split>)>,
}

/// A task's metrics. Counters only grow within an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TaskMetrics {
    /// Rows read from other tasks, or from scans if the task has no inputs.
    pub records_in: u64,
    /// Malformed rows that scans skipped.
    pub records_skipped: u64,
    /// Rows written to other tasks, sinks or the client.
    pub records_out: u64,
    /// Bytes read from other tasks or from splits.
    pub bytes_in: u64,
    pub bytes_out: u64,
    pub bytes_spilled: u64,
    /// Compute time, summed over everything the task runs concurrently.
    pub busy_ms: u64,
    pub backpressured_ms: u64,
    pub idle_ms: u64,
    /// Rows dropped because their windows had already fired.
    pub records_late: u64,
    /// Source rows whose event time was too far ahead of the clock to advance the watermark.
    pub records_ahead: u64,
    /// Always `None` for a source.
    pub input_watermark_ms: Option<i64>,
    /// The task's output watermark.
    pub watermark_ms: Option<i64>,
    /// Whether the task is idle, so that consumers do not wait for its watermark.
    pub is_idle: bool,
    /// `None` if the task has no lookup cache.
    pub lookup_cache: Option<LookupCacheMetrics>,
    /// Set when a task has finished its part of a batch `INSERT`.
    #[serde(default)]
    pub written: Option<Written>,
    /// Set when the task has ended a round of an iteration.
    #[serde(default)]
    pub iteration: Option<IterationMetrics>,
    /// Rows that wait for a streaming source to read them, if its connector can tell. This also shrinks.
    #[serde(default)]
    pub backlog_rows: Option<u64>,
    /// Set for the source that reads a database's log.
    #[serde(default)]
    pub change_log: Option<ChangeLogMetrics>,
}

/// How far an iteration is.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
pub struct IterationMetrics {
    /// The number of finished rounds.
    pub round: u64,
    /// The first round of this attempt. It is above 1 after a restore.
    pub first_round: u64,
    /// What the algorithm drives to its minimum. It is finite.
    pub error: f64,
}

impl Eq for IterationMetrics {}

/// What an `INSERT` has written to its table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Written {
    pub rows: u64,
    /// 0 for a connector that writes no files.
    pub files: u64,
    /// The size of the files.
    pub bytes: u64,
}

impl TaskDescriptor {
    /// Returns the edge over which the task exchanges messages with the other subtasks of its vertex.
    pub fn feedback_edge(&self) -> Option<EdgeId> {
        let mut outputs = self.outputs.iter().map(|output| output.id.edge);
        outputs.find(|edge| self.inputs.iter().any(|gate| gate.edge == *edge))
    }
}

impl Written {
    /// Adds what another task has written.
    pub fn add(&mut self, other: Written) {
        self.rows += other.rows;
        self.files += other.files;
        self.bytes += other.bytes;
    }
}

/// Metrics of a task's lookup join caches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LookupCacheMetrics {
    pub hits: u64,
    pub misses: u64,
    /// Rows in the cache. A cached key without rows counts as one.
    pub rows: u64,
}

/// The periodic report of a running task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskReport {
    pub attempt: Attempt,
    pub metrics: TaskMetrics,
    /// For a source, the splits with the lowest watermarks, lowest first. At most [`SPLITS_REPORTED_MAX`].
    pub splits: Vec<SplitProgress>,
    /// The job that has borrowed the memory for which the task waits.
    #[serde(default)]
    pub awaited_job: Option<JobId>,
}

/// Maximum number of splits in a report: enough to find the one that holds back the watermark.
pub const SPLITS_REPORTED_MAX: usize = 8;

/// The watermark of one source split.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SplitProgress {
    pub split: String,
    /// `None` until a row has produced a watermark.
    pub watermark_ms: Option<i64>,
    /// Whether the split hit the idle timeout and does not hold back the watermark.
    pub is_idle: bool,
}

impl TaskMetrics {
    /// Adds another task's counters to these and keeps the lower of the known watermarks.
    pub fn add(&mut self, other: &TaskMetrics) {
        self.records_in += other.records_in;
        self.records_skipped += other.records_skipped;
        self.records_out += other.records_out;
        self.bytes_in += other.bytes_in;
        self.bytes_out += other.bytes_out;
        self.bytes_spilled += other.bytes_spilled;
        self.busy_ms += other.busy_ms;
        self.backpressured_ms += other.backpressured_ms;
        self.idle_ms += other.idle_ms;
        self.records_late += other.records_late;
        self.records_ahead += other.records_ahead;
        let slower = |one: Option<i64>, two: Option<i64>| one.into_iter().chain(two).min();
        self.input_watermark_ms = slower(self.input_watermark_ms, other.input_watermark_ms);
        self.watermark_ms = slower(self.watermark_ms, other.watermark_ms);
        if let Some(other) = other.lookup_cache {
            let own = self.lookup_cache.get_or_insert_default();
            own.hits += other.hits;
            own.misses += other.misses;
            own.rows += other.rows;
        }
        if let Some(other) = other.written {
            self.written.get_or_insert_default().add(other);
        }
        self.backlog_rows =
            self.backlog_rows.into_iter().chain(other.backlog_rows).reduce(u64::saturating_add);
        self.change_log = self.change_log.or(other.change_log);
        self.iteration = self.iteration.into_iter().chain(other.iteration).max_by_key(|it| it.round);
    }
}
