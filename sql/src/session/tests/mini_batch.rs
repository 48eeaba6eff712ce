//! Tests the plans of mini-batch and local-global aggregation.

use super::*;

const TABLES: &str = "CREATE TABLE t (id BIGINT, name STRING) WITH ('connector' = 'x', 'path' = '/endless');
    CREATE TABLE counts (name STRING, n BIGINT) WITH ('connector' = 'x', 'path' = '/b');
    SET 'table.exec.mini-batch.enabled' = 'true';
    SET 'parallelism.default' = '2';";

/// Returns the names of the vertices that contain a group aggregation.
async fn aggregating(options: &str, query: &str) -> Vec<String> {
    let mut session = session_after(&format!("{TABLES} {options}")).await;
    let graph = job(&mut session, query).await;
    let names = graph.vertices.into_iter().map(|vertex| vertex.name);
    names.filter(|name| name.contains("GroupAggregate")).collect()
}

const COUNTS: &str = "SELECT name, COUNT(*) FROM t GROUP BY name";

#[tokio::test]
async fn the_local_phase_runs_before_or_after_the_exchange() {
    let two = aggregating("", COUNTS).await;
    assert!(
        matches!(&two[..], [local, global]
        if local.ends_with("-> LocalGroupAggregate") && global.starts_with("GlobalGroupAggregate")),
        "{two:?}"
    );
    let one = aggregating("SET 'table.optimizer.agg-phase-strategy' = 'one_phase';", COUNTS).await;
    assert!(one.len() == 1 && one[0].starts_with("LocalGroupAggregate -> GlobalGroupAggregate"), "{one:?}");
    let alone = aggregating("SET 'parallelism.default' = '1';", COUNTS).await;
    assert!(
        alone.len() == 1 && alone[0].contains("LocalGroupAggregate -> GlobalGroupAggregate"),
        "{alone:?}"
    );
    let none = aggregating("SET 'table.exec.mini-batch.enabled' = 'false';", COUNTS).await;
    assert!(none.len() == 1 && none[0].starts_with("GroupAggregate"), "{none:?}");
}

#[tokio::test]
async fn aggregates_that_need_individual_values_merge_equal_rows() {
    for query in [
        "SELECT name, COUNT(DISTINCT id) FROM t GROUP BY name",
        "SELECT n, MAX(name) FROM (SELECT name, MAX(id) AS n FROM t GROUP BY name) AS c GROUP BY n",
    ] {
        let vertices = aggregating("", query).await;
        assert!(
            matches!(&vertices[..], [.., local, single]
            if local.ends_with("-> LocalGroupAggregate") && single.starts_with("GroupAggregate")),
            "{query}: {vertices:?}"
        );
    }
}

#[tokio::test]
async fn unmergeable_aggregates_skip_mini_batching() {
    let vertices = aggregating("", "SELECT name, ARRAY_AGG(DISTINCT id) FROM t GROUP BY name").await;
    assert!(vertices.len() == 1 && vertices[0].starts_with("GroupAggregate"), "{vertices:?}");
}

#[tokio::test]
async fn an_invalid_phase_strategy_is_rejected() {
    let mut session = session_after(TABLES).await;
    let error =
        error_of(&mut session, &format!("SET 'table.optimizer.agg-phase-strategy' = 'THREE'; {COUNTS}"))
            .await;
    assert!(error.message.contains("`table.optimizer.agg-phase-strategy`"), "{error}");
    assert!(error.message.contains("`AUTO`, `ONE_PHASE` or `TWO_PHASE`"), "{error}");
}
