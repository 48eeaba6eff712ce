//! Tests schedules across leader failovers. Each scheduled time must produce one partition with one row.

use std::{collections::BTreeMap, fs, path::Path, time::Duration};

use serde_json::Value;
use thalweg_integration::{
    binary::{Binary, binary},
    node::Node,
    processes::{Cluster, ClusterConfig},
    schedule_drill::{self, ScheduleDrill},
};

/// The interval between scheduled runs.
const INTERVAL_MS: u64 = 2_000;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Generous, because the machine may be busy with other tests.
const TIMEOUT: Duration = Duration::from_secs(180);

/// Runs a `thalweg schedule` subcommand and returns its output.
fn schedule(binary: &Binary, cluster: &Cluster, arguments: &[&str]) -> String {
    let mut command = binary.command();
    let output = command.arg("schedule").args(arguments).args(["-m", &cluster.address]).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{arguments:?}: {}{text}", String::from_utf8_lossy(&output.stderr));
    text
}

/// Returns the row count of each partition, keyed by scheduled time.
fn partitions(table: &Path) -> BTreeMap<u64, usize> {
    let mut rows = BTreeMap::new();
    for folder in fs::read_dir(table).into_iter().flatten().map(|entry| entry.unwrap()) {
        let name = folder.file_name().into_string().unwrap();
        let Some(time) = name.strip_prefix("scheduled=") else { continue };
        let files = fs::read_dir(folder.path()).unwrap().map(|file| file.unwrap());
        let visible = files.filter(|file| !file.file_name().to_string_lossy().starts_with(['.', '_']));
        let count =
            visible.map(|file| fs::read_to_string(file.path()).unwrap_or_default().lines().count()).sum();
        rows.insert(time.parse().unwrap(), count);
    }
    rows
}

async fn wait_for(description: &str, cluster: &Cluster, mut is_done: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !is_done().await {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let waited = tokio::time::timeout(TIMEOUT, waiting).await;
    assert!(waited.is_ok(), "timed out waiting for {description}\n{}", cluster.logs());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_scheduled_time_runs_once_across_leader_failovers() {
    let mut config = ClusterConfig::new(binary(), 2, 1);
    config.members = 3;
    let binary = config.binary.clone();
    let cluster = Cluster::start(config).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let table = folder.path().join("table");
    let script = folder.path().join("etl.sql");
    let text = format!(
        "CREATE TABLE loads (n INT, scheduled STRING) PARTITIONED BY (scheduled)\n\
         WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');\n\
         INSERT INTO loads PARTITION (scheduled = '${{scheduled.epoch_ms}}') VALUES (1);",
        table.display()
    );
    fs::write(&script, text).unwrap();
    let script = script.to_str().unwrap();
    let every = ["--every", "2 s", "--overlap", "queue", "--catch-up", "all"];
    let add =
        |more: &[&str]| schedule(&binary, &cluster, &[&["add", "loads", script], &every[..], more].concat());
    assert!(
        add(&["--dry-run"]).starts_with("Schedule loads is valid, and is not stored. Its next times:\n  20")
    );
    assert_eq!(schedule(&binary, &cluster, &["list"]), "", "a dry run stores nothing");
    add(&[]);
    let created = cluster.get("/v1/schedules/loads").await.unwrap()["created"].as_u64().unwrap();

    for _ in 0..2 {
        let before = partitions(&table).len();
        wait_for("a partition", &cluster, async || partitions(&table).len() > before + 1).await;
        let leader = cluster.leader(&[]).await.unwrap();
        cluster.with_job_managers(|nodes: &[Node]| nodes[leader].kill());
        cluster.leader(&[leader]).await.unwrap();
        let before = partitions(&table).len();
        wait_for("a partition of the next leader", &cluster, async || partitions(&table).len() > before + 1)
            .await;
        cluster.replace_job_manager(leader).await.unwrap();
    }
    schedule(&binary, &cluster, &["pause", "loads"]);
    let is_idle = async || {
        let shown: Value = cluster.get("/v1/schedules/loads").await.unwrap_or_default();
        shown["running"] == 0
    };
    wait_for("the end of the runs", &cluster, is_idle).await;
    // Runs still queued at the pause are later than all completed ones, so dropping them leaves no gap.
    schedule(&binary, &cluster, &["remove", "loads"]);

    let partitions = partitions(&table);
    let first = (created / INTERVAL_MS + 1) * INTERVAL_MS;
    let expected: BTreeMap<u64, usize> =
        (0..partitions.len() as u64).map(|number| (first + number * INTERVAL_MS, 1)).collect();
    assert_eq!(partitions, expected, "each time has one row\n{}", cluster.logs());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_wait_for_files_and_upstreams_while_leaders_are_killed() {
    let (interval, calm_max) = (Duration::from_secs(2), Duration::from_secs(5));
    let drill = ScheduleDrill { pipelines: 2, interval, times: 5, calm_max, seed: 1 };
    let outcome = schedule_drill::run(ClusterConfig::new(binary(), 2, 1), drill).await.unwrap();
    assert!(outcome.runs == 20 && outcome.kills > 0, "{outcome:?}");
}
