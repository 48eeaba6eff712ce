//! Tests that jobs lose no row while regions move, processes die or a quota throttles them.

use thalweg::{Client, Execution};
use thalweg_graph::JobId;
use thalweg_integration::{
    binary::binary,
    hbase::HBase,
    processes::{Cluster, ClusterConfig},
    wait::{TIMEOUT, until, until_some},
};
use thalweg_sql::Session;
use tokio::time::timeout;

use super::{STREAMING, numbers, rows, session, table};

const COLUMNS: &str = "k INT, f ROW<v INT>";
/// So that only the connector's own retries can save a job.
const NO_RESTARTS: &str = "SET 'restart-strategy.type' = 'none';";
const QUICK_FLUSH: &str = ", 'sink.buffer-flush.interval' = '50 ms'";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scans_lookups_and_writes_go_on_while_regions_move_and_split() {
    let hbase = HBase::shared().await;
    run_during(&hbase, ["split_source", "split_target"], async {
        for table in ["split_source", "split_target"] {
            for command in [
                format!("move {table} 2"),
                format!(r"split {table} \x00\x00\x00\x20"),
                format!("move {table} 1"),
            ] {
                hbase.run(&command).await.unwrap();
            }
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scans_lookups_and_writes_outlive_the_server_of_their_regions_and_of_meta() {
    let hbase = HBase::exclusive().await;
    run_during(&hbase, ["killed_source", "killed_target"], async {
        for table in ["killed_source", "killed_target", "hbase:meta"] {
            hbase.run(&format!("move {table} 2")).await.unwrap();
        }
        wait_for_progress(&hbase, "killed_target").await;
        hbase.kill_region_server().await.unwrap();
        hbase.restart_region_server().await.unwrap();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_loses_no_row_when_its_worker_is_killed() {
    let hbase = HBase::shared().await;
    hbase.run("create restarted f").await.unwrap();
    let cluster = Cluster::start(ClusterConfig::new(binary(), 1, 1)).await.unwrap();
    let mut client = Client::remote(&cluster.address, cluster.client_options()).await.unwrap();
    let checkpoints = tempfile::tempdir().unwrap();
    // Only checkpoints flush.
    let script = format!(
        "{STREAMING} SET 'parallelism.default' = '1'; SET 'execution.checkpointing.interval' = '200 ms';
         SET 'execution.checkpointing.dir' = '{}'; {} {} INSERT INTO restarted SELECT n, ROW(2 * n) FROM numbers",
        checkpoints.path().display(),
        numbers(1_000_000, ", 'rows-per-second' = '500'"),
        table(&hbase, "restarted", COLUMNS, ", 'sink.buffer-flush.interval' = '0 s', 'sink.buffer-flush.max-rows' = '0'"),
    );
    let kills = async {
        for _ in 0..2 {
            wait_for_progress(&hbase, "restarted").await;
            cluster.kill_worker(0);
            cluster.replace_worker(0).await.unwrap();
        }
        assert_progress_without_gap(&hbase, "restarted").await;
    };
    tokio::select! {
        ended = client.sql(&script) => panic!("the stream has ended: {:?}\n{}", ended.err(), cluster.logs()),
        () = kills => {}
    }
}

/// The sums are in the job's state, so a row that is read twice doubles its value in the target.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_scan_reads_each_row_once_after_a_merge_a_move_and_a_split() {
    let hbase = HBase::shared().await;
    hbase.run(r"create restored_source f \x00\x00\x01\xF4").await.unwrap();
    hbase.run("create restored_target f").await.unwrap();
    let tables =
        table(&hbase, "restored_source", COLUMNS, "") + &table(&hbase, "restored_target", COLUMNS, "");
    let fill = "INSERT INTO restored_source SELECT n, ROW(2 * n) FROM numbers";
    let mut batch = session(&format!("{tables} {} {fill}", numbers(1_000, ""))).await;

    let cluster = Cluster::start(ClusterConfig::new(binary(), 1, 2)).await.unwrap();
    let mut stream = Client::remote(&cluster.address, cluster.client_options()).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let script = format!(
        "{STREAMING} {NO_RESTARTS} SET 'parallelism.default' = '2';
         SET 'table.exec.source.rows-per-second' = '10'; SET 'execution.checkpointing.interval' = '200 ms';
         SET 'execution.checkpointing.dir' = 'file://{0}/checkpoints';
         SET 'execution.checkpointing.savepoint-dir' = 'file://{0}/savepoints'; {tables}",
        folder.path().display()
    );
    rows(&mut stream, &script).await;
    let insert = "INSERT INTO restored_target SELECT k, ROW(total)
        FROM (SELECT k, CAST(SUM(f.v) AS INT) AS total FROM restored_source GROUP BY k) AS sums";
    for commands in [
        ["merge restored_source", "move restored_source 1"],
        ["move restored_source 2", r"split restored_source \x00\x00\x02\xEE"],
    ] {
        let job = submit(&mut stream, insert).await;
        wait_for_progress(&hbase, "restored_target").await;
        let savepoint = rows(&mut stream, &format!("STOP JOB '{job}' WITH SAVEPOINT")).await;
        rows(&mut stream, &format!("SET 'execution.state-recovery.path' = '{savepoint}'")).await;
        for command in commands {
            hbase.run(command).await.unwrap();
        }
    }
    rows(&mut stream, "SET 'table.exec.source.rows-per-second' = '0'").await;
    let job = submit(&mut stream, insert).await;
    let ended = timeout(TIMEOUT, stream.wait(job)).await;
    assert!(matches!(ended, Ok(Ok(()))), "{ended:?}\n{}", cluster.logs());
    assert_eq!(rows(&mut batch, "SELECT COUNT(*) FROM restored_target WHERE f.v = 2 * k").await, "1000");
}

/// One flush has more rows than the quota allows at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quota_only_slows_a_job_down() {
    let hbase = HBase::shared().await;
    hbase.run("create throttled f").await.unwrap();
    hbase.run("throttle throttled 200").await.unwrap();
    let mut client = session(&format!(
        "{NO_RESTARTS} {} {} INSERT INTO throttled SELECT n, ROW(2 * n) FROM numbers",
        numbers(900, ""),
        table(&hbase, "throttled", COLUMNS, "")
    ))
    .await;
    assert_eq!(rows(&mut client, "SELECT COUNT(*), SUM(f.v) FROM throttled").await, "900,810900");
}

/// Runs a stream that looks up `source` and writes `target`, and scans `source` again and again, until `disturb`
/// has ended.
async fn run_during(hbase: &HBase, [source, target]: [&str; 2], disturb: impl Future<Output = ()>) {
    hbase.run(&format!("create {source} f")).await.unwrap();
    hbase.run(&format!("create {target} f")).await.unwrap();
    let tables = NO_RESTARTS.to_owned()
        + &table(
            hbase,
            source,
            COLUMNS,
            ", 'lookup.max-retries' = '0', 'properties.hbase.client.scanner.caching' = '10'",
        )
        + &table(hbase, target, COLUMNS, QUICK_FLUSH);
    let fill = format!("INSERT INTO {source} SELECT n, ROW(2 * n) FROM numbers");
    let mut scans = session(&format!("{tables} {} {fill}", numbers(1_000, ""))).await;
    let scan = async {
        loop {
            assert_eq!(
                rows(&mut scans, &format!("SELECT COUNT(*), SUM(f.v) FROM {source}")).await,
                "1000,1001000"
            );
        }
    };
    let endless = numbers(1_000_000, ", 'rows-per-second' = '200'");
    let mut stream =
        session(&format!("{tables} {STREAMING} SET 'parallelism.default' = '1'; {endless}")).await;
    let insert = format!(
        "INSERT INTO {target} SELECT n, ROW(2 * (n - r) + s.f.v)
         FROM (SELECT n, MOD(n, 1000) + 1 AS r, pt FROM numbers) AS o
         JOIN {source} FOR SYSTEM_TIME AS OF o.pt AS s ON s.k = o.r"
    );
    let watch = async {
        wait_for_progress(hbase, target).await;
        disturb.await;
        assert_progress_without_gap(hbase, target).await;
    };
    tokio::select! {
        ended = stream.sql(&insert) => panic!("the stream has ended: {:?}", ended.err()),
        () = scan => {}
        () = watch => {}
    }
}

async fn submit(client: &mut Client, insert: &str) -> JobId {
    match client.execute(&Session::parse(insert).unwrap()[0]).await.unwrap() {
        Execution::Job { job, .. } => job,
        _ => panic!("`{insert}` started no job"),
    }
}

/// Waits until the table has more rows than now, and returns their number.
async fn wait_for_progress(hbase: &HBase, table: &str) -> usize {
    // The Java client gives up sooner than the master recovers a region.
    let count = async || hbase.column(table, "f:v").await.map(|rows| Some(rows.len()));
    let before = until_some("the rows", &count).await.unwrap();
    until_some("more rows", async || Ok(count().await?.filter(|now| *now > before))).await.unwrap()
}

/// Checks with the Java client that a stream goes on, and that the keys so far count from 1 and have twice their
/// value. Only the latest flush may have a gap.
async fn assert_progress_without_gap(hbase: &HBase, table: &str) {
    let count = wait_for_progress(hbase, table).await;
    let expected = (1..=count as i32).map(|n| (n.to_be_bytes().to_vec(), (2 * n).to_be_bytes().to_vec()));
    let expected: Vec<_> = expected.collect();
    until("all rows", async || Ok(hbase.column(table, "f:v").await?.starts_with(&expected))).await.unwrap();
}
