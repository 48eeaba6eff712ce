//! Internal functions that rewrites of subqueries and set operations put into a plan.

use arrow::{array::ArrayRef, datatypes::DataType};
use datafusion::{
    common::{Result, exec_err, plan_datafusion_err},
    logical_expr::Expr,
};

use super::{argument::Call, builtin::Builtin};

/// Returns the functions, for registration.
pub fn functions() -> Vec<Builtin> {
    vec![opaque_function(), single_value_function()]
}

/// Returns `value` unchanged, but hides from the optimizer what it is: the result is nullable and is no key.
pub fn opaque(value: Expr) -> Expr {
    opaque_function().into_udf().call(vec![value])
}

fn opaque_function() -> Builtin {
    Builtin::internal("opaque", |call| call.column(0))
        .takes_checked(|types| Ok(types.to_vec()))
        .returns_by(first)
}

fn first(types: &[DataType]) -> Result<DataType> {
    types.first().cloned().ok_or_else(|| plan_datafusion_err!("a value is needed"))
}

/// Returns `value`, or fails the job if the scalar subquery that produced it has more than one of `rows`.
pub fn single_value(value: Expr, rows: Expr) -> Expr {
    single_value_function().into_udf().call(vec![value, rows])
}

fn single_value_function() -> Builtin {
    Builtin::internal("scalar_subquery_value", check_single)
        .takes_checked(|types| Ok(types.to_vec()))
        .returns_by(first)
}

fn check_single(call: &Call) -> Result<ArrayRef> {
    let counts = call.integers(1)?;
    if (0..call.rows).any(|row| counts.get(row) > Some(1)) {
        return exec_err!("a scalar subquery returned more than one row: aggregate it, or add `LIMIT 1`");
    }
    call.column(0)
}
