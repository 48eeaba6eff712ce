//! Keeps the anti join of a correlated `NOT IN` from being null-aware without need.
//!
//! DataFusion makes it so if any column of its condition is nullable, and then cannot run it. But a NULL in a
//! correlated predicate only means that the row is not in the subquery.

use datafusion::{
    common::{Result, tree_node::Transformed},
    logical_expr::{
        ExprSchemable as _, LogicalPlan,
        utils::{merge_schema, split_conjunction},
    },
    optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule},
};

/// Must run right after `decorrelate_predicate_subquery`, which puts the comparison of the values first.
#[derive(Debug)]
pub struct NotInWithoutNulls;

impl OptimizerRule for NotInWithoutNulls {
    fn name(&self) -> &str {
        "not_in_without_nulls"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(&self, mut plan: LogicalPlan, _: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        if let LogicalPlan::Join(join) = &mut plan
            && join.null_aware
            && join.on.is_empty()
            && let Some(comparison) = join.filter.as_ref().map(|all| split_conjunction(all)[0])
            && !comparison.nullable(&merge_schema(&[&*join.left, &*join.right]))?
        {
            join.null_aware = false;
            return Ok(Transformed::yes(plan));
        }
        Ok(Transformed::no(plan))
    }
}
