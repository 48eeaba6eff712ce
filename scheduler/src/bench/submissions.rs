//! The quorum member that `benches/submissions.rs` runs. Its stub planner turns every script into the same
//! small job, which isolates the cost of accepting, storing and ending jobs from that of SQL planning.

use std::{io, path::PathBuf, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use thalweg_graph::{Failure, FailureKind, JobId, Options, SqlError, exchange::ExchangeKind, options};
use tokio::net::TcpListener;

use super::{Error, NoCommitter, NoStorage, graph};
use crate::{
    Disk as _, Files, History, JobManager, JobManagerConfig, MemberConfig, Planner, Script, ScriptStatement,
    SharedFolder, StatementOutcome, blocking::run_blocking,
};

/// Size of each job's dummy plan.
const PLAN_BYTES: usize = 1 << 10;

/// Runs a quorum member on `listener` until serving fails. Ended jobs are archived under `history`.
pub async fn serve(member: MemberConfig, listener: TcpListener, history: PathBuf) -> Result<(), Error> {
    let jobs = (options::OPEN_JOBS_MAX.name, u32::MAX.to_string());
    let config = JobManagerConfig {
        options: [jobs].into_iter().collect(),
        quorum: Some(member),
        history: Some(History::open(Arc::new(Folder(history)), 10_000)),
        ..JobManagerConfig::default()
    };
    let manager =
        JobManager::start(config, Arc::new(OneJob), Arc::new(NoCommitter), Arc::new(NoStorage)).await?;
    Ok(manager.serve(listener).await?)
}

struct OneJob;

impl Planner for OneJob {
    fn open(&self, script: &str, _: &Options, _: u32) -> Result<Box<dyn Script>, SqlError> {
        let statement =
            ScriptStatement { text: script.to_owned(), makes_job: true, is_query: false, line: 1 };
        Ok(Box::new(OneStatement([statement])))
    }
}

struct OneStatement([ScriptStatement; 1]);

#[async_trait]
impl Script for OneStatement {
    fn statements(&self) -> &[ScriptStatement] {
        &self.0
    }

    fn set_parallelism(&mut self, _: u32) {}

    async fn run(&mut self, _: usize, job: JobId) -> Result<StatementOutcome, SqlError> {
        let mut graph = graph(1, ExchangeKind::Pipelined);
        graph.job = job;
        graph.edges.clear();
        graph.vertices.truncate(1);
        graph.vertices[0].fragment.plan = Bytes::from(vec![0; PLAN_BYTES]);
        Ok(StatementOutcome::Job(Box::new(graph)))
    }
}

/// A `SharedFolder` backed by a local directory.
struct Folder(PathBuf);

impl Folder {
    async fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(PathBuf) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Failure> {
        let folder = self.0.clone();
        let outcome = run_blocking(move || call(folder)).await.map_err(io::Error::other).flatten();
        outcome.map_err(|error| Failure::new(FailureKind::Io, error.to_string()))
    }
}

#[async_trait]
impl SharedFolder for Folder {
    async fn list(&self) -> Result<Vec<String>, Failure> {
        let names = |folder| {
            let files = std::fs::read_dir(folder)?;
            files.map(|file| Ok(file?.file_name().to_string_lossy().into_owned())).collect()
        };
        self.call(names).await
    }

    async fn read(&self, name: &str) -> Result<Option<Bytes>, Failure> {
        let name = name.to_owned();
        self.call(move |folder| Ok(Files.read(&folder.join(name))?.map(Bytes::from))).await
    }

    async fn write(&self, name: &str, bytes: Bytes) -> Result<(), Failure> {
        let name = name.to_owned();
        self.call(move |folder| Files.replace(&folder.join(name), &bytes)).await
    }

    async fn remove(&self, name: &str) -> Result<(), Failure> {
        let name = name.to_owned();
        self.call(move |folder| std::fs::remove_file(folder.join(name))).await
    }
}
