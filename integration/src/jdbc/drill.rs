//! The drill of the exactly-once sink: kills workers, the leader and the database while jobs append, upsert
//! and overwrite. The tables are compared with sums that are computed without the engine.

use std::{env, time::Duration};

use anyhow::Result;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use tempfile::TempDir;
use thalweg::Client;
use thalweg_graph::JobId;
use tokio::{
    task::block_in_place,
    time::{sleep, timeout},
};

use super::database::{Database, EXACTLY_ONCE, numbers, rows, submit};
use crate::{
    binary::binary,
    processes::{Cluster, ClusterConfig},
    wait,
};

/// The variable that overrides the number of kills.
const KILLS_VARIABLE: &str = "THALWEG_KILLS";
const KILLS: usize = 50;

const WORKERS: usize = 2;
const KEYS: u64 = 100;

/// So many rows that the stream does not end before its last fault.
const ROWS_PER_FAULT: u64 = 10_000;
const ROWS_PER_SECOND: u64 = 400;

/// Appends each number. Keeps a count for each key, which is deleted whenever it is a multiple of 3.
const STREAM: &str = "EXECUTE STATEMENT SET BEGIN INSERT INTO appended SELECT n FROM numbers;
    INSERT INTO counted SELECT n % 100, COUNT(*), SUM(n) FROM numbers GROUP BY n % 100 HAVING COUNT(*) % 3 <> 0; END";

#[derive(Debug, Clone, Copy)]
enum Fault {
    KillWorker,
    KillLeader,
    KillDatabase,
    Rescale,
}

/// Runs the drill on a server that no other test uses. One kill in five hits an overwrite.
pub async fn run(database: &dyn Database) {
    let kills = env::var(KILLS_VARIABLE).map_or(KILLS, |kills| kills.parse().unwrap());
    let mut drill = Drill::start(database).await;
    let kinds = [Fault::KillWorker, Fault::KillLeader, Fault::KillDatabase].into_iter().cycle();
    let mut faults: Vec<_> = kinds.take(kills).collect();
    faults.shuffle(&mut drill.random);
    let (of_batches, of_stream) = faults.split_at(kills.div_ceil(5));
    drill.stream(of_stream).await;
    drill.overwrite(of_batches).await;
    assert_eq!(database.staging_tables().await.unwrap(), ["thalweg_commits"]);
    wait::until("all transactions to end", async || Ok(database.open_transactions().await? == 0))
        .await
        .unwrap();
}

/// Runs the drill's stream without killing the database, which other tests share.
pub async fn a_stream_is_exact_across_rescaling_and_savepoints(database: &dyn Database) {
    Drill::start(database).await.stream(&[Fault::Rescale, Fault::KillWorker]).await;
}

struct Drill<'a> {
    database: &'a dyn Database,
    cluster: Cluster,
    random: StdRng,
    folder: TempDir,
}

impl<'a> Drill<'a> {
    async fn start(database: &'a dyn Database) -> Self {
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
        let seed = crate::random::seed();
        eprintln!("the seed is {seed}");
        let (cluster, folder) = (Cluster::start(config).await.unwrap(), tempfile::tempdir().unwrap());
        Self { database, cluster, random: StdRng::seed_from_u64(seed), folder }
    }

    async fn client(&self, script: &str) -> Client {
        let mut client = Client::remote(&self.cluster.address, self.cluster.client_options()).await.unwrap();
        rows(&mut client, &format!("SET 'parallelism.default' = '2'; {script}")).await;
        client
    }

    /// Disturbs a slow stream, stops it with a savepoint, and lets a faster one with more subtasks finish.
    async fn stream(&mut self, faults: &[Fault]) {
        let database = self.database;
        database.run("CREATE TABLE shared_appended (n BIGINT)").await;
        database.run("CREATE TABLE shared_counted (k BIGINT PRIMARY KEY, c BIGINT, s BIGINT)").await;
        // Half of the keys end with a multiple of 3.
        let count = (faults.len() as u64 + 2).next_multiple_of(3) * ROWS_PER_FAULT + KEYS / 2;
        let script = format!(
            "SET 'execution.runtime-mode' = 'STREAMING'; SET 'execution.checkpointing.interval' = '200 ms';
             SET 'execution.checkpointing.dir' = 'file://{0}/checkpoints';
             SET 'execution.checkpointing.savepoint-dir' = 'file://{0}/savepoints';
             SET 'execution.checkpointing.tolerable-failed-checkpoints' = '1000'; {1} {2} {3}",
            self.folder.path().display(),
            numbers(count, &format!(", 'rows-per-second' = '{ROWS_PER_SECOND}'")),
            database.declare("appended", "", "shared_appended", EXACTLY_ONCE),
            database.declare("counted", "", "shared_counted", EXACTLY_ONCE)
        );
        let mut client = self.client(&script).await;
        let first = submit(&mut client, STREAM).await;
        for fault in faults {
            self.wait_for_commit().await;
            self.inject(*fault, first).await;
        }
        self.wait_for_commit().await;
        let savepoint = rows(&mut client, &format!("STOP JOB '{first}' WITH SAVEPOINT")).await;
        database.wait_until_clean(first).await;

        let restore = format!(
            "ALTER TABLE numbers SET ('rows-per-second' = '1000000000'); SET 'parallelism.default' = '3';
             SET 'execution.state-recovery.path' = '{savepoint}'"
        );
        rows(&mut client, &restore).await;
        let second = submit(&mut client, STREAM).await;
        self.finish(&client, second).await;
        let appended = database.run("SELECT COUNT(*), COUNT(DISTINCT n), SUM(n) FROM shared_appended").await;
        assert_eq!(appended, format!("{count},{count},{}", count * (count + 1) / 2));
        let of_key = |key: u64| {
            let (c, s) = (1..=count).filter(|n| n % KEYS == key).fold((0u64, 0), |(c, s), n| (c + 1, s + n));
            (c % 3 != 0).then(|| format!("{key},{c},{s}"))
        };
        let expected: Vec<String> = (0..KEYS).filter_map(of_key).collect();
        assert_eq!(database.run("SELECT * FROM shared_counted ORDER BY k").await, expected.join("\n"));
    }

    /// Runs one overwrite for each fault.
    async fn overwrite(&mut self, faults: &[Fault]) {
        let database = self.database;
        database.run("CREATE TABLE shared_overwritten (n BIGINT, round INT)").await;
        let tables = database.declare("t", "", "shared_overwritten", "")
            + &numbers(50_000, ", 'rows-per-second' = '50000'");
        let mut client = self.client(&format!("SET 'execution.runtime-mode' = 'BATCH'; {tables}")).await;
        for (round, fault) in faults.iter().enumerate() {
            let job =
                submit(&mut client, &format!("INSERT OVERWRITE t SELECT n, {round} FROM numbers")).await;
            self.inject(*fault, job).await;
            self.finish(&client, job).await;
            let totals = "SELECT COUNT(*), COUNT(DISTINCT n), MIN(round) FROM shared_overwritten";
            assert_eq!(database.run(totals).await, format!("50000,50000,{round}"));
        }
    }

    async fn finish(&self, client: &Client, job: JobId) {
        let ended = timeout(wait::TIMEOUT, client.wait(job)).await;
        assert!(matches!(ended, Ok(Ok(()))), "{ended:?}\n{}", self.cluster.logs());
        self.database.wait_until_clean(job).await;
    }

    /// Waits until more rows are visible. No row may ever be there twice.
    async fn wait_for_commit(&self) {
        let count = async || -> Result<String> {
            let counts = self.database.sql("SELECT COUNT(n), COUNT(DISTINCT n) FROM shared_appended").await?;
            let (all, distinct) = counts.split_once(',').unwrap();
            assert_eq!(all, distinct, "rows are doubled");
            Ok(counts)
        };
        let before = count().await.unwrap();
        let grown = wait::until("a commit", async || Ok(count().await? != before)).await;
        grown.unwrap_or_else(|error| panic!("{error:#}\n{}", self.cluster.logs()));
    }

    /// Injects a fault at a random time, and returns once all processes run again.
    async fn inject(&mut self, fault: Fault, job: JobId) {
        sleep(Duration::from_millis(self.random.random_range(0..1_200))).await;
        eprintln!("{fault:?}");
        match fault {
            Fault::KillWorker => {
                let worker = self.random.random_range(0..WORKERS);
                self.cluster.kill_worker(worker);
                self.cluster.replace_worker(worker).await.unwrap();
            }
            Fault::KillLeader => self.cluster.restart_job_manager().await.unwrap(),
            Fault::KillDatabase => {
                block_in_place(|| self.database.kill().and_then(|()| self.database.restart())).unwrap()
            }
            Fault::Rescale => {
                let path = format!("/v1/jobs/{job}/resource-requirements");
                let mut wanted = self.cluster.get(&path).await.unwrap();
                for vertex in wanted.as_object_mut().unwrap().values_mut() {
                    vertex["parallelism"]["upperBound"] = 1.into();
                }
                self.cluster.put(&path, &wanted).await.unwrap();
            }
        }
    }
}
