//! Filter pushdown: translates filters into PostgreSQL conditions.
//!
//! A condition must never return too few rows. Strings are compared only for equality, unless the padding of
//! `char(n)` may matter. Times and decimals are tested only for NULL, because the database may store more
//! precision than is read.

use std::ops::RangeInclusive;

use arrow::datatypes::{DataType, Schema};
use datafusion::{
    common::{ScalarValue, tree_node::TreeNode as _},
    logical_expr::{BinaryExpr, Expr, Operator, TableProviderFilterPushDown, expr::InList},
};
use thalweg_connector_core::error::Result;

use crate::relation::{Relation, quoted};

/// The years 1 to 9999, in days since 1970. PostgreSQL writes other years differently.
const PLAIN_DATES: RangeInclusive<i32> = -719_162..=2_932_896;

/// Maps a column name to the SQL expression used in comparisons.
type Compared<'a> = &'a dyn Fn(&str) -> Result<String>;

/// Returns whether the filter can be pushed down, and whether the engine must evaluate it again.
pub fn push_down(filter: &Expr, schema: &Schema) -> TableProviderFilterPushDown {
    match condition(filter, schema, &|name| Ok(quoted(name))) {
        Ok(Some(_)) if has_padded_string(filter) => TableProviderFilterPushDown::Exact,
        Ok(Some(_)) => TableProviderFilterPushDown::Inexact,
        _ => TableProviderFilterPushDown::Unsupported,
    }
}

/// Returns whether a string literal ends with a space. Only PostgreSQL knows whether the space counts: for a
/// `char(n)` column it does not.
fn has_padded_string(filter: &Expr) -> bool {
    let is_padded = |expr: &Expr| {
        expr.as_literal().and_then(|value| value.try_as_str()?).is_some_and(|text| text.ends_with(' '))
    };
    filter.exists(|expr| Ok(is_padded(expr))).unwrap_or(false)
}

/// Joins the supported filters into one SQL condition. Returns `None` if there are none.
pub fn conditions(filters: &[Expr], schema: &Schema, relation: &Relation) -> Result<Option<String>> {
    let compared = |name: &str| relation.compared(name);
    let supported = filters.iter().filter_map(|filter| condition(filter, schema, &compared).transpose());
    let supported = supported.collect::<Result<Vec<_>>>()?;
    Ok((!supported.is_empty()).then(|| supported.join(" AND ")))
}

fn condition(filter: &Expr, schema: &Schema, compared: Compared<'_>) -> Result<Option<String>> {
    Ok(match filter {
        Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::And | Operator::Or), right }) => {
            let sides = (condition(left, schema, compared)?, condition(right, schema, compared)?);
            let (Some(left), Some(right)) = sides else { return Ok(None) };
            Some(format!("({left} {op} {right})"))
        }
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            let (column, op, value) = match (column(left, schema), column(right, schema)) {
                (Some(found), _) => (found, Some(*op), literal(right)),
                (None, Some(found)) => (found, op.swap(), literal(left)),
                (None, None) => return Ok(None),
            };
            let (Some(op), Some(value)) = (op.filter(|op| can_compare(filter, *op, column.1)), value) else {
                return Ok(None);
            };
            // The engine orders strings by their bytes, whatever the column's collation.
            let orders_strings =
                *column.1 == DataType::Utf8View && !matches!(op, Operator::Eq | Operator::NotEq);
            let collation = if orders_strings { r#" COLLATE "C""# } else { "" };
            Some(format!("{} {op} {value}{collation}", compared(column.0)?))
        }
        Expr::InList(InList { expr, list, negated }) if !negated || has_padded_string(filter) => {
            let (op, word) = if *negated { (Operator::NotEq, "NOT IN") } else { (Operator::Eq, "IN") };
            let values: Option<Vec<String>> = list.iter().map(literal).collect();
            let values = values.filter(|values| !values.is_empty());
            let found = column(expr, schema).filter(|(_, data_type)| can_compare(filter, op, data_type));
            let (Some((name, _)), Some(values)) = (found, values) else { return Ok(None) };
            Some(format!("{} {word} ({})", compared(name)?, values.join(", ")))
        }
        Expr::IsNull(expr) => match column(expr, schema) {
            Some((name, _)) => Some(format!("{} IS NULL", compared(name)?)),
            None => None,
        },
        Expr::IsNotNull(expr) => match column(expr, schema) {
            Some((name, _)) => Some(format!("{} IS NOT NULL", compared(name)?)),
            None => None,
        },
        _ => None,
    })
}

fn column<'a>(expr: &'a Expr, schema: &'a Schema) -> Option<(&'a str, &'a DataType)> {
    let Expr::Column(column) = expr else { return None };
    Some((column.name.as_str(), schema.field_with_name(&column.name).ok()?.data_type()))
}

/// Returns whether PostgreSQL may evaluate this comparison of a column of `data_type`.
fn can_compare(comparison: &Expr, op: Operator, data_type: &DataType) -> bool {
    use Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
    let is_comparison = matches!(op, Eq | NotEq | Lt | LtEq | Gt | GtEq);
    match data_type {
        DataType::Int16 | DataType::Int32 | DataType::Int64 | DataType::Date32 => is_comparison,
        DataType::Utf8View => op == Eq || is_comparison && has_padded_string(comparison),
        _ => false,
    }
}

/// Formats a literal as SQL. Returns `None` for NULL and for unsupported values.
fn literal(expr: &Expr) -> Option<String> {
    let Expr::Literal(value, _) = expr else { return None };
    if value.is_null() {
        return None;
    }
    match value {
        ScalarValue::Int8(_) | ScalarValue::Int16(_) | ScalarValue::Int32(_) | ScalarValue::Int64(_) => {
            Some(format!("'{value}'::int8"))
        }
        ScalarValue::Date32(Some(days)) if PLAIN_DATES.contains(days) => Some(format!("'{value}'::date")),
        ScalarValue::Utf8(Some(text)) | ScalarValue::Utf8View(Some(text)) if !text.contains('\0') => {
            // An `E` string reads backslashes alike under any `standard_conforming_strings`.
            let prefix = if text.contains('\\') { "E" } else { "" };
            Some(format!("{prefix}'{}'", text.replace('\\', r"\\").replace('\'', "''")))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::Field;
    use datafusion::logical_expr::{col, lit};

    use super::*;

    fn to_sql(filter: &Expr) -> Option<String> {
        let schema = Schema::new(vec![
            Field::new("n", DataType::Int64, true),
            Field::new("s", DataType::Utf8View, true),
            Field::new("f", DataType::Float64, true),
        ]);
        condition(filter, &schema, &|name| Ok(quoted(name))).unwrap()
    }

    #[test]
    fn a_pushed_condition_never_drops_a_matching_row() {
        assert_eq!(to_sql(&lit(5i64).lt(col("n"))).as_deref(), Some("\"n\" > '5'::int8"));
        assert_eq!(to_sql(&col("s").eq(lit("it's"))).as_deref(), Some("\"s\" = 'it''s'"));
        assert_eq!(to_sql(&col("s").lt(lit("a"))), None);
        assert_eq!(to_sql(&col("f").eq(lit(1.0))), None);
        assert_eq!(to_sql(&col("n").eq(lit(1i64)).or(col("f").eq(lit(1.0)))), None);
        let either = col("n").is_null().or(col("n").in_list(vec![lit(1i64), lit(2i64)], false));
        assert_eq!(to_sql(&either).as_deref(), Some("(\"n\" IS NULL OR \"n\" IN ('1'::int8, '2'::int8))"));
    }
}
