//! Converts JSON to a message by the master's lenient rules (`stout/protobuf.hpp`).

use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde_json::{Map, Value, json};

use super::schema::{self, Field, Label, Type};

/// Returns only the known fields, each in its one canonical form.
pub fn convert(message: &str, value: &Value) -> Result<Value, String> {
    let converted = convert_message(message, value.as_object().ok_or("Expecting a JSON object")?)?;
    match schema::missing_fields(message, &converted).as_slice() {
        [] => Ok(converted),
        missing => Err(format!("Missing required fields: {}", missing.join(", "))),
    }
}

fn convert_message(message: &str, object: &Map<String, Value>) -> Result<Value, String> {
    let mut converted = Map::new();
    for field in schema::fields(message) {
        let value = match (field.label, object.get(field.name)) {
            (_, None | Some(Value::Null)) => continue,
            (Label::Map, Some(Value::Object(entries))) => {
                let entries = entries.iter().map(|(key, item)| Ok((key.clone(), convert_one(field, item)?)));
                Value::Object(entries.collect::<Result<_, String>>()?)
            }
            (Label::Repeated, Some(value)) => {
                let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
                let items: Vec<_> =
                    items.iter().map(|item| convert_one(field, item)).collect::<Result<_, _>>()?;
                if items.is_empty() { Value::Null } else { items.into() }
            }
            (_, Some(value)) => convert_one(field, value)?,
        };
        if !value.is_null() {
            converted.insert(field.name.to_owned(), value);
        }
    }
    Ok(converted.into())
}

fn convert_one(field: &Field, value: &Value) -> Result<Value, String> {
    let name = field.name;
    let unexpected = |kind| Err(format!("Not expecting a JSON {kind} for field '{name}'"));
    match (value, schema::find(field.type_name), field.type_name) {
        (Value::Null, ..) => Ok(Value::Null),
        (Value::Object(object), Some(Type::Message(_)), message) => convert_message(message, object),
        (Value::Object(_), ..) => unexpected("object"),
        (Value::Array(_), ..) => unexpected("array"),
        (Value::Bool(_), _, "bool") | (Value::String(_), _, "string") => Ok(value.clone()),
        (Value::Bool(_), ..) => unexpected("boolean"),
        (Value::Number(_), Some(_), _) | (Value::Number(_), _, "string" | "bytes" | "bool") => {
            unexpected("number")
        }
        (Value::Number(number), _, "double") => Ok(json!(number.as_f64())),
        (Value::Number(number), ..) if number.is_f64() => {
            Ok(json!(number.as_f64().map(|float| float as i64)))
        }
        (Value::Number(_), ..) => Ok(value.clone()),
        (Value::String(_), Some(Type::Message(_)), _) => unexpected("string"),
        (Value::String(text), Some(Type::Enum(values)), _) => {
            match (values.iter().any(|known| known.name == text), field.label) {
                (true, _) => Ok(value.clone()),
                (false, Label::Required) => Err(format!("Failed to find enum for '{text}'")),
                (false, _) => Ok(Value::Null),
            }
        }
        (Value::String(text), _, "bytes") => match BASE64_STANDARD.decode(text) {
            Ok(_) => Ok(value.clone()),
            Err(error) => Err(format!("Failed to base64 decode bytes field '{name}': {error}")),
        },
        (Value::String(text), _, "double") if matches!(&**text, "Infinity" | "-Infinity" | "NaN") => {
            Ok(value.clone())
        }
        (Value::String(text), _, type_name) => match text.parse::<Value>() {
            Ok(parsed) if parsed.is_number() || parsed.is_boolean() => convert_one(field, &parsed),
            _ => {
                let kind = if type_name == "bool" { "boolean" } else { "number" };
                Err(format!("Failed to parse '{text}' as a JSON {kind} for field '{name}'"))
            }
        },
    }
}
