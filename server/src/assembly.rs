//! Assembles a JobManager or a worker from options, for standalone processes and YARN containers alike.

use std::{
    io::{self, Write as _},
    sync::Arc,
};

use anyhow::{Context as _, Result, ensure};
use thalweg_adapters::{
    backup_files,
    checkpoint_files::CheckpointFiles,
    connectors,
    data_sensor::DataSensor,
    executable_files::{ExecutableFiles, LoneJobManager},
    hadoop_groups::HadoopGroups,
    script_planner::ScriptPlanner,
    shared_files,
    table_committer::TableCommitter,
};
use thalweg_graph::{Options, WorkerId, options};
use thalweg_process::{executable_pages, host, interrupt::Shutdown, resident};
use thalweg_scheduler::{JobManager, JobManagerConfig, LogRing, OptionalSensor, PageFiles};
use thalweg_worker::{LeaderLink, Worker, WorkerConfig};

use crate::{impersonation, notifier::AllowlistNotifier, ports::Ports, spnego};

/// Opens the stores that the options name, and starts a JobManager with them. It serves no port yet.
pub async fn start_job_manager(config: JobManagerConfig) -> Result<JobManager> {
    start(config, false).await
}

/// Like [`start_job_manager`], for a JobManager that shares nothing with others.
pub async fn start_lone_job_manager(config: JobManagerConfig) -> Result<JobManager> {
    start(config, true).await
}

async fn start(mut config: JobManagerConfig, is_alone: bool) -> Result<JobManager> {
    config.kerberos = spnego::from_options(&config.options).await?;
    // The leader believes a follower about a user only if it has the secret.
    ensure!(
        config.kerberos.is_none() || config.quorum.is_none() || is_alone || config.security.secret.is_some(),
        "`security.spnego.enabled` needs a cluster secret in a quorum; set `security.cluster.secret-file`"
    );
    config.page = PageFiles(thalweg_web::FILES);
    config.notifier = Some(Arc::new(AllowlistNotifier::new(&config.options)?));
    let connectors = connectors::open(&config.options)?;
    config.token_issuer = impersonation::start(&config.options, &config.security, &connectors).await?;
    config.sensing = OptionalSensor(Some(Arc::new(DataSensor::new(connectors.clone(), &config.options))));
    config.groups = Some(Arc::new(HadoopGroups::new(&connectors)));
    config.history = shared_files::history(&config.options, &connectors)?;
    config.backup = backup_files::open(&config.options)?;
    ensure!(
        config.backup.is_none() || config.quorum.is_some(),
        "a JobManager that keeps its state in memory cannot have a backup: set `{}` to `raft`",
        options::HA_TYPE.name
    );
    if config.quorum.is_some() && !is_alone {
        (config.graphs, config.artifacts) = shared_files::of_quorum(&config.options, &connectors)?.unzip();
    }
    if config.quorum.is_some() {
        config.revoked_tokens = shared_files::revoked_tokens(&config.options, &connectors);
    }
    let lone = is_alone.then(|| LoneJobManager {
        host: host::name(),
        state_dir: config.quorum.as_ref().map(|quorum| quorum.folder.clone()),
    });
    config.executables = ExecutableFiles::open(&config.options, lone, &connectors)?;
    let planner = Arc::new(ScriptPlanner::new(connectors.clone()));
    let committer = Arc::new(TableCommitter::new(connectors.clone()));
    let storage = Arc::new(CheckpointFiles::new(connectors.clone()));
    let options = config.options.clone();
    let job_manager = match is_alone {
        true => JobManager::start_alone(config, planner, committer, storage).await?,
        false => JobManager::start(config, planner, committer, storage).await?,
    };
    thalweg_gateway::mount(&job_manager, options, connectors)?;
    Ok(job_manager)
}

/// Reads and validates the settings of a worker with a data port.
pub fn worker_config(options: &Options) -> Result<WorkerConfig> {
    let id = Some(options.get(&options::WORKER_ID)?).filter(|id| !id.is_empty()).map(WorkerId);
    // A port of a range is chosen when the worker starts.
    let port = Ports::from_options(options, &options::WORKER_DATA_PORTS)?.single().unwrap_or(0);
    let options =
        options.overridden_by(&Options::from_iter([(options::WORKER_DATA_PORTS.name, port.to_string())]));
    let config = WorkerConfig { id, ..WorkerConfig::from_options(&options, &host::name())? };
    config.security.check_serves()?;
    Ok(config)
}

/// Starts a worker that registers with whichever of `job_managers` leads.
pub async fn start_worker(
    options: &Options,
    config: WorkerConfig,
    job_managers: Vec<String>,
) -> Result<Worker> {
    resident::limit_to(config.memory_bytes);
    executable_pages::unmap_periodically();
    let connectors = connectors::open_for(options, &config)?;
    let start = |config| {
        Worker::start(config, Arc::clone(&connectors), LeaderLink::Remote { addresses: job_managers.clone() })
    };
    let ports = Ports::from_options(options, &options::WORKER_DATA_PORTS)?;
    let (Some(ip), None) = (config.bind, ports.single()) else { return Ok(start(config).await?) };
    let mut taken = Vec::new();
    loop {
        let data_port = ports.bind(ip, |port| taken.contains(&port)).await?.local_addr()?.port();
        match start(WorkerConfig { data_port, ..config.clone() }).await {
            // Another worker of this host has bound the port in the meantime.
            Err(thalweg_worker::Error::Bind { .. }) => taken.push(data_port),
            started => return Ok(started?),
        }
    }
}

/// Runs a worker until a signal or the JobManager stops it. If the first signal is SIGTERM, it drains. Returns
/// whether it has got a signal.
pub async fn run_worker(options: &Options, config: WorkerConfig, job_managers: Vec<String>) -> Result<bool> {
    let mut shutdown = Shutdown::listen()?;
    let mut drain_timeout = Some(options.get(&options::WORKER_DRAIN_TIMEOUT)?);
    let (slots, address) = (config.slots, job_managers.join(","));
    let mut worker = start_worker(options, config, job_managers).await?;
    worker.serve_log(|job| LogRing::of_process().about(job));
    worker.forward_warnings(|| LogRing::of_process().take_warnings());
    // Scripts and tests wait for this line.
    writeln!(
        io::stdout(),
        "Worker {} ready with {slots} slots for the JobManager at {address}",
        worker.id()
    )?;
    let reason = loop {
        let signal = tokio::select! {
            reason = worker.stopped() => break reason,
            signal = shutdown.requested() => signal,
        };
        tracing::info!(signal, "stopping");
        match drain_timeout.take().filter(|_| signal == "SIGTERM") {
            Some(timeout) => worker.drain(timeout),
            None => worker.stop(),
        }
    };
    let reason = reason.context("the worker stopped")?;
    tracing::info!(reason, "stopped");
    Ok(drain_timeout.is_none())
}
