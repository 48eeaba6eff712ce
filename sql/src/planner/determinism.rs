//! Decides whether rerunning a batch fragment produces the same rows. If not, the consumers of its earlier
//! output must rerun too, or the job would mix rows from two attempts.
//!
//! Doubtful cases count as nondeterministic, which only costs extra work after an output is lost.
//! Floating-point sums count as deterministic although their last digits depend on row order, because each
//! key's value comes from a single attempt.
//!
//! A fragment is the part of the physical plan that one vertex runs.

use std::sync::Arc;

use datafusion::{
    error::Result,
    physical_plan::{
        ExecutionPlan,
        aggregates::AggregateExec,
        windows::{BoundedWindowAggExec, WindowAggExec},
    },
};
use thalweg_plan::{
    fingerprint::has_volatile,
    functions::user::ExternalFunction,
    table_function::{Library, TableFunctionExec},
    tree::Tree as _,
};

/// The DataFusion aggregates whose result depends on row order. `functions/aggregate` lowers `LISTAGG`,
/// `COLLECT` and others to these.
const ORDER_DEPENDENT: [&str; 4] = ["array_agg", "first_value", "last_value", "string_agg"];

/// Returns whether every run of the fragment produces the same rows.
pub(super) fn is_deterministic(plan: &Arc<dyn ExecutionPlan>) -> Result<bool> {
    let varies = plan.exists(|node| {
        Ok(has_volatile(node)? || predicts(node) || (depends_on_order(node) && !inputs_ordered(node)))
    })?;
    Ok(!varies)
}

/// A model's server may answer differently each time.
fn predicts(node: &Arc<dyn ExecutionPlan>) -> bool {
    node.downcast_ref::<TableFunctionExec>().is_some_and(|node| node.call.spec.library == Library::Prediction)
}

/// Returns whether the result depends on input order, as with a limit, the numbering of ties or `LISTAGG`.
fn depends_on_order(node: &Arc<dyn ExecutionPlan>) -> bool {
    if let Some(aggregate) = node.downcast_ref::<AggregateExec>() {
        let mut functions = aggregate.aggr_expr().iter();
        return functions.any(|call| {
            ORDER_DEPENDENT.iter().any(|name| call.fun().name().eq_ignore_ascii_case(name))
                || ExternalFunction::of_aggregate(call.fun()).is_some()
        });
    }
    node.fetch().is_some() || node.is::<WindowAggExec>() || node.is::<BoundedWindowAggExec>()
}

/// Returns whether the node's input order is reproducible, meaning that nothing below it interleaves
/// concurrent streams. A sort does not help, because ties stay in arrival order.
fn inputs_ordered(node: &Arc<dyn ExecutionPlan>) -> bool {
    let children = node.children();
    children.into_iter().all(|child| !interleaves(child) && inputs_ordered(child))
}

fn interleaves(node: &Arc<dyn ExecutionPlan>) -> bool {
    matches!(
        node.name(),
        "ExchangeSourceExec"
            | "RepartitionExec"
            | "CoalescePartitionsExec"
            | "InterleaveExec"
            | "SortPreservingMergeExec"
    )
}
