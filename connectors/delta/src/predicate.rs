//! Translates a scan's filters into a predicate by which the kernel skips files. The predicate may keep more
//! rows than the filters.

use std::collections::HashMap;

use arrow::datatypes::{DataType, FieldRef};
use datafusion::{
    common::ScalarValue,
    logical_expr::{BinaryExpr, Expr, Operator, expr::InList},
};
use delta_kernel::{Expression, Predicate, expressions::Scalar};

use crate::schema::TableSchema;

/// A longer `IN` list costs more for each file than it is likely to save.
const IN_LIST_MAX: usize = 64;

/// Translates filters. Holds the table's column for each declared name by which files can be skipped.
pub struct FilterTranslator<'a>(HashMap<&'a str, &'a FieldRef>);

impl<'a> FilterTranslator<'a> {
    /// `declared` yields each name with its index in `schema`.
    pub fn new(schema: &'a TableSchema, declared: impl Iterator<Item = (&'a str, usize)>) -> Self {
        let columns = declared.map(|(name, index)| (name, index, &schema.logical.fields()[index]));
        // The kernel reads a partition's time in UTC, where the scan uses the session's zone.
        let usable = columns.filter(|(_, index, field)| match field.data_type() {
            DataType::Timestamp(_, Some(_)) => !schema.partition_columns.contains(index),
            other => !other.is_nested(),
        });
        Self(usable.map(|(name, _, field)| (name, field)).collect())
    }

    /// Returns `None` if no file can be skipped by the filter.
    pub fn translate(&self, filter: &Expr) -> Option<Predicate> {
        match filter {
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::And, right }) => {
                [left, right].into_iter().filter_map(|side| self.translate(side)).reduce(Predicate::and)
            }
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
                Some(Predicate::or(self.translate(left)?, self.translate(right)?))
            }
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                self.comparison(left, *op, right).or_else(|| self.comparison(right, op.swap()?, left))
            }
            Expr::InList(InList { expr, list, negated: false }) if list.len() <= IN_LIST_MAX => {
                let equal = list.iter().map(|value| self.comparison(expr, Operator::Eq, value));
                Some(Predicate::or_from(equal.collect::<Option<Vec<_>>>()?))
            }
            Expr::IsNull(column) => Some(reference(self.field(column)?).is_null()),
            Expr::IsNotNull(column) => Some(reference(self.field(column)?).is_not_null()),
            _ => None,
        }
    }

    fn field(&self, expression: &Expr) -> Option<&FieldRef> {
        self.0.get(expression.try_as_col()?.name()).copied()
    }

    fn comparison(&self, column: &Expr, operator: Operator, value: &Expr) -> Option<Predicate> {
        let field = self.field(column)?;
        let value = value.as_literal().filter(|value| value.data_type() == *field.data_type())?;
        let (column, value) = (reference(field), Expression::literal(scalar(value)?));
        Some(match operator {
            Operator::Eq => Predicate::eq(column, value),
            Operator::NotEq => Predicate::ne(column, value),
            Operator::Lt => Predicate::lt(column, value),
            Operator::LtEq => Predicate::le(column, value),
            Operator::Gt => Predicate::gt(column, value),
            Operator::GtEq => Predicate::ge(column, value),
            _ => return None,
        })
    }
}

fn reference(field: &FieldRef) -> Expression {
    Expression::column([field.name().as_str()])
}

/// Leaves out floats, because writers disagree on whether bounds cover NaN.
fn scalar(value: &ScalarValue) -> Option<Scalar> {
    Some(match value {
        ScalarValue::Boolean(value) => Scalar::Boolean((*value)?),
        ScalarValue::Int8(value) => Scalar::Byte((*value)?),
        ScalarValue::Int16(value) => Scalar::Short((*value)?),
        ScalarValue::Int32(value) => Scalar::Integer((*value)?),
        ScalarValue::Int64(value) => Scalar::Long((*value)?),
        ScalarValue::Decimal128(value, precision, scale) => {
            Scalar::decimal((*value)?, *precision, *scale as u8).ok()?
        }
        ScalarValue::Utf8View(value) => Scalar::String(value.clone()?),
        ScalarValue::Date32(days) => Scalar::Date((*days)?),
        ScalarValue::TimestampMicrosecond(micros, Some(_)) => Scalar::Timestamp((*micros)?),
        ScalarValue::TimestampMicrosecond(micros, None) => Scalar::TimestampNtz((*micros)?),
        _ => return None,
    })
}
