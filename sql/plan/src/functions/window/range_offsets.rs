//! Makes the offset of a `RANGE` frame mean what it says. DataFusion casts its text to the type of the sort
//! key: it rounds a fraction, takes a number beside a date for months, and one that is too large for
//! `UNBOUNDED`.

use arrow::{
    compute::kernels::cast_utils::parse_interval_month_day_nano,
    datatypes::{DECIMAL128_MAX_PRECISION, DataType, TimeUnit},
};
use datafusion::{
    common::{Result, ScalarValue, plan_err},
    logical_expr::{Expr, WindowFrame, WindowFrameBound, cast},
};

use super::time_attributes::on_first_day;

const DAY_NANOS: i64 = 86_400_000_000_000;
/// A decimal with more digits after the point could not hold every `BIGINT`.
const FRACTION_DIGITS_MAX: usize = 18;

/// Iterates over the offsets that are still text, as those of a `RANGE` are before type coercion.
pub(super) fn written(frame: &WindowFrame) -> impl Iterator<Item = &str> {
    [&frame.start_bound, &frame.end_bound].into_iter().filter_map(|bound| match bound {
        WindowFrameBound::Preceding(ScalarValue::Utf8(offset))
        | WindowFrameBound::Following(ScalarValue::Utf8(offset)) => offset.as_deref(),
        _ => None,
    })
}

/// Returns whether an offset is a number without a unit, other than zero.
pub(super) fn lacks_unit(offset: &str) -> bool {
    offset.parse().is_ok_and(|number: f64| number != 0.0)
}

/// Gives the unit `DAY` to each offset that lacks one.
pub(super) fn count_days(frame: &mut WindowFrame) {
    for bound in [&mut frame.start_bound, &mut frame.end_bound] {
        if let WindowFrameBound::Preceding(ScalarValue::Utf8(Some(offset)))
        | WindowFrameBound::Following(ScalarValue::Utf8(Some(offset))) = bound
            && lacks_unit(offset)
        {
            offset.push_str(" DAY");
        }
    }
}

/// Returns the sort key in a type to which all offsets can be added exactly. Fails if they do not fit the key.
pub(super) fn exact_key(key: &Expr, key_type: &DataType, offsets: &[&str]) -> Result<Expr> {
    use DataType::*;
    let is_invalid = |number: f64| number.is_nan() || number.is_infinite() && !key_type.is_floating();
    if let Some(offset) = offsets.iter().find(|offset| offset.parse().is_ok_and(is_invalid)) {
        return plan_err!(
            "the `RANGE` offset `{offset}` cannot be added to `{key}`: write a number or `UNBOUNDED`"
        );
    }
    let number = offsets.iter().find(|offset| lacks_unit(offset));
    let interval = offsets.iter().find(|offset| offset.parse::<f64>().is_err());
    let wider = match (key_type, number, interval) {
        (Timestamp(..) | Time32(_) | Time64(_), Some(number), _) => {
            return plan_err!(
                "the `RANGE` offset {number} has no unit, but `{key}` is a time: write an interval, such as \
                 `INTERVAL '{number}' SECOND`"
            );
        }
        (_, _, Some(interval)) if key_type.is_numeric() => {
            return plan_err!("the `RANGE` offset `{interval}` must be a number, because `{key}` is one");
        }
        (Time32(_) | Time64(_), ..) => return Ok(on_first_day(key.clone())),
        (Date32, ..) if offsets.iter().copied().any(has_part_of_day) => {
            Some(Timestamp(TimeUnit::Microsecond, None))
        }
        (Date32 | Date64 | Timestamp(..) | Null | Dictionary(..), ..) => None,
        _ if key_type.is_numeric() => wider_number(key_type, offsets)?,
        _ => {
            return plan_err!(
                "a `RANGE` frame with an offset must be ordered by a number or a time, which `{key}` is not: \
                 use a `ROWS` frame"
            );
        }
    };
    Ok(wider.map_or_else(|| key.clone(), |wider| cast(key.clone(), wider)))
}

/// Returns the sort key that the state of a job with `table.exec.legacy-plan` has.
pub(super) fn legacy_key(key: &Expr, key_type: &DataType, offsets: &[&str]) -> Expr {
    let max: i64 = match key_type {
        DataType::Time32(_) | DataType::Time64(_) => return on_first_day(key.clone()),
        DataType::Int8 => i8::MAX.into(),
        DataType::Int16 => i16::MAX.into(),
        DataType::Int32 => i32::MAX.into(),
        _ => i64::MAX,
    };
    let exceeds = offsets.iter().any(|offset| offset.parse().is_ok_and(|offset: i64| offset > max));
    if exceeds { cast(key.clone(), DataType::Int64) } else { key.clone() }
}

fn has_part_of_day(offset: &str) -> bool {
    match offset.parse::<f64>() {
        Ok(days) => days.fract() != 0.0,
        Err(_) => parse_interval_month_day_nano(offset).is_ok_and(|it| it.nanoseconds % DAY_NANOS != 0),
    }
}

fn wider_number(key: &DataType, offsets: &[&str]) -> Result<Option<DataType>> {
    let scale = match key {
        DataType::Decimal128(_, scale) => usize::try_from(*scale).unwrap_or_default(),
        _ if key.is_integer() => 0,
        _ => return Ok(None),
    };
    let digits = offsets.iter().copied().map(fraction_digits).fold(scale, usize::max);
    if digits > scale.max(FRACTION_DIGITS_MAX) {
        return plan_err!(
            "a `RANGE` offset has more than {FRACTION_DIGITS_MAX} digits after the point: round it"
        );
    }
    let holds_all = |data_type: &DataType| {
        digits == scale
            && offsets.iter().all(|it| ScalarValue::try_from_string((*it).to_owned(), data_type).is_ok())
    };
    Ok(if holds_all(key) {
        None
    } else if key.is_integer() && holds_all(&DataType::Int64) {
        Some(DataType::Int64)
    } else {
        Some(DataType::Decimal128(DECIMAL128_MAX_PRECISION, digits as i8))
    })
}

fn fraction_digits(number: &str) -> usize {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let digits = mantissa.split_once('.').map_or(0, |(_, fraction)| fraction.trim_end_matches('0').len());
    digits.saturating_add_signed(exponent.parse::<isize>().unwrap_or_default().saturating_neg())
}
