//! Tests the metrics of a streaming job through Flink's REST paths and the Prometheus endpoint, as well as
//! watermark diagnostics and alignment.

use std::time::Duration;

use serde_json::Value;
use thalweg::{Client, Execution};
use thalweg_graph::{JobId, Options};
use thalweg_integration::{
    binary::binary,
    processes::{Cluster, ClusterConfig},
};
use thalweg_sql::Session;

const TIMEOUT: Duration = Duration::from_secs(180);

/// `quick` advances event time by one second per row, and every tenth row is late. `slow` never advances.
const TABLES: &str = "\
    CREATE TABLE quick (id BIGINT, \
      ts AS CAST(TIMESTAMPADD(SECOND, CAST(CASE WHEN MOD(id, 10) = 9 THEN 0 ELSE id END AS INT), TIMESTAMP '2026-01-01 00:00:00') AS TIMESTAMP(3)), \
      WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) \
    WITH ('connector' = 'datagen', 'rows-per-second' = '500', 'fields.id.kind' = 'sequence', 'fields.id.start' = '0', \
      'fields.id.end' = '1000000000'); \
    CREATE TABLE slow (id BIGINT, ts AS CAST(TIMESTAMP '2026-01-01 00:00:00' AS TIMESTAMP(3)), \
      WATERMARK FOR ts AS ts) \
    WITH ('connector' = 'datagen', 'rows-per-second' = '10'); \
    CREATE TABLE counts (window_end TIMESTAMP(3), n BIGINT) WITH ('connector' = 'blackhole');";

struct Fixture {
    cluster: Cluster,
    client: Client,
}

impl Fixture {
    async fn start() -> Self {
        let options: Options = [("heartbeat.interval", "50 ms")].into_iter().collect();
        let config = ClusterConfig { options, ..ClusterConfig::new(binary(), 1, 2) };
        let cluster = Cluster::start(config).await.unwrap();
        let options: Options =
            [("execution.runtime-mode", "STREAMING"), ("parallelism.default", "2")].into_iter().collect();
        let mut client = Client::remote(&cluster.address, options).await.unwrap();
        client.sql(TABLES).await.unwrap();
        Self { cluster, client }
    }

    async fn insert(&mut self, from: &str) -> JobId {
        let insert = format!(
            "INSERT INTO counts SELECT window_end, COUNT(*) FROM TABLE(TUMBLE({from}, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) \
             GROUP BY window_start, window_end"
        );
        match self.client.execute(&Session::parse(&insert).unwrap()[0]).await.unwrap() {
            Execution::Job { job, .. } => job,
            _ => panic!("an INSERT did not start a job"),
        }
    }

    async fn wait_for(&self, path: &str, mut is_match: impl FnMut(&Value) -> bool) -> Value {
        let mut last = Value::Null;
        let waiting = async {
            loop {
                if let Ok(response) = self.cluster.get(path).await {
                    if is_match(&response) {
                        return response;
                    }
                    last = response;
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        match tokio::time::timeout(TIMEOUT, waiting).await {
            Ok(response) => response,
            Err(_) => panic!("timed out polling {path}; last response: {last}\n{}", self.cluster.logs()),
        }
    }

    /// Returns the id of the first vertex whose name contains `name`.
    async fn vertex(&self, job: JobId, name: &str) -> String {
        let details = self
            .wait_for(&format!("/v1/jobs/{job}"), |details| {
                details["vertices"].as_array().is_some_and(|vertices| !vertices.is_empty())
            })
            .await;
        let vertices = details["vertices"].as_array().unwrap();
        let found = vertices.iter().find(|vertex| vertex["name"].as_str().unwrap().contains(name));
        found.unwrap_or_else(|| panic!("no {name} in {details}"))["id"].as_str().unwrap().to_owned()
    }
}

/// Extracts the watermark of the first vertex whose name contains `name` from an `event-time` response.
fn vertex_watermark(response: &Value, name: &str) -> Option<i64> {
    let vertices = response["vertices"].as_array()?;
    vertices.iter().find(|vertex| vertex["name"].as_str().unwrap().contains(name))?["watermark"].as_i64()
}

/// Extracts a field of the metric `id` from a metrics response.
fn metric(response: &Value, id: &str, field: &str) -> Option<f64> {
    let line = response.as_array()?.iter().find(|line| line["id"] == id)?;
    line[field].as_f64().or_else(|| line[field].as_str()?.parse().ok())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_streaming_job_reports_metrics_per_subtask() {
    let mut fixture = Fixture::start().await;
    let job = fixture.insert("TABLE quick").await;
    let (source, window) = (fixture.vertex(job, "Source: quick").await, fixture.vertex(job, "Sink: ").await);
    let path = |vertex: &str, suffix: &str| format!("/v1/jobs/{job}/vertices/{vertex}/{suffix}");

    let late = path(&window, "subtasks/metrics?get=numLateRecordsDropped,numRecordsIn&agg=sum,max");
    let response = fixture
        .wait_for(&late, |response| metric(response, "numLateRecordsDropped", "sum") >= Some(5.0))
        .await;
    assert!(response[0].get("min").is_none(), "{response}");
    let lists_rate = |listed: &Value| {
        listed.as_array().unwrap().iter().any(|line| line["id"] == "1.numRecordsOutPerSecond")
    };
    fixture.wait_for(&path(&source, "metrics"), lists_rate).await;

    let shares = path(
        &source,
        "subtasks/0/metrics?get=busyTimeMsPerSecond,idleTimeMsPerSecond,backPressuredTimeMsPerSecond,numRecordsInPerSecond",
    );
    // 250 rows a second are little work, but a task also counts as busy while it waits for a core.
    let is_mostly_idle = |response: &Value| {
        metric(response, "numRecordsInPerSecond", "value") > Some(0.0)
            && metric(response, "idleTimeMsPerSecond", "value") > Some(500.0)
    };
    let response = fixture.wait_for(&shares, is_mostly_idle).await;
    let share = |name: &str| metric(&response, name, "value").unwrap();
    let all =
        share("busyTimeMsPerSecond") + share("idleTimeMsPerSecond") + share("backPressuredTimeMsPerSecond");
    assert!((900.0..=1_001.0).contains(&all), "{response}");

    let watermarks = fixture
        .wait_for(&path(&window, "watermarks"), |response| {
            metric(response, "0.currentInputWatermark", "value").is_some()
        })
        .await;
    let first = metric(&watermarks, "0.currentInputWatermark", "value").unwrap();
    assert!((1_767_225_599_000.0..1_800_000_000_000.0).contains(&first), "{watermarks}");
    let is_ok = |response: &Value| response["status"] == "ok" && response["backpressureLevel"] == "ok";
    fixture.wait_for(&path(&source, "backpressure"), is_ok).await;

    let text =
        thalweg_integration::http::get(fixture.cluster.url("/metrics")).await.unwrap().text().await.unwrap();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let (name, value) = line.rsplit_once(' ').unwrap();
        assert!(name.starts_with("thalweg_") && value.parse::<f64>().is_ok(), "{line}");
    }
    for wanted in
        ["thalweg_jobs{state=\"RUNNING\"} 1", "thalweg_workers 1", "thalweg_task_records_late_total{job="]
    {
        assert!(text.contains(wanted), "{wanted} in {text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_source_that_holds_back_the_watermark_is_named() {
    let mut fixture = Fixture::start().await;
    let union = "(SELECT ts FROM quick UNION ALL SELECT ts FROM slow)";
    let view = format!("CREATE TEMPORARY VIEW both_tables AS {union}");
    fixture.client.sql(&view).await.unwrap();
    let job = fixture.insert("TABLE both_tables").await;
    let names_slow_source = |response: &Value| {
        let vertices = response["vertices"].as_array().unwrap();
        let sink = vertices.iter().find(|vertex| vertex["name"].as_str().unwrap().contains("Sink: "));
        // Both sources start at the same event time, so either may be the slowest at first.
        let slow = vertex_watermark(response, "Source: slow");
        let is_behind = slow.is_some() && slow < vertex_watermark(response, "Source: quick");
        sink.is_some_and(|sink| {
            is_behind
                && sink["held-by"]["name"].as_str().is_some_and(|name| name.contains("Source: slow"))
                && !sink["watermark"].is_null()
        })
    };
    fixture.wait_for(&format!("/v1/jobs/{job}/event-time"), names_slow_source).await;
    let rows = fixture.client.sql(&format!("EXPLAIN WATERMARK '{job}'")).await.unwrap();
    let shown = arrow::util::pretty::pretty_format_batches(&rows).unwrap().to_string();
    let sink = shown.lines().find(|line| line.contains("Sink: ")).unwrap_or_else(|| panic!("{shown}"));
    assert!(sink.contains("Source: slow") && sink.contains("| 2026-01-01 00:00:00.000"), "{shown}");
}

/// Returns the DDL of a table whose event time is 2020-01-01 plus the SQL expression `seconds`.
fn table(name: &str, seconds: &str, rate: u32, options: &str) -> String {
    format!(
        "CREATE TABLE {name} (id BIGINT, \
           ts AS CAST(TIMESTAMPADD(SECOND, CAST({seconds} AS INT), TIMESTAMP '2020-01-01 00:00:00') AS TIMESTAMP(3)), \
           WATERMARK FOR ts AS ts) \
         WITH ('connector' = 'datagen', 'rows-per-second' = '{rate}', 'fields.id.kind' = 'sequence', \
           'fields.id.start' = '0', 'fields.id.end' = '1000000000', {options})"
    )
}

/// 2020-01-01 in milliseconds since the Unix epoch.
const START_MS: i64 = 1_577_836_800_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_row_far_in_the_future_does_not_advance_the_watermark() {
    let mut fixture = Fixture::start().await;
    let eighty_years = "CASE WHEN MOD(id, 10) = 9 THEN 2000000000 ELSE id END";
    let events = table("events", eighty_years, 500, "'scan.watermark.max-ahead' = '1 h'");
    fixture.client.sql(&events).await.unwrap();
    let job = fixture.insert("TABLE events").await;
    let source = fixture.vertex(job, "Source: events").await;
    let path = format!(
        "/v1/jobs/{job}/vertices/{source}/subtasks/metrics?get=numRecordsAheadOfTime,currentOutputWatermark&agg=max"
    );
    let response = fixture
        .wait_for(&path, |response| {
            metric(response, "numRecordsAheadOfTime", "max") >= Some(20.0)
                && metric(response, "currentOutputWatermark", "max").is_some()
        })
        .await;
    let watermark = metric(&response, "currentOutputWatermark", "max").unwrap() as i64;
    assert!((START_MS..START_MS + 1_000_000_000).contains(&watermark), "{response}");

    let wrong = table("half", "id", 1, "'scan.watermark.alignment.group' = 'g'");
    let why = fixture.client.sql(&format!("{wrong}; INSERT INTO counts SELECT ts, id FROM half")).await;
    assert!(format!("{:#}", why.unwrap_err()).contains("belong together"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_aligned_source_waits_for_the_slowest_in_its_group() {
    let mut fixture = Fixture::start().await;
    let aligned = "'scan.watermark.alignment.group' = 'g', 'scan.watermark.alignment.max-drift' = '60 s', \
                   'scan.watermark.alignment.update-interval' = '20 ms'";
    let tables = [table("hare", "id", 400, aligned), table("tortoise", "id", 20, aligned)];
    let view = "CREATE TEMPORARY VIEW race AS (SELECT ts FROM hare UNION ALL SELECT ts FROM tortoise)";
    fixture.client.sql(&format!("{}; {}; {view}", tables[0], tables[1])).await.unwrap();
    let job = fixture.insert("TABLE race").await;
    // Without alignment, the hare would be over 1,100 seconds ahead by then, and would keep gaining. Either
    // source may start first, so the drift can be outside the range for a while.
    let is_aligned = |response: &Value| {
        let hare = vertex_watermark(response, "Source: hare");
        let tortoise = vertex_watermark(response, "Source: tortoise");
        hare.zip(tortoise).is_some_and(|(hare, tortoise)| {
            tortoise >= START_MS + 60_000 && (20_000..600_000).contains(&(hare - tortoise))
        })
    };
    fixture.wait_for(&format!("/v1/jobs/{job}/event-time"), is_aligned).await;
}
