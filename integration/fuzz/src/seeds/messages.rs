//! Seed inputs for `worker_session`: messages between the JobManager and a worker.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use serde::Serialize;
use thalweg_graph::{
    Attempt, BUILD_ID, CheckpointId, EdgeId, Failure, FailureKind, Fragment, JobEpoch, JobId, Options,
    RuntimeMode, SubtaskId, TaskDescriptor, TaskMetrics, TaskReport, TaskState, Term, VertexId, VertexOutput,
    WorkerId,
    checkpoint::{AfterBarrier, Barrier},
    exchange::{ExchangeKind, Partitioning, ResultPartitionDescriptor, ResultPartitionId},
    task::{CheckpointFolder, SplitProgress},
};

use crate::message::{
    Registration, RunningTask, TaskUpdate, ToLeader, ToWorker, UndoLogOperation, UndoLogResponse,
};

fn attempt() -> Attempt {
    Attempt { job: JobId(7), subtask: SubtaskId { vertex: VertexId(1), index: 2 }, number: 300 }
}

fn partition() -> ResultPartitionId {
    ResultPartitionId { producer: attempt(), edge: EdgeId(4) }
}

fn to_leader() -> Vec<ToLeader> {
    let running = RunningTask {
        attempt: attempt(),
        epoch: JobEpoch(1),
        state: TaskState::Running,
        slot: 3,
        barrier: Some(CheckpointId(5)),
        input_version: 0,
    };
    let registration = Registration {
        worker: WorkerId("worker-1".to_owned()),
        host: "host".to_owned(),
        data_address: "host:4711".to_owned(),
        slots: 4,
        memory_bytes: 1 << 30,
        build_id: BUILD_ID.to_owned(),
        pid: 4_711,
        running: vec![running],
        ended: vec![(attempt(), TaskUpdate::Canceled)],
        partitions: vec![partition()],
    };
    let splits = vec![SplitProgress { split: "a.csv".to_owned(), watermark_ms: Some(-1), is_idle: false }];
    let report =
        TaskReport { attempt: attempt(), metrics: TaskMetrics::default(), splits, awaited_job: None };
    let failure = Failure::new(FailureKind::FetchFailed { edge: EdgeId(1), producer: attempt() }, "why");
    let lost =
        Failure::new(FailureKind::Io, "the disk is full").of(attempt(), WorkerId("worker-1".to_owned()));
    let failed = TaskUpdate::Failed { failure, metrics: TaskMetrics::default() };
    vec![
        ToLeader::Register(registration),
        ToLeader::Heartbeat { tasks: vec![report], memory_used_bytes: 5 },
        ToLeader::Task { attempt: attempt(), update: failed },
        ToLeader::Snapshot { attempt: attempt(), checkpoint: CheckpointId(5), snapshot: Err(lost) },
        ToLeader::ResultChunk { attempt: attempt(), bytes: Bytes::from_static(b"rows") },
        ToLeader::UndoLog {
            request: 1,
            job: JobId(7),
            sink: 2,
            operation: UndoLogOperation::Create {
                name: "0-0".to_owned(),
                contents: Bytes::from_static(b"rows"),
            },
        },
        ToLeader::Goodbye { reason: "told to".to_owned() },
    ]
}

fn to_worker() -> Vec<ToWorker> {
    let outputs = vec![ResultPartitionDescriptor {
        id: partition(),
        partitioning: Partitioning::Broadcast,
        kind: ExchangeKind::Blocking,
        subpartitions: 4,
    }];
    let fragment = Fragment {
        mode: RuntimeMode::Batch,
        plan: Bytes::from_static(b"plan"),
        display: "Filter".to_owned(),
        partitions: 4,
    };
    let task = TaskDescriptor {
        attempt: attempt(),
        epoch: JobEpoch(1),
        slot: 3,
        name: "Filter".to_owned(),
        build_id: BUILD_ID.to_owned(),
        parallelism: 4,
        fragment: Arc::new(fragment),
        splits: Vec::new(),
        inputs: Vec::new(),
        input_version: 0,
        outputs,
        output: Arc::new(VertexOutput::Edges),
        options: Arc::new([("a", "b")].into_iter().collect::<Options>()),
        checkpoints: Some(CheckpointFolder { folder: "file:///c".to_owned(), restored: None }),
    };
    let barrier = Barrier { checkpoint: CheckpointId(5), savepoint: None, then: AfterBarrier::GoOn };
    vec![
        ToWorker::Welcome {
            term: Term(3),
            heartbeat_interval: Duration::from_secs(1),
            heartbeat_timeout: Duration::from_secs(10),
            job_managers: vec!["host:4710".to_owned()],
        },
        ToWorker::Deploy { term: Term(3), tasks: vec![Arc::new(task)] },
        ToWorker::Checkpoint { term: Term(3), attempts: vec![attempt()], barrier },
        ToWorker::Heartbeat,
        ToWorker::ReleasePartitions { term: Term(3), partitions: vec![partition()] },
        ToWorker::UndoLog { request: 1, response: UndoLogResponse::default() },
        ToWorker::Stop { reason: "over".to_owned() },
    ]
}

/// Returns one input per message, and one with all messages framed as a session. `alone` and `connection` are
/// the target's selector bytes for these two forms.
fn of<M: Serialize>(alone: u8, connection: u8, messages: &[M]) -> Vec<Vec<u8>> {
    let encode = |message| postcard::to_vec(message).expect("a message is plain data");
    let encoded: Vec<Vec<u8>> = messages.iter().map(encode).collect();
    let framed = |message: &Vec<u8>| [&(message.len() as u32).to_be_bytes()[..], message].concat();
    let session = [connection].into_iter().chain(encoded.iter().flat_map(framed)).collect();
    encoded.iter().map(|message| [&[alone], &message[..]].concat()).chain([session]).collect()
}

/// Returns the inputs for both directions.
pub fn seeds() -> Vec<Vec<u8>> {
    [of(0, 2, &to_leader()), of(1, 3, &to_worker())].concat()
}
