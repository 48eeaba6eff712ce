//! Tests the connector `hbase-2.2` against a real HBase. Those with Kerberos are in `kerberos::hbase`.

mod cells;
mod conformance;
mod copies;
mod errors;
mod faults;
mod scanner;

use thalweg::Client;
use thalweg_integration::{deployment::Deployment, expect::text, hbase::HBase};

const STREAMING: &str = "SET 'execution.runtime-mode' = 'STREAMING';";

/// Declares the HBase table `name` under the same name. `more` starts with a comma.
fn table(hbase: &HBase, name: &str, columns: &str, more: &str) -> String {
    format!("CREATE TABLE {name} ({columns}) WITH ({} {more});", hbase.options(name))
}

/// Declares the table `numbers`, whose column `n` counts from 1.
fn numbers(count: u32, more: &str) -> String {
    format!(
        "CREATE TABLE numbers (n INT, pt AS PROCTIME()) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence',
           'fields.n.start' = '1', 'fields.n.end' = '{count}' {more});"
    )
}

/// Returns an embedded client that has run `script`.
async fn session(script: &str) -> Client {
    let mut client = Deployment::Embedded(2).client().await;
    rows(&mut client, script).await;
    client
}

async fn rows(client: &mut Client, script: &str) -> String {
    text(&client.sql(script).await.unwrap_or_else(|error| panic!("{script}: {error:#}")))
}
