//! Decides whether rerunning a batch fragment produces the same rows. If not, the consumers of its earlier
//! output must rerun too, or the job would mix rows from two attempts.
//!
//! Doubtful cases count as nondeterministic, which only costs extra work after an output is lost.
//! That includes sums of floats: a row whose last digits change may go to another consumer.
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
    exec::ConnectorSourceExec,
    fingerprint::has_volatile,
    functions::user::{ExternalFunction, calls_user_function},
    tree::Tree as _,
};

use crate::sharing::{changing_table::may_change, repeatable::ignores_order};

/// Returns whether every run of the fragment produces the same rows.
pub(super) fn is_deterministic(plan: &Arc<dyn ExecutionPlan>) -> Result<bool> {
    let varies = plan.exists(|node| {
        Ok(has_volatile(node)?
            || calls_user_function(node)?
            || node
                .downcast_ref::<ConnectorSourceExec>()
                .is_some_and(|source| may_change(&source.scan.table))
            || has_user_aggregate(node)
            || (depends_on_order(node) && !inputs_ordered(node)))
    })?;
    Ok(!varies)
}

fn has_user_aggregate(node: &Arc<dyn ExecutionPlan>) -> bool {
    let mut calls = node.downcast_ref::<AggregateExec>().into_iter().flat_map(|it| it.aggr_expr());
    calls.any(|call| ExternalFunction::of_aggregate(call.fun()).is_some())
}

/// Returns whether the result depends on input order, as with a limit, the numbering of ties or `LISTAGG`.
fn depends_on_order(node: &Arc<dyn ExecutionPlan>) -> bool {
    if let Some(aggregate) = node.downcast_ref::<AggregateExec>() {
        return !aggregate.aggr_expr().iter().all(|call| ignores_order(call.fun(), call.field().data_type()));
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
