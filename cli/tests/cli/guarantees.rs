//! Guarantees in `EXPLAIN`, and the errors and warnings of jobs that lose data.

use crate::site::Site;

const TABLES: &str = "CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen',
      'fields.n.kind' = 'sequence', 'fields.n.start' = '99', 'fields.n.end' = '100');
    CREATE TABLE narrow (d DECIMAL(3, 1), a ARRAY<DECIMAL(3, 1)>, s VARCHAR(2))
      WITH ('connector' = 'filesystem', 'path' = 'narrow', 'format' = 'json');";
const OPTED_IN: &str = "INSERT INTO narrow /*+ OPTIONS('on-data-loss' = 'warn') */ (d) SELECT n FROM numbers";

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
                0,
                "a parameter of",
            ),
            (
                "SELECT CAST(n AS STRING) || '.0000000000000000001' = n FROM numbers",
                0,
                "rounded to 18 digits",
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
