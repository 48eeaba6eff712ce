//! Tests upserts when a worker is killed, or runs on without its leader.

use thalweg::{Client, Execution};
use thalweg_graph::JobId;
use thalweg_integration::{
    binary::binary,
    postgres::Postgres,
    processes::{Cluster, ClusterConfig},
    wait,
};
use thalweg_sql::Session;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};

use super::{STREAMING, numbers, table};

async fn start(workers: usize) -> Cluster {
    let mut config = ClusterConfig::new(binary(), workers, 1);
    for (name, value) in [("heartbeat.interval", "300 ms"), ("heartbeat.timeout", "3 s")] {
        config.options.0.insert(name.to_owned(), value.to_owned());
    }
    Cluster::start(config).await.unwrap()
}

async fn submit(cluster: &Cluster, ddl: &str, insert: &str) -> (Client, JobId) {
    let mut client = Client::remote(&cluster.address, cluster.client_options()).await.unwrap();
    client.sql(&format!("{STREAMING} SET 'parallelism.default' = '1'; {ddl}")).await.unwrap();
    let Execution::Job { job, .. } = client.execute(&Session::parse(insert).unwrap()[0]).await.unwrap()
    else {
        panic!("no job has started");
    };
    (client, job)
}

async fn wait_until_true(query: &str) {
    wait::until(query, async || Ok(Postgres::shared().sql(query).await? == "t")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_without_a_leader_stops_writing_until_it_has_one() {
    let postgres = Postgres::shared();
    postgres
        .sql("CREATE TABLE leased (n int8 PRIMARY KEY, written timestamptz DEFAULT now())")
        .await
        .unwrap();
    let cluster = start(1).await;
    let sink = table("leased", "n BIGINT, PRIMARY KEY (n) NOT ENFORCED", "");
    let source = numbers(1_000_000, ", 'rows-per-second' = '20'");
    let _job = submit(&cluster, &(source + &sink), "INSERT INTO leased SELECT n FROM numbers").await;

    let recent = "SELECT count(*) FROM leased WHERE written > now() - interval '4 s'";
    wait::until("rows", async || Ok(postgres.sql(recent).await? != "0")).await.unwrap();
    cluster.with_job_manager(|leader| leader.signal(libc::SIGSTOP));
    let stopped = wait::until("the writes to stop", async || Ok(postgres.sql(recent).await? == "0")).await;
    cluster.with_job_manager(|leader| leader.signal(libc::SIGCONT));
    stopped.unwrap();
    wait::until("more rows", async || Ok(postgres.sql(recent).await? != "0")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_that_is_cut_off_stops_before_its_successor_writes() {
    let postgres = Postgres::shared();
    let ddl = "CREATE TABLE cut_off (id text PRIMARY KEY, writer int DEFAULT pg_backend_pid(), place serial);
        CREATE VIEW cut_off_writers AS SELECT min(place), max(place), count(*) FROM cut_off GROUP BY writer";
    postgres.sql(ddl).await.unwrap();
    let mut cluster = start(0).await;
    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let leader = std::mem::replace(&mut cluster.address, relay.local_addr().unwrap().to_string());
    cluster.add_worker("127.0.0.1").unwrap();
    cluster.address = leader;
    let (mut to_worker, _) = relay.accept().await.unwrap();
    let mut to_leader = TcpStream::connect(&cluster.address).await.unwrap();
    let ddl = numbers(1_000_000, ", 'rows-per-second' = '20'")
        + &table("cut_off", "id STRING, PRIMARY KEY (id) NOT ENFORCED", "");
    let running = async {
        cluster.wait_for_workers(1).await.unwrap();
        let job = submit(&cluster, &ddl, "INSERT INTO cut_off SELECT UUID() FROM numbers").await;
        wait_until_true("SELECT count(*) > 0 FROM cut_off").await;
        cluster.add_worker("127.0.0.1").unwrap();
        job
    };
    // Afterwards both sockets stay open and carry nothing.
    let _job = tokio::select! {
        ended = copy_bidirectional(&mut to_worker, &mut to_leader) => panic!("the session has ended: {ended:?}"),
        job = running => job,
    };
    wait_until_true("SELECT count(*) > 0 FROM cut_off_writers WHERE min > 1 AND count > 80").await;
    let overlaps =
        "SELECT count(*) FROM cut_off_writers a, cut_off_writers b WHERE a.min < b.min AND b.min < a.max";
    assert_eq!(postgres.sql(overlaps).await.unwrap(), "0");
    assert!(!cluster.with_workers(|workers| workers[0].has_ended()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bounded_stream_without_checkpoints_keeps_no_row_of_a_killed_worker() {
    let postgres = Postgres::shared();
    postgres.sql("CREATE TABLE unsaved (id text PRIMARY KEY)").await.unwrap();
    let cluster = start(1).await;
    let folder = tempfile::tempdir().unwrap();
    let ddl = format!(
        "SET 'execution.checkpointing.dir' = 'file://{}'; {} {}",
        folder.path().display(),
        numbers(120, ", 'rows-per-second' = '20'"),
        table("unsaved", "id STRING, PRIMARY KEY (id) NOT ENFORCED", "")
    );
    // With random keys, the replay is sure to miss those of the killed worker.
    let insert = "INSERT INTO unsaved SELECT MAX(UUID()) FROM numbers GROUP BY MOD(n, 3)";
    let (client, job) = submit(&cluster, &ddl, insert).await;
    wait_until_true("SELECT count(*) > 0 FROM unsaved").await;
    cluster.kill_worker(0);
    cluster.replace_worker(0).await.unwrap();
    client.wait(job).await.unwrap();
    assert_eq!(postgres.sql("SELECT count(*) FROM unsaved").await.unwrap(), "3");
}
