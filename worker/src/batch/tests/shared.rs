use datafusion::{config::ConfigOptions, physical_optimizer::PhysicalOptimizerRule as _};
use thalweg_plan::{exec::SharedExec, rules::SharedAggregates, tree::Tree as _};

use super::*;

const VIEW: &str = "WITH v AS (SELECT viewed, sum(id) AS total FROM t GROUP BY viewed)";

async fn marked(query: &str, partitions: usize, rows: &RecordBatch) -> Plan {
    let plan = plan(&format!("{VIEW} {query}"), config().with_target_partitions(partitions), &[rows]).await;
    SharedAggregates.optimize(plan, &ConfigOptions::default()).unwrap()
}

fn scans(plan: &Plan) -> usize {
    usize::from(plan.name() == "DataSourceExec") + plan.children().into_iter().map(scans).sum::<usize>()
}

#[tokio::test]
async fn copies_are_computed_once_in_any_memory() {
    let rows = table(3_000, 2_000, 4);
    for query in [
        "SELECT * FROM v WHERE total > (SELECT avg(total) FROM v)",
        "SELECT * FROM v a JOIN v b ON a.total = b.total + 1",
        "SELECT * FROM v UNION ALL SELECT * FROM v UNION ALL SELECT * FROM v",
        "SELECT total FROM v UNION ALL (SELECT total * 0 FROM v WHERE total > 0 LIMIT 1)",
    ] {
        for partitions in [1, 3] {
            let right = expected(marked(query, partitions, &rows).await).await.sorted();
            for pool_bytes in [PLENTY_BYTES, LITTLE_BYTES] {
                let plan = lower(marked(query, partitions, &rows).await, true).unwrap();
                assert_eq!(scans(&plan), 1, "{query}");
                let answer = run(plan, pool_bytes).await.unwrap();
                assert_eq!(answer.spilled_bytes > 0, pool_bytes < PLENTY_BYTES, "{query}");
                assert!(answer.sorted() == right, "{query}, {partitions} partitions, {pool_bytes} bytes");
            }
        }
    }
}

#[tokio::test]
async fn aggregates_that_may_differ_are_computed_apart() {
    let rows = table(100, 10, 4);
    for query in [
        "SELECT * FROM v UNION ALL SELECT viewed, sum(id) FROM t WHERE few = 1 GROUP BY viewed",
        ", w AS (SELECT sum(random() * id) FROM t) SELECT * FROM w UNION ALL SELECT * FROM w",
    ] {
        assert_eq!(scans(&lower(marked(query, 2, &rows).await, true).unwrap()), 2, "{query}");
    }
}

#[tokio::test]
async fn aggregates_over_different_subqueries_are_computed_apart() {
    let above = |bound| format!("(SELECT sum(id) FROM t WHERE id > (SELECT {bound}(id + 1) FROM t))");
    let query = format!("SELECT {} AS a, {} AS b", above("min"), above("max"));
    let answer = actual(marked(&query, 2, &table(100, 10, 4)).await, PLENTY_BYTES).await;
    assert_eq!(answer.rows, ["4949|NULL"]);
}

#[tokio::test]
async fn copies_that_joins_filter_are_computed_apart() {
    let joined = "SELECT total FROM (VALUES ('0'), ('1')) wanted (name) JOIN v ON name = viewed";
    let plan = marked(&format!("{joined} UNION ALL {joined}"), 2, &table(1_000, 100, 4)).await;
    assert!(!plan.exists(|node| Ok(node.is::<SharedExec>())).unwrap());
}

#[tokio::test]
async fn the_subquery_of_several_ins_is_computed_once() {
    let rows = table(300, 100, 4);
    let filtered = |column| {
        format!(
            "SELECT id FROM t WHERE {column} IN (SELECT a.id + b.id FROM t a JOIN t b ON a.viewed = b.viewed)"
        )
    };
    let query = format!("{} UNION ALL {}", filtered("id"), filtered("few"));
    let mut config = config().with_target_partitions(2);
    // The rule runs before joins get their runtime filters, each of which has its own id.
    config.options_mut().optimizer.enable_join_dynamic_filter_pushdown = false;
    config.options_mut().optimizer.join_reordering = false;
    let planned = async || plan(&query, config.clone(), &[&rows]).await;
    let right = expected(planned().await).await.sorted();
    let shared = SharedAggregates.optimize(planned().await, &ConfigOptions::default()).unwrap();
    let lowered = lower(shared, true).unwrap();
    assert_eq!(scans(&lowered), 4);
    assert_eq!(run(lowered, PLENTY_BYTES).await.unwrap().sorted(), right);
}

#[tokio::test]
async fn an_error_reaches_the_readers() {
    let query =
        ", w AS (SELECT few, sum(1 / few) FROM t GROUP BY few) SELECT * FROM w UNION ALL SELECT * FROM w";
    let plan = lower(marked(query, 2, &table(100, 10, 4)).await, true).unwrap();
    assert_eq!(scans(&plan), 1);
    let error = run(plan, PLENTY_BYTES).await.err().unwrap();
    assert!(error.to_string().contains("Divide by zero"), "{error}");
}
