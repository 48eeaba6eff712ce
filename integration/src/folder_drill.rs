//! The watched-directory drill: kills workers while a streaming job reads new files, aggregates them in
//! windows and writes partitioned Parquet.
//!
//! The output must match the same query in batch mode row by row. Each partition must hold a `_SUCCESS`
//! marker, at most one file per subtask, and nothing else.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use serde_json::{Value, json};
use thalweg::{Client, Execution};
use thalweg_graph::{JobId, Options, checkpoint::Manifest};
use thalweg_sql::Session;

use crate::{
    logs::WithLogs as _,
    processes::{Cluster, ClusterConfig},
    stream_drill::{compare, counted},
    wait,
    web_hdfs::WebHdfs,
};

/// Two workers have enough slots for the job, so one is spare.
pub const WORKERS: usize = 3;
pub const SLOTS: u32 = 1;
const PARALLELISM: usize = 2;
/// Rows per input file. Each file covers `SECONDS` seconds of event time.
const ROWS: u32 = 500;
const SECONDS: u32 = 5;
/// The maximum backlog of unread files. It spans less event time than the watermark delay, so no row is late.
const UNREAD_MAX: u32 = 10;
const TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The parameters of a watched-directory drill.
#[derive(Debug, Clone)]
pub struct FolderDrill {
    /// The number of input files to write.
    pub files: u32,
    pub kills: usize,
    /// Determines which workers are killed and when.
    pub seed: u64,
    pub storage: Storage,
}

/// The base directory for a drill's input, output and checkpoints.
#[derive(Debug, Clone)]
pub enum Storage {
    Local(PathBuf),
    /// A WebHDFS client, the directory's path and its `hdfs://` URL.
    Hdfs(WebHdfs, String, String),
}

/// The report of a drill whose output passed the checks.
#[derive(Debug, Clone)]
pub struct Outcome {
    /// The number of output rows that were verified.
    pub rows: usize,
    /// The number of Parquet files in the output.
    pub files: usize,
    pub partitions: usize,
    pub restarts: u64,
}

impl Storage {
    /// Returns the URL of the subdirectory `name`.
    pub(crate) fn url(&self, name: &str) -> String {
        match self {
            Storage::Local(folder) => format!("file://{}/{name}", folder.display()),
            Storage::Hdfs(_, _, url) => format!("{url}/{name}"),
        }
    }

    /// Writes a file atomically, by renaming a hidden one.
    async fn put(&self, folder: &str, name: &str, bytes: Vec<u8>) -> Result<()> {
        match self {
            Storage::Local(base) => {
                let folder = base.join(folder);
                fs::create_dir_all(&folder)?;
                let hidden = folder.join(format!(".{name}"));
                fs::write(&hidden, bytes)?;
                Ok(fs::rename(hidden, folder.join(name))?)
            }
            Storage::Hdfs(client, base, _) => {
                let hidden = format!("{base}/{folder}/.{name}");
                client.put(&hidden, bytes).await?;
                client.rename(&hidden, &format!("{base}/{folder}/{name}")).await
            }
        }
    }

    /// Lists all files under `folder` as relative paths. On local disk, empty directories are listed too.
    pub(crate) async fn files(&self, folder: &str) -> Result<Vec<String>> {
        match self {
            Storage::Local(base) => {
                let base = base.join(folder);
                let mut files = Vec::new();
                list_recursively(&base, &base, &mut files)?;
                Ok(files)
            }
            Storage::Hdfs(client, base, _) => {
                let files = client.files(&format!("{base}/{folder}")).await?;
                Ok(files.into_iter().map(|file| file.path).collect())
            }
        }
    }

    async fn read(&self, path: &str) -> Result<Vec<u8>> {
        match self {
            Storage::Local(base) => Ok(fs::read(base.join(path))?),
            Storage::Hdfs(client, base, _) => client.get(&format!("{base}/{path}")).await,
        }
    }
}

fn list_recursively(base: &Path, folder: &Path, files: &mut Vec<String>) -> Result<()> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    let before = files.len();
    for entry in entries {
        let path = entry?.path();
        match path.is_dir() {
            true => list_recursively(base, &path, files)?,
            false => files.push(path.strip_prefix(base)?.display().to_string()),
        }
    }
    if files.len() == before && folder != base {
        files.push(folder.strip_prefix(base)?.display().to_string());
    }
    Ok(())
}

/// Starts a cluster and runs the drill. An error includes the seed and the cluster's logs.
pub async fn run(mut config: ClusterConfig, drill: FolderDrill) -> Result<Outcome> {
    let checkpoints = drill.storage.url("checkpoints");
    for (name, value) in [
        ("execution.checkpointing.interval", "100 ms"),
        ("execution.checkpointing.dir", checkpoints.as_str()),
        ("restart-strategy.exponential-delay.initial-backoff", "50 ms"),
    ] {
        config.options.0.insert(name.to_owned(), value.to_owned());
    }
    let cluster = Cluster::start(config).await?;
    let described = format!("seed {}", drill.seed);
    let ran = RunningDrill { cluster, drill }.run().await;
    ran.context(described)
}

struct RunningDrill {
    cluster: Cluster,
    drill: FolderDrill,
}

const QUERY: &str = "SELECT window_end, k, COUNT(*) AS n, SUM(v) AS s, \
                     DATE_FORMAT(window_end, 'yyyy-MM-dd HH:mm') AS part \
                     FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '10' SECOND)) \
                     GROUP BY window_start, window_end, k";

impl RunningDrill {
    async fn run(self) -> Result<Outcome> {
        let result = self.try_run().await;
        result.with_logs(|| self.cluster.logs())
    }

    async fn try_run(&self) -> Result<Outcome> {
        let storage = &self.drill.storage;
        let watched = format!("'source.monitor-interval' = '50 ms', 'scan.parallelism' = '{PARALLELISM}',");
        let mut client = self.client("STREAMING", &watched).await?;
        let job = self.insert(&mut client).await?;
        let mut random = StdRng::seed_from_u64(self.drill.seed);
        let mut kills: Vec<u32> =
            (0..self.drill.kills).map(|_| random.random_range(0..self.drill.files)).collect();
        kills.sort_unstable();
        for number in 0..self.drill.files {
            self.wait_until_read(job, (number + 1).saturating_sub(UNREAD_MAX)).await?;
            storage.put("in", &format!("{number:05}.csv"), content(number).into()).await?;
            while kills.first().is_some_and(|at| *at <= number) {
                kills.remove(0);
                let worker = random.random_range(0..WORKERS);
                self.cluster.kill_worker(worker);
                self.cluster.replace_worker(worker).await?;
            }
        }
        self.wait_until_read(job, self.drill.files).await?;
        // A partition spans a minute, and is committed while the job runs.
        let half = (self.drill.files * SECONDS / 60 / 2) as usize;
        let is_committed = async || Ok(committed_partitions(&storage.files("out").await?).len() >= half);
        wait::until("half of the partitions", is_committed).await?;
        self.drain(job).await?;
        tokio::time::timeout(TIMEOUT, client.wait(job)).await.context("the job did not end")??;
        let details = self.cluster.get(&format!("/v1/jobs/{job}")).await?;
        self.wait_until_removed("checkpoints").await?;
        let (files, partitions) = check_folder(&storage.files("out").await?)?;
        let mut client = self.client("BATCH", "").await?;
        let expected = counted(&client.sql(QUERY).await?)?;
        let found = counted(&client.sql("SELECT window_end, k, n, s, part FROM windows").await?)?;
        compare(&expected, &found)?;
        let restarts = details["restarts"].as_u64().unwrap_or_default();
        Ok(Outcome { rows: expected.len(), files, partitions, restarts })
    }

    async fn client(&self, mode: &str, watched: &str) -> Result<Client> {
        let options: Options = [
            ("parallelism.default", PARALLELISM.to_string()),
            ("execution.runtime-mode", mode.to_owned()),
            ("execution.checkpointing.savepoint-dir", self.drill.storage.url("savepoints")),
        ]
        .into_iter()
        .collect();
        let mut client = Client::remote(&self.cluster.address, options).await?;
        let tables = format!(
            "CREATE TABLE events (id BIGINT, k BIGINT, v BIGINT, ts TIMESTAMP(3), \
               WATERMARK FOR ts AS ts - INTERVAL '2' MINUTE) \
             WITH ('connector' = 'filesystem', 'format' = 'csv', {watched} 'path' = '{}'); \
             CREATE TABLE windows (window_end TIMESTAMP(3), k BIGINT, n BIGINT, s BIGINT, part STRING) \
             PARTITIONED BY (part) \
             WITH ('connector' = 'filesystem', 'format' = 'parquet', 'path' = '{}', \
               'sink.partition-commit.policy.kind' = 'success-file', \
               'sink.partition-commit.trigger' = 'partition-time', 'sink.partition-commit.delay' = '1 min', \
               'partition.time-extractor.timestamp-pattern' = '$part:00')",
            self.drill.storage.url("in"),
            self.drill.storage.url("out"),
        );
        client.sql(&tables).await?;
        Ok(client)
    }

    async fn insert(&self, client: &mut Client) -> Result<JobId> {
        let statement = Session::parse(&format!("INSERT INTO windows {QUERY}"))?;
        let statement = statement.into_iter().next().context("the script is empty")?;
        match client.execute(&statement).await? {
            Execution::Job { job, .. } => Ok(job),
            _ => bail!("the INSERT did not start a job"),
        }
    }

    /// Waits until the latest checkpoint records at least `count` files as read.
    async fn wait_until_read(&self, job: JobId, count: u32) -> Result<()> {
        let start = Instant::now();
        while count > 0 && self.files_read(job).await? < count {
            let status = self.cluster.get(&format!("/v1/jobs/{job}/status")).await?["status"].clone();
            ensure!(
                status != "FAILED" && start.elapsed() < TIMEOUT,
                "{count} files were not read; the job is {status}"
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn wait_until_removed(&self, folder: &str) -> Result<()> {
        let start = Instant::now();
        loop {
            let left = self.drill.storage.files(folder).await?;
            if left.is_empty() {
                return Ok(());
            }
            ensure!(start.elapsed() < TIMEOUT, "{left:?} were left behind");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn files_read(&self, job: JobId) -> Result<u32> {
        let files = self.drill.storage.files("checkpoints").await.unwrap_or_default();
        let number = |path: &String| {
            let folder = path.strip_suffix("/_metadata")?.strip_prefix(&format!("{job}/chk-"))?;
            folder.parse::<u64>().ok()
        };
        let Some(newest) = files.iter().filter_map(number).max() else { return Ok(0) };
        let path = format!("checkpoints/{job}/chk-{newest}/_metadata");
        // A newer checkpoint may have replaced this one since the listing.
        let Ok(text) = self.drill.storage.read(&path).await else { return Ok(0) };
        let Ok(manifest) = serde_json::from_slice::<Manifest>(&text) else { return Ok(0) };
        let sources = manifest.subtasks.iter().filter_map(|(_, subtask)| subtask.source.as_ref());
        let done = sources.flat_map(|source| &source.positions).map(|split| {
            let count = split.position.get(2..6).and_then(|bytes| bytes.try_into().ok());
            count.map_or(0, u32::from_le_bytes)
        });
        Ok(done.sum())
    }

    /// Stops the job with a savepoint, after firing all open windows.
    async fn drain(&self, job: JobId) -> Result<()> {
        let http = crate::http::client();
        let url = self.cluster.url(&format!("/v1/jobs/{job}/stop"));
        let answer: Value = http.post(url).json(&json!({ "drain": true })).send().await?.json().await?;
        ensure!(answer["request-id"].is_string(), "{answer}");
        Ok(())
    }
}

/// Generates the CSV content of an input file.
fn content(number: u32) -> String {
    let mut text = String::new();
    for row in 0..ROWS {
        let id = number * ROWS + row;
        let ms = u64::from(number * SECONDS) * 1000 + u64::from(row * SECONDS * 1000 / ROWS);
        let (hour, minute, second) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1000 % 60);
        let (key, value) = (id % 10, id.wrapping_mul(2_654_435_761) % 1000);
        let _ = writeln!(
            text,
            "{id},{key},{value},2026-01-01 {hour:02}:{minute:02}:{second:02}.{:03}",
            ms % 1000
        );
    }
    text
}

/// Returns the partitions that have a `_SUCCESS` marker.
fn committed_partitions(files: &[String]) -> Vec<&str> {
    files.iter().filter_map(|file| file.strip_suffix("/_SUCCESS")).collect()
}

/// Checks the layout of the output. Returns the number of data files and of partitions.
fn check_folder(files: &[String]) -> Result<(usize, usize)> {
    let mut by_partition = BTreeMap::<&str, usize>::new();
    for file in files {
        let (partition, name) = file.split_once('/').unwrap_or(("", file));
        let is_data = name.ends_with(".parquet") && !name.contains('/');
        ensure!(
            partition.starts_with("part=") && (is_data || name == "_SUCCESS"),
            "`{file}` was left behind"
        );
        *by_partition.entry(partition).or_default() += usize::from(is_data);
    }
    let complete = committed_partitions(files);
    for (partition, count) in &by_partition {
        ensure!(complete.contains(partition), "`{partition}` is not complete");
        ensure!((1..=PARALLELISM).contains(count), "`{partition}` has {count} files");
    }
    Ok((by_partition.values().sum(), by_partition.len()))
}
