//! The batch drill: kills workers at random times during batch jobs and checks that results are unaffected.
//!
//! A query must return the reference answer, an `INSERT` must leave exactly the expected files, and a
//! nondeterministic query must count every row once.

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use arrow::array::RecordBatch;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use thalweg::{Client, Execution};
use thalweg_graph::Options;
use thalweg_sql::Session;

use crate::{
    logs::WithLogs as _,
    processes::{Cluster, ClusterConfig},
    tpch::{Scale, create_tables},
    tpch_check::check_rows,
    tpch_data,
};

/// Two workers have enough slots for a job, so one is spare.
pub const WORKERS: usize = 3;
pub const SLOTS: u32 = 2;
const PARALLELISM: u32 = 4;
/// TPC-H queries that run long enough to be hit: a six-table join (9), a vertex with two consumers (15), a
/// large aggregate (18) and three scans of `lineitem` (21).
const QUERIES: [u32; 4] = [9, 15, 18, 21];
/// The number of `Job` variants, which the drill cycles through.
const JOB_KINDS: usize = 3;
const JOB_TIMEOUT: Duration = Duration::from_secs(180);

/// The parameters of a batch drill.
#[derive(Debug, Clone, Copy)]
pub struct BatchDrill {
    pub scale: Scale,
    pub kills: u32,
    /// Determines which workers are killed and when.
    pub seed: u64,
}

/// The report of one job during which a worker was killed.
#[derive(Debug, Clone, serde::Serialize)]
pub struct Kill {
    /// A TPC-H query such as `q9`, or `insert`, or `random`.
    pub job: String,
    /// The job's `execution.batch-shuffle-mode` setting.
    pub exchange: String,
    pub worker: usize,
    /// Time from job submission to the kill.
    pub after_ms: u64,
    pub total_ms: u64,
    /// Duration of the same job without faults.
    pub undisturbed_ms: u64,
}

/// Runs the drill and calls `report` after each job. An error names the seed and the kill that failed.
pub async fn run(
    config: ClusterConfig,
    drill: BatchDrill,
    mut report: impl FnMut(&Kill),
) -> Result<Vec<Kill>> {
    let cluster = Cluster::start(config).await?;
    let outputs = tempfile::Builder::new().prefix("thalweg-drill-").tempdir()?;
    let mut random = StdRng::seed_from_u64(drill.seed);
    let mut kills = Vec::new();
    for number in 0..drill.kills {
        let exchange = ["ALL_EXCHANGES_PIPELINED", "ALL_EXCHANGES_BLOCKING"][number as usize / JOB_KINDS % 2];
        let mut runner = JobRunner {
            client: client(&cluster, drill.scale, exchange).await?,
            scale: drill.scale,
            outputs: outputs.path().to_owned(),
        };
        let job = match number as usize % JOB_KINDS {
            0 => Job::Query(QUERIES[number as usize / JOB_KINDS % QUERIES.len()]),
            1 => Job::Insert,
            _ => Job::Random,
        };
        let baseline =
            runner.run_baseline(job, number).await.with_context(|| format!("{job:?}, undisturbed"))?;
        let after = baseline.duration.mul_f64(random.random_range(0.0..1.0));
        let worker = random.random_range(0..WORKERS);
        let describe = || {
            let after_ms = after.as_millis();
            format!(
                "seed {}, kill {number}: worker {worker} {after_ms} ms after {job:?}, {exchange}",
                drill.seed
            )
        };
        let total = runner.run_with_kill(job, number, &baseline, &cluster, worker, after).await;
        let total = total.with_context(describe).with_logs(|| cluster.logs())?;
        let kill = Kill {
            job: job.name(),
            exchange: exchange.to_owned(),
            worker,
            after_ms: after.as_millis() as u64,
            total_ms: total.as_millis() as u64,
            undisturbed_ms: baseline.duration.as_millis() as u64,
        };
        report(&kill);
        kills.push(kill);
        cluster.replace_worker(worker).await?;
    }
    Ok(kills)
}

async fn client(cluster: &Cluster, scale: Scale, exchange: &str) -> Result<Client> {
    let options: Options = [
        ("parallelism.default", PARALLELISM.to_string().as_str()),
        ("execution.batch-shuffle-mode", exchange),
        ("restart-strategy.exponential-delay.initial-backoff", "50 ms"),
    ]
    .into_iter()
    .collect();
    let mut client = Client::remote(&cluster.address, options).await?;
    let folder = tpch_data::folder(scale)?;
    client.sql(&create_tables(&folder.display().to_string()).join(";\n")).await?;
    Ok(client)
}

#[derive(Debug, Clone, Copy)]
enum Job {
    Query(u32),
    Insert,
    /// A query that partitions its rows differently on every attempt. If consumers mixed the output of two
    /// attempts, some rows would be counted twice and others lost.
    Random,
}

impl Job {
    fn name(self) -> String {
        match self {
            Job::Query(number) => format!("q{number}"),
            Job::Insert => "insert".to_owned(),
            Job::Random => "random".to_owned(),
        }
    }
}

/// The result of a run without faults.
struct Baseline {
    duration: Duration,
    files: usize,
    sums: String,
}

struct JobRunner {
    client: Client,
    scale: Scale,
    outputs: PathBuf,
}

impl JobRunner {
    async fn run_baseline(&mut self, job: Job, number: u32) -> Result<Baseline> {
        let table = format!("undisturbed{number}");
        let start = Instant::now();
        let counted = self.start_and_wait(job, &table, std::future::ready(())).await?;
        let duration = start.elapsed();
        let (files, sums) = self.outcome(job, &table, counted).await?;
        Ok(Baseline { duration, files, sums })
    }

    async fn run_with_kill(
        &mut self,
        job: Job,
        number: u32,
        baseline: &Baseline,
        cluster: &Cluster,
        worker: usize,
        after: Duration,
    ) -> Result<Duration> {
        let table = format!("disturbed{number}");
        let start = Instant::now();
        let kill = async {
            tokio::time::sleep(after).await;
            cluster.kill_worker(worker);
        };
        let counted = self.start_and_wait(job, &table, kill).await?;
        let total = start.elapsed();
        let (files, sums) = self.outcome(job, &table, counted).await?;
        ensure!(files == baseline.files, "{files} files instead of {}", baseline.files);
        ensure!(sums == baseline.sums, "the checksums are {sums} instead of {}", baseline.sums);
        Ok(total)
    }

    /// Runs a job to completion, concurrently with `meanwhile`. Checks the result of a TPC-H query. Returns
    /// the result of `Job::Random`, and an empty string for the other jobs.
    async fn start_and_wait(
        &mut self,
        job: Job,
        table: &str,
        meanwhile: impl Future<Output = ()>,
    ) -> Result<String> {
        let sql = match job {
            Job::Query(number) => crate::tpch::query(number, self.scale)?,
            Job::Insert => {
                let path = self.outputs.join(table);
                self.client.sql(&create_output(table, &path)).await?;
                format!("INSERT INTO {table} {INSERT_QUERY}")
            }
            Job::Random => RANDOM_QUERY.to_owned(),
        };
        let statement = Session::parse(&sql)?.into_iter().next().context("the script is empty")?;
        let Execution::Job { job: id, .. } = self.client.execute(&statement).await? else {
            bail!("`{sql}` did not start a job");
        };
        let finished = async {
            self.client.wait(id).await?;
            match job {
                Job::Query(number) => {
                    check_rows(&self.client.rows(id).await?.collect().await?, number, self.scale)?;
                    Ok(String::new())
                }
                Job::Insert => Ok(String::new()),
                Job::Random => Ok(values(&self.client.rows(id).await?.collect().await?)),
            }
        };
        let timed = tokio::time::timeout(JOB_TIMEOUT, finished);
        let ((), result) = tokio::join!(meanwhile, timed);
        result.with_context(|| format!("the job did not end in {} s", JOB_TIMEOUT.as_secs()))?
    }

    /// Returns the file count and checksums of an `INSERT`'s output. Other jobs have no files and pass
    /// `counted` through.
    async fn outcome(&mut self, job: Job, table: &str, counted: String) -> Result<(usize, String)> {
        let Job::Insert = job else { return Ok((0, counted)) };
        let mut files = Vec::new();
        list_files(&self.outputs.join(table), &mut files)?;
        let leftover =
            files.iter().find(|file| file.extension().is_none_or(|extension| extension != "parquet"));
        ensure!(leftover.is_none(), "`{leftover:?}` was left behind");
        let batches = self.client.sql(&format!("SELECT {CHECKSUMS} FROM {table}")).await?;
        Ok((files.len(), values(&batches)))
    }
}

/// Formats a single-row result for comparison.
fn values(batches: &[RecordBatch]) -> String {
    format!("{:?}", batches.first().map(|batch| batch.columns().to_vec()))
}

const INSERT_QUERY: &str = "SELECT o_orderkey, o_custkey, sum(l_quantity) AS quantity, count(*) AS items \
                        FROM orders, lineitem WHERE l_orderkey = o_orderkey GROUP BY o_orderkey, o_custkey";
const RANDOM_QUERY: &str = "SELECT SUM(items), SUM(ids) FROM (SELECT bucket, COUNT(*) AS items, COUNT(DISTINCT id) AS ids FROM \
                       (SELECT FLOOR(RAND() * 1000) AS bucket, UUID() AS id FROM lineitem) GROUP BY bucket)";
const CHECKSUMS: &str =
    "count(*), count(DISTINCT o_orderkey), sum(o_orderkey), sum(o_custkey), sum(quantity), sum(items)";

fn create_output(table: &str, path: &Path) -> String {
    format!(
        "CREATE TABLE {table} (o_orderkey BIGINT, o_custkey BIGINT, quantity DECIMAL(38, 2), items BIGINT) \
         WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'parquet')",
        path.display()
    )
}

/// Collects all files under `folder`, including hidden ones.
fn list_files(folder: &Path, files: &mut Vec<PathBuf>) -> Result<()> {
    for entry in std::fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let path = entry?.path();
        match path.is_dir() {
            true => {
                // An empty subdirectory also counts as a leftover.
                ensure!(std::fs::read_dir(&path)?.next().is_some(), "`{}` was left behind", path.display());
                list_files(&path, files)?;
            }
            false => files.push(path),
        }
    }
    Ok(())
}
