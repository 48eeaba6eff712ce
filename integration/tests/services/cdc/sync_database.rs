//! One statement keeps all tables of a pattern up to date, while tables and columns are added.

use std::path::Path;

use thalweg::Client;
use thalweg_graph::{JobId, Options};
use thalweg_integration::{
    binary::binary,
    expect::{assert_contains, failure, text},
    processes::{Cluster, ClusterConfig},
    wait::{self, TIMEOUT},
};
use tokio::time::timeout;

use super::{Kind, LOGIN, Server, submit};

/// A source, and the catalog `copies` with the database `shop`.
struct Replication<'a> {
    source: &'a Server,
    /// The tables' names start with it.
    prefix: &'a str,
    script: String,
    reader: Client,
}

fn lake(folder: &Path) -> String {
    format!("'type' = 'iceberg', 'catalog-type' = 'hadoop', 'warehouse' = 'file://{}/lake'", folder.display())
}

fn database(server: &Server) -> String {
    format!(
        "'type' = 'jdbc', 'base-url' = '{}', 'default-database' = 'shop', {LOGIN}",
        server.database.base_url()
    )
}

impl<'a> Replication<'a> {
    async fn new(source: &'a Server, prefix: &'a str, catalog: &str, folder: &Path) -> Self {
        source
            .create(&format!("{prefix}_a"), "id int PRIMARY KEY, n int, price decimal(6,2), v varchar(9)")
            .await;
        let rows = Vec::from_iter((0..200).map(|id| format!("({id}, {id}, 1.5, 'v{id}')")));
        source.run(&format!("INSERT INTO {prefix}_a VALUES {}", rows.join(", "))).await;
        let catalogs = format!(
            "CREATE CATALOG copies WITH ({catalog}); CREATE CATALOG own WITH ({});",
            database(source)
        );
        let mut reader = Client::embedded(Options::default()).await.unwrap();
        reader.sql(&catalogs).await.unwrap();
        let script = format!(
            "SET 'execution.checkpointing.interval' = '300 ms'; SET 'execution.checkpointing.dir' = 'file://{}/c';
             {catalogs} {}",
            folder.display(),
            source.captured("t", "", &format!("{prefix}_.*"), ", 'scan.incremental.snapshot.chunk.size' = '7'")
        );
        Self { source, prefix, script, reader }
    }

    async fn start(&self, client: &mut Client, more: &str) -> JobId {
        client.sql(&format!("{} {more}", self.script)).await.unwrap();
        submit(client, "CALL system.sync_database('t', 'copies.shop')").await
    }

    /// `$` stands for the prefix.
    async fn change(&self, statements: &str) {
        self.source.run(&statements.replace('$', self.prefix)).await;
    }

    async fn await_equal(&mut self, table: &str, client: &Client, job: JobId) {
        let query =
            |catalog: &str| format!("SELECT * FROM {catalog}.shop.{}_{table} ORDER BY id", self.prefix);
        let expected = text(&self.reader.sql(&query("own")).await.unwrap());
        let mut found = String::new();
        let is_equal = async || {
            found = self
                .reader
                .sql(&query("copies"))
                .await
                .map_or_else(|error| error.to_string(), |rows| text(&rows));
            Ok(found == expected)
        };
        let waited = tokio::select! {
            waited = wait::until("equal rows", is_equal) => waited,
            ended = client.wait(job) => panic!("{:?}: the job has ended: {ended:?}", self.source.kind),
        };
        assert!(waited.is_ok(), "{:?}: {found}\ninstead of\n{expected}", self.source.kind);
    }

    /// Adds columns and a table, and widens types, also while rows change.
    async fn evolve(&mut self, client: &Client, job: JobId) {
        self.await_equal("a", client, job).await;
        self.change(
            "ALTER TABLE $_a ADD status int DEFAULT 5 NOT NULL; ALTER TABLE $_a ALTER status DROP DEFAULT",
        )
        .await;
        for round in 0..15 {
            self.change(&format!(
                "UPDATE $_a SET n = n + 1 WHERE id % 9 = {}; DELETE FROM $_a WHERE id = {};
                 UPDATE $_a SET id = -id, status = 6 WHERE id = {}",
                round % 9,
                round * 13,
                199 - round
            ))
            .await;
            if round == 7 {
                self.change("ALTER TABLE $_a ADD note varchar(9) DEFAULT 'none'").await;
            }
        }
        self.await_equal("a", client, job).await;
        self.change(match self.source.kind {
            Kind::Postgres => {
                "ALTER TABLE $_a ALTER id TYPE bigint, ALTER price TYPE decimal(12,2), ALTER v TYPE text"
            }
            _ => "ALTER TABLE $_a MODIFY id bigint, MODIFY price decimal(12,2), MODIFY v text",
        })
        .await;
        self.change("UPDATE $_a SET id = id + 5000000000, price = 1234567890.25 WHERE id < 20").await;
        self.source.create(&format!("{}_b", self.prefix), "id int PRIMARY KEY, born date").await;
        self.change("INSERT INTO $_b VALUES (1, '2026-01-31')").await;
        self.await_equal("b", client, job).await;
        self.await_equal("a", client, job).await;
    }
}

async fn failure_of(client: &Client, job: JobId) -> String {
    format!("{:#}", timeout(TIMEOUT, client.wait(job)).await.expect("the job goes on").unwrap_err())
}

#[tokio::test(flavor = "multi_thread")]
async fn iceberg_follows_added_tables_and_columns_and_wider_types() {
    for source in [Kind::MySql, Kind::MariaDb, Kind::Postgres].map(Server::shared) {
        let folder = tempfile::tempdir().unwrap();
        let mut replication = Replication::new(source, "lake", &lake(folder.path()), folder.path()).await;
        let mut client = Client::embedded(Options::default()).await.unwrap();
        let job = replication.start(&mut client, "").await;
        replication.evolve(&client, job).await;
        client.jobs().cancel(job).await.unwrap();
        assert_contains(&failure_of(&client, job).await, &["cancel"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn another_database_follows_on_a_cluster_and_goes_on_after_a_renamed_column() {
    for (from, to) in [(Kind::MySql, Kind::Postgres), (Kind::Postgres, Kind::MySql)] {
        let folder = tempfile::tempdir().unwrap();
        let target = Server::start(to);
        let mut replication =
            Replication::new(Server::shared(from), "db", &database(&target), folder.path()).await;
        let mut config = ClusterConfig::new(binary(), 1, 2);
        config.members = 1;
        let cluster = Cluster::start(config).await.unwrap();
        let connect = async || Client::remote(&cluster.address, cluster.client_options()).await.unwrap();
        let mut client = connect().await;
        let job = replication.start(&mut client, "").await;
        replication.await_equal("a", &client, job).await;
        cluster.restart_job_manager().await.unwrap();
        replication.evolve(&client, job).await;
        let mut log = None;
        let has_finding = async || {
            log = client
                .jobs()
                .why(job)
                .await?
                .findings
                .into_iter()
                .find(|finding| finding.code == "change-log");
            Ok(log.is_some())
        };
        wait::until("the finding of the log", has_finding).await.unwrap();
        let log = log.unwrap();
        assert_eq!(log.cause.contains("slot holds"), from == Kind::Postgres, "{}", log.cause);

        let rename = "ALTER TABLE db_a RENAME COLUMN n TO amount";
        replication.change(&format!("{rename}; UPDATE db_a SET amount = 0 WHERE id < 50")).await;
        let error = failure_of(&client, job).await;
        assert_contains(&error, &["copies.shop.db_a", "column `n`", "drop or rename it there too"]);
        assert_eq!(target.run("SELECT COUNT(*) FROM db_a WHERE n IS NULL").await, "0");
        target.run(rename).await;
        let checkpoint = error.split("run -s ").nth(1).and_then(|rest| rest.split(' ').next()).expect(&error);
        let mut client = connect().await;
        let job = replication
            .start(&mut client, &format!("SET 'execution.state-recovery.path' = '{checkpoint}'"))
            .await;
        replication.await_equal("a", &client, job).await;
        client.jobs().cancel(job).await.unwrap();
        failure_of(&client, job).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_holds_keys_and_types_that_its_database_treats_otherwise() {
    let spaced = ("id text PRIMARY KEY", "('a'), ('a '), ('A')");
    for (from, to, prefix, (columns, rows)) in [
        (Kind::Postgres, Kind::MySql, "spaced", spaced),
        (Kind::Postgres, Kind::MariaDb, "padded", spaced),
        (Kind::MySql, Kind::Postgres, "tiny", ("id tinyint PRIMARY KEY", "(-128), (127)")),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let target = Server::start(to);
        let mut replication =
            Replication::new(Server::shared(from), prefix, &database(&target), folder.path()).await;
        replication.source.create(&format!("{prefix}_b"), columns).await;
        replication.change(&format!("INSERT INTO $_b VALUES {rows}")).await;
        let mut client = Client::embedded(Options::default()).await.unwrap();
        let job = replication.start(&mut client, "").await;
        replication.await_equal("b", &client, job).await;
        client.jobs().cancel(job).await.unwrap();
        failure_of(&client, job).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn any_other_change_stops_the_job() {
    let source = Server::shared(Kind::MySql);
    for (prefix, change, expected) in [
        ("retyped", "ALTER TABLE $_a MODIFY n varchar(9)", "is INT, and that of its source STRING"),
        ("rekeyed", "ALTER TABLE $_a DROP PRIMARY KEY, ADD PRIMARY KEY (id, n)", "has the primary key (id)"),
        ("scaled", "ALTER TABLE $_a MODIFY price decimal(9,4)", "Iceberg cannot widen column `price`"),
        ("rounded", "ALTER TABLE $_a MODIFY price decimal(4,0)", "`ALTER TABLE` has converted"),
        ("cleared", "TRUNCATE $_a", "Drop the copies"),
        ("unkeyed", "CREATE TABLE $_log (line text)", "no primary key"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let mut replication = Replication::new(source, prefix, &lake(folder.path()), folder.path()).await;
        let mut client = Client::embedded(Options::default()).await.unwrap();
        let job = replication.start(&mut client, "").await;
        replication.await_equal("a", &client, job).await;
        replication.change(change).await;
        assert_contains(&failure_of(&client, job).await, &[expected, "To go on from where the job stopped"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_target_that_cannot_follow_is_refused() {
    for source in [Kind::MySql, Kind::Postgres].map(Server::shared) {
        let folder = tempfile::tempdir().unwrap();
        let replication = Replication::new(source, "itself", &database(source), folder.path()).await;
        let mut client = Client::embedded(Options::default()).await.unwrap();
        client.sql(&replication.script).await.unwrap();
        for (arguments, expected) in [
            ("'t', 'copies.shop'", "is its own source"),
            ("'t', 'default_catalog.default_database'", "cannot be a target"),
            ("'t'", "lacks its argument `target`"),
        ] {
            let error = failure(&mut client, &format!("CALL system.sync_database({arguments})")).await;
            assert_contains(&error, &[expected]);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wider_type_with_other_values_stops_the_job() {
    let source = Server::shared(Kind::Postgres);
    for (prefix, change) in [
        ("shifted", "ALTER n TYPE bigint USING CASE WHEN id = 77 THEN 0 ELSE n END"),
        ("repriced", "ALTER price TYPE decimal(12,2) USING price + 0.01"),
        ("replaced", "ALTER id TYPE bigint, ALTER v TYPE text USING replace(v, '199', '991')"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let mut replication = Replication::new(source, prefix, &lake(folder.path()), folder.path()).await;
        let mut client = Client::embedded(Options::default()).await.unwrap();
        let job = replication.start(&mut client, "").await;
        replication.await_equal("a", &client, job).await;
        replication.change(&format!("ALTER TABLE $_a {change}")).await;
        assert_contains(&failure_of(&client, job).await, &["`ALTER TABLE` has converted"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_comes_back_is_not_added_to_its_old_copy() {
    let folder = tempfile::tempdir().unwrap();
    let target = Server::start(Kind::Postgres);
    let mut replication =
        Replication::new(Server::shared(Kind::MySql), "back", &database(&target), folder.path()).await;
    let create = |id: u32| format!("CREATE TABLE $_b (PRIMARY KEY (id)) SELECT {id} AS id");
    let restoring = |error: &str| {
        let checkpoint = error.split("run -s ").nth(1).and_then(|rest| rest.split(' ').next()).expect(error);
        format!("SET 'execution.state-recovery.path' = '{checkpoint}'")
    };
    let client = async || Client::embedded(Options::default()).await.unwrap();
    replication.change(&create(1)).await;
    let mut first = client().await;
    let job = replication.start(&mut first, "").await;
    replication.await_equal("b", &first, job).await;
    replication.change("DROP TABLE $_b; DELETE FROM $_a WHERE id = 1").await;
    let error = failure_of(&first, job).await;

    let mut second = client().await;
    let job = replication.start(&mut second, &restoring(&error)).await;
    replication.await_equal("a", &second, job).await;
    replication.change(&create(2)).await;
    let error = failure_of(&second, job).await;
    assert_contains(&error, &["back_b", "drop that copy"]);

    target.run("DROP TABLE back_b").await;
    replication.script = replication.script.replace("'hostname'", "'on-data-loss' = 'warn', 'hostname'");
    let mut third = client().await;
    let job = replication.start(&mut third, &restoring(&error)).await;
    replication.await_equal("b", &third, job).await;
    third.jobs().cancel(job).await.unwrap();
    failure_of(&third, job).await;
}
