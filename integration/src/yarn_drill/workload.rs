//! A streaming job and a batch job on HDFS whose exact output is known.

use anyhow::{Result, ensure};

use crate::{
    stream_drill::{RowCounts, compare},
    yarn::{Application, Gateway, Yarn, items, until, until_some},
};

const ROWS_PER_FILE: i64 = 2_000;
const BATCH_ROWS: u64 = 200_000;
const BATCH_KEYS: u64 = 1_000;

const RESTARTS: &str = "SET 'restart-strategy.type' = 'fixed-delay';
    SET 'restart-strategy.fixed-delay.attempts' = '100';";

/// A checkpointed job that watches a directory. It copies each id, which shows lost and repeated input, and
/// adds its negative on first sight, which shows lost state.
pub struct Stream<'a> {
    pub job: String,
    /// Holds the input, output and checkpoints.
    pub directory: String,
    yarn: &'a Yarn,
    files: i64,
    expected: RowCounts,
}

impl<'a> Stream<'a> {
    /// Submits the job with `thalweg run -d ARGUMENTS`, and waits for its first output.
    pub async fn start(gateway: &Gateway<'a>, arguments: &[&str]) -> Result<Self> {
        let (yarn, directory) = (gateway.yarn, new_directory());
        yarn.hdfs.client_as("alice").make_folder(&format!("{directory}/in"), "755").await?;
        let url = yarn.hdfs.url_of(&directory);
        let script = format!(
            "{RESTARTS}
             SET 'execution.runtime-mode' = 'STREAMING';
             SET 'execution.checkpointing.interval' = '1 s';
             SET 'execution.checkpointing.dir' = '{url}/checkpoints';
             SET 'execution.checkpointing.tolerable-failed-checkpoints' = '1000';
             CREATE TABLE ids (id BIGINT) WITH ('connector' = 'filesystem',
               'path' = '{url}/in', 'format' = 'csv', 'source.monitor-interval' = '200 ms');
             CREATE TABLE copies (id BIGINT) WITH ('connector' = 'filesystem',
               'path' = '{url}/out', 'format' = 'csv', 'sink.rolling-policy.rollover-interval' = '1 ms');
             INSERT INTO copies SELECT id FROM ids UNION ALL SELECT DISTINCT -id FROM ids;"
        );
        let job = submit(gateway, &script, arguments).await?;
        let mut stream = Self { job, directory, yarn, files: 0, expected: RowCounts::new() };
        stream.advance().await?;
        Ok(stream)
    }

    /// Adds an input file. Half of its ids were also in the previous one.
    pub async fn feed(&mut self) -> Result<()> {
        let first = 1 + self.files * ROWS_PER_FILE / 2;
        self.files += 1;
        let mut text = String::new();
        for id in first..first + ROWS_PER_FILE {
            text += &format!("{id}\n");
            *self.expected.entry(id.to_string()).or_default() += 1;
            self.expected.insert((-id).to_string(), 1);
        }
        let (hdfs, draft) = (self.yarn.hdfs.client_as("alice"), format!("{}/draft", self.directory));
        // The NameNode may name a DataNode that was just killed.
        until("an upload", async || hdfs.put(&draft, text.clone().into()).await.map(|()| true)).await?;
        hdfs.rename(&draft, &format!("{}/in/{}.csv", self.directory, self.files)).await
    }

    /// Shows that the job works: adds a file and checks all output so far.
    pub async fn advance(&mut self) -> Result<()> {
        self.feed().await?;
        self.check().await
    }

    /// Waits for the output of all files, and fails if a row is lost or doubled.
    pub async fn check(&self) -> Result<()> {
        check_output(self.yarn, &format!("{}/out", self.directory), &self.expected).await
    }
}

/// An aggregation that a throttled second sink keeps running for about ten seconds on any machine.
pub struct Batch<'a> {
    session: &'a Application<'a>,
    job: String,
    directory: String,
}

impl<'a> Batch<'a> {
    /// Submits the job, and waits until a task has started.
    pub async fn start(gateway: &Gateway<'_>, session: &'a Application<'a>) -> Result<Self> {
        let directory = new_directory();
        let script = format!(
            "{RESTARTS}
             SET 'execution.runtime-mode' = 'BATCH';
             CREATE TABLE ids (id BIGINT) WITH ('connector' = 'datagen',
               'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '{BATCH_ROWS}');
             CREATE TABLE brake (id BIGINT)
               WITH ('connector' = 'blackhole', 'sink.rows-per-second' = '10000');
             CREATE TABLE counts (k BIGINT, n BIGINT)
               WITH ('connector' = 'filesystem', 'path' = 'hdfs://{directory}', 'format' = 'csv');
             EXECUTE STATEMENT SET BEGIN
               INSERT INTO brake SELECT id FROM ids;
               INSERT INTO counts SELECT id % {BATCH_KEYS}, COUNT(*) FROM ids GROUP BY id % {BATCH_KEYS};
             END;"
        );
        let job = submit(gateway, &script, &["-yid", &session.id, "-p", "2"]).await?;
        until("the batch job to start", async || {
            let details = session.get(&format!("/v1/jobs/{job}")).await?;
            Ok(items(&details["vertices"]).iter().any(|vertex| vertex["start-time"].as_i64() > Some(0)))
        })
        .await?;
        Ok(Self { session, job, directory })
    }

    /// Waits for the job to finish and checks its output. Returns its end time in Unix milliseconds.
    pub async fn finish(self) -> Result<i64> {
        let (end_ms, details) = until_some("the batch job to end", async || {
            let details = self.session.get(&format!("/v1/jobs/{}", self.job)).await?;
            Ok(details["end-time"].as_i64().filter(|end_ms| *end_ms > 0).zip(Some(details)))
        })
        .await?;
        ensure!(details["state"] == "FINISHED", "the batch job failed: {}", details["failure"]);
        let expected = (0..BATCH_KEYS).map(|key| (format!("{key},{}", BATCH_ROWS / BATCH_KEYS), 1));
        check_output(self.session.yarn, &self.directory, &expected.collect()).await?;
        Ok(end_ms)
    }
}

/// Returns an unused HDFS path that `alice` may create.
pub fn new_directory() -> String {
    format!("/user/alice/data-{:016x}", rand::random::<u64>())
}

async fn submit(gateway: &Gateway<'_>, script: &str, arguments: &[&str]) -> Result<String> {
    gateway.write("workload.sql", script)?;
    let output = gateway.succeed(&[&["run", "-d"], arguments, &["workload.sql"]].concat()).await?;
    Ok(output.job_id()?.to_owned())
}

async fn check_output(yarn: &Yarn, directory: &str, expected: &RowCounts) -> Result<()> {
    let count: usize = expected.values().sum();
    let lines = until_some(&format!("{count} rows in `{directory}`"), async || {
        let lines = yarn.lines(directory).await?;
        ensure!(lines.len() >= count, "found {}", lines.len());
        Ok(Some(lines))
    })
    .await?;
    compare(expected, &lines.chunk_by(String::eq).map(|same| (same[0].clone(), same.len())).collect())
}
