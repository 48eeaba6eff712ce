//! A `CASE` that picks among columns, constants and simple arithmetic. DataFusion copies the remaining rows
//! of every column that it reads for each branch, which for a `ROW` means all its fields.

use std::{fmt, sync::Arc};

use arrow::{
    array::{Array, ArrayData, ArrayRef, RecordBatch, make_array, new_null_array},
    buffer::{BooleanBuffer, Buffer, NullBuffer},
    compute::interleave,
    datatypes::{ArrowNativeType, DataType, Schema},
};
use datafusion::{
    error::Result,
    logical_expr::{ColumnarValue, Operator},
    physical_expr::{
        PhysicalExpr, PhysicalExprRef,
        expressions::{
            BinaryExpr, CaseExpr, CastExpr, InListExpr, IsNotNullExpr, IsNullExpr, Literal, NotExpr,
        },
    },
};

use super::{
    decimal::DecimalArithmetic,
    integer_to_decimal::IntegerToDecimal,
    path::{evaluate_to_array, is_path},
};
use crate::evaluate::predicate;

/// Evaluates all branches for all rows, and takes each row's value from the first that applies.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Pick {
    /// A condition and a value for each branch, and then the value of `ELSE` if there is one.
    parts: Vec<PhysicalExprRef>,
    data_type: DataType,
    is_nullable: bool,
}

impl Pick {
    /// Returns the replacement for `node`, if it is such a `CASE` of numbers, times or strings.
    pub fn of(node: &PhysicalExprRef, input: &Schema) -> Option<PhysicalExprRef> {
        let (case, data_type) = (node.downcast_ref::<CaseExpr>()?, node.data_type(input).ok()?);
        let has_type =
            |expr: &PhysicalExprRef, wanted: &DataType| expr.data_type(input).is_ok_and(|its| its == *wanted);
        let is_value = |expr: &PhysicalExprRef| is_cheap_value(expr, input) && has_type(expr, &data_type);
        let mut parts = Vec::new();
        for (when, then) in case.when_then_expr() {
            let condition: PhysicalExprRef = match case.expr() {
                None => Arc::clone(when),
                Some(operand) => {
                    let compared = operand.data_type(input).ok().filter(|its| !its.is_floating())?;
                    let equal = BinaryExpr::new(Arc::clone(operand), Operator::Eq, Arc::clone(when));
                    Arc::new(has_type(when, &compared).then_some(equal)?)
                }
            };
            let applies = is_cheap(&condition, input) && has_type(&condition, &DataType::Boolean);
            parts.extend((applies && is_value(then)).then(|| [condition, Arc::clone(then)])?);
        }
        parts.extend(case.else_expr().cloned());
        // DataFusion looks constants up in a table, which is faster for many branches.
        let is_lookup =
            case.expr().is_some() && case.when_then_expr().iter().all(|(_, then)| then.is::<Literal>());
        let is_word =
            matches!(data_type.primitive_width(), Some(4 | 8)) && !matches!(data_type, DataType::Interval(_));
        let applies = (is_word || matches!(data_type, DataType::Decimal128(..) | DataType::Utf8View))
            && case.else_expr().is_none_or(is_value);
        let is_nullable = node.nullable(input).ok()?;
        (applies && !is_lookup).then(|| Arc::new(Self { parts, data_type, is_nullable }) as _)
    }

    fn pick<T: ArrowNativeType>(&self, batch: &RecordBatch) -> Result<ArrayRef> {
        let rows = batch.num_rows();
        let validity = |values: &ArrayData| {
            values.nulls().map_or_else(|| BooleanBuffer::new_set(rows), |nulls| nulls.inner().clone())
        };
        let (branches, otherwise) = (self.parts.as_chunks().0, self.otherwise(batch)?.to_data());
        let (mut picked, mut valid) = (otherwise.buffer::<T>(0)[..rows].to_vec(), validity(&otherwise));
        for [condition, value] in branches.iter().rev() {
            let holds = true_rows(condition, batch)?;
            let value = evaluate_to_array(value, batch)?.to_data();
            let values = value.buffer::<T>(0);
            holds.set_indices().for_each(|row| picked[row] = values[row]);
            valid = &(&valid & &!&holds) | &(&validity(&value) & &holds);
        }
        let column =
            ArrayData::builder(self.data_type.clone()).len(rows).add_buffer(Buffer::from_vec(picked));
        Ok(make_array(column.nulls(Some(NullBuffer::new(valid))).build()?))
    }

    fn pick_strings(&self, batch: &RecordBatch) -> Result<ArrayRef> {
        let mut values = vec![self.otherwise(batch)?];
        let mut picked: Vec<(usize, usize)> = (0..batch.num_rows()).map(|row| (0, row)).collect();
        for [condition, value] in self.parts.as_chunks().0.iter().rev() {
            true_rows(condition, batch)?.set_indices().for_each(|row| picked[row].0 = values.len());
            values.push(evaluate_to_array(value, batch)?);
        }
        Ok(interleave(&values.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>(), &picked)?)
    }

    fn as_case(&self) -> Result<CaseExpr> {
        let (branches, otherwise) = self.parts.as_chunks::<2>();
        CaseExpr::try_new(
            None,
            branches.iter().cloned().map(Into::into).collect(),
            otherwise.first().cloned(),
        )
    }

    fn otherwise(&self, batch: &RecordBatch) -> Result<ArrayRef> {
        match self.parts.as_chunks::<2>().1 {
            [value] => evaluate_to_array(value, batch),
            _ => Ok(new_null_array(&self.data_type, batch.num_rows())),
        }
    }
}

fn true_rows(condition: &PhysicalExprRef, batch: &RecordBatch) -> Result<BooleanBuffer> {
    // DataFusion's `AND` would copy the rows that pass its first operand.
    if let Some(both) = condition.downcast_ref::<BinaryExpr>().filter(|it| *it.op() == Operator::And) {
        return Ok(&true_rows(both.left(), batch)? & &true_rows(both.right(), batch)?);
    }
    Ok(predicate::mask(condition, batch)?.into_parts().0)
}

/// Returns whether a value costs less than copying its rows, and can fail only by an overflow.
fn is_cheap_value(expr: &PhysicalExprRef, input: &Schema) -> bool {
    use Operator::{Minus, Multiply, Plus};
    let is_arithmetic = match expr.downcast_ref::<BinaryExpr>() {
        Some(binary) => matches!(binary.op(), Plus | Minus | Multiply),
        None => expr.is::<CastExpr>() || expr.is::<DecimalArithmetic>() || expr.is::<IntegerToDecimal>(),
    };
    let is_number = |expr: &PhysicalExprRef| expr.data_type(input).is_ok_and(|its| its.is_numeric());
    let is_operand = |part| is_number(part) && is_cheap_value(part, input);
    expr.is::<Literal>()
        || is_path(expr, input)
        || is_arithmetic && is_number(expr) && expr.children().into_iter().all(is_operand)
}

/// Returns whether a condition only compares cheap values.
fn is_cheap(expr: &PhysicalExprRef, input: &Schema) -> bool {
    use Operator::{And, Eq, Gt, GtEq, Lt, LtEq, NotEq, Or};
    let is_flat = |expr: &PhysicalExprRef| expr.data_type(input).is_ok_and(|its| !its.is_nested());
    let combines = match expr.downcast_ref::<BinaryExpr>() {
        Some(binary) => {
            matches!(binary.op(), And | Or | Eq | NotEq | Lt | LtEq | Gt | GtEq) && is_flat(binary.left())
        }
        None => {
            expr.is::<InListExpr>()
                || expr.is::<NotExpr>()
                || expr.is::<IsNullExpr>()
                || expr.is::<IsNotNullExpr>()
        }
    };
    is_cheap_value(expr, input) || combines && expr.children().into_iter().all(|part| is_cheap(part, input))
}

impl PhysicalExpr for Pick {
    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(self.data_type.clone())
    }

    fn nullable(&self, _: &Schema) -> Result<bool> {
        Ok(self.is_nullable)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let picked = match self.data_type {
            DataType::Utf8View => self.pick_strings(batch),
            DataType::Decimal128(..) => self.pick::<i128>(batch),
            _ if self.data_type.primitive_width() == Some(4) => self.pick::<i32>(batch),
            _ => self.pick::<i64>(batch),
        };
        // The overflow may be in a branch that its row does not take.
        picked.map(ColumnarValue::Array).or_else(|_| self.as_case()?.evaluate(batch))
    }

    fn children(&self) -> Vec<&PhysicalExprRef> {
        self.parts.iter().collect()
    }

    fn with_new_children(self: Arc<Self>, parts: Vec<PhysicalExprRef>) -> Result<PhysicalExprRef> {
        Ok(Arc::new(Self { parts, ..Arc::unwrap_or_clone(self) }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for Pick {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (branches, otherwise) = self.parts.as_chunks();
        f.write_str("CASE")?;
        branches.iter().try_for_each(|[condition, value]| write!(f, " WHEN {condition} THEN {value}"))?;
        otherwise.iter().try_for_each(|value| write!(f, " ELSE {value}"))?;
        f.write_str(" END")
    }
}

#[cfg(test)]
mod tests {
    use arrow::{
        array::{Int64Array, StructArray},
        compute::cast,
    };
    use datafusion::{common::DFSchema, prelude::SessionContext};
    use proptest::{prelude::*, sample::select};

    use super::*;

    /// Returns DataFusion's expression and ours.
    fn both(sql: &str, batch: &RecordBatch) -> (PhysicalExprRef, Option<PhysicalExprRef>) {
        let (context, schema) = (SessionContext::new(), DFSchema::try_from(batch.schema()).unwrap());
        let theirs =
            context.create_physical_expr(context.parse_sql_expr(sql, &schema).unwrap(), &schema).unwrap();
        (Arc::clone(&theirs), Pick::of(&theirs, &batch.schema()))
    }

    fn batch(rows: &[[Option<i64>; 3]], data_type: &DataType) -> RecordBatch {
        let [k, a, b] =
            [0, 1, 2].map(|at| Arc::new(Int64Array::from_iter(rows.iter().map(|row| row[at]))) as ArrayRef);
        let [a, b] = [a, b].map(|column| cast(&column, data_type).unwrap());
        let row = Arc::new(StructArray::try_from(vec![("b", b)]).unwrap());
        RecordBatch::try_from_iter([("k", k), ("a", a), ("r", row)]).unwrap()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]
        #[test]
        fn agrees_with_datafusion(
            rows in prop::collection::vec(prop::array::uniform3(prop::option::of(-2i64..3)), 4..150),
            data_type in select(vec![DataType::Int32, DataType::Float64, DataType::Decimal128(30, 2)]),
            sql in select(vec![
                "CASE k WHEN 0 THEN a WHEN 1 THEN r['b'] END",
                "CASE WHEN k > 0 THEN r['b'] WHEN k > -2 AND a IS NULL THEN r['b'] ELSE a END",
                "CASE WHEN NOT (a < r['b']) OR k IS NULL THEN 7 WHEN k <> 0 THEN k ELSE 9 END",
                "CASE WHEN k IN (0, 2) AND a + k > 0 THEN a * k - 1 ELSE 0 END",
                "CASE WHEN k = 0 THEN CAST(k * 9000000000 AS INT) END",
            ]),
        ) {
            let batch = batch(&rows, &data_type).slice(3, rows.len() - 3);
            let (theirs, ours) = both(sql, &batch);
            let [expected, found] = [theirs, ours.unwrap()].map(|expr| expr.evaluate(&batch)?.into_array(batch.num_rows()));
            prop_assert_eq!(&found?, &expected?);
        }
    }

    #[test]
    fn strings_are_picked_as_by_datafusion() {
        let values = [None, Some(0), Some(1), Some(i64::MIN)];
        let rows: Vec<_> = (0..64).map(|row| [row, row / 4, row / 16].map(|at| values[at % 4])).collect();
        let batch = batch(&rows, &DataType::Utf8View).slice(3, 60);
        for sql in ["CASE k WHEN 0 THEN a WHEN 1 THEN r['b'] END", "CASE WHEN k > 0 THEN r['b'] ELSE a END"] {
            let (theirs, ours) = both(sql, &batch);
            let [expected, found] =
                [theirs, ours.unwrap()].map(|expr| expr.evaluate(&batch).unwrap().into_array(60).unwrap());
            assert_eq!(&found, &expected);
        }
    }

    #[test]
    fn a_branch_that_can_fail_is_left_to_datafusion() {
        let batch = batch(&[[Some(0); 3]], &DataType::Int64);
        for sql in ["THEN 1 / k END", "THEN a ELSE 1 / k END", "THEN a WHEN 1 / k > 0 THEN k END"] {
            assert!(both(&format!("CASE WHEN k <> 0 {sql}"), &batch).1.is_none(), "{sql}");
        }
    }
}
