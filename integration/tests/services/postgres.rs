//! Tests the `jdbc` connector against a real PostgreSQL. Tables are prepared and checked without the
//! connector.

mod scan;
mod sink;
mod constraints;
mod lease;
mod mutation;
mod failover;
mod lookup;
mod restarted;
mod errors;
mod catalog;
mod values;
mod pool;
mod timeout;
mod shared;

use thalweg_integration::postgres::Postgres;

/// Returns the DDL of a `jdbc` table that maps to the table `name` on the shared server.
fn table(name: &str, columns: &str, more: &str) -> String {
    table_on(Postgres::shared(), name, columns, more)
}

fn table_on(postgres: &Postgres, name: &str, columns: &str, more: &str) -> String {
    let server = &postgres.server;
    format!(
        "CREATE TABLE {name} ({columns}) WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://{server}/shop', 'table-name' = '{name}',
           'username' = 'alice', 'password' = 'alice-secret' {more});"
    )
}

/// Returns the DDL of a table with the numbers 1 to `count`. `more` adds options, such as a rate limit.
fn numbers(count: u32, more: &str) -> String {
    format!(
        "CREATE TABLE numbers (n BIGINT, pt AS PROCTIME()) WITH ('connector' = 'datagen', 'number-of-rows' = '{count}',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '{count}' {more});"
    )
}

const STREAMING: &str = "SET 'execution.runtime-mode' = 'STREAMING';";

/// Opens a session on the shared server, for a test that holds a lock or a transaction.
async fn connect() -> tokio_postgres::Client {
    let url = format!("postgresql://alice:alice-secret@{}/shop", Postgres::shared().server);
    let (client, connection) = tokio_postgres::connect(&url, tokio_postgres::NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}
