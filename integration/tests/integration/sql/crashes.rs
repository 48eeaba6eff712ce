//! Fault injection for the SQL tests: kills a worker after a random checkpoint, so that the job must recover.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use anyhow::{Context as _, Result};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use thalweg::Client;
use thalweg_graph::{JobId, Options};
use thalweg_integration::{
    binary::binary,
    logs::WithLogs as _,
    processes::{Cluster, ClusterConfig},
};

use super::ROWS_PER_SECOND;

/// Two workers have enough slots for a job, so recovery need not wait for the replacement.
const WORKERS: usize = 3;
const SLOTS: u32 = 2;
const PARALLELISM_MAX: u32 = 4;
/// The worker is killed after at most this many checkpoints.
const CHECKPOINTS_MAX: u64 = 3;
/// The maximum extra delay, which lets the kill fall between checkpoints or during the next one.
const KILL_DELAY_MS_MAX: u64 = 10;
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A dedicated cluster whose workers the SQL tests kill.
pub struct Crashes {
    cluster: Cluster,
    /// The number of jobs that have been restored from a checkpoint.
    pub restored: AtomicUsize,
}

impl Crashes {
    /// Starts the cluster with short heartbeat intervals and restart delays.
    pub async fn start() -> Arc<Self> {
        let options: Options = [
            ("heartbeat.interval", "50 ms"),
            ("security.user-code.enabled", "true"),
            ("restart-strategy.type", "fixed-delay"),
            ("restart-strategy.fixed-delay.attempts", "10"),
            ("restart-strategy.fixed-delay.delay", "10 ms"),
        ]
        .into_iter()
        .collect();
        let config = ClusterConfig { options, ..ClusterConfig::new(binary(), WORKERS, SLOTS) };
        let cluster = Cluster::start(config).await.unwrap_or_else(|error| panic!("no cluster: {error:#}"));
        Arc::new(Self { cluster, restored: AtomicUsize::new(0) })
    }

    /// Creates a client with frequent checkpoints and a random parallelism and state backend.
    pub async fn client(self: &Arc<Self>, options: &Options, seed: u64) -> (Client, RandomCrashes) {
        let mut random = StdRng::seed_from_u64(seed);
        let folder = tempfile::tempdir().expect("cannot create a temporary directory");
        let checkpoints = format!("file://{}", folder.path().display());
        let (rate, parallelism) =
            (ROWS_PER_SECOND.to_string(), random.random_range(2..=PARALLELISM_MAX).to_string());
        let more: Options = [
            ("table.exec.source.rows-per-second", rate.as_str()),
            ("parallelism.default", parallelism.as_str()),
            ("state.backend.type", ["auto", "lsm", "memory"][random.random_range(0..3)]),
            ("execution.checkpointing.interval", "10 ms"),
            ("execution.checkpointing.dir", checkpoints.as_str()),
        ]
        .into_iter()
        .collect();
        let client = Client::remote(&self.cluster.address, options.overridden_by(&more)).await;
        let client = client.unwrap_or_else(|error| panic!("no client: {error:#}"));
        (client, RandomCrashes { crashes: Arc::clone(self), random, _folder: folder })
    }

    /// Waits until the job has completed `count` checkpoints.
    async fn checkpoints(&self, job: JobId, count: u64) -> Result<()> {
        let path = format!("/v1/jobs/{job}/checkpoints");
        while self.cluster.get(&path).await?["counts"]["completed"].as_u64() < Some(count) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

/// Chooses when and which worker to kill for the jobs of one session.
pub struct RandomCrashes {
    crashes: Arc<Crashes>,
    random: StdRng,
    _folder: tempfile::TempDir,
}

impl RandomCrashes {
    /// Waits for the job to end, killing a worker after a random checkpoint if the job gets that far.
    pub async fn wait_with_kill(&mut self, client: &Client, job: JobId) -> Result<()> {
        let Crashes { cluster, restored } = self.crashes.as_ref();
        let count = self.random.random_range(1..=CHECKPOINTS_MAX);
        let delay = Duration::from_millis(self.random.random_range(0..=KILL_DELAY_MS_MAX));
        let worker = self.random.random_range(0..WORKERS);
        tokio::select! {
            ended = client.wait(job) => return ended,
            reached = self.crashes.checkpoints(job, count) => reached?,
        }
        tokio::time::sleep(delay).await;
        cluster.kill_worker(worker);
        let describe = || format!("worker {worker} was killed {delay:?} after checkpoint {count}");
        let (ended, replaced) = tokio::join!(client.wait(job), cluster.replace_worker(worker));
        replaced?;
        ended.with_context(describe).with_logs(|| cluster.logs())?;
        let checkpoints = cluster.get(&format!("/v1/jobs/{job}/checkpoints")).await?;
        if checkpoints["counts"]["restored"].as_u64() > Some(0) {
            restored.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }
}
