//! Declares `CHAR(n)` and `VARCHAR(n)` in a written schema. Hive fails on a file that lacks their lengths.

use serde_json::{Value, json};
use thalweg_connector_core::options::TableOptions;
use thalweg_plan::sql_type::SqlType;

use crate::options::HIVE_ROW_TYPE;

/// Returns the schema with the lengths of its strings, if the table is Hive's.
pub fn declared(schema: &str, options: TableOptions<'_>) -> Option<String> {
    let row: SqlType = options.text(HIVE_ROW_TYPE.name)?.parse().ok()?;
    let mut schema: Value = serde_json::from_str(schema).ok()?;
    declare(&mut schema, &row);
    Some(schema.to_string())
}

fn declare(schema: &mut Value, sql_type: &SqlType) -> Option<()> {
    let schema = if schema.is_array() { schema.get_mut(1)? } else { schema };
    let string =
        |name: &str, length: u32| json!({"type": "string", "logicalType": name, "maxLength": length});
    match sql_type {
        SqlType::Char(length) if *schema == "string" => *schema = string("char", *length),
        SqlType::Varchar(length) if *schema == "string" => *schema = string("varchar", *length),
        SqlType::Array(item) => declare(schema.get_mut("items")?, &item.sql_type)?,
        SqlType::Map(_, value) => declare(schema.get_mut("values")?, &value.sql_type)?,
        SqlType::Row(fields) => {
            for (stored, field) in schema.get_mut("fields")?.as_array_mut()?.iter_mut().zip(fields) {
                declare(stored.get_mut("type")?, &field.element.sql_type)?;
            }
        }
        _ => {}
    }
    Some(())
}
