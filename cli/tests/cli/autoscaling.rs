//! A stream that follows its backlog on an elastic cluster of local processes, and the jobs that cannot.

use std::{fs, ops::Range};

use crate::{
    job_states::{Cluster, deliver},
    jobs::{TABLES, submit},
    site::{Site, wait_until},
};

const AUTOSCALED: &str = "\
taskmanager.numberOfTaskSlots: 2
resourcemanager.taskmanager-timeout: 500 ms
job.autoscaler.enabled: true
job.autoscaler.vertex.max-parallelism: 4
job.autoscaler.metrics.window: 2 s
job.autoscaler.stabilization.interval: 1 s
job.autoscaler.scale-down.interval: 2 s
job.autoscaler.catch-up.duration: 1 s";

/// Numbers the rows of each key. The rate limit is per subtask, so it stands in for work without using any.
const NUMBER_ROWS: &str = "\
SET 'execution.checkpointing.interval' = '500 ms';
SET 'table.exec.source.rows-per-second' = '1000';
CREATE TABLE ids (id BIGINT, arrived AS PROCTIME()) WITH ('connector' = 'filesystem', 'path' = '$SITE/ids',
  'format' = 'csv', 'source.monitor-interval' = '100 ms');
CREATE TABLE numbered (id BIGINT, n BIGINT) WITH ('connector' = 'filesystem', 'path' = '$SITE/numbered',
  'format' = 'csv', 'sink.rolling-policy.rollover-interval' = '1 ms');
INSERT INTO numbered SELECT id, COUNT(*) OVER (PARTITION BY id % 10 ORDER BY arrived) FROM ids;";

const KEYS: u64 = 10;
const FILE_ROWS: u64 = 100;

fn deliver_ids(site: &Site, ids: Range<u64>) {
    for first in ids.step_by(FILE_ROWS as usize) {
        let rows: String = (first..first + FILE_ROWS).map(|id| format!("{id}\n")).collect();
        deliver(site, &format!("ids/{first}.csv"), &rows);
    }
}

fn committed(site: &Site) -> Vec<(u64, u64)> {
    let files = fs::read_dir(site.path("numbered")).into_iter().flatten().map(Result::unwrap);
    let visible = files.filter(|file| !file.file_name().to_string_lossy().starts_with(['.', '_']));
    let text: String = visible.map(|file| fs::read_to_string(file.path()).unwrap()).collect();
    let rows = text.lines().map(|line| line.split_once(',').unwrap());
    rows.map(|(id, number)| (id.parse().unwrap(), number.parse().unwrap())).collect()
}

fn wait_for_size(cluster: &Cluster, job: &str, parallelism: u64, workers: u64) {
    let size = || {
        let parallelism = cluster.get(&format!("/jobs/{job}"))["vertices"][0]["parallelism"].as_u64();
        (parallelism, cluster.get("/overview")["taskmanagers"].as_u64())
    };
    wait_until("the job's size", size, |size| *size == (Some(parallelism), Some(workers)));
}

#[test]
fn a_stream_scales_up_and_down_and_writes_each_row_once() {
    let cluster = Cluster::start_with(AUTOSCALED, &["jobmanager", "--workers", "0..2"]);
    let site = &cluster.site;
    fs::create_dir(site.path("ids")).unwrap();
    deliver_ids(site, 0..20_000);
    let job = submit(site, NUMBER_ROWS);
    wait_for_size(&cluster, &job, 4, 2);
    let refused = site.run(&["rescale", "-p", "5", &job]).stderr;
    assert!(refused.contains("its autoscaler keeps the parallelism from 1 to 4"), "{refused}");
    wait_for_size(&cluster, &job, 1, 1);

    let total = 20_500;
    deliver_ids(site, 20_000..total);
    wait_until("all rows", || committed(site).len() as u64, |rows| *rows >= total);
    let (mut ids, mut numbers): (Vec<_>, Vec<_>) =
        committed(site).into_iter().map(|(id, number)| (id, (number - 1) * KEYS + id % KEYS)).unzip();
    ids.sort_unstable();
    numbers.sort_unstable();
    assert!(ids.into_iter().eq(0..total), "rows were lost or repeated");
    assert!(numbers.into_iter().eq(0..total), "the state of a key was lost or repeated");

    for told in [site.stdout(&["why", &job]), cluster.job_manager_log()] {
        assert!(told.contains("scale from 1 to 4: the job would not catch up in time. It read "), "{told}");
        assert!(told.contains(" to 1: the load has stayed low"), "{told}");
    }
}

#[test]
fn a_stream_that_cannot_be_autoscaled_is_refused() {
    let cluster = Cluster::start(AUTOSCALED);
    let checkpoints = "SET 'execution.checkpointing.interval' = '1 s';";
    let insert = "INSERT INTO nowhere SELECT id FROM numbers;";
    for (statements, expected) in [
        (insert.to_owned(), "`job.autoscaler.enabled` is `true`, but it takes no checkpoints"),
        (format!("{checkpoints} SELECT id FROM numbers;"), "is `true`, but it is a query"),
        (
            format!("{checkpoints} SET 'job.autoscaler.vertex.min-parallelism' = '5'; {insert}"),
            "`job.autoscaler.vertex.min-parallelism` cannot be `5`",
        ),
    ] {
        cluster.site.write("refused.sql", &format!("{TABLES}\n{statements}"));
        let refused = cluster.site.run(&["run", "refused.sql"]);
        assert!(refused.code != 0 && refused.stderr.contains(expected), "{}", refused.stderr);
    }
}
