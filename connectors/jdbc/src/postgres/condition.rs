//! Translates tests of columns into conditions that hold for exactly the same rows.
//!
//! Strings are compared only for equality, unless the padding of `char(n)` may matter. Times and decimals are
//! tested only for NULL, because the database may store more precision than is read.

use std::ops::RangeInclusive;

use arrow::datatypes::DataType;
use datafusion::{common::ScalarValue, logical_expr::Operator};

use super::types::{has_text_form, text_form};
use crate::{dialect::Test, schema::Mapped};

/// The years 1 to 9999, in days since 1970. PostgreSQL writes other years differently.
const PLAIN_DATES: RangeInclusive<i32> = -719_162..=2_932_896;

/// Returns the condition, or `None` if PostgreSQL might decide otherwise than the engine.
pub fn of(mapped: &Mapped, test: Test<'_>) -> Option<String> {
    let column = if has_text_form(mapped) { text_form(mapped) } else { mapped.sql.clone() };
    let is_string = *mapped.field.data_type() == DataType::Utf8View;
    let is_equality = matches!(test, Test::Compare(Operator::Eq, _) | Test::In(_));
    let is_comparable = match mapped.field.data_type() {
        DataType::Boolean | DataType::Int16 | DataType::Int32 | DataType::Int64 | DataType::Date32 => true,
        _ => is_string && (is_equality || test.has_padded_string()),
    };
    let list =
        |values: &[ScalarValue]| Some(values.iter().map(literal).collect::<Option<Vec<_>>>()?.join(", "));
    Some(match test {
        Test::IsNull => format!("{column} IS NULL"),
        Test::IsNotNull => format!("{column} IS NOT NULL"),
        _ if !is_comparable => return None,
        Test::Compare(operator, value) => {
            // The engine orders strings by their bytes, whatever the column's collation.
            let orders_strings = is_string && !matches!(operator, Operator::Eq | Operator::NotEq);
            let collation = if orders_strings { r#" COLLATE "C""# } else { "" };
            format!("{column} {operator} {}{collation}", literal(value)?)
        }
        Test::In(values) => format!("{column} IN ({})", list(values)?),
        Test::NotIn(values) => format!("{column} NOT IN ({})", list(values)?),
    })
}

fn literal(value: &ScalarValue) -> Option<String> {
    match value {
        ScalarValue::Boolean(Some(value)) => Some(value.to_string()),
        ScalarValue::Int8(_) | ScalarValue::Int16(_) | ScalarValue::Int32(_) | ScalarValue::Int64(_) => {
            Some(format!("'{value}'::int8"))
        }
        ScalarValue::Date32(Some(days)) if PLAIN_DATES.contains(days) => Some(format!("'{value}'::date")),
        ScalarValue::Utf8(Some(text)) | ScalarValue::Utf8View(Some(text)) if !text.contains('\0') => {
            Some(string(text))
        }
        _ => None,
    }
}

/// Returns a string literal.
pub fn string(text: &str) -> String {
    // An `E` string reads backslashes alike under any `standard_conforming_strings`.
    let prefix = if text.contains('\\') { "E" } else { "" };
    format!("{prefix}'{}'", text.replace('\\', r"\\").replace('\'', "''"))
}
