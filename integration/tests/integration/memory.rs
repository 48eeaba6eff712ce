//! Tests queries that exceed the smallest memory pool, embedded and on a cluster.
//!
//! Batch jobs must spill even if size estimates are far off. Streaming jobs must keep their state on disk
//! unless the `memory` backend is selected.

use tempfile::TempDir;
use thalweg::Client;
use thalweg_graph::Options;
use thalweg_integration::{
    binary::binary,
    expect::text,
    processes::{Cluster, ClusterConfig},
};

/// Shrinks the memory pool to its minimum of 32 MiB. Restarts are off, because they would hide failures.
const LOW_MEMORY_OPTIONS: [(&str, &str); 2] =
    [("taskmanager.memory.process.size", "160m"), ("restart-strategy.type", "none")];

fn options(more: &[(&str, &str)]) -> Options {
    LOW_MEMORY_OPTIONS.iter().chain(more).copied().collect()
}

/// Creates a 40 MB table in highly compressed files. The planner estimates from file size, so it
/// underestimates the table badly.
async fn compressed_rows(client: &mut Client, folder: &TempDir) {
    let path = folder.path().join("rows");
    let written = path.exists();
    let create = format!(
        "CREATE TABLE seq (k BIGINT) WITH ('connector' = 'datagen', 'number-of-rows' = '40000', 'fields.k.kind' = 'sequence', \
         'fields.k.start' = '1', 'fields.k.end' = '40000'); \
         CREATE TABLE packed (k BIGINT, s STRING) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv', \
         'csv.compression' = 'zstd')",
        path.display()
    );
    client.sql(&create).await.unwrap();
    if !written {
        client.sql("INSERT INTO packed SELECT k, REPEAT('0123456789', 100) FROM seq").await.unwrap();
    }
}

async fn check_sort(client: &mut Client) {
    let sorted =
        "SELECT k FROM (SELECT k, s, ROW_NUMBER() OVER (ORDER BY k DESC) AS n FROM packed) WHERE n <= 3";
    assert_eq!(text(&client.sql(sorted).await.unwrap()), "40000\n39999\n39998");
}

async fn check_join(client: &mut Client) {
    let joined = "SELECT COUNT(*), SUM(CHAR_LENGTH(a.s) + CHAR_LENGTH(b.s)), MIN(a.k) FROM packed a JOIN packed b ON a.k = b.k";
    assert_eq!(text(&client.sql(joined).await.unwrap()), "40000,80000000,1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wide_rows_are_sorted_and_joined_in_the_smallest_pool_of_one_process() {
    let folder = tempfile::tempdir().unwrap();
    let mut client = Client::embedded(options(&[("parallelism.default", "2")])).await.unwrap();
    compressed_rows(&mut client, &folder).await;
    check_sort(&mut client).await;
    check_join(&mut client).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wide_rows_are_sorted_and_joined_in_the_smallest_pool_of_workers() {
    let mut config = ClusterConfig::new(binary(), 2, 1);
    config.options = options(&[]);
    let cluster = Cluster::start(config).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let client = |mode| {
        let options = options(&[("parallelism.default", "2"), ("execution.batch-shuffle-mode", mode)]);
        Client::remote(&cluster.address, options)
    };
    let mut pipelined = client("ALL_EXCHANGES_PIPELINED").await.unwrap();
    compressed_rows(&mut pipelined, &folder).await;
    check_sort(&mut pipelined).await;
    let mut blocking = client("ALL_EXCHANGES_BLOCKING").await.unwrap();
    compressed_rows(&mut blocking, &folder).await;
    check_join(&mut blocking).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recursive_query_spills_or_fails_clearly_in_the_smallest_pool() {
    let folder = tempfile::tempdir().unwrap();
    let mut client = Client::embedded(options(&[("parallelism.default", "2")])).await.unwrap();
    compressed_rows(&mut client, &folder).await;
    // The term's batches are close to their limit, while its join holds much of the pool.
    let tree = |union| {
        format!(
            "WITH RECURSIVE r (k, s) AS (SELECT k, s FROM packed WHERE k < 40 {union} \
             SELECT p.k, REPEAT(p.s, 3) || CAST(p.k AS STRING) \
             FROM r JOIN packed p ON (p.k - MOD(p.k, 40)) = r.k * 40) \
             SELECT COUNT(*), SUM(k), MAX(CHAR_LENGTH(s)) FROM r"
        )
    };
    assert_eq!(text(&client.sql(&tree("UNION ALL")).await.unwrap()), "40000,800020000,3005");
    let doubling =
        "WITH RECURSIVE r (s) AS (SELECT 'x' UNION ALL SELECT s || s FROM r) SELECT COUNT(*) FROM r";
    for (query, expected) in
        [(tree("UNION"), "the distinct rows of"), (doubling.to_owned(), "long rows, and the limit is 4.0 MB")]
    {
        let error = format!("{:#}", client.sql(&query).await.unwrap_err());
        assert!(error.contains(expected), "{error}");
    }
}

/// A join, a Top-N and a distinct aggregate whose state exceeds the pool, each with its expected result.
const STREAMING_QUERIES: [(&str, &str); 3] = [
    (
        "SELECT COUNT(*), SUM(CHAR_LENGTH(a.s) + CHAR_LENGTH(b.s)), MIN(a.k) FROM packed a JOIN packed b ON a.k = b.k",
        "40000,80000000,1",
    ),
    (
        "SELECT COUNT(*), SUM(CHAR_LENGTH(s)), MIN(k) \
         FROM (SELECT k, s, ROW_NUMBER() OVER (PARTITION BY k ORDER BY s) AS n FROM packed) WHERE n <= 2",
        "40000,40000000,1",
    ),
    (
        // Equal strings would be stored once for all groups.
        "SELECT COUNT(*), SUM(n), MIN(k) \
         FROM (SELECT k, COUNT(DISTINCT s || CAST(k AS STRING)) AS n FROM packed GROUP BY k)",
        "40000,40000,1",
    ),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn state_that_is_larger_than_memory_is_kept_on_the_disk() {
    let folder = tempfile::tempdir().unwrap();
    for backend in ["memory", "lsm", "auto"] {
        let streaming = [
            ("parallelism.default", "2"),
            ("execution.runtime-mode", "STREAMING"),
            ("state.backend.type", backend),
        ];
        let mut client = Client::embedded(options(&streaming)).await.unwrap();
        compressed_rows(&mut client, &folder).await;
        for (query, expected) in STREAMING_QUERIES {
            let answer = client.sql(query).await;
            match backend {
                "memory" => {
                    let error = format!("{:#}", answer.err().unwrap());
                    assert!(error.contains("allocation failed"), "{query}: {error}");
                }
                _ => assert_eq!(text(&answer.unwrap()), expected, "{query}"),
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_window_that_fits_is_ranked() {
    let streaming = [("parallelism.default", "1"), ("execution.runtime-mode", "STREAMING")];
    // The wide rows take a little less than the third of the pool at which they would spill, which is too
    // much to sort at once. The narrow rows are sorted at once, in many batches.
    for (rows, length) in [(9000, 1000), (60_000, 1)] {
        let mut client = Client::embedded(options(&streaming)).await.unwrap();
        let ranked = format!(
            "CREATE TABLE events (k BIGINT, s STRING, \
               ts AS CAST(TIMESTAMPADD(SECOND, CAST(k AS INT), TIMESTAMP '2026-01-01 00:00:00') AS TIMESTAMP(3)), \
               WATERMARK FOR ts AS ts) \
             WITH ('connector' = 'datagen', 'number-of-rows' = '{rows}', 'fields.k.kind' = 'sequence', \
               'fields.k.start' = '1', 'fields.k.end' = '{rows}', 'fields.s.length' = '{length}'); \
             SELECT COUNT(*), SUM(CHAR_LENGTH(s)) FROM (SELECT s, \
               ROW_NUMBER() OVER (PARTITION BY window_start, window_end, k ORDER BY s) AS n \
               FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '1' DAY))) WHERE n <= 2"
        );
        assert_eq!(text(&client.sql(&ranked).await.unwrap()), format!("{rows},{}", rows * length));
    }
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn by_default_a_worker_holds_more_keys_than_fit_and_stays_within_its_memory() {
    const MEMORY_MB: u64 = 384;
    let mut config = ClusterConfig::new(binary(), 1, 2);
    config.options = [("taskmanager.memory.process.size", format!("{MEMORY_MB}m"))].into_iter().collect();
    let cluster = Cluster::start(config).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let checkpoints = format!("file://{}", folder.path().display());
    let options = [
        ("parallelism.default", "2"),
        ("execution.runtime-mode", "STREAMING"),
        ("execution.checkpointing.interval", "1 s"),
        ("execution.checkpointing.dir", &checkpoints),
        ("restart-strategy.type", "none"),
    ];
    let mut client = Client::remote(&cluster.address, options.into_iter().collect()).await.unwrap();
    // In memory, the 600,000 keys would take 480 MB. They come in no order, and 50,000 of them twice.
    let counts = "CREATE TABLE numbers (id BIGINT) WITH ('connector' = 'datagen', 'number-of-rows' = '650000', \
          'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '649999'); \
        SELECT COUNT(*), SUM(n), SUM(n * n) FROM (SELECT k, COUNT(*) AS n FROM ( \
          SELECT CAST(MOD(id * 7919, 600000) AS STRING) || REPEAT('x', 400) AS k FROM numbers) GROUP BY k)";
    assert_eq!(text(&client.sql(counts).await.unwrap()), "600000,650000,750000");
    let peak_mb = cluster.with_workers(|workers| workers[0].memory_bytes("VmHWM")).unwrap() >> 20;
    assert!(peak_mb < MEMORY_MB, "the worker took {peak_mb} MB");
}
