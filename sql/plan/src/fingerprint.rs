//! Detects identical subplans, so that they are computed once. For example, a query that reads a view twice
//! contains its plan twice.
//!
//! Two subplans are identical if their encodings, including the lists of files that they scan, are equal and
//! they call no volatile function.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::{
    common::{Result, tree_node::TreeNodeRecursion},
    physical_expr_common::physical_expr::is_volatile,
    physical_plan::{
        ExecutionPlan,
        aggregates::AggregateExec,
        joins::{CrossJoinExec, HashJoinExec, NestedLoopJoinExec, SortMergeJoinExec},
        windows::{BoundedWindowAggExec, WindowAggExec},
    },
};

use crate::{
    exec::codec, match_recognize::MatchRecognizeExec, program::ProgramExec, recursion::RecursionExec,
    table_function::TableFunctionExec, tree::Tree as _,
};

/// Returns a key that is equal for identical plans, or `None` if the plan should not be shared:
///
/// - It has no join, aggregation or window, so recomputing it is cheaper than storing its output.
/// - It calls a volatile function, and each use must get its own values.
/// - It cannot be encoded.
pub fn fingerprint(plan: &Arc<dyn ExecutionPlan>) -> Result<Option<Bytes>> {
    if !plan.exists(|node| Ok(is_costly(node)))? || plan.exists(has_volatile)? {
        return Ok(None);
    }
    Ok(codec::identity(plan).ok())
}

/// Returns whether the node itself calls a volatile function such as `RAND` or `UUID`, or runs a program, a
/// library or a recursion.
pub fn has_volatile(node: &Arc<dyn ExecutionPlan>) -> Result<bool> {
    let mut found = node.is::<ProgramExec>()
        || node.is::<TableFunctionExec>()
        || node.is::<RecursionExec>()
        || node.is::<MatchRecognizeExec>();
    node.apply_expressions(&mut |expression| {
        found |= is_volatile(expression);
        Ok(if found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(found)
}

fn is_costly(node: &Arc<dyn ExecutionPlan>) -> bool {
    node.is::<AggregateExec>()
        || node.is::<HashJoinExec>()
        || node.is::<SortMergeJoinExec>()
        || node.is::<NestedLoopJoinExec>()
        || node.is::<CrossJoinExec>()
        || node.is::<WindowAggExec>()
        || node.is::<BoundedWindowAggExec>()
}
