//! Keeps DataFusion from dropping or moving the sorts around limits, unions, hash joins and computed keys,
//! where that is wrong.

use std::sync::Arc;

use datafusion::{
    common::{
        JoinType, Result,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    config::ConfigOptions,
    logical_expr::Operator,
    physical_expr::{
        PhysicalExprRef,
        expressions::{BinaryExpr, NegativeExpr},
    },
    physical_expr_common::physical_expr::is_volatile,
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        ExecutionPlan, aggregates::AggregateExec, filter::FilterExec, joins::HashJoinExec,
        limit::GlobalLimitExec, projection::ProjectionExec, sorts::sort::SortExec, union::UnionExec,
    },
};

use super::padded_columns::{has_constant, hide_properties};
use crate::tree::Tree as _;

type Plan = Arc<dyn ExecutionPlan>;

/// Must run before `EnsureRequirements`.
#[derive(Debug)]
pub struct SoundOrderings;

impl PhysicalOptimizerRule for SoundOrderings {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        let plan = plan.transform_down(lift_projection).data()?.transform_up(hide_sorted_input).data()?;
        hide_orders(plan.transform_up(hide_volatile_inputs).data()?, false).data()
    }

    fn name(&self) -> &str {
        "sound_orderings"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// Moves a projection from between a limit and its sort. If it dropped the sort keys there, the sort would
/// count as unused.
fn lift_projection(node: Plan) -> Result<Transformed<Plan>> {
    if let Some(limit) = node.downcast_ref::<GlobalLimitExec>()
        && let Some(projection) = limit.input().downcast_ref::<ProjectionExec>()
        && is_full_sort(projection.input())
    {
        let limited = GlobalLimitExec::new(Arc::clone(projection.input()), limit.skip(), limit.fetch());
        let lifted = ProjectionExec::try_new(projection.expr().to_vec(), Arc::new(limited))?;
        return Ok(Transformed::yes(Arc::new(lifted)));
    }
    Ok(Transformed::no(node))
}

fn is_full_sort(plan: &Plan) -> bool {
    match plan.downcast_ref::<ProjectionExec>() {
        Some(projection) => is_full_sort(projection.input()),
        None => plan.is::<SortExec>() && plan.fetch().is_none(),
    }
}

/// Hides the order of its input from a node that would draw a false conclusion from it.
fn hide_sorted_input(node: Plan) -> Result<Transformed<Plan>> {
    let [input] = node.children()[..] else { return Ok(Transformed::no(node)) };
    // The limit of a sort would move down to an earlier sort, past the nodes that drop or merge rows.
    let is_top_n = node.is::<SortExec>() && node.fetch().is_some();
    // A `DISTINCT` with a limit fails on sorted input.
    let mut is_misled = is_top_n
        || node.downcast_ref::<AggregateExec>().is_some_and(|groups| groups.limit_options().is_some());
    if !node.is::<FilterExec>() {
        node.apply_expressions(&mut |expression| {
            is_misled |= expression.exists(|part| Ok(only_seems_monotonic(part)))?;
            Ok(TreeNodeRecursion::Continue)
        })?;
    }
    // Each input of a union would omit its own constant keys. Their merge and their shared threshold need all.
    let sorts_union = node.is::<SortExec>() && input.exists(|below| Ok(below.is::<UnionExec>()))?;
    let loses_constant =
        sorts(&node) && has_constant(input) && input.exists(|below| Ok(fixes_expression(below)))?;
    if sorts_union || loses_constant || is_misled && input.exists(|below| Ok(sorts(below)))? {
        return node.map_children(|input| hide_properties(input).map(Transformed::yes));
    }
    Ok(Transformed::no(node))
}

/// A sort omits the keys that `a % 2 = 0` makes constant. The filter forgets such a constant when a later
/// rule gives it a projection, and the plan is then refused.
fn fixes_expression(node: &Plan) -> bool {
    node.is::<FilterExec>()
        && node
            .properties()
            .equivalence_properties()
            .constants()
            .iter()
            .any(|constant| !constant.expr.children().is_empty())
}

/// DataFusion takes `RAND_INTEGER(2)` for a constant, because its argument is one, and two such columns for
/// equal. It would then omit sorts and exchanges, and close groups early.
fn hide_volatile_inputs(node: Plan) -> Result<Transformed<Plan>> {
    if !(sorts(&node) || node.is::<AggregateExec>() || node.is::<HashJoinExec>()) {
        return Ok(Transformed::no(node));
    }
    node.map_children(|input| match shows_volatile(&input)? {
        true => hide_properties(input).map(Transformed::yes),
        false => Ok(Transformed::no(input)),
    })
}

/// Returns whether the plan evaluates a volatile expression whose properties are not hidden yet.
fn shows_volatile(plan: &Plan) -> Result<bool> {
    let mut found = false;
    plan.apply(|node| {
        // The inputs of a sort or an aggregation are hidden already, and their outputs must stay known.
        if sorts(node) || node.is::<AggregateExec>() {
            return Ok(TreeNodeRecursion::Jump);
        }
        node.apply_expressions(&mut |expression| {
            found |= is_volatile(expression);
            Ok(TreeNodeRecursion::Continue)
        })
    })?;
    Ok(found)
}

/// NaN stays last if negated, and `AND` and `OR` move NULLs.
fn only_seems_monotonic(expression: &PhysicalExprRef) -> bool {
    let is_logical = |binary: &BinaryExpr| matches!(binary.op(), Operator::And | Operator::Or);
    expression.is::<NegativeExpr>() || expression.downcast_ref().is_some_and(is_logical)
}

/// Hides the nodes whose order DataFusion misjudges. `is_sorted_later` says that a sort above could be pushed
/// down to `node`, or dropped because of its order.
fn hide_orders(node: Plan, is_sorted_later: bool) -> Result<Transformed<Plan>> {
    let is_misjudged = is_misjudged(&node, is_sorted_later);
    let (sorts, mut keeps_order) = (sorts(&node), node.maintains_input_order().into_iter());
    let node = node.map_children(|input| {
        let passes_sort = keeps_order.next() == Some(true) && is_sorted_later && !is_misjudged;
        hide_orders(input, sorts || passes_sort)
    })?;
    if is_misjudged { hide_properties(node.data).map(Transformed::yes) } else { Ok(node) }
}

fn is_misjudged(node: &Plan, is_sorted_later: bool) -> bool {
    if let Some(join) = node.downcast_ref::<HashJoinExec>()
        && matches!(join.join_type(), JoinType::Inner | JoinType::Right)
    {
        // The join claims the build side's order within the probe side's, although probe rows can tie.
        let appends_order = may_be_sorted(join.left()) && (is_sorted_later || may_be_sorted(join.right()));
        // A sort below the join omits constant keys, but the join forgets that they are constant.
        return appends_order || is_sorted_later && has_constant(join.right());
    }
    // A sort below an `OFFSET` would fetch too few rows.
    let has_offset = node.downcast_ref::<GlobalLimitExec>().is_some_and(|limit| limit.skip() > 0);
    // A sort below a union omits keys that repeat another, but the union forgets that they are equal.
    is_sorted_later && (has_offset || node.is::<UnionExec>())
}

/// The sorts that operators require are not in the plan yet, so its properties cannot tell.
fn may_be_sorted(plan: &Plan) -> bool {
    let mut inputs = plan.children().into_iter().zip(plan.maintains_input_order());
    sorts(plan) || inputs.any(|(input, keeps_order)| keeps_order && may_be_sorted(input))
}

/// Returns whether the node is a sort, or will get one below it.
pub(super) fn sorts(node: &Plan) -> bool {
    node.is::<SortExec>() || node.required_input_ordering().iter().any(Option::is_some)
}
