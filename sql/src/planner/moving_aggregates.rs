//! Gives a batch `PERCENTILE` or `COLLECT` with `OVER` an aggregate of its own. The analyzer has made it a function
//! of an array with the frame's values, which a stream stores, but whose size for all rows is quadratic.

use std::sync::Arc;

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{
        Expr, LogicalPlan, Projection, Window, WindowFunctionDefinition,
        expr::{WindowFunction, WindowFunctionParams},
        ident,
    },
};
use thalweg_plan::{
    bare_expr::unaliased,
    functions::aggregate::{moving_multiset, moving_percentile},
    tree::{LogicalTree as _, Tree as _},
};

/// Rewrites an analyzed plan, in which a projection that finishes its calls still follows each window. The
/// optimizer then drops the unused arrays.
pub(super) fn lower(plan: LogicalPlan) -> Result<LogicalPlan> {
    let lowered = plan.rewrite_plans_up(|node| {
        let LogicalPlan::Projection(projection) = &node else { return Ok(Transformed::no(node)) };
        let LogicalPlan::Window(window) = projection.input.as_ref() else { return Ok(Transformed::no(node)) };
        let mut calls = window.window_expr.clone();
        let mut replace = |expr: Expr| {
            let Some(call) = moving_call(&expr, window) else { return Ok(Transformed::no(expr)) };
            let name = format!("{expr}#{}", calls.len());
            calls.push(call.alias(&name));
            Ok(Transformed::yes(ident(name)))
        };
        let columns = projection.expr.iter().map(|expr| expr.clone().transform_up(&mut replace).data());
        let columns = columns.collect::<Result<Vec<_>>>()?;
        if calls.len() == window.window_expr.len() {
            return Ok(Transformed::no(node));
        }
        let window = Arc::new(LogicalPlan::Window(Window::try_new(calls, Arc::clone(&window.input))?));
        let projection = Projection::try_new_with_schema(columns, window, Arc::clone(&projection.schema))?;
        Ok(Transformed::yes(LogicalPlan::Projection(projection)))
    });
    lowered.data()
}

/// Returns the call that replaces `expr`, if that is a percentile or a multiset of one of the window's arrays.
fn moving_call(expr: &Expr, window: &Window) -> Option<Expr> {
    let Expr::ScalarFunction(finish) = expr else { return None };
    let [Expr::Column(values), constants @ ..] = &finish.args[..] else { return None };
    let function = match finish.name() {
        "percentile_of" => moving_percentile(),
        "multiset" => moving_multiset(),
        _ => return None,
    };
    let index =
        window.schema.maybe_index_of_column(values)?.checked_sub(window.input.schema().fields().len())?;
    let Expr::WindowFunction(collect) = unaliased(&window.window_expr[index]) else { return None };
    (collect.fun.name() == "array_agg" && constants.iter().all(is_constant)).then(|| {
        let args = [&collect.params.args[..1], constants].concat();
        Expr::from(WindowFunction {
            fun: WindowFunctionDefinition::AggregateUDF(function),
            params: WindowFunctionParams { args, null_treatment: None, ..collect.params.clone() },
        })
    })
}

fn is_constant(expr: &Expr) -> bool {
    let has_subquery = expr.exists(|part| Ok(matches!(part, Expr::ScalarSubquery(_)))).unwrap_or(true);
    !expr.is_volatile() && !expr.contains_outer() && !has_subquery
}
