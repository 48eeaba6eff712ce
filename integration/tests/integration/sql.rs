//! Runs the sqllogictest files in `integration/sql`. Every way of running a file must give the same results.
//!
//! Each file runs in batch mode: embedded at parallelism 1 and 4, and on worker processes with pipelined and
//! blocking exchanges. Files in `window`, `updating` and `join` also run in streaming mode, including with
//! state on disk, with mini-batches, with restores from savepoints and with killed workers. Files in `nested`
//! and `sets` also run as plain streams. `onlyif batch` or `onlyif streaming` limits a record to one mode.
//!
//! If `THALWEG_SQL_DIR` is set, every test runs the files in that directory instead. `THALWEG_SQL_FILES`
//! limits a test to the files whose paths contain one of its words.
//!
//! `$__TEST_DIR__` is a temporary directory for each file. Strings print verbatim, NULL prints as `NULL`, and
//! an empty string as `(empty)`.

mod crashes;

use std::{
    env, fmt, fs,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use anyhow::bail;
use arrow::array::RecordBatch;
use async_trait::async_trait;
use rand::{Rng as _, SeedableRng as _, rngs::StdRng};
use sqllogictest::{AsyncDB, DBOutput, DefaultColumnType, Runner};
use tempfile::TempDir;
use thalweg::{Client, Execution, output::cell::Column};
use thalweg_graph::{JobId, Options};
use thalweg_integration::{
    checkout,
    deployment::{Deployment, Exchange},
};
use thalweg_plan::functions::zone::Zone;
use thalweg_sql::{Session, Statement};
use tokio::time::{Duration, sleep};

use self::crashes::{Crashes, RandomCrashes};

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
    type ColumnType = DefaultColumnType;

    async fn run(&mut self, sql: &str) -> Result<DBOutput<DefaultColumnType>, SqlFailure> {
        self.run_last(sql).await.map_err(|error| SqlFailure(format!("{error:#}")))
    }

    async fn shutdown(&mut self) {}

    fn engine_name(&self) -> &str {
        "thalweg"
    }
}

impl Database {
    async fn run_last(&mut self, sql: &str) -> anyhow::Result<DBOutput<DefaultColumnType>> {
        let mut output = DBOutput::StatementComplete(0);
        for statement in Session::parse(sql)? {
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

fn rows(batches: &[RecordBatch]) -> anyhow::Result<DBOutput<DefaultColumnType>> {
    let mut rows = Vec::new();
    let columns = batches.first().map_or(0, |batch| batch.num_columns());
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
    Ok(DBOutput::Rows { types: vec![DefaultColumnType::Any; columns], rows })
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

async fn run_all(deployment: Deployment) {
    run_folders(&Run::Uninterrupted(deployment), &["sql"], [("execution.runtime-mode", "BATCH")]).await;
}

/// Runs files that also apply to streaming mode.
async fn run_streams(deployment: Deployment, folders: &[&str]) {
    run_folders(&Run::Uninterrupted(deployment), folders, [STREAMING]).await;
}

/// Runs the streaming files with state on disk and a late-rows table. The table changes the plans, because
/// operators must then receive all columns.
async fn run_streams_on_disk(deployment: Deployment) {
    let options = [STREAMING, ("state.backend.type", "lsm"), ("table.exec.late-rows.table", LATE_TABLE)];
    run_folders(&Run::Uninterrupted(deployment), STREAMING_DIRS, options).await;
}

/// Runs the streaming files with rows buffered into mini-batches before aggregation.
async fn run_streams_in_mini_batches(deployment: Deployment) {
    let options = [STREAMING, ("table.exec.mini-batch.enabled", "true")];
    run_folders(&Run::Uninterrupted(deployment), STREAMING_DIRS, options).await;
}

/// Runs the streaming files, stopping and restoring each job at random times.
async fn run_stopped_streams(deployment: Deployment) {
    let stopped = Arc::new(AtomicUsize::new(0));
    run_interrupted(|seed| Run::Stopped(deployment, seed, Arc::clone(&stopped)), &stopped, STOPPED_MIN).await;
}

/// Runs the streaming files, killing a worker after a random checkpoint of each job.
async fn run_crashed_streams() {
    let crashes = Crashes::start().await;
    run_interrupted(|seed| Run::Crashed(Arc::clone(&crashes), seed), &crashes.restored, RESTORED_MIN).await;
}

/// Runs the streaming files until more than `min` jobs were restored. That takes several passes on a busy
/// machine, where many jobs end before their first checkpoint.
///
/// The minimum fits only the whole suite. Other sets of files run once, and their caller gets the count.
async fn run_interrupted(run: impl Fn(u64) -> Run, restored: &AtomicUsize, min: usize) {
    for _ in 0..PASSES_MAX {
        run_folders(&run(rand::random()), STREAMING_DIRS, [STREAMING]).await;
        if [SQL_DIR, SQL_FILES].iter().any(|name| env::var_os(name).is_some()) {
            eprintln!("restored jobs: {restored:?}");
            return;
        }
        if restored.load(Ordering::Relaxed) > min {
            return;
        }
    }
    panic!("only {restored:?} jobs were restored in {PASSES_MAX} passes");
}

const SQL_DIR: &str = "THALWEG_SQL_DIR";
const SQL_FILES: &str = "THALWEG_SQL_FILES";
const PASSES_MAX: usize = 4;
const STREAMING: (&str, &str) = ("execution.runtime-mode", "STREAMING");
const LATE_TABLE: &str = "late_rows";
const CREATE_LATE_TABLE: &str = "CREATE TEMPORARY TABLE late_rows (operator STRING, event_time TIMESTAMP(3), \
    watermark_time TIMESTAMP(3), content STRING) WITH ('connector' = 'blackhole')";
const STREAMING_DIRS: &[&str] = &["sql/window", "sql/updating", "sql/join"];
/// These test how queries are planned, so the slow runs that test state leave them out.
const PLAIN_STREAMING_DIRS: &[&str] = &["sql/nested", "sql/sets", "sql/optimizer/random.slt"];
/// Guards against a run that passes only because most jobs finished before they could be stopped.
const STOPPED_MIN: usize = 100;
/// Guards against a run that passes only because few jobs had to restore from a checkpoint.
const RESTORED_MIN: usize = 30;

/// Runs every `.slt` file under `folders` in a fresh session, and reports all failures together.
async fn run_folders<const N: usize>(run: &Run, folders: &[&str], options: [(&str, &str); N]) {
    let mode = if options.contains(&STREAMING) { "streaming" } else { "batch" };
    let options: Options = options.into_iter().collect();
    let mut failures = Vec::new();
    for file in files(folders) {
        let mut runner = Runner::new(|| async {
            let mut database = run.database(&options).await;
            if options.0.contains_key("table.exec.late-rows.table") {
                database.client.sql(CREATE_LATE_TABLE).await.expect("the table can be created");
            }
            Ok(database)
        });
        runner.with_column_validator(|_, _| true);
        runner.add_label(mode);
        for record in sqllogictest::parse_file(file).unwrap() {
            if let Err(error) = runner.run_async(record).await {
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

fn files(folders: &[&str]) -> Vec<PathBuf> {
    let mut files = Vec::new();
    match env::var_os(SQL_DIR) {
        Some(folder) => find(Path::new(&folder), &mut files),
        None => folders.iter().for_each(|folder| find(&checkout::integration(folder), &mut files)),
    }
    if let Ok(words) = env::var(SQL_FILES) {
        files.retain(|file| words.split_whitespace().any(|word| file.to_string_lossy().contains(word)));
        assert!(!files.is_empty(), "no file of this test matches `{SQL_FILES}={words}`");
    }
    files.sort();
    assert!(!files.is_empty(), "there are no .slt files");
    files
}

fn find(path: &Path, files: &mut Vec<PathBuf>) {
    if path.is_dir() {
        fs::read_dir(path).unwrap().for_each(|entry| find(&entry.unwrap().path(), files));
    } else if path.extension().is_some_and(|extension| extension == "slt") {
        files.push(path.to_owned());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn embedded_with_parallelism_1() {
    run_all(Deployment::Embedded(1)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn embedded_with_parallelism_4() {
    run_all(Deployment::Embedded(4)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_processes_pipelined() {
    run_all(Deployment::Cluster(4, Exchange::Pipelined)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_processes_blocking() {
    run_all(Deployment::Cluster(4, Exchange::Blocking)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_embedded_with_parallelism_1() {
    run_streams(Deployment::Embedded(1), &[STREAMING_DIRS, PLAIN_STREAMING_DIRS].concat()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_embedded_with_parallelism_4() {
    run_streams(Deployment::Embedded(4), &[STREAMING_DIRS, PLAIN_STREAMING_DIRS].concat()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_with_state_on_disk() {
    run_streams_on_disk(Deployment::Embedded(2)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_in_mini_batches() {
    run_streams_in_mini_batches(Deployment::Embedded(3)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_stopped_at_random_barriers() {
    run_stopped_streams(Deployment::Embedded(STOPPED_PARALLELISM_MAX)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_whose_workers_are_killed() {
    run_crashed_streams().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_on_processes() {
    run_streams(Deployment::Cluster(4, Exchange::Pipelined), STREAMING_DIRS).await;
}
