//! Checks that extremely deep nesting is parsed or rejected, without a hang or a stack overflow.

use std::time::{Duration, Instant};

use super::parse_script;

/// The time allowed per statement in a debug build. Anything slower counts as a hang.
const TIME_LIMIT: Duration = Duration::from_secs(60);

fn parse(script: &str) {
    let started = Instant::now();
    if let Err(error) = parse_script(script) {
        assert!(!error.message.is_empty());
    }
    assert!(started.elapsed() < TIME_LIMIT, "{:?}: {script:.60}", started.elapsed());
}

#[test]
fn deeply_nested_statements_are_parsed_or_rejected_in_time() {
    for (start, open, middle, close) in [
        ("SELECT ", "(", "1", ")"),
        ("SELECT * FROM ", "(", "t", ")"),
        ("SELECT * FROM ", "(SELECT * FROM ", "t", ")"),
        ("SELECT * FROM t WHERE ", "EXISTS (SELECT 1 FROM t WHERE ", "TRUE", ")"),
        ("SELECT ", "a IN (SELECT ", "1", ")"),
        ("SELECT ", "CASE WHEN ", "1", " THEN 1 END"),
        ("SELECT ", "CASE (", "1", ") WHEN 1 THEN 1 END"),
        ("SELECT ", "NOT ", "TRUE", ""),
        ("SELECT ", "NOT (", "TRUE", ")"),
        ("SELECT ", "- ", "1", ""),
        ("SELECT ", "a[", "1", "]"),
        ("SELECT ", "ARRAY[", "1", "]"),
        ("SELECT ", "MAP[", "1", ", 1]"),
        ("SELECT ", "ROW(", "1", ")"),
        ("SELECT ", "f(", "1", ")"),
        ("SELECT ", "f(a => ", "1", ")"),
        ("SELECT ", "CAST(", "1", " AS INT)"),
        ("SELECT ", "TRY_CAST(", "1", " AS INT)"),
        ("SELECT ", "SAFE_CAST(", "1", " AS INT)"),
        ("SELECT ", "CONVERT(", "1", ", INT)"),
        ("SELECT ", "EXTRACT(YEAR FROM ", "a", ")"),
        ("SELECT ", "CEIL(", "1", ")"),
        ("SELECT ", "FLOOR(", "1", " TO DAY)"),
        ("SELECT ", "POSITION(", "a", " IN b)"),
        ("SELECT ", "SUBSTRING(", "a", " FROM 1)"),
        ("SELECT ", "SUBSTR(", "a", ", 1)"),
        ("SELECT ", "OVERLAY(", "a", " PLACING b FROM 1)"),
        ("SELECT ", "TRIM(", "a", ")"),
        ("SELECT ", "INTERVAL (", "1", ") DAY"),
        ("SELECT ", "INTERVAL - ", "1", " DAY"),
        ("SELECT ", "DATE (", "1", ")"),
        ("SELECT ", "TIMESTAMP (", "1", ")"),
        ("SELECT ", "VARCHAR (", "1", ")"),
        ("SELECT ", "IF(", "1", ")"),
        ("SELECT ", "LEFT(", "1", ")"),
        ("SELECT ", "JSON_VALUE(", "a", ", '$')"),
        ("SELECT ", "COUNT(*) FILTER (WHERE ", "a", ")"),
        ("SELECT ", "x.", "y", ""),
        ("SELECT ", "(x).", "y", ""),
        ("SELECT ", "1 + ", "1", ""),
        ("SELECT ", "a AND ", "b", ""),
        ("SELECT ", "a BETWEEN ", "1", " AND 2"),
        ("SELECT CAST(1 AS ", "ARRAY<", "INT", ">"),
        ("CREATE TABLE t (a ", "ROW<a ", "INT", ">"),
        ("CREATE TABLE t (a ", "MAP<INT, ", "INT", ">"),
        ("SELECT * FROM t ", "JOIN (t ", "t", ")"),
        ("", "SELECT 1 UNION ", "SELECT 1", ""),
        ("", "(SELECT 1) UNION (", "SELECT 1", ")"),
        ("", "WITH a AS (", "SELECT 1", ") SELECT 1"),
        ("", "EXPLAIN ", "SELECT 1", ""),
        ("", "EXECUTE STATEMENT SET BEGIN ", "INSERT INTO t SELECT 1;", " END;"),
        ("SELECT * FROM t MATCH_RECOGNIZE (PATTERN (", "(A ", "B", ")*"),
        ("SELECT 1 ", "/*", " ", "*/"),
        ("SELECT ", "'", "a", "'"),
        ("SELECT ", "`", "a", "`"),
        ("", ";", ";", ";"),
    ] {
        for depth in [50, 1_500, 20_000] {
            parse(&format!("{start}{}{middle}{}", open.repeat(depth), close.repeat(depth)));
            parse(&format!("{start}{}", open.repeat(depth)));
        }
    }
}
