//! Rewrites `WITHIN GROUP (ORDER BY ...)`. The sort key of a percentile becomes its first argument, and any
//! other aggregate gets the order inside its parentheses.

use std::{mem::take, ops::ControlFlow};

use datafusion::execution::SessionState;
use sqlparser::ast::{
    DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArguments, Ident, ObjectName, Query, Value,
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::walk;

use crate::error::PlanError;

/// Rewrites all calls of built-in functions. Those of users' functions must be resolved already.
pub fn rewrite(query: &mut Query, state: &SessionState) -> Result<(), PlanError> {
    let flow = walk::expressions_mut(query, |expr| {
        let Expr::Function(call) = expr else { return ControlFlow::Continue(()) };
        let Err(reason) = rewrite_call(call, state) else { return ControlFlow::Continue(()) };
        let name = call.name.to_string();
        ControlFlow::Break(PlanError::new(SqlErrorCode::Invalid, format!("`{name}` {reason}")).about(name))
    });
    flow.break_value().map_or(Ok(()), Err)
}

fn rewrite_call(call: &mut Function, state: &SessionState) -> Result<(), &'static str> {
    let FunctionArguments::List(list) = &mut call.args else { return Ok(()) };
    let name = call.name.to_string().to_lowercase();
    let order = take(&mut call.within_group);
    let is_distinct = list.duplicate_treatment == Some(DuplicateTreatment::Distinct);
    let is_order = |clause: &FunctionArgumentClause| matches!(clause, FunctionArgumentClause::OrderBy(_));
    match name.as_str() {
        "percentile_cont" | "percentile_disc" | "corr" | "covar_pop" | "covar_samp" if is_distinct => {
            return Err("takes no `DISTINCT`: select the distinct rows in a subquery");
        }
        _ if !order.is_empty() && list.clauses.iter().any(is_order) => {
            return Err("has both `ORDER BY` and `WITHIN GROUP`: keep one of them");
        }
        "percentile_cont" | "percentile_disc" => {
            let ([key], 1) = (&order[..], list.args.len()) else {
                return Err("takes a fraction, followed by `WITHIN GROUP (ORDER BY value)` with one value");
            };
            if list.args[0].to_string().parse().is_ok_and(|fraction: f64| !(0.0..=1.0).contains(&fraction)) {
                return Err("has a fraction that must be a constant from 0 to 1");
            }
            let argument = |expr| FunctionArg::Unnamed(FunctionArgExpr::Expr(expr));
            list.args.insert(0, argument(key.expr.clone()));
            list.args.push(argument(Expr::value(Value::Boolean(key.options.asc == Some(false)))));
        }
        _ if order.is_empty() => {}
        _ if state.aggregate_functions().contains_key(&name) => {
            list.clauses.push(FunctionArgumentClause::OrderBy(order));
        }
        // `clauses` has refused this, unless a restored stream has it.
        _ if state.scalar_functions().contains_key(&name) => {}
        _ => {
            return Err(
                "takes no `WITHIN GROUP`, which is for aggregates such as `LISTAGG` and `PERCENTILE_CONT`",
            );
        }
    }
    // `ANY_VALUE` runs as `MIN`, which would ignore the order.
    if name == "any_value" && list.clauses.iter().any(is_order) {
        call.name = ObjectName::from(vec![Ident::new("first_value")]);
    }
    Ok(())
}
