//! Which joins send their keys to which vertices, and over which kind of exchange.

use thalweg_graph::{
    JobEdge, JobGraph, Options,
    exchange::{ExchangeKind, Partitioning},
};
use thalweg_plan::Target;

use super::fixture::Tables;

const FEW_PARTS: &str = "(SELECT p_partkey FROM part WHERE p_size = 1)";

async fn plan(tables: &Tables, sql: &str, option: (&str, &str)) -> JobGraph {
    let options: Options = [option].into_iter().collect();
    tables.plan_with(sql, Target::Cluster { parallelism: 2, max_slots: 2 }, &options).await
}

fn key_edges(graph: &JobGraph) -> impl Iterator<Item = &JobEdge> {
    graph.edges.iter().filter(|edge| matches!(edge.partitioning, Partitioning::Keys { .. }))
}

/// Returns the columns that are filtered, each with whether its vertex scans a table.
fn filtered(graph: &JobGraph) -> Vec<(&str, bool)> {
    let mut filtered = Vec::new();
    for edge in key_edges(graph) {
        let vertex = &graph.vertices[edge.target.index()];
        let (before, _) = vertex.fragment.display.split_once(&format!(") in {}", edge.id)).unwrap();
        let (column, _) = before.rsplit_once('(').unwrap().1.split_once('@').unwrap();
        filtered.push((column, !vertex.sources.is_empty()));
    }
    filtered
}

#[tokio::test]
async fn keys_go_as_far_down_as_they_change_no_result() {
    let tables = Tables::generate();
    let sums = "SELECT l_partkey, sum(l_quantity) AS total FROM lineitem GROUP BY l_partkey";
    for (probe, join, expected) in [
        (sums.to_owned(), "JOIN", &[("l_partkey", true)][..]),
        (sums.to_owned(), "LEFT JOIN", &[("l_partkey", true)]),
        (sums.to_owned(), "RIGHT JOIN", &[]),
        (sums.to_owned(), "FULL JOIN", &[]),
        // The key is the result of an aggregate.
        (
            "SELECT max(l_partkey) AS l_partkey, 1 AS total FROM lineitem GROUP BY l_orderkey".to_owned(),
            "JOIN",
            &[],
        ),
    ] {
        let sql =
            format!("SELECT p_partkey, total FROM {FEW_PARTS} {join} ({probe}) ON p_partkey = l_partkey");
        let graph = plan(&tables, &sql, ("table.optimizer.enabled", "true")).await;
        assert_eq!(filtered(&graph), expected, "{sql}");
        let graph = plan(&tables, &sql, ("table.optimizer.enabled", "false")).await;
        assert_eq!(filtered(&graph), [], "{sql}");
    }
}

#[tokio::test]
async fn one_column_of_a_key_goes_on_alone() {
    let sql = "SELECT p_name FROM (SELECT * FROM part WHERE p_size = 1)
        JOIN (SELECT l_partkey, min(l_extendedprice) AS least FROM lineitem GROUP BY l_partkey)
        ON p_retailprice = least AND p_partkey = l_partkey";
    let graph = plan(&Tables::generate(), sql, ("table.optimizer.enabled", "true")).await;
    assert_eq!(filtered(&graph), [("l_partkey", true)]);
}

#[tokio::test]
async fn only_the_keys_that_pass_a_having_are_sent() {
    let sql = "SELECT o_totalprice, o_comment FROM orders WHERE o_orderkey IN
        (SELECT l_partkey FROM lineitem GROUP BY l_partkey HAVING sum(l_quantity) > 1000)";
    let graph = plan(&Tables::generate(), sql, (thalweg_graph::options::BROADCAST_THRESHOLD.name, "1")).await;
    assert_eq!(filtered(&graph), [("o_orderkey", true)]);
    let build = &graph.vertices[key_edges(&graph).next().unwrap().source.index()];
    assert!(build.fragment.display.contains("FilterExec: sum("), "{}", build.fragment.display);
}

#[tokio::test]
async fn a_vertex_with_several_readers_keeps_all_its_rows() {
    let sql = format!(
        "WITH sums AS (SELECT l_partkey, sum(l_quantity) AS total FROM lineitem GROUP BY l_partkey)
         SELECT total FROM {FEW_PARTS} JOIN sums ON p_partkey = l_partkey
         WHERE total < (SELECT max(total) FROM sums)"
    );
    let graph = plan(&Tables::generate(), &sql, ("table.optimizer.enabled", "true")).await;
    assert!(graph.vertices.iter().any(|vertex| graph.outputs(vertex.id).count() > 1));
    assert_eq!(filtered(&graph), []);
}

#[tokio::test]
async fn a_blocking_probe_side_makes_the_build_side_and_its_keys_blocking() {
    let tables = Tables::generate();
    let sql = format!(
        "SELECT p_partkey, total FROM {FEW_PARTS}
         JOIN (SELECT l_partkey, sum(l_quantity) AS total FROM lineitem GROUP BY l_partkey) ON p_partkey = l_partkey"
    );
    // The few parts are below both thresholds, and the sums only below the first.
    for (threshold, kind) in [("1gb", ExchangeKind::Pipelined), ("16kb", ExchangeKind::Blocking)] {
        let graph = plan(&tables, &sql, (thalweg_graph::options::PIPELINED_THRESHOLD.name, threshold)).await;
        let build = key_edges(&graph).next().unwrap().source;
        assert_eq!(graph.outputs(build).map(|edge| edge.kind).collect::<Vec<_>>(), [kind; 2]);
    }
}

#[tokio::test]
async fn a_side_with_strings_is_broadcast_only_below_the_threshold() {
    let tables = Tables::generate();
    let sql = "SELECT a.n_comment, b.n_comment FROM nation a JOIN nation b ON a.n_nationkey = b.n_nationkey";
    // The 25 rows would fit into 1 kB if their comments were short.
    for (threshold, mode) in [("0", "Partitioned"), ("1kb", "Partitioned"), ("1mb", "CollectLeft")] {
        let graph = plan(&tables, sql, (thalweg_graph::options::BROADCAST_THRESHOLD.name, threshold)).await;
        let wanted = format!("HashJoinExec: mode={mode}");
        assert!(graph.vertices.iter().any(|vertex| vertex.fragment.display.contains(&wanted)), "{threshold}");
    }
}
