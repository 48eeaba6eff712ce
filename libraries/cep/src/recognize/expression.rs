//! Evaluates a condition for one partial match.
//!
//! Logic, comparisons and simple arithmetic are done here, in nanoseconds. For anything else the engine is
//! called with arrays of one value, which takes microseconds.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use thalweg_library::Result;

use super::{
    encoding::{ColumnBuilder, Encoder},
    registers::{Layout, Position},
    value::{Kind, Value, wrapped},
};

/// An expression of the engine. It returns one value whose [`Kind`] is a number's.
pub type Function = Arc<dyn Fn(Vec<ArrayRef>) -> Result<ArrayRef> + Send + Sync>;

/// A condition, or a part of one. The operands of a binary operator have the same type.
pub enum Expression {
    /// An index in [`super::Definition::operands`].
    Operand(usize),
    /// The kind and the encoding of a constant, which is `None` for NULL.
    Constant(Kind, Option<Vec<u8>>),
    And(Box<[Expression; 2]>),
    Or(Box<[Expression; 2]>),
    Not(Box<Expression>),
    IsNull(Box<Expression>),
    IsNan(Box<Expression>),
    /// The results if the left side is less, equal or greater. NaN is above all numbers.
    Compare([bool; 3], Box<[Expression; 2]>),
    /// On doubles, or on integers of this many bits, which wrap around.
    Arithmetic(Arithmetic, u32, Box<[Expression; 2]>),
    /// Multiplies an integer or a decimal by a power of ten. The result must fit its type.
    Rescale(i128, Box<Expression>),
    /// Converts an integer to a double.
    ToDouble(Box<Expression>),
    /// Calls the engine with these operands.
    Call(Function, Vec<usize>),
}

/// The operators of [`Expression::Arithmetic`].
#[derive(Debug, Clone, Copy)]
pub enum Arithmetic {
    Add,
    Subtract,
    Multiply,
}

impl Expression {
    /// Returns the constant that an array of one value holds.
    pub fn constant(array: &dyn Array) -> Result<Self> {
        let mut bytes = Vec::new();
        let is_valid = Encoder::new(array)?.write(0, &mut bytes);
        Ok(Self::Constant(Kind::of(array.data_type()), is_valid.then_some(bytes)))
    }

    /// Returns whether the condition is true.
    #[inline]
    pub(super) fn holds(&self, layout: &Layout, at: &Position<'_>) -> Result<bool> {
        Ok(self.truth(layout, at)? == Some(true))
    }

    fn truth(&self, layout: &Layout, at: &Position<'_>) -> Result<Option<bool>> {
        Ok(match self {
            Self::And(sides) | Self::Or(sides) => {
                let deciding = Some(matches!(self, Self::Or(_)));
                let left = sides[0].truth(layout, at)?;
                let right = if left == deciding { left } else { sides[1].truth(layout, at)? };
                if right == deciding { right } else { left.and(right) }
            }
            Self::Not(operand) => operand.truth(layout, at)?.map(|truth| !truth),
            Self::IsNull(operand) => Some(matches!(operand.value(layout, at)?, Value::Null)),
            Self::IsNan(operand) => match operand.value(layout, at)? {
                Value::Float(value) => Some(value.is_nan()),
                _ => None,
            },
            Self::Compare(results, sides) => {
                let order = sides[0].value(layout, at)?.compare(sides[1].value(layout, at)?);
                order.map(|order| results[(order as isize + 1) as usize])
            }
            _ => match self.value(layout, at)? {
                Value::Null => None,
                value => Some(value == Value::boolean(true)),
            },
        })
    }

    #[inline]
    fn value<'a>(&'a self, layout: &'a Layout, at: &Position<'a>) -> Result<Value<'a>> {
        match self {
            Self::Operand(index) => layout.read(*index, at),
            Self::Constant(kind, bytes) => {
                Ok(bytes.as_ref().map_or(Value::Null, |bytes| Value::read(*kind, bytes)))
            }
            _ => self.computed(layout, at),
        }
    }

    fn computed(&self, layout: &Layout, at: &Position<'_>) -> Result<Value<'static>> {
        Ok(match self {
            Self::Arithmetic(operator, bits, sides) => {
                match (sides[0].value(layout, at)?, sides[1].value(layout, at)?) {
                    (Value::Integer(left), Value::Integer(right)) => {
                        Value::Integer(wrapped(operator.apply(left, right), *bits))
                    }
                    (Value::Float(left), Value::Float(right)) => Value::Float(operator.apply(left, right)),
                    _ => Value::Null,
                }
            }
            Self::Rescale(_, operand) | Self::ToDouble(operand) => match (self, operand.value(layout, at)?) {
                (Self::Rescale(factor, _), Value::Integer(value)) => Value::Integer(value * factor),
                (_, Value::Integer(value)) => Value::Float(value as f64),
                _ => Value::Null,
            },
            Self::Call(function, operands) => call(function, operands, layout, at)?,
            _ => self.truth(layout, at)?.map_or(Value::Null, Value::boolean),
        })
    }
}

impl Arithmetic {
    pub(super) fn apply<
        T: std::ops::Add<Output = T> + std::ops::Sub<Output = T> + std::ops::Mul<Output = T>,
    >(
        self,
        left: T,
        right: T,
    ) -> T {
        match self {
            Self::Add => left + right,
            Self::Subtract => left - right,
            Self::Multiply => left * right,
        }
    }
}

#[cold]
fn call(
    function: &Function,
    operands: &[usize],
    layout: &Layout,
    at: &Position<'_>,
) -> Result<Value<'static>> {
    let array = |operand: &usize| {
        let mut column = ColumnBuilder::new(layout.references[*operand].2.clone());
        column.push(layout.read(*operand, at)?);
        column.finish()
    };
    let (result, mut bytes) = (function(operands.iter().map(array).collect::<Result<_>>()?)?, Vec::new());
    let is_valid = Encoder::new(&result)?.write(0, &mut bytes);
    Ok(match Value::read(Kind::of(result.data_type()), &bytes) {
        Value::Integer(value) if is_valid => Value::Integer(value),
        Value::Float(value) if is_valid => Value::Float(value),
        _ => Value::Null,
    })
}
