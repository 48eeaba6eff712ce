//! Elements of arrays, values of maps and fields of structs.

use super::{Scope, repeated_hour, translate};
use crate::{
    ast::Expr,
    coercion::cast,
    error::{Error, Result},
    types::{Type, quote_text},
    value::Value,
};

/// Reads a field, in any case, of a struct or of each struct in an array. Of a map, it reads that key.
pub fn field(value: Value, name: &str) -> Result<Value> {
    let find = |fields: &[(String, Type)]| {
        let exact = fields.iter().find(|(known, _)| known == name);
        exact
            .or_else(|| fields.iter().find(|(known, _)| known.to_lowercase() == name.to_lowercase()))
            .cloned()
    };
    let found = match &value.data_type {
        Type::Struct(fields) => find(fields).map(|(name, data_type)| {
            let base =
                if value.sql.ends_with(['`', ']']) { value.sql.clone() } else { format!("({})", value.sql) };
            Value::new(format!("{base}[{}]", quote_text(&name)), data_type)
        }),
        Type::Array(element) if let Type::Struct(fields) = &**element => {
            find(fields).map(|(name, data_type)| {
                Value::call("hive_element_fields", [&value, &Value::text(&name)], Type::array(data_type))
            })
        }
        Type::Map(key, entry) if key.is_text() => {
            Some(Value::call("map_value", [&value, &Value::text(name)], (**entry).clone()))
        }
        _ => None,
    };
    found.ok_or_else(|| Error::invalid(format!("there is no field `{name}` in `{}`", value.data_type)))
}

pub(super) fn index(base: &Expr, index: &Expr, scope: &dyn Scope) -> Result<Value> {
    let dialect = scope.settings().dialect;
    let base = translate(base, scope)?;
    let index = translate(index, scope)?;
    match &base.data_type {
        Type::Array(element) if index.as_text().is_none_or(|text| text.parse::<i32>().is_ok()) => {
            let index = cast(index, &Type::BigInt, dialect)?;
            let position = match index.as_integer() {
                Some(index) => Value::integer(index.saturating_add(1)),
                None => Value::infix(&index, "+", &Value::integer(1), Type::BigInt),
            };
            Ok(Value::call("array_item", [&base, &position], (**element).clone()))
        }
        Type::Map(key, value) => {
            // A cast to the type of the keys could cut the index, and so find the wrong entry.
            let index = match &**key {
                Type::Varchar(_) => cast(index, &Type::String, dialect)?,
                key if key.is_exact() && index.data_type.is_numeric() => index,
                key => repeated_hour::unambiguous(cast(index, key, dialect)?, scope.settings()),
            };
            Ok(Value::call("map_value", [&base, &index], (**value).clone()))
        }
        _ if let Some(name) = index.as_text() => field(base, name),
        other => Err(Error::invalid(format!("`[]` needs an array or a map, not `{other}`"))),
    }
}
