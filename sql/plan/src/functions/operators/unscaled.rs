//! Computes decimal arithmetic on unscaled values: in 128 bits, and in 256 only for a row that needs them.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray, Decimal128Array},
    compute::cast,
    datatypes::{DataType, Decimal128Type, i256},
};
use datafusion::{
    common::{Result, exec_err, plan_err},
    logical_expr::ColumnarValue,
};

use crate::functions::{
    argument::{Call, Numbers, numbers},
    exact::{POWERS_OF_TEN, Rounding, fits, multiply},
};

/// An arithmetic operator.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Operator {
    Plus,
    Minus,
    Multiply,
    Divide,
}

/// Applies an operator to two decimals or integers. A result is rounded half up, or NULL if it does not fit.
pub fn apply(call: &Call, operator: Operator) -> Result<ArrayRef> {
    let (DataType::Decimal128(precision, scale), [left, right]) = (call.return_type, call.arguments) else {
        return plan_err!("expected two operands, and a decimal as the return type");
    };
    let (lefts, rights) = (decimals(left)?, decimals(right)?);
    let formula = Formula::new(operator, [lefts.scale(), rights.scale(), *scale].map(i32::from));
    let (lefts, rights) = (rows_of(left, &lefts), rows_of(right, &rights));
    let any_size = |left: i128, right: i128| {
        if operator == Operator::Divide && right == 0 {
            return exec_err!("division by zero");
        }
        Ok(formula.narrow(left, right).or_else(|| formula.wide(left, right)))
    };
    let (factor, precision) = (formula.dividend_factor(), *precision);
    let values = numbers::<Decimal128Type>(call.rows, |row| {
        let (Some(left), Some(right)) = (lefts.get(row), rights.get(row)) else { return Ok(None) };
        let value = match factor.and_then(|factor| small_quotient(left, factor, right)) {
            Some(quotient) => Some(quotient),
            None => any_size(left, right)?,
        };
        Ok(value.filter(|value| fits(*value, precision)))
    })?;
    Ok(Arc::new(values.as_primitive::<Decimal128Type>().clone().with_precision_and_scale(precision, *scale)?))
}

/// Converts an operand to decimals. A constant gives one row.
fn decimals(operand: &ColumnarValue) -> Result<Decimal128Array> {
    let column = operand.to_array(1)?;
    let scale = match column.data_type() {
        DataType::Decimal128(..) => return Ok(column.as_primitive().clone()),
        DataType::Decimal32(_, scale) | DataType::Decimal64(_, scale) => *scale,
        _ => 0,
    };
    Ok(cast(&column, &DataType::Decimal128(38, scale))?.as_primitive().clone())
}

fn rows_of<'a>(operand: &ColumnarValue, values: &'a Decimal128Array) -> Numbers<'a, Decimal128Type> {
    match operand {
        ColumnarValue::Scalar(_) => Numbers::Constant(values.is_valid(0).then(|| values.value(0))),
        ColumnarValue::Array(_) => Numbers::Column(values),
    }
}

/// An operator with the powers of ten that multiply its operands and divide its result.
struct Formula {
    operator: Operator,
    left: usize,
    right: usize,
    result: usize,
}

impl Formula {
    fn new(operator: Operator, [left, right, result]: [i32; 3]) -> Self {
        let exponents = match operator {
            Operator::Plus | Operator::Minus => [right - left, left - right, left.max(right) - result],
            Operator::Multiply => [0, 0, left + right - result],
            Operator::Divide => [result - left + right, left - right - result, 0],
        };
        let [left, right, result] = exponents.map(|exponent| exponent.max(0) as usize);
        Self { operator, left, right, result }
    }

    /// Returns what the dividend is multiplied by, if this is a division for [`small_quotient`].
    fn dividend_factor(&self) -> Option<i64> {
        10_i64.checked_pow(self.left as u32).filter(|_| self.operator == Operator::Divide && self.right == 0)
    }

    /// Returns `None` if a step overflows 128 bits.
    #[inline]
    fn narrow(&self, left: i128, right: i128) -> Option<i128> {
        let scaled = |value, exponent| match exponent {
            0 => Some(value),
            _ => multiply(value, *POWERS_OF_TEN.get(exponent)?),
        };
        let (left, right) = (scaled(left, self.left)?, scaled(right, self.right)?);
        let value = match self.operator {
            Operator::Plus => left.checked_add(right)?,
            Operator::Minus => left.checked_sub(right)?,
            Operator::Multiply => multiply(left, right)?,
            Operator::Divide => return Some(Rounding::HalfUp.divide(left, right)),
        };
        Some(Rounding::HalfUp.divide(value, *POWERS_OF_TEN.get(self.result)?))
    }

    fn wide(&self, left: i128, right: i128) -> Option<i128> {
        let power = |exponent: usize| match POWERS_OF_TEN.get(exponent) {
            Some(power) => Some(i256::from_i128(*power)),
            None => i256::from_i128(10).checked_pow(exponent as u32),
        };
        let left = i256::from_i128(left).checked_mul(power(self.left)?)?;
        let right = i256::from_i128(right).checked_mul(power(self.right)?)?;
        let (value, divisor) = match self.operator {
            Operator::Plus => (left.checked_add(right)?, power(self.result)?),
            Operator::Minus => (left.checked_sub(right)?, power(self.result)?),
            Operator::Multiply => (left.checked_mul(right)?, power(self.result)?),
            Operator::Divide => (left, right),
        };
        divide_half_up(value, divisor)?.to_i128()
    }
}

/// Computes `left * factor / right`, rounded half up, if both operands have 64 bits and `right` is not zero.
#[inline]
fn small_quotient(left: i128, factor: i64, right: i128) -> Option<i128> {
    let (left, right) = (i64::try_from(left).ok()?, i64::try_from(right).ok()?);
    let divisor = u128::from(right.unsigned_abs());
    let dividend = u128::from(left.unsigned_abs()) * u128::from(factor.unsigned_abs()) + divisor / 2;
    let quotient = dividend.checked_div(divisor)?.cast_signed();
    Some(if (left < 0) == (right < 0) { quotient } else { -quotient })
}

/// Divides, rounding half away from zero.
fn divide_half_up(value: i256, divisor: i256) -> Option<i256> {
    let quotient = value.checked_div(divisor)?;
    let remainder = value.wrapping_sub(quotient.wrapping_mul(divisor));
    let twice = remainder.wrapping_abs().checked_mul(i256::from_i128(2))?;
    if twice < divisor.wrapping_abs() {
        return Some(quotient);
    }
    let one = if value.is_negative() == divisor.is_negative() { i256::ONE } else { i256::MINUS_ONE };
    quotient.checked_add(one)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn all_widths_agree(bits: [i128; 2], shifts in [2..128_u32, 2..128], scales in [0..20, 0..20, 0..20]) {
            let (left, right) = (bits[0] >> shifts[0], (bits[1] >> shifts[1]) | 1);
            for operator in [Operator::Plus, Operator::Minus, Operator::Multiply, Operator::Divide] {
                let formula = Formula::new(operator, scales);
                if let Some(small) = formula.dividend_factor().and_then(|factor| small_quotient(left, factor, right)) {
                    prop_assert_eq!(Some(small), formula.wide(left, right));
                }
                if let Some(narrow) = formula.narrow(left, right) {
                    prop_assert_eq!(Some(narrow), formula.wide(left, right), "{:?}", operator);
                }
            }
        }
    }
}
