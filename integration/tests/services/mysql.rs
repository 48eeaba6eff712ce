//! Tests the `jdbc` connector against a real MySQL and a real MariaDB. Tables are prepared and checked with the
//! servers' own clients.

mod shared;
mod types;
mod filters;
mod sink;
mod mutation;
mod login;
mod site;
mod warnings;

use thalweg::Client;
use thalweg_integration::{
    deployment::Deployment,
    expect::{assert_contains, failure, text},
    jdbc::Database as _,
    mysql::{MySql, Product},
    wait::until,
};

const PRODUCTS: [Product; 2] = [Product::MySql, Product::MariaDb];

const STREAMING: &str = "SET 'execution.runtime-mode' = 'STREAMING';";

/// A Thalweg session beside a server.
struct Session<'a> {
    server: &'a MySql,
    client: Client,
}

impl<'a> Session<'a> {
    /// Runs `setup` in the server, and starts a session whose jobs are not restarted.
    async fn open(server: &'a MySql, setup: &str) -> Self {
        server.sql(setup).await.unwrap();
        let mut session = Self { server, client: Deployment::Embedded(2).client().await };
        session.run("SET 'restart-strategy.type' = 'none'; SET 'table.local-time-zone' = 'UTC'").await;
        session
    }

    /// Declares the server's table `name` as `t`. Without `columns`, they are inferred.
    async fn declare(&mut self, name: &str, columns: &str, parameters: &str) {
        self.declare_as("t", name, columns, parameters).await;
    }

    async fn declare_as(&mut self, alias: &str, name: &str, columns: &str, parameters: &str) {
        let columns = if columns.is_empty() { String::new() } else { format!("({columns})") };
        let options = options(self.server, name, parameters);
        self.run(&format!(
            "DROP TABLE IF EXISTS `{alias}`; CREATE TABLE `{alias}` {columns} WITH ({options})"
        ))
        .await;
    }

    async fn run(&mut self, script: &str) -> String {
        let rows = self.client.sql(script).await;
        text(&rows.unwrap_or_else(|error| panic!("{}: `{script:.400}`: {error:#}", self.server.product)))
    }

    /// Asserts that a script fails with an error that has all of `parts`.
    async fn fails(&mut self, script: &str, parts: &[&str]) {
        let error = failure(&mut self.client, script).await;
        assert_contains(&format!("{}: {error}", self.server.product), parts);
    }

    /// Asserts the rows of a query in Thalweg.
    async fn reads(&mut self, query: &str, expected: &str) {
        assert_eq!(self.run(query).await, expected, "{}: {query}", self.server.product);
    }

    /// Asserts the rows of a query in the server.
    async fn stores(&self, query: &str, expected: &str) {
        assert_eq!(self.server.sql(query).await.unwrap(), expected, "{}: {query}", self.server.product);
    }
}

/// Returns the options of a table. `parameters` are those of its URL.
fn options(server: &MySql, name: &str, parameters: &str) -> String {
    format!(
        "'connector' = 'jdbc', 'url' = '{}/shop?{parameters}', 'table-name' = '{name}', 'username' = 'alice',
         'password' = 'alice-secret'",
        server.base_url()
    )
}

/// Waits until a request that matches the `LIKE` pattern has run for `seconds`.
async fn wait_for_request(server: &MySql, pattern: &str, seconds: u32) {
    let running = format!("information_schema.PROCESSLIST WHERE INFO LIKE '{pattern}' AND TIME >= {seconds}");
    let count = format!("SELECT COUNT(*) FROM {running}");
    until(pattern, async || Ok(server.sql(&count).await? != "0")).await.unwrap();
}

/// Returns the server's query for the numbers `n` from 0 to 10^`digits` - 1.
fn numbers(digits: u32) -> String {
    let ten: Vec<String> = (0..10).map(|digit| format!("SELECT {digit} AS d")).collect();
    let terms: Vec<String> = (0..digits).map(|place| format!("p{place}.d * {}", 10u64.pow(place))).collect();
    let places: Vec<String> =
        (0..digits).map(|place| format!("({}) AS p{place}", ten.join(" UNION "))).collect();
    format!("SELECT {} AS n FROM {}", terms.join(" + "), places.join(", "))
}
