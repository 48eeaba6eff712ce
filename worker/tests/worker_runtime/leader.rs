//! A fake leader for tests. It starts workers, sends them commands and collects their reports.

use std::{
    collections::HashMap,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use arrow::{array::RecordBatch, ipc::reader::StreamReader};
use thalweg_connector_core::{ConnectorList, ConnectorRegistry, ConnectorsConfig, Entry};
use thalweg_files::FilesystemConnector;
use thalweg_graph::{
    Attempt, BUILD_ID, EdgeId, FailureKind, Fragment, JobEpoch, JobId, Options, SubtaskId, TaskDescriptor,
    TaskMetrics, Term, VertexId, VertexOutput, WorkerId,
    exchange::{
        ExchangeKind, InputGate, Partitioning, Producers, ResultPartitionDescriptor, ResultPartitionId,
        ResultPartitionLocation, SubpartitionRange,
    },
};
use thalweg_rpc::{Registration, Security, Session, TaskUpdate, ToLeader, ToWorker, secret::ClusterSecret};
use thalweg_synthetic::BlackholeConnector;
use thalweg_worker::{LeaderLink, Worker, WorkerConfig};
use tokio::time::timeout;

pub const JOB: JobId = JobId(7);
pub const TERM: Term = Term(1);
/// Far longer than any of these tests should take.
const TIMEOUT: Duration = Duration::from_secs(180);

/// One worker and the leader's end of its session.
pub struct TestWorker {
    pub worker: Worker,
    pub registration: Registration,
    session: Session<ToWorker, ToLeader>,
    results: HashMap<Attempt, Vec<u8>>,
    ended: HashMap<Attempt, TaskUpdate>,
    pub heartbeats: usize,
    pub tmp: tempfile::TempDir,
}

pub fn config(name: &str, tmp: &Path) -> WorkerConfig {
    WorkerConfig {
        id: Some(WorkerId(name.to_owned())),
        host: "127.0.0.1".to_owned(),
        bind: Some(IpAddr::from([127, 0, 0, 1])),
        data_port: 0,
        slots: 2,
        memory_bytes: 512 << 20,
        tmp_dirs: vec![tmp.to_owned()],
        security: security_with_secret("the secret of all workers"),
    }
}

/// Returns credentials with the given cluster secret.
pub fn security_with_secret(secret: &str) -> Security {
    Security { secret: Some(ClusterSecret::new(secret).unwrap()), ..Security::default() }
}

pub fn connectors() -> Arc<ConnectorRegistry> {
    let list = ConnectorList(&[
        ("filesystem", Entry::Included(&FilesystemConnector)),
        ("blackhole", Entry::Included(&BlackholeConnector)),
    ]);
    ConnectorRegistry::new(list, ConnectorsConfig::default()).unwrap()
}

pub fn welcome() -> ToWorker {
    ToWorker::Welcome {
        term: TERM,
        heartbeat_interval: Duration::from_millis(20),
        heartbeat_timeout: Duration::from_secs(10),
        job_managers: Vec::new(),
    }
}

impl TestWorker {
    pub async fn start(name: &str) -> Self {
        Self::start_with(name, |_| {}).await
    }

    pub async fn start_with(name: &str, change: impl FnOnce(&mut WorkerConfig)) -> Self {
        let tmp = tempfile::tempdir().unwrap();
        let mut config = config(name, tmp.path());
        change(&mut config);
        let (theirs, session) = Session::pair();
        let worker = Worker::start(config, connectors(), LeaderLink::InProcess(theirs)).await.unwrap();
        let mut session: Session<ToWorker, ToLeader> = session;
        let registration = match session.receiver.recv().await {
            Some(ToLeader::Register(registration)) => registration,
            other => panic!("expected a registration, got {other:?}"),
        };
        session.sender.send(welcome()).await.unwrap();
        let (results, ended) = Default::default();
        Self { worker, registration, session, results, ended, heartbeats: 0, tmp }
    }

    pub async fn command(&self, command: ToWorker) {
        self.session.sender.send(command).await.unwrap();
    }

    pub async fn deploy(&self, tasks: impl IntoIterator<Item = TaskDescriptor>) {
        self.command(ToWorker::Deploy { term: TERM, tasks: tasks.into_iter().map(Arc::new).collect() }).await;
    }

    /// Receives and records the next message.
    pub async fn step(&mut self) {
        match timeout(TIMEOUT, self.session.receiver.recv()).await.expect("the worker went silent") {
            Some(ToLeader::Heartbeat { .. }) => self.heartbeats += 1,
            Some(ToLeader::ResultChunk { attempt, bytes }) => {
                assert!(bytes.len() <= 256 << 10);
                self.results.entry(attempt).or_default().extend_from_slice(&bytes);
            }
            Some(ToLeader::Task { attempt, update }) if update != TaskUpdate::Running => {
                let before = self.ended.insert(attempt, update);
                assert_eq!(before, None, "a task ends once");
            }
            Some(ToLeader::Task { .. }) => {}
            other => panic!("unexpected message {other:?}"),
        }
    }

    /// Waits for a task's final state.
    pub async fn final_state(&mut self, attempt: Attempt) -> TaskUpdate {
        let waiting = async {
            loop {
                if let Some(update) = self.ended.get(&attempt) {
                    return update.clone();
                }
                self.step().await;
            }
        };
        timeout(TIMEOUT, waiting).await.expect("the task did not end")
    }

    pub async fn finished(&mut self, attempt: Attempt) -> TaskMetrics {
        match self.final_state(attempt).await {
            TaskUpdate::Finished { metrics, .. } => metrics,
            other => panic!("expected the task to finish, got {other:?}"),
        }
    }

    pub async fn failure(&mut self, attempt: Attempt) -> (FailureKind, String) {
        match self.final_state(attempt).await {
            TaskUpdate::Failed { failure, .. } => {
                assert_eq!(failure.attempt, Some(attempt));
                assert_eq!(failure.worker.as_ref(), Some(&self.registration.worker));
                (failure.kind, failure.message)
            }
            other => panic!("expected the task to fail, got {other:?}"),
        }
    }

    /// Waits for a task to finish and returns its result rows.
    pub async fn rows(&mut self, attempt: Attempt) -> Vec<RecordBatch> {
        self.finished(attempt).await;
        let bytes = self.results.remove(&attempt).expect("at least the schema");
        StreamReader::try_new(bytes.as_slice(), None).unwrap().map(Result::unwrap).collect()
    }

    /// Processes messages until the condition holds. Heartbeats ensure that it is checked regularly.
    pub async fn until(&mut self, description: &str, mut holds: impl FnMut(&Worker) -> bool) {
        let waiting = async {
            while !holds(&self.worker) {
                self.step().await;
            }
        };
        timeout(TIMEOUT, waiting).await.unwrap_or_else(|_| panic!("never came true: {description}"));
    }

    /// Ends the job and checks that it leaves no memory, partitions or files.
    pub async fn forget(&mut self) {
        self.end_job(false).await;
    }

    /// Like `forget`, for a job that ended while this worker was away.
    pub async fn abandon(&mut self) {
        self.end_job(true).await;
    }

    async fn end_job(&mut self, abandoned: bool) {
        self.command(ToWorker::ForgetJob { term: TERM, job: JOB, abandoned }).await;
        self.until("all memory is given back", |worker| worker.memory_used_bytes() == 0).await;
        self.until("no partition is held", |worker| worker.partitions_held() == 0).await;
        let tmp = self.tmp.path().to_owned();
        // A file is deleted shortly after its partition leaves the store.
        self.until("no file is left", |_| shuffle_files(&tmp).is_empty()).await;
    }

    pub fn location(&self, producer: Attempt, edge: EdgeId) -> ResultPartitionLocation {
        ResultPartitionLocation {
            id: ResultPartitionId { producer, edge },
            worker: self.registration.worker.clone(),
            data_address: self.registration.data_address.clone(),
        }
    }
}

/// Lists the shuffle files of the only worker that uses `tmp`.
pub fn shuffle_files(tmp: &Path) -> Vec<PathBuf> {
    let folder = std::fs::read_dir(tmp).unwrap().next().unwrap().unwrap().path();
    let paths = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "shuffle")).collect()
}

pub fn attempt(vertex: u32, index: u32) -> Attempt {
    Attempt { job: JOB, subtask: SubtaskId { vertex: VertexId(vertex), index }, number: 0 }
}

/// Describes a task that sends its rows to the client.
pub fn task(attempt: Attempt, fragment: &Fragment, parallelism: u32) -> TaskDescriptor {
    TaskDescriptor {
        attempt,
        epoch: JobEpoch(0),
        slot: 0,
        name: "test".to_owned(),
        build_id: BUILD_ID.to_owned(),
        parallelism,
        fragment: Arc::new(fragment.clone()),
        splits: Vec::new(),
        inputs: Vec::new(),
        input_version: 0,
        outputs: Vec::new(),
        output: Arc::new(VertexOutput::Result),
        options: Arc::new(Options::default()),
        checkpoints: None,
    }
}

pub trait Wired {
    /// Makes the task write to an edge instead of to the client.
    fn writing(
        self,
        edge: EdgeId,
        kind: ExchangeKind,
        partitioning: &Partitioning,
        subpartitions: u32,
    ) -> Self;
    /// Adds an input edge to the task.
    fn reading(self, edge: EdgeId, kind: ExchangeKind, producers: &[ResultPartitionLocation]) -> Self;
}

impl Wired for TaskDescriptor {
    fn writing(
        mut self,
        edge: EdgeId,
        kind: ExchangeKind,
        partitioning: &Partitioning,
        subpartitions: u32,
    ) -> Self {
        let id = ResultPartitionId { producer: self.attempt, edge };
        let partitioning = partitioning.clone();
        self.outputs.push(ResultPartitionDescriptor { id, partitioning, kind, subpartitions });
        self.output = Arc::new(VertexOutput::Edges);
        self
    }

    fn reading(mut self, edge: EdgeId, kind: ExchangeKind, producers: &[ResultPartitionLocation]) -> Self {
        let producers: Producers = producers.iter().cloned().collect();
        let subpartitions = vec![SubpartitionRange::single(self.attempt.subtask.index)];
        self.inputs.push(InputGate { edge, kind, subpartitions, producers, edge_bytes: None });
        self
    }
}

impl TestWorker {
    /// Returns whether the task's final state has been received.
    pub fn has_ended(&self, attempt: Attempt) -> bool {
        self.ended.contains_key(&attempt)
    }
}
