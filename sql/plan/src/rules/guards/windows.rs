//! Keeps DataFusion from reversing a window, from taking its result for sorted, and from limiting its input,
//! where that changes a result.

use std::sync::Arc;

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    config::ConfigOptions,
    logical_expr::{LimitEffect, Operator, WindowFrameBound, WindowFrameUnits},
    physical_expr::{
        PhysicalExprRef,
        expressions::{BinaryExpr, Column, lit},
        window::{PlainAggregateWindowExpr, SlidingAggregateWindowExpr, StandardWindowExpr, WindowExpr},
    },
    physical_optimizer::{PhysicalOptimizerRule, limit_pushdown_past_window::LimitPushPastWindows},
    physical_plan::{
        ExecutionPlan, ExecutionPlanProperties as _,
        projection::ProjectionExec,
        windows::{BoundedWindowAggExec, WindowAggExec},
    },
};

use super::{orderings::sorts, padded_columns::hide_properties};
use crate::{functions::window::has_offset, tree::Tree as _};

type Plan = Arc<dyn ExecutionPlan>;
type Call = Arc<dyn WindowExpr>;

/// The aggregates that can retract rows, and give the same result in either order.
const REVERSIBLE: [&str; 4] = ["count", "sum", "min", "max"];

/// Must run before `EnsureRequirements`.
#[derive(Debug)]
pub struct SoundWindows;

impl PhysicalOptimizerRule for SoundWindows {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        plan.transform_up(|node| prevent_reversal(node)?.transform_data(hide_order_of_counts)).data()
    }

    fn name(&self) -> &str {
        "sound_windows"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// DataFusion saves a sort by running a window backwards, after which `ARRAY_AGG` lists its values backwards.
fn prevent_reversal(node: Plan) -> Result<Transformed<Plan>> {
    let can_reverse = |call: &Call| !call.order_by().is_empty() && call.get_reverse_expr().is_some();
    let is_safe = |call: &Call| aggregate_name(call).is_some_and(|name| REVERSIBLE.contains(&name));
    if calls(&node).iter().all(is_safe) || !calls(&node).iter().all(can_reverse) {
        return Ok(Transformed::no(node));
    }
    node.map_children(|input| {
        let may_be_sorted = input.exists(|below| Ok(sorts(below) || below.output_ordering().is_some()))?;
        if may_be_sorted { hide_properties(input).map(Transformed::yes) } else { Ok(Transformed::no(input)) }
    })
}

/// DataFusion takes a moving `COUNT` of a sorted or constant argument for ascending. It knows no order of
/// `count | 0`, and still knows the order and partitioning of the other columns.
fn hide_order_of_counts(node: Plan) -> Result<Transformed<Plan>> {
    if !calls(&node).iter().any(is_moving_count) {
        return Ok(Transformed::no(node));
    }
    let schema = node.schema();
    let first_call = schema.fields().len() - calls(&node).len();
    let mut columns = Vec::new();
    for (index, field) in schema.fields().iter().enumerate() {
        let mut column: PhysicalExprRef = Arc::new(Column::new(field.name(), index));
        if index >= first_call && is_moving_count(&calls(&node)[index - first_call]) {
            column = Arc::new(BinaryExpr::new(column, Operator::BitwiseOr, lit(0_i64)));
        }
        columns.push((column, field.name().clone()));
    }
    Ok(Transformed::yes(Arc::new(ProjectionExec::try_new(columns, node)?)))
}

fn is_moving_count(call: &Call) -> bool {
    let frame = call.get_window_frame();
    let is_bounded = !frame.start_bound.is_unbounded() && !frame.end_bound.is_unbounded();
    // A bound in months can move back at the end of a month.
    let may_move_back = frame.units == WindowFrameUnits::Range && has_offset(frame);
    aggregate_name(call) == Some("count") && (is_bounded || may_move_back)
}

/// Runs DataFusion's rule only if no window reads later rows or has partitions.
///
/// The rule takes the longest look-ahead of several windows instead of their sum, and does not count skipped
/// NULLs. With partitions, the limit then moves below the exchange, and a partition can lose its first rows.
#[derive(Debug, Default)]
pub struct GuardedWindowLimits(LimitPushPastWindows);

impl PhysicalOptimizerRule for GuardedWindowLimits {
    fn optimize(&self, plan: Plan, config: &ConfigOptions) -> Result<Plan> {
        let needs_all_rows = |call: &Call| !call.partition_by().is_empty() || looks_ahead(call);
        if plan.exists(|node| Ok(calls(node).iter().any(needs_all_rows)))? {
            return Ok(plan);
        }
        self.0.optimize(plan, config)
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        self.0.schema_check()
    }
}

fn looks_ahead(call: &Call) -> bool {
    let function = call.as_any().downcast_ref::<StandardWindowExpr>();
    matches!(call.get_window_frame().end_bound, WindowFrameBound::Following(_))
        || function.is_some_and(|it| !matches!(it.get_standard_func_expr().limit_effect(), LimitEffect::None))
}

/// Returns no calls unless the node is a window.
fn calls(node: &Plan) -> &[Call] {
    let bounded = node.downcast_ref::<BoundedWindowAggExec>().map(BoundedWindowAggExec::window_expr);
    bounded
        .or_else(|| node.downcast_ref::<WindowAggExec>().map(WindowAggExec::window_expr))
        .unwrap_or_default()
}

fn aggregate_name(call: &Call) -> Option<&str> {
    let aggregate = match call.as_any().downcast_ref::<PlainAggregateWindowExpr>() {
        Some(plain) => plain.get_aggregate_expr(),
        None => call.as_any().downcast_ref::<SlidingAggregateWindowExpr>()?.get_aggregate_expr(),
    };
    Some(aggregate.fun().name())
}
