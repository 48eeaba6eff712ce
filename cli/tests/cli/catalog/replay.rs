//! Scripts that a JobManager runs a second time: after a leader change, in a rerun, and to rescale a job.

use std::fs;

use super::{Shell, cluster::Cluster, files};
use crate::{
    quorum::Quorum,
    site::{Site, wait_until},
};

#[test]
fn a_new_leader_repeats_no_ddl_and_reads_what_the_first_one_read() {
    let quorum = Quorum::new();
    let (site, all) = (&quorum.site, quorum.all());
    let mut members = quorum.start_three().map(Some);
    let shell = Shell { site, flags: vec!["-m", &all] };
    shell.rows(&format!("USE CATALOG thalweg; CREATE TABLE source (id INT) {};", files(site, "source")));
    site.write("source/rows.csv", "1\n2\n");
    let script = format!(
        "USE CATALOG thalweg; DROP VIEW IF EXISTS later; CREATE TEMPORARY VIEW ids AS SELECT id FROM source;
         CREATE TABLE first (id INT) {}; ALTER TABLE first ADD twice INT;
         INSERT INTO first SELECT id, id * 2 FROM ids;
         CREATE TABLE last {} AS SELECT SUM(twice) AS n FROM first; DROP TABLE first;",
        files(site, "first"),
        files(site, "last"),
    );
    site.write("nightly.sql", &script);
    // There is no worker yet, so the script stops at its first job.
    site.stdout(&["run", "-d", "nightly.sql", "-m", &all]);
    let columns = || site.run(&["sql", "-m", &all, "-e", "DESCRIBE first"]).stdout;
    wait_until("the script's DDL", columns, |columns| columns.contains("twice"));
    shell.rows("USE CATALOG thalweg; DROP TABLE source; CREATE VIEW later AS SELECT 1 AS n;");

    members[quorum.leader() - 1] = None;
    let _worker = site.start_server("worker", &["worker", "-m", &all]);
    let tables = || quorum.succeed(&["sql", "-o", "csv", "-e", "SHOW TABLES"]);
    wait_until("the script's end", tables, |tables| tables.lines().skip(1).eq(["last", "later"]));
    assert_eq!(shell.rows("SELECT * FROM last"), ["6"]);
}

#[test]
fn a_rerun_repeats_no_ddl_from_before_its_last_finished_job() {
    let cluster = Cluster::new();
    let (site, shell, _processes) = (&cluster.site, cluster.shell(), cluster.start(&[]));
    let script = format!(
        "USE CATALOG thalweg; CREATE TABLE source (id INT) {}; CREATE TABLE first {} AS SELECT 1 AS id;
         CREATE OR REPLACE TABLE last {} CHECK (id > 1) AS SELECT id FROM source; DROP TABLE source;",
        files(site, "source"),
        files(site, "first"),
        files(site, "last"),
    );
    site.write("nightly.sql", &script);
    site.write("source/rows.csv", "1\n");
    site.stdout(&["schedule", "add", "nightly", "nightly.sql", "--cron", "@yearly"]);
    site.stdout(&["schedule", "trigger", "nightly"]);
    let runs = || site.stdout(&["schedule", "runs", "nightly"]);
    wait_until("the failure", runs, |runs| runs.contains("check `id > 1`"));

    site.write("source/rows.csv", "2\n");
    site.stdout(&["schedule", "rerun", "nightly", "--failed"]);
    wait_until("the rerun", runs, |runs| runs.contains("FINISHED"));
    assert_eq!(shell.rows("SHOW TABLES"), ["first", "last"]);
    assert_eq!(shell.rows("SELECT id FROM first UNION ALL SELECT id FROM last ORDER BY id"), ["1", "2"]);
}

/// Returns whether a file with rows has been committed to a folder.
fn has_rows(site: &Site, folder: &str) -> bool {
    let mut files = fs::read_dir(site.path(folder)).into_iter().flatten().flatten();
    files.any(|file| !file.file_name().to_string_lossy().starts_with(['.', '_']))
}

#[test]
fn a_stream_is_rescaled_with_the_tables_that_it_started_with() {
    let cluster = Cluster::new();
    let (site, shell, _processes) = (&cluster.site, cluster.shell(), cluster.start(&[]));
    let sink = files(site, "seen").replace("')", "', 'sink.rolling-policy.rollover-interval' = '100 ms')");
    site.write(
        "stream.sql",
        &format!(
            "SET 'execution.checkpointing.interval' = '100 ms'; USE CATALOG thalweg;
             CREATE TABLE numbers (id INT) WITH ('connector' = 'datagen', 'rows-per-second' = '20');
             CREATE TABLE seen {sink} AS SELECT id FROM numbers;"
        ),
    );
    let started = site.stdout(&["run", "-d", "-p", "1", "stream.sql"]);
    let job = started.split_whitespace().next_back().unwrap();
    wait_until("rows", || has_rows(site, "seen"), |has| *has);
    shell.rows("USE CATALOG thalweg; DROP TABLE numbers; DROP TABLE seen;");

    site.stdout(&["rescale", job, "-p", "2"]);
    assert!(shell.rows("SHOW TABLES").is_empty());
}
