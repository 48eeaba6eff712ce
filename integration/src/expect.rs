//! Shared assertions and formatting for query results and errors.

use std::{fmt::Debug, time::Duration};

use arrow::array::RecordBatch;
use thalweg::Client;

use crate::comparison::Rows;

/// A script that makes a worker compute 5050.
pub const SUM: &str = "CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen',
      'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '100');
    SELECT SUM(n) AS total FROM numbers;";

/// How long a script that is expected to fail may run.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(180);

/// How long cleanup may take after a job has ended.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(180);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Polls until the closure returns `expected`, and panics on timeout.
pub async fn becomes<T: PartialEq + Debug>(description: &str, mut poll: impl FnMut() -> T, expected: &T) {
    let deadline = tokio::time::Instant::now() + CLEANUP_TIMEOUT;
    loop {
        let seen = poll();
        if seen == *expected {
            return;
        }
        assert!(
            tokio::time::Instant::now() < deadline,
            "{description}: {seen:?} has not become {expected:?}"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Formats each row as one line of comma-separated values.
pub fn text(batches: &[RecordBatch]) -> String {
    let Some(first) = batches.first() else { return String::new() };
    let rows = Rows::from_batches(&first.schema(), batches).expect("rows can be shown").rows;
    let line = |row: Vec<Option<String>>| {
        row.into_iter().map(|cell| cell.unwrap_or_else(|| "NULL".to_owned())).collect::<Vec<_>>().join(",")
    };
    rows.into_iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Joins the lines of a plan with single spaces, so that it does not matter where `EXPLAIN` breaks them.
pub fn unwrapped(plan: &str) -> String {
    Vec::from_iter(plan.split_whitespace().filter(|word| *word != "│")).join(" ")
}

/// Runs a script that must fail, and returns its error. Asserts that the error arrives in time, is reasonably
/// short and shows no sign of a panic.
pub async fn failure(client: &mut Client, sql: &str) -> String {
    let shown: String = sql.chars().take(200).collect();
    let result = tokio::time::timeout(FAILURE_TIMEOUT, client.sql(sql)).await;
    let result = result.unwrap_or_else(|_| panic!("`{shown}` did not end in {FAILURE_TIMEOUT:?}"));
    let error = match result {
        Ok(rows) => panic!("`{shown}` succeeded: {}", text(&rows)),
        Err(error) => format!("{error:#}"),
    };
    assert!(!error.trim().is_empty() && error.len() < 4000, "`{shown}`: {} bytes of error", error.len());
    for word in ["panicked", "RUST_BACKTRACE", "This was likely caused by a bug", "Internal error", "unwrap"]
    {
        assert!(!error.contains(word), "`{shown}`: {error}");
    }
    error
}

/// Asserts that `text` contains all of `parts`.
#[track_caller]
pub fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "`{part}` is not in:\n{text}");
    }
}
