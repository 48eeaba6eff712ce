//! Copies accounts between which money moves, while workers, the leader and the database are killed. The copy is
//! in another server, and its total must be right at every commit after the snapshot.

use std::{
    env,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use thalweg::Client;
use thalweg_integration::{
    binary::binary,
    expect::{assert_contains, text},
    processes::{Cluster, ClusterConfig},
    random, wait,
};
use tokio::{task::block_in_place, time::sleep};

use super::{Kind, Server, submit};

/// The variable `THALWEG_KILLS` sets another number.
const KILLS: usize = 6;
const ACCOUNTS: u32 = 2_000;
const BALANCE: u32 = 100;

const TOTAL: &str = "SELECT COUNT(*), SUM(balance) FROM accounts";
const ROWS: &str = "SELECT id, balance FROM accounts ORDER BY id";

struct Drill {
    source: Server,
    target: Server,
    cluster: Cluster,
    script: String,
}

impl Drill {
    async fn start(kind: Kind, folder: &std::path::Path) -> Self {
        let source = Server::start(kind);
        let target = Server::start(Kind::Postgres);
        let mut script = format!(
            "SET 'execution.checkpointing.interval' = '200 ms'; SET 'execution.checkpointing.dir' = 'file://{0}/c';
             SET 'execution.checkpointing.savepoint-dir' = 'file://{0}/s';
             SET 'execution.checkpointing.tolerable-failed-checkpoints' = '1000';",
            folder.display()
        );
        for table in ["accounts", "added"] {
            let columns = "id int, balance int, PRIMARY KEY (id)";
            source.create(table, columns).await;
            target.create(table, columns).await;
            let rows = Vec::from_iter((0..=ACCOUNTS).map(|id| format!("({id}, {BALANCE})")));
            source.run(&format!("INSERT INTO {table} VALUES {}", rows.join(", "))).await;
            let declared = format!("{columns} NOT ENFORCED");
            script +=
                &source.captured(table, &declared, table, ", 'scan.incremental.snapshot.chunk.size' = '10'");
            script += &target.scanned(
                &format!("{table}_copy"),
                &declared,
                table,
                ", 'sink.delivery-guarantee' = 'exactly-once'",
            );
        }
        // An upsert would hide a row that is emitted twice, and a sum does not.
        target.create("totals", "k int PRIMARY KEY, n bigint, total bigint").await;
        script += &target.scanned("totals", "", "totals", ", 'sink.delivery-guarantee' = 'exactly-once'");
        let mut config = ClusterConfig::new(binary(), 2, 2);
        config.members = 1;
        for (name, value) in [
            ("restart-strategy.type", "fixed-delay"),
            ("restart-strategy.fixed-delay.attempts", "1000"),
            ("restart-strategy.fixed-delay.delay", "200 ms"),
            ("heartbeat.interval", "300 ms"),
            ("heartbeat.timeout", "4 s"),
        ] {
            config.options.0.insert(name.to_owned(), value.to_owned());
        }
        Self { source, target, cluster: Cluster::start(config).await.unwrap(), script }
    }

    async fn client(&self, more: &str) -> Client {
        let mut client = Client::remote(&self.cluster.address, self.cluster.client_options()).await.unwrap();
        client.sql(&format!("{} {more}", self.script)).await.unwrap();
        client
    }

    /// A transfer also changes a key, so that rows cross the snapshot's position.
    async fn transfer(&self, random: &mut StdRng) {
        let mut statements = String::new();
        for _ in 0..20 {
            let [from, to] = [(); 2].map(|()| random.random_range(0..ACCOUNTS));
            statements += &format!(
                "BEGIN; UPDATE accounts SET balance = balance - 7, id = -1 - id WHERE id IN ({from}, -1 - {from});
                 UPDATE accounts SET balance = balance + 7 WHERE id IN ({to}, -1 - {to}); COMMIT;"
            );
        }
        // The server may be down.
        let _ = self.source.database.sql(&statements).await;
    }

    /// Waits for a commit. Once the copy has been whole, every commit must have the right total.
    async fn await_commit(&self, has_been_whole: &mut bool) {
        let right = format!("{},{}", ACCOUNTS + 1, (ACCOUNTS + 1) * BALANCE);
        let before = self.target.run(ROWS).await;
        let has_changed = async || {
            let found = self
                .target
                .run(&format!("SELECT COUNT(*), SUM(balance), MAX(id) >= {ACCOUNTS} FROM accounts"))
                .await;
            // The last account never moves, and ends the snapshot.
            if let Some(total) = found.strip_suffix(",t") {
                assert_eq!(total, right);
                *has_been_whole = true;
            }
            Ok(self.target.run(ROWS).await != before)
        };
        let waited = wait::until("a commit", has_changed).await;
        waited.unwrap_or_else(|error| panic!("{error:#}\n{}", self.cluster.logs()));
    }

    async fn inject_faults(&self, random: &mut StdRng) {
        let mut has_been_whole = false;
        for fault in 0..env::var("THALWEG_KILLS").map_or(KILLS, |kills| kills.parse().unwrap()) {
            self.await_commit(&mut has_been_whole).await;
            sleep(Duration::from_millis(random.random_range(0..300))).await;
            match fault % 3 {
                0 => {
                    for worker in 0..2 {
                        self.cluster.kill_worker(worker);
                        self.cluster.replace_worker(worker).await.unwrap();
                    }
                }
                1 => {
                    let database = &self.source.database;
                    block_in_place(|| database.kill().and_then(|()| database.restart())).unwrap();
                }
                _ => self.cluster.restart_job_manager().await.unwrap(),
            }
        }
        while !has_been_whole {
            self.await_commit(&mut has_been_whole).await;
        }
    }

    async fn await_equal(&self, on_source: &str, on_target: &str) {
        let expected = self.source.run(on_source).await;
        let waited = wait::until(on_target, async || Ok(self.target.run(on_target).await == expected)).await;
        waited.unwrap_or_else(|error| panic!("{error:#}\n{}", self.cluster.logs()));
    }
}

async fn run(kind: Kind) {
    let folder = tempfile::tempdir().unwrap();
    let drill = Drill::start(kind, folder.path()).await;
    let inserts = "INSERT INTO accounts_copy SELECT * FROM accounts;
                   INSERT INTO totals SELECT 1, COUNT(*), CAST(SUM(balance) AS BIGINT) FROM accounts;";
    let mut client = drill.client("").await;
    let first = submit(&mut client, &format!("EXECUTE STATEMENT SET BEGIN {inserts} END")).await;
    let is_done = AtomicBool::new(false);
    let transfers = async {
        let mut random = StdRng::seed_from_u64(random::seed());
        while !is_done.load(Relaxed) {
            drill.transfer(&mut random).await;
        }
    };
    let faults = async {
        drill.inject_faults(&mut StdRng::seed_from_u64(random::seed())).await;
        is_done.store(true, Relaxed);
    };
    tokio::join!(transfers, faults);
    drill.await_equal(ROWS, ROWS).await;
    let savepoint = text(&client.sql(&format!("STOP JOB '{first}' WITH SAVEPOINT")).await.unwrap());

    // Only the added table gets a snapshot, and its earlier changes are not emitted again.
    drill.source.run("UPDATE added SET balance = 1 WHERE id < 9; DELETE FROM accounts WHERE id > 1000").await;
    let restore = format!(
        "SET 'execution.state-recovery.path' = '{savepoint}';
         SET 'execution.checkpointing.externalized-checkpoint-retention' = 'RETAIN_ON_CANCELLATION'"
    );
    let edited = format!(
        "EXECUTE STATEMENT SET BEGIN INSERT INTO totals SELECT 2, COUNT(*), CAST(SUM(balance) AS BIGINT) FROM added;
         INSERT INTO added_copy SELECT * FROM added; {inserts} END"
    );
    let mut client = drill.client(&restore).await;
    let second = submit(&mut client, &edited).await;
    drill.await_equal(ROWS, ROWS).await;
    drill.await_equal(TOTAL, "SELECT n, total FROM totals WHERE k = 1").await;
    drill.await_equal(&TOTAL.replace("accounts", "added"), "SELECT n, total FROM totals WHERE k = 2").await;
    if kind == Kind::Postgres {
        // Changes of other tables must not make the slot hold the log back.
        let end =
            drill.source.run("CREATE TABLE other AS SELECT 1; SELECT pg_current_wal_insert_lsn()").await;
        let passed = format!("SELECT confirmed_flush_lsn >= '{end}' FROM pg_replication_slots");
        wait::until("the one slot to advance", async || Ok(drill.source.run(&passed).await == "t"))
            .await
            .unwrap();
        client.sql(&format!("STOP JOB '{second}'")).await.unwrap();
        let third = submit(&mut client, &edited).await;
        assert_contains(&format!("{:#}", client.wait(third).await.unwrap_err()), &["has moved past"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn of_postgres() {
    run(Kind::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn of_mysql() {
    run(Kind::MySql).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn of_mysql_without_gtids() {
    run(Kind::MySqlWithoutGtids).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn of_mariadb() {
    run(Kind::MariaDb).await;
}
