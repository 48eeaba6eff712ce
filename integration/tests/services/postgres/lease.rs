//! Tests the lease of a worker that runs on while its leader is silent.

use thalweg::{Client, Execution};
use thalweg_integration::{
    binary::binary,
    postgres::Postgres,
    processes::{Cluster, ClusterConfig},
    wait,
};
use thalweg_sql::Session;

use super::{STREAMING, numbers, table};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_without_a_leader_stops_writing_until_it_has_one() {
    let postgres = Postgres::shared();
    postgres
        .sql("CREATE TABLE leased (n int8 PRIMARY KEY, written timestamptz DEFAULT now())")
        .await
        .unwrap();
    let mut config = ClusterConfig::new(binary(), 1, 1);
    for (name, value) in [("heartbeat.interval", "300 ms"), ("heartbeat.timeout", "3 s")] {
        config.options.0.insert(name.to_owned(), value.to_owned());
    }
    let cluster = Cluster::start(config).await.unwrap();
    let mut client = Client::remote(&cluster.address, cluster.client_options()).await.unwrap();
    let sink = table("leased", "n BIGINT, PRIMARY KEY (n) NOT ENFORCED", "");
    let source = numbers(1_000_000, ", 'rows-per-second' = '20'");
    client.sql(&format!("{STREAMING} {source} {sink}")).await.unwrap();
    let insert = Session::parse("INSERT INTO leased SELECT n FROM numbers").unwrap();
    assert!(matches!(client.execute(&insert[0]).await.unwrap(), Execution::Job { .. }));

    let recent = "SELECT count(*) FROM leased WHERE written > now() - interval '4 s'";
    wait::until("rows", async || Ok(postgres.sql(recent).await? != "0")).await.unwrap();
    cluster.with_job_manager(|leader| leader.signal(libc::SIGSTOP));
    let stopped = wait::until("the writes to stop", async || Ok(postgres.sql(recent).await? == "0")).await;
    cluster.with_job_manager(|leader| leader.signal(libc::SIGCONT));
    stopped.unwrap();
    wait::until("more rows", async || Ok(postgres.sql(recent).await? != "0")).await.unwrap();
}
