//! Decimal arithmetic with Flink's typing rules. Results are rounded half up, and a quotient has a scale of
//! at least 6. If a result type needs more than 38 digits, its scale is reduced, but not below 6.

use arrow::{array::ArrayRef, datatypes::DataType};
use datafusion::common::{Result, plan_err};

use super::unscaled::{self, Operator};
use crate::functions::argument::Call;

const MAX_PRECISION: i32 = 38;
const MIN_SCALE: i32 = 6;

/// Returns whether one operand is a decimal and the other is a decimal or an integer.
pub fn is_decimal_arithmetic(types: &[DataType; 2]) -> bool {
    let exact = |data_type: &DataType| precision_and_scale(data_type).is_some();
    types.iter().any(DataType::is_decimal) && types.iter().all(exact)
}

/// Returns whether Flink reduces the scale of this product, in which case DataFusion's result would differ.
pub fn needs_rescaled_product(types: &[DataType; 2]) -> bool {
    let [Some((p1, s1)), Some((p2, s2))] = [precision_and_scale(&types[0]), precision_and_scale(&types[1])]
    else {
        return false;
    };
    is_decimal_arithmetic(types) && cap_precision(p1 + p2 + 1, s1 + s2).1 != s1 + s2
}

/// Returns the result type of a decimal division.
pub fn quotient_type(types: &[DataType]) -> Result<DataType> {
    let ((p1, s1), (p2, s2)) = operand_precisions(types)?;
    let scale = MIN_SCALE.max(s1 + p2 + 1);
    Ok(decimal(cap_precision(p1 - s1 + s2 + scale, scale)))
}

/// Returns the result type of a decimal multiplication.
pub fn product_type(types: &[DataType]) -> Result<DataType> {
    let ((p1, s1), (p2, s2)) = operand_precisions(types)?;
    Ok(decimal(cap_precision(p1 + p2 + 1, s1 + s2)))
}

/// Returns whether the sum of these types can exceed 38 digits, which DataFusion would not detect.
pub fn may_overflow_sum(types: &[DataType; 2]) -> bool {
    let [Some(left), Some(right)] = [precision_and_scale(&types[0]), precision_and_scale(&types[1])] else {
        return false;
    };
    is_decimal_arithmetic(types) && sum_precision_and_scale(left, right).0 > MAX_PRECISION
}

/// Returns whether these are exact numbers whose common type needs more than 38 digits. Scales up to 6 do not
/// count: sums and averages have them, and 32 digits remain before the point.
pub fn common_type_overflows(types: &[DataType]) -> bool {
    let widest = types.iter().try_fold((0, 0), |(whole, fraction): (i32, i32), given| {
        let (precision, scale) = precision_and_scale(given)?;
        Some((whole.max(precision - scale), fraction.max(scale)))
    });
    widest.is_some_and(|(whole, fraction)| fraction > MIN_SCALE && whole + fraction > MAX_PRECISION)
}

/// Returns the result type of a decimal addition or subtraction.
pub fn sum_type(types: &[DataType]) -> Result<DataType> {
    let (left, right) = operand_precisions(types)?;
    let (precision, scale) = sum_precision_and_scale(left, right);
    Ok(decimal(cap_precision(precision, scale)))
}

fn sum_precision_and_scale((p1, s1): (i32, i32), (p2, s2): (i32, i32)) -> (i32, i32) {
    let scale = s1.max(s2);
    ((p1 - s1).max(p2 - s2) + scale + 1, scale)
}

/// Computes `left + right`. Returns NULL on overflow.
pub fn plus(call: &Call) -> Result<ArrayRef> {
    unscaled::apply(call, Operator::Plus)
}

/// Computes `left - right`. Returns NULL on overflow.
pub fn minus(call: &Call) -> Result<ArrayRef> {
    unscaled::apply(call, Operator::Minus)
}

/// Computes `left / right`. Returns NULL on overflow, and fails on division by zero.
pub fn divide(call: &Call) -> Result<ArrayRef> {
    unscaled::apply(call, Operator::Divide)
}

/// Computes `left * right`. Returns NULL on overflow.
pub fn multiply(call: &Call) -> Result<ArrayRef> {
    unscaled::apply(call, Operator::Multiply)
}

/// Returns the precision and scale of a decimal or integer type.
fn precision_and_scale(data_type: &DataType) -> Option<(i32, i32)> {
    Some(match data_type {
        DataType::Decimal32(precision, scale)
        | DataType::Decimal64(precision, scale)
        | DataType::Decimal128(precision, scale) => (i32::from(*precision), i32::from(*scale)),
        DataType::Int8 | DataType::UInt8 => (3, 0),
        DataType::Int16 | DataType::UInt16 => (5, 0),
        DataType::Int32 | DataType::UInt32 => (10, 0),
        DataType::Int64 => (19, 0),
        DataType::UInt64 => (20, 0),
        _ => return None,
    })
}

fn operand_precisions(types: &[DataType]) -> Result<((i32, i32), (i32, i32))> {
    match types {
        [left, right] => match (precision_and_scale(left), precision_and_scale(right)) {
            (Some(left), Some(right)) => Ok((left, right)),
            _ => plan_err!("{left} and {right} are not decimals"),
        },
        _ => plan_err!("two operands are needed"),
    }
}

/// Caps the precision at 38 by reducing the scale, but not below 6.
fn cap_precision(precision: i32, scale: i32) -> (i32, i32) {
    if precision <= MAX_PRECISION {
        return (precision, scale);
    }
    let kept = MIN_SCALE.min(scale);
    (MAX_PRECISION, (MAX_PRECISION - (precision - scale)).max(kept))
}

fn decimal((precision, scale): (i32, i32)) -> DataType {
    DataType::Decimal128(precision as u8, scale as i8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_follow_flink() {
        let d = |precision, scale| DataType::Decimal128(precision, scale);
        assert_eq!(quotient_type(&[d(10, 2), d(10, 2)]).expect("a type"), d(23, 13));
        assert_eq!(quotient_type(&[DataType::Int32, d(2, 1)]).expect("a type"), d(17, 6));
        assert_eq!(quotient_type(&[d(38, 4), d(38, 4)]).expect("a type"), d(38, 6));
        assert_eq!(product_type(&[d(38, 18), d(38, 18)]).expect("a type"), d(38, 6));
        assert!(!needs_rescaled_product(&[d(15, 2), d(16, 2)]));
    }
}
