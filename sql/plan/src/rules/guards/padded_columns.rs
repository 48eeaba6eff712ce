//! Hides what is known about an input from the operators that pad its columns with NULLs: outer joins and
//! grouping sets.
//!
//! DataFusion takes a constant or sorted input column for constant or sorted in their output too, and then
//! omits sorts or closes groups early.

use std::sync::Arc;

use datafusion::{
    common::{
        JoinType, Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    config::ConfigOptions,
    physical_expr::utils::collect_columns,
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        ExecutionPlan, ExecutionPlanProperties as _,
        aggregates::AggregateExec,
        joins::{HashJoinExec, NestedLoopJoinExec, SortMergeJoinExec},
    },
};

use crate::{exec::PartitionwiseUnionExec, tree::Tree as _};

/// Must run before `EnsureRequirements`.
#[derive(Debug)]
pub struct PaddedColumns;

impl PhysicalOptimizerRule for PaddedColumns {
    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, _: &ConfigOptions) -> Result<Arc<dyn ExecutionPlan>> {
        plan.transform_up(|node| {
            let mut hidden = inputs_to_hide(&node).into_iter();
            node.map_children(|input| {
                if hidden.next() != Some(true) {
                    return Ok(Transformed::no(input));
                }
                hide_properties(input).map(Transformed::yes)
            })
        })
        .data()
    }

    fn name(&self) -> &str {
        "padded_columns"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// Wraps a plan in a union of one, which passes batches through and claims nothing about them.
pub fn hide_properties(plan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let schema = plan.schema();
    Ok(Arc::new(PartitionwiseUnionExec::try_new(vec![plan], schema)?))
}

fn inputs_to_hide(node: &Arc<dyn ExecutionPlan>) -> Vec<bool> {
    if let Some(aggregate) = node.downcast_ref::<AggregateExec>() {
        return vec![aggregate.group_expr().groups().len() > 1];
    }
    let padded = match join_type(node) {
        Some(JoinType::Left) => [false, true],
        Some(JoinType::Right) => [true, false],
        Some(JoinType::Full) => [true, true],
        _ => return Vec::new(),
    };
    node.children().into_iter().zip(padded).map(|(input, padded)| padded && has_constant(input)).collect()
}

fn join_type(node: &Arc<dyn ExecutionPlan>) -> Option<JoinType> {
    let hashed = node.downcast_ref::<HashJoinExec>().map(|join| *join.join_type());
    hashed
        .or_else(|| node.downcast_ref::<SortMergeJoinExec>().map(SortMergeJoinExec::join_type))
        .or_else(|| node.downcast_ref::<NestedLoopJoinExec>().map(|join| *join.join_type()))
}

/// Returns whether a column of the plan is known to be constant.
pub(super) fn has_constant(input: &Arc<dyn ExecutionPlan>) -> bool {
    input
        .equivalence_properties()
        .constants()
        .iter()
        .any(|constant| !collect_columns(&constant.expr).is_empty())
}
