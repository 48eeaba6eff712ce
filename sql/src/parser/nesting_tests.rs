//! Checks that extremely deep nesting is parsed or rejected, without a hang or a stack overflow.

use std::time::{Duration, Instant};

use super::parse_script;

/// The time allowed per statement in a debug build. Anything slower counts as a hang.
const TIME_LIMIT: Duration = Duration::from_secs(180);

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
        ("SELECT ", "INTERVAL ", "1", " DAY"),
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

#[test]
fn each_limit_is_named_while_parsing() {
    let nested = |start: &str, open: &str, middle: &str, close: &str, depth: usize| {
        format!("{start}{}{middle}{}", open.repeat(depth), close.repeat(depth))
    };
    let column = |open, close, depth| nested("CREATE TABLE t (a ", open, "INT", close, depth) + ")";
    for (open, close) in
        [("", " ARRAY"), ("", " MULTISET"), ("ARRAY<", ">"), ("ROW<a ", ">"), ("MAP<INT, ", ">")]
    {
        parse_script(&column(open, close, 100)).unwrap();
        for depth in [101, 50_000] {
            let error = parse_script(&column(open, close, depth)).unwrap_err();
            assert!(error.message.contains("a type nests more than 100 levels"), "{error}");
        }
    }
    let doubled = (1..40).map(|n| format!(", t{n} AS (SELECT * FROM t{0}, t{0})", n - 1)).collect::<String>();
    for (script, expected) in [
        (column("ARRAY<", "> ARRAY", 51), "100 levels"),
        (nested("SELECT a::", "ARRAY<", "INT", ">", 50_000), "100 levels"),
        (nested("SELECT a::", "", "INT", "[]", 50_000), "100 levels"),
        (nested("", "SELECT 1 UNION ", "SELECT 1", "", 2_001), "2000 set operations and joins"),
        (nested("SELECT * FROM ", "", "t", " CROSS JOIN t", 2_001), "2000 set operations and joins"),
        (nested("SELECT * FROM ", "", "t", ", t", 10_000), "10000 SELECTs and tables"),
        (format!("WITH t0 AS (SELECT 1){doubled} SELECT * FROM t39"), "10000 SELECTs and tables"),
        (nested("SELECT ", "", "a", " + 1", 1_000), "1000 levels"),
        (nested("CREATE TABLE t (a AS ", "", "b", " + 1", 1_000) + ")", "1000 levels"),
        (nested("DELETE FROM t WHERE ", "", "a", " OR b", 1_000), "1000 levels"),
        (nested("SELECT ", "", "a", " IS DISTINCT FROM b", 50_000), "1000 levels"),
        (nested("SELECT ", "", "a", " BETWEEN SYMMETRIC 1 AND 2", 50), "8 range tests"),
        (nested("SELECT ", "INTERVAL ", "'1'", " DAY", 50_000), "a value such as '1'"),
        (format!("CREATE DATABASE {}", "x".repeat(4_097)), "4096 bytes"),
    ] {
        let error = parse_script(&script).unwrap_err();
        assert!(error.message.contains(expected) && error.position.is_some(), "{script:.60}: {error}");
    }
}
