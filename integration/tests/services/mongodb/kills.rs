//! Kills workers, the leader and MongoDB while a stream copies a collection, exactly once and by upserts.

use std::time::Duration;

use anyhow::Result;
use mongodb::bson::doc;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use thalweg::{Client, Execution};
use thalweg_graph::JobId;
use thalweg_integration::{
    binary::binary,
    mongodb::MongoDb,
    processes::{Cluster, ClusterConfig},
    random, wait,
};
use thalweg_sql::Session;
use tokio::{
    task::block_in_place,
    time::{sleep, timeout},
};

use super::{EXACTLY_ONCE, STREAMING, rows, table_on};

const WORKERS: usize = 2;
/// So many documents that the stream does not end before its last kill.
const DOCUMENTS_PER_KILL: i32 = 3_000;
const ROWS_PER_SECOND: u32 = 50;

const JOB: &str = "EXECUTE STATEMENT SET BEGIN INSERT INTO appended SELECT n FROM origin;
    INSERT INTO counted SELECT MOD(n, 10), COUNT(*) FROM origin GROUP BY MOD(n, 10); END";

#[derive(Debug, Clone, Copy)]
enum Victim {
    Worker,
    Server,
    Leader,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_is_exact_across_kills_and_a_savepoint() {
    run(3).await;
}

/// Makes `kills` kills, stops the job with a savepoint, and lets a new plan with more subtasks finish it.
pub async fn run(kills: usize) {
    let (server, folder) = (MongoDb::start().unwrap(), tempfile::tempdir().unwrap());
    let count = (kills as i32 + 2) * DOCUMENTS_PER_KILL;
    server.insert("origin", (0..count).map(|n| doc! { "_id": n, "n": n })).await.unwrap();
    let cluster = Cluster::start(config()).await.unwrap();
    let mut client = Client::remote(&cluster.address, cluster.client_options()).await.unwrap();
    let script = format!(
        "{STREAMING} SET 'parallelism.default' = '2'; SET 'table.exec.source.rows-per-second' = '{ROWS_PER_SECOND}';
         SET 'execution.checkpointing.interval' = '200 ms'; SET 'execution.checkpointing.dir' = 'file://{0}/c';
         SET 'execution.checkpointing.savepoint-dir' = 'file://{0}/s';
         SET 'execution.checkpointing.tolerable-failed-checkpoints' = '1000'; {1} {2} {3}",
        folder.path().display(),
        table_on(&server, "origin", "n INT", ", 'scan.partition.record-size' = '2000'"),
        table_on(&server, "appended", "n INT", EXACTLY_ONCE),
        table_on(&server, "counted", "_id INT, c BIGINT, PRIMARY KEY (_id) NOT ENFORCED", "")
    );
    rows(&mut client, &script).await;
    let first = submit(&mut client).await;
    let mut victims: Vec<_> =
        [Victim::Worker, Victim::Server, Victim::Leader].into_iter().cycle().take(kills).collect();
    let mut rng = StdRng::seed_from_u64(random::seed());
    victims.shuffle(&mut rng);
    for victim in victims {
        wait_for_commit(&server, &cluster).await;
        let delay_ms = rng.random_range(0..500);
        let worker = rng.random_range(0..WORKERS);
        sleep(Duration::from_millis(delay_ms)).await;
        eprintln!("killing {victim:?}");
        match victim {
            Victim::Worker => {
                cluster.kill_worker(worker);
                cluster.replace_worker(worker).await.unwrap();
            }
            Victim::Server => block_in_place(|| server.kill().and_then(|()| server.restart())).unwrap(),
            Victim::Leader => cluster.restart_job_manager().await.unwrap(),
        }
    }
    wait_for_commit(&server, &cluster).await;
    let savepoint = rows(&mut client, &format!("STOP JOB '{first}' WITH SAVEPOINT")).await;
    assert!(appended(&server).await.unwrap() < count, "the stream ended before its last kill");

    let restore = format!(
        "SET 'table.exec.source.rows-per-second' = '0'; SET 'parallelism.default' = '3';
         SET 'execution.state-recovery.path' = '{savepoint}'"
    );
    rows(&mut client, &restore).await;
    let second = submit(&mut client).await;
    let ended = timeout(wait::TIMEOUT, client.wait(second)).await;
    assert!(matches!(ended, Ok(Ok(()))), "{ended:?}\n{}", cluster.logs());
    assert_eq!(appended(&server).await.unwrap(), count);
    let counts: Vec<_> = (0..10).map(|key| doc! { "_id": key, "c": i64::from(count / 10) }).collect();
    assert_eq!(server.documents("counted").await.unwrap(), counts);
    let is_clean = async || Ok(server.collections("thalweg_").await?.is_empty());
    wait::until("the staging collections to be dropped", is_clean).await.unwrap();
}

fn config() -> ClusterConfig {
    let mut config = ClusterConfig::new(binary(), WORKERS, 2);
    config.members = 1;
    for (name, value) in [
        ("restart-strategy.type", "exponential-delay"),
        ("restart-strategy.exponential-delay.initial-backoff", "50 ms"),
        ("restart-strategy.exponential-delay.max-backoff", "1 s"),
        ("restart-strategy.exponential-delay.attempts-before-reset-backoff", "1000"),
        ("heartbeat.interval", "300 ms"),
        ("heartbeat.timeout", "4 s"),
    ] {
        config.options.0.insert(name.to_owned(), value.to_owned());
    }
    config
}

async fn submit(client: &mut Client) -> JobId {
    match client.execute(&Session::parse(JOB).unwrap()[0]).await.unwrap() {
        Execution::Job { job, .. } => job,
        _ => panic!("no job has started"),
    }
}

/// Counts the appended documents. No number may ever be there twice.
async fn appended(server: &MongoDb) -> Result<i32> {
    let pipeline = vec![
        doc! { "$group": { "_id": "$n", "copies": { "$sum": 1 } } },
        doc! { "$group": { "_id": null, "numbers": { "$sum": 1 }, "copies": { "$max": "$copies" } } },
    ];
    let Some(totals) = server.aggregate("appended", pipeline).await?.pop() else { return Ok(0) };
    assert_eq!(totals.get_i32("copies")?, 1, "documents are doubled");
    Ok(totals.get_i32("numbers")?)
}

async fn wait_for_commit(server: &MongoDb, cluster: &Cluster) {
    let before = appended(server).await.unwrap();
    let grown = wait::until("a commit", async || Ok(appended(server).await? > before)).await;
    grown.unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
}
