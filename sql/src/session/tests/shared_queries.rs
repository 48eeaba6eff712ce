//! Tests which queries are computed once for several readers.

use thalweg_graph::{JobGraph, exchange::ExchangeKind};

use super::*;

const TABLES: &str = "
    CREATE TABLE t (id BIGINT, amount DOUBLE) WITH ('connector' = 'x', 'path' = '/a');
    CREATE TABLE accounts (id BIGINT, n BIGINT) WITH ('connector' = 'jdbc', 'path' = '/c');
    CREATE TABLE ids (id BIGINT) WITH ('connector' = 'x', 'path' = '/b');";
const STREAMING: &str = "SET 'execution.runtime-mode' = 'STREAMING'";
const TOTALS: &str = "SELECT id, SUM(amount) AS n FROM t GROUP BY id";

fn read_twice(query: &str) -> String {
    format!(
        "CREATE VIEW v AS {query}; EXECUTE STATEMENT SET BEGIN
         INSERT INTO ids SELECT id FROM v WHERE n = 1 AND id > 1;
         INSERT INTO ids SELECT id FROM v WHERE n <= 3; END"
    )
}

async fn planned(script: &str) -> JobGraph {
    job(&mut session_after(TABLES).await, script).await
}

fn vertices(graph: &JobGraph, name: &str) -> usize {
    graph.vertices.iter().filter(|vertex| vertex.name.contains(name)).count()
}

#[tokio::test]
async fn only_repeatable_views_are_computed_again() {
    for (query, is_shared) in [
        (TOTALS, true),
        ("SELECT id, n FROM accounts", true),
        ("SELECT id, RAND() AS n FROM t", true),
        ("SELECT id, amount AS n FROM t LIMIT 5", true),
        ("SELECT id, ROW_NUMBER() OVER (ORDER BY amount) AS n FROM t", true),
        ("SELECT id, SUM(id) OVER (ORDER BY amount ROWS 1 PRECEDING) AS n FROM t", true),
        ("SELECT id, RANK() OVER (ORDER BY amount) AS n FROM t", false),
        ("SELECT id, AVG(id) + MAX(amount) AS n FROM t GROUP BY id", false),
    ] {
        let graph = planned(&format!("SET 'execution.runtime-mode' = 'BATCH'; {}", read_twice(query))).await;
        assert_eq!(graph.edges.len(), if is_shared { 2 } else { 0 }, "{query}");
        for edge in &graph.edges {
            assert_eq!((edge.source.index(), edge.kind), (0, ExchangeKind::Blocking), "{query}");
            assert!(!graph.vertices[0].deterministic, "a second attempt must restart both readers");
        }
    }
}

#[tokio::test]
async fn readers_of_different_ranks_share_a_top_n() {
    let ranked = "SELECT id, ROW_NUMBER() OVER (PARTITION BY id ORDER BY amount) AS n FROM t";
    let graph = planned(&format!("{STREAMING}; {}", read_twice(ranked))).await;
    assert_eq!(vertices(&graph, "Rank"), 1);
}

#[tokio::test]
async fn a_restored_stream_keeps_its_plan() {
    let script = format!("{STREAMING}; {}", read_twice(TOTALS));
    for (is_legacy, aggregations) in [(false, 1), (true, 2)] {
        let running = planned(&format!("SET 'table.exec.legacy-plan' = '{is_legacy}'; {script}")).await;
        assert_eq!(vertices(&running, "GroupAggregate"), aggregations);
        let mut session = session_after(TABLES).await;
        running.pass_on_state(&mut session.options);
        assert_eq!(job(&mut session, &script).await.state_meanings(), running.state_meanings());
    }
}
