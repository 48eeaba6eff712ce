//! Tests rejected documents, refused indexes, retries and the limits of a request.

use reqwest::Method;
use serde_json::{Value, json};
use thalweg::Client;
use thalweg_integration::{
    binary::binary,
    expect::assert_contains,
    jdbc::warnings,
    opensearch::{Product, SearchNode},
    processes::{Cluster, ClusterConfig},
    wait,
};
use thalweg_process::test_ports::free_port;

use super::{KEYED, PRODUCTS, STREAMING, error_of, names, numbers, opensearch, run};

const IGNORE: &str = "'failure-handler' = 'ignore'";

fn insert(node: &SearchNode, index: &str, options: &str, rows: &str) -> String {
    format!(
        "CREATE TABLE t ({KEYED}) WITH ({}); INSERT INTO t /*+ OPTIONS({options}) */ {rows}",
        node.options(index)
    )
}

/// Counts the even and the odd numbers in each of two indexes. Every flush has actions for both.
fn counts(node: &SearchNode, prefix: &str, count: u32, rows_per_second: u32) -> String {
    format!(
        "{STREAMING} {} SET 'table.exec.source.rows-per-second' = '{rows_per_second}';
         CREATE TABLE t (replica INT, k BIGINT, n BIGINT, PRIMARY KEY (replica, k) NOT ENFORCED)
         WITH ({}, 'sink.bulk-flush.interval' = '50 ms', 'sink.bulk-flush.backoff.strategy' = 'CONSTANT',
           'sink.bulk-flush.backoff.delay' = '200 ms', 'sink.bulk-flush.backoff.max-retries' = '900');
         INSERT INTO t SELECT replica, MOD(i, 2), COUNT(*) FROM numbers CROSS JOIN UNNEST(ARRAY[0, 1]) AS c (replica)
         GROUP BY replica, MOD(i, 2)",
        numbers(count),
        node.options(&format!("{prefix}-{{replica}}"))
    )
}

async fn stored_counts(node: &SearchNode, indexes: &str) -> Vec<Value> {
    node.documents(indexes).await.unwrap().into_values().map(|document| document["n"].clone()).collect()
}

/// Makes the index answer writes with 429, as it does when the disk is nearly full.
async fn set_blocked(node: &SearchNode, index: &str, is_blocked: bool) {
    let settings = json!({ "index.blocks.read_only_allow_delete": is_blocked });
    node.call(Method::PUT, &format!("{index}/_settings"), settings).await.unwrap();
}

#[tokio::test]
async fn a_rejected_document_fails_the_job_or_is_skipped_with_a_warning() {
    for node in PRODUCTS.map(SearchNode::shared) {
        let rows = "VALUES ('a', '1'), ('b', 'many'), ('c', '3')";
        let report =
            [r#"rejects the document {"k":"b","v":"many"}"#, "field [v]", "administrator", "mapping"];
        for index in ["rejects", "rejects-ignored", "rejects-warned"] {
            node.create(index, json!({ "v": { "type": "long" } })).await.unwrap();
        }
        let error = error_of(&insert(node, "rejects", "'failure-handler' = 'fail'", rows)).await;
        assert_contains(&error, &report);
        assert_contains(&error, &["`on-data-loss`"]);
        for (index, option) in [("rejects-ignored", IGNORE), ("rejects-warned", "'on-data-loss' = 'warn'")] {
            assert_contains(&warnings(&insert(node, index, option, rows)).await, &report);
            assert_eq!(names(node, index).await, [format!("{index}/a"), format!("{index}/c")]);
        }
    }
}

#[tokio::test]
async fn a_bad_id_or_index_name_costs_only_its_own_row() {
    let node = opensearch();
    let rows = "VALUES ('a', 'bad-ids'), ('', 'bad-ids'), (REPEAT('x', 513), 'bad-ids'), ('b', '<bad-ids>'),
                ('c', ''), ('d', 'Bad-ids')";
    let messages = warnings(&insert(node, "{v}", IGNORE, rows)).await;
    assert_contains(&messages, &["and 3 more", "must be lowercase"]);
    assert_eq!(names(node, "bad-ids*").await, ["bad-ids/a"]);
}

#[tokio::test]
async fn an_index_that_takes_no_document_fails_the_job_even_if_rejections_are_ignored() {
    for node in PRODUCTS.map(SearchNode::shared) {
        for index in ["closed", "full"] {
            node.create(index, json!({})).await.unwrap();
        }
        node.call(Method::POST, "closed/_close", Value::Null).await.unwrap();
        set_blocked(node, "full", true).await;
        let options = format!("{IGNORE}, 'sink.bulk-flush.backoff.max-retries' = '1'");
        for (index, advice) in
            [("closed", "open the index"), ("absent-1", "create the index"), ("full", "free disk space")]
        {
            let error = error_of(&insert(node, index, &options, "VALUES ('a', 'b')")).await;
            assert_contains(&error, &[&node.url, index, "ask the administrator", advice]);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn actions_that_get_429_are_retried_in_the_order_of_their_key() {
    let node = opensearch();
    node.create("busy-1", json!({})).await.unwrap();
    set_blocked(node, "busy-1", true).await;
    let unblock = async {
        wait::until("documents", async || Ok(!node.documents("busy-0").await?.is_empty())).await.unwrap();
        set_blocked(node, "busy-1", false).await;
    };
    let script = counts(node, "busy", 4_000, 1_000);
    tokio::join!(run(&script), unblock);
    assert_eq!(stored_counts(node, "busy-*").await, [2_000; 4]);
}

#[tokio::test]
async fn a_retry_appends_only_the_rows_that_have_failed() {
    let node = opensearch();
    node.create("partly-1", json!({})).await.unwrap();
    set_blocked(node, "partly-1", true).await;
    let unblock = async {
        wait::until("documents", async || Ok(!node.documents("partly-0").await?.is_empty())).await.unwrap();
        set_blocked(node, "partly-1", false).await;
    };
    let options = node.options("partly-{n}");
    let script = format!(
        "{} CREATE TABLE t (n BIGINT) WITH ({options}); INSERT INTO t SELECT MOD(i, 2) FROM numbers",
        numbers(100)
    );
    tokio::join!(run(&script), unblock);
    assert_eq!(names(node, "partly-*").await.len(), 100);
}

/// The nodes take requests of up to 4 MB.
#[tokio::test]
async fn a_request_that_is_too_large_is_divided() {
    for node in PRODUCTS.map(SearchNode::shared) {
        node.create("large", json!({ "v": { "type": "object", "enabled": false } })).await.unwrap();
        let size = "'sink.bulk-flush.max-size' = '20mb'";
        let rows = "SELECT k, REPEAT('x', 1500000) FROM (VALUES ('a'), ('b'), ('c'), ('d')) AS s (k)";
        run(&insert(node, "large", size, rows)).await;
        assert_eq!(names(node, "large").await.len(), 4);
        let error = error_of(&insert(node, "large", size, "VALUES ('e', REPEAT('x', 5000000))")).await;
        assert_contains(&error, &[r#"{"k":"e""#, "`http.max_content_length`"]);
    }
}

#[tokio::test]
async fn a_node_that_is_down_is_skipped_or_named() {
    let node = opensearch();
    let down = format!("http://127.0.0.1:{}", free_port());
    let script = |options: &str| {
        let options = format!("{options}, 'sink.bulk-flush.backoff.strategy' = 'DISABLED'");
        insert(node, "second-node", &options, "VALUES ('a', 'b')")
    };
    assert_contains(&error_of(&script(&format!("'hosts' = '{down}'"))).await, &[&down, "is running"]);
    let error = error_of(&script("'connection.path-prefix' = '/no/such/path'")).await;
    assert_contains(&error, &["/no/such/path/_bulk", "`connection.path-prefix`"]);
    run(&script(&format!("'hosts' = '{down};{}'", node.url))).await;
    assert_eq!(names(node, "second-node").await, ["second-node/a"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_outlasts_a_killed_node() {
    let node = SearchNode::start(Product::OpenSearch2).unwrap();
    let script = counts(&node, "killed", 4_000, 200);
    let restart = async {
        wait::until("documents", async || Ok(node.documents("killed-*").await?.len() == 4)).await.unwrap();
        assert_ne!(stored_counts(&node, "killed-*").await, [2_000; 4]);
        tokio::task::block_in_place(|| node.restart()).unwrap();
    };
    tokio::join!(run(&script), restart);
    assert_eq!(stored_counts(&node, "killed-*").await, [2_000; 4]);
}

/// The replay names other indexes, because it reads the clock again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_leaves_no_document_in_the_index_of_a_lost_attempt() {
    let node = opensearch();
    let cluster = Cluster::start(ClusterConfig::new(binary(), 1, 1)).await.unwrap();
    let mut client = Client::remote(&cluster.address, cluster.client_options()).await.unwrap();
    let checkpoints = tempfile::tempdir().unwrap();
    let script = format!(
        "{STREAMING} {} SET 'table.exec.source.rows-per-second' = '200'; SET 'parallelism.default' = '1';
         SET 'execution.checkpointing.interval' = '10 min'; SET 'execution.checkpointing.dir' = '{}';
         SET 'restart-strategy.type' = 'fixed-delay'; SET 'restart-strategy.fixed-delay.attempts' = '3';
         SET 'restart-strategy.fixed-delay.delay' = '2 s';
         CREATE TABLE t (k BIGINT, begun TIMESTAMP_LTZ(3), n BIGINT, PRIMARY KEY (k) NOT ENFORCED)
         WITH ({}, 'sink.bulk-flush.interval' = '50 ms');
         INSERT INTO t SELECT MOD(i, 2), MIN(CURRENT_ROW_TIMESTAMP()), COUNT(*) FROM numbers GROUP BY MOD(i, 2)",
        numbers(3_000),
        checkpoints.path().display(),
        node.options("replayed-{begun|HH-mm-ss}")
    );
    let restart = async {
        wait::until("documents", async || Ok(node.documents("replayed-*").await?.len() == 2)).await.unwrap();
        let first = names(node, "replayed-*").await;
        cluster.kill_worker(0);
        cluster.replace_worker(0).await.unwrap();
        first
    };
    let (ended, first) = tokio::join!(client.sql(&script), restart);
    ended.unwrap();
    assert_eq!(stored_counts(node, "replayed-*").await, [1_500; 2]);
    assert_ne!(names(node, "replayed-*").await, first);
}

#[tokio::test]
async fn a_key_is_not_written_again_while_a_stalled_node_may_have_its_request() {
    let node = opensearch();
    // The kernel accepts connections for it, as for a paused process.
    let stalled = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let hosts = format!("'hosts' = 'http://{};{}'", stalled.local_addr().unwrap(), node.url);
    let script = |more: &str| {
        insert(node, "stalled", &format!("{hosts}, 'socket.timeout' = '3 s' {more}"), "VALUES ('a', 'b')")
    };
    assert_contains(&error_of(&script("")).await, &["`socket.timeout`", "`on-data-loss`"]);
    assert!(names(node, "stalled*").await.is_empty());
    run(&script(", 'on-data-loss' = 'warn'")).await;
    assert_eq!(names(node, "stalled").await, ["stalled/a"]);
}
