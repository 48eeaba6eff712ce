//! `ROUND`, `TRUNCATE`, `FLOOR` and `CEIL` for numbers. A floating-point number is rounded by its shortest
//! decimal representation, so 1.005 rounded to two digits is 1.01.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray},
    datatypes::{DataType, Decimal128Type, Float32Type, Float64Type, Int64Type},
};
use datafusion::{
    common::{Result, ScalarValue, plan_err},
    logical_expr::ReturnFieldArgs,
};

use crate::functions::{
    argument::{Call, numbers, type_name},
    conversion::{self, fits},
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
    round_to_digits(call, Mode::HalfUp)
}

/// Implements the SQL function `TRUNCATE(number [, digits])`.
pub fn truncate(call: &Call) -> Result<ArrayRef> {
    round_to_digits(call, Mode::Down)
}

/// Implements the SQL function `FLOOR(number)`.
pub fn floor(call: &Call) -> Result<ArrayRef> {
    round_to_integer(call, Mode::Floor, f64::floor)
}

/// Implements the SQL function `CEIL(number)`.
pub fn ceil(call: &Call) -> Result<ArrayRef> {
    round_to_integer(call, Mode::Ceiling, f64::ceil)
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Mode {
    HalfUp,
    Down,
    Floor,
    Ceiling,
}

impl Mode {
    /// Divides by `unit`, a power of ten, and rounds in this mode.
    fn divide(self, value: i128, unit: i128) -> i128 {
        let (quotient, remainder) = (value / unit, value % unit);
        quotient
            + match self {
                Mode::HalfUp if remainder.unsigned_abs() * 2 >= unit.unsigned_abs() => value.signum(),
                Mode::Floor if remainder < 0 => -1,
                Mode::Ceiling if remainder > 0 => 1,
                _ => 0,
            }
    }

    /// Rounds an unscaled value to `digits` fractional digits without changing its scale. For example, 1.256
    /// rounded half up to one digit is 1.300. Returns `None` on overflow.
    fn round_unscaled(self, value: i128, scale: i32, digits: i64) -> Option<i128> {
        let dropped = i64::from(scale) - digits;
        match u32::try_from(dropped) {
            Err(_) | Ok(0) => Some(value),
            Ok(39..) => Some(0),
            Ok(dropped) => {
                let unit = 10_i128.pow(dropped.min(38));
                self.divide(value, unit).checked_mul(unit)
            }
        }
    }
}

fn round_to_digits(call: &Call, mode: Mode) -> Result<ArrayRef> {
    let column = call.column(0)?;
    let digits = call.has(1).then(|| call.integers(1)).transpose()?;
    let digits_at = |row: usize| digits.as_ref().map_or(Some(0), |digits| digits.get(row));
    match column.data_type() {
        DataType::Decimal128(_, scale) => {
            let values = column.as_primitive::<Decimal128Type>();
            let scale = i32::from(*scale);
            decimals(
                call,
                |row| {
                    let both = arrow::array::Array::is_valid(values, row)
                        .then(|| values.value(row))
                        .zip(digits_at(row));
                    both.and_then(|(value, digits)| mode.round_unscaled(value, scale, digits))
                },
                scale,
            )
        }
        DataType::Float32 | DataType::Float64 => {
            let doubles = arrow::compute::cast(&column, &DataType::Float64)?;
            let (doubles, single) =
                (doubles.as_primitive::<Float64Type>(), column.data_type() == &DataType::Float32);
            let rounded = numbers::<Float64Type>(call.rows, |row| {
                let both = arrow::array::Array::is_valid(doubles, row)
                    .then(|| doubles.value(row))
                    .zip(digits_at(row));
                Ok(both.map(|(value, digits)| round_floating(value, single, digits, mode)))
            })?;
            Ok(arrow::compute::cast(&rounded, call.return_type)?)
        }
        other if other.is_integer() => {
            let wide = arrow::compute::cast(&column, &DataType::Int64)?;
            let wide = wide.as_primitive::<Int64Type>();
            let rounded = numbers::<Int64Type>(call.rows, |row| {
                let both =
                    arrow::array::Array::is_valid(wide, row).then(|| wide.value(row)).zip(digits_at(row));
                Ok(both
                    .and_then(|(value, digits)| mode.round_unscaled(value.into(), 0, digits))
                    .map(|value| value as i64))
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

/// Rounds the shortest decimal representation of `value`. `single` is set if the value is a FLOAT.
fn round_floating(value: f64, single: bool, digits: i64, mode: Mode) -> f64 {
    if !value.is_finite() || value.abs() >= 1e15 {
        return value;
    }
    let text = if single { (value as f32).to_string() } else { value.to_string() };
    let scale = text.split_once('.').map_or(0, |(_, fraction)| fraction.len() as i32);
    let rounded = conversion::parse_decimal(&text, 38, scale.min(38) as i8)
        .and_then(|number| mode.round_unscaled(number, scale, digits));
    match rounded {
        Some(number) if scale <= 38 => format!("{number}e-{scale}").parse().unwrap_or(value),
        _ => value,
    }
}

fn round_to_integer(call: &Call, mode: Mode, floating: fn(f64) -> f64) -> Result<ArrayRef> {
    let column = call.column(0)?;
    Ok(match column.data_type() {
        DataType::Decimal128(_, scale) => {
            let values = column.as_primitive::<Decimal128Type>();
            let scale = i32::from(*scale);
            return decimals(
                call,
                |row| {
                    let value = arrow::array::Array::is_valid(values, row).then(|| values.value(row));
                    value.and_then(|value| mode.round_unscaled(value, scale, 0))
                },
                scale,
            );
        }
        DataType::Float64 => Arc::new(column.as_primitive::<Float64Type>().unary::<_, Float64Type>(floating)),
        DataType::Float32 => {
            let floating = |value: f32| floating(value.into()) as f32;
            Arc::new(column.as_primitive::<Float32Type>().unary::<_, Float32Type>(floating))
        }
        _ => column,
    })
}

/// Builds a decimal column of the call's type from values with `scale` digits after the point.
fn decimals(call: &Call, value: impl Fn(usize) -> Option<i128>, scale: i32) -> Result<ArrayRef> {
    let DataType::Decimal128(precision, kept) = call.return_type else {
        return plan_err!("expected a decimal as the return type");
    };
    let unit = 10_i128.pow((scale - i32::from(*kept)).max(0) as u32);
    let values = numbers::<Decimal128Type>(call.rows, |row| {
        Ok(value(row).map(|value| value / unit).filter(|value| fits(*value, *precision)))
    })?;
    Ok(Arc::new(values.as_primitive::<Decimal128Type>().clone().with_precision_and_scale(*precision, *kept)?))
}
