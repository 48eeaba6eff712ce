//! Tests that join ordering joins small relations first and preserves the result.

use datafusion::{
    arrow::{
        array::{ArrayRef, Int64Array, RecordBatch},
        util::pretty::pretty_format_batches,
    },
    common::tree_node::TreeNodeRecursion,
    datasource::MemTable,
    execution::SessionStateBuilder,
    physical_plan::{joins::HashJoinExec, projection::ProjectionExec},
    prelude::SessionContext,
};
use thalweg_graph::Options;

use super::*;
use crate::{session_config::planning_state, target::Target, tree::Tree as _};

/// Creates a table with a sequential `_key` column and a `_ref` column of `references` distinct values.
fn table(prefix: &str, rows: i64, references: i64) -> Arc<MemTable> {
    let keys: ArrayRef = Arc::new(Int64Array::from_iter_values(0..rows));
    let others: ArrayRef = Arc::new(Int64Array::from_iter_values((0..rows).map(|row| row % references)));
    let columns = [(format!("{prefix}_key"), keys), (format!("{prefix}_ref"), others)];
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    Arc::new(MemTable::try_new(batch.schema(), vec![vec![batch]]).unwrap())
}

/// Registers a snowflake schema: `fact` references `dim`, which references `sub`.
fn context(with_rule: bool) -> SessionContext {
    let state = planning_state(&Options::default(), Default::default(), Target::Embedded { threads: 2 });
    let rules = state.physical_optimizers().iter().filter(|rule| with_rule || rule.name() != "join_order");
    let rules = rules.cloned().collect();
    let state = SessionStateBuilder::new_from_existing(state).with_physical_optimizer_rules(rules).build();
    let context = SessionContext::new_with_state(state);
    context.register_table("fact", table("f", 10_000, 100)).unwrap();
    context.register_table("dim", table("d", 100, 5)).unwrap();
    context.register_table("sub", table("s", 5, 5)).unwrap();
    context
}

async fn plan(sql: &str) -> Arc<dyn ExecutionPlan> {
    context(true).sql(sql).await.unwrap().create_physical_plan().await.unwrap()
}

/// Returns the column names of each join's build side, from the root down.
fn build_sides(plan: &Arc<dyn ExecutionPlan>) -> Vec<Vec<String>> {
    let mut sides = Vec::new();
    plan.apply(|node| {
        if let Some(join) = node.downcast_ref::<HashJoinExec>() {
            sides.push(join.left().schema().fields().iter().map(|field| field.name().clone()).collect());
        }
        Ok(TreeNodeRecursion::Continue)
    })
    .unwrap();
    sides
}

const IN_ORDER_OF_SIZE: &str =
    "SELECT f_key, s_ref FROM fact, dim, sub WHERE f_ref = d_key AND d_ref = s_key";

#[tokio::test]
async fn dimensions_are_joined_before_the_fact_table() {
    let plan = plan(IN_ORDER_OF_SIZE).await;
    let sides = build_sides(&plan);
    assert_eq!(sides.len(), 2, "{sides:?}");
    assert!(sides.iter().flatten().all(|column| !column.starts_with("f_")), "{sides:?}");
    assert!(sides[1].iter().all(|column| column.starts_with("s_")), "{sides:?}");
}

#[tokio::test]
async fn joins_carry_only_what_is_still_needed() {
    let plan = plan(IN_ORDER_OF_SIZE).await;
    assert_eq!(build_sides(&plan)[0], ["s_ref", "d_key"]);
}

#[tokio::test]
async fn joins_do_not_carry_keys_past_a_computation() {
    let sql = "SELECT f_key + s_ref FROM fact, dim, sub WHERE f_ref = d_key AND d_ref = s_key ORDER BY 1";
    assert_eq!(build_sides(&plan(sql).await)[0], ["s_ref", "d_key"]);
    let rows = async |with_rule| context(with_rule).sql(sql).await.unwrap().collect().await.unwrap();
    assert_eq!(rows(true).await, rows(false).await);
}

#[tokio::test]
async fn reordering_preserves_the_result() {
    let sql = "SELECT * FROM fact, dim, sub WHERE f_ref = d_key AND d_ref = s_key AND f_key + s_key > 9000 ORDER BY f_key";
    let mut answers = Vec::new();
    for with_rule in [true, false] {
        let batches = context(with_rule).sql(sql).await.unwrap().collect().await.unwrap();
        answers.push(pretty_format_batches(&batches).unwrap().to_string());
    }
    assert_eq!(answers[0], answers[1]);
    assert!(answers[0].lines().count() > 900);
}

#[tokio::test]
async fn an_anti_join_builds_on_a_small_join_result() {
    let sql = "SELECT f.f_key FROM fact f, dim, sub WHERE f_ref = d_key AND d_ref = s_key AND s_ref + 1 = 2 \
               AND NOT EXISTS (SELECT * FROM fact other WHERE other.f_key = f.f_key + 9000) ORDER BY 1";
    let plan = plan(sql).await;
    let mut builds_on_joins = Vec::new();
    plan.apply(|node| {
        let join = node.downcast_ref::<HashJoinExec>();
        builds_on_joins.extend(join.map(|join| !build_sides(join.left()).is_empty()));
        Ok(TreeNodeRecursion::Continue)
    })
    .unwrap();
    assert!(builds_on_joins[0]);
    let rows = async |with_rule| context(with_rule).sql(sql).await.unwrap().collect().await.unwrap();
    assert_eq!(rows(true).await, rows(false).await);
}

#[tokio::test]
async fn outer_joins_and_pairs_are_left_alone() {
    for sql in [
        "SELECT * FROM fact LEFT JOIN dim ON f_ref = d_key LEFT JOIN sub ON d_ref = s_key",
        "SELECT * FROM fact, dim WHERE f_ref = d_key",
    ] {
        let state = context(false).state();
        let logical = context(false).sql(sql).await.unwrap().into_optimized_plan().unwrap();
        let before = state.query_planner().create_physical_plan(&logical, &state).await.unwrap();
        let after = JoinOrder.optimize(Arc::clone(&before), state.config_options()).unwrap();
        assert_eq!(build_sides(&before), build_sides(&after));
        assert_eq!(projections(&before), projections(&after));
    }
}

fn projections(plan: &Arc<dyn ExecutionPlan>) -> usize {
    let mut count = 0;
    plan.apply(|node| {
        count += usize::from(node.downcast_ref::<ProjectionExec>().is_some());
        Ok(TreeNodeRecursion::Continue)
    })
    .unwrap();
    count
}

#[tokio::test]
async fn many_tables_are_ordered_too() {
    let joins: String = (1..=11).map(|n| format!("JOIN dim d{n} ON f_ref = d{n}.d_key ")).collect();
    let sql = format!("SELECT f_key, s_ref FROM fact {joins} JOIN sub ON d11.d_ref = s_key ORDER BY 1");
    // The fact table comes last, when all others are joined.
    let plan = plan(&sql).await;
    let sides = build_sides(&plan);
    assert!(sides.len() == 12 && sides[0].iter().any(|column| column.starts_with("d_")), "{sides:?}");
    let rows = async |with_rule| {
        pretty_format_batches(&context(with_rule).sql(&sql).await.unwrap().collect().await.unwrap())
            .unwrap()
            .to_string()
    };
    assert_eq!(rows(true).await, rows(false).await);
}
