//! Benchmarks of the control plane alone. Jobs run on in-process workers whose tasks finish immediately, so
//! only scheduling is measured.

pub mod scale;
pub mod large_cluster;
pub mod submissions;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use thalweg_graph::{
    BUILD_ID, EdgeId, Failure, Fragment, JobEdge, JobGraph, JobId, JobStatus, JobVertex, Options,
    RuntimeMode, SqlError, TaskMetrics, VertexId, VertexOutput, WorkerId,
    checkpoint::Manifest,
    exchange::{ExchangeKind, Partitioning},
    sql_error::SqlErrorCode,
    table::{Committable, SinkDescriptor, SinkOutput},
};
use thalweg_rpc::{Registration, Session, TaskUpdate, ToLeader, ToWorker};
use tokio::sync::mpsc;

use crate::{
    CheckpointStorage, Committer, JobManager, JobManagerConfig, Planner, Script, catalogs::CatalogAccess,
};

const VERTICES: u32 = 4;
const WORKERS: u32 = 8;

/// The time it took to schedule and finish one job.
#[derive(Debug, Clone, Copy)]
pub struct Measurement {
    pub tasks: u32,
    /// The kind of every edge in the job.
    pub kind: ExchangeKind,
    /// From submission until the job finished.
    pub elapsed: Duration,
}

impl Measurement {
    /// Returns the elapsed time divided by the number of tasks.
    pub fn per_task(&self) -> Duration {
        self.elapsed / self.tasks.max(1)
    }
}

/// Why a benchmark could not be completed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Start(#[from] crate::job_manager::Error),
    /// The dispatcher rejected the job.
    #[error(transparent)]
    Refused(#[from] crate::dispatcher::Error),
    /// The control port failed.
    #[error(transparent)]
    Serve(#[from] std::io::Error),
    #[error("the job ended as {0}")]
    Ended(JobStatus),
}

/// Times a job of about `tasks` tasks: a chain of four vertices with all-to-all edges. The workers have
/// enough slots for it.
pub async fn measure(tasks: u32, kind: ExchangeKind) -> Result<Measurement, Error> {
    let parallelism = (tasks / VERTICES).max(1);
    let config = JobManagerConfig::default();
    let manager =
        JobManager::start(config, Arc::new(NoPlanner), Arc::new(NoCommitter), Arc::new(NoStorage)).await?;
    let dispatcher = manager.dispatcher();
    for number in 0..WORKERS {
        let (worker, leader) = Session::<ToLeader, ToWorker>::pair();
        manager.attach_worker(leader);
        let slots = parallelism.div_ceil(WORKERS);
        tokio::spawn(run_instant_worker(worker, registration(number, slots)));
    }
    let graph = graph(parallelism, kind);
    let tasks = graph.task_count() as u32;
    let started = Instant::now();
    let job = dispatcher.submit(graph).await?;
    let end = dispatcher.wait(job).await?;
    let elapsed = started.elapsed();
    manager.stop().await;
    match end.status {
        JobStatus::Finished => Ok(Measurement { tasks, kind, elapsed }),
        status => Err(Error::Ended(status)),
    }
}

fn registration(number: u32, slots: u32) -> Registration {
    let host = format!("host-{number}");
    Registration {
        worker: WorkerId(format!("worker-{number}")),
        data_address: format!("{host}:1"),
        host,
        slots,
        memory_bytes: 1 << 30,
        build_id: BUILD_ID.to_owned(),
        pid: 0,
        running: Vec::new(),
        ended: Vec::new(),
        partitions: Vec::new(),
    }
}

fn graph(parallelism: u32, kind: ExchangeKind) -> JobGraph {
    let vertex = |position: u32| JobVertex {
        id: VertexId(position),
        name: format!("vertex {position}"),
        parallelism,
        fragment: Fragment {
            mode: RuntimeMode::Batch,
            plan: Default::default(),
            display: String::new(),
            partitions: parallelism,
        },
        sources: Vec::new(),
        output: VertexOutput::Edges,
        deterministic: true,
        estimated_bytes: None,
    };
    let edge = |position: u32| JobEdge {
        id: EdgeId(position),
        source: VertexId(position),
        target: VertexId(position + 1),
        partitioning: Partitioning::Hash { expressions: Vec::new(), display: "key".to_owned() },
        kind,
    };
    JobGraph {
        job: JobId(1),
        name: "bench".to_owned(),
        build_id: BUILD_ID.to_owned(),
        mode: RuntimeMode::Batch,
        vertices: (0..VERTICES).map(vertex).collect(),
        edges: (0..VERTICES - 1).map(edge).collect(),
        options: Options::default(),
        statement: String::new(),
        result_columns: None,
        slot_tables: Vec::new(),
    }
}

/// Runs a worker that reports each task as finished as soon as it is deployed.
async fn run_instant_worker(session: Session<ToLeader, ToWorker>, registration: Registration) {
    let Session { sender, mut receiver } = session;
    if sender.send(ToLeader::Register(registration)).await.is_err() {
        return;
    }
    while let Some(message) = receiver.recv().await {
        if answer(&sender, message).await.is_err() {
            return;
        }
    }
}

async fn answer(
    sender: &mpsc::Sender<ToLeader>,
    message: ToWorker,
) -> Result<(), mpsc::error::SendError<ToLeader>> {
    match message {
        ToWorker::Deploy { tasks, .. } => {
            for task in tasks {
                let attempt = task.attempt;
                sender.send(ToLeader::Task { attempt, update: TaskUpdate::Running }).await?;
                let (metrics, committables) = (TaskMetrics::default(), Vec::new());
                let update =
                    TaskUpdate::Finished { metrics, committables, last: None, exchanges: Default::default() };
                sender.send(ToLeader::Task { attempt, update }).await?;
            }
            Ok(())
        }
        ToWorker::Cancel { attempt, .. } => {
            sender.send(ToLeader::Task { attempt, update: TaskUpdate::Canceled }).await
        }
        ToWorker::Heartbeat => {
            sender.send(ToLeader::Heartbeat { tasks: Vec::new(), memory_used_bytes: 0 }).await
        }
        _ => Ok(()),
    }
}

struct NoPlanner;

impl Planner for NoPlanner {
    fn open(&self, _: &str, _: &Options, _: u32) -> Result<Box<dyn Script>, SqlError> {
        Err(SqlError::new(SqlErrorCode::Unsupported, "this JobManager takes job graphs only"))
    }
}

struct NoCommitter;

#[async_trait]
impl Committer for NoCommitter {
    async fn commit(&self, _: JobId, _: &[SinkOutput], _: Arc<dyn CatalogAccess>) -> Result<(), Failure> {
        Ok(())
    }

    async fn commit_checkpoint(
        &self,
        _: JobId,
        _: &SinkDescriptor,
        _: &[Committable],
    ) -> Result<(), Failure> {
        Ok(())
    }

    async fn roll_back(&self, _: &SinkDescriptor, _: &[Committable]) -> Result<bool, Failure> {
        Ok(true)
    }

    async fn abort(&self, _: JobId, _: &SinkDescriptor) -> Result<(), Failure> {
        Ok(())
    }
}

struct NoStorage;

#[async_trait]
impl CheckpointStorage for NoStorage {
    fn check(&self, _: &str) -> Result<(), Failure> {
        Ok(())
    }

    async fn write(&self, _: &str, _: &Manifest) -> Result<(), Failure> {
        Ok(())
    }

    async fn read(&self, url: &str) -> Result<Manifest, Failure> {
        Err(Failure::new(thalweg_graph::FailureKind::Io, format!("`{url}` was not kept")))
    }

    async fn remove(&self, _: &str, _: &[String]) -> Result<(), Failure> {
        Ok(())
    }

    async fn dispose(&self, url: &str) -> Result<(), Failure> {
        Err(Failure::new(thalweg_graph::FailureKind::Io, format!("`{url}` was not kept")))
    }

    async fn remove_folder(&self, _: &str) -> Result<(), Failure> {
        Ok(())
    }
}
