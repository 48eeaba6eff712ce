//! Runs the Nexmark queries in batch and streaming mode, and checks them against DuckDB's answers
//! (`nexmark/answers.py`).

use std::{collections::BTreeMap, fs};

use arrow::array::RecordBatch;
use serde::Deserialize;
use tempfile::TempDir;
use thalweg::output::cell::Column;
use thalweg_graph::Options;
use thalweg_integration::{
    checkout,
    deployment::{Deployment, Exchange},
    expect::{assert_contains, text, unwrapped},
    nexmark::{Events, queries},
};
use thalweg_plan::functions::zone::Zone;

/// These queries depend on processing time, so the test only checks that they return rows.
const PROCESSING_TIME_QUERIES: [&str; 1] = ["q12"];

#[derive(Debug, PartialEq, Eq, Deserialize)]
struct Answer {
    rows: usize,
    crc32: u32,
}

fn answers() -> BTreeMap<String, Answer> {
    let path = checkout::integration("nexmark/answers.json");
    serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

/// Describes 100 seconds of events around 08:00. Timestamps are unique, and with this seed an auction's ten
/// highest bids have no ties, so all results are deterministic.
fn events(folder: &TempDir) -> Events {
    Events {
        count: 10_000,
        rate: 100,
        options: &[("base-time", "2015-07-15 07:59:00"), ("seed", "3")],
        folder: folder.path().to_owned(),
    }
}

/// Computes the row count and a checksum that does not depend on row order.
fn answer(batches: &[RecordBatch]) -> Answer {
    let mut rows = Vec::new();
    for batch in batches {
        let columns: Vec<_> =
            batch.columns().iter().map(|column| Column::new(column.as_ref(), Zone::UTC).unwrap()).collect();
        for row in 0..batch.num_rows() {
            let mut text = String::new();
            for (position, column) in columns.iter().enumerate() {
                if position > 0 {
                    text.push('|');
                }
                column.append(row, "NULL", &mut text);
            }
            rows.push(text + "\n");
        }
    }
    rows.sort();
    Answer { rows: rows.len(), crc32: crc32fast::hash(rows.concat().as_bytes()) }
}

async fn run(deployment: Deployment, mode: &str, events: &Events, name: &str) -> Result<Answer, String> {
    let options: Options = [("execution.runtime-mode", mode)].into_iter().collect();
    let mut client = deployment.client_with(options).await;
    client.sql(&events.tables().unwrap()).await.unwrap();
    let (before, query) = events.query(name).unwrap();
    let ran = async {
        client.sql(&before).await?;
        client.sql(&query).await
    };
    ran.await.map(|batches| answer(&batches)).map_err(|error| format!("{error:#}"))
}

async fn check(deployment: Deployment, mode: &str) {
    let folder = TempDir::new().unwrap();
    let (events, answers) = (events(&folder), answers());
    events.write_side_table().unwrap();
    let mut failures = Vec::new();
    for query in queries() {
        match run(deployment, mode, &events, &query).await {
            Err(error) => failures.push(format!("{query}: {error}")),
            Ok(found) if PROCESSING_TIME_QUERIES.contains(&query.as_str()) => {
                if found.rows == 0 {
                    failures.push(format!("{query} gave no rows"));
                }
            }
            Ok(found) => {
                let expected = &answers[&query];
                if found != *expected {
                    failures.push(format!("{query}: {found:?} instead of {expected:?}"));
                }
            }
        }
    }
    assert!(failures.is_empty(), "{deployment}, {mode}:\n{}", failures.join("\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_embedded() {
    check(Deployment::Embedded(1), "BATCH").await;
    check(Deployment::Embedded(4), "BATCH").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_on_processes() {
    check(Deployment::Cluster(4, Exchange::Pipelined), "BATCH").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_embedded() {
    check(Deployment::Embedded(1), "STREAMING").await;
    check(Deployment::Embedded(4), "STREAMING").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_on_processes() {
    check(Deployment::Cluster(4, Exchange::Pipelined), "STREAMING").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unbounded_table_is_rejected_in_batch_mode() {
    let folder = TempDir::new().unwrap();
    let events = Events { count: 0, ..events(&folder) };
    let error = run(Deployment::Embedded(1), "BATCH", &events, "q0").await.unwrap_err();
    assert!(
        error.contains("table `default_catalog.default_database.events` is unbounded")
            && error.contains("`execution.runtime-mode` is `BATCH`"),
        "{error}"
    );
}

/// Returns the `EXPLAIN` output for a query.
async fn explain(mode: &str, sql: &str) -> String {
    let folder = TempDir::new().unwrap();
    let options: Options = [("execution.runtime-mode", mode)].into_iter().collect();
    let mut client = Deployment::Embedded(2).client_with(options).await;
    client.sql(&events(&folder).tables().unwrap()).await.unwrap();
    unwrapped(&text(&client.sql(&format!("EXPLAIN {sql}")).await.unwrap()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_fields_that_a_query_reads_are_generated() {
    // The watermark needs the time of every event.
    let with_times = "event_type, person(dateTime), auction(dateTime), bid(auction, dateTime, price)";
    for (mode, columns) in [("BATCH", "bid(auction, price)"), ("STREAMING", with_times)] {
        let text = explain(mode, "SELECT auction, price FROM bid WHERE price > 7").await;
        assert!(text.contains(&format!("columns=[{columns}]")), "{mode}: {text}");
    }
    let whole = explain("BATCH", "SELECT bid, person.id FROM events").await;
    assert!(whole.contains("columns=[person(id), bid]"), "{whole}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_join_keeps_only_the_columns_that_are_used() {
    let folder = TempDir::new().unwrap();
    let (_, query) = events(&folder).query("q4").unwrap();
    let text = explain("STREAMING", &query).await;
    for kept in ["(category, dateTime, expires, id)", "(auction, dateTime, price)"] {
        assert!(text.contains(kept), "{text}");
    }
    let into_the_join = [
        "get_field(auction@0, id) as id, dateTime@1 as dateTime, get_field(auction@0, expires) as expires, get_field(auction@0, category) as category]",
        "expr=[get_field(bid@0, auction) as auction, get_field(bid@0, price) as price, dateTime@1 as dateTime]",
    ];
    for columns in into_the_join {
        assert!(text.contains(columns), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_aggregation_reads_only_the_fields_that_it_names() {
    let script = "CREATE TABLE events (bid ROW<auction BIGINT, price BIGINT, url STRING>)
        WITH ('connector' = 'nexmark', 'events.num' = '100');
        EXPLAIN SELECT SUM(e.bid.price) FROM events AS e GROUP BY e.bid.auction";
    let plan = text(&Deployment::Embedded(1).client().await.sql(script).await.unwrap());
    assert_contains(&unwrapped(&plan), &["bid(auction, price)"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_filter_stays_directly_above_a_scan_whose_rows_are_pruned() {
    let script = "CREATE TABLE events (bid ROW<auction BIGINT, price BIGINT, url STRING>)
        WITH ('connector' = 'nexmark', 'events.num' = '100');
        EXPLAIN SELECT e.bid.price FROM events AS e WHERE e.bid.auction > 7";
    let plan = text(&Deployment::Embedded(1).client().await.sql(script).await.unwrap());
    let (_, below_filter) = plan.rsplit_once("Filter:").unwrap();
    assert!(!below_filter.contains("Project:"), "{plan}");
}
