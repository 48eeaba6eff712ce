//! Kernels of the basic math functions: roots, powers, trigonometry, `ABS`, `SIGN` and `MOD`.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray, Float64Array},
    datatypes::{
        DataType, Decimal128Type, Float32Type, Float64Type, Int8Type, Int16Type, Int32Type, Int64Type,
    },
};
use datafusion::{
    common::{Result, ScalarValue, plan_err},
    logical_expr::ColumnarValue,
};

use crate::functions::{
    argument::{Call, numbers, type_name},
    conversion,
    zone::Zone,
};

/// Implements the SQL function `SQRT(number)`.
pub fn sqrt(call: &Call) -> Result<ArrayRef> {
    map_doubles(call, f64::sqrt)
}

/// Implements the SQL function `ASIN(number)`.
pub fn asin(call: &Call) -> Result<ArrayRef> {
    map_doubles(call, f64::asin)
}

/// Implements the SQL function `ACOS(number)`.
pub fn acos(call: &Call) -> Result<ArrayRef> {
    map_doubles(call, f64::acos)
}

/// Implements the SQL function `COT(number)`.
pub fn cot(call: &Call) -> Result<ArrayRef> {
    map_doubles(call, |value| 1.0 / value.tan())
}

/// Applies `function` to the only argument, a DOUBLE.
pub fn map_doubles(call: &Call, function: impl Fn(f64) -> f64) -> Result<ArrayRef> {
    Ok(Arc::new(call.column(0)?.as_primitive::<Float64Type>().unary::<_, Float64Type>(function)))
}

/// Implements the SQL function `POWER(base, exponent)`.
pub fn power(call: &Call) -> Result<ArrayRef> {
    let (bases, exponents) = (call.doubles(0)?, call.doubles(1)?);
    numbers::<Float64Type>(call.rows, |row| {
        Ok(bases.get(row).zip(exponents.get(row)).map(|(base, by)| base.powf(by)))
    })
}

/// Implements the SQL function `E()`.
pub fn e(call: &Call) -> Result<ArrayRef> {
    Ok(Arc::new(Float64Array::from_value(std::f64::consts::E, call.rows)))
}

/// Implements the SQL function `ABS(number)`.
pub fn abs(call: &Call) -> Result<ArrayRef> {
    let column = call.column(0)?;
    Ok(match column.data_type() {
        DataType::Int8 => Arc::new(column.as_primitive::<Int8Type>().unary::<_, Int8Type>(i8::wrapping_abs)),
        DataType::Int16 => {
            Arc::new(column.as_primitive::<Int16Type>().unary::<_, Int16Type>(i16::wrapping_abs))
        }
        DataType::Int32 => {
            Arc::new(column.as_primitive::<Int32Type>().unary::<_, Int32Type>(i32::wrapping_abs))
        }
        DataType::Int64 => {
            Arc::new(column.as_primitive::<Int64Type>().unary::<_, Int64Type>(i64::wrapping_abs))
        }
        DataType::Float32 => Arc::new(column.as_primitive::<Float32Type>().unary::<_, Float32Type>(f32::abs)),
        DataType::Float64 => Arc::new(column.as_primitive::<Float64Type>().unary::<_, Float64Type>(f64::abs)),
        DataType::Decimal128(precision, scale) => {
            let values =
                column.as_primitive::<Decimal128Type>().unary::<_, Decimal128Type>(i128::wrapping_abs);
            Arc::new(values.with_precision_and_scale(*precision, *scale)?)
        }
        other => return plan_err!("ABS of {} is not supported", type_name(other)),
    })
}

/// Implements the SQL function `SIGN(number)`.
pub fn sign(call: &Call) -> Result<ArrayRef> {
    let column = call.column(0)?;
    Ok(match column.data_type() {
        DataType::Int8 => Arc::new(column.as_primitive::<Int8Type>().unary::<_, Int8Type>(i8::signum)),
        DataType::Int16 => Arc::new(column.as_primitive::<Int16Type>().unary::<_, Int16Type>(i16::signum)),
        DataType::Int32 => Arc::new(column.as_primitive::<Int32Type>().unary::<_, Int32Type>(i32::signum)),
        DataType::Int64 => Arc::new(column.as_primitive::<Int64Type>().unary::<_, Int64Type>(i64::signum)),
        DataType::Float32 => {
            let sign = |value: f32| if value == 0.0 { value } else { value.signum() };
            Arc::new(column.as_primitive::<Float32Type>().unary::<_, Float32Type>(sign))
        }
        DataType::Float64 => {
            let sign = |value: f64| if value == 0.0 { value } else { value.signum() };
            Arc::new(column.as_primitive::<Float64Type>().unary::<_, Float64Type>(sign))
        }
        DataType::Decimal128(precision, scale) => {
            let one = 10_i128.pow(u32::from(scale.unsigned_abs()));
            let values = column.as_primitive::<Decimal128Type>();
            let signs = values.unary::<_, Decimal128Type>(|value| value.signum() * one);
            Arc::new(signs.with_precision_and_scale(*precision, *scale)?)
        }
        other => return plan_err!("SIGN of {} is not supported", type_name(other)),
    })
}

/// Returns the result type of `MOD`: the divisor's type for two integers, DOUBLE if either operand is
/// floating-point, and a decimal otherwise.
pub fn modulo_type(types: &[DataType]) -> Result<DataType> {
    let [number, divisor] = types else { return plan_err!("MOD takes two numbers") };
    if number.is_integer() && divisor.is_integer() {
        return Ok(divisor.clone());
    }
    let scale = |data_type: &DataType| match data_type {
        DataType::Decimal128(precision, scale) => (*precision, *scale),
        other => (if *other == DataType::Int64 { 19 } else { 10 }, 0),
    };
    if number.is_floating() || divisor.is_floating() {
        return Ok(DataType::Float64);
    }
    let ((p1, s1), (p2, s2)) = (scale(number), scale(divisor));
    let (integer_digits, fraction) = ((p1 as i8 - s1).min(p2 as i8 - s2), s1.max(s2));
    Ok(DataType::Decimal128((integer_digits + fraction).clamp(1, 38) as u8, fraction))
}

/// Implements the SQL function `MOD(number, divisor)`.
pub fn modulo(call: &Call) -> Result<ArrayRef> {
    let session = conversion::Session { zone: Zone::UTC, lenient: false };
    if let Some(remainder) = remainder_by_constant(call) {
        return conversion::cast(&remainder, call.return_type, &session);
    }
    let (number, divisor) = (call.column(0)?, call.column(1)?);
    let common = match (number.data_type(), divisor.data_type()) {
        (number, divisor) if number.is_integer() && divisor.is_integer() => Some(DataType::Int64),
        (number, divisor) if number.is_floating() || divisor.is_floating() => Some(DataType::Float64),
        _ => None,
    };
    let (number, divisor) = match common {
        Some(common) => (arrow::compute::cast(&number, &common)?, arrow::compute::cast(&divisor, &common)?),
        None => (as_decimal(&number)?, as_decimal(&divisor)?),
    };
    let remainder = arrow::compute::kernels::numeric::rem(&number, &divisor)?;
    conversion::cast(&remainder, call.return_type, &session)
}

/// Divides integers by a positive constant, which cannot fail.
fn remainder_by_constant(call: &Call) -> Option<ArrayRef> {
    let [ColumnarValue::Array(numbers), ColumnarValue::Scalar(divisor)] = call.arguments else { return None };
    if !numbers.data_type().is_integer() || !divisor.data_type().is_integer() {
        return None;
    }
    let Ok(ScalarValue::Int64(Some(divisor @ 1..))) = divisor.cast_to(&DataType::Int64) else { return None };
    let numbers = arrow::compute::cast(numbers, &DataType::Int64).ok()?;
    Some(Arc::new(numbers.as_primitive::<Int64Type>().unary::<_, Int64Type>(|number| number % divisor)))
}

fn as_decimal(column: &ArrayRef) -> Result<ArrayRef> {
    match column.data_type().is_integer() {
        true => Ok(arrow::compute::cast(column, &DataType::Decimal128(20, 0))?),
        false => Ok(Arc::clone(column)),
    }
}
