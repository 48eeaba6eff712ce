//! Test doubles around a real JobManager: a planner for one-word statements, a committer that records its
//! calls, and workers that a test drives over real sessions.

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use thalweg_graph::{
    Attempt, Failure, FailureKind, JobId, Options, SqlError, TaskDescriptor, TaskMetrics,
    checkpoint::Manifest,
    sql_error::{Position, SqlErrorCode},
    table::{Committable, SinkDescriptor, SinkOutput},
};
use thalweg_rpc::{Session, TaskUpdate, ToLeader, ToWorker};

use crate::{
    CheckpointStorage, Committer, JobManager, JobManagerConfig, Planner, Script, ScriptStatement,
    StatementOutcome,
    catalogs::CatalogAccess,
    testing::{graph, query, registration},
};

/// Size in bytes of a plan that is too large for the quorum's log.
pub(super) const LARGE_PLAN: usize = 100_000;

/// Treats each line as a statement. `insert`, `large` and `query` produce jobs, `broken` fails to plan,
/// `endless` is never planned, and other words do nothing. A script that contains `syntax` is rejected.
pub(super) struct FakePlanner;

pub(super) struct FakeScript {
    statements: Vec<ScriptStatement>,
    parallelism: u32,
}

impl Planner for FakePlanner {
    fn open(&self, script: &str, _: &Options, _: u32) -> Result<Box<dyn Script>, SqlError> {
        if script.contains("syntax") {
            return Err(SqlError::new(SqlErrorCode::Syntax, "not a word").at(Position { line: 1, column: 3 }));
        }
        let statements = script.lines().zip(1..).map(|(word, line)| ScriptStatement {
            text: word.to_owned(),
            makes_job: word != "set",
            is_query: word == "query",
            line,
        });
        Ok(Box::new(FakeScript { statements: statements.collect(), parallelism: 1 }))
    }
}

#[async_trait]
impl Script for FakeScript {
    fn statements(&self) -> &[ScriptStatement] {
        &self.statements
    }

    fn set_parallelism(&mut self, parallelism: u32) {
        self.parallelism = parallelism;
    }

    async fn run(&mut self, index: usize, job: JobId) -> Result<StatementOutcome, SqlError> {
        Ok(match self.statements[index].text.as_str() {
            "insert" => StatementOutcome::Job(Box::new(graph(job.0, &[self.parallelism], &[], &[]))),
            "large" => {
                let mut graph = graph(job.0, &[self.parallelism], &[], &[]);
                graph.vertices[0].fragment.plan = Bytes::from(vec![1; LARGE_PLAN]);
                StatementOutcome::Job(Box::new(graph))
            }
            "endless" => std::future::pending().await,
            "query" => StatementOutcome::Job(Box::new(query(job.0))),
            "broken" => return Err(SqlError::new(SqlErrorCode::UnknownTable, "there is no table `t`")),
            _ => StatementOutcome::Done { message: None },
        })
    }
}

/// A committer and checkpoint storage that records its calls. Commits fail until `failures` is used up.
#[derive(Default)]
pub(super) struct Recorder {
    pub(super) failures: Mutex<Vec<FailureKind>>,
    pub(super) committed: Mutex<Vec<(JobId, usize)>>,
    pub(super) aborted: Mutex<Vec<JobId>>,
    pub(super) records_commit_in_staged_output: Mutex<bool>,
    /// The stored manifests, keyed by URL.
    pub(super) manifests: Mutex<BTreeMap<String, Manifest>>,
}

#[async_trait]
impl Committer for Recorder {
    async fn commit(
        &self,
        job: JobId,
        outputs: &[SinkOutput],
        _: Arc<dyn CatalogAccess>,
    ) -> Result<(), Failure> {
        if let Some(kind) = self.failures.lock().pop() {
            return Err(Failure::new(kind, "the name node says no"));
        }
        self.committed.lock().extend(outputs.iter().map(|output| (job, output.committables.len())));
        Ok(())
    }

    fn records_commit_in_staged_output(&self, _: &SinkDescriptor) -> bool {
        *self.records_commit_in_staged_output.lock()
    }

    async fn undo(&self, _: JobId, _: &SinkDescriptor) -> Result<(), Failure> {
        self.failures.lock().pop().map_or(Ok(()), |kind| Err(Failure::new(kind, "some files are visible")))
    }

    async fn commit_checkpoint(
        &self,
        job: JobId,
        _: &SinkDescriptor,
        prepared: &[Committable],
    ) -> Result<(), Failure> {
        self.committed.lock().push((job, prepared.len()));
        Ok(())
    }

    async fn roll_back(&self, _: &SinkDescriptor, _: &[Committable]) -> Result<bool, Failure> {
        Ok(false)
    }

    async fn abort(&self, job: JobId, _: &SinkDescriptor) -> Result<(), Failure> {
        self.aborted.lock().push(job);
        Ok(())
    }
}

#[async_trait]
impl CheckpointStorage for Recorder {
    fn check(&self, url: &str) -> Result<(), Failure> {
        match url.contains("forbidden") {
            true => Err(Failure::new(FailureKind::Deterministic, format!("jobs may not name `{url}` here"))),
            false => Ok(()),
        }
    }

    async fn write(&self, url: &str, manifest: &Manifest) -> Result<(), Failure> {
        self.manifests.lock().insert(url.to_owned(), manifest.clone());
        Ok(())
    }

    async fn read(&self, url: &str) -> Result<Manifest, Failure> {
        let found = self.manifests.lock().get(url).cloned();
        found.ok_or_else(|| Failure::new(FailureKind::Io, format!("there is no `{url}`")))
    }

    async fn remove(&self, manifest: &str, _: &[String]) -> Result<(), Failure> {
        self.manifests.lock().remove(manifest);
        Ok(())
    }

    async fn dispose(&self, url: &str) -> Result<(), Failure> {
        let removed = self.manifests.lock().remove(&format!("{}/_metadata", url.trim_end_matches('/')));
        removed.map(drop).ok_or_else(|| Failure::new(FailureKind::Io, format!("there is no `{url}`")))
    }

    async fn remove_folder(&self, folder: &str) -> Result<(), Failure> {
        self.manifests.lock().retain(|kept, _| !kept.starts_with(folder));
        Ok(())
    }
}

pub(super) struct FakeWorker(pub(super) Session<ToLeader, ToWorker>);

impl FakeWorker {
    pub(super) async fn attach(manager: &JobManager, name: &str, slots: u32) -> FakeWorker {
        let (worker, leader) = Session::pair();
        manager.attach_worker(leader);
        let mut worker = FakeWorker(worker);
        worker.send(ToLeader::Register(registration(name, slots))).await;
        assert!(matches!(worker.receive().await, ToWorker::Welcome { .. }));
        worker
    }

    pub(super) async fn send(&self, message: ToLeader) {
        self.0.sender.send(message).await.unwrap();
    }

    pub(super) async fn receive(&mut self) -> ToWorker {
        self.0.receiver.recv().await.expect("the session is open")
    }

    /// Waits for the next `Deploy` command and returns its tasks.
    pub(super) async fn tasks(&mut self) -> Vec<Arc<TaskDescriptor>> {
        loop {
            if let ToWorker::Deploy { tasks, .. } = self.receive().await {
                return tasks;
            }
        }
    }

    /// Waits for the next `Deploy` command and returns its attempts.
    pub(super) async fn deployed(&mut self) -> Vec<Attempt> {
        self.tasks().await.iter().map(|task| task.attempt).collect()
    }

    pub(super) async fn update(&self, attempt: Attempt, update: TaskUpdate) {
        self.send(ToLeader::Task { attempt, update }).await;
    }

    pub(super) async fn finish(&self, attempt: Attempt) {
        let committables = vec![Committable(Bytes::from_static(b"file"))];
        self.update(
            attempt,
            TaskUpdate::Finished {
                metrics: TaskMetrics::default(),
                committables,
                last: None,
                exchanges: Default::default(),
            },
        )
        .await;
    }

    pub(super) async fn fail(&self, attempt: Attempt, kind: FailureKind) {
        let failure = Failure::new(kind, "it broke");
        self.update(attempt, TaskUpdate::Failed { failure, metrics: TaskMetrics::default() }).await;
    }
}

pub(super) async fn manager(options: &[(&str, &str)]) -> (JobManager, Arc<Recorder>) {
    let at_once = [("restart-strategy.exponential-delay.initial-backoff", "0 ms")];
    let options = at_once.iter().chain(options).copied().collect();
    manager_of(JobManagerConfig { options, ..JobManagerConfig::default() }).await
}

pub(super) async fn manager_of(config: JobManagerConfig) -> (JobManager, Arc<Recorder>) {
    let recorder = Arc::new(Recorder::default());
    let manager =
        JobManager::start(config, Arc::new(FakePlanner), recorder.clone(), recorder.clone()).await.unwrap();
    (manager, recorder)
}
