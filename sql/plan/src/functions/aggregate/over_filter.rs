//! Moves the `FILTER` of an `OVER` aggregate into its argument. DataFusion loses the clause when it
//! serializes a plan for workers.

use datafusion::{
    common::{Result, tree_node::Transformed},
    functions_nested::expr_fn::{flatten, make_array},
    logical_expr::{Expr, WindowFunctionDefinition, expr::NullTreatment, lit, when},
};

/// Makes the rows that fail the filter of a primitive aggregate NULL, which it skips.
pub fn into_argument(expr: Expr) -> Result<Transformed<Expr>> {
    let Expr::WindowFunction(mut call) = expr else { return Ok(Transformed::no(expr)) };
    let filter = call.params.filter.as_deref_mut().filter(|filter| **filter != lit(true));
    let (WindowFunctionDefinition::AggregateUDF(function), Some(filter), Some(value)) =
        (&call.fun, filter, call.params.args.first_mut())
    else {
        return Ok(Transformed::no(Expr::WindowFunction(call)));
    };
    // A clause remains, because it selects the streaming operator for which savepoints have state.
    let condition = std::mem::replace(filter, lit(true));
    let skips_nulls = Some(NullTreatment::IgnoreNulls);
    if !matches!(function.name(), "array_agg" | "distinct_values")
        || call.params.null_treatment == skips_nulls
    {
        *value = when(condition, value.clone()).end()?;
        return Ok(Transformed::yes(Expr::WindowFunction(call)));
    }
    // NULLs that pass the filter must stay, so each value is collected as an array.
    *value = when(condition, make_array(vec![value.clone()])).end()?;
    call.params.null_treatment = skips_nulls;
    Ok(Transformed::yes(flatten(Expr::WindowFunction(call))))
}
