//! Tests that the check skips no part of a node, and that no statement bypasses it.

use crate::parser::{parse_expression, parse_script};

#[test]
fn no_pattern_skips_a_field_or_a_variant() {
    let files = [
        include_str!("call.rs"),
        include_str!("expression.rs"),
        include_str!("query.rs"),
        include_str!("table.rs"),
    ];
    for line in files.into_iter().flat_map(str::lines) {
        assert!(!["..", "_ =>", "_ if ", "matches!"].iter().any(|skip| line.contains(skip)), "{line}");
    }
}

#[test]
fn every_statement_with_an_expression_is_checked() {
    const CALL: &str = "ABS(1 LIMIT 2)";
    const REFUSAL: &str = "`LIMIT 2` in this call";
    for statement in [
        "SELECT (SELECT #)",
        "CREATE VIEW v AS SELECT #",
        "CREATE TABLE t AS SELECT #",
        "CREATE TABLE t (a INT, b AS #)",
        "CREATE TABLE t (a TIMESTAMP(3), WATERMARK FOR a AS #)",
        "ALTER TABLE t ADD b AS #",
        "CREATE FUNCTION f(x INT) RETURNS INT RETURN #",
        "INSERT INTO t PARTITION (p = #) SELECT 1",
        "UPDATE t SET a = #",
        "DELETE FROM t WHERE a = #",
        "MERGE INTO t USING s ON t.a = s.a WHEN MATCHED THEN UPDATE SET b = #",
        "CALL p(#)",
        "SELECT * FROM t MATCH_RECOGNIZE (ORDER BY ts MEASURES # AS m PATTERN (A) DEFINE A AS TRUE)",
    ] {
        let error = parse_script(&statement.replace('#', CALL)).map(drop).unwrap_err();
        assert!(error.message.contains(REFUSAL), "{statement}: {error}");
    }
    assert!(parse_expression(CALL).unwrap_err().message.contains(REFUSAL));
}
