//! Very deep or long statements must be planned or rejected, without a crash or a hang.

use std::fmt::Write as _;

use super::*;
use crate::parser::STATEMENT_BYTES_MAX;

const DEEP: usize = 500;

#[tokio::test]
async fn five_hundred_deep_is_planned() {
    let mut session = session_after("CREATE TABLE t (x INT) WITH ('connector' = 'print')").await;
    let unions = vec!["SELECT x FROM t"; DEEP].join(" UNION ALL ");
    let subqueries = format!("SELECT x FROM {}t{}", "(SELECT x FROM ".repeat(DEEP), ")".repeat(DEEP));
    let brackets = format!("SELECT {}x{} FROM t", "(".repeat(DEEP), ")".repeat(DEEP));
    let conditions = format!("SELECT x FROM t WHERE {}", vec!["x <> 1"; DEEP].join(" AND "));
    for script in [unions, subqueries, brackets, conditions] {
        run(&mut session, &script).await.unwrap_or_else(|error| panic!("{script:.80}\n  {error:.300}"));
    }
}

#[tokio::test]
async fn excessive_nesting_is_rejected() {
    let script = format!("SELECT {}1", "(".repeat(1_000_000));
    let error = error_of(&mut session(), &script).await;
    assert_eq!(error.message, "the statement is nested too deep: brackets may nest 1000 levels");
}

#[test]
fn a_huge_script_is_read_in_one_pass() {
    let mut script = String::with_capacity(4 << 20);
    while script.len() < 4 << 20 {
        let _ = writeln!(script, "SET 'pipeline.name' = '{}'; -- {}", "x".repeat(1000), "y".repeat(1000));
    }
    let statements = Session::parse(&script).unwrap();
    assert_eq!(statements.len(), script.lines().count());
    assert_eq!(statements.last().map(|last| last.position().line), Some(script.lines().count() as u64));
}

#[test]
fn a_huge_statement_is_refused_before_it_is_read() {
    let script = format!("SELECT 1;\nINSERT INTO t VALUES {}", "(1, 'x'), ".repeat(STATEMENT_BYTES_MAX / 10));
    let error = Session::parse(&script).unwrap_err();
    assert!(error.message.contains("put its data into a file"), "{error}");
    assert_eq!(error.position.map(|at| at.line), Some(2));
}

#[tokio::test]
async fn views_do_not_add_up_to_more_than_the_limits() {
    let wide = |from: &str| vec![format!("SELECT x FROM {from}"); 200].join(" UNION ALL ");
    let deep = format!("{}x{}", "ARRAY[".repeat(60), "]".repeat(60));
    let script = format!(
        "CREATE TABLE t (x INT) WITH ('connector' = 'print'); CREATE VIEW wide AS {};
         CREATE VIEW deep AS SELECT {deep} AS x FROM t",
        wide("t")
    );
    let mut session = session_after(&script).await;
    for (query, expected) in [
        (wide("wide"), "more than 50000 operators"),
        (format!("SELECT {deep} AS x FROM deep"), "`x` nests more than 100 levels"),
    ] {
        let error = error_of(&mut session, &query).await;
        assert!(error.message.contains(expected), "{error:.300}");
    }
}

#[tokio::test]
async fn inlined_functions_do_not_add_up_to_a_deeper_expression() {
    let body = vec!["y"; 300].join(" OR ");
    let mut session =
        session_after(&format!("CREATE FUNCTION f(x BOOLEAN, y BOOLEAN) RETURNS BOOLEAN RETURN x OR {body}"))
            .await;
    let error = error_of(&mut session, "SELECT f(f(f(f(b, b), b), b), b) FROM (VALUES TRUE) AS t (b)").await;
    assert!(error.message.contains("more than 1000 levels deep"), "{error:.300}");
}

#[tokio::test]
async fn explain_plans_a_long_chain_of_window_functions() {
    let mut session =
        session_after("CREATE VIEW r AS SELECT * FROM (VALUES (1, 2), (2, 3)) AS r (id, k)").await;
    let counts =
        (0..12).map(|step| format!("(SELECT COUNT(*) FROM r AS b WHERE b.k = a.k AND b.id + {step} < a.id)"));
    let query = format!("SELECT {} FROM r AS a", Vec::from_iter(counts).join(", "));
    job(&mut session, &format!("EXPLAIN ANALYZE {query}")).await;
}
