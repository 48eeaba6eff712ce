//! Tests join hints and `STATE_TTL` hints: name resolution and their effect on the plan.

use super::*;
use crate::planner::growing;

const TABLES: &str = "CREATE TABLE a (id BIGINT, name STRING) WITH ('connector' = 'x', 'path' = '/endless');
    CREATE TABLE b (id BIGINT, name STRING) WITH ('connector' = 'x', 'path' = '/endless');
    CREATE TABLE c (id BIGINT, name STRING) WITH ('connector' = 'x', 'path' = '/c');
    CREATE TABLE d (id BIGINT, name STRING) WITH ('connector' = 'x', 'path' = '/d');";

/// Returns the plan text of all vertices in the query's job.
async fn displayed(query: &str) -> String {
    let mut session = after(TABLES).await;
    let graph = job(&mut session, query).await;
    graph.vertices.iter().map(|vertex| vertex.fragment.display.as_str()).collect::<Vec<_>>().join("\n")
}

#[tokio::test]
async fn a_batch_joins_as_it_is_wished() {
    for (hint, expected) in [
        ("BROADCAST(c)", "HashJoinExec: mode=CollectLeft"),
        ("BROADCAST(d)", "HashJoinExec: mode=CollectLeft"),
        ("SHUFFLE_HASH(d)", "HashJoinExec: mode=Partitioned"),
        ("SHUFFLE_MERGE(c, d)", "SortMergeJoinExec"),
        ("NEST_LOOP(d)", "NestedLoopJoinExec: join_type=Inner"),
    ] {
        let query = format!("SELECT /*+ {hint} */ c.name, d.name FROM c JOIN d ON c.id = d.id");
        let plan = displayed(&format!("SET 'parallelism.default' = '2'; {query}")).await;
        assert!(plan.contains(expected) && !plan.contains("Hinted"), "{hint}:\n{plan}");
    }
}

#[tokio::test]
async fn a_wish_that_no_join_can_follow_changes_nothing() {
    let outer = "c.name, d.name FROM c LEFT JOIN d ON c.id = d.id";
    let plain = displayed(&format!("SELECT {outer}")).await;
    assert_eq!(displayed(&format!("SELECT /*+ BROADCAST(c) */ {outer}")).await, plain);
}

#[tokio::test]
async fn a_name_means_a_table_of_its_own_select() {
    let mut session = after(TABLES).await;
    for hint in ["BROADCAST(x)", "STATE_TTL('x' = '1 d')"] {
        let query =
            format!("SELECT /*+ {hint} */ * FROM (SELECT x.id FROM c AS x) AS y JOIN d ON y.id = d.id");
        let error = refused(&mut session, &query).await;
        assert!(error.message.contains("names `x`, which is no table or alias"), "{error}");
        assert_eq!(error.position.map(|position| position.column), Some(8), "{error}");
    }
    let error = refused(&mut session, "SELECT /*+ STATE_TTL('c' = 'long') */ * FROM c").await;
    assert!(error.message.contains("`STATE_TTL` of `c` cannot be `long`"), "{error}");
}

#[tokio::test]
async fn joins_and_aggregations_keep_what_they_know_of_a_table_so_long() {
    let join =
        "SELECT /*+ STATE_TTL('a' = '1 d', 'x' = '0') */ a.name, x.name FROM a JOIN b AS x ON a.id = x.id";
    assert!(displayed(join).await.contains("stateTtl=[86400000 ms, 0 ms]"));
    let counts = "SELECT /*+ STATE_TTL('a' = '1 h') */ name, COUNT(*) FROM a GROUP BY name";
    assert!(displayed(counts).await.contains("stateTtl=[3600000 ms]"));
    let mut session = after(TABLES).await;
    let graph = job(&mut session, join).await;
    assert_eq!(growing(&graph).unwrap(), ["`Join` of vertex 2 keeps every row of its right side"]);
    assert!(growing(&job(&mut session, counts).await).unwrap().is_empty());
}
