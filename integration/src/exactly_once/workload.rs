//! The input, SQL and expected output of the exactly-once drill. The output is computed without the engine.

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use krafka::{Record, consumer::IsolationLevel};
use serde_json::Value;
use thalweg::Client;
use thalweg_graph::Options;

use crate::{
    kafka::Kafka,
    stream_drill::{RowCounts, compare, counted},
};

const KEYS: u64 = 50;
const PARTITIONS: i32 = 4;
/// Records per second of event time.
const RECORDS_PER_SECOND: u64 = 1_000;
const WINDOW_SECONDS: u64 = 10;
/// The maximum number of unacknowledged records while filling a topic.
const IN_FLIGHT: usize = 10_000;

/// How long temporary files and open transactions may outlive their job.
pub const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// One job with three sinks:
///
/// - `windows`: window aggregates, written to Parquet files.
/// - `named`: the same aggregates joined with `names`, appended to a topic.
/// - `totals`: running totals joined with `names`, written to an upsert topic.
pub const JOB: &str = "EXECUTE STATEMENT SET BEGIN \
   INSERT INTO windows SELECT CAST(window_end AS STRING), k, COUNT(*), SUM(v) \
     FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end, k; \
   INSERT INTO named SELECT w.window_end, n.name, w.n, w.s FROM \
     (SELECT CAST(window_end AS STRING) AS window_end, k, COUNT(*) AS n, SUM(v) AS s \
      FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end, k) w \
     JOIN names n ON w.k = n.k; \
   INSERT INTO totals SELECT n.name, t.n, t.s FROM (SELECT k, COUNT(*) AS n, SUM(v) AS s FROM events GROUP BY k) t \
     JOIN names n ON t.k = n.k; \
 END";

/// The rows expected in each of the three sinks.
pub struct Workload {
    windows: RowCounts,
    named: RowCounts,
    totals: RowCounts,
}

fn key(id: u64) -> u64 {
    id.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 40
}

fn name(k: u64) -> String {
    format!("name {k}")
}

/// Formats the time that is `second` seconds after `2026-01-01 00:00:00`.
fn time(second: u64) -> String {
    let start = chrono::DateTime::from_timestamp(1_767_225_600, 0).expect("the timestamp is in range");
    let time = start + chrono::TimeDelta::seconds(second as i64);
    time.format("%Y-%m-%d %H:%M:%S").to_string()
}

impl Workload {
    /// Fills the source topics and computes the expected output.
    pub async fn prepare(kafka: &Kafka, records: u64) -> Result<Workload> {
        let topics = kafka.topics().await?;
        topics.create("events", PARTITIONS).await?;
        topics.create("names", 1).await?;
        let names = (0..KEYS).map(|k| (0, format!("{{\"k\":{k},\"name\":\"{}\"}}", name(k))));
        fill(&topics.kafka, "names", names).await?;
        let (mut windows, mut totals) =
            (BTreeMap::<(u64, u64), (u64, u64)>::new(), BTreeMap::<u64, (u64, u64)>::new());
        let events = (0..records).map(|id| {
            let (k, v, second) = (key(id) % KEYS, id * 7 % 1_000, id / RECORDS_PER_SECOND);
            let window_end = (second / WINDOW_SECONDS + 1) * WINDOW_SECONDS;
            for (n, s) in [windows.entry((window_end, k)).or_default(), totals.entry(k).or_default()] {
                *n += 1;
                *s += v;
            }
            let text = format!("{{\"id\":{id},\"k\":{k},\"v\":{v},\"ts\":\"{}\"}}", time(second));
            ((id % PARTITIONS as u64) as i32, text)
        });
        fill(&topics.kafka, "events", events).await?;
        let window = |window_end: &u64, name: String, (n, s): &(u64, u64)| {
            (format!("{}.000|{name}|{n}|{s}", time(*window_end)), 1)
        };
        Ok(Workload {
            windows: windows.iter().map(|((end, k), sums)| window(end, k.to_string(), sums)).collect(),
            named: windows.iter().map(|((end, k), sums)| window(end, name(*k), sums)).collect(),
            totals: totals.iter().map(|(k, (n, s))| (format!("{}|{n}|{s}", name(*k)), 1)).collect(),
        })
    }

    /// Creates the sink topics for the job named `job`.
    pub async fn create_outputs(&self, kafka: &Kafka, job: &str) -> Result<()> {
        let topics = kafka.topics().await?;
        topics.create(&format!("{job}-named"), 2).await?;
        topics.create(&format!("{job}-totals"), 2).await
    }

    /// Returns the `CREATE TABLE` statements for the job's sources and sinks.
    pub fn create_tables(&self, kafka: &Kafka, job: &str, files: &Path) -> String {
        let servers = format!("'properties.bootstrap.servers' = '{}'", kafka.bootstrap);
        let source = |topic: &str| {
            format!(
                "'connector' = 'kafka', 'topic' = '{topic}', {servers}, 'format' = 'json', \
                 'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset'"
            )
        };
        let sink = |topic: &str| {
            format!(
                "'topic' = '{job}-{topic}', {servers}, 'sink.delivery-guarantee' = 'exactly-once', \
                 'sink.transactional-id-prefix' = '{job}-{topic}'"
            )
        };
        format!(
            "CREATE TABLE events (id BIGINT, k BIGINT, v BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ({}); \
             CREATE TABLE names (k BIGINT, name STRING) WITH ({}); \
             CREATE TABLE windows (window_end STRING, k BIGINT, n BIGINT, s BIGINT) \
               WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'parquet'); \
             CREATE TABLE named (window_end STRING, name STRING, n BIGINT, s BIGINT) WITH ('connector' = 'kafka', 'format' = 'json', {}); \
             CREATE TABLE totals (name STRING, n BIGINT, s BIGINT, PRIMARY KEY (name) NOT ENFORCED) \
               WITH ('connector' = 'upsert-kafka', 'key.format' = 'json', 'value.format' = 'json', {});",
            source("events"),
            source("names"),
            files.display(),
            sink("named"),
            sink("totals"),
        )
    }

    /// Returns whether the file sink holds committed files and nothing else.
    pub fn has_output(&self, files: &Path) -> bool {
        visible_files(files).is_ok_and(|files| !files.is_empty())
    }

    /// Checks all three sinks and that no transaction stays open. Returns the number of rows verified.
    pub async fn check(&self, kafka: &Kafka, job: &str, files: &Path) -> Result<usize> {
        let topics = kafka.topics().await?;
        // A paused worker may resume after the job has ended and open a transaction before it learns that its
        // tasks are stale.
        let deadline = Instant::now() + REMOVAL_TIMEOUT;
        loop {
            let open = topics.open_transactions(job).await?;
            if open.is_empty() {
                break;
            }
            ensure!(Instant::now() < deadline, "transactions were left open: {open:?}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let mut named = RowCounts::new();
        for value in topics.values(&format!("{job}-named")).await? {
            *named.entry(cells(&value, &["window_end", "name", "n", "s"])?).or_default() += 1;
        }
        if let Err(error) = compare(&self.named, &named) {
            let written =
                topics.read_all(&format!("{job}-named"), IsolationLevel::ReadUncommitted).await?.len();
            let context = format!("topic `{job}-named` ({written} records, including uncommitted ones)");
            return Err(error.context(context));
        }
        let mut newest = BTreeMap::new();
        for record in topics.read_all(&format!("{job}-totals"), IsolationLevel::ReadCommitted).await? {
            let key = record.key_str().context("a record has no key")?.to_owned();
            newest.insert(key, record.value_str().map(str::to_owned));
        }
        let mut totals = RowCounts::new();
        for value in newest.into_values().flatten() {
            *totals.entry(cells(&value, &["name", "n", "s"])?).or_default() += 1;
        }
        compare(&self.totals, &totals).context("totals, in Kafka")?;
        visible_files(files)?;
        let mut client = Client::embedded(Options::default()).await?;
        let create = format!(
            "CREATE TABLE windows (window_end STRING, k BIGINT, n BIGINT, s BIGINT) \
             WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'parquet'); SELECT * FROM windows",
            files.display()
        );
        compare(&self.windows, &counted(&client.sql(&create).await?)?).context("windows, in files")?;
        Ok(self.windows.len() + self.named.len() + self.totals.len())
    }
}

/// Lists a table's committed Parquet files. Fails if the directory holds anything else.
fn visible_files(folder: &Path) -> Result<Vec<String>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        ensure!(name.ends_with(".parquet") && !name.starts_with(['.', '_']), "`{name}` was left behind");
        files.push(name);
    }
    Ok(files)
}

/// Joins the given fields of a JSON object with `|`, which is the row format of `RowCounts`.
fn cells(json: &str, fields: &[&str]) -> Result<String> {
    let object: Value = serde_json::from_str(json).with_context(|| json.to_owned())?;
    let cell = |field: &&str| match &object[field] {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    Ok(fields.iter().map(cell).collect::<Vec<_>>().join("|"))
}

async fn fill(
    kafka: &krafka::Kafka,
    topic: &str,
    records: impl Iterator<Item = (i32, String)>,
) -> Result<()> {
    let producer = kafka.producer().build().await?;
    let mut deliveries = std::collections::VecDeque::new();
    for (partition, text) in records {
        deliveries
            .push_back(producer.enqueue(Record::new(topic, text.into_bytes()).partition(partition)).await?);
        if deliveries.len() > IN_FLIGHT
            && let Some(oldest) = deliveries.pop_front()
        {
            let _written = oldest.await?;
        }
    }
    for delivery in deliveries {
        let _written = delivery.await?;
    }
    Ok(producer.close().await?)
}
