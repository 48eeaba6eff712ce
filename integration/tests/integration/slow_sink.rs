//! Tests that few rows precede a barrier if the sink is slow. It compares the rows read with what the sink can
//! have taken, so a busy machine cannot make it fail.

use std::time::Instant;

use thalweg::{Client, Execution};
use thalweg_integration::{
    binary::binary,
    processes::{Cluster, ClusterConfig},
    wait,
};
use thalweg_sql::Session;

/// Of both subtasks together.
const SINK_ROWS_PER_SECOND: f64 = 200.0;
const BACKLOG_SECONDS_MAX: f64 = 5.0;

/// Each query with its results for one row of the source.
const QUERIES: [(&str, f64); 4] = [
    ("SELECT id FROM n", 1.0),
    ("SELECT DISTINCT id FROM n", 1.0),
    ("SELECT MAX(id) FROM (SELECT DISTINCT id FROM n) GROUP BY id + 1", 1.0),
    ("SELECT a.id + b.id FROM n AS a JOIN n AS b ON a.id / 20 = b.id / 20", 20.0),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn few_rows_precede_the_first_and_later_checkpoints() {
    let options = [("heartbeat.interval", "200 ms")].into_iter().collect();
    let cluster =
        Cluster::start(ClusterConfig { options, ..ClusterConfig::new(binary(), 2, 4) }).await.unwrap();
    futures::future::join_all(QUERIES.map(|(query, ratio)| check(&cluster, query, ratio))).await;
}

async fn check(cluster: &Cluster, query: &str, ratio: f64) {
    let folder = tempfile::tempdir().unwrap();
    let mut client = Client::remote(&cluster.address, cluster.client_options()).await.unwrap();
    let script = format!(
        "SET 'execution.runtime-mode' = 'STREAMING'; SET 'parallelism.default' = '2';
         SET 'execution.checkpointing.interval' = '1 s'; SET 'execution.checkpointing.dir' = 'file://{}';
         CREATE TEMPORARY TABLE n (id BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000000',
           'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '999999999');
         CREATE TEMPORARY TABLE slow (id BIGINT) WITH ('connector' = 'blackhole', 'sink.rows-per-second' = '100')",
        folder.path().display()
    );
    client.sql(&script).await.unwrap();
    let insert = Session::parse(&format!("INSERT INTO slow {query}")).unwrap();
    let start = Instant::now();
    let Execution::Job { job, .. } = client.execute(&insert[0]).await.unwrap() else {
        panic!("no job has started")
    };
    let has_checkpoints = async || {
        let details = cluster.get(&format!("/v1/jobs/{job}")).await?;
        let read = details["vertices"][0]["metrics"]["read-records"].as_f64().unwrap_or(0.0);
        let backlog_seconds = read * ratio / SINK_ROWS_PER_SECOND - start.elapsed().as_secs_f64();
        assert!(backlog_seconds < BACKLOG_SECONDS_MAX, "{query}: {read} rows in {:?}", start.elapsed());
        let checkpoints = cluster.get(&format!("/v1/jobs/{job}/checkpoints")).await?;
        Ok(read > 0.0 && checkpoints["counts"]["completed"].as_u64() >= Some(4))
    };
    wait::until(query, has_checkpoints).await.unwrap();
}
