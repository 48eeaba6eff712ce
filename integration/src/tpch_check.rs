//! Runs a TPC-H query and compares its result with the expected answer.

use anyhow::{Context as _, Result};
use arrow::array::RecordBatch;
use thalweg::Client;

use crate::{
    comparison::{Rows, compare},
    deployment::Deployment,
    tpch::{self, QUERIES, Scale, create_tables},
};

/// Runs query `number` and checks its result. The client must have declared the tables already.
pub async fn check(client: &mut Client, number: u32, scale: Scale) -> Result<()> {
    let query = tpch::query(number, scale)?;
    let batches = client.sql(&query).await?;
    check_rows(&batches, number, scale)
}

/// Checks the result of query `number` against the reference answer for `scale`.
pub fn check_rows(batches: &[RecordBatch], number: u32, scale: Scale) -> Result<()> {
    let first = batches.first().context("the result has no batch")?;
    let actual = Rows::from_batches(&first.schema(), batches)?;
    compare(&actual, &tpch::answer(number, scale)?, &tpch::order_by(&tpch::query(number, scale)?))
}

/// Asserts that all queries give the reference answers on the tables in `folder`.
pub async fn assert_all(deployment: Deployment, folder: &str, scale: Scale) {
    let mut client = deployment.client().await;
    client.sql(&create_tables(folder).join(";\n")).await.unwrap();
    let mut failures = Vec::new();
    for number in QUERIES {
        if let Err(error) = check(&mut client, number, scale).await {
            failures.push(format!("q{number}: {error:#}"));
        }
    }
    assert!(failures.is_empty(), "{deployment}, {folder}:\n{}", failures.join("\n"));
}
