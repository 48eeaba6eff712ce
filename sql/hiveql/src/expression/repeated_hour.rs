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
    if right.is_constant() || right.is_random() || op == NotEqual {
        return operator([left, checked_right]);
    }
    right.check_repeats(2)?;
    // Joins and scans need a comparison without the check. An hour's margin keeps the rows that fail the check.
    let (_, time) = comparable(left.clone(), right, settings.dialect)?;
    let shifted =
        |sign: &str| Value::new(format!("({} {sign} INTERVAL '1' HOUR)", time.sql), Type::Timestamp);
    let bound = match op {
        Less | LessOrEqual => shifted("+"),
        Greater | GreaterOrEqual => shifted("-"),
        _ => time,
    };
    Ok(Value::connect(&[operator([left.clone(), bound])?, operator([left, checked_right])?], "AND"))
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

/// Returns whether `BETWEEN` or `IN` must become single comparisons, because [`checked`] would hide a column of
/// `others` from joins and scans.
pub(super) fn needs_expansion(value: &Value, others: &[Value], settings: &Settings) -> bool {
    others.iter().any(|other| !other.is_constant() && needs_check(value, other, settings))
}

/// Returns one comparison of such an expansion. `symbol` is the text of `op`.
pub(super) fn single(op: BinaryOp, symbol: &str, values: [Value; 2], settings: &Settings) -> Result<Value> {
    let operator = |[left, right]: [Value; 2]| {
        let (left, right) = comparable(left, right, settings.dialect)?;
        Ok(Value::infix(&left, symbol, &right, Type::Boolean))
    };
    compare(op, values, &operator, settings)
}

fn needs_check(left: &Value, right: &Value, settings: &Settings) -> bool {
    let is_read = |value: &Value| value.data_type == Type::Timestamp && !value.is_constant();
    let has_time =
        |value: &Value| value.data_type == Type::Timestamp && !value.is_midnight || value.data_type.is_text();
    settings.has_ambiguous_times && (is_read(left) || is_read(right)) && has_time(left) && has_time(right)
}
