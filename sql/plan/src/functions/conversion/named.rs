//! Makes casts visible in the column names of aggregate and window calls.
//!
//! DataFusion names a call's output column after the call but omits casts, so `MIN(x)` and
//! `MIN(CAST(x AS INT))` would collide. Such casts are therefore planned as calls of `cast_to`. Once the
//! names are fixed, `CastRewrite` turns a call back into a cast if DataFusion's cast behaves the same.

use datafusion::{
    common::{Result, tree_node::Transformed},
    logical_expr::{
        Expr, SortExpr,
        expr::{Cast, TryCast},
        planner::{ExprPlanner, PlannerResult, RawAggregateExpr, RawWindowExpr},
    },
};

use super::rewrite::cast_call;
use crate::tree::Tree as _;

/// Replaces casts inside aggregate and window calls with `cast_to`, then passes the call on to the next
/// planner.
#[derive(Debug)]
pub struct NamedCasts;

impl ExprPlanner for NamedCasts {
    fn plan_aggregate(&self, mut call: RawAggregateExpr) -> Result<PlannerResult<RawAggregateExpr>> {
        call.args = all_named(call.args)?;
        call.filter = filter_named(call.filter)?;
        call.order_by = order_named(call.order_by)?;
        Ok(PlannerResult::Original(call))
    }

    fn plan_window(&self, mut call: RawWindowExpr) -> Result<PlannerResult<RawWindowExpr>> {
        call.args = all_named(call.args)?;
        call.filter = filter_named(call.filter)?;
        call.partition_by = all_named(call.partition_by)?;
        call.order_by = order_named(call.order_by)?;
        Ok(PlannerResult::Original(call))
    }
}

fn all_named(exprs: Vec<Expr>) -> Result<Vec<Expr>> {
    exprs.into_iter().map(named).collect()
}

fn filter_named(filter: Option<Box<Expr>>) -> Result<Option<Box<Expr>>> {
    filter.map(|filter| named(*filter).map(Box::new)).transpose()
}

fn order_named(order: Vec<SortExpr>) -> Result<Vec<SortExpr>> {
    order.into_iter().map(|sort| Ok(SortExpr { expr: named(sort.expr)?, ..sort })).collect()
}

fn named(expr: Expr) -> Result<Expr> {
    let named = expr.transform_up(|expr| {
        Ok(match &expr {
            Expr::Cast(Cast { expr: inner, field }) => {
                Transformed::yes(cast_call(inner, field.data_type(), false)?.unwrap_or(expr))
            }
            Expr::TryCast(TryCast { expr: inner, field }) => {
                Transformed::yes(cast_call(inner, field.data_type(), true)?.unwrap_or(expr))
            }
            _ => Transformed::no(expr),
        })
    })?;
    Ok(named.data)
}
