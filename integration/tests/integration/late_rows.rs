//! Tests `table.exec.late-rows.table`: which rows each operator drops as late, and that each is recorded
//! exactly once even if a worker fails.

use std::{fs, time::Duration};

use futures::StreamExt as _;
use serde_json::Value;
use tempfile::TempDir;
use thalweg::{Client, Execution};
use thalweg_graph::{JobId, Options};
use thalweg_integration::{
    binary::binary,
    deployment::Deployment,
    processes::{Cluster, ClusterConfig},
    stream_drill::counted,
};
use thalweg_sql::Session;

const TIMEOUT: Duration = Duration::from_secs(180);

/// The watermark lags by two seconds. It is at 10.5 s after the third row and at 23 s after the sixth.
const ROWS: &str = "\
a,1,2026-01-01 00:00:01
b,2,2026-01-01 00:00:04
a,3,2026-01-01 00:00:12.5
a,4,2026-01-01 00:00:03
b,5,2026-01-01 00:00:10.2
a,6,2026-01-01 00:00:25
b,7,2026-01-01 00:00:11
c,8,2026-01-01 00:00:09.999
a,9,2026-01-01 00:00:24
";

/// The rows that arrive behind the watermark, as JSON, each with the watermark at that moment. The second
/// row's window is still open.
const LATE: [(&str, &str); 4] = [
    (r#"{"k":"a","v":4,"ts":"2026-01-01 00:00:03"}"#, "2026-01-01T00:00:10.500"),
    (r#"{"k":"b","v":5,"ts":"2026-01-01 00:00:10.200"}"#, "2026-01-01T00:00:10.500"),
    (r#"{"k":"b","v":7,"ts":"2026-01-01 00:00:11"}"#, "2026-01-01T00:00:23"),
    (r#"{"k":"c","v":8,"ts":"2026-01-01 00:00:09.999"}"#, "2026-01-01T00:00:23"),
];

struct EmbeddedFixture {
    client: Client,
    folder: TempDir,
    statements: usize,
}

impl EmbeddedFixture {
    async fn start(parallelism: u32) -> Self {
        let options: Options = [
            ("execution.runtime-mode", "STREAMING"),
            // Emit one row at a time, each followed by a watermark.
            ("table.exec.source.rows-per-second", "150"),
            ("pipeline.auto-watermark-interval", "0 ms"),
        ]
        .into_iter()
        .collect();
        let mut late = Self {
            client: Deployment::Embedded(parallelism).client_with(options).await,
            folder: folder(),
            statements: 0,
        };
        fs::create_dir(late.folder.path().join("bids")).unwrap();
        fs::write(late.folder.path().join("bids/rows.csv"), ROWS).unwrap();
        late.create(
            "bids",
            "k STRING, v BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '2' SECOND",
        )
        .await;
        late
    }

    async fn create(&mut self, table: &str, columns: &str) {
        let path = self.folder.path().join(table);
        let create = format!(
            "CREATE TABLE {table} ({columns}) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv')",
            path.display()
        );
        self.client.sql(&create).await.unwrap();
    }

    /// Returns a query's result and its late rows, the latter as `operator|event time|watermark|content`.
    async fn answer(&mut self, query: &str) -> (Vec<String>, Vec<String>) {
        self.statements += 1;
        let table = format!("late{}", self.statements);
        self.create(&table, "operator STRING, event_time TIMESTAMP(3), reached TIMESTAMP(3), content STRING")
            .await;
        self.client.sql(&format!("SET 'table.exec.late-rows.table' = '{table}'")).await.unwrap();
        let answer = rows(&self.client.sql(query).await.unwrap());
        self.client.sql("SET 'table.exec.late-rows.table' = ''").await.unwrap();
        (answer, rows(&self.client.sql(&format!("SELECT * FROM {table}")).await.unwrap()))
    }
}

fn folder() -> TempDir {
    tempfile::tempdir().unwrap()
}

async fn start_job(client: &mut Client, insert: &str) -> JobId {
    match client.execute(&Session::parse(insert).unwrap()[0]).await.unwrap() {
        Execution::Job { job, .. } => job,
        _ => panic!("an INSERT did not start a job"),
    }
}

/// Waits until the job's temporal join has read this many rows from its two inputs.
async fn wait_for_joined_rows(client: &Client, job: JobId, rows: u64) {
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    loop {
        let progress = client.jobs().watch(job).await.unwrap().next().await.unwrap().unwrap();
        let join = progress.vertices.iter().find(|vertex| vertex.name.contains("TemporalJoin"));
        if join.is_some_and(|join| join.metrics.records_in == rows) {
            return;
        }
        assert!(tokio::time::Instant::now() < deadline, "{progress:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Formats rows as sorted strings.
fn rows(batches: &[arrow::array::RecordBatch]) -> Vec<String> {
    let counted = counted(batches).unwrap();
    counted.into_iter().flat_map(|(row, count)| std::iter::repeat_n(row, count)).collect()
}

/// Builds the expected content of the late-rows table from pairs of an index into `LATE` and the seconds of
/// the row's event time.
fn expected_late(operator: &str, late: &[(usize, &str)]) -> Vec<String> {
    let expected_late = late.iter().map(|(at, time)| {
        let (content, watermark) = LATE[*at];
        format!("{operator}|2026-01-01T00:00:{time}|{watermark}|{content}")
    });
    let mut expected_late: Vec<String> = expected_late.collect();
    expected_late.sort();
    expected_late
}

/// The three rows that arrive after all their windows have fired.
const IN_FIRED_WINDOWS: [(usize, &str); 3] = [(0, "03"), (2, "11"), (3, "09.999")];
/// All four rows that arrive behind the watermark.
const BEHIND_WATERMARK: [(usize, &str); 4] = [(0, "03"), (1, "10.200"), (2, "11"), (3, "09.999")];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn window_aggregates_record_late_rows_with_all_columns() {
    for parallelism in [1, 2] {
        let mut late = EmbeddedFixture::start(parallelism).await;
        let (counts, dropped) = late
            .answer(
                "SELECT window_start, COUNT(*) FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(ts), INTERVAL '10' SECOND)) \
                 GROUP BY window_start, window_end",
            )
            .await;
        assert_eq!(counts, ["2026-01-01T00:00:00|2", "2026-01-01T00:00:10|2", "2026-01-01T00:00:20|2"]);
        assert_eq!(dropped, expected_late("WindowAggregate", &IN_FIRED_WINDOWS), "parallelism {parallelism}");

        let (counts, dropped) = late
            .answer(
                "SELECT window_start, k, SUM(v) FROM TABLE(HOP(TABLE bids, DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '10' SECOND)) \
                 GROUP BY window_start, window_end, k",
            )
            .await;
        let of_first = ["2025-12-31T23:59:55|a|1", "2025-12-31T23:59:55|b|2", "2026-01-01T00:00:00|a|1"];
        assert_eq!(counts[..3], of_first);
        let of_third = ["2026-01-01T00:00:05|a|3", "2026-01-01T00:00:05|b|5"];
        assert_eq!(counts[4..6], of_third, "the late row of 9.999 s is in no window");
        assert_eq!(dropped, expected_late("WindowAggregate", &IN_FIRED_WINDOWS), "parallelism {parallelism}");

        let (sessions, dropped) = late
            .answer(
                "SELECT k, window_start, SUM(v) FROM TABLE(SESSION(TABLE bids PARTITION BY k, DESCRIPTOR(ts), INTERVAL '5' SECOND)) \
                 GROUP BY k, window_start, window_end",
            )
            .await;
        let expected = ["a|2026-01-01T00:00:01|1", "a|2026-01-01T00:00:12.500|3", "a|2026-01-01T00:00:24|15"];
        assert_eq!(sessions[..3], expected);
        assert_eq!(sessions[3..], ["b|2026-01-01T00:00:04|2", "b|2026-01-01T00:00:10.200|5"]);
        assert_eq!(
            dropped,
            expected_late("SessionAggregate", &IN_FIRED_WINDOWS),
            "parallelism {parallelism}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn over_aggregates_and_interval_joins_record_rows_behind_the_watermark() {
    let mut late = EmbeddedFixture::start(1).await;
    let (sums, dropped) = late.answer("SELECT v, SUM(v) OVER (PARTITION BY k ORDER BY ts) FROM bids").await;
    assert_eq!(sums, ["1|1", "2|2", "3|4", "6|19", "9|13"]);
    assert_eq!(dropped, expected_late("OverAggregate", &BEHIND_WATERMARK));

    let (before, dropped) = late.answer("SELECT v, LAG(v) OVER (PARTITION BY k ORDER BY ts) FROM bids").await;
    assert_eq!(before, ["1|", "2|", "3|1", "6|9", "9|3"]);
    assert_eq!(dropped, expected_late("OverAggregate", &BEHIND_WATERMARK));

    let (near, dropped) = late
        .answer(
            "SELECT a.v, b.v FROM bids a JOIN bids b ON a.k = b.k AND a.ts BETWEEN b.ts - INTERVAL '12' SECOND AND b.ts - INTERVAL '1' SECOND",
        )
        .await;
    // The rows 4 and 5 are behind the watermark by less than the interval's length.
    assert_eq!(near, ["1|3", "1|4", "2|5", "3|9", "4|3", "9|6"]);
    let both: Vec<_> = BEHIND_WATERMARK[2..].iter().flat_map(|row| [*row, *row]).collect();
    assert_eq!(dropped, expected_late("IntervalJoin", &both));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn window_top_n_and_window_joins_record_the_window_end_as_event_time() {
    let mut late = EmbeddedFixture::start(1).await;
    let expected_windowed = |operator: &str, times: u8, columns: fn(usize) -> String| -> Vec<String> {
        let rows = [(0, "10"), (2, "20"), (3, "10")].into_iter().flat_map(|(at, end)| {
            let (content, watermark) = LATE[at];
            let content = content.trim_end_matches('}');
            let row = format!("{operator}|2026-01-01T00:00:{end}|{watermark}|{content},{}}}", columns(at));
            (0..times).map(move |_| row.clone())
        });
        let mut rows: Vec<String> = rows.collect();
        rows.sort();
        rows
    };
    let window_columns = |at: usize| {
        let (start, time, end) = if at == 2 { ("10", "19.999", "20") } else { ("00", "09.999", "10") };
        format!(
            r#""window_start":"2026-01-01 00:00:{start}","window_end":"2026-01-01 00:00:{end}","window_time":"2026-01-01 00:00:{time}""#
        )
    };
    let windows = "TABLE(TUMBLE(TABLE bids, DESCRIPTOR(ts), INTERVAL '10' SECOND))";
    let (first, dropped) = late
        .answer(&format!(
            "SELECT v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY v DESC) AS n FROM {windows}) \
             WHERE n = 1"
        ))
        .await;
    assert_eq!(first, ["2", "5", "9"]);
    assert_eq!(dropped, expected_windowed("WithinWindows", 1, window_columns));

    let (joined, dropped) = late
        .answer(&format!(
            "SELECT a.v, b.v FROM (SELECT * FROM {windows}) a JOIN (SELECT * FROM {windows}) b \
             ON a.window_start = b.window_start AND a.window_end = b.window_end AND a.k = b.k AND a.v < b.v"
        ))
        .await;
    assert_eq!(joined, ["6|9"]);
    assert_eq!(dropped, expected_windowed("WindowJoin", 2, window_columns));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_temporal_join_joins_late_rows_and_records_those_whose_version_is_gone() {
    let mut late = EmbeddedFixture::start(1).await;
    let versions = late.folder.path().join("names");
    fs::create_dir(&versions).unwrap();
    fs::write(versions.join("rows.csv"), "a,first,2026-01-01 00:00:00\na,second,2026-01-01 00:00:05\n")
        .unwrap();
    late.create(
        "names",
        "k STRING, name STRING, since TIMESTAMP(3), WATERMARK FOR since AS since + INTERVAL '1' HOUR, PRIMARY KEY (k) NOT ENFORCED",
    )
    .await;
    late.create("named", "v BIGINT, name STRING").await;
    late.create("dropped", "operator STRING, event_time TIMESTAMP(3), reached TIMESTAMP(3), content STRING")
        .await;
    // No row is late for the join until the join has the versions, so the bids arrive afterwards.
    let folder = late.folder.path().to_owned();
    fs::rename(folder.join("bids/rows.csv"), folder.join("bids/_rows.csv")).unwrap();
    let settings = format!(
        "SET 'table.exec.late-rows.table' = 'dropped'; SET 'execution.checkpointing.savepoint-dir' = '{}'",
        folder.join("savepoints").display()
    );
    late.client.sql(&settings).await.unwrap();
    let insert = "INSERT INTO named SELECT b.v, n.name FROM bids /*+ OPTIONS('source.monitor-interval' = '20 ms') */ b \
                  LEFT JOIN names FOR SYSTEM_TIME AS OF b.ts AS n ON b.k = n.k";
    let job = start_job(&mut late.client, insert).await;
    wait_for_joined_rows(&late.client, job, 2).await;
    fs::rename(folder.join("bids/_rows.csv"), folder.join("bids/rows.csv")).unwrap();
    wait_for_joined_rows(&late.client, job, 11).await;
    let stop = format!("STOP JOB '{job}' WITH SAVEPOINT WITH DRAIN; SET 'table.exec.late-rows.table' = ''");
    late.client.sql(&stop).await.unwrap();
    let named = rows(&late.client.sql("SELECT * FROM named").await.unwrap());
    let dropped = rows(&late.client.sql("SELECT * FROM dropped").await.unwrap());
    assert_eq!(named, ["1|first", "2|", "3|second", "4|", "5|", "6|second", "7|", "8|", "9|second"]);
    assert_eq!(dropped, expected_late("TemporalJoin", &[(0, "03")]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unsuitable_late_rows_table_is_rejected() {
    let mut late = EmbeddedFixture::start(1).await;
    late.create("narrow", "content STRING").await;
    late.create("wrong", "operator STRING, event_time BIGINT, reached TIMESTAMP(3), content STRING").await;
    late.create("counts", "n BIGINT").await;
    let columns = "the late rows table needs columns for (operator STRING, event_time TIMESTAMP(3), watermark TIMESTAMP(3), content STRING), \
                   in this order";
    for (table, why) in [
        ("nowhere", "does not exist".to_owned()),
        (
            "narrow",
            format!(
                "the query returns 4 columns, but `default_catalog.default_database.narrow` expects 1; {columns}"
            ),
        ),
        ("wrong", format!("use CAST(... AS BIGINT) if that is intended; {columns}")),
        ("a b", "`table.exec.late-rows.table` cannot be `a b`".to_owned()),
    ] {
        late.client.sql(&format!("SET 'table.exec.late-rows.table' = '{table}'")).await.unwrap();
        let refused = late.client.sql("INSERT INTO counts SELECT v FROM bids").await;
        let error = format!("{:#}", refused.expect_err("the statement should be rejected"));
        assert!(error.contains("table.exec.late-rows.table") && error.contains(&why), "{table}: {error}");
    }
}

/// There are 1,000 rows per second of event time. Every tenth row is stamped with second 0 instead.
const EVENTS: u64 = 60_000;

async fn submit(client: &mut Client, folder: &TempDir, table: &str) -> JobId {
    let create = format!(
        "CREATE TABLE {table} (operator STRING, event_time TIMESTAMP(3), reached TIMESTAMP(3), content STRING) \
         WITH ('connector' = 'filesystem', 'path' = '{0}/{table}', 'format' = 'json'); \
         CREATE TABLE {table}_counts (window_end TIMESTAMP(3), n BIGINT) \
         WITH ('connector' = 'filesystem', 'path' = '{0}/{table}_counts', 'format' = 'csv'); \
         SET 'table.exec.late-rows.table' = '{table}'",
        folder.path().display()
    );
    client.sql(&create).await.unwrap();
    let insert = format!(
        "INSERT INTO {table}_counts SELECT window_end, COUNT(*) FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '5' SECOND)) \
         GROUP BY window_start, window_end"
    );
    start_job(client, &insert).await
}

struct ClusterFixture {
    cluster: Cluster,
    client: Client,
    folder: TempDir,
}

impl ClusterFixture {
    async fn start() -> Self {
        let folder = folder();
        let options: Options = [
            ("execution.runtime-mode", "STREAMING".to_owned()),
            ("parallelism.default", "2".to_owned()),
            ("execution.checkpointing.interval", "50 ms".to_owned()),
            ("execution.checkpointing.dir", format!("file://{}/checkpoints", folder.path().display())),
            ("restart-strategy.exponential-delay.initial-backoff", "50 ms".to_owned()),
            ("heartbeat.interval", "50 ms".to_owned()),
        ]
        .into_iter()
        .collect();
        let config = ClusterConfig { options: options.clone(), ..ClusterConfig::new(binary(), 2, 1) };
        let cluster = Cluster::start(config).await.unwrap();
        let mut client = Client::remote(&cluster.address, options).await.unwrap();
        let last = EVENTS - 1;
        let events = format!(
            "CREATE TABLE events (id BIGINT, \
               ts AS CAST(TIMESTAMPADD(SECOND, CAST(CASE WHEN MOD(id, 10) = 9 THEN 0 ELSE id / 1000 END AS INT), TIMESTAMP '2026-01-01 00:00:00') AS TIMESTAMP(3)), \
               WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) \
             WITH ('connector' = 'datagen', 'number-of-rows' = '{EVENTS}', 'rows-per-second' = '30000', \
               'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '{last}')"
        );
        client.sql(&events).await.unwrap();
        Self { cluster, client, folder }
    }

    /// Polls a REST path until the response satisfies the predicate.
    async fn wait_for(&self, path: &str, is_match: impl Fn(&Value) -> bool) -> Value {
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        loop {
            let response = self.cluster.get(path).await.unwrap();
            if is_match(&response) {
                return response;
            }
            assert!(tokio::time::Instant::now() < deadline, "{response}\n{}", self.cluster.logs());
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    async fn wait(&self, job: JobId) {
        tokio::time::timeout(TIMEOUT, self.client.wait(job)).await.expect("the job ends").unwrap();
    }

    /// Checks that each row is either counted in a window or recorded as late, exactly once. Returns the
    /// number of late rows.
    async fn check(&mut self, table: &str) -> u64 {
        self.client.sql("SET 'execution.runtime-mode' = 'BATCH'").await.unwrap();
        let late = format!(
            "SELECT COUNT(*), COUNT(DISTINCT id), SUM(MOD(id, 10)), (SELECT SUM(n) FROM {table}_counts) FROM \
             (SELECT CAST(JSON_VALUE(content, '$.id') AS BIGINT) AS id FROM {table})"
        );
        let result = rows(&self.client.sql(&late).await.unwrap());
        self.client.sql("SET 'execution.runtime-mode' = 'STREAMING'").await.unwrap();
        let cells: Vec<u64> = result[0].split('|').map(|cell| cell.parse().unwrap()).collect();
        let count = cells[0];
        assert!(count > 0, "there are late rows");
        assert_eq!(cells, [count, count, 9 * count, EVENTS - count], "each row is late or in a window, once");
        count
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_rows_match_the_metric_and_are_not_duplicated_by_a_restart() {
    let mut fixture = ClusterFixture::start().await;
    let baseline = submit(&mut fixture.client, &fixture.folder, "calm").await;
    fixture.wait(baseline).await;
    let dropped = fixture.check("calm").await;
    let details = fixture.cluster.get(&format!("/v1/jobs/{baseline}")).await.unwrap();
    let mut counted = 0;
    for vertex in details["vertices"].as_array().unwrap() {
        let id = vertex["id"].as_str().unwrap();
        let path =
            format!("/v1/jobs/{baseline}/vertices/{id}/subtasks/metrics?get=numLateRecordsDropped&agg=sum");
        let response = fixture.cluster.get(&path).await.unwrap();
        counted += response[0]["sum"].as_f64().unwrap() as u64;
    }
    assert_eq!(counted, dropped, "the metric should match the late-rows table");

    let killed = submit(&mut fixture.client, &fixture.folder, "killed").await;
    let completed = |checkpoints: &Value| checkpoints["counts"]["completed"].as_u64() >= Some(2);
    fixture.wait_for(&format!("/v1/jobs/{killed}/checkpoints"), completed).await;
    fixture.cluster.kill_worker(0);
    fixture.cluster.replace_worker(0).await.unwrap();
    fixture.wait(killed).await;
    let details = fixture.cluster.get(&format!("/v1/jobs/{killed}")).await.unwrap();
    assert!(details["restarts"].as_u64() >= Some(1), "{details}");
    fixture.check("killed").await;
}

/// One subtask of the first window has the row, and the others pass the watermark on sooner.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_source_that_is_idle_between_rows_makes_no_result_of_a_window_late() {
    let mut fixture = EmbeddedFixture::start(4).await;
    fs::write(fixture.folder.path().join("t"), String::from_iter((1..=20).map(|n| format!("{n}\n"))))
        .unwrap();
    fixture.create("t", "n BIGINT, ts AS TO_TIMESTAMP_LTZ(n * 1000, 3), WATERMARK FOR ts AS ts").await;
    let client = &mut fixture.client;
    let script =
        "SET 'table.exec.source.idle-timeout' = '20 ms'; SET 'table.exec.source.rows-per-second' = '10';
        CREATE VIEW by_key AS SELECT window_time AS ts, COUNT(*) AS c
        FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' SECOND))
        GROUP BY n, window_start, window_end, window_time";
    client.sql(script).await.unwrap();
    let query = "SELECT SUM(c) FROM TABLE(TUMBLE(TABLE by_key, DESCRIPTOR(ts), INTERVAL '1' SECOND))
                 GROUP BY window_start, window_end";
    assert_eq!(rows(&client.sql(query).await.unwrap()), ["1"; 20]);
}
