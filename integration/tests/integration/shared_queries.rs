//! The readers of a shared query get the same rows if these exceed memory, or are lost with a worker.

use thalweg::{Client, Execution};
use thalweg_graph::Options;
use thalweg_integration::{
    binary::binary,
    deployment::Deployment,
    expect::text,
    processes::{Cluster, ClusterConfig},
    wait,
};
use thalweg_sql::Session;

/// Counts every row only if both readers get the same tokens.
const QUERY: &str =
    "SELECT /*+ SHUFFLE_HASH(a) */ COUNT(*) FROM tokens a JOIN tokens b ON a.n = b.n AND a.token = b.token";

/// Creates a view with about 1 kB in each row.
fn tokens(rows: u32) -> String {
    format!(
        "CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence',
           'fields.n.start' = '1', 'fields.n.end' = '{rows}');
         CREATE VIEW tokens AS SELECT n, REPEAT(UUID(), 30) AS token FROM numbers"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shared_rows_may_exceed_the_memory_pool() {
    // The pool has 32 MiB.
    let options = Options::from_iter([("taskmanager.memory.process.size", "160m")]);
    let mut client = Deployment::Embedded(2).client_with(options).await;
    client.sql(&tokens(40_000)).await.unwrap();
    assert_eq!(text(&client.sql(QUERY).await.unwrap()), "40000");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_do_not_mix_two_attempts_after_a_kill() {
    let options = Options::from_iter([("heartbeat.interval", "20 ms")]);
    let cluster =
        Cluster::start(ClusterConfig { options, ..ClusterConfig::new(binary(), 2, 1) }).await.unwrap();
    // A job that ends before the kill is repeated with more rows.
    for rows in [20_000, 80_000, 320_000] {
        let options = Options::from_iter([
            ("parallelism.default", "2"),
            ("execution.batch-shuffle-mode", "ALL_EXCHANGES_BLOCKING"),
        ]);
        let mut client = Client::remote(&cluster.address, options).await.unwrap();
        client.sql(&tokens(rows)).await.unwrap();
        let started = client.execute(&Session::parse(QUERY).unwrap()[0]).await.unwrap();
        let Execution::Job { job, .. } = started else { panic!("the query did not start a job") };
        let path = format!("/v1/jobs/{job}");
        let has_read = async || {
            let details = cluster.get(&path).await?;
            let vertices = details["vertices"].as_array().into_iter().flatten();
            anyhow::Ok(vertices.filter(|vertex| vertex["status"] == "FINISHED").count() >= 2)
        };
        wait::until("the shared query and a reader have finished", has_read).await.unwrap();
        cluster.kill_worker(1);
        cluster.replace_worker(1).await.unwrap();
        client.wait(job).await.unwrap();
        assert_eq!(text(&client.rows(job).await.unwrap().collect().await.unwrap()), rows.to_string());
        if cluster.get(&path).await.unwrap()["restarts"].as_u64().unwrap() > 0 {
            return;
        }
    }
    panic!("no kill restarted a task");
}
