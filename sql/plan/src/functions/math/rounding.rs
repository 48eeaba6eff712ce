//! `ROUND`, `TRUNCATE`, `FLOOR` and `CEIL` for numbers. A floating-point number is rounded by its shortest
//! decimal representation, so 1.005 rounded to two digits is 1.01.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, ArrowPrimitiveType, AsArray, Decimal128Array, PrimitiveArray},
    datatypes::{DataType, Decimal128Type, Float32Type, Float64Type, Int64Type},
};
use datafusion::{
    common::{Result, ScalarValue, plan_err},
    logical_expr::ReturnFieldArgs,
};

use crate::functions::{
    argument::{Call, Numbers, numbers, type_name},
    conversion,
    exact::{POWERS_OF_TEN, Rounding, fits, multiply, rescale_small, to_double},
    shortest::{Real, Shortest, round_small},
    zone::Zone,
};

/// Returns the result type of `ROUND`. A decimal that loses fractional digits gains one integer digit for the
/// carry.
pub fn rounded_type(arguments: &ReturnFieldArgs) -> Result<DataType> {
    rescaled_type(arguments, 1)
}

/// Returns the result type of `TRUNCATE`, which is the same as for `ROUND`.
pub fn truncated_type(arguments: &ReturnFieldArgs) -> Result<DataType> {
    rescaled_type(arguments, 1)
}

fn rescaled_type(arguments: &ReturnFieldArgs, carry: i32) -> Result<DataType> {
    let given = arguments.arg_fields.first().map(|field| field.data_type().clone());
    let Some(DataType::Decimal128(precision, scale)) = given else {
        return given.map_or_else(|| plan_err!("a number is missing"), Ok);
    };
    let digits = match arguments.scalar_arguments.get(1) {
        None => 0,
        Some(digits) => match digits.map(|digits| digits.cast_to(&DataType::Int64)).transpose()? {
            Some(ScalarValue::Int64(Some(digits))) => digits,
            _ => return Ok(DataType::Decimal128(precision, scale)),
        },
    };
    let (precision, scale) = (i32::from(precision), i32::from(scale));
    if digits >= i64::from(scale) {
        return Ok(DataType::Decimal128(precision as u8, scale as i8));
    }
    let kept = digits.max(0) as i32;
    Ok(DataType::Decimal128((precision - scale + kept + carry).clamp(1, 38) as u8, kept as i8))
}

/// Returns the result type of `FLOOR` and `CEIL`. A decimal gets scale 0.
pub fn integral_type(types: &[DataType]) -> Result<DataType> {
    match types {
        [DataType::Decimal128(precision, scale)] if *scale > 0 => {
            Ok(DataType::Decimal128((*precision as i8 - scale + 1).clamp(1, 38) as u8, 0))
        }
        [other] => Ok(other.clone()),
        _ => plan_err!("one number is needed"),
    }
}

/// Implements the SQL function `ROUND(number [, digits])`.
pub fn round(call: &Call) -> Result<ArrayRef> {
    round_to_digits(call, Rounding::HalfUp)
}

/// Implements the SQL function `TRUNCATE(number [, digits])`.
pub fn truncate(call: &Call) -> Result<ArrayRef> {
    round_to_digits(call, Rounding::Down)
}

/// Implements the SQL function `FLOOR(number)`.
pub fn floor(call: &Call) -> Result<ArrayRef> {
    round_to_integer(call, Rounding::Floor, f64::floor)
}

/// Implements the SQL function `CEIL(number)`.
pub fn ceil(call: &Call) -> Result<ArrayRef> {
    round_to_integer(call, Rounding::Ceiling, f64::ceil)
}

fn round_to_digits(call: &Call, rounding: Rounding) -> Result<ArrayRef> {
    let column = call.column(0)?;
    let digits = if call.has(1) { call.integers(1)? } else { Numbers::Constant(Some(0)) };
    match column.data_type() {
        DataType::Decimal128(..) => round_decimals(call, column.as_primitive(), digits, rounding),
        DataType::Float32 => map_rows::<Float32Type>(column.as_primitive(), digits, |value, digits| {
            Some(round_real(value, digits, rounding) as f32)
        }),
        DataType::Float64 => map_rows::<Float64Type>(column.as_primitive(), digits, |value, digits| {
            Some(round_double(value, digits, rounding))
        }),
        other if other.is_integer() => {
            let wide = arrow::compute::cast(&column, &DataType::Int64)?;
            let rounded = map_rows::<Int64Type>(wide.as_primitive(), digits, |value, digits| {
                round_unscaled(value.into(), 0, digits, 0, rounding).map(|value| value as i64)
            })?;
            conversion::cast(
                &rounded,
                call.return_type,
                &conversion::Session { zone: Zone::UTC, lenient: false },
            )
        }
        other => plan_err!("cannot round {}", type_name(other)),
    }
}

fn round_to_integer(call: &Call, rounding: Rounding, floating: impl Fn(f64) -> f64) -> Result<ArrayRef> {
    let column = call.column(0)?;
    Ok(match column.data_type() {
        DataType::Decimal128(..) => {
            round_decimals(call, column.as_primitive(), Numbers::Constant(Some(0)), rounding)?
        }
        DataType::Float64 => Arc::new(column.as_primitive::<Float64Type>().unary::<_, Float64Type>(floating)),
        DataType::Float32 => {
            let floating = |value: f32| floating(value.into()) as f32;
            Arc::new(column.as_primitive::<Float32Type>().unary::<_, Float32Type>(floating))
        }
        _ => column,
    })
}

fn round_decimals(
    call: &Call,
    values: &Decimal128Array,
    digits: Numbers<Int64Type>,
    rounding: Rounding,
) -> Result<ArrayRef> {
    let DataType::Decimal128(precision, kept) = *call.return_type else {
        return plan_err!("expected a decimal as the return type");
    };
    if let Numbers::Constant(Some(digits)) = digits
        && let Some(rounded) = round_narrow(values, digits, (precision, kept), rounding)
    {
        return Ok(Arc::new(rounded.with_precision_and_scale(precision, kept)?));
    }
    let scale = values.scale();
    let rounded = map_rows(values, digits, |value, digits| {
        round_unscaled(value, scale, digits, kept, rounding).filter(|value| fits(*value, precision))
    })?;
    Ok(Arc::new(rounded.as_primitive::<Decimal128Type>().clone().with_precision_and_scale(precision, kept)?))
}

/// Rounds in 64 bits and without a check for each row. Returns `None` if a value is too large for that.
fn round_narrow(
    values: &Decimal128Array,
    digits: i64,
    (precision, kept): (u8, i8),
    rounding: Rounding,
) -> Option<Decimal128Array> {
    let power = |from: i8| POWERS_OF_TEN.get(usize::try_from(i64::from(from).checked_sub(digits)?).ok()?);
    let (unit, factor) = (*power(values.scale())?, i64::try_from(*power(kept)?).ok()?);
    (kept <= values.scale()).then(|| rescale_small(values, unit, factor, precision, rounding))?
}

fn map_rows<T: ArrowPrimitiveType>(
    values: &PrimitiveArray<T>,
    digits: Numbers<Int64Type>,
    round: impl Fn(T::Native, i64) -> Option<T::Native>,
) -> Result<ArrayRef> {
    if let Numbers::Constant(Some(digits)) = digits {
        return Ok(Arc::new(values.unary_opt::<_, T>(|value| round(value, digits))));
    }
    numbers::<T>(values.len(), |row| {
        Ok(digits
            .get(row)
            .filter(|_| values.is_valid(row))
            .and_then(|digits| round(values.value(row), digits)))
    })
}

/// Rounds an unscaled value to `digits` fractional digits, and changes its scale from `scale` to `kept`. For
/// example, 1.256 rounded half up to one digit is 1.30 with a scale of 2. Returns `None` on overflow.
#[inline]
fn round_unscaled(value: i128, scale: i8, digits: i64, kept: i8, rounding: Rounding) -> Option<i128> {
    let dropped = u32::try_from(i64::from(scale).wrapping_sub(digits)).unwrap_or(0) as usize;
    let Some(unit) = POWERS_OF_TEN.get(dropped) else { return Some(0) };
    let (rounded, shed) = (rounding.divide(value, *unit), (scale - kept).max(0) as usize);
    match dropped.checked_sub(shed) {
        Some(zeros) => multiply(rounded, POWERS_OF_TEN[zeros]),
        None => Some(rounded / POWERS_OF_TEN[shed - dropped]),
    }
}

#[inline]
fn round_double(value: f64, digits: i64, rounding: Rounding) -> f64 {
    match round_small(value, digits, rounding) {
        Some(rounded) => to_double(rounded.into(), digits as i32),
        None => round_real(value, digits, rounding),
    }
}

/// Rounds the shortest decimal form of a number, unless that has over 15 whole digits.
fn round_real(value: impl Real, digits: i64, rounding: Rounding) -> f64 {
    let double: f64 = value.into();
    if !double.is_finite() || double.abs() >= 1e15 {
        return double;
    }
    let shortest = Shortest::of(value);
    if digits >= 0 {
        let scale = digits.min((-shortest.exponent).max(0).into()) as i32;
        return shortest.unscaled(scale, rounding).map_or(double, |rounded| to_double(rounded, scale));
    }
    let whole = shortest.unscaled(0, Rounding::Down);
    let rounded = whole.and_then(|whole| round_unscaled(whole, 0, digits, 0, rounding));
    rounded.map_or(double, |rounded| to_double(rounded, 0))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_double_is_rounded_as_it_is_written() {
        let cases = [
            (1.005, 2, 1.01, 1.0),
            (-2.5, 0, -3.0, -2.0),
            (1250.0, -2, 1300.0, 1200.0),
            (0.1 + 0.2, 16, 0.3, 0.3),
            (0.1 + 0.2, 30, 0.1 + 0.2, 0.1 + 0.2),
            (7.0, -40, 0.0, 0.0),
            (1e-50, 2, 0.0, 0.0),
            (1.25e-50, 51, 1.3e-50, 1.2e-50),
        ];
        for (value, digits, rounded, truncated) in cases {
            assert_eq!(round_double(value, digits, Rounding::HalfUp), rounded, "{value}");
            assert_eq!(round_double(value, digits, Rounding::Down), truncated, "{value}");
        }
        assert!(round_double(-0.3, 0, Rounding::HalfUp).is_sign_positive());
        assert_eq!(round_real(1.005_f32, 2, Rounding::HalfUp), 1.01);
    }

    proptest! {
        #[test]
        fn decimals_round_alike_in_64_bits(bits: i128, shift in 60..128, scale in 0_i8..22, digits in -22_i64..24, precision in 1_u8..=38) {
            let (value, kept) = (bits >> shift, digits.clamp(0, scale.into()) as i8);
            let column = Decimal128Array::from(vec![Some(1), Some(value), None]).with_precision_and_scale(38, scale)?;
            for rounding in [Rounding::HalfUp, Rounding::Down, Rounding::Floor, Rounding::Ceiling] {
                let expected = round_unscaled(value, scale, digits, kept, rounding).filter(|value| fits(*value, precision));
                if let Some(rounded) = round_narrow(&column.slice(1, 2), digits, (precision, kept), rounding) {
                    prop_assert_eq!(rounded.iter().collect::<Vec<_>>(), [expected, None]);
                }
            }
        }

        #[test]
        fn the_short_way_agrees(value in -1e3..1e3, exponent in -25..15, digits in 0_i64..25) {
            let value = value * 10_f64.powi(exponent);
            for rounding in [Rounding::HalfUp, Rounding::Down] {
                prop_assert_eq!(round_double(value, digits, rounding), round_real(value, digits, rounding));
            }
        }
    }
}
