//! Makes one group of all rows for a `HAVING` without `GROUP BY`. DataFusion does so only for an aggregate.

use datafusion::execution::SessionState;
use sqlparser::ast::{BinaryOperator, Expr, GroupByExpr, OrderBy, Select};

use crate::{
    bind::{functions::UserFunctions, subqueries::own_expressions},
    error::PlanError,
    parser::parse_expression,
};

/// Adds an aggregate to the `HAVING` of a `SELECT` that has neither keys nor aggregates.
pub fn group_all(
    select: &mut Select,
    order_by: &mut Option<OrderBy>,
    state: &SessionState,
    functions: &UserFunctions,
) -> Result<(), PlanError> {
    let has_no_keys = matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty());
    if select.having.is_none() || !has_no_keys {
        return Ok(());
    }
    let mut aggregates = false;
    let mut find = |expr: &mut Expr| {
        if let Expr::Function(call) = expr
            && call.over.is_none()
        {
            let name = call.name.to_string().to_lowercase();
            aggregates |= functions.is_aggregate(call)
                || state.aggregate_functions().contains_key(name.trim_matches(['`', '"']));
        }
    };
    own_expressions(&mut select.projection, &mut find);
    own_expressions(&mut select.having, &mut find);
    own_expressions(&mut select.qualify, &mut find);
    own_expressions(order_by, &mut find);
    if aggregates { Ok(()) } else { add(&mut select.having, "COUNT(*) >= 0") }
}

/// Adds a condition to `HAVING`.
pub fn add(having: &mut Option<Expr>, condition: &str) -> Result<(), PlanError> {
    let added = parse_expression(condition)?;
    *having = Some(match having.take() {
        Some(written) => Expr::BinaryOp {
            left: Box::new(added),
            op: BinaryOperator::And,
            right: Box::new(Expr::Nested(Box::new(written))),
        },
        None => added,
    });
    Ok(())
}
