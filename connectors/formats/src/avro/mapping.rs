//! Derives the schema of written Avro files from a table's columns, with Flink's types and record names.

use std::collections::HashSet;

use arrow::datatypes::{DataType, Field, Fields, TimeUnit};
use serde_json::{Value, json};
use thalweg_connector_core::error::{Error, Result};

use crate::schema::{children, type_text};

/// Flink finds the record in a file by this name.
const RECORD_NAME: &str = "org.apache.flink.avro.generated.record";

/// Returns the schema as JSON. With `is_legacy`, a `TIMESTAMP` is declared as an instant, as in Flink.
pub fn derive(columns: &Fields, is_legacy: bool) -> Result<String> {
    let mut mapping = SchemaMapping { is_legacy, record_names: HashSet::new() };
    Ok(mapping.record(RECORD_NAME, "", columns)?.to_string())
}

struct SchemaMapping {
    is_legacy: bool,
    record_names: HashSet<String>,
}

impl SchemaMapping {
    /// `prefix` is what precedes a field's name in errors.
    fn record(&mut self, name: &str, prefix: &str, fields: &Fields) -> Result<Value> {
        // The rows `a_b` and `a.b` would both be `record_a_b`.
        let mut name = name.to_owned();
        while !self.record_names.insert(name.clone()) {
            name.push('_');
        }
        let mut declared = Vec::new();
        for field in fields {
            let column = format!("{prefix}{}", field.name());
            check_name(&column, field.name())?;
            let data_type = self.nullable(&format!("{name}_{}", field.name()), &column, field)?;
            declared.push(match field.is_nullable() {
                true => json!({"name": field.name(), "type": data_type, "default": null}),
                false => json!({"name": field.name(), "type": data_type}),
            });
        }
        Ok(json!({"type": "record", "name": name, "fields": declared}))
    }

    fn nullable(&mut self, record_name: &str, column: &str, field: &Field) -> Result<Value> {
        let required = self.required(record_name, column, field.data_type())?;
        Ok(if field.is_nullable() { json!(["null", required]) } else { required })
    }

    fn required(&mut self, record_name: &str, column: &str, data_type: &DataType) -> Result<Value> {
        use DataType::*;
        let logical = |stored: &str, name: &str| json!({"type": stored, "logicalType": name});
        Ok(match (data_type, children(data_type)) {
            (Boolean, _) => json!("boolean"),
            (Int8 | Int16 | Int32, _) => json!("int"),
            (Int64, _) => json!("long"),
            (Float32, _) => json!("float"),
            (Float64, _) => json!("double"),
            (Utf8View, _) => json!("string"),
            (Binary, _) => json!("bytes"),
            (Decimal128(precision, scale), _) => {
                json!({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale})
            }
            (Date32, _) => logical("int", "date"),
            (Time32(TimeUnit::Millisecond), _) => logical("int", "time-millis"),
            (Time64(TimeUnit::Microsecond), _) => logical("long", "time-micros"),
            (Timestamp(unit, zone), _) => {
                let local = if zone.is_some() || self.is_legacy { "" } else { "local-" };
                let unit = match unit {
                    TimeUnit::Second | TimeUnit::Millisecond => "millis",
                    TimeUnit::Microsecond => "micros",
                    TimeUnit::Nanosecond => "nanos",
                };
                logical("long", &format!("{local}timestamp-{unit}"))
            }
            (List(_), [item]) => json!({"type": "array", "items": self.nullable(record_name, column, item)?}),
            (Map(..), [key, value]) if !key.data_type().is_nested() && *key.data_type() != Binary => {
                json!({"type": "map", "values": self.nullable(record_name, column, value)?})
            }
            (Struct(fields), _) => self.record(record_name, &format!("{column}."), fields)?,
            (other, _) => {
                let advice = match other {
                    Time64(_) => "declare a precision of 6 or less",
                    Map(..) => "its keys are strings, so declare them as strings, numbers or times",
                    _ => "cast the values to a number or a string",
                };
                return Err(Error::Unsupported(format!(
                    "format `avro` cannot hold the type {} of column `{column}`; {advice}",
                    type_text(other)
                )));
            }
        })
    }
}

/// Java's reader refuses a file with other names.
fn check_name(column: &str, name: &str) -> Result<()> {
    let is_valid = name.starts_with(|first: char| first.is_alphabetic() || first == '_')
        && name.chars().all(|other| other.is_alphabetic() || other.is_ascii_digit() || other == '_');
    match is_valid {
        true => Ok(()),
        false => Err(Error::Unsupported(format!(
            "format `avro` cannot hold the name of column `{column}`; use only letters, digits and `_`, and \
             no digit first"
        ))),
    }
}
