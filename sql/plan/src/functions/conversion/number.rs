//! Narrowing numeric casts. Integers keep their low bits, floating-point numbers saturate, and a decimal that
//! does not fit becomes NULL.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray, BooleanArray, Decimal128Array, Int64Array},
    datatypes::{DataType, Decimal128Type, Float64Type, Int8Type, Int16Type, Int32Type, Int64Type},
};
use datafusion::common::{Result, plan_err};

use crate::functions::{
    argument::type_name,
    exact::{POWERS_OF_TEN, Rounding, fits, multiply, rescale_small, to_double},
    shortest::{Shortest, round_small},
};

/// Casts a numeric or boolean column to another such type.
pub fn cast(column: &ArrayRef, target: &DataType) -> Result<ArrayRef> {
    let source = column.data_type();
    match target {
        DataType::Boolean => Ok(Arc::new(BooleanArray::from_unary(&decimals(column)?, |value| value != 0))),
        DataType::Decimal128(precision, scale) => to_decimal(column, *precision, *scale),
        DataType::Float64 => {
            let decimals = decimals(column)?;
            let scale = decimals.scale().into();
            Ok(Arc::new(decimals.unary::<_, Float64Type>(|value| to_double(value, scale))))
        }
        _ if !target.is_integer() => {
            plan_err!("there is no cast from {} to {}", type_name(source), type_name(target))
        }
        _ if source.is_floating() => float_to_integer(column, target),
        _ => narrow(&to_bigint(column)?, target),
    }
}

fn decimals(column: &ArrayRef) -> Result<Decimal128Array> {
    let scale = match column.data_type() {
        DataType::Decimal128(..) => return Ok(column.as_primitive().clone()),
        DataType::Int64 => {
            let wide: Decimal128Array = column.as_primitive::<Int64Type>().unary(i128::from);
            return Ok(wide.with_precision_and_scale(38, 0)?);
        }
        DataType::Decimal32(_, scale) | DataType::Decimal64(_, scale) => *scale,
        _ => 0,
    };
    let wide = arrow::compute::cast(column, &DataType::Decimal128(38, scale))?;
    Ok(wide.as_primitive::<Decimal128Type>().clone())
}

fn to_bigint(column: &ArrayRef) -> Result<Int64Array> {
    if column.data_type().is_decimal() {
        let decimals = decimals(column)?;
        let unit = 10_i128.pow(u32::from(decimals.scale().unsigned_abs()));
        return Ok(decimals.unary(|value| Rounding::Down.divide(value, unit) as i64));
    }
    Ok(arrow::compute::cast(column, &DataType::Int64)?.as_primitive::<Int64Type>().clone())
}

/// Narrows integers like Java, by keeping the low bits.
fn narrow(column: &Int64Array, target: &DataType) -> Result<ArrayRef> {
    Ok(match target {
        DataType::Int8 => Arc::new(column.unary::<_, Int8Type>(|value| value as i8)),
        DataType::Int16 => Arc::new(column.unary::<_, Int16Type>(|value| value as i16)),
        DataType::Int32 => Arc::new(column.unary::<_, Int32Type>(|value| value as i32)),
        DataType::Int64 => Arc::new(column.clone()),
        _ => arrow::compute::cast(column, target)?,
    })
}

/// Converts like Java: saturates to INT or BIGINT, then narrows further if needed. NaN becomes 0.
fn float_to_integer(column: &ArrayRef, target: &DataType) -> Result<ArrayRef> {
    let doubles = arrow::compute::cast(column, &DataType::Float64)?;
    let doubles = doubles.as_primitive::<Float64Type>();
    match target {
        DataType::Int64 => Ok(Arc::new(doubles.unary::<_, Int64Type>(|value| value as i64))),
        _ => narrow(&doubles.unary::<_, Int64Type>(|value| i64::from(value as i32)), target),
    }
}

fn to_decimal(column: &ArrayRef, precision: u8, scale: i8) -> Result<ArrayRef> {
    let fitting = |value: i128| Some(value).filter(|value| fits(*value, precision));
    let result: Decimal128Array = if column.data_type().is_floating() {
        let doubles = arrow::compute::cast(column, &DataType::Float64)?;
        doubles.as_primitive::<Float64Type>().unary_opt(|value| from_double(value, scale).and_then(fitting))
    } else {
        let column = match column.data_type() {
            DataType::Boolean => &arrow::compute::cast(column, &DataType::Int8)?,
            _ => column,
        };
        let decimals = decimals(column)?;
        let up = i32::from(scale) - i32::from(decimals.scale());
        let unit = POWERS_OF_TEN[up.unsigned_abs() as usize];
        match up {
            0.. => decimals.unary_opt(|value| multiply(value, unit).and_then(fitting)),
            _ => rescale_small(&decimals, unit, 1, precision, Rounding::HalfUp)
                .unwrap_or_else(|| decimals.unary_opt(|value| fitting(Rounding::HalfUp.divide(value, unit)))),
        }
    };
    Ok(Arc::new(result.with_precision_and_scale(precision, scale)?))
}

/// Converts through the shortest decimal representation, like Java's `BigDecimal.valueOf`.
#[inline]
fn from_double(value: f64, scale: i8) -> Option<i128> {
    match round_small(value, scale.into(), Rounding::HalfUp) {
        Some(small) => Some(small.into()),
        None => value.is_finite().then(|| Shortest::of(value))?.unscaled(scale.into(), Rounding::HalfUp),
    }
}
