//! Tells which expressions must not be evaluated for rows that the query excludes: those that fail for some
//! values, and calls of users' functions.

use arrow::datatypes::{DataType, Schema, TimeUnit};
use datafusion::{
    common::{DFSchema, ScalarValue, tree_node::TreeNodeRecursion},
    logical_expr::{
        Expr, Operator, execution_props::ExecutionProps, physical_planning_context::PhysicalPlanningContext,
    },
    physical_expr::{
        PhysicalExprRef, ScalarFunctionExpr, create_physical_expr,
        expressions::{BinaryExpr, CaseExpr, CastExpr, Literal},
        utils::collect_columns,
    },
};

use crate::{
    functions::{
        operators::{COMPARISON_CAST, CheckedOperation},
        user::ExternalFunction,
    },
    tree::Tree as _,
};

/// The functions that divide their first argument by their second.
pub(crate) const DIVISIONS: &[&str] = &["decimal_divide", "mod"];

/// The built-in functions that refuse some values. Most others return NULL instead.
const CHECK_VALUES: &[&str] = &[
    "changed_once",
    "check_length",
    "check_overflow",
    "element",
    "fail_if_any",
    "from_base64",
    "from_unixtime",
    "json",
    "json_object_of",
    "like_pattern",
    "map_from_arrays",
    "rand_integer",
    "shifted_number",
    "refuse_loss",
    "scalar_subquery_value",
    "hive_conv",
    "hive_from_unixtime",
    "spark_ansi_cast",
    "spark_ansi_result",
    "spark_check_url_encoding",
    "spark_compared_time",
    "spark_from_unixtime",
    "spark_sequence",
    "spark_str_to_map",
    "spark_unique_entries",
    "spark_unique_keys",
];

/// The built-in functions that refuse some patterns, lengths or other arguments after the first.
const CHECK_PARAMETERS: &[&str] = &[
    "date_format",
    "decode",
    "encode",
    "instr",
    "lpad",
    "repeat",
    "rpad",
    "sha2",
    "similar_to",
    "spark_slice",
    "to_date",
    "to_timestamp",
    "to_timestamp_ltz",
    "unix_timestamp",
];

/// Like [`may_fail`], for a logical expression whose types are coerced. Does not look into subqueries.
pub fn is_fallible(expr: &Expr, input: &DFSchema) -> bool {
    if matches!(expr, Expr::AggregateFunction(call) if ExternalFunction::of_aggregate(&call.func).is_some()) {
        return true;
    }
    let is_candidate = |part: &Expr| {
        Ok(match part {
            Expr::BinaryExpr(binary) => {
                matches!(binary.op, Operator::Divide | Operator::Modulo | Operator::Plus | Operator::Minus)
            }
            other => matches!(other, Expr::ScalarFunction(_) | Expr::Cast(_) | Expr::AggregateFunction(_)),
        })
    };
    if !expr.exists(is_candidate).unwrap_or(true) {
        return false;
    }
    let context = PhysicalPlanningContext::default();
    if let Ok(physical) = create_physical_expr(expr, input, &ExecutionProps::new(), &context) {
        return may_fail(&physical, input.as_arrow());
    }
    let mut found = false;
    let visited = expr.apply_children(|part| {
        found |= is_fallible(part, input);
        Ok(TreeNodeRecursion::Continue)
    });
    found || visited.is_err()
}

/// Returns whether some row of `input` could make the expression fail, or would reach a user's function.
pub fn may_fail(expr: &PhysicalExprRef, input: &Schema) -> bool {
    may_fail_given(expr, input, None)
}

/// Returns whether the expression calls a function in Java, Python or Rust.
pub fn has_user_call(expr: &PhysicalExprRef) -> bool {
    expr.exists(|part| Ok(is_user_call(part))).unwrap_or(true)
}

fn may_fail_given(expr: &PhysicalExprRef, input: &Schema, nonzero: Option<&PhysicalExprRef>) -> bool {
    let fails = |part: &PhysicalExprRef| may_fail_given(part, input, nonzero);
    if let Some(case) = expr.downcast_ref::<CaseExpr>().filter(|case| case.expr().is_none()) {
        let mut branches = case.when_then_expr().iter();
        return branches.any(|(when, then)| fails(when) || may_fail_given(then, input, nonzero_if(when)))
            || case.else_expr().is_some_and(fails);
    }
    let refuses = match divisor(expr) {
        Some(divisor) => {
            nonzero != Some(without_casts(divisor))
                && may_be_zero(without_casts(divisor))
                && !expr.data_type(input).is_ok_and(|result| result.is_floating())
        }
        None => (checks_arguments(expr, input) || may_overflow(expr, input)) && reads_columns(expr),
    };
    refuses || is_user_call(expr) || expr.children().into_iter().any(fails)
}

fn checks_arguments(expr: &PhysicalExprRef, input: &Schema) -> bool {
    let is_string = |value: &PhysicalExprRef| value.data_type(input).is_ok_and(|its| its.is_string());
    let is_nested = |value: &PhysicalExprRef| value.data_type(input).is_ok_and(|its| its.is_nested());
    if let Some(cast) = expr.downcast_ref::<CastExpr>() {
        return is_string(cast.expr()) && !is_string(expr);
    }
    match call(expr) {
        Some(("cast_to" | COMPARISON_CAST, [value, ..])) => {
            (is_string(value) || is_nested(value)) && !is_string(expr)
        }
        Some((name, _)) if CHECK_VALUES.contains(&name) => true,
        Some((name, [_, rest @ ..])) if CHECK_PARAMETERS.contains(&name) => rest.iter().any(reads_columns),
        // `ERROR ON ERROR` or `ERROR ON EMPTY`.
        Some((name, arguments)) if name.starts_with("json_") => {
            arguments.iter().filter_map(literal).any(|value| value.try_as_str() == Some(Some("ERROR")))
        }
        _ => false,
    }
}

/// Unchecked arithmetic wraps around or gives NULL. Adding a constant interval does not count: it fails only
/// at the end of a type's range, and the bounds of interval joins must move freely.
fn may_overflow(expr: &PhysicalExprRef, input: &Schema) -> bool {
    let type_of = |value: &PhysicalExprRef| value.data_type(input).unwrap_or(DataType::Null);
    // Nanoseconds cover only the years 1677 to 2262.
    let has_nanos =
        |value: &PhysicalExprRef| matches!(type_of(value), DataType::Timestamp(TimeUnit::Nanosecond, _));
    if let Some(cast) = expr.downcast_ref::<CastExpr>() {
        return has_nanos(expr) && !has_nanos(cast.expr());
    }
    if let Some(binary) = expr.downcast_ref::<BinaryExpr>() {
        return matches!(binary.op(), Operator::Plus | Operator::Minus)
            && [binary.left(), binary.right()]
                .into_iter()
                .any(|operand| matches!(type_of(operand), DataType::Interval(_)) && reads_columns(operand));
    }
    match call(expr) {
        Some(("cast_to", [value, _])) => has_nanos(expr) && !has_nanos(value),
        // A checked cast to the common type of several decimals.
        Some(("cast_to" | COMPARISON_CAST, [_, _, _, ..])) => {
            matches!(type_of(expr), DataType::Decimal128(..))
        }
        Some(("timestampadd", [_, count, _])) => reads_columns(count),
        Some((name, _)) => CheckedOperation::named(name).is_some(),
        None => false,
    }
}

fn divisor(expr: &PhysicalExprRef) -> Option<&PhysicalExprRef> {
    match expr.downcast_ref::<BinaryExpr>() {
        Some(binary) => matches!(binary.op(), Operator::Divide | Operator::Modulo).then_some(binary.right()),
        None => call(expr).filter(|(name, _)| DIVISIONS.contains(name))?.1.get(1),
    }
}

fn may_be_zero(value: &PhysicalExprRef) -> bool {
    match call(value) {
        Some(("nullif", [_, excluded])) => !is_zero(excluded),
        _ => reads_columns(value) || is_zero(value),
    }
}

/// Returns `x` of a condition such as `x > 0`.
fn nonzero_if(condition: &PhysicalExprRef) -> Option<&PhysicalExprRef> {
    let test = condition.downcast_ref::<BinaryExpr>()?;
    (matches!(test.op(), Operator::NotEq | Operator::Gt | Operator::Lt) && is_zero(test.right()))
        .then(|| without_casts(test.left()))
}

/// Removes the casts that keep a number's value. A cast that rounds is a call of `cast_to`.
fn without_casts(value: &PhysicalExprRef) -> &PhysicalExprRef {
    match (value.downcast_ref::<CastExpr>(), call(value)) {
        (Some(cast), _) => without_casts(cast.expr()),
        (_, Some((COMPARISON_CAST, [inner, ..]))) => without_casts(inner),
        _ => value,
    }
}

fn is_zero(expr: &PhysicalExprRef) -> bool {
    literal(expr)
        .is_some_and(|value| ScalarValue::new_zero(&value.data_type()).is_ok_and(|zero| zero == *value))
}

fn literal(expr: &PhysicalExprRef) -> Option<&ScalarValue> {
    without_casts(expr).downcast_ref::<Literal>().map(Literal::value)
}

fn call(expr: &PhysicalExprRef) -> Option<(&str, &[PhysicalExprRef])> {
    expr.downcast_ref::<ScalarFunctionExpr>().map(|call| (call.name(), call.args()))
}

fn is_user_call(expr: &PhysicalExprRef) -> bool {
    expr.downcast_ref::<ScalarFunctionExpr>()
        .is_some_and(|call| ExternalFunction::of_scalar(call.fun()).is_some())
}

fn reads_columns(expr: &PhysicalExprRef) -> bool {
    !collect_columns(expr).is_empty()
}
