//! Embedded mode: a JobManager and one worker in this process, connected by channels. It opens no port,
//! unless it is to serve the web page.

mod scratch_checkpoints;
mod web_page;

use std::{sync::Arc, thread, time::Duration};

use anyhow::{Context as _, Result, bail};
use async_trait::async_trait;
use futures::{StreamExt as _, future::BoxFuture};
use thalweg_adapters::{
    catalog::Folders, checkpoint_files::CheckpointFiles, connectors, job_id, script_planner::ScriptPlanner,
    session, table_committer::TableCommitter,
};
use thalweg_connectors::ConnectorRegistry;
use thalweg_graph::{
    JobGraph, JobId, Options, WorkerId,
    checkpoint::AfterBarrier,
    options::{self, MemorySize},
};
use thalweg_plan::Target;
use thalweg_process::{memory, resident};
use thalweg_rpc::Session as RpcSession;
use thalweg_scheduler::{
    DispatcherHandle, JobManager, JobManagerConfig, JobSummary, PageFiles, SavepointRequest, SavepointStatus,
    diagnosis::Diagnosis, savepoint_folder, view::VertexEventTime,
};
use thalweg_sql::{Outcome, Session, Statement, session::ParsedTables};
use thalweg_worker::{LeaderLink, Worker, WorkerConfig};
use tokio_stream::wrappers::WatchStream;

use self::{scratch_checkpoints::ScratchCheckpoints, web_page::WebPage};
use crate::{
    backend::{Backend, JobLine, Jobs, ProgressStream},
    rows::Rows,
};

const HOST: &str = "localhost";

/// How often a pending savepoint is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A JobManager and a worker in this process.
pub struct Embedded {
    job_manager: JobManager,
    worker: Worker,
    planner: Arc<ScriptPlanner>,
    connectors: Arc<ConnectorRegistry>,
    catalogs: Arc<Folders>,
    threads: u32,
    checkpoints: ScratchCheckpoints,
    page: Option<WebPage>,
}

impl Embedded {
    /// Starts the JobManager and the worker. By default they use all cores and half of the memory.
    pub fn start(options: &Options) -> BoxFuture<'_, Result<Embedded>> {
        Box::pin(async move {
            let threads = threads(options)?;
            let catalogs = Arc::new(Folders::of(options)?);
            let config = WorkerConfig {
                id: Some(WorkerId(format!("{HOST}:{}", std::process::id()))),
                host: HOST.to_owned(),
                bind: None,
                data_port: 0,
                // The session may raise its parallelism later.
                slots: threads.max(cores()).max(options.get(&options::TASK_SLOTS)?),
                memory_bytes: memory_bytes(options)?,
                ..WorkerConfig::from_options(&without_peers(options), HOST)?
            };
            resident::limit_to(config.memory_bytes);
            let connectors = connectors::open_for(&connectors::with_user_code(options), &config)?;
            let planner = Arc::new(ScriptPlanner::new(connectors.clone()));
            let committer = Arc::new(TableCommitter::new(connectors.clone()));
            let storage = Arc::new(CheckpointFiles::new(connectors.clone()));
            let page = PageFiles(thalweg_web::FILES);
            let manager_config =
                JobManagerConfig { options: options.clone(), page, ..JobManagerConfig::default() };
            let job_manager = JobManager::start(manager_config, planner.clone(), committer, storage)
                .await
                .context("cannot start the JobManager")?;
            let (to_worker, to_leader) = RpcSession::pair();
            job_manager.attach_worker(to_worker);
            let worker = Worker::start(config, connectors.clone(), LeaderLink::InProcess(to_leader)).await?;
            let tmp_dir = options.tmp_dirs()?.into_iter().next().unwrap_or_else(std::env::temp_dir);
            Ok(Embedded {
                page: WebPage::serve(&job_manager, options).await?,
                job_manager,
                worker,
                planner,
                connectors,
                catalogs,
                threads,
                checkpoints: ScratchCheckpoints::under(&tmp_dir),
            })
        })
    }

    /// Starts a batch job that the caller has planned.
    #[doc(hidden)]
    pub async fn submit(&self, graph: JobGraph) -> Result<JobId> {
        Ok(self.job_manager.dispatcher().submit(graph).await?)
    }

    /// Creates a SQL session that plans jobs for this process.
    pub fn session(&self, options: Options) -> Session {
        let mut options = options.with_current_names();
        // A local directory is a safe default here, because there are no remote workers.
        let folder = options.0.entry(options::CHECKPOINT_DIR.name.to_owned()).or_default();
        if folder.is_empty() {
            *folder = self.checkpoints.url();
        }
        self.checkpoints.keep_restore_point(&options);
        let mut session =
            session::open(self.connectors.clone(), options, Target::Embedded { threads: self.threads });
        if self.page.is_some() {
            session.describe_jobs();
        }
        session.use_catalog_stores(self.catalogs.clone(), ParsedTables::default());
        session
    }
}

/// Removes the secret, the TLS options and the data port. Embedded mode accepts no connections, and its user
/// may not be able to read those files.
fn without_peers(options: &Options) -> Options {
    let prefixes = ["security.cluster.", "security.ssl.", options::WORKER_DATA_PORTS.name];
    let is_for_peers = |name: &str| prefixes.iter().any(|prefix| name.starts_with(prefix));
    options
        .0
        .iter()
        .filter(|(name, _)| !is_for_peers(name))
        .map(|(name, value)| (name.as_str(), value.as_str()))
        .collect()
}

fn threads(options: &Options) -> Result<u32> {
    let configured = options.get(&options::PARALLELISM_DEFAULT)?;
    Ok(if configured > 0 { configured } else { cores() })
}

fn cores() -> u32 {
    thread::available_parallelism().map_or(1, |cores| cores.get() as u32)
}

fn memory_bytes(options: &Options) -> Result<u64> {
    if let Some(MemorySize(bytes)) = options.get_optional(&options::PROCESS_MEMORY)? {
        return Ok(bytes);
    }
    match memory::available_bytes() {
        Some(bytes) => Ok(bytes / 2),
        None => Ok(options.get(&options::PROCESS_MEMORY)?.0),
    }
}

impl Drop for Embedded {
    fn drop(&mut self) {
        // First, so that no job counts as failed because its worker has left.
        self.checkpoints.close();
        self.worker.stop();
    }
}

#[async_trait]
impl Backend for Embedded {
    async fn start(&mut self, session: &mut Session, statement: &Statement) -> Result<Option<JobId>> {
        self.checkpoints.keep_restore_point(session.options());
        let Outcome::Job(graph) = session.execute(statement, job_id::random()).await? else {
            return Ok(None);
        };
        if graph.follows_schema() {
            self.planner.remember(graph.job, session, statement);
        }
        let claim = self.checkpoints.claim(&graph);
        let dispatcher = self.job_manager.dispatcher();
        let job = dispatcher.submit(*graph).await?;
        if let Some(claim) = claim {
            self.checkpoints.release_at_end(claim, dispatcher.watch(job).await?);
        }
        Ok(Some(job))
    }

    fn remember(&mut self, _statement: &Statement) {}

    fn jobs(&self) -> Arc<dyn Jobs> {
        Arc::new(LocalJobs(self.job_manager.dispatcher()))
    }
}

/// Implements `Jobs` with direct calls to the dispatcher.
#[doc(hidden)]
pub struct LocalJobs(pub DispatcherHandle);

#[async_trait]
impl Jobs for LocalJobs {
    async fn list(&self) -> Result<Vec<JobLine>> {
        let jobs = self.0.jobs().await?.into_iter();
        let line = |job: JobSummary| JobLine {
            job: job.job,
            name: job.name,
            status: job.status,
            start_ms: job.submitted.0 as i64,
        };
        Ok(jobs.map(line).collect())
    }

    async fn watch(&self, job: JobId) -> Result<ProgressStream> {
        Ok(WatchStream::new(self.0.watch(job).await?).map(Ok).boxed())
    }

    async fn result(&self, job: JobId) -> Result<Rows> {
        Rows::open(self.0.result(job).await?).await
    }

    async fn live_result(&self, job: JobId) -> Result<Rows> {
        self.result(job).await
    }

    async fn event_time(&self, job: JobId) -> Result<Vec<VertexEventTime>> {
        Ok(self.0.event_time(job).await?)
    }

    async fn why(&self, job: JobId) -> Result<Diagnosis> {
        Ok(self.0.why(job).await?)
    }

    async fn cancel(&self, job: JobId) -> Result<()> {
        Ok(self.0.cancel(job).await?)
    }

    async fn stop_with_savepoint(&self, job: JobId, drain: bool) -> Result<String> {
        self.savepoint(job, None, if drain { AfterBarrier::Drain } else { AfterBarrier::Stop }).await
    }

    async fn savepoint(&self, job: JobId, target: Option<String>, then: AfterBarrier) -> Result<String> {
        let details = self.0.job(job).await?;
        let folder = savepoint_folder(job, &details.options, target, job_id::random());
        let folder = folder
            .with_context(|| format!("a savepoint needs a folder: set `{}`", options::SAVEPOINT_DIR.name))?;
        let trigger = job_id::random().to_string();
        let order = SavepointRequest { trigger: trigger.clone(), folder: Some(folder), then };
        self.0.savepoint(job, order).await?;
        loop {
            match self.0.savepoint_status(job, &trigger).await? {
                SavepointStatus::InProgress => tokio::time::sleep(POLL_INTERVAL).await,
                SavepointStatus::Completed(folder) => return Ok(folder),
                SavepointStatus::Failed(why) => bail!("{why}"),
            }
        }
    }
}
