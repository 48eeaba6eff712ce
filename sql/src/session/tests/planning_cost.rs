//! Tests the shortcuts for stacked views and long select lists.

use std::cell::Cell;

use super::*;

thread_local! {
    /// Counts the table providers that the stub connector has made.
    pub static PROVIDERS: Cell<usize> = const { Cell::new(0) };
    /// The type that the stub connector finds for the column `id` of any file.
    pub static INFERRED_TYPE: Cell<&'static str> = const { Cell::new("BIGINT") };
}

const TABLE: &str = "CREATE TABLE t (x INT, at_time TIMESTAMP(1)) WITH ('connector' = 'x', 'path' = '/a');";

fn stacked(views: usize) -> String {
    let view = |at: usize| format!("CREATE VIEW v{at} AS SELECT x + 1 AS x, at_time FROM v{};", at - 1);
    format!("{TABLE} CREATE VIEW v0 AS SELECT * FROM t; {}", String::from_iter((1..views).map(view)))
}

#[tokio::test]
async fn a_series_of_views_binds_its_table_once() {
    PROVIDERS.set(0);
    let mut session = session_after(&stacked(65)).await;
    assert_eq!(PROVIDERS.get(), 1);
    let error = error_of(&mut session, "CREATE VIEW deeper AS SELECT * FROM v64").await;
    assert!(error.message.contains("in view"), "{}", error.message);
    assert!(result_table(&mut session, "DESCRIBE v64").await.contains("TIMESTAMP(1)"));
}

#[tokio::test]
async fn a_new_view_sees_what_has_changed_below_it() {
    for replace in ["CREATE TEMPORARY", "DROP VIEW v0; CREATE"] {
        let mut session = session_after(&stacked(3)).await;
        let script = format!(
            "{replace} VIEW v0 AS SELECT CAST(x AS DOUBLE) AS x, at_time FROM t;
             CREATE VIEW newest AS SELECT * FROM v2; DESCRIBE newest"
        );
        assert!(result_table(&mut session, &script).await.contains("DOUBLE"), "{replace}");
    }
}

#[tokio::test]
async fn a_new_view_sees_the_new_types_of_a_file() {
    PROVIDERS.set(0);
    let script = "CREATE VIEW a AS SELECT id FROM '/a.parquet'; CREATE VIEW b AS SELECT id FROM a";
    let mut session = session_after(script).await;
    assert_eq!(PROVIDERS.get(), 1);
    let old_type = INFERRED_TYPE.replace("DOUBLE");
    let columns = result_table(&mut session, "CREATE VIEW c AS SELECT id FROM b; DESCRIBE c").await;
    INFERRED_TYPE.set(old_type);
    assert!(columns.contains("DOUBLE"), "{columns}");
}

#[tokio::test]
async fn sums_with_constants_share_two_calls() {
    let sums = Vec::from_iter((1..90).map(|constant| format!("SUM(x + {constant})"))).join(", ");
    let graph = job(&mut session_after(TABLE).await, &format!("SELECT {sums} FROM t GROUP BY at_time")).await;
    let plan = &graph.vertices[0].fragment.display;
    let aggregate = plan.lines().find(|line| line.contains("AggregateExec")).unwrap();
    assert!(aggregate.contains("count(") && aggregate.matches("sum(").count() < 4, "{aggregate}");
}

/// Streams leave every select list to DataFusion.
#[tokio::test]
async fn a_long_select_list_gets_the_plan_of_datafusion() {
    let list = |item: &str| Vec::from_iter((0..70).map(|at| item.replace('#', &at.to_string()))).join(", ");
    let table = format!("CREATE TABLE w ({}) WITH ('connector' = 'x', 'path' = '/w')", list("c# BIGINT"));
    let session = session_after(&table).await;
    let state = session.state();
    for text in [
        "SELECT * FROM w WHERE c1 > 0 ORDER BY c2 DESC, 1 NULLS LAST LIMIT 3".to_owned(),
        "SELECT * FROM (w JOIN (SELECT c0 FROM w) AS v USING (c0))".to_owned(),
        format!("SELECT m1 FROM (SELECT c0, {} FROM w GROUP BY c0) AS s", list("MIN(c#) AS m#")),
        "SELECT c1 FROM (SELECT * FROM (SELECT * FROM w ORDER BY c0 LIMIT 2) AS r) AS s".to_owned(),
        format!("SELECT c0 + 1, {} FROM w", list("c#")),
        format!("SELECT {} FROM w", list("SUM(c#) + MAX(c0)")),
        format!("SELECT c0 + c1 AS k, {} FROM w GROUP BY c0 + c1 ORDER BY k", list("MIN(c#) AS m#")),
        format!("SELECT c0, {} FROM w GROUP BY 1", list("MIN(c#)")),
        format!("SELECT c0, {} FROM w", list("MIN(c#)")),
    ] {
        let Ok(Command::Query(query)) = parser::parse(parser::Source::new(&text)) else { panic!("{text}") };
        let mut plans = Vec::new();
        for mode in [RuntimeMode::Batch, RuntimeMode::Streaming] {
            let bound = deep_stack::run(session.binder(&state, mode).query(&query)).await;
            plans.push(bound.map(|plan| plan.display_indent().to_string()).map_err(|error| error.message));
        }
        assert_eq!(plans[0], plans[1]);
    }
}
