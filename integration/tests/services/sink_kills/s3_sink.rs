//! Kills workers, the leader and MinIO while streams append to a table in MinIO and batch jobs overwrite one.
//! Checkpoints are in MinIO too, and files are large enough to be uploaded in parts.

use std::{env, time::Duration};

use futures::{StreamExt as _, TryStreamExt as _};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use thalweg::Client;
use thalweg_integration::{
    binary::binary,
    object_stores::Minio,
    processes::{Cluster, ClusterConfig},
    random, wait,
};
use tokio::{task::block_in_place, time::timeout};

use crate::object_stores::{numbers, submit};

const KILLS: usize = 50;
const KILLS_PER_JOB: usize = 3;
const WORKERS: usize = 2;
/// Each row has 4 kB, so each of two subtasks writes 24 MB.
const ROWS: u64 = 12_000;
const ROWS_PER_SECOND: u64 = 2_000;

#[derive(Debug, Clone, Copy)]
enum Victim {
    Worker,
    Leader,
    Minio,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_lost_doubled_or_left_open() {
    let kills = env::var("THALWEG_KILLS").map_or(KILLS, |kills| kills.parse().unwrap());
    let seed = random::seed();
    eprintln!("the seed is {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let mut victims =
        Vec::from_iter([Victim::Worker, Victim::Leader, Victim::Minio].into_iter().cycle().take(kills));
    victims.shuffle(&mut random);
    let minio = Minio::start(&[]).unwrap();
    let cluster = start_cluster(&minio).await;

    for round in 0.. {
        let (mode, table, verb) = match round % 2 {
            0 => ("STREAMING", format!("appended{round}"), "INTO"),
            _ => ("BATCH", "overwritten".to_owned(), "OVERWRITE"),
        };
        let mut client = Client::remote(&cluster.address, minio.store.options.clone()).await.unwrap();
        let script = format!(
            "SET 'execution.runtime-mode' = '{mode}'; SET 'parallelism.default' = '2'; {}
             CREATE TABLE t (n BIGINT, padding STRING) WITH ('connector' = 'filesystem', 'format' = 'csv',
               'path' = 's3://lake/{table}', 'sink.rolling-policy.file-size' = '10MB')",
            numbers(ROWS, &format!(", 'rows-per-second' = '{ROWS_PER_SECOND}'"))
        );
        client.sql(&script).await.unwrap();
        let offset = round * ROWS;
        let job = submit(
            &mut client,
            &format!("INSERT {verb} t SELECT n + {offset}, REPEAT('x', 4000) FROM numbers"),
        )
        .await;
        for _ in 0..KILLS_PER_JOB.min(victims.len()) {
            let pause = Duration::from_millis(random.random_range(0..ROWS * 1000 / ROWS_PER_SECOND));
            if timeout(pause, client.wait(job)).await.is_ok() {
                break;
            }
            let victim = victims.pop().unwrap();
            eprintln!("{table}: killing {victim:?} after {pause:?}");
            kill(victim, &cluster, &minio, random.random_range(0..WORKERS)).await;
        }
        let ended = timeout(wait::TIMEOUT, client.wait(job)).await;
        assert!(matches!(ended, Ok(Ok(()))), "{ended:?}\n{}", cluster.logs());
        let written = minio.store.numbers(&table).await.unwrap();
        assert!(
            written.iter().copied().eq(offset + 1..=offset + ROWS),
            "{} rows\n{}",
            written.len(),
            cluster.logs()
        );
        wait_until_clean(&minio, &cluster, &table).await;
        if mode == "STREAMING" {
            let paths = minio.store.client.list(Some(&table.into())).map_ok(|object| object.location);
            minio.store.client.delete_stream(paths.boxed()).try_collect::<Vec<_>>().await.unwrap();
        }
        if victims.is_empty() && round > 0 {
            return;
        }
    }
}

async fn start_cluster(minio: &Minio) -> Cluster {
    let options = [
        ("execution.checkpointing.interval", "500 ms"),
        ("execution.checkpointing.dir", "s3://lake/checkpoints"),
        ("execution.checkpointing.tolerable-failed-checkpoints", "1000"),
        ("high-availability.storageDir", "s3://lake/quorum"),
        ("restart-strategy.type", "exponential-delay"),
        ("restart-strategy.exponential-delay.initial-backoff", "50 ms"),
        ("restart-strategy.exponential-delay.max-backoff", "1 s"),
        ("restart-strategy.exponential-delay.attempts-before-reset-backoff", "1000"),
        ("heartbeat.interval", "300 ms"),
        ("heartbeat.timeout", "4 s"),
    ];
    let options = minio.store.options.overridden_by(&options.into_iter().collect());
    Cluster::start(ClusterConfig { options, members: 1, ..ClusterConfig::new(binary(), WORKERS, 1) })
        .await
        .unwrap()
}

/// Returns once all processes run again.
async fn kill(victim: Victim, cluster: &Cluster, minio: &Minio, worker: usize) {
    match victim {
        Victim::Worker => {
            cluster.kill_worker(worker);
            cluster.replace_worker(worker).await.unwrap();
        }
        Victim::Leader => cluster.restart_job_manager().await.unwrap(),
        Victim::Minio => block_in_place(|| minio.kill().and_then(|()| minio.restart())).unwrap(),
    }
}

async fn wait_until_clean(minio: &Minio, cluster: &Cluster, table: &str) {
    let is_clean = async || {
        let left = [minio.store.leftovers(table).await?, minio.store.keys("checkpoints").await?].concat();
        let uploads = minio.open_uploads();
        anyhow::ensure!(left.is_empty() && uploads == 0, "{uploads} uploads are open, and {left:?} are left");
        Ok(true)
    };
    wait::until("the cleanup", is_clean)
        .await
        .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
}
