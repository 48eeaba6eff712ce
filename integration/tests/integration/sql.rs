//! Runs the sqllogictest files in `integration/sql`. Every way of running a file must give the same results.
//!
//! `selection` says which files run in which configuration. `onlyif batch` or `onlyif streaming` limits a
//! record to one mode.
//!
//! `$__TEST_DIR__` is a temporary directory for each file. Strings print verbatim, NULL prints as `NULL`, and
//! an empty string as `(empty)`.

mod crashes;
mod letters;
pub mod selection;

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use anyhow::bail;
use arrow::array::RecordBatch;
use async_trait::async_trait;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use sqllogictest::{AsyncDB, DBOutput, Runner};
use tempfile::TempDir;
use thalweg::{Client, Execution, output::cell::Column};
use thalweg_graph::{JobId, Options};
use thalweg_integration::{
    deployment::{Deployment, Exchange},
    random,
};
use thalweg_plan::functions::zone::Zone;
use thalweg_sql::Statement;
use tokio::time::{Duration, sleep};

use self::{
    crashes::{Crashes, RandomCrashes},
    letters::Letter,
    selection::Configuration,
};

/// A session that sqllogictest drives.
struct Database {
    client: Client,
    interruption: Interruption,
}

/// How a session interrupts its streaming jobs.
enum Interruption {
    None,
    Stops(Stops),
    Crashes(RandomCrashes),
}

/// The state for stopping jobs with a savepoint at random times.
struct Stops {
    random: StdRng,
    folder: TempDir,
    /// The number of savepoints taken across all sessions.
    count: Arc<AtomicUsize>,
}

/// Throttles the sources, so that barriers fall between the few rows of a test.
const ROWS_PER_SECOND: u64 = 100;
/// The maximum number of stops per statement.
const STOPS_MAX: usize = 3;
/// The highest parallelism at which a stopped job is restored.
const STOPPED_PARALLELISM_MAX: u32 = 4;
/// The maximum delay before each stop.
const STOP_AFTER_MS_MAX: u64 = 60;

impl Stops {
    fn new(seed: u64, count: &Arc<AtomicUsize>) -> Self {
        let folder = tempfile::tempdir().expect("cannot create a temporary directory");
        Self { random: StdRng::seed_from_u64(seed), folder, count: Arc::clone(count) }
    }

    fn options(&self) -> Options {
        let savepoints = format!("file://{}", self.folder.path().display());
        let rate = ROWS_PER_SECOND.to_string();
        [
            ("execution.checkpointing.savepoint-dir", savepoints.as_str()),
            ("table.exec.source.rows-per-second", rate.as_str()),
        ]
        .into_iter()
        .collect()
    }
}

/// An error chain, formatted as the client shows it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct SqlFailure(String);

#[async_trait]
impl AsyncDB for Database {
    type Error = SqlFailure;
    type ColumnType = Letter;

    async fn run(&mut self, sql: &str) -> Result<DBOutput<Letter>, SqlFailure> {
        self.run_last(sql).await.map_err(|error| SqlFailure(format!("{error:#}")))
    }

    async fn shutdown(&mut self) {}

    fn engine_name(&self) -> &str {
        "thalweg"
    }
}

impl Database {
    async fn run_last(&mut self, sql: &str) -> anyhow::Result<DBOutput<Letter>> {
        let mut output = DBOutput::StatementComplete(0);
        for statement in self.client.session().parse_next(sql)? {
            output = match self.client.execute(&statement).await? {
                Execution::Listing { batches, .. } => rows(&batches)?,
                Execution::Job { job, is_query } => {
                    let mut batches = Vec::new();
                    let job = self.stop_and_restore(&statement, job, is_query, &mut batches).await?;
                    match &mut self.interruption {
                        Interruption::Crashes(crashes) => crashes.wait_with_kill(&self.client, job).await?,
                        Interruption::None | Interruption::Stops(_) => self.client.wait(job).await?,
                    }
                    match is_query {
                        true => {
                            batches.extend(self.client.rows(job).await?.collect().await?);
                            rows(&batches)?
                        }
                        false => DBOutput::StatementComplete(0),
                    }
                }
                _ => DBOutput::StatementComplete(0),
            };
        }
        Ok(output)
    }
}

impl Database {
    /// Repeatedly stops the job with a savepoint and restores it with a random parallelism and state backend.
    /// Returns the last job, and appends the results of the stopped jobs to `results`.
    async fn stop_and_restore(
        &mut self,
        statement: &Statement,
        mut job: JobId,
        is_query: bool,
        results: &mut Vec<RecordBatch>,
    ) -> anyhow::Result<JobId> {
        for _ in 0..STOPS_MAX {
            let Interruption::Stops(stops) = &mut self.interruption else { break };
            sleep(Duration::from_millis(stops.random.random_range(0..STOP_AFTER_MS_MAX))).await;
            let jobs = self.client.jobs();
            // This fails if the job has already ended or is a batch job.
            let Ok(savepoint) = jobs.stop_with_savepoint(job, false).await else { break };
            stops.count.fetch_add(1, Ordering::Relaxed);
            let parallelism = stops.random.random_range(1..=STOPPED_PARALLELISM_MAX);
            let backend = ["auto", "lsm", "memory"][stops.random.random_range(0..3)];
            self.client.wait(job).await?;
            if is_query {
                results.extend(self.client.rows(job).await?.collect().await?);
            }
            self.set("execution.state-recovery.path", &savepoint).await?;
            self.set("parallelism.default", &parallelism.to_string()).await?;
            self.set("state.backend.type", backend).await?;
            let restored = self.client.execute(statement).await?;
            self.set("execution.state-recovery.path", "").await?;
            let Execution::Job { job: next, .. } = restored else {
                bail!("no job was restored from {savepoint}")
            };
            job = next;
        }
        Ok(job)
    }

    async fn set(&mut self, key: &str, value: &str) -> anyhow::Result<()> {
        self.client.sql(&format!("SET '{key}' = '{value}'")).await?;
        Ok(())
    }
}

fn rows(batches: &[RecordBatch]) -> anyhow::Result<DBOutput<Letter>> {
    let mut rows = Vec::new();
    let columns =
        batches.iter().find(|batch| batch.num_rows() > 0).into_iter().flat_map(RecordBatch::columns);
    let types = columns.map(|column| Letter::of(column.data_type())).collect();
    for batch in batches {
        let formatters = Column::of_batch(batch, Zone::UTC)?;
        for row in 0..batch.num_rows() {
            let cell = |column: &Column<'_>| {
                let mut text = String::new();
                column.append(row, "NULL", &mut text);
                if text.is_empty() { "(empty)".to_owned() } else { text }
            };
            rows.push(formatters.iter().map(cell).collect());
        }
    }
    Ok(DBOutput::Rows { types, rows })
}

/// Where the files run and how their jobs are interrupted. The `u64` fields are random seeds.
enum Run {
    Uninterrupted(Deployment),
    /// Each job is stopped and restored at random times. The counter sums up the savepoints.
    Stopped(Deployment, u64, Arc<AtomicUsize>),
    /// A worker is killed during each job.
    Crashed(Arc<Crashes>, u64),
}

impl Run {
    async fn database(&self, options: &Options) -> Database {
        match self {
            Run::Uninterrupted(deployment) => {
                let client = deployment.client_with(options.clone()).await;
                Database { client, interruption: Interruption::None }
            }
            Run::Stopped(deployment, seed, count) => {
                let stops = Stops::new(*seed, count);
                let client = deployment.client_with(options.overridden_by(&stops.options())).await;
                Database { client, interruption: Interruption::Stops(stops) }
            }
            Run::Crashed(crashes, seed) => {
                let (client, crashes) = crashes.client(options, *seed).await;
                Database { client, interruption: Interruption::Crashes(crashes) }
            }
        }
    }
}

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Run::Uninterrupted(deployment) => deployment.fmt(f),
            Run::Stopped(deployment, seed, _) => write!(f, "stopped, {deployment}, seed {seed}"),
            Run::Crashed(_, seed) => write!(f, "crashed, seed {seed}"),
        }
    }
}

async fn run_files(configuration: Configuration) {
    let uninterrupted = async |deployment, options: &[(&str, &str)]| {
        run_with(&Run::Uninterrupted(deployment), configuration, options).await;
    };
    let pipelined = Deployment::Cluster(4, Exchange::Pipelined);
    match configuration {
        Configuration::Embedded => uninterrupted(Deployment::Embedded(1), &[BATCH]).await,
        Configuration::Parallel => uninterrupted(Deployment::Embedded(4), &[BATCH]).await,
        Configuration::Pipelined => uninterrupted(pipelined, &[BATCH]).await,
        Configuration::Blocking => uninterrupted(Deployment::Cluster(4, Exchange::Blocking), &[BATCH]).await,
        Configuration::EmbeddedStreams => uninterrupted(Deployment::Embedded(1), &[STREAMING]).await,
        Configuration::ParallelStreams => uninterrupted(Deployment::Embedded(4), &[STREAMING]).await,
        Configuration::PipelinedStreams => uninterrupted(pipelined, &[STREAMING]).await,
        Configuration::StateOnDisk => {
            // The late-rows table changes the plans, because operators must then receive all columns.
            let options =
                [STREAMING, ("state.backend.type", "lsm"), ("table.exec.late-rows.table", LATE_TABLE)];
            uninterrupted(Deployment::Embedded(2), &options).await;
        }
        Configuration::MiniBatches => {
            uninterrupted(Deployment::Embedded(3), &[STREAMING, ("table.exec.mini-batch.enabled", "true")])
                .await;
        }
        Configuration::Stopped => {
            let stopped = Arc::new(AtomicUsize::new(0));
            let deployment = Deployment::Embedded(STOPPED_PARALLELISM_MAX);
            let run = |seed| Run::Stopped(deployment, seed, Arc::clone(&stopped));
            run_interrupted(configuration, run, &stopped, STOPPED_MIN).await;
        }
        Configuration::Crashed => {
            let crashes = Crashes::start().await;
            let run = |seed| Run::Crashed(Arc::clone(&crashes), seed);
            run_interrupted(configuration, run, &crashes.restored, RESTORED_MIN).await;
        }
    }
}

/// Runs the streaming files until more than `min` jobs were restored. That takes several passes on a busy
/// machine, where many jobs end before their first checkpoint.
///
/// The minimum fits only the whole matrix; a sample of it must restore some job. Files that the caller has
/// named run once, and the caller gets the count.
async fn run_interrupted(
    configuration: Configuration,
    run: impl Fn(u64) -> Run,
    restored: &AtomicUsize,
    min: usize,
) {
    let min = if selection::is_whole_matrix() { min } else { 0 };
    for pass in 0..PASSES_MAX {
        run_with(&run(random::seed().wrapping_add(pass)), configuration, &[STREAMING]).await;
        if selection::names_files() {
            eprintln!("restored jobs: {restored:?}");
            return;
        }
        if restored.load(Ordering::Relaxed) > min {
            return;
        }
    }
    panic!("only {restored:?} jobs were restored in {PASSES_MAX} passes");
}

const PASSES_MAX: u64 = 4;
const BATCH: (&str, &str) = ("execution.runtime-mode", "BATCH");
const STREAMING: (&str, &str) = ("execution.runtime-mode", "STREAMING");
const LATE_TABLE: &str = "late_rows";
const CREATE_LATE_TABLE: &str = "CREATE TEMPORARY TABLE late_rows (operator STRING, event_time TIMESTAMP(3), \
    watermark_time TIMESTAMP(3), content STRING) WITH ('connector' = 'blackhole')";
/// Guards against a run that passes only because most jobs finished before they could be stopped.
const STOPPED_MIN: usize = 100;
/// Guards against a run that passes only because few jobs had to restore from a checkpoint.
const RESTORED_MIN: usize = 30;

/// Runs each file of the configuration in a fresh session, and reports all failures together.
async fn run_with(run: &Run, configuration: Configuration, options: &[(&str, &str)]) {
    let mode = if options.contains(&STREAMING) { "streaming" } else { "batch" };
    let options: Options = options.iter().copied().collect();
    let mut failures = Vec::new();
    for file in selection::files(configuration) {
        let mut runner = Runner::new(|| async {
            let mut database = run.database(&options).await;
            if options.0.contains_key("table.exec.late-rows.table") {
                database.client.sql(CREATE_LATE_TABLE).await.expect("the table can be created");
            }
            Ok(database)
        });
        runner.with_column_validator(|actual, expected| letters::fit(actual, expected));
        runner.add_label(mode);
        for record in sqllogictest::parse_file(file).unwrap() {
            if let Err(error) = runner.run_async(record).await {
                letters::update(&error);
                failures.push(error.to_string());
            }
        }
    }
    assert!(
        failures.is_empty(),
        "{} records failed ({run}, {options:?}):\n{}",
        failures.len(),
        failures.join("\n")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn embedded_with_parallelism_1() {
    run_files(Configuration::Embedded).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn embedded_with_parallelism_4() {
    run_files(Configuration::Parallel).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_processes_pipelined() {
    run_files(Configuration::Pipelined).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_processes_blocking() {
    run_files(Configuration::Blocking).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_embedded_with_parallelism_1() {
    run_files(Configuration::EmbeddedStreams).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_embedded_with_parallelism_4() {
    run_files(Configuration::ParallelStreams).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_with_state_on_disk() {
    run_files(Configuration::StateOnDisk).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_in_mini_batches() {
    run_files(Configuration::MiniBatches).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_stopped_at_random_barriers() {
    run_files(Configuration::Stopped).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_whose_workers_are_killed() {
    run_files(Configuration::Crashed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_on_processes() {
    run_files(Configuration::PipelinedStreams).await;
}
