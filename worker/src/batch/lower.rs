//! Swaps DataFusion's scans, joins, aggregates, sorts and windows in a plan for this module's operators.

use std::sync::Arc;

use datafusion::{
    common::tree_node::{Transformed, TransformedResult as _},
    error::Result,
    physical_plan::{
        aggregates::AggregateExec, filter::FilterExec, joins::HashJoinExec, projection::ProjectionExec,
        sorts::sort::SortExec,
    },
};
use thalweg_plan::{
    exec::key_filter::KeyFilterExec, match_recognize::MatchRecognizeExec, recursion::RecursionExec,
    table_function::TableFunctionExec, tree::Tree as _,
};

use super::{
    aggregate::{GroupingSets, HashAggregate, StateExchange},
    filter::Filter,
    join::{HashJoin, ReceivedKeys},
    match_recognize::MatchRecognize,
    measured::measure,
    node::{OperatorExec, Plan},
    project::{lower_arguments, lower_projection},
    recursion::lower_recursion,
    scan::Scan,
    shared::lower_shared,
    sort::lower_sort,
    table_function::lower_table_function,
    window::{TopRows, Window},
};
use crate::unnest::Unnesting;

/// How a plan's nodes are swapped.
#[derive(Clone, Copy, Default)]
pub struct Lowering {
    /// Whether rows may be dropped early: scans take conditions, and joins publish their keys.
    pub pushes_down: bool,
    /// Whether all of the plan's partitions will be run.
    pub is_whole: bool,
    /// Whether the operators are measured for `EXPLAIN ANALYZE`.
    pub is_measured: bool,
}

impl Lowering {
    /// Returns a plan with the same rows, partitions and order, whose operators spill when memory is short. It
    /// can be run once.
    pub fn apply(self, mut plan: Plan) -> Result<Plan> {
        if self.pushes_down {
            plan = plan.transform_down(Scan::lower).data()?.transform_down(TopRows::lower).data()?;
        }
        let plan = lower_operators(plan, self.pushes_down && self.is_whole)?;
        // A shared operator keeps its input, so nothing below it can be changed afterwards.
        lower_shared(if self.is_measured { measure(plan)? } else { plan })
    }
}

#[cfg(test)]
pub fn lower(plan: Plan, is_whole: bool) -> Result<Plan> {
    Lowering { pushes_down: true, is_whole, is_measured: false }.apply(plan)
}

fn lower_without_pushdowns(plan: Plan) -> Result<Plan> {
    Lowering::default().apply(plan)
}

fn lower_operators(plan: Plan, is_whole: bool) -> Result<Plan> {
    // From the top, because a join looks for the place of its key filter among DataFusion's nodes.
    plan.transform_down(|node| {
        let Some(lowered) = replacement(&node, is_whole)? else { return Ok(Transformed::no(node)) };
        OperatorExec::note_replaced(&lowered, node);
        Ok(Transformed::yes(lowered))
    })
    .data()
}

fn replacement(node: &Plan, is_whole: bool) -> Result<Option<Plan>> {
    let inputs = || node.children().into_iter().map(Arc::clone).collect();
    Ok(if let Some(join) = node.downcast_ref::<HashJoinExec>() {
        HashJoin::of(join, is_whole)?.map(|(join, inputs)| OperatorExec::plan(join, inputs, node))
    } else if let Some(join) = HashJoin::without_keys(node) {
        Some(OperatorExec::plan(join, inputs(), node))
    } else if let Some(filter) = node.downcast_ref::<KeyFilterExec>() {
        let (keys, input) = ReceivedKeys::of(filter)?;
        Some(OperatorExec::plan(keys, vec![input], node))
    } else if let Some(aggregate) = node.downcast_ref::<AggregateExec>() {
        lower_aggregate(aggregate, node)?
    } else if let Some(filter) = node.downcast_ref::<FilterExec>() {
        Filter::of(filter)?.map(|filter| OperatorExec::plan(filter, inputs(), node))
    } else if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
        lower_projection(projection, node)?
    } else if let Some(function) = node.downcast_ref::<TableFunctionExec>() {
        Some(lower_table_function(function, node))
    } else if let Some(unnesting) = Unnesting::of(node.as_ref()) {
        Some(OperatorExec::plan(unnesting, inputs(), node))
    } else if let Some(recursion) = node.downcast_ref::<RecursionExec>() {
        Some(lower_recursion(recursion, node, lower_without_pushdowns))
    } else if let Some(matches) = node.downcast_ref::<MatchRecognizeExec>() {
        let operator = MatchRecognize { spec: Arc::clone(&matches.spec), schema: node.schema() };
        Some(OperatorExec::plan(operator, inputs(), node))
    } else if let Some(sort) = node.downcast_ref::<SortExec>() {
        lower_sort(sort, node)?
    } else {
        Window::of(node).map(|window| OperatorExec::plan(window, inputs(), node))
    })
}

fn lower_aggregate(aggregate: &AggregateExec, node: &Plan) -> Result<Option<Plan>> {
    let (lowered, inputs) = (lower_arguments(aggregate)?, vec![Arc::clone(aggregate.input())]);
    let aggregate = lowered.as_ref().unwrap_or(aggregate);
    Ok(if let Some(operator) = HashAggregate::of(aggregate)? {
        Some(OperatorExec::plan(operator, vec![StateExchange::input_of(aggregate)], node))
    } else if let Some(sets) = GroupingSets::of(aggregate)? {
        Some(OperatorExec::plan(sets, inputs, node))
    } else {
        lowered.map(|aggregate| Arc::new(aggregate) as Plan)
    })
}
