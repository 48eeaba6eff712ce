//! Tests that errors have the right code, position in the script and suggestion.

use thalweg_graph::sql_error::Position;

use super::*;

const TABLES: &str =
    "CREATE TABLE orders (id BIGINT, Price DECIMAL(10, 2), name STRING) WITH ('connector' = 'print')";

#[tokio::test]
async fn unknown_names_get_a_suggestion() {
    let mut session = session_after(TABLES).await;
    for (script, code, expected) in [
        (
            "SELECT * FROM ordrs",
            SqlErrorCode::UnknownTable,
            "line 1, column 15: table or view `default_catalog.default_database.ordrs` does not exist: did you mean `orders`?",
        ),
        (
            "SELECT 1;\n\nSELECT *\nFROM orders JOIN itms ON TRUE",
            SqlErrorCode::UnknownTable,
            "line 4, column 18: table or view",
        ),
        (
            "SELECT * FROM d.orders",
            SqlErrorCode::UnknownTable,
            "line 1, column 15: database `default_catalog.d` does not exist",
        ),
        (
            "SELECT * FROM c.d.orders",
            SqlErrorCode::UnknownTable,
            "line 1, column 15: catalog `c` does not exist",
        ),
        (
            "SELECT id,\n  prise FROM orders",
            SqlErrorCode::UnknownColumn,
            "line 2, column 3: column `prise` does not exist: did you mean `Price`?",
        ),
        (
            "SELECT price FROM orders",
            SqlErrorCode::UnknownColumn,
            "line 1, column 8: column `price` does not exist: did you mean `Price`?",
        ),
        (
            "SELECT id FROM orders WHERE nam = 'x'",
            SqlErrorCode::UnknownColumn,
            "line 1, column 29: column `nam` does not exist: did you mean `name`?",
        ),
        (
            "SELECT id FROM orders GROUP BY idd",
            SqlErrorCode::UnknownColumn,
            "line 1, column 32: column `idd` does not exist",
        ),
        (
            "SELECT id FROM orders ORDER BY idd",
            SqlErrorCode::UnknownColumn,
            "line 1, column 32: column `idd` does not exist",
        ),
        (
            "SELECT o.idd FROM orders AS o",
            SqlErrorCode::UnknownColumn,
            "line 1, column 8: column `idd` does not exist",
        ),
        (
            "SELECT p.id FROM orders AS o",
            SqlErrorCode::UnknownTable,
            "line 1, column 8: `p` is not a table or alias in this query",
        ),
        (
            "SELECT UPER(name) FROM orders",
            SqlErrorCode::UnknownFunction,
            "line 1, column 8: function `uper` does not exist: did you mean `UPPER`?",
        ),
        ("SELECT LAG(id) FROM orders", SqlErrorCode::UnknownFunction, "function `LAG` needs `OVER`"),
        ("SELECT FINAL SUM(id) FROM orders", SqlErrorCode::UnknownFunction, "only in `MATCH_RECOGNIZE`"),
        // DataFusion has these, Flink does not.
        (
            "SELECT array_has_any(ARRAY[1], ARRAY[1])",
            SqlErrorCode::UnknownFunction,
            "line 1, column 8: function `array_has_any` does not exist",
        ),
        (
            "SELECT median(id) FROM orders",
            SqlErrorCode::UnknownFunction,
            "line 1, column 8: function `median` does not exist",
        ),
        (
            "SELECT RATIO_TO_REPORT(id) OVER (ORDER BY id) FROM orders",
            SqlErrorCode::UnknownFunction,
            "line 1, column 8: function `ratio_to_report` does not exist",
        ),
        (
            "DESCRIBE FUNCTION UPER",
            SqlErrorCode::UnknownFunction,
            "line 1, column 19: function `UPER` does not exist: did you mean `UPPER`?",
        ),
        (
            "SELECT a.id FROM orders a, orders b WHERE id = 1",
            SqlErrorCode::Invalid,
            "line 1, column 43: column `id` is in more than one table",
        ),
        (
            "CREATE TABLE u (a INT) WITH ('conector' = 'print');\nSELECT * FROM u",
            SqlErrorCode::InvalidOption,
            "line 2, column 15: option `conector` is not known: did you mean `connector`?",
        ),
        (
            "CREATE TABLE t (a INT, b AS aa + 1)",
            SqlErrorCode::UnknownColumn,
            "column `aa` does not exist: did you mean `a`?",
        ),
        (
            "CREATE TABLE t (a INT, WATERMARK FOR a AS a)",
            SqlErrorCode::TypeMismatch,
            "the watermark's column `a` is INT",
        ),
        (
            "CREATE TABLE t (a INT, PRIMARY KEY (b) NOT ENFORCED)",
            SqlErrorCode::UnknownColumn,
            "line 1, column 37: column `b` does not exist: did you mean `a`?",
        ),
        (
            "CREATE TABLE t (a INT) PARTITIONED BY (b)",
            SqlErrorCode::UnknownColumn,
            "line 1, column 40: column `b` does not exist",
        ),
        ("SHOW CREATE TABLE ordrs", SqlErrorCode::UnknownTable, "line 1, column 19: table or view"),
        ("DESCRIBE ordrs", SqlErrorCode::UnknownTable, "line 1, column 10: table or view"),
    ] {
        let error = error_of(&mut session, script).await;
        assert!(error.to_string().contains(expected), "{script}\n  {error}");
        assert_eq!(error.code, code, "{script}\n  {error}");
        assert!(error.position.is_some(), "{script}\n  {error}");
    }
}

#[tokio::test]
async fn type_mismatches_are_reported() {
    let mut session = session_after(TABLES).await;
    for script in [
        "SELECT id FROM orders UNION ALL SELECT name, id FROM orders",
        "SELECT SUM(name) FROM orders",
        "SELECT id + ARRAY[1] FROM orders",
    ] {
        let error = error_of(&mut session, script).await;
        assert!(error.code != SqlErrorCode::Internal && error.position.is_some(), "{script}\n  {error:?}");
    }
}

#[tokio::test]
async fn positions_are_relative_to_the_script() {
    let mut session = session_after(TABLES).await;
    let error = error_of(&mut session, "SELECT 1; -- ä\n  SELECT 2; SELECT nam FROM orders").await;
    assert_eq!(error.position, Some(Position { line: 2, column: 20 }));
    let error = Session::parse("SELECT 1;\n\n  SELECT 1 +;").unwrap_err();
    assert_eq!(error.position, Some(Position { line: 3, column: 13 }));
    assert_eq!(error.code, SqlErrorCode::Syntax);
}

#[tokio::test]
async fn errors_without_a_span_point_at_their_subject() {
    let setup = "CREATE TABLE t (id BIGINT, ts TIMESTAMP(3)) WITH ('connector' = 'x', 'path' = '/endless');
        CREATE VIEW gone AS SELECT 1 AS x; CREATE VIEW broken AS SELECT x FROM gone; DROP VIEW gone";
    let mut session = session_after(setup).await;
    // `^` marks the expected caret and is removed before the statement runs.
    for marked in [
        "CREATE TABLE u (a INT, b AS ^aa + 1)",
        "CREATE TABLE u (a STRING, b AS ^UPER(a))",
        "CREATE TABLE u (^a INT, WATERMARK FOR a AS a)",
        "CREATE TABLE u (a INT, ^b AS a + 1) PARTITIONED BY (b)",
        "CREATE VIEW v (^a, a) AS SELECT 1, 2",
        "SELECT x FROM ^broken",
        "INSERT OVERWRITE ^t SELECT * FROM t",
        "SELECT * FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(^ts), INTERVAL '1' HOUR))",
        "^SELECT id FROM t ORDER BY id",
        "SET 'execution.runtime-mode' = 'BATCH'; SELECT id FROM ^t",
    ] {
        let error = error_of(&mut session, &marked.replace('^', "")).await;
        let column = marked.find('^').unwrap() as u64 + 1;
        assert_eq!(error.position, Some(Position { line: 1, column }), "{marked}\n  {error}");
    }
}

#[tokio::test]
async fn a_path_that_cannot_be_read_says_what_to_write() {
    for (statement, column, options) in [
        ("TRUNCATE TABLE `hdfs:///logs`", 16, "'path' = 'hdfs:///logs', 'format' = '<format>'"),
        ("SELECT * FROM x.parquet", 15, "SELECT * FROM 'x.parquet'"),
        ("INSERT INTO 'x.json.gz' SELECT 1", 13, "'path' = 'x.json.gz', 'format' = 'json'"),
        ("SELECT * FROM read_csv_auto('x')", 15, "FROM 'data/*.csv'"),
    ] {
        let error = error_of(&mut session(), statement).await;
        assert!(error.message.contains(options), "{error}");
        assert_eq!(error.position.map(|at| (at.line, at.column)), Some((1, column)), "{error}");
    }
}

#[test]
fn a_syntax_error_does_not_quote_a_secret() {
    for statement in [
        "CREATE TABLE t (a INT) WITH ('password' 'hunter2')",
        "CREATE TABLE t (a INT) WITH ('password' = 'x'hunter2'y')",
        "SELECT 1;\nSELECT * FROM t /*+ OPTIONS('password' 'hunter2') */",
        "CREATE SCHEDULE s WITH ('cron' = '@daily') AS BEGIN\nALTER TABLE t SET ('password' 'hunter2'); END",
    ] {
        let error = Session::parse(statement).unwrap_err();
        assert!(error.message.ends_with("found the value of a secret option"), "{statement}\n  {error}");
        assert!(!error.with_caret(statement).contains("hunter2"), "{statement}");
    }
}

#[tokio::test]
async fn a_place_that_needs_a_constant_dumps_no_expression() {
    let mut session = session_after(TABLES).await;
    for (query, expected) in [
        ("SELECT id FROM orders LIMIT CAST(RAND() AS INT)", "`LIMIT` must be a constant"),
        ("SELECT id FROM orders OFFSET (SELECT 1)", "`OFFSET` must be a constant"),
        ("SELECT NTILE(id) OVER (ORDER BY id) FROM orders", "NTILE must be a constant"),
        ("SELECT INTERVAL ABS(1) SECOND", "`INTERVAL` takes a literal"),
        (
            "SELECT SUM(id) OVER (ORDER BY id RANGE INTERVAL ABS(1) DAY PRECEDING) FROM orders",
            "takes a literal",
        ),
        ("SELECT name COLLATE x FROM orders", "`COLLATE` is not supported"),
        ("SELECT ROW(1, 2).ABS(1)", "dot access not supported"),
        (
            "WITH t AS (SELECT LOCALTIMESTAMP AS ts)
             SELECT * FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' DAY * RAND())",
            "must be an interval",
        ),
    ] {
        let message = error_of(&mut session, query).await.message;
        assert!(message.contains(expected) && !message.contains('{'), "{query}: {message}");
    }
}
