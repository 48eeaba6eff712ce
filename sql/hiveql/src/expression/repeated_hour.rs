//! Fails a comparison of two timestamps in the hour that repeats when daylight saving time ends.
//!
//! Spark compares their instants, of which a scan keeps only the local times.

use crate::{
    ast::BinaryOp, coercion::comparable, error::Result, settings::Settings, types::Type, value::Value,
};

/// Applies `operator`, with a check if it compares timestamps.
pub(super) fn compare(
    op: BinaryOp,
    [left, right]: [Value; 2],
    operator: &dyn Fn([Value; 2]) -> Result<Value>,
    settings: &Settings,
) -> Result<Value> {
    use BinaryOp::*;
    let compares =
        matches!(op, Equal | NullSafeEqual | NotEqual | Less | LessOrEqual | Greater | GreaterOrEqual);
    if !compares || !needs_check(&left, &right, settings) {
        return operator([left, right]);
    }
    if left.is_constant() {
        return operator([checked(left, &right, settings)?, right]);
    }
    let checked_right = checked(right.clone(), &left, settings)?;
    if right.is_constant() || !matches!(op, Equal | NullSafeEqual) {
        return operator([left, checked_right]);
    }
    // The plain equality remains, as the key of a join.
    Ok(Value::connect(&[operator([left.clone(), right])?, operator([left, checked_right])?], "AND"))
}

/// Returns `value` for a comparison with `other`. A constant is checked alone, so that scans still get the filter.
pub(super) fn checked(value: Value, other: &Value, settings: &Settings) -> Result<Value> {
    if !needs_check(&value, other, settings) {
        return Ok(value);
    }
    let (value, other) = comparable(value, other.clone(), settings.dialect)?;
    let other = if value.is_constant() { &value } else { &other };
    other.check_repeats(2)?;
    Ok(Value::call("spark_compared_time", [&value, other], Type::Timestamp))
}

fn needs_check(left: &Value, right: &Value, settings: &Settings) -> bool {
    let is_read = |value: &Value| value.data_type == Type::Timestamp && !value.is_constant();
    let has_time =
        |value: &Value| value.data_type == Type::Timestamp && !value.is_midnight || value.data_type.is_text();
    settings.has_ambiguous_times && (is_read(left) || is_read(right)) && has_time(left) && has_time(right)
}
