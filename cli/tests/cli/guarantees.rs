//! Guarantees in `EXPLAIN`, and the errors and warnings of jobs that lose data.

use crate::{
    job_states::{Cluster, worker},
    jobs::{submit, submit_with},
    site::{Site, wait_until},
};

const TABLES: &str = "CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen',
      'fields.n.kind' = 'sequence', 'fields.n.start' = '99', 'fields.n.end' = '100');
    CREATE TABLE narrow (d DECIMAL(3, 1), a ARRAY<DECIMAL(3, 1)>, s VARCHAR(2))
      WITH ('connector' = 'filesystem', 'path' = 'narrow', 'format' = 'json');";
const OPTED_IN: &str = "INSERT INTO narrow /*+ OPTIONS('on-data-loss' = 'warn') */ (d) SELECT n FROM numbers";
/// Its rows fill several batches, each of which could repeat a warning.
const MANY: &str = "CREATE TABLE many (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000',
      'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '30000');
    CREATE TABLE letters (s VARCHAR(1)) WITH ('connector' = 'blackhole');";
const CUT: &str = "INSERT INTO letters SELECT CAST(n AS STRING) FROM many";

#[test]
fn explain_shows_the_guarantees_of_each_table() {
    let plan = Site::new().stdout(&["sql", "-o", "csv", "-e", &format!("{TABLES} EXPLAIN {OPTED_IN}")]);
    for text in ["numbers: reads one version, resumes exactly", "narrow: exactly once", "data loss"] {
        assert!(plan.contains(text), "{plan}");
    }
}

#[test]
fn a_lost_value_stops_the_job_or_warns_its_client() {
    let site = Site::for_cluster();
    site.write("words.csv", "ada,london\nbo,oslo\n");
    let server = site.start_server("jobmanager", &["jobmanager", "--workers", "1"]);
    let ready = server.wait_for_output("JobManager ready at");
    let address = ready.lines().find_map(|line| line.strip_prefix("JobManager ready at http://")).unwrap();
    for command in [&["sql"][..], &["sql", "-m", address]] {
        let run = |sql: &str| {
            site.run(&[command, &["-Dparallelism.default=1", "-e", &format!("{TABLES} {sql}")]].concat())
        };
        for (sql, code, text) in [
            ("INSERT INTO narrow (d) SELECT n FROM numbers", 1, "cannot hold 100"),
            ("INSERT INTO narrow (a) SELECT ARRAY[n] FROM numbers", 1, "cannot hold 100"),
            (OPTED_IN, 0, "larger numbers become NULL"),
            ("INSERT INTO narrow (s) SELECT CAST(n AS STRING) FROM numbers", 0, "longer values are cut"),
            (
                "CREATE FUNCTION f(d DECIMAL(3, 1)) RETURNS DOUBLE RETURN d; SELECT f(n * 1.0) FROM numbers",
                1,
                "a parameter of `f` has DECIMAL(3, 1), which cannot hold 100",
            ),
            (
                "SELECT s || '1' BETWEEN s || '2' AND n FROM (SELECT n, CAST(n AS STRING) || '.' || \
                 REPEAT('0', 38) AS s FROM numbers)",
                0,
                "rounded to 38 digits",
            ),
            ("TABLE 'words.csv'", 0, "taken as the header"),
        ] {
            let ran = run(sql);
            assert!(ran.code == code && ran.stderr.contains(text), "{command:?} {sql}: {}", ran.stderr);
        }
        let fits =
            run("INSERT INTO narrow SELECT n, ARRAY[n], CAST(n AS STRING) || ' ' FROM numbers WHERE n < 100");
        assert!(fits.code == 0 && !fits.stderr.contains("widen"), "{}", fits.stderr);
    }
}

#[test]
fn a_warning_outlasts_its_worker() {
    let cluster = Cluster::start("");
    let (process, _) = worker(&cluster.site, "worker", 1);
    let job = submit(&cluster.site, &format!("{MANY} {CUT};"));
    cluster.state(&job, "FINISHED");
    drop(process);
    wait_until("the loss", || cluster.job_manager_log(), |log| log.contains("a worker is gone"));
    let warnings = cluster.get(&format!("/jobs/{job}/warnings"));
    assert_eq!(warnings["tasks"].to_string().matches("longer values are cut").count(), 1, "{warnings}");
}

#[test]
fn a_restore_with_a_changed_filter_warns_its_client() {
    let cluster = Cluster::start("execution.state-recovery.allow-changed-filters: true");
    let site = &cluster.site;
    let _worker = worker(site, "worker", 1);
    let counts = |least: u32| {
        format!("INSERT INTO nowhere SELECT COUNT(*) FROM numbers WHERE id > {least} GROUP BY id;")
    };
    let job = submit(site, &counts(1));
    cluster.finding(&job, "healthy");
    site.stdout(&["stop", &job]);
    let savepoint = std::fs::read_dir(site.path("savepoints")).unwrap().next().unwrap().unwrap().path();
    let job = submit_with(site, &counts(2), &["-s", savepoint.to_str().unwrap()]).remove(0);
    let warnings = || cluster.get(&format!("/jobs/{job}/warnings")).to_string();
    wait_until("the warning", warnings, |warnings| {
        warnings.contains("retractions of rows that it never had")
    });
}

#[test]
fn a_risk_is_warned_of_once_and_an_ordinary_job_is_not() {
    let site = Site::new();
    site.write("plain/a.csv", "1\n");
    site.write("acid/base_0000001/a.csv", "1\n");
    site.write("iceberg/metadata/v1.metadata.json", "{}");
    let files = |path: &str, sql: &str| {
        format!(
            "CREATE TABLE t (n INT) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '{path}'); {sql}"
        )
    };
    let volatile = "SET 'execution.runtime-mode' = 'STREAMING';
        EXPLAIN SELECT * FROM (SELECT n, COUNT(*) AS c FROM many GROUP BY n) WHERE c > RAND()";
    for (sql, warning) in [
        (files("plain", "INSERT INTO t SELECT n FROM t"), None),
        (files("acid", "TABLE t"), Some("may have deleted or uncommitted rows")),
        (files("iceberg/data", "INSERT INTO t VALUES (1)"), Some("ignores plain files")),
        (CUT.to_owned(), Some("longer values are cut")),
        (volatile.to_owned(), None),
        (format!("SET 'table.exec.state.ttl' = '1 h'; {volatile}"), Some("is computed again")),
    ] {
        let ran = site.run(&["sql", "-e", &format!("{MANY} {sql}")]);
        let count = ran.stderr.matches(warning.unwrap_or("WARN")).count();
        assert_eq!((ran.code, count), (0, usize::from(warning.is_some())), "{sql}: {}", ran.stderr);
    }
}

#[test]
fn a_view_that_a_stream_cannot_share_is_warned_of() {
    let script =
        "CREATE TABLE timed (n INT, t TIMESTAMP(3), WATERMARK FOR t AS t) WITH ('connector' = 'datagen');
        CREATE VIEW w AS SELECT n, t, ROW_NUMBER() OVER (PARTITION BY n ORDER BY t DESC) AS r FROM timed;
        CREATE VIEW newest AS SELECT * FROM w WHERE r = 1;
        EXPLAIN SELECT MAX(n) FROM TABLE(TUMBLE(TABLE newest, DESCRIPTOR(t), INTERVAL '1' HOUR))
        GROUP BY window_start, window_end UNION ALL SELECT n FROM w WHERE r > 1";
    let ran = Site::new().run(&["sql", "-e", script]);
    assert!(ran.code == 0 && ran.stderr.contains("computed for each reader"), "{}", ran.stderr);
}

#[test]
fn a_time_without_a_text_is_not_printed_as_an_error_message() {
    let far = arrow::array::TimestampMicrosecondArray::from(vec![0, i64::MAX]);
    let check = thalweg_scheduler::result_store::json::check_time_range;
    assert!(check(&far).unwrap_err().to_string().contains("out of the range"));
    assert!(check(&far.slice(0, 1)).is_ok());
}

#[cfg(feature = "kafka")]
#[test]
fn an_upsert_of_rows_that_may_share_a_key_is_warned_of() {
    for (ranks, warns) in [(1, false), (2, true)] {
        let script = format!(
            "CREATE TABLE scores (k INT, v INT) WITH ('connector' = 'datagen');
             CREATE TABLE best (k INT PRIMARY KEY NOT ENFORCED, v INT) WITH ('connector' = 'upsert-kafka',
               'topic' = 't', 'properties.bootstrap.servers' = 'unused.invalid:9092',
               'key.format' = 'json', 'value.format' = 'json');
             EXPLAIN INSERT INTO best SELECT k, v
             FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) AS r FROM scores) WHERE r <= {ranks}"
        );
        let ran = Site::new().run(&["sql", "-e", &script]);
        assert_eq!((ran.code, ran.stderr.contains("several rows")), (0, warns), "{}", ran.stderr);
    }
}
