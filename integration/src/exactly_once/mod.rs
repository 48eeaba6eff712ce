//! The exactly-once drill: checks end-to-end delivery from Kafka to Kafka and Parquet under faults.
//!
//! While a job with windows and updating joins runs, the drill kills or pauses workers and Kafka, kills the
//! JobManager and resets connections. The output is compared row by row with results computed without the
//! engine.

mod fault;
mod workload;

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use thalweg::{Client, Execution};
use thalweg_graph::{JobId, Options};
use thalweg_sql::Session;
use tokio::{task::JoinHandle, time::timeout};

pub use self::fault::Fault;
use self::workload::{POLL_INTERVAL, REMOVAL_TIMEOUT, Workload};
use crate::{
    kafka::Kafka,
    logs::WithLogs as _,
    processes::{Cluster, ClusterConfig},
};

/// Two workers have enough slots for a job, so one is spare.
pub const WORKERS: usize = 3;
pub const SLOTS: u32 = 1;
const PARALLELISM: u32 = 2;
/// How long a job may take to finish after its last fault.
const JOB_TIMEOUT: Duration = Duration::from_secs(180);

/// The parameters of an exactly-once drill.
#[derive(Debug, Clone)]
pub struct ExactlyOnceDrill {
    /// The number of records in the source topic.
    pub records: u64,
    /// The drill runs jobs until at least this many faults have been injected.
    pub faults: u32,
    /// An upper bound, because a job may finish before all its faults are injected.
    pub faults_per_job: usize,
    /// The kinds of fault to inject. They are shuffled, and each occurs once before any repeats.
    pub kinds: Vec<Fault>,
    /// Determines the order, targets and timing of the faults.
    pub seed: u64,
}

/// The report of one job whose output passed the checks.
#[derive(Debug, Clone, serde::Serialize)]
pub struct JobReport {
    /// The injected faults, each with its time in milliseconds since job submission.
    pub faults: Vec<(Fault, u64)>,
    pub total_ms: u64,
    /// Duration of the same job without faults.
    pub undisturbed_ms: u64,
    /// The number of output rows that were verified.
    pub rows: usize,
}

/// Runs the drill and calls `report` after each job. An error names the seed and the job that failed.
pub async fn run(
    mut config: ClusterConfig,
    drill: ExactlyOnceDrill,
    mut report: impl FnMut(&JobReport),
) -> Result<Vec<JobReport>> {
    let folder = tempfile::Builder::new().prefix("thalweg-exactly-once-").tempdir()?;
    let checkpoints = folder.path().join("checkpoints");
    std::fs::create_dir(&checkpoints)?;
    for (name, value) in [
        ("execution.checkpointing.interval", "200 ms"),
        ("execution.checkpointing.dir", format!("file://{}", checkpoints.display()).as_str()),
        ("execution.checkpointing.tolerable-failed-checkpoints", "1000"),
        ("restart-strategy.exponential-delay.initial-backoff", "50 ms"),
        ("restart-strategy.exponential-delay.max-backoff", "1 s"),
        ("restart-strategy.exponential-delay.attempts-before-reset-backoff", "1000"),
        ("heartbeat.interval", "300 ms"),
        ("heartbeat.timeout", "2 s"),
    ] {
        config.options.0.insert(name.to_owned(), value.to_owned());
    }
    let kafka = Kafka::start(&[])?;
    let cluster = Cluster::start(config).await?;
    let workload = Workload::prepare(&kafka, drill.records).await?;
    let testbed = Testbed { kafka, cluster, checkpoints, folder: folder.path().to_owned(), workload };
    let mut random = StdRng::seed_from_u64(drill.seed);
    let baseline =
        testbed.job("undisturbed", &mut random, &[], Duration::ZERO).await.context("undisturbed")?;
    let baseline = Duration::from_millis(baseline.total_ms);
    let mut outcomes = Vec::new();
    let (mut kinds, mut injected) = (Vec::new(), 0);
    while injected < drill.faults {
        let number = outcomes.len();
        let mut faults = Vec::new();
        while faults.len() < drill.faults_per_job {
            if kinds.is_empty() {
                kinds.clone_from(&drill.kinds);
                kinds.shuffle(&mut random);
            }
            faults.extend(kinds.pop());
        }
        let name = format!("disturbed{number}");
        let result = testbed.job(&name, &mut random, &faults, baseline).await;
        let outcome = result
            .with_context(|| format!("seed {}, job {number}", drill.seed))
            .with_logs(|| testbed.cluster.logs())?;
        // If the job finished early, its remaining faults carry over to the next job.
        kinds.extend(faults.drain(outcome.faults.len()..));
        injected += outcome.faults.len() as u32;
        report(&outcome);
        outcomes.push(outcome);
    }
    Ok(outcomes)
}

struct Testbed {
    kafka: Kafka,
    cluster: Cluster,
    checkpoints: PathBuf,
    folder: PathBuf,
    workload: Workload,
}

/// A submitted job and the task that waits for it to end.
struct RunningJob {
    job: JobId,
    /// The URL of the checkpoint that the job was restored from.
    from: Option<String>,
    ended: JoinHandle<Result<()>>,
}

impl Testbed {
    async fn job(
        &self,
        name: &str,
        random: &mut StdRng,
        faults: &[Fault],
        baseline: Duration,
    ) -> Result<JobReport> {
        let tables = self.folder.join(name);
        self.workload.create_outputs(&self.kafka, name).await?;
        let start = Instant::now();
        let mut running = self.submit(name, &tables, None).await?;
        let (mut injected, mut abandoned) = (Vec::new(), Vec::new());
        for fault in faults.iter().copied() {
            let pause = baseline.mul_f64(random.random_range(0.0..0.5));
            let worker = random.random_range(0..WORKERS);
            if let Ok(ended) = timeout(pause, &mut running.ended).await {
                ended?.with_context(|| format!("after {injected:?} the job ended"))?;
                break;
            }
            injected.push((fault, start.elapsed().as_millis() as u64));
            eprintln!("{name}: {fault:?} of worker {worker} after {} ms", start.elapsed().as_millis());
            fault.inject(&self.kafka, &self.cluster, worker).await.with_context(|| format!("{fault:?}"))?;
            if fault == Fault::KillJobManager {
                // The new JobManager does not know the job, so stop waiting for it.
                running.ended.abort();
                let own = latest_checkpoint(&self.checkpoints.join(running.job.to_string()))?;
                if own.is_none() && self.workload.has_output(&tables) {
                    eprintln!("{name}: the job had already finished");
                    running.ended = tokio::spawn(async { Ok(()) });
                    break;
                }
                if own.is_none() {
                    // Only the workers still know of this job. They must clean up its files.
                    abandoned.push(running.job);
                }
                // If the job completed no checkpoint, reuse the one that it was restored from.
                running = self.submit(name, &tables, own.or(running.from)).await?;
            }
        }
        let job = running.job;
        if !running.ended.is_finished() {
            let ended = timeout(JOB_TIMEOUT, &mut running.ended).await;
            let seconds = JOB_TIMEOUT.as_secs();
            ended
                .with_context(|| format!("after {injected:?} the job did not end in {seconds} s"))??
                .with_context(|| format!("after {injected:?}"))?;
        }
        let total = start.elapsed();
        // A paused worker may resume after the job has ended and recreate its directories before it learns
        // that its tasks are stale.
        self.wait_until_idle().await?;
        let state_of = |job: &JobId| self.checkpoints.join(job.to_string());
        let mut leftovers: Vec<PathBuf> = abandoned.iter().chain([&job]).map(state_of).collect();
        leftovers.extend(staging_folders(&tables)?);
        wait_until_removed(&leftovers).await?;
        let rows = self
            .workload
            .check(&self.kafka, name, &tables)
            .await
            .with_context(|| format!("after {injected:?}"))?;
        Ok(JobReport {
            faults: injected,
            total_ms: total.as_millis() as u64,
            undisturbed_ms: baseline.as_millis() as u64,
            rows,
        })
    }

    /// Waits until all workers are registered and all slots are free.
    async fn wait_until_idle(&self) -> Result<()> {
        let deadline = Instant::now() + REMOVAL_TIMEOUT;
        loop {
            let overview = self.cluster.get("/v1/overview").await?;
            if overview["slots-available"].as_u64() == Some(WORKERS as u64 * u64::from(SLOTS)) {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "not all slots are free after the job ended: {overview}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Submits the job, restoring it from the checkpoint `from` if one is given.
    async fn submit(&self, name: &str, tables: &Path, from: Option<String>) -> Result<RunningJob> {
        let mut options: Options = [("parallelism.default", PARALLELISM.to_string())].into_iter().collect();
        options.0.extend(from.clone().map(|url| ("execution.state-recovery.path".to_owned(), url)));
        options.0.insert("execution.runtime-mode".to_owned(), "STREAMING".to_owned());
        let mut client = Client::remote(&self.cluster.address, options).await?;
        client.sql(&self.workload.create_tables(&self.kafka, name, tables)).await?;
        let statement = Session::parse(workload::JOB)?.into_iter().next().context("the script is empty")?;
        let Execution::Job { job, .. } = client.execute(&statement).await? else {
            bail!("the statement did not start a job")
        };
        Ok(RunningJob { job, from, ended: tokio::spawn(async move { client.wait(job).await }) })
    }
}

fn staging_folders(table: &Path) -> Result<Vec<PathBuf>> {
    let paths = std::fs::read_dir(table)?.map(|entry| entry.map(|entry| entry.path()));
    let paths: Vec<PathBuf> = paths.collect::<std::io::Result<_>>()?;
    let is_staging =
        |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(".staging-"));
    Ok(paths.into_iter().filter(is_staging).collect())
}

async fn wait_until_removed(paths: &[PathBuf]) -> Result<()> {
    let deadline = Instant::now() + REMOVAL_TIMEOUT;
    for path in paths {
        while path.exists() {
            ensure!(Instant::now() < deadline, "`{}` was left behind", path.display());
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

/// Returns the URL of the latest completed checkpoint in a job's checkpoint directory.
fn latest_checkpoint(folder: &Path) -> Result<Option<String>> {
    let Ok(entries) = std::fs::read_dir(folder) else { return Ok(None) };
    let mut newest: Option<(u64, PathBuf)> = None;
    for entry in entries {
        let path = entry?.path();
        let number = path.file_name().and_then(|name| name.to_str()?.strip_prefix("chk-")?.parse().ok());
        let Some(number) = number.filter(|_| path.join("_metadata").exists()) else { continue };
        if newest.as_ref().is_none_or(|(known, _)| *known < number) {
            newest = Some((number, path));
        }
    }
    Ok(newest.map(|(_, path)| format!("file://{}", path.display())))
}
