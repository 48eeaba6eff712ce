//! Tests join hints and `STATE_TTL` hints: name resolution and their effect on the plan.

use super::*;
use crate::planner::growing;

const TABLES: &str = "CREATE TABLE a (id BIGINT, name STRING) WITH ('connector' = 'x', 'path' = '/endless');
    CREATE TABLE b (id BIGINT, name STRING) WITH ('connector' = 'x', 'path' = '/endless');
    CREATE TABLE c (id BIGINT, name STRING) WITH ('connector' = 'x', 'path' = '/c');
    CREATE TABLE d (id BIGINT, name STRING) WITH ('connector' = 'x', 'path' = '/d');";

/// Returns the plan text of all vertices in the query's job.
async fn plan_text(query: &str) -> String {
    let mut session = session_after(TABLES).await;
    let graph = job(&mut session, query).await;
    graph.vertices.iter().map(|vertex| vertex.fragment.display.as_str()).collect::<Vec<_>>().join("\n")
}

#[tokio::test]
async fn batch_joins_follow_hints() {
    for (hint, expected) in [
        ("BROADCAST(c)", "HashJoinExec: mode=CollectLeft"),
        ("BROADCAST(d)", "HashJoinExec: mode=CollectLeft"),
        ("SHUFFLE_HASH(d)", "HashJoinExec: mode=Partitioned"),
        ("SHUFFLE_MERGE(c, d)", "SortMergeJoinExec"),
        ("NEST_LOOP(d)", "NestedLoopJoinExec: join_type=Inner"),
    ] {
        let query = format!("SELECT /*+ {hint} */ c.name, d.name FROM c JOIN d ON c.id = d.id");
        let plan = plan_text(&format!("SET 'parallelism.default' = '2'; {query}")).await;
        assert!(plan.contains(expected) && !plan.contains("Hinted"), "{hint}:\n{plan}");
    }
}

#[tokio::test]
async fn an_inapplicable_hint_is_ignored() {
    let outer = "c.name, d.name FROM c LEFT JOIN d ON c.id = d.id";
    let plain = plan_text(&format!("SELECT {outer}")).await;
    assert_eq!(plan_text(&format!("SELECT /*+ BROADCAST(c) */ {outer}")).await, plain);
}

#[tokio::test]
async fn hint_names_resolve_within_their_select() {
    let mut session = session_after(TABLES).await;
    for hint in ["BROADCAST(x)", "STATE_TTL('x' = '1 d')"] {
        let query =
            format!("SELECT /*+ {hint} */ * FROM (SELECT x.id FROM c AS x) AS y JOIN d ON y.id = d.id");
        let error = error_of(&mut session, &query).await;
        assert!(error.message.contains("names `x`, which is not a table or alias"), "{error}");
        assert_eq!(error.position.map(|position| position.column), Some(8), "{error}");
    }
    let error = error_of(&mut session, "SELECT /*+ STATE_TTL('c' = 'long') */ * FROM c").await;
    assert!(error.message.contains("`STATE_TTL` of `c` cannot be `long`"), "{error}");
}

#[tokio::test]
async fn state_ttl_hints_apply_to_joins_and_aggregations() {
    let join =
        "SELECT /*+ STATE_TTL('a' = '1 d', 'x' = '0') */ a.name, x.name FROM a JOIN b AS x ON a.id = x.id";
    assert!(plan_text(join).await.contains("stateTtl=[86400000 ms, 0 ms]"));
    let counts = "SELECT /*+ STATE_TTL('a' = '1 h') */ name, COUNT(*) FROM a GROUP BY name";
    assert!(plan_text(counts).await.contains("stateTtl=[3600000 ms]"));
    let mut session = session_after(TABLES).await;
    let graph = job(&mut session, join).await;
    assert_eq!(growing(&graph).unwrap(), ["`Join` of vertex 2 keeps every row of its right side"]);
    assert!(growing(&job(&mut session, counts).await).unwrap().is_empty());
}

#[tokio::test]
async fn a_view_keeps_the_hint_at_its_end() {
    let query = "SELECT * FROM c /*+ OPTIONS('path' = '/other') */";
    for script in [
        format!("CREATE VIEW v AS {query} -- why\n;"),
        format!("CREATE VIEW v AS SELECT * FROM c; ALTER VIEW v AS {query};"),
    ] {
        let shown = text(&mut session_after(TABLES).await, &format!("{script} SHOW CREATE VIEW v")).await;
        assert!(shown.trim_end().ends_with(query), "{shown}");
    }
}
