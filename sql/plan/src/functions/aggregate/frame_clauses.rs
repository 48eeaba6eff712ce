//! Turns the `OVER` calls that need all rows of their frame into calls of a [`FrameFunction`]: those with
//! `EXCLUDE` or their own `ORDER BY`, `NTH_VALUE` with a computed position, and aggregates that cannot retract.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::{
    common::{DFSchema, Result, ScalarValue, plan_err, tree_node::Transformed},
    logical_expr::{
        Expr, ExprSchemable as _, WindowFunctionDefinition,
        expr::{NullTreatment, WindowFunction},
        lit,
    },
};

use crate::{
    bare_expr::unaliased,
    canonical_floats::{Canonical, has_several_forms},
    functions::{
        canonical::canonical,
        syntax::{FRAME_EXCLUSION, FRAME_FROM_LAST, FRAME_SORT_KEY},
        window::{Exclusion, FrameClauses, FrameFunction, constant},
    },
};

/// The primitive aggregates that have no sliding accumulator.
const WITHOUT_RETRACTION: [&str; 2] = ["approx_distinct", "string_agg"];

/// Rewrites a primitive call, whose `FILTER` has already moved into its argument.
pub fn into_function(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let Expr::WindowFunction(mut call) = expr else { return Ok(Transformed::no(expr)) };
    let (mut clauses, sort_keys, from_last) = take_markers(&mut call.params.partition_by)?;
    let name = call.fun.name().trim_end_matches("_skipping_nulls").to_owned();
    let needs_rows = match name.as_str() {
        "nth_value" => !has_constant_position(&call.params.args, schema)? || from_last,
        "first_value" | "last_value" if call.params.args.is_empty() => {
            return plan_err!("{} takes a value", name.to_uppercase());
        }
        other => WITHOUT_RETRACTION.contains(&other) && !call.params.window_frame.is_ever_expanding(),
    };
    if !needs_rows && clauses == FrameClauses::default() {
        return Ok(Transformed::no(Expr::WindowFunction(call)));
    }
    let WindowFunction { fun, mut params } = *call;
    clauses.is_distinct = std::mem::take(&mut params.distinct);
    clauses.skips_nulls =
        params.null_treatment.take() == Some(NullTreatment::IgnoreNulls) || name != fun.name();
    let aggregate = match (&fun, name.as_str(), params.args.len()) {
        (WindowFunctionDefinition::AggregateUDF(aggregate), ..) => Some(Arc::clone(aggregate)),
        (_, "first_value" | "last_value", 1) | (_, "nth_value", 2) => None,
        _ => {
            return plan_err!(
                "only aggregates, FIRST_VALUE(value), LAST_VALUE(value) and NTH_VALUE(value, n) take an \
                 `ORDER BY` inside the call: move it into `OVER`"
            );
        }
    };
    // The optimizer does this for the calls that it knows by their name or their `DISTINCT`.
    let is_extreme = matches!(name.as_str(), "min" | "max");
    for argument in &mut params.args {
        if (is_extreme || clauses.is_distinct) && has_several_forms(&argument.get_type(schema)?) {
            let form = if is_extreme { Canonical::NanLast } else { Canonical::Key };
            *argument = canonical(form, argument.clone());
        }
    }
    params.args.extend(sort_keys);
    params.filter = None;
    // As a frame function, `LAST_VALUE` takes a position too.
    let name = if from_last { "last_value" } else { name.as_str() };
    let fun = WindowFunctionDefinition::WindowUDF(FrameFunction::udwf(name, aggregate, clauses));
    Ok(Transformed::yes(Expr::from(WindowFunction { fun, params })))
}

/// Removes the markers from `PARTITION BY`, and returns their clauses, their sort keys, and whether one is
/// `FROM LAST`.
fn take_markers(partition_by: &mut Vec<Expr>) -> Result<(FrameClauses, Vec<Expr>, bool)> {
    let mut clauses = FrameClauses::default();
    let mut sort_keys = Vec::new();
    let mut from_last = false;
    for key in std::mem::take(partition_by) {
        let marker = match unaliased(&key) {
            Expr::ScalarFunction(call) => Some((call.name(), &call.args[..])),
            _ => None,
        };
        match marker {
            Some((FRAME_EXCLUSION, [form])) => clauses.exclusion = exclusion(form)?,
            Some((FRAME_FROM_LAST, _)) => from_last = true,
            Some((FRAME_SORT_KEY, [sort_key, descending, nulls_first])) => {
                clauses.order.push((*descending == lit(true), *nulls_first == lit(true)));
                sort_keys.push(sort_key.clone());
            }
            _ => partition_by.push(key),
        }
    }
    Ok((clauses, sort_keys, from_last))
}

fn exclusion(form: &Expr) -> Result<Exclusion> {
    match constant(form).as_ref().and_then(ScalarValue::try_as_str).flatten() {
        Some("CURRENT ROW") => Ok(Exclusion::CurrentRow),
        Some("GROUP") => Ok(Exclusion::Group),
        Some("TIES") => Ok(Exclusion::Ties),
        _ => plan_err!("`EXCLUDE` takes `CURRENT ROW`, `GROUP`, `TIES` or `NO OTHERS`"),
    }
}

/// Checks the arguments of `NTH_VALUE`.
fn has_constant_position(arguments: &[Expr], schema: &DFSchema) -> Result<bool> {
    let is_position = |given: DataType| given.is_integer() || given.is_null();
    let position = match arguments {
        [_, position] if is_position(position.get_type(schema)?) => constant(position),
        _ => return plan_err!("NTH_VALUE takes a value and an integer, as in NTH_VALUE(price, 2)"),
    };
    match position.and_then(|position| position.cast_to(&DataType::Int64).ok()) {
        Some(ScalarValue::Int64(Some(1..))) => Ok(true),
        Some(ScalarValue::Int64(Some(other))) => {
            plan_err!("the position of NTH_VALUE must be at least 1, but is {other}")
        }
        _ => Ok(false),
    }
}
