//! Adds, subtracts and multiplies decimals whose values have at most 64 bits, which nearly all have. The
//! result then cannot overflow, and so needs none of the 128-bit checks of Arrow's kernels.

use std::{fmt, sync::Arc};

use arrow::{
    array::{Array as _, AsArray as _, Decimal128Array, RecordBatch},
    buffer::NullBuffer,
    compute::kernels::numeric,
    datatypes::{DataType, Decimal128Type, FieldRef, Schema},
};
use datafusion::{
    common::ScalarValue,
    error::Result,
    logical_expr::{ColumnarValue, Operator},
    physical_expr::{PhysicalExpr, PhysicalExprRef, ScalarFunctionExpr, expressions::BinaryExpr},
    physical_expr_common::datum::apply,
};
use thalweg_plan::functions::operators::CHECKED_MULTIPLY;

/// `+`, `-` or `*` of two `Decimal128`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct DecimalArithmetic {
    operands: [PhysicalExprRef; 2],
    operator: Operator,
    /// What each side of a sum or difference is multiplied by, to get the result's scale.
    factors: [i64; 2],
    result: FieldRef,
    /// The call that this replaces, if a wide product can have too many digits.
    checked: Option<PhysicalExprRef>,
}

impl DecimalArithmetic {
    /// Returns the replacement for `node`, if it is such an operation.
    pub fn of(node: &PhysicalExprRef, input: &Schema) -> Option<PhysicalExprRef> {
        let is_checked =
            node.downcast_ref::<ScalarFunctionExpr>().is_some_and(|call| call.name() == CHECKED_MULTIPLY);
        let operator = match node.downcast_ref::<BinaryExpr>().map(|binary| *binary.op()) {
            Some(operator @ (Operator::Plus | Operator::Minus | Operator::Multiply)) => operator,
            _ if is_checked => Operator::Multiply,
            _ => return None,
        };
        let operands: [PhysicalExprRef; 2] = std::array::from_fn(|side| Arc::clone(node.children()[side]));
        let scale = |side: &PhysicalExprRef| match side.data_type(input) {
            Ok(DataType::Decimal128(_, scale)) => u32::try_from(scale).ok(),
            _ => None,
        };
        let (left, right) = (scale(&operands[0])?, scale(&operands[1])?);
        let factors =
            [10i64.checked_pow(left.max(right) - left)?, 10i64.checked_pow(left.max(right) - right)?];
        let checked = is_checked.then(|| Arc::clone(node));
        Some(Arc::new(Self { operands, operator, factors, result: node.return_field(input).ok()?, checked }))
    }

    /// Returns `None` if a value has more than 64 bits, or no side is an array.
    fn narrow(&self, left: &ColumnarValue, right: &ColumnarValue) -> Option<Decimal128Array> {
        let (left, right) = (Side::of(left)?, Side::of(right)?);
        let wide = |value: i64| i128::from(value);
        let [left_factor, right_factor] = self.factors;
        let values = match self.operator {
            Operator::Multiply => combine(&left, &right, |left, right| wide(left) * wide(right)),
            operator => {
                let right_factor = if operator == Operator::Minus { -right_factor } else { right_factor };
                combine(&left, &right, |left, right| {
                    wide(left) * wide(left_factor) + wide(right) * wide(right_factor)
                })
            }
        }?;
        let nulls = NullBuffer::union(left.nulls(), right.nulls());
        Some(Decimal128Array::new(values.into(), nulls).with_data_type(self.result.data_type().clone()))
    }
}

enum Side<'a> {
    Array(&'a Decimal128Array),
    Constant(i64),
}

impl<'a> Side<'a> {
    fn of(value: &'a ColumnarValue) -> Option<Self> {
        match value {
            ColumnarValue::Array(array) => {
                let array = array.as_primitive_opt::<Decimal128Type>()?;
                // Adding 2^63 leaves the high half of a value zero exactly if it fits.
                let high = |value: &i128| (value.wrapping_sub(i64::MIN.into()) >> 64) as u64;
                (array.values().iter().fold(0, |all, value| all | high(value)) == 0)
                    .then_some(Side::Array(array))
            }
            ColumnarValue::Scalar(ScalarValue::Decimal128(value, ..)) => {
                i64::try_from((*value)?).ok().map(Side::Constant)
            }
            ColumnarValue::Scalar(_) => None,
        }
    }

    fn nulls(&self) -> Option<&NullBuffer> {
        match self {
            Side::Array(array) => array.nulls(),
            Side::Constant(_) => None,
        }
    }
}

fn combine(left: &Side<'_>, right: &Side<'_>, operation: impl Fn(i64, i64) -> i128) -> Option<Vec<i128>> {
    fn values(array: &Decimal128Array) -> impl Iterator<Item = i64> {
        array.values().iter().map(|value| *value as i64)
    }
    Some(match (left, right) {
        (Side::Array(left), Side::Array(right)) => left
            .values()
            .iter()
            .zip(right.values().iter())
            .map(|(left, right)| operation(*left as i64, *right as i64))
            .collect(),
        (Side::Array(left), Side::Constant(right)) => {
            values(left).map(|left| operation(left, *right)).collect()
        }
        (Side::Constant(left), Side::Array(right)) => {
            values(right).map(|right| operation(*left, right)).collect()
        }
        (Side::Constant(_), Side::Constant(_)) => return None,
    })
}

impl PhysicalExpr for DecimalArithmetic {
    fn return_field(&self, _: &Schema) -> Result<FieldRef> {
        Ok(Arc::clone(&self.result))
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let (left, right) = (self.operands[0].evaluate(batch)?, self.operands[1].evaluate(batch)?);
        match (self.narrow(&left, &right), self.operator) {
            (Some(result), _) => Ok(ColumnarValue::Array(Arc::new(result))),
            (None, _) if let Some(checked) = &self.checked => {
                Arc::clone(checked).with_new_children(self.operands.to_vec())?.evaluate(batch)
            }
            (None, Operator::Plus) => apply(&left, &right, numeric::add),
            (None, Operator::Minus) => apply(&left, &right, numeric::sub),
            (None, _) => apply(&left, &right, numeric::mul),
        }
    }

    fn children(&self) -> Vec<&PhysicalExprRef> {
        self.operands.iter().collect()
    }

    fn with_new_children(self: Arc<Self>, children: Vec<PhysicalExprRef>) -> Result<PhysicalExprRef> {
        let operands = std::array::from_fn(|side| Arc::clone(&children[side]));
        Ok(Arc::new(Self { operands, ..Arc::unwrap_or_clone(self) }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for DecimalArithmetic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({} {} {})", self.operands[0], self.operator, self.operands[1])
    }
}
