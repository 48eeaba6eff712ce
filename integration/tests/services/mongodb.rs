//! Tests the `mongodb` connector against a real MongoDB. Collections are prepared and checked without the
//! connector.

mod shared;
mod scan;
mod filters;
mod sink;
mod write_back;
mod logins;
mod interruptions;
pub mod kills;

use thalweg::Client;
use thalweg_integration::{deployment::Deployment, expect::text, mongodb::MongoDb};

const STREAMING: &str = "SET 'execution.runtime-mode' = 'STREAMING';";
const EXACTLY_ONCE: &str = ", 'sink.delivery-guarantee' = 'exactly-once'";

/// Returns the DDL of a table for the collection `name` on the shared server. Empty `columns` are inferred.
fn table(name: &str, columns: &str, more: &str) -> String {
    table_on(MongoDb::shared(), name, columns, more)
}

fn table_on(server: &MongoDb, name: &str, columns: &str, more: &str) -> String {
    let columns = if columns.is_empty() { String::new() } else { format!("({columns})") };
    format!("CREATE TABLE {name} {columns} WITH ({} {more});", server.options(name))
}

/// Returns the DDL of a table with the numbers 1 to `count`.
fn numbers(count: u32) -> String {
    format!(
        "CREATE TABLE numbers (n BIGINT, pt AS PROCTIME()) WITH ('connector' = 'datagen',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '{count}');"
    )
}

/// Returns an embedded session that has run `script`.
async fn session(script: &str) -> Client {
    let mut client = Deployment::Embedded(2).client().await;
    rows(&mut client, script).await;
    client
}

/// Runs a script that must succeed, and returns the rows of its last statement.
async fn rows(client: &mut Client, script: &str) -> String {
    text(&client.sql(script).await.unwrap_or_else(|error| panic!("{script:.600}: {error:#}")))
}
