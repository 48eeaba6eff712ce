//! Runs an unbounded streaming job on a cluster of processes, and observes it through REST.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;
use thalweg::{Client, Execution};
use thalweg_graph::{JobId, Options};
use thalweg_integration::{
    logs::WithLogs as _,
    processes::{Cluster, ClusterConfig},
};
use thalweg_sql::Session;

/// A `rows-per-second` value high enough that `datagen` never throttles.
pub const UNLIMITED: u64 = 1_000_000_000;
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A running streaming job and the cluster that was started for it.
pub struct StreamJob {
    pub cluster: Cluster,
    client: Client,
    job: JobId,
    _checkpoints: tempfile::TempDir,
}

impl StreamJob {
    /// Starts a cluster that checkpoints to a temporary directory, runs `script` and tracks its last job.
    pub async fn start(mut config: ClusterConfig, parallelism: u32, script: &str) -> Result<Self> {
        let checkpoints = tempfile::Builder::new().prefix("thalweg-checkpoints-").tempdir()?;
        let dir = format!("file://{}", checkpoints.path().display());
        config.options.0.insert("execution.checkpointing.dir".to_owned(), dir);
        let cluster = Cluster::start(config).await?;
        let options: Options = [("parallelism.default", parallelism.to_string())].into_iter().collect();
        let mut client = Client::remote(&cluster.address, options).await?;
        let mut job = None;
        for statement in Session::parse(script)? {
            if let Execution::Job { job: started, .. } = client.execute(&statement).await? {
                job = Some(started);
            }
        }
        let Some(job) = job else { bail!("the script did not start a job") };
        Ok(Self { cluster, client, job, _checkpoints: checkpoints })
    }

    /// Fetches `path` relative to the job's REST resource, for example `/checkpoints`.
    pub async fn get(&self, path: &str) -> Result<Value> {
        self.cluster.get(&format!("/v1/jobs/{}{path}", self.job)).await
    }

    /// Returns the rows emitted so far by the first and the last vertex. Rows replayed after a restart are
    /// counted again.
    pub async fn rows(&self) -> Result<(u64, u64)> {
        let details = self.get("").await?;
        let vertices = details["vertices"].as_array().context("the job has no vertices")?;
        let rows = |vertex: Option<&Value>| vertex.and_then(|it| it["metrics"]["write-records"].as_u64());
        let (first, last) = (rows(vertices.first()), rows(vertices.last()));
        Ok((first.context("the source has no row count")?, last.context("the sink has no row count")?))
    }

    /// Measures the rows per second of the first and the last vertex over the next `time`.
    pub async fn rates(&self, time: Duration) -> Result<(f64, f64)> {
        let (before, started) = (self.rows().await?, Instant::now());
        tokio::time::sleep(time).await;
        let (after, seconds) = (self.rows().await?, started.elapsed().as_secs_f64());
        let rate = |before: u64, after: u64| after.saturating_sub(before) as f64 / seconds;
        Ok((rate(before.0, after.0), rate(before.1, after.1)))
    }

    /// Returns the recently completed checkpoints, newest first.
    pub async fn checkpoints(&self) -> Result<Vec<Value>> {
        let mut response = self.get("/checkpoints").await?;
        let Value::Array(history) = response["history"].take() else { return Ok(Vec::new()) };
        Ok(history.into_iter().filter(|one| one["status"] == "COMPLETED").collect())
    }

    /// Polls until the closure returns a value. Fails with the cluster's logs after `timeout`.
    pub async fn wait_for<T>(
        &self,
        description: &str,
        timeout: Duration,
        mut poll: impl AsyncFnMut(&Self) -> Result<Option<T>>,
    ) -> Result<T> {
        let deadline = Instant::now() + timeout;
        loop {
            if let Some(found) = poll(self).await.with_logs(|| self.cluster.logs())? {
                return Ok(found);
            }
            ensure!(
                Instant::now() < deadline,
                "timed out waiting for {description} after {} s\n{}",
                timeout.as_secs(),
                self.cluster.logs()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Cancels the job and shuts the cluster down.
    pub async fn cancel(self) -> Result<()> {
        self.client.jobs().cancel(self.job).await
    }
}
