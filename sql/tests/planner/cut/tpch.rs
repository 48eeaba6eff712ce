//! Checks the fragmented plans of all 22 TPC-H queries at parallelism 1, 2 and 4.

use std::fs;

use super::fixture::Tables;

/// The fraction parameter of query 11: 0.0001 divided by the scale factor.
const Q11_FRACTION: &str = "0.01";

#[tokio::test]
async fn all_queries_return_the_same_rows_when_split_into_fragments() {
    let tables = Tables::generate();
    for number in 1..=22 {
        tables.check(&query(number)).await;
    }
}

fn query(number: u32) -> String {
    let path =
        format!("{}/../integration/tpch/queries/q{number}.sql", std::env::var("CARGO_MANIFEST_DIR").unwrap());
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
    text.trim().trim_end_matches(';').replace("{Q11FRAC}", Q11_FRACTION)
}
