//! Lenient access to the ResourceManager's JSON.
//!
//! Hadoop derives it from XML bindings. Depending on the version, a list of one is a bare object, an empty
//! list is `null` or `""`, and numbers and strings appear as each other.

use serde_json::Value;

pub fn items(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        _ if value.is_null() || value == "" => &[],
        _ => std::slice::from_ref(value),
    }
}

pub fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        _ => value.to_string(),
    }
}

pub fn number(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.parse().ok())
}

/// Removes the root element from a record, if the server has put one around it.
pub fn unwrapped(value: &Value) -> &Value {
    let root = value.as_object().filter(|fields| fields.len() == 1).and_then(|fields| fields.values().next());
    root.filter(|root| root.is_object()).unwrap_or(value)
}
