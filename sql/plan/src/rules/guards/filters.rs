//! Guards filter pushdown, which moves some conditions too far and merges some comparisons wrongly.

use std::sync::Arc;

use datafusion::{
    common::{Result, ScalarValue, tree_node::Transformed},
    logical_expr::{
        BinaryExpr, Expr, Filter, LogicalPlan, Operator, binary_expr, lit,
        utils::{conjunction, split_conjunction},
    },
    optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule, push_down_filter::PushDownFilter},
};

use crate::tree::{LogicalTree as _, Tree as _};

/// DataFusion's `push_down_filter` without those faults. It still moves conditions that may fail.
#[derive(Debug, Default)]
pub struct GuardedPushDownFilter(PushDownFilter);

impl OptimizerRule for GuardedPushDownFilter {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.0.apply_order()
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        if stops_filters(&plan) {
            return separate_random_conditions(plan);
        }
        normalize_filters(plan)?.transform_data(|plan| self.0.rewrite(plan, config))
    }
}

/// DataFusion pushes a condition without columns below any node. But a total has a row even for an empty
/// input, and a lookup or temporal join needs its table. A random key would be drawn a second time.
fn stops_filters(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Filter(filter) => {
            stops_filters(&filter.input) || filter.predicate.is_volatile() && combines_rows(&filter.input)
        }
        LogicalPlan::Aggregate(aggregate) => {
            matches!(aggregate.group_expr[..], [] | [Expr::GroupingSet(_)])
                || aggregate.group_expr.iter().any(Expr::is_volatile)
        }
        LogicalPlan::Extension(extension) => {
            matches!(extension.node.name(), "AsOf" | "TableFunction" | "MatchRecognize")
        }
        _ => false,
    }
}

/// Below such a node, a random condition would sample the input instead of the result.
fn combines_rows(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Filter(filter) => combines_rows(&filter.input),
        other => matches!(
            other,
            LogicalPlan::Aggregate(_)
                | LogicalPlan::Window(_)
                | LogicalPlan::Join(_)
                | LogicalPlan::Unnest(_)
        ),
    }
}

/// Puts the other conditions into a filter of their own, which may still move down.
fn separate_random_conditions(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Filter(filter) = &plan else { return Ok(Transformed::no(plan)) };
    let (random, others): (Vec<Expr>, Vec<Expr>) =
        split_conjunction(&filter.predicate).into_iter().cloned().partition(Expr::is_volatile);
    let (Some(random), Some(others)) = (conjunction(random), conjunction(others)) else {
        return Ok(Transformed::no(plan));
    };
    let below = LogicalPlan::Filter(Filter::try_new(others, Arc::clone(&filter.input))?);
    Ok(Transformed::yes(LogicalPlan::Filter(Filter::try_new(random, Arc::new(below))?)))
}

/// Normalizes the adjacent filters at the top of the plan, which are about to be merged.
fn normalize_filters(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match plan {
        LogicalPlan::Filter(_) => {
            plan.rewrite_expressions(normalize)?.transform_data(|plan| plan.map_children(normalize_filters))
        }
        other => Ok(Transformed::no(other)),
    }
}

/// DataFusion takes `k = 1 AND 1 = k` for a contradiction, and `k > 1 AND k > NULL` for `k > 1`. Such forms
/// come from join conditions and constant columns, after expressions have been simplified.
fn normalize(condition: Expr) -> Result<Transformed<Expr>> {
    use Operator::{And, Eq, Gt, GtEq, Lt, LtEq};
    let is_null = |side: &Expr| side.as_literal().is_some_and(ScalarValue::is_null);
    let normal = match &condition {
        Expr::BinaryExpr(BinaryExpr { op: And, .. }) => return condition.map_children(normalize),
        Expr::BinaryExpr(BinaryExpr { left, op: op @ (Eq | Lt | LtEq | Gt | GtEq), right }) => {
            match (&**left, &**right) {
                _ if is_null(left) || is_null(right) => Some(lit(false)),
                (value @ Expr::Literal(..), column @ Expr::Column(_)) => {
                    op.swap().map(|op| binary_expr(column.clone(), op, value.clone()))
                }
                _ => None,
            }
        }
        _ => None,
    };
    Ok(normal.map_or(Transformed::no(condition), Transformed::yes))
}
