//! The messages of a worker session: [`ToLeader`] from the worker, and [`ToWorker`] from the JobManager.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thalweg_graph::{
    Attempt, CheckpointId, Failure, JobEpoch, JobId, TaskDescriptor, TaskMetrics, TaskReport, TaskState,
    Term, WorkerId,
    checkpoint::{Barrier, SubtaskSnapshot},
    exchange::{ExchangeReport, ResultPartitionId},
    table::Committable,
};

/// The first message of a session, in which a worker describes itself. After a reconnect it also lists the
/// tasks and partitions that the worker still has.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Registration {
    /// Stays the same for the lifetime of the worker process.
    pub worker: WorkerId,
    /// The host name, as it appears in the block locations of files.
    pub host: String,
    /// The `host:port` at which other workers reach this worker's data port.
    pub data_address: String,
    pub slots: u32,
    /// The worker's memory budget.
    pub memory_bytes: u64,
    /// The worker's [`thalweg_graph::BUILD_ID`]. The leader rejects a worker of another build.
    pub build_id: String,
    /// The process id, for display only.
    pub pid: u32,
    pub running: Vec<RunningTask>,
    /// The final states of ended tasks. They are reported until the leader sends [`ToWorker::ForgetJob`].
    pub ended: Vec<(Attempt, TaskUpdate)>,
    /// The finished blocking partitions that the worker holds.
    pub partitions: Vec<ResultPartitionId>,
}

/// A task that is running when its worker registers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningTask {
    pub attempt: Attempt,
    /// The job epoch with which the task was deployed.
    pub epoch: JobEpoch,
    pub state: TaskState,
    pub slot: u64,
    /// The newest checkpoint whose barrier has reached the task.
    pub barrier: Option<CheckpointId>,
    /// The task's [`TaskDescriptor::input_version`].
    pub input_version: u64,
}

/// A message from a worker to the leading JobManager.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ToLeader {
    /// The first message of a session.
    Register(Registration),
    /// A periodic heartbeat, with a report on every running task.
    Heartbeat {
        tasks: Vec<TaskReport>,
        /// Bytes currently reserved from the memory pool.
        memory_used_bytes: u64,
    },
    /// A task changed its state.
    Task { attempt: Attempt, update: TaskUpdate },
    /// Acknowledges a checkpoint once the task's snapshot is stored, or reports that storing it failed.
    Snapshot { attempt: Attempt, checkpoint: CheckpointId, snapshot: Result<Box<SubtaskSnapshot>, Failure> },
    /// Reports a source's watermark for watermark alignment. The leader replies with
    /// [`ToWorker::AlignSource`].
    SourceTime {
        attempt: Attempt,
        /// The alignment group of the source's table.
        group: String,
        /// `None` if the source should not hold back the rest of the group.
        watermark_ms: Option<i64>,
        /// How far the source may run ahead of the group's lowest watermark.
        max_drift_ms: i64,
    },
    /// The next bytes of the Arrow IPC stream of a task with [`thalweg_graph::VertexOutput::Result`]. The
    /// stream is complete when the task reports `Finished`.
    ResultChunk {
        attempt: Attempt,
        /// At most 256 KiB. A live result sends its buffer when it is full or the buffer timeout expires.
        bytes: Bytes,
    },
    /// The worker is shutting down, and its tasks end with it.
    Goodbye { reason: String },
    /// Answers [`ToWorker::ReadLog`].
    Log { request: u64, log: JobLog },
    /// The worker will soon be gone, and wants no new tasks. The leader replies with [`ToWorker::Stop`] once
    /// no job needs it. Repeated in each later session.
    Draining,
    /// Asks for a delegation token of an impersonated user. The leader replies with [`ToWorker::Token`].
    RequestToken { request: u64, user: String, kind: String, service: String },
    /// Reports the watermarks of a subtask that polls a table: that of its rows, and the table's highest when its
    /// last finished poll began. The leader replies with [`ToWorker::TableWatermark`].
    PolledWatermark { attempt: Attempt, highest_ms: Option<i64>, polled_ms: Option<i64> },
    /// The log lines in which tasks have warned of their results. The leader keeps them when the worker ends.
    Warnings { lines: String },
    /// Uses the undo log of an upsert sink whose job has no checkpoint directory. `sink` is the hash of its uid.
    /// The leader replies with [`ToWorker::UndoLog`].
    UndoLog { request: u64, job: JobId, sink: u64, operation: UndoLogOperation },
}

/// The limit on one job's undo logs in the leader's memory, with the names of their files.
pub const UNDO_LOG_BYTES_MAX: usize = 32 << 20;

/// An operation on the files of an undo log. Each may be repeated in a new session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum UndoLogOperation {
    /// Returns the names of all files.
    List,
    /// Returns the contents of a file.
    Read { name: String },
    /// Stores a file unless it exists. If there is no room, the job's logs become incomplete instead.
    Create { name: String, contents: Bytes },
    /// Deletes those of the files that exist.
    Delete { names: Vec<String> },
}

/// The result of an [`UndoLogOperation`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct UndoLogResponse {
    /// The result of `List`.
    pub names: Vec<String>,
    /// The result of `Read`. Empty if the file is missing.
    pub contents: Bytes,
    /// False if a file of the job did not fit, or may have been lost with an earlier leader.
    pub is_complete: bool,
}

/// The events about one job in the part of a process's log that it keeps in memory.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct JobLog {
    /// Each event's time, in milliseconds since the Unix epoch, and its lines. Oldest first.
    pub events: Vec<(u64, String)>,
    /// The time of the oldest event in memory, if older ones were dropped to make room.
    pub dropped_before_ms: Option<u64>,
}

/// The new state of a task.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum TaskUpdate {
    /// The task has built its operators and is reading input.
    Running,
    /// The task completed successfully.
    Finished {
        metrics: TaskMetrics,
        /// The sink's output to commit: one committable for each partition that wrote anything.
        committables: Vec<Committable>,
        /// A streaming task's final snapshot, with its last source positions. It stands in for the task in
        /// later checkpoints.
        last: Option<Box<SubtaskSnapshot>>,
        exchanges: ExchangeReport,
    },
    /// The task failed. Its sink's staged output is already removed, or will be when the job is aborted.
    Failed {
        failure: Failure,
        metrics: TaskMetrics,
    },
    Canceled,
}

/// How many chunks of a live result may be sent but not yet acknowledged by [`ToWorker::ResultTaken`]. This
/// bounds what the JobManager buffers.
pub const LIVE_CHUNKS_MAX: usize = 16;

/// A message from the leading JobManager to a worker.
///
/// `term` is always the sender's term. A worker rejects commands from a lower term than the highest it has
/// seen.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ToWorker {
    /// The registration was accepted.
    Welcome {
        term: Term,
        heartbeat_interval: Duration,
        /// Each side considers the other lost after this long without a message.
        heartbeat_timeout: Duration,
        /// The `host:port` of every quorum member. Empty for a JobManager without high availability.
        job_managers: Vec<String>,
    },
    /// The quorum's membership has changed.
    JobManagers {
        /// The `host:port` of every member.
        addresses: Vec<String>,
    },
    /// The registration was rejected. The worker exits with this reason.
    Refused {
        reason: String,
    },
    Heartbeat,
    /// Starts the given tasks.
    Deploy {
        term: Term,
        tasks: Vec<Arc<TaskDescriptor>>,
    },
    /// Cancels a task. The worker replies with `Canceled`, or with `Finished` or `Failed` if that happened
    /// first. For an unknown attempt it replies with `Canceled`.
    Cancel {
        term: Term,
        attempt: Attempt,
    },
    /// Triggers a checkpoint by injecting the barrier into the given source tasks.
    Checkpoint {
        term: Term,
        attempts: Vec<Attempt>,
        barrier: Barrier,
    },
    /// Lets an aligned source read until its watermark passes `allowed_ms`.
    AlignSource {
        attempt: Attempt,
        allowed_ms: i64,
    },
    /// The client has consumed chunks of a live result, so the task may send as many more.
    ResultTaken {
        attempt: Attempt,
        chunks: u32,
    },
    /// A checkpoint is complete. The input before its barrier will not be read again, and the sinks' output
    /// is committed.
    CheckpointCompleted {
        term: Term,
        /// The tasks to notify: sinks, and also sources unless this is a savepoint.
        attempts: Vec<Attempt>,
        checkpoint: CheckpointId,
    },
    /// Drops result partitions that no task needs any more.
    ReleasePartitions {
        term: Term,
        partitions: Vec<ResultPartitionId>,
    },
    /// The job has ended. The worker cancels its remaining tasks and drops everything that it holds for the
    /// job.
    ForgetJob {
        term: Term,
        job: JobId,
        /// Set if the job ended while this worker was away, or its outcome is unknown. The worker then also
        /// removes the files that its tasks left in storage.
        abandoned: bool,
    },
    /// Shuts the worker process down gracefully.
    Stop {
        reason: String,
    },
    /// Asks for the worker's log lines about a job. The worker replies with [`ToLeader::Log`].
    ReadLog {
        request: u64,
        job: JobId,
    },
    /// Follows `Welcome` if jobs run as their owners. Workers do not read that option, so none can miss it.
    Impersonate,
    /// Answers [`ToLeader::RequestToken`] with the token's URL form, encrypted for the user's name.
    Token {
        request: u64,
        sealed: Result<Bytes, Failure>,
    },
    /// Follows `Welcome` if there is an online backup. After this long without a message from a leader, the
    /// worker cancels its tasks that write.
    BackupLease {
        duration: Duration,
    },
    /// The maximum of `highest_ms` and the minimum of `polled_ms` over the subtasks of the attempt's source.
    TableWatermark {
        attempt: Attempt,
        highest_ms: Option<i64>,
        polled_ms: Option<i64>,
    },
    /// Answers [`ToLeader::UndoLog`].
    UndoLog {
        request: u64,
        response: UndoLogResponse,
    },
}

#[cfg(test)]
mod tests {
    use thalweg_graph::{
        EdgeId, FailureKind, Fragment, Options, RuntimeMode, SubtaskId, VertexId, VertexOutput,
        exchange::{ExchangeKind, Partitioning, ResultPartitionDescriptor},
        table::{SinkDescriptor, TableDescriptor, TablePath},
        task::CheckpointFolder,
    };

    use super::*;

    fn attempt() -> Attempt {
        Attempt { job: JobId(7), subtask: SubtaskId { vertex: VertexId(1), index: 2 }, number: 3 }
    }

    fn task(output: VertexOutput, partitioning: Partitioning) -> Arc<TaskDescriptor> {
        let id = ResultPartitionId { producer: attempt(), edge: EdgeId(4) };
        Arc::new(TaskDescriptor {
            attempt: attempt(),
            epoch: JobEpoch(1),
            slot: 5,
            name: "Filter".to_owned(),
            build_id: "build".to_owned(),
            parallelism: 4,
            fragment: Arc::new(Fragment {
                mode: RuntimeMode::Batch,
                plan: Bytes::from_static(b"plan"),
                display: "Filter".to_owned(),
                partitions: 4,
            }),
            splits: Vec::new(),
            inputs: Vec::new(),
            input_version: 0,
            outputs: vec![ResultPartitionDescriptor {
                id,
                partitioning,
                kind: ExchangeKind::Blocking,
                subpartitions: 4,
            }],
            output: Arc::new(output),
            options: Arc::new([("a", "b")].into_iter().collect::<Options>()),
            checkpoints: Some(CheckpointFolder { folder: "file:///c".to_owned(), restored: None }),
        })
    }

    /// `postcard` is not self-describing. A type that needs lookahead, such as an untagged enum, encodes
    /// without error and fails only at the receiver.
    #[test]
    fn every_shape_of_a_task_and_a_failure_survives_the_encoding() {
        let path = TablePath { catalog: "c".to_owned(), database: "d".to_owned(), table: "t".to_owned() };
        let sink = SinkDescriptor {
            table: TableDescriptor {
                path,
                columns: Vec::new(),
                metadata: Vec::new(),
                partition_keys: Vec::new(),
                primary_key: Vec::new(),
                options: Default::default(),
            },
            overwrite: true,
            static_partition: Default::default(),
        };
        let hash =
            Partitioning::Hash { expressions: vec![Bytes::from_static(b"a@0")], display: "a@0".to_owned() };
        let tasks = vec![
            task(VertexOutput::Sink(Box::new(sink)), hash),
            task(VertexOutput::Result, Partitioning::Broadcast),
            task(VertexOutput::Edges, Partitioning::RoundRobin),
        ];
        let deploy = ToWorker::Deploy { term: Term(1), tasks };
        assert_eq!(postcard::from_bytes::<ToWorker>(&postcard::to_vec(&deploy).unwrap()).unwrap(), deploy);

        for kind in [FailureKind::Io, FailureKind::FetchFailed { edge: EdgeId(1), producer: attempt() }] {
            let failure = Failure::new(kind, "why").of(attempt(), WorkerId("w".to_owned()));
            let update = TaskUpdate::Failed { failure, metrics: TaskMetrics::default() };
            let failed = ToLeader::Task { attempt: attempt(), update };
            assert_eq!(
                postcard::from_bytes::<ToLeader>(&postcard::to_vec(&failed).unwrap()).unwrap(),
                failed
            );
        }
    }
}
