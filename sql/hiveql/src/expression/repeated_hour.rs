//! Fails a comparison of two timestamps in the hour that repeats when daylight saving time ends.
//!
//! Spark compares their instants, of which a scan keeps only the local times. Sorts, groups, windows and some
//! functions compare too. Each gets a check: a condition that is TRUE, or fails if two such times meet.

use crate::{
    ast::BinaryOp,
    coercion::comparable,
    error::Result,
    functions::{self, Clauses},
    settings::Settings,
    types::Type,
    value::{Value, list},
};

/// The functions that compare the elements of arrays, or their arguments.
const COMPARE_ELEMENTS: &str = "array_contains array_distinct array_except array_intersect array_max array_min \
    array_position array_remove array_sort array_union arrays_overlap greatest least nullif sort_array";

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
    if left.data_type.is_nested() {
        [&left, &right].iter().try_for_each(|value| value.check_repeats(3))?;
        let check = check(&time_in(&left), &time_in(&right).sql);
        let test = operator([left, right])?;
        // A join needs the plain equality.
        return Ok(if op == Equal {
            Value::connect(&[test, check], "AND")
        } else {
            after_checks(&[check], test)
        });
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
    let is_nested = value.data_type.is_nested();
    others.iter().any(|other| (is_nested || !other.is_constant()) && needs_check(value, other, settings))
}

/// Returns `value`, and fails if it has a time in a repeated hour. It is for what a subquery or a map is searched
/// for or in, whose other side a check cannot see.
pub fn unambiguous(value: Value, settings: &Settings) -> Value {
    if !is_ambiguous(&value, settings) {
        return value;
    }
    if !value.data_type.is_nested() {
        return Value::call("spark_compared_time", [&value, &value], Type::Timestamp);
    }
    let time = time_in(&value);
    after_checks(&[check(&time, &time.sql)], value)
}

/// Returns one comparison of such an expansion. `symbol` is the text of `op`.
pub fn single(op: BinaryOp, symbol: &str, values: [Value; 2], settings: &Settings) -> Result<Value> {
    let operator = |[left, right]: [Value; 2]| {
        let (left, right) = comparable(left, right, settings.dialect)?;
        Ok(Value::infix(&left, symbol, &right, Type::Boolean))
    };
    compare(op, values, &operator, settings)
}

pub(super) fn needs_check(left: &Value, right: &Value, settings: &Settings) -> bool {
    let is_read = |value: &Value| has_timestamps(&value.data_type) && !value.is_constant();
    let has_time =
        |value: &Value| has_timestamps(&value.data_type) && !value.is_midnight || value.data_type.is_text();
    settings.has_ambiguous_times && (is_read(left) || is_read(right)) && has_time(left) && has_time(right)
}

/// Returns whether a key or an argument needs a check. A random one cannot be computed again for it.
pub fn is_ambiguous(value: &Value, settings: &Settings) -> bool {
    settings.has_ambiguous_times
        && has_timestamps(&value.data_type)
        && !(value.is_constant() || value.is_midnight || value.is_random())
}

fn has_timestamps(data_type: &Type) -> bool {
    *data_type == Type::Timestamp || data_type.children().into_iter().any(has_timestamps)
}

/// Returns the timestamp that a check looks at. In an array or a struct, it is the first in a repeated hour, because
/// two such values compare wrongly only if they are equal up to there.
fn time_in(value: &Value) -> Value {
    if value.data_type.is_nested() { nested_time(0, std::slice::from_ref(value)) } else { value.clone() }
}

fn nested_time(number: i64, values: &[Value]) -> Value {
    Value::call("spark_nested_time", [&Value::integer(number)].into_iter().chain(values), Type::Timestamp)
}

/// Returns the checks of the keys of a group with `count` rows. Equal local times may be different instants.
pub fn group_checks<'a>(
    keys: impl IntoIterator<Item = &'a Value>,
    count: &str,
    settings: &Settings,
) -> Vec<Value> {
    let keys = keys.into_iter().filter(|key| is_ambiguous(key, settings));
    keys.map(|key| check_if(&time_in(key), &format!("{count} > 1"))).collect()
}

/// Returns the checks of a window or a sort, which compare each row with the next. Each key of `order` comes with
/// the text of its direction.
pub fn order_checks(partition: &[Value], order: &[(Value, String)], settings: &Settings) -> Vec<Value> {
    if !settings.checks_time_order {
        return Vec::new();
    }
    let partition_by = |keys: &[Value]| {
        if keys.is_empty() { String::new() } else { format!("PARTITION BY {} ", list(keys)) }
    };
    let mut checks =
        group_checks(partition, &format!("COUNT(*) OVER ({})", partition_by(partition)), settings);
    let mut earlier = partition.to_vec();
    for (key, direction) in order {
        if is_ambiguous(key, settings) {
            let time = time_in(key);
            let window = format!("{}ORDER BY {}{direction}", partition_by(&earlier), key.sql);
            checks.push(check(&time, &format!("LEAD({}) OVER ({window})", time.sql)));
        }
        earlier.extend((key.literal.is_none() && !key.is_random()).then(|| key.clone()));
    }
    checks
}

/// Returns the checks of a call of a built-in function. `order` has the sort keys of an ordered aggregate.
pub(super) fn call_checks(
    name: &str,
    arguments: &[Value],
    order: &[Value],
    clauses: &Clauses,
    settings: &Settings,
) -> Result<Vec<Value>> {
    let is_ambiguous = |value: &Value| is_ambiguous(value, settings);
    if !arguments.iter().chain(order).any(is_ambiguous) || arguments.iter().any(Value::is_random) {
        return Ok(Vec::new());
    }
    let all_rows =
        Clauses { filter: clauses.filter.clone(), over: clauses.over.clone(), ..Clauses::default() };
    let aggregate =
        |function: &str, value: &Value| all_rows.apply(function, &value.sql, value.data_type.clone());
    let repeated = |time: &Value| Value::call("spark_repeated_time", [&time_in(time)], Type::Timestamp);
    let has_several = |time: &Value| format!("{} > 1", aggregate("COUNT", &repeated(time)).sql);
    let (extreme, opposite) = if name.starts_with("max") { ("MAX", "MIN") } else { ("MIN", "MAX") };
    let mut checks = Vec::new();
    match (name, arguments) {
        ("min" | "max", [time]) if !time.data_type.is_nested() => {
            let result = aggregate(extreme, time);
            let other = aggregate(opposite, &repeated(time));
            checks.push(check_if(&result, &format!("{} <> {}", result.sql, other.sql)));
        }
        ("min" | "max", [time]) | ("min_by" | "max_by", [_, time]) if is_ambiguous(time) => {
            checks.push(check_if(&time_in(&aggregate(extreme, time)), &has_several(time)));
        }
        ("element_at" | "try_element_at" | "map_contains_key", [_, key])
            if has_timestamps(&key.data_type) =>
        {
            checks.push(check(&time_in(key), &time_in(key).sql));
        }
        ("greatest" | "least", [first, ..]) if !first.data_type.is_nested() => {
            let result = functions::call(name, arguments.to_vec(), settings)?;
            result.check_repeats(3 * arguments.len())?;
            for time in arguments.iter().filter(|time| time.data_type == result.data_type) {
                checks.push(check(&result, &format!("NULLIF({}, {})", time.sql, result.sql)));
            }
        }
        _ if COMPARE_ELEMENTS.split(' ').any(|known| known == name) => {
            arguments.iter().try_for_each(|argument| argument.check_repeats(4))?;
            let second = nested_time(1, arguments);
            checks.push(check(&second, &second.sql));
        }
        _ if clauses.is_distinct || matches!(name, "collect_set" | "approx_count_distinct") => {
            for (index, time) in arguments.iter().enumerate().filter(|(_, time)| is_ambiguous(time)) {
                let mut keys = if name == "count" { arguments.to_vec() } else { vec![time.clone()] };
                keys[if name == "count" { index } else { 0 }] = repeated(time);
                let [rows, distinct] = [false, true].map(|is_distinct| {
                    functions::call_with(
                        "count",
                        keys.clone(),
                        Clauses { is_distinct, ..all_rows.clone() },
                        settings,
                    )
                });
                let has_equal_rows = format!("{} > {}", rows?.sql, distinct?.sql);
                checks.push(check_if(&aggregate("MAX", &repeated(time)), &has_equal_rows));
            }
        }
        _ => {}
    }
    for time in order.iter().filter(|time| is_ambiguous(time)) {
        checks.push(check_if(&aggregate("MAX", &repeated(time)), &has_several(time)));
    }
    Ok(checks)
}

/// Returns `value`, which is computed only after the checks.
pub fn after_checks(checks: &[Value], value: Value) -> Value {
    if checks.is_empty() {
        return value;
    }
    let sql = format!("(CASE WHEN {} THEN {} END)", Value::connect(checks, "AND").sql, value.sql);
    Value::new(sql, value.data_type)
}

/// Returns a check that fails if `time` and `other` are in the same repeated hour.
fn check(time: &Value, other: &str) -> Value {
    Value::new(
        format!("(spark_compared_time({0}, {other}) IS NOT DISTINCT FROM {0})", time.sql),
        Type::Boolean,
    )
}

/// Returns a check that fails if `time` is in a repeated hour and the condition holds.
fn check_if(time: &Value, condition: &str) -> Value {
    check(time, &format!("CASE WHEN {condition} THEN {} END", time.sql))
}
