//! Measures the latency from the end of a window until its result is in Kafka.
//!
//! A producer writes records stamped with the current time. The job reads them from Kafka, counts them in
//! tumbling windows and writes the counts to another topic. A window is one sample: its results share their
//! latency, so a p99 needs hundreds of windows however many keys there are.

use std::{
    collections::BTreeMap,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use anyhow::{Context as _, Result, bail, ensure};
use krafka::{Record, consumer::IsolationLevel};
use serde_json::{Value, json};
use thalweg::{Client, Execution};
use thalweg_graph::Options;
use thalweg_integration::{
    kafka::{Kafka, Topics},
    logs::WithLogs as _,
    processes::{Cluster, ClusterConfig},
    statistics::quantile,
};
use thalweg_sql::Session;
use tokio::time::{MissedTickBehavior, interval};

use crate::report::Report;

const KEYS: u64 = 100;
const PARTITIONS: i32 = 2;
/// The producer writes one group of records per tick.
const TICK: Duration = Duration::from_millis(1);
/// Windows that end during the warm-up are ignored, because connections are still being set up, and the
/// broker's code is still being compiled.
const WARM_UP_MS: u64 = 15_000;
/// How long the producer may buffer a record.
const LINGER: Duration = Duration::from_millis(1);

/// The load that the producer generates.
#[derive(Debug, Clone, Copy)]
pub struct WindowLatency {
    /// Records produced per second.
    pub rate: u64,
    /// How long to measure after the warm-up.
    pub seconds: u64,
    pub window_ms: u64,
}

/// Measures the latency twice: without checkpoints, and exactly-once with a checkpoint every second.
pub async fn run(config: ClusterConfig, workload: WindowLatency) -> Result<Report> {
    // Use the broker's append time as the record timestamp.
    let kafka = Kafka::start(&["log.message.timestamp.type=LogAppendTime"])?;
    let method = format!(
        "{} records a second of {KEYS} keys, {PARTITIONS} partitions, one worker of two slots, COUNT(*) by key and {} ms, {} s; from the window's \
         end to the broker's time of its last result, read uncommitted.",
        workload.rate, workload.window_ms, workload.seconds
    );
    let columns = ["checkpoints", "p50 ms", "p90 ms", "p99 ms", "max ms", "windows"];
    let mut report = Report::new("Latency of a window through Kafka", &method, &columns);
    let mut figures = Vec::new();
    for checkpoints in [None, Some("1 s")] {
        let latencies = measure(config.clone(), &kafka, workload, checkpoints).await?;
        let quantiles = [0.5, 0.9, 0.99, 1.0].map(|fraction| quantile(&latencies, fraction));
        let label = checkpoints.map_or("none".to_owned(), |every| format!("{every}, exactly once"));
        let cells = quantiles.iter().map(|time| format!("{time:.0}"));
        report.row([label.clone()].into_iter().chain(cells).chain([latencies.len().to_string()]));
        figures.push(json!({ "checkpoints": label, "p50_ms": quantiles[0], "p90_ms": quantiles[1], "p99_ms": quantiles[2], "max_ms": quantiles[3] }));
    }
    report.figures = json!(figures);
    Ok(report)
}

async fn measure(
    mut config: ClusterConfig,
    kafka: &Kafka,
    workload: WindowLatency,
    checkpoints: Option<&str>,
) -> Result<Vec<f64>> {
    let folder = tempfile::Builder::new().prefix("thalweg-latency-").tempdir()?;
    let dir = format!("file://{}", folder.path().display());
    config.options.0.insert("execution.checkpointing.dir".to_owned(), dir);
    if let Some(every) = checkpoints {
        config.options.0.insert("execution.checkpointing.interval".to_owned(), every.to_owned());
    }
    let cluster = Cluster::start(config).await?;
    let name = if checkpoints.is_some() { "with" } else { "without" };
    let (events, counts) = (format!("events-{name}"), format!("counts-{name}"));
    let topics = kafka.topics().await?;
    topics.create(&events, PARTITIONS).await?;
    topics.create(&counts, 1).await?;
    let guarantee = match checkpoints {
        Some(_) => {
            format!("'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '{counts}'")
        }
        None => "'sink.delivery-guarantee' = 'at-least-once'".to_owned(),
    };
    let table = |topic: &str| {
        let servers = &kafka.bootstrap;
        format!(
            "'connector' = 'kafka', 'topic' = '{topic}', 'properties.bootstrap.servers' = '{servers}', 'format' = 'json'"
        )
    };
    let tables = format!(
        "CREATE TABLE events (k BIGINT, t BIGINT, ts AS TO_TIMESTAMP_LTZ(t, 3), WATERMARK FOR ts AS ts) \
           WITH ({}, 'scan.startup.mode' = 'earliest-offset'); \
         CREATE TABLE counts (window_end STRING, k BIGINT, n BIGINT) WITH ({}, {guarantee});",
        table(&events),
        table(&counts),
    );
    let options: Options =
        [("parallelism.default", "2"), ("table.local-time-zone", "UTC")].into_iter().collect();
    let mut client = Client::remote(&cluster.address, options).await?;
    client.sql(&tables).await?;
    let insert = format!(
        "INSERT INTO counts SELECT CAST(window_end AS STRING), k, COUNT(*) \
         FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '{}' SECOND)) GROUP BY window_start, window_end, k",
        workload.window_ms as f64 / 1e3
    );
    let statement = Session::parse(&insert)?.into_iter().next().context("the script is empty")?;
    let Execution::Job { job, .. } = client.execute(&statement).await? else {
        bail!("the statement did not start a job")
    };
    let started = now_ms();
    produce(&topics, &events, workload).await?;
    let latencies = latencies(&topics, &counts, started + WARM_UP_MS).await.with_logs(|| cluster.logs())?;
    client.jobs().cancel(job).await?;
    Ok(latencies)
}

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

/// Produces records stamped with the current time at a fixed rate, without waiting for acknowledgements.
async fn produce(topics: &Topics, topic: &str, workload: WindowLatency) -> Result<()> {
    let producer = topics.kafka.producer().linger(LINGER).build().await?;
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let per_tick = workload.rate * TICK.as_millis() as u64 / 1_000;
    ensure!(per_tick > 0, "the rate is below one record in {} ms", TICK.as_millis());
    let mut number = 0u64;
    for _ in 0..(WARM_UP_MS + workload.seconds * 1_000) / TICK.as_millis() as u64 {
        ticks.tick().await;
        for _ in 0..per_tick {
            let text = format!("{{\"k\":{},\"t\":{}}}", number % KEYS, now_ms());
            let partition = (number / per_tick % PARTITIONS as u64) as i32;
            let _delivered_later =
                producer.enqueue(Record::new(topic, text.into_bytes()).partition(partition)).await?;
            number += 1;
        }
    }
    Ok(producer.close().await?)
}

/// Returns the milliseconds from each window's end until the broker has appended all its results. Skips
/// windows that end before `from_ms`.
async fn latencies(topics: &Topics, topic: &str, from_ms: u64) -> Result<Vec<f64>> {
    let records = topics.read_all(topic, IsolationLevel::ReadUncommitted).await?;
    let mut latencies: BTreeMap<i64, i64> = BTreeMap::new();
    for record in &records {
        let Some(text) = record.value_str() else { continue };
        let value: Value = serde_json::from_str(text).with_context(|| text.to_owned())?;
        let end = value["window_end"].as_str().context("the result has no `window_end`")?;
        let end =
            chrono::NaiveDateTime::parse_from_str(end, "%Y-%m-%d %H:%M:%S%.f")?.and_utc().timestamp_millis();
        if end as u64 >= from_ms {
            let latency = latencies.entry(end).or_insert(i64::MIN);
            *latency = (*latency).max(record.timestamp - end);
        }
    }
    ensure!(!latencies.is_empty(), "none of the {} results is from after the warm-up", records.len());
    Ok(latencies.into_values().map(|latency| latency as f64).collect())
}
