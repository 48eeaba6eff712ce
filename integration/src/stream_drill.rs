//! The streaming drill: kills workers at random times during a checkpointed streaming job.
//!
//! The output is compared row by row with the same query in batch mode. No row may be lost or duplicated, and
//! no temporary file may remain. Other drills reuse the job and the comparison.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use arrow::{
    array::RecordBatch,
    util::display::{ArrayFormatter, FormatOptions},
};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use thalweg::{Client, Execution};
use thalweg_graph::{JobId, Options};
use thalweg_sql::Session;

use crate::{
    logs::WithLogs as _,
    processes::{Cluster, ClusterConfig},
    wait,
};

/// Two workers have enough slots for the job, so one is spare.
pub const WORKERS: usize = 3;
pub const SLOTS: u32 = 1;
const PARALLELISM: u32 = 2;
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const JOB_TIMEOUT: Duration = Duration::from_secs(180);

/// How many times a query is rerun after its result was lost in a leader change.
const RESULT_RETRIES_MAX: u32 = 3;

/// The size and rate of the streaming job's input.
#[derive(Debug, Clone, Copy)]
pub struct SourceRows {
    pub count: u64,
    /// The rate limit, or `None` to run at full speed.
    pub per_second: Option<u64>,
}

impl From<u64> for SourceRows {
    fn from(count: u64) -> Self {
        Self { count, per_second: None }
    }
}

/// The parameters of a streaming drill.
#[derive(Debug, Clone)]
pub struct StreamDrill {
    /// The number of input rows per job.
    pub rows: u64,
    pub jobs: u32,
    /// The number of workers to kill per job, one at a time.
    pub kills: u32,
    /// Determines which workers are killed and when.
    pub seed: u64,
    /// The URL of the checkpoint directory. Defaults to a local temporary directory.
    pub checkpoints: Option<String>,
}

/// The report of one job whose output passed the checks.
#[derive(Debug, Clone, serde::Serialize)]
pub struct JobReport {
    /// The scheduled time of each kill, relative to job submission.
    pub kills_after_ms: Vec<u64>,
    pub restarts: u64,
    pub total_ms: u64,
    /// Duration of the same job without faults.
    pub undisturbed_ms: u64,
    /// The longest gap between two commits of output, or `None` if all output appeared at once.
    pub longest_gap_ms: Option<u64>,
    /// The number of output rows that were verified.
    pub rows: usize,
}

/// Runs the drill and calls `report` after each job. An error names the seed and the job that failed.
pub async fn run(
    mut config: ClusterConfig,
    drill: StreamDrill,
    mut report: impl FnMut(&JobReport),
) -> Result<Vec<JobReport>> {
    let folder = tempfile::Builder::new().prefix("thalweg-stream-drill-").tempdir()?;
    let local = folder.path().join("checkpoints");
    std::fs::create_dir(&local)?;
    let checkpoints = drill.checkpoints.clone().unwrap_or_else(|| format!("file://{}", local.display()));
    configure(&mut config, &checkpoints);
    let baseline = Baseline::run(config, drill.rows.into(), folder.path()).await?;
    let Baseline { cluster, mut runner, expected, time: baseline, .. } = baseline;
    let mut random = StdRng::seed_from_u64(drill.seed);
    let mut outcomes = Vec::new();
    for number in 0..drill.jobs {
        let mut moments: Vec<Duration> =
            (0..drill.kills).map(|_| baseline.mul_f64(random.random_range(0.0..1.0))).collect();
        moments.sort();
        let workers: Vec<usize> = moments.iter().map(|_| random.random_range(0..WORKERS)).collect();
        let describe = || format!("seed {}, job {number}: workers {workers:?} at {moments:?}", drill.seed);
        let kill = async |start: Instant| {
            for (moment, worker) in moments.iter().zip(&workers) {
                tokio::time::sleep_until((start + *moment).into()).await;
                cluster.kill_worker(*worker);
                cluster.replace_worker(*worker).await?;
            }
            Ok(())
        };
        let result = runner.stream(&format!("disturbed{number}"), &expected, kill).await;
        let JobRun { total, job, longest_gap } =
            result.with_context(describe).with_logs(|| cluster.logs())?;
        wait_for_checkpoint_deletion(&local).await.with_context(describe)?;
        let details = cluster.get(&format!("/v1/jobs/{job}")).await?;
        let outcome = JobReport {
            kills_after_ms: moments.iter().map(|moment| moment.as_millis() as u64).collect(),
            restarts: details["restarts"].as_u64().unwrap_or_default(),
            total_ms: total.as_millis() as u64,
            undisturbed_ms: baseline.as_millis() as u64,
            longest_gap_ms: longest_gap.map(|gap| gap.as_millis() as u64),
            rows: expected.len(),
        };
        report(&outcome);
        outcomes.push(outcome);
    }
    Ok(outcomes)
}

/// Configures quick restarts and frequent checkpoints to the URL `checkpoints`.
pub(crate) fn configure(config: &mut ClusterConfig, checkpoints: &str) {
    for (name, value) in [
        ("execution.checkpointing.interval", "100 ms"),
        ("execution.checkpointing.dir", checkpoints),
        ("restart-strategy.exponential-delay.initial-backoff", "50 ms"),
    ] {
        config.options.0.insert(name.to_owned(), value.to_owned());
    }
}

async fn client(cluster: &Cluster, rows: SourceRows) -> Result<Client> {
    let options: Options = [("parallelism.default", PARALLELISM.to_string())].into_iter().collect();
    let options = cluster.client_options().overridden_by(&options);
    let mut client = Client::remote(&cluster.address, options).await?;
    client.sql(&create_source(rows)).await?;
    Ok(client)
}

/// Returns the DDL of the `events` table, which has 100 keys and 1,000 rows per second of event time.
pub(crate) fn create_source(SourceRows { count: rows, per_second }: SourceRows) -> String {
    let last = rows - 1;
    let rate = per_second.map(|rows| format!("'rows-per-second' = '{rows}', ")).unwrap_or_default();
    format!(
        "CREATE TABLE events (id BIGINT, k BIGINT, v BIGINT, \
           ts AS CAST(TIMESTAMPADD(SECOND, CAST(id / 1000 AS INT), TIMESTAMP '2026-01-01 00:00:00') AS TIMESTAMP(3)), \
           WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) \
         WITH ('connector' = 'datagen', 'number-of-rows' = '{rows}', {rate}\
           'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '{last}', \
           'fields.k.min' = '0', 'fields.k.max' = '99', 'fields.v.min' = '1', 'fields.v.max' = '1000')"
    )
}

/// Hopping windows span several panes, so their state lives across many checkpoints.
pub(crate) const QUERY: &str = "SELECT window_end, k, COUNT(*) AS n, SUM(v) AS s \
                     FROM TABLE(HOP(TABLE events, DESCRIPTOR(ts), INTERVAL '20' SECOND, INTERVAL '60' SECOND)) \
                     GROUP BY window_start, window_end, k";

/// A multiset of rows: maps each row, formatted as `a|b|c`, to its number of occurrences.
pub type RowCounts = BTreeMap<String, usize>;

/// A cluster and the measurements from running the streaming job on it once without faults.
pub(crate) struct Baseline {
    pub cluster: Cluster,
    pub runner: JobRunner,
    /// The result of the same query in batch mode.
    pub expected: RowCounts,
    pub time: Duration,
    /// The longest gap between two commits of output, or `None` if all output appeared at once.
    pub longest_gap: Option<Duration>,
}

impl Baseline {
    /// Starts a cluster and runs the job once without faults. Output tables are created in `folder`.
    pub(crate) async fn run(config: ClusterConfig, rows: SourceRows, folder: &Path) -> Result<Self> {
        let cluster = Cluster::start(config).await?;
        let mut runner = JobRunner::new(&cluster, rows, folder).await?;
        let expected = runner.batch().await.context("as a batch")?;
        let result = runner.stream("undisturbed", &expected, async |_| Ok(())).await?;
        Ok(Self { cluster, runner, expected, time: result.total, longest_gap: result.longest_gap })
    }
}

/// The measurements from one run of the streaming job.
pub(crate) struct JobRun {
    pub total: Duration,
    pub job: JobId,
    /// The longest gap between two commits of output, or `None` if all output appeared at once.
    pub longest_gap: Option<Duration>,
}

/// A client session that runs the drill's query and checks its output.
pub(crate) struct JobRunner {
    client: Client,
    folder: PathBuf,
}

impl JobRunner {
    async fn new(cluster: &Cluster, rows: SourceRows, folder: &Path) -> Result<Self> {
        Ok(Self { client: client(cluster, rows).await?, folder: folder.to_owned() })
    }

    /// Computes the expected result in batch mode.
    async fn batch(&mut self) -> Result<RowCounts> {
        self.client.sql("SET 'execution.runtime-mode' = 'BATCH'").await?;
        self.rows(QUERY).await
    }

    /// Returns a query's rows, rerunning it if the result was lost in a leader change.
    async fn rows(&mut self, query: &str) -> Result<RowCounts> {
        let mut tries = 0;
        loop {
            match self.client.sql(query).await {
                Ok(batches) => return counted(&batches),
                Err(error) if tries < RESULT_RETRIES_MAX && error.to_string().contains("is gone") => {
                    tries += 1
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Runs the streaming job concurrently with `meanwhile`, then checks `table` against `expected`. The sink
    /// commits files at every checkpoint.
    pub(crate) async fn stream(
        &mut self,
        table: &str,
        expected: &RowCounts,
        meanwhile: impl AsyncFnOnce(Instant) -> Result<()>,
    ) -> Result<JobRun> {
        let path = self.folder.join(table);
        let create = format!(
            "CREATE TABLE {table} (window_end TIMESTAMP(3), k BIGINT, n BIGINT, s BIGINT) \
             WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'parquet', \
                   'sink.rolling-policy.rollover-interval' = '1 ms')",
            path.display()
        );
        self.client.sql(&create).await?;
        self.client.sql("SET 'execution.runtime-mode' = 'STREAMING'").await?;
        let start = Instant::now();
        let insert = format!("INSERT INTO {table} {QUERY}");
        let statement = Session::parse(&insert)?.into_iter().next().context("the script is empty")?;
        let Execution::Job { job, .. } = self.client.execute(&statement).await? else {
            bail!("`{insert}` did not start a job");
        };
        let ended = tokio::time::timeout(JOB_TIMEOUT, self.client.wait(job));
        let running = async { tokio::join!(ended, meanwhile(start)) };
        let ((ended, meanwhile), longest_gap) = with_longest_gap(&path, running).await;
        meanwhile?;
        ended.with_context(|| format!("the job did not end in {} s", JOB_TIMEOUT.as_secs()))??;
        let total = start.elapsed();
        check_folder(&path)?;
        self.client.sql("SET 'execution.runtime-mode' = 'BATCH'").await?;
        let found = self.rows(&format!("SELECT window_end, k, n, s FROM {table}")).await?;
        compare(expected, &found)?;
        Ok(JobRun { total, job, longest_gap })
    }
}

/// Awaits `meanwhile` and measures the longest gap between new files in `folder`. The gap is `None` unless
/// files appeared at least twice.
async fn with_longest_gap<T>(folder: &Path, meanwhile: impl Future<Output = T>) -> (T, Option<Duration>) {
    let (mut seen, mut since, mut longest) = (0, Instant::now(), None);
    let mut ticks = tokio::time::interval(POLL_INTERVAL);
    let mut meanwhile = std::pin::pin!(meanwhile);
    loop {
        tokio::select! {
            done = &mut meanwhile => return (done, longest),
            _ = ticks.tick() => {
                let files = count_visible_files(folder);
                if files != seen {
                    if seen > 0 {
                        longest = longest.max(Some(since.elapsed()));
                    }
                    (seen, since) = (files, Instant::now());
                }
            }
        }
    }
}

/// Counts the files in `folder` that are not hidden.
fn count_visible_files(folder: &Path) -> usize {
    let names = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.file_name());
    names.filter(|name| !name.to_string_lossy().starts_with('.')).count()
}

/// Converts a query result into a multiset of formatted rows.
pub fn counted(batches: &[RecordBatch]) -> Result<RowCounts> {
    let mut counted = RowCounts::new();
    let options = FormatOptions::default();
    for batch in batches {
        let columns = batch.columns().iter().map(|column| ArrayFormatter::try_new(column.as_ref(), &options));
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        for row in 0..batch.num_rows() {
            let cells: Vec<String> = columns.iter().map(|column| column.value(row).to_string()).collect();
            *counted.entry(cells.join("|")).or_default() += 1;
        }
    }
    Ok(counted)
}

/// Fails if any row is missing, duplicated or unexpected.
pub fn compare(expected: &RowCounts, found: &RowCounts) -> Result<()> {
    let lost = expected.iter().find(|(row, count)| found.get(*row).is_none_or(|other| other < count));
    let doubled = found.iter().find(|(row, count)| expected.get(*row).is_none_or(|other| other < count));
    ensure!(
        lost.is_none() && doubled.is_none(),
        "lost: {lost:?}; duplicated or unexpected: {doubled:?}; {} rows instead of {}",
        found.values().sum::<usize>(),
        expected.values().sum::<usize>()
    );
    Ok(())
}

/// Checkpoints are deleted in the background. A paused leader may even finish a write after the job's end,
/// and deletes that file once it has caught up.
pub(crate) async fn wait_for_checkpoint_deletion(folder: &Path) -> Result<()> {
    wait::until("the deletion of the checkpoints", async || {
        let left: Vec<_> = std::fs::read_dir(folder)?.collect();
        ensure!(left.is_empty(), "checkpoints were left behind: {left:?}");
        Ok(true)
    })
    .await
}

/// Checks that a table's directory holds only Parquet files.
fn check_folder(folder: &Path) -> Result<()> {
    for entry in std::fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let path = entry?.path();
        ensure!(
            path.extension().is_some_and(|extension| extension == "parquet"),
            "`{}` was left behind",
            path.display()
        );
    }
    Ok(())
}
