//! Maps between SQL types and Avro types: derives the schema of a table as Flink does, and infers the columns of
//! a schema.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Fields, TimeUnit};
use serde_json::{Value, json};
use thalweg_formats::{
    avro::schema::{RecordField, Schema, Type, TypeId, field_path},
    schema::{children, type_text},
};

/// Flink's names are kept, so that its jobs and ours can write to one subject.
const NAMESPACE: &str = "org.apache.flink.avro.generated";
const ROOT_NAME: &str = "record";
const DECIMAL_DIGITS_MAX: u8 = 38;

/// Returns the schema for rows with these columns, in JSON.
pub fn derive_schema(columns: &Fields) -> Result<String, String> {
    record(columns, ROOT_NAME, "").map(|schema| schema.to_string())
}

fn record(fields: &Fields, name: &str, path: &str) -> Result<Value, String> {
    let mut described = Vec::new();
    for field in fields {
        let path = field_path(path, field.name());
        if !is_avro_name(field.name()) {
            return Err(format!(
                "column `{path}` has a name that Avro does not allow; use ASCII letters, `_` and, after the \
                 first, digits"
            ));
        }
        let field_type = nullable_type(field, &format!("{name}_{}", field.name()), &path)?;
        described.push(match field.is_nullable() {
            true => json!({"name": field.name(), "type": field_type, "default": null}),
            false => json!({"name": field.name(), "type": field_type}),
        });
    }
    Ok(json!({"type": "record", "name": name, "namespace": NAMESPACE, "fields": described}))
}

fn nullable_type(field: &Field, name: &str, path: &str) -> Result<Value, String> {
    let logical = |base: &str, name: &str| json!({"type": base, "logicalType": name});
    let value = match (field.data_type(), children(field.data_type())) {
        (DataType::Boolean, _) => json!("boolean"),
        (DataType::Int8 | DataType::Int16 | DataType::Int32, _) => json!("int"),
        (DataType::Int64, _) => json!("long"),
        (DataType::Float32, _) => json!("float"),
        (DataType::Float64, _) => json!("double"),
        (DataType::Utf8View, _) => json!("string"),
        (DataType::Binary, _) => json!("bytes"),
        (DataType::Decimal128(precision, scale), _) => {
            json!({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale})
        }
        (DataType::Date32, _) => logical("int", "date"),
        (DataType::Time32(_), _) => logical("int", "time-millis"),
        (DataType::Time64(TimeUnit::Microsecond), _) => logical("long", "time-micros"),
        (DataType::Timestamp(TimeUnit::Millisecond, _), _) => logical("long", "timestamp-millis"),
        (DataType::Timestamp(TimeUnit::Microsecond, _), _) => logical("long", "timestamp-micros"),
        (DataType::Timestamp(TimeUnit::Nanosecond, _), _) => logical("long", "timestamp-nanos"),
        (DataType::List(item), _) => json!({"type": "array", "items": nullable_type(item, name, path)?}),
        (DataType::Map(..), [key, value]) if *key.data_type() == DataType::Utf8View => {
            json!({"type": "map", "values": nullable_type(value, name, path)?})
        }
        (DataType::Struct(fields), _) => record(fields, name, path)?,
        (other, _) => {
            return Err(format!("column `{path}` is {}, for which Avro has no type", type_text(other)));
        }
    };
    Ok(if field.is_nullable() { json!(["null", value]) } else { value })
}

fn is_avro_name(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name.chars().all(|character| character.is_ascii_alphanumeric() || character == '_')
}

/// Returns a column for each field of the schema's root record. All are nullable, because other versions of the
/// schema may lack them.
pub fn infer_columns(schema: &Schema) -> Vec<Field> {
    let Type::Record(fields) = schema.without_null(schema.root) else { return Vec::new() };
    let column = |field: &RecordField| {
        let data_type = sql_type(schema, field.type_id, &mut Vec::new());
        if data_type.is_none() {
            tracing::warn!("field `{}` is left out of the table: no SQL type holds its values", field.name);
        }
        Some(Field::new(&field.name, data_type?, true))
    };
    fields.iter().filter_map(column).collect()
}

/// `outer` lists the types that contain this one, to notice a recursive type.
fn sql_type(schema: &Schema, id: TypeId, outer: &mut Vec<TypeId>) -> Option<DataType> {
    if outer.contains(&id) {
        return None;
    }
    outer.push(id);
    let mut field = |name: &str, id: TypeId| Some(Field::new(name, sql_type(schema, id, outer)?, true));
    let data_type = match schema.without_null(id) {
        Type::Null | Type::Union(_) => return None,
        Type::Decimal { precision, .. } if *precision > DECIMAL_DIGITS_MAX => return None,
        Type::Boolean => DataType::Boolean,
        Type::Int => DataType::Int32,
        Type::Long => DataType::Int64,
        Type::Float => DataType::Float32,
        Type::Double => DataType::Float64,
        Type::String | Type::Enum(_) => DataType::Utf8View,
        Type::Bytes(_) => DataType::Binary,
        Type::Decimal { precision, scale, .. } => DataType::Decimal128(*precision, *scale as i8),
        Type::Date => DataType::Date32,
        Type::Time(TimeUnit::Millisecond) => DataType::Time32(TimeUnit::Millisecond),
        Type::Time(unit) => DataType::Time64(*unit),
        Type::Timestamp { unit, is_local } => DataType::Timestamp(*unit, (!is_local).then(|| "UTC".into())),
        Type::Array(item) => DataType::List(Arc::new(field(Field::LIST_FIELD_DEFAULT_NAME, *item)?)),
        Type::Map(value) => {
            let pair = vec![Field::new("key", DataType::Utf8View, false), field("value", *value)?];
            DataType::Map(Arc::new(Field::new_struct("entries", pair, false)), false)
        }
        Type::Record(fields) if fields.is_empty() => return None,
        Type::Record(fields) => {
            let fields = fields.iter().map(|nested| field(&nested.name, nested.type_id));
            DataType::Struct(fields.collect::<Option<Vec<_>>>()?.into())
        }
    };
    outer.pop();
    Some(data_type)
}
