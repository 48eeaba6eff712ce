//! Casts integers to a decimal type that has room for all of them. Arrow's kernel checks each value's digits.

use std::{fmt, sync::Arc};

use arrow::{
    array::{AsArray as _, Decimal128Array, RecordBatch},
    datatypes::{DataType, FieldRef, Int32Type, Int64Type, Schema},
};
use datafusion::{
    error::Result,
    logical_expr::ColumnarValue,
    physical_expr::{PhysicalExpr, PhysicalExprRef, expressions::CastExpr},
};

/// A cast of `INT` or `BIGINT` that cannot fail.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct IntegerToDecimal {
    integer: [PhysicalExprRef; 1],
    factor: i64,
    result: FieldRef,
}

impl IntegerToDecimal {
    /// Returns the replacement for `node`, if it is such a cast.
    pub fn of(node: &PhysicalExprRef, input: &Schema) -> Option<PhysicalExprRef> {
        let cast = node.downcast_ref::<CastExpr>()?;
        let DataType::Decimal128(precision, scale) = *cast.cast_type() else { return None };
        let digits = match cast.expr().data_type(input).ok()? {
            DataType::Int32 => 10,
            DataType::Int64 => 19,
            _ => return None,
        };
        let scale = u8::try_from(scale).ok().filter(|scale| digits + scale <= precision)?;
        let (factor, result) = (10i64.checked_pow(scale.into())?, node.return_field(input).ok()?);
        Some(Arc::new(Self { integer: [Arc::clone(cast.expr())], factor, result }))
    }
}

impl PhysicalExpr for IntegerToDecimal {
    fn return_field(&self, _: &Schema) -> Result<FieldRef> {
        Ok(Arc::clone(&self.result))
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let integers = self.integer[0].evaluate(batch)?.into_array(batch.num_rows())?;
        let scaled = |integer: i64| i128::from(integer) * i128::from(self.factor);
        let decimals: Decimal128Array = match integers.as_primitive_opt::<Int32Type>() {
            Some(integers) => integers.unary(|integer| scaled(integer.into())),
            None => integers.as_primitive::<Int64Type>().unary(scaled),
        };
        Ok(ColumnarValue::Array(Arc::new(decimals.with_data_type(self.result.data_type().clone()))))
    }

    fn children(&self) -> Vec<&PhysicalExprRef> {
        self.integer.iter().collect()
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<PhysicalExprRef>) -> Result<PhysicalExprRef> {
        Ok(Arc::new(Self { integer: [children.swap_remove(0)], ..Arc::unwrap_or_clone(self) }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for IntegerToDecimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CAST({} AS {})", self.integer[0], self.result.data_type())
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Int32Array, Int64Array};
    use datafusion::physical_expr::expressions::{cast, col};

    use super::*;

    #[test]
    fn only_casts_that_cannot_fail_are_replaced() {
        let narrow: ArrayRef = Arc::new(Int32Array::from(vec![Some(i32::MIN), None, Some(i32::MAX)]));
        let wide: ArrayRef = Arc::new(Int64Array::from(vec![Some(i64::MIN), Some(i64::MAX), None]));
        let batch = RecordBatch::try_from_iter([("narrow", narrow), ("wide", wide)]).unwrap();
        let schema = batch.schema();
        for (name, precision, scale) in [("narrow", 10, 0), ("narrow", 12, 2), ("wide", 37, 18)] {
            let to = |precision| cast(col(name, &schema)?, &schema, DataType::Decimal128(precision, scale));
            assert!(IntegerToDecimal::of(&to(precision - 1).unwrap(), &schema).is_none());
            let general = to(precision).unwrap();
            let [found, expected] = [IntegerToDecimal::of(&general, &schema).unwrap(), general]
                .map(|cast| cast.evaluate(&batch).unwrap().into_array(3).unwrap());
            assert_eq!(&found, &expected);
        }
    }
}
