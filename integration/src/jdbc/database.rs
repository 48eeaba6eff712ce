//! What the tests need from a database's harness, and the statements that they share.

use anyhow::{Result, ensure};
use async_trait::async_trait;
use thalweg::{Client, Execution};
use thalweg_graph::JobId;
use thalweg_sql::Session;

use crate::{expect::text, wait};

/// A running server with the database `shop`, and the user `alice` with the password `alice-secret`.
#[async_trait]
pub trait Database: Send + Sync {
    /// Returns the JDBC URL of the server, without a database.
    fn base_url(&self) -> String;

    /// Quotes an identifier.
    fn quote(&self, name: &str) -> String;

    /// Runs one statement in `shop`. Returns a line for each row, with commas between the values.
    async fn sql(&self, statement: &str) -> Result<String>;

    /// Lists the tables in `shop` whose names begin with `thalweg_`.
    async fn staging_tables(&self) -> Result<Vec<String>>;

    /// Counts the open transactions of other sessions.
    async fn open_transactions(&self) -> Result<u64>;

    /// Stops the server at once, which breaks open connections.
    fn kill(&self) -> Result<()>;

    /// Starts the server again with its port and data, and waits until it accepts connections.
    fn restart(&self) -> Result<()>;
}

pub(super) const EXACTLY_ONCE: &str = ", 'sink.delivery-guarantee' = 'exactly-once'";

pub(super) const LOGIN: &str = "'username' = 'alice', 'password' = 'alice-secret'";

impl dyn Database + '_ {
    /// Runs a statement that must succeed.
    pub(super) async fn run(&self, statement: &str) -> String {
        self.sql(statement).await.unwrap_or_else(|error| panic!("{statement}: {error:#}"))
    }

    /// Returns the DDL that declares `name` for the table `stored`. Empty `columns` are inferred.
    pub(super) fn declare(&self, name: &str, columns: &str, stored: &str, more: &str) -> String {
        let columns = if columns.is_empty() { String::new() } else { format!("({columns})") };
        format!(
            "CREATE TABLE {name} {columns} WITH ('connector' = 'jdbc', 'url' = '{}/shop', 'table-name' = '{}',
               {LOGIN} {more});",
            self.base_url(),
            stored.replace('\'', "''")
        )
    }

    /// Returns the staging tables of one job. Other tests share the server.
    pub(super) async fn staging_tables_of(&self, job: JobId) -> Result<Vec<String>> {
        let mut tables = self.staging_tables().await?;
        tables.retain(|table| table.contains(&job.to_string()));
        Ok(tables)
    }

    /// Waits until the job has no staging table left.
    pub(super) async fn wait_until_clean(&self, job: JobId) {
        let is_clean = async || {
            let left = self.staging_tables_of(job).await?;
            ensure!(left.is_empty(), "{left:?} are left");
            Ok(true)
        };
        wait::until("the staging tables to be dropped", is_clean).await.unwrap();
    }
}

/// Returns the DDL of the table `numbers`, whose column `n` counts from 1.
pub(super) fn numbers(count: u64, more: &str) -> String {
    format!(
        "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'number-of-rows' = '{count}',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '{count}' {more});"
    )
}

/// Runs a script that must succeed, and returns the rows of its last statement.
pub(super) async fn rows(client: &mut Client, script: &str) -> String {
    text(&client.sql(script).await.unwrap_or_else(|error| panic!("{script}: {error:#}")))
}

/// Starts the job of a statement.
pub(super) async fn submit(client: &mut Client, statement: &str) -> JobId {
    match client.execute(&Session::parse(statement).unwrap()[0]).await.unwrap() {
        Execution::Job { job, .. } => job,
        _ => panic!("`{statement}` started no job"),
    }
}

/// Runs a script that must succeed, and returns what the command prints besides rows.
pub async fn warnings(script: &str) -> String {
    let mut command = tokio::process::Command::from(crate::binary::binary().command());
    let output = command.args(["sql", "-e", script]).kill_on_drop(true).output().await.unwrap();
    let messages = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{messages}");
    messages
}
