//! A chain of `+`, `-` and `*` on integers of one type, as a single call that checks only the result. Arithmetic
//! that wraps around is exact whenever the result fits, so `a + b - c` must not fail for `a + b`.
//!
//! The first argument is the formula in postfix order, here `xx+x-`. Each `x` stands for the next argument.

use arrow::{
    array::{ArrayRef, AsArray as _},
    compute::{self, kernels::numeric},
    datatypes::{DataType, Int64Type, i256},
};
use datafusion::{
    common::{Result, ScalarValue},
    logical_expr::{Expr, Operator, binary_expr, lit},
};

use crate::functions::argument::{Call, numbers};

pub(super) const NAME: &str = "integer_chain";

/// The formula of `a - b`.
pub const DIFFERENCE_FORMULA: &str = "xx-";

/// Returns the arguments of the call for `left op right`, which takes in the operands that are chains.
pub(super) fn arguments(left: Expr, op: Operator, right: Expr) -> Vec<Expr> {
    let mut formula = String::new();
    let mut operands = Vec::new();
    for operand in [left, right] {
        match operand {
            Expr::ScalarFunction(chain) if chain.name() == NAME => {
                formula.push_str(formula_of(&chain.args).unwrap_or_default());
                operands.extend(chain.args.into_iter().skip(1));
            }
            other => {
                formula.push('x');
                operands.push(other);
            }
        }
    }
    operands.insert(0, lit(ScalarValue::Utf8View(Some(format!("{formula}{op}")))));
    operands
}

/// Returns the operators that a call with these arguments has replaced.
pub(super) fn operators(arguments: &[Expr]) -> Option<Expr> {
    let operands = arguments.iter().skip(1).cloned();
    fold(formula_of(arguments)?, operands, |left, op, right| Some(binary_expr(left, op, right)))
}

/// Computes the chain. A result that does not fit is NULL, unless `on_overflow` fails for its text. Only a
/// batch in which some step overflows is computed in 256 bits.
pub(super) fn evaluate(call: &Call, on_overflow: &dyn Fn(&str) -> Result<()>) -> Result<ArrayRef> {
    let formula = call.text(0)?.get(0).unwrap_or_default();
    let mut columns = (1..call.count()).map(|index| call.column(index)).collect::<Result<Vec<_>>>()?;
    let narrow = fold(formula, columns.iter().cloned(), |left, op, right| match op {
        Operator::Plus => numeric::add(&left, &right).ok(),
        Operator::Minus => numeric::sub(&left, &right).ok(),
        _ => numeric::mul(&left, &right).ok(),
    });
    if let Some(result) = narrow {
        return Ok(result);
    }
    for column in &mut columns {
        *column = compute::cast(column.as_ref(), &DataType::Int64)?;
    }
    let max = i64::MAX >> (64 - 8 * call.return_type.primitive_width().unwrap_or(8));
    let results = numbers::<Int64Type>(call.rows, |row| {
        if columns.iter().any(|column| column.as_ref().is_null(row)) {
            return Ok(None);
        }
        let values = columns.iter().map(|column| i256::from(column.as_primitive::<Int64Type>().value(row)));
        let exact = fold(formula, values, |left, op, right| match op {
            Operator::Plus => left.checked_add(right),
            Operator::Minus => left.checked_sub(right),
            _ => left.checked_mul(right),
        });
        let result = exact.and_then(|exact| i64::try_from(exact.to_i128()?).ok());
        let result = result.filter(|result| (-max - 1..=max).contains(result));
        if result.is_none() {
            on_overflow(&exact.map_or_else(|| "a number of over 256 bits".to_owned(), |it| it.to_string()))?;
        }
        Ok(result)
    })?;
    Ok(compute::cast(&results, call.return_type)?)
}

fn formula_of(arguments: &[Expr]) -> Option<&str> {
    arguments.first()?.as_literal()?.try_as_str()?
}

fn fold<T>(
    formula: &str,
    mut operands: impl Iterator<Item = T>,
    combine: impl Fn(T, Operator, T) -> Option<T>,
) -> Option<T> {
    let mut stack = Vec::new();
    for symbol in formula.chars() {
        let op = match symbol {
            '+' => Operator::Plus,
            '-' => Operator::Minus,
            '*' => Operator::Multiply,
            _ => {
                stack.push(operands.next()?);
                continue;
            }
        };
        let right = stack.pop()?;
        let left = stack.pop()?;
        stack.push(combine(left, op, right)?);
    }
    stack.pop()
}
