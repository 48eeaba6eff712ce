//! Tests `mysql-cdc` and `postgres-cdc` against real servers. Changes are made with the servers' own clients, and
//! a changelog must add up to what the `jdbc` connector selects.

mod values;
mod tables;
mod errors;
mod unlogged;
mod drill;
mod failover;
mod sync_database;
mod operations;
mod conformance;

use std::{collections::BTreeMap, process::Stdio, sync::OnceLock};

use thalweg::{Client, Execution};
use thalweg_graph::JobId;
use thalweg_integration::{
    binary::binary,
    expect::assert_contains,
    jdbc::Database,
    mysql::{MySql, Product},
    postgres::Postgres,
    wait::TIMEOUT,
};
use thalweg_sql::Session;
use tokio::{
    io::{AsyncBufReadExt as _, BufReader, Lines},
    process::{Child, ChildStdout, Command},
    time::timeout,
};

const LOGIN: &str = "'username' = 'alice', 'password' = 'alice-secret'";

const SETTINGS: &str = "SET 'restart-strategy.type' = 'none'; SET 'table.local-time-zone' = 'UTC';";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Postgres,
    MySql,
    MySqlWithoutGtids,
    MariaDb,
}

const KINDS: [Kind; 4] = [Kind::Postgres, Kind::MySql, Kind::MySqlWithoutGtids, Kind::MariaDb];

/// A server whose log can be read.
struct Server {
    kind: Kind,
    database: Box<dyn Database>,
}

impl Server {
    fn shared(kind: Kind) -> &'static Self {
        static SHARED: [OnceLock<Server>; 4] = [const { OnceLock::new() }; 4];
        SHARED[kind as usize].get_or_init(|| Self::start(kind))
    }

    fn start(kind: Kind) -> Self {
        let database: Box<dyn Database> = match kind {
            Kind::Postgres => {
                Box::new(Postgres::start_with(&["wal_level=logical", "timezone=Europe/Berlin"]).unwrap())
            }
            Kind::MySql => {
                Box::new(MySql::start(Product::MySql, &["binlog-transaction-compression=ON"]).unwrap())
            }
            Kind::MySqlWithoutGtids => Box::new(
                MySql::start(Product::MySql, &["gtid-mode=OFF", "enforce-gtid-consistency=OFF"]).unwrap(),
            ),
            Kind::MariaDb => Box::new(MySql::start(Product::MariaDb, &["binlog-format=ROW"]).unwrap()),
        };
        Self { kind, database }
    }

    async fn run(&self, statements: &str) -> String {
        self.database
            .sql(statements)
            .await
            .unwrap_or_else(|error| panic!("{:?}: {statements}: {error:#}", self.kind))
    }

    /// Creates a table whose old rows are logged.
    async fn create(&self, table: &str, columns: &str) {
        self.run(&format!("CREATE TABLE {table} ({columns})")).await;
        if self.kind == Kind::Postgres {
            self.run(&format!("ALTER TABLE {table} REPLICA IDENTITY FULL")).await;
        }
    }

    /// Returns the options that read the changes of `stored`.
    fn options(&self, stored: &str) -> String {
        let url = self.database.base_url();
        let (host, port) = url.rsplit_once('/').unwrap().1.split_once(':').unwrap();
        let connector = if self.kind == Kind::Postgres { "postgres-cdc" } else { "mysql-cdc" };
        format!(
            "'connector' = '{connector}', 'hostname' = '{host}', 'port' = '{port}', 'database-name' = 'shop',
             'table-name' = '{stored}', {LOGIN}"
        )
    }

    /// Returns the DDL of the table `name` with the changes of `stored`. Empty `columns` are inferred.
    fn captured(&self, name: &str, columns: &str, stored: &str, more: &str) -> String {
        format!("CREATE TABLE {name} {} WITH ({} {more});", parenthesised(columns), self.options(stored))
    }

    fn scanned(&self, name: &str, columns: &str, stored: &str, more: &str) -> String {
        let zero_dates =
            if self.kind == Kind::Postgres { "" } else { "?zeroDateTimeBehavior=CONVERT_TO_NULL" };
        format!(
            "CREATE TABLE {name} {} WITH ('connector' = 'jdbc', 'url' = '{}/shop{zero_dates}',
               'table-name' = '{stored}', {LOGIN} {more});",
            parenthesised(columns),
            self.database.base_url()
        )
    }

    /// Starts a query of all changes of a table.
    fn changes(&self, columns: &str, stored: &str, more: &str) -> Changelog {
        Changelog::start(&(self.captured("t", columns, stored, more) + "SELECT * FROM t"))
    }

    /// Waits until the changelog adds up to the table's rows.
    async fn assert_adds_up(&self, changelog: &mut Changelog, columns: &str, stored: &str) {
        let script = self.scanned("t", columns, stored, "") + "SELECT * FROM t";
        let output = command(&script).output().await.unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        changelog.becomes(&Vec::from_iter(String::from_utf8(output.stdout).unwrap().lines())).await;
    }
}

async fn submit(client: &mut Client, statement: &str) -> JobId {
    match client.execute(&Session::parse(statement).unwrap()[0]).await.unwrap() {
        Execution::Job { job, .. } => job,
        _ => panic!("`{statement}` started no job"),
    }
}

fn parenthesised(columns: &str) -> String {
    if columns.is_empty() { String::new() } else { format!("({columns})") }
}

fn command(script: &str) -> Command {
    let mut command = Command::from(binary().command());
    command.args(["sql", "--output", "json", "-e", &format!("{SETTINGS} {script}")]).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// The sum of the changes that a running query has printed.
struct Changelog {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
    /// How often each row is there, as JSON.
    rows: BTreeMap<String, u32>,
}

impl Changelog {
    fn start(script: &str) -> Self {
        let mut process = command(script).spawn().unwrap();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines();
        Self { process, lines, rows: BTreeMap::new() }
    }

    /// Adds the next change. Returns `false` if the query has ended.
    async fn read(&mut self) -> bool {
        let Some(line) = self.lines.next_line().await.unwrap() else { return false };
        let (kind, columns) = line.split_once(',').unwrap();
        let row = format!("{{{columns}");
        if kind.contains('+') {
            *self.rows.entry(row).or_default() += 1;
        } else {
            let count = self.rows.remove(&row);
            let count = count.unwrap_or_else(|| panic!("{line} retracts none of {:#?}", self.rows));
            self.rows.extend((count > 1).then_some((row, count - 1)));
        }
        true
    }

    async fn becomes(&mut self, rows: &[&str]) {
        let mut expected = BTreeMap::new();
        rows.iter().for_each(|row| *expected.entry((*row).to_owned()).or_default() += 1);
        let reading = async { while self.rows != expected && self.read().await {} };
        let _ = timeout(TIMEOUT, reading).await;
        if self.rows != expected {
            let _ = self.process.start_kill();
            let surplus = Vec::from_iter(
                self.rows.iter().filter(|(row, count)| expected.get(*row) != Some(count)).take(9),
            );
            let missing = Vec::from_iter(expected.keys().filter(|row| !self.rows.contains_key(*row)).take(9));
            panic!("{surplus:#?} instead of {missing:#?}\n{}", messages(&mut self.process).await);
        }
    }

    /// Makes changes while the query is stopped, so that it sees the catalog only after all of them.
    async fn miss(&self, server: &Server, changes: &[&str]) {
        let reader = self.process.id().unwrap().to_string();
        let signal = |name: &str| {
            assert!(std::process::Command::new("kill").args([name, &reader]).status().unwrap().success());
        };
        signal("-STOP");
        for change in changes {
            server.run(change).await;
        }
        signal("-CONT");
    }

    async fn fails_with(mut self, parts: &[&str]) {
        timeout(TIMEOUT, async { while self.read().await {} }).await.expect("the query goes on");
        assert!(!self.process.wait().await.unwrap().success());
        assert_contains(&messages(&mut self.process).await, parts);
    }
}

async fn messages(process: &mut Child) -> String {
    let mut bytes = Vec::new();
    tokio::io::copy(process.stderr.as_mut().unwrap(), &mut bytes).await.unwrap();
    String::from_utf8_lossy(&bytes).into_owned()
}
