//! The network drill's jobs: one rate-limited streaming job and a series of batch jobs.
//!
//! Each job writes to its own table, which is checked against the result from an embedded engine.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use futures::StreamExt as _;
use thalweg::{Client, Execution, client::ended};
use thalweg_graph::{JobId, Options};
use thalweg_sql::Session;

use super::testbed::Testbed;
use crate::{
    folder_drill,
    stream_drill::{QUERY, RowCounts, compare, counted, create_source},
};

/// Exceeds the slots of one worker, so that rows must travel between workers.
const STREAM_PARALLELISM: u64 = 4;
const BATCH_PARALLELISM: u64 = 2;
/// The rate limit of each source subtask of the streaming job.
const ROWS_PER_SECOND: u64 = 5_000;
const BATCH_ROWS: u64 = 400_000;
/// Time allowed for recovery, in addition to the streaming job's normal duration.
const JOB_TIMEOUT: Duration = Duration::from_secs(180);
/// How long temporary files may outlive their job. Partitioned workers learn late that they must clean up.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(180);

const BATCH_QUERY: &str = "SELECT k, COUNT(*) AS n, SUM(v) AS s FROM numbers GROUP BY k";

/// The size of the streaming job and the expected output of both kinds of job.
pub struct Workload {
    stream_time: Duration,
    stream_rows: u64,
    stream: RowCounts,
    batch: RowCounts,
}

/// The duration and restart count of a job that finished successfully.
#[derive(Debug, Clone, Copy)]
pub struct FinishedJob {
    pub time: Duration,
    pub restarts: u32,
    /// Whether the first restart came before all tasks of a pipelined job were seen running. A leader that
    /// stops during the deployment leaves part of a region, which the next leader must restart.
    pub restarted_while_deploying: bool,
}

impl Workload {
    /// Sizes the streaming job to run for `time` without faults, and computes the expected results.
    pub async fn prepare(time: Duration) -> Result<Self> {
        let stream_rows = STREAM_PARALLELISM * ROWS_PER_SECOND * time.as_secs();
        let mut client = Client::embedded(Options::default()).await?;
        client.sql(&sources(stream_rows)).await?;
        let stream = counted(&client.sql(QUERY).await?)?;
        let batch = counted(&client.sql(BATCH_QUERY).await?)?;
        Ok(Self { stream_time: time, stream_rows, stream, batch })
    }

    /// Submits the streaming job, which writes to `table`.
    pub async fn start_stream(&self, testbed: &Testbed, table: &str) -> Result<Job> {
        let (parallelism, rate) = (STREAM_PARALLELISM.to_string(), ROWS_PER_SECOND.to_string());
        let options = [
            ("execution.runtime-mode", "STREAMING"),
            ("parallelism.default", &parallelism),
            ("table.exec.source.rows-per-second", &rate),
        ];
        let columns = "window_end TIMESTAMP(3), k BIGINT, n BIGINT, s BIGINT";
        self.start(testbed, &options, &create_sink(&testbed.files, table, columns), table, QUERY).await
    }

    /// Runs batch jobs one after another until `stop` is set, and checks the output of each. Runs at least
    /// one.
    pub async fn batches(
        &self,
        testbed: &Testbed,
        name: &str,
        stop: &AtomicBool,
    ) -> Result<Vec<FinishedJob>> {
        let mut all = Vec::new();
        while all.is_empty() || !stop.load(Relaxed) {
            let is_pipelined = all.len() % 2 == 0;
            let exchange = if is_pipelined { "ALL_EXCHANGES_PIPELINED" } else { "ALL_EXCHANGES_BLOCKING" };
            let parallelism = BATCH_PARALLELISM.to_string();
            let options = [
                ("execution.runtime-mode", "BATCH"),
                ("parallelism.default", &parallelism),
                ("execution.batch-shuffle-mode", exchange),
            ];
            let table = format!("{name}_{}", all.len());
            let create = create_sink(&testbed.files, &table, "k BIGINT, n BIGINT, s BIGINT");
            let ended = async {
                let job = self.start(testbed, &options, &create, &table, BATCH_QUERY).await?;
                let mut ended = job.wait().await?;
                ended.restarted_while_deploying &= is_pipelined;
                check(&testbed.files, &create, &table, "k, n, s", &self.batch).await?;
                Ok::<_, anyhow::Error>(ended)
            };
            all.push(ended.await.with_context(|| format!("batch {table}, {exchange}"))?);
        }
        Ok(all)
    }

    /// Checks the streaming job's output and returns the number of rows verified.
    pub async fn check_stream(&self, testbed: &Testbed, table: &str) -> Result<usize> {
        let columns = "window_end TIMESTAMP(3), k BIGINT, n BIGINT, s BIGINT";
        let create = create_sink(&testbed.files, table, columns);
        check(&testbed.files, &create, table, "window_end, k, n, s", &self.stream).await?;
        Ok(self.stream.len())
    }

    async fn start(
        &self,
        testbed: &Testbed,
        options: &[(&str, &str)],
        create: &str,
        table: &str,
        query: &str,
    ) -> Result<Job> {
        let start = Instant::now();
        let options = testbed.options(options);
        let mut client = Client::remote(&testbed.cluster.address, options).await?;
        client.sql(&sources(self.stream_rows)).await?;
        client.sql(create).await?;
        let insert = format!("INSERT INTO {table} {query}");
        let statement = Session::parse(&insert)?.into_iter().next().context("the script is empty")?;
        let Execution::Job { job, .. } = client.execute(&statement).await? else {
            bail!("`{insert}` did not start a job")
        };
        Ok(Job { job, client, start, time_max: self.stream_time + JOB_TIMEOUT })
    }
}

/// A submitted job that can be waited for.
pub struct Job {
    pub job: JobId,
    client: Client,
    start: Instant,
    time_max: Duration,
}

impl Job {
    /// Waits for the job to finish. Fails if the job fails or times out.
    pub async fn wait(self) -> Result<FinishedJob> {
        let waiting = async {
            let mut progress = self.client.jobs().watch(self.job).await?;
            let (mut restarts, mut was_deployed, mut last) = (0, false, None);
            while let Some(now) = progress.next().await {
                let now = now?;
                restarts = restarts.max(now.restarts);
                was_deployed |= restarts == 0
                    && !now.vertices.is_empty()
                    && now
                        .vertices
                        .iter()
                        .all(|vertex| vertex.running + vertex.finished == vertex.parallelism);
                last = Some(now);
            }
            let last = last.context("the job reported no status")?;
            ended(self.job, last.status, last.failure.clone())?;
            Ok(FinishedJob {
                time: self.start.elapsed(),
                restarts,
                restarted_while_deploying: !was_deployed && restarts > 0,
            })
        };
        let waiting = tokio::time::timeout(self.time_max, waiting).await;
        waiting.with_context(|| format!("the job did not end in {} s", self.time_max.as_secs()))?
    }
}

fn sources(stream_rows: u64) -> String {
    format!(
        "{}; CREATE TABLE numbers (k BIGINT, v BIGINT) WITH ('connector' = 'datagen', \
           'number-of-rows' = '{BATCH_ROWS}', 'fields.k.min' = '0', 'fields.k.max' = '999', \
           'fields.v.min' = '1', 'fields.v.max' = '1000')",
        create_source(stream_rows.into())
    )
}

fn create_sink(files: &folder_drill::Storage, table: &str, columns: &str) -> String {
    format!(
        "CREATE TABLE {table} ({columns}) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'parquet', \
           'sink.rolling-policy.rollover-interval' = '1 ms')",
        files.url(table)
    )
}

/// Checks that a table has the expected rows and no leftover files. Reads it with an embedded engine, which
/// faults in the cluster cannot affect.
async fn check(
    files: &folder_drill::Storage,
    create: &str,
    table: &str,
    columns: &str,
    expected: &RowCounts,
) -> Result<()> {
    let mut client = Client::embedded(Options::default()).await?;
    client.sql(create).await?;
    let found = counted(&client.sql(&format!("SELECT {columns} FROM {table}")).await?)?;
    compare(expected, &found).with_context(|| format!("table {table}"))?;
    wait_for_cleanup(files, table, |file| file.ends_with(".parquet") && !file.contains('/')).await
}

/// Waits until every file in `folder` satisfies `is_wanted`.
pub async fn wait_for_cleanup(
    files: &folder_drill::Storage,
    folder: &str,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<()> {
    let start = Instant::now();
    loop {
        let listed = files.files(folder).await?;
        let left: Vec<&String> = listed.iter().filter(|file| !is_wanted(file)).collect();
        if left.is_empty() {
            return Ok(());
        }
        ensure!(start.elapsed() < REMOVAL_TIMEOUT, "{left:?} were left behind in `{folder}`");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
