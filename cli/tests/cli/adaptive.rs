//! Runs batch jobs that adapt to the sizes and times of their tasks, on two workers with two slots each.

use std::{collections::BTreeSet, fs};

use serde_json::Value;

use crate::{
    job_states::{Cluster, worker},
    jobs::submit,
    site::{Process, wait_until},
};

const FACTS: u64 = 200_000;
/// Only the even keys below this have a row in `dims`.
const KEYS: u64 = 20_000;

const TABLES: &str = "
SET 'parallelism.default' = '4';
CREATE TABLE facts (id BIGINT, k BIGINT)
  WITH ('connector' = 'filesystem', 'path' = '$SITE/facts', 'format' = 'csv');
CREATE TABLE dims (k BIGINT, v BIGINT)
  WITH ('connector' = 'filesystem', 'path' = '$SITE/dims', 'format' = 'csv');";

const SKEWED: &str = "
SET 'table.optimizer.join.broadcast-threshold' = '0';
SET 'table.optimizer.skewed-join-optimization.skewed-threshold' = '100kb';
SET 'execution.batch.adaptive.auto-parallelism.avg-data-volume-per-task' = '100kb';";

/// Half of the facts have the key 0.
fn key(id: u64) -> u64 {
    if id.is_multiple_of(2) { 0 } else { id / 2 % KEYS }
}

fn has_dim(id: &u64) -> bool {
    key(*id).is_multiple_of(2)
}

fn start() -> (Cluster, [(Process, String); 2]) {
    let cluster = Cluster::start("");
    for file in 0..4 {
        let ids = file * FACTS / 4..(file + 1) * FACTS / 4;
        let rows: String = ids.map(|id| format!("{id},{}\n", key(id))).collect();
        cluster.site.write(&format!("facts/{file}.csv"), &rows);
    }
    // The last ten match no fact.
    let dims: String = (0..KEYS + 20).step_by(2).map(|key| format!("{key},1\n")).collect();
    cluster.site.write("dims/0.csv", &dims);
    let workers = ["a", "b"].map(|name| worker(&cluster.site, name, 2));
    (cluster, workers)
}

/// Runs a query of one row. Returns the row, and what the JobManager has logged about adapting the join.
fn query(cluster: &Cluster, settings: &str, query: &str) -> (String, String) {
    let logged = cluster.job_manager_log().len();
    cluster.site.write("query.sql", &format!("{TABLES}\n{settings}\n{query};"));
    let address = cluster.site.address();
    let output = cluster.site.stdout(&["sql", "-m", &address, "-f", "query.sql", "--output", "csv"]);
    let log = cluster.job_manager_log();
    let adapted =
        log[logged..].lines().filter(|line| line.contains("adapted a vertex") && line.contains("Join"));
    (output.lines().last().unwrap().to_owned(), adapted.collect())
}

fn count_and_sum(ids: impl Iterator<Item = u64> + Clone) -> String {
    format!("{},{}", ids.clone().count(), ids.sum::<u64>())
}

#[test]
fn a_skewed_join_is_split_where_that_keeps_its_rows_right() {
    let (cluster, _workers) = start();
    let matched = count_and_sum((0..FACTS).filter(has_dim));
    let with_unmatched_dims = format!("{},{}", FACTS + 10, (0..FACTS).sum::<u64>());
    let cases = [
        ("facts f JOIN dims d ON f.k = d.k", matched.clone(), true),
        ("dims d JOIN facts f ON f.k = d.k", matched.clone(), true),
        ("facts f WHERE k IN (SELECT k FROM dims)", matched, true),
        ("facts f LEFT JOIN dims d ON f.k = d.k WHERE COALESCE(v, 1) = 1", count_and_sum(0..FACTS), true),
        (
            "facts f WHERE NOT EXISTS (SELECT * FROM dims d WHERE f.k = d.k)",
            count_and_sum((0..FACTS).filter(|id| !has_dim(id))),
            true,
        ),
        ("facts f FULL JOIN dims d ON f.k = d.k", with_unmatched_dims, false),
        (
            "(SELECT k AS id FROM dims WHERE k IN (SELECT k FROM facts))",
            count_and_sum((0..KEYS).step_by(2)),
            false,
        ),
        (
            "(SELECT f.k, MAX(f.k * v) AS id FROM facts f JOIN dims d ON f.k = d.k GROUP BY f.k)",
            count_and_sum((0..KEYS).step_by(2)),
            false,
        ),
    ];
    for (from, expected, is_split) in cases {
        let (row, log) = query(&cluster, SKEWED, &format!("SELECT COUNT(*), SUM(id) FROM {from}"));
        assert_eq!((row, log.contains("split_partitions=1")), (expected, is_split), "{from}: {log}");
    }
}

#[test]
fn explain_analyze_notes_a_split_partition() {
    let (cluster, _workers) = start();
    let explain = "EXPLAIN ANALYZE SELECT COUNT(*), SUM(id) FROM facts f JOIN dims d ON f.k = d.k";
    cluster.site.write("query.sql", &format!("{TABLES}\n{SKEWED}\n{explain};"));
    let analysis = cluster.site.stdout(&["sql", "-m", &cluster.site.address(), "-f", "query.sql"]);
    assert_eq!(analysis.matches("skewed partitions split: 1").count(), 1, "{analysis}");
}

#[test]
fn a_side_that_turns_out_small_is_broadcast_to_fewer_subtasks() {
    let (cluster, _workers) = start();
    let settings = "SET 'execution.batch-shuffle-mode' = 'ALL_EXCHANGES_BLOCKING';
        SET 'table.optimizer.join.broadcast-threshold' = '1kb';";
    let sql = "SELECT COUNT(*), SUM(id)
        FROM (SELECT k FROM dims WHERE MOD(k, 1000) = 0) d JOIN facts f ON f.k = d.k";
    let (row, log) = query(&cluster, settings, sql);
    assert_eq!(row, count_and_sum((0..FACTS).filter(|id| key(*id).is_multiple_of(1_000))));
    assert!(log.contains("subtasks=1") && log.contains("broadcast=true"), "{log}");
}

#[test]
fn the_tasks_of_a_paused_worker_get_second_attempts_whose_files_alone_are_committed() {
    let (cluster, [(paused, _), (_healthy, healthy_id)]) = start();
    paused.signal(libc::SIGSTOP);
    let statements = "SET 'execution.batch.speculative.enabled' = 'true';
        SET 'slow-task-detector.execution-time.baseline-ratio' = '0.5';
        SET 'slow-task-detector.execution-time.baseline-lower-bound' = '0 s';
        CREATE TABLE ids (id BIGINT)
          WITH ('connector' = 'filesystem', 'path' = '$SITE/ids', 'format' = 'csv');
        INSERT INTO ids SELECT id FROM facts;";
    let job = submit(&cluster.site, &format!("{TABLES}\n{statements}"));
    let has_finished = |job: &Value| job["vertices"][0]["status"] == "FINISHED";
    let details = wait_until("the tasks to finish", || cluster.get(&format!("/jobs/{job}")), has_finished);
    let vertex =
        cluster.get(&format!("/jobs/{job}/vertices/{}", details["vertices"][0]["id"].as_str().unwrap()));
    let subtasks = vertex["subtasks"].as_array().unwrap();
    assert!(subtasks.iter().all(|subtask| subtask["taskmanager-id"] == healthy_id.as_str()), "{vertex}");
    assert_eq!(subtasks.iter().filter(|subtask| subtask["attempt"] != 0).count(), 2, "{vertex}");
    assert_eq!(details["vertices"][0]["metrics"]["read-records"], FACTS);

    paused.signal(libc::SIGCONT);
    cluster.state(&job, "FINISHED");
    let entries =
        || fs::read_dir(cluster.site.path("ids")).unwrap().map(|it| it.unwrap().path()).collect::<Vec<_>>();
    let files =
        wait_until("the staged files to be gone", entries, |paths| paths.iter().all(|path| path.is_file()));
    let text: String = files.iter().map(|path| fs::read_to_string(path).unwrap()).collect();
    let ids: BTreeSet<_> = text.lines().collect();
    assert_eq!((text.lines().count() as u64, ids.len() as u64), (FACTS, FACTS));
    assert!(cluster.job_manager_log().contains("the second attempt of a slow task replaces the first"));
}
