//! Parses Avro schemas. Types refer to each other by their position in a list, because they may be recursive.

use std::{collections::HashMap, ops::Index};

use arrow::datatypes::TimeUnit;
use serde_json::{Map, Value};

/// The limits of a schema in which each use of a name counts as a copy of its type. A few lines of names that
/// use each other can stand for billions of types.
const EXPANDED_TYPES_MAX: usize = 200_000;
const EXPANDED_DEPTH_MAX: usize = 128;

/// The position of a type in its [`Schema`].
pub type TypeId = usize;

/// An Avro type, with the logical types that SQL has.
#[derive(Debug, Clone, PartialEq)]
pub enum Type {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    String,
    /// `bytes`, or `fixed` if it has a size.
    Bytes(Option<usize>),
    Decimal {
        size: Option<usize>,
        precision: u8,
        scale: u8,
    },
    Date,
    Time(TimeUnit),
    Timestamp {
        unit: TimeUnit,
        is_local: bool,
    },
    Enum(Vec<String>),
    Array(TypeId),
    Map(TypeId),
    Union(Vec<TypeId>),
    Record(Vec<RecordField>),
}

/// A field of an Avro record.
#[derive(Debug, Clone, PartialEq)]
pub struct RecordField {
    pub name: String,
    pub aliases: Vec<String>,
    pub type_id: TypeId,
    pub default: Option<Value>,
}

/// A parsed schema.
#[derive(Debug, Clone, Default)]
pub struct Schema {
    types: Vec<Type>,
    named: HashMap<String, TypeId>,
    /// The units of Debezium's times, which are plain numbers without a logical type.
    debezium_units: HashMap<TypeId, TimeUnit>,
    pub root: TypeId,
}

impl Schema {
    /// Parses a schema that may use the named types of `references`, each of which may use those before it.
    pub fn parse(text: &str, references: &[String]) -> Result<Self, String> {
        let mut schema = Self::default();
        for text in references.iter().map(String::as_str).chain([text]) {
            let json = serde_json::from_str(text).map_err(|error| format!("it is not JSON: {error}"))?;
            schema.root = schema.add(&json, "")?;
        }
        // Records within records take no bytes, so the size of a datum does not limit the time to skip them.
        let mut count = 0;
        for id in (0..schema.types.len()).filter(|id| matches!(schema[*id], Type::Record(_))) {
            schema.count_expanded(id, true, 0, &mut count)?;
        }
        Ok(schema)
    }

    /// Fails if the schema is recursive or too large to become an Arrow schema, which has no names for types.
    pub fn check_expanded(&self) -> Result<(), String> {
        self.count_expanded(self.root, false, 0, &mut 0)
    }

    /// Returns the schema with a record at its root. Any other type, such as the `string` of a key, becomes the
    /// field `name`, which is encoded in the same way.
    pub fn with_record_root(&self, name: &str) -> Self {
        let mut schema = self.clone();
        if !self.has_record_root() {
            let field =
                RecordField { name: name.into(), aliases: Vec::new(), type_id: self.root, default: None };
            schema.root = schema.push(Type::Record(vec![field]));
        }
        schema
    }

    /// Returns whether the root is a record, or a union of null and a record.
    pub fn has_record_root(&self) -> bool {
        matches!(self.without_null(self.root), Type::Record(_))
    }

    /// Returns the only branch of a union that is not null. Returns any other type as it is.
    pub fn without_null(&self, id: TypeId) -> &Type {
        let Type::Union(branches) = &self[id] else { return &self[id] };
        let mut others = branches.iter().filter(|branch| self[**branch] != Type::Null);
        match (others.next(), others.next()) {
            (Some(only), None) => &self[*only],
            _ => &self[id],
        }
    }

    /// Returns the unit of a number that Debezium has marked as a time.
    pub(super) fn debezium_unit(&self, id: TypeId) -> Option<TimeUnit> {
        self.debezium_units.get(&id).copied()
    }

    /// Returns whether the items of an array may take no bytes.
    pub(super) fn has_empty_items(&self) -> bool {
        // A record's fields mostly follow it. Any other counts as empty, which ends a recursion.
        let mut is_empty = vec![true; self.types.len()];
        for (id, own) in self.types.iter().enumerate().rev() {
            is_empty[id] = match own {
                Type::Record(fields) => fields.iter().all(|field| is_empty[field.type_id]),
                other => matches!(other, Type::Null | Type::Bytes(Some(0))),
            };
        }
        self.types.iter().any(|own| matches!(own, Type::Array(item) if is_empty[*item]))
    }

    fn count_expanded(
        &self,
        id: TypeId,
        only_records: bool,
        depth: usize,
        count: &mut usize,
    ) -> Result<(), String> {
        *count += 1;
        if *count > EXPANDED_TYPES_MAX {
            return Err(format!("it expands to more than {EXPANDED_TYPES_MAX} types"));
        }
        if depth > EXPANDED_DEPTH_MAX {
            return Err(format!("it is recursive, or nested more than {EXPANDED_DEPTH_MAX} levels deep"));
        }
        let mut inner = |id: TypeId| self.count_expanded(id, only_records, depth + 1, count);
        match &self[id] {
            Type::Record(fields) => fields.iter().try_for_each(|field| inner(field.type_id)),
            _ if only_records => Ok(()),
            Type::Array(item) | Type::Map(item) => inner(*item),
            Type::Union(branches) => branches.iter().copied().try_for_each(inner),
            _ => Ok(()),
        }
    }

    fn push(&mut self, added: Type) -> TypeId {
        self.types.push(added);
        self.types.len() - 1
    }

    fn add(&mut self, json: &Value, namespace: &str) -> Result<TypeId, String> {
        match json {
            Value::String(name) => match primitive(name) {
                Some(primitive) => Ok(self.push(primitive)),
                None => {
                    let id = self.named.get(&full_name(name, namespace)).or_else(|| self.named.get(name));
                    id.copied().ok_or_else(|| format!("type `{name}` is not defined"))
                }
            },
            Value::Array(branches) => {
                let branches = branches.iter().map(|branch| self.add(branch, namespace));
                let branches = branches.collect::<Result<_, _>>()?;
                Ok(self.push(Type::Union(branches)))
            }
            Value::Object(object) => self.add_object(object, namespace),
            other => Err(format!("`{other}` is not a type")),
        }
    }

    fn add_object(&mut self, object: &Map<String, Value>, namespace: &str) -> Result<TypeId, String> {
        let kind = attribute(object, "type", Some)?;
        let added = match kind.as_str().unwrap_or_default() {
            "array" => Type::Array(self.add(attribute(object, "items", Some)?, namespace)?),
            "map" => Type::Map(self.add(attribute(object, "values", Some)?, namespace)?),
            kind @ ("record" | "error" | "enum" | "fixed") => return self.add_named(kind, object, namespace),
            name => match primitive(name) {
                Some(primitive) => with_logical_type(primitive, object),
                None => return self.add(kind, namespace),
            },
        };
        let id = self.push(added);
        self.debezium_units.extend(debezium_unit(object).map(|unit| (id, unit)));
        Ok(id)
    }

    fn add_named(&mut self, kind: &str, object: &Map<String, Value>, outer: &str) -> Result<TypeId, String> {
        let namespace = object.get("namespace").and_then(Value::as_str).unwrap_or(outer);
        let name = full_name(attribute(object, "name", Value::as_str)?, namespace);
        // The name is defined first, for the fields that refer to their own record.
        let id = self.push(Type::Null);
        self.named.insert(name.clone(), id);
        let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);
        self.types[id] = match kind {
            "enum" => Type::Enum(strings(attribute(object, "symbols", Value::as_array)?)),
            "fixed" => {
                let size = attribute(object, "size", Value::as_u64)? as usize;
                with_logical_type(Type::Bytes(Some(size)), object)
            }
            _ => {
                let fields = attribute(object, "fields", Value::as_array)?.iter();
                Type::Record(fields.map(|field| self.add_field(field, namespace)).collect::<Result<_, _>>()?)
            }
        };
        Ok(id)
    }

    fn add_field(&mut self, field: &Value, namespace: &str) -> Result<RecordField, String> {
        let object = field.as_object().ok_or_else(|| format!("`{field}` is not a field"))?;
        Ok(RecordField {
            name: attribute(object, "name", Value::as_str)?.to_owned(),
            aliases: field["aliases"].as_array().map(|aliases| strings(aliases)).unwrap_or_default(),
            type_id: self.add(attribute(object, "type", Some)?, namespace)?,
            default: object.get("default").cloned(),
        })
    }
}

impl Index<TypeId> for Schema {
    type Output = Type;

    fn index(&self, id: TypeId) -> &Type {
        &self.types[id]
    }
}

impl Type {
    /// Returns the type's name, for a message.
    pub fn name(&self) -> String {
        let name = match self {
            Type::Null => "null",
            Type::Boolean => "boolean",
            Type::Int => "int",
            Type::Long => "long",
            Type::Float => "float",
            Type::Double => "double",
            Type::String => "string",
            Type::Bytes(None) => "bytes",
            Type::Bytes(Some(_)) => "fixed",
            Type::Decimal { precision, scale, .. } => return format!("decimal({precision}, {scale})"),
            Type::Date => "date",
            Type::Time(_) => "time",
            Type::Timestamp { .. } => "timestamp",
            Type::Enum(_) => "enum",
            Type::Array(_) => "array",
            Type::Map(_) => "map",
            Type::Union(_) => "union",
            Type::Record(_) => "record",
        };
        name.to_owned()
    }
}

/// Names a nested field in a message, as in `address.city`.
pub fn field_path(parent: &str, name: &str) -> String {
    if parent.is_empty() { name.to_owned() } else { format!("{parent}.{name}") }
}

fn primitive(name: &str) -> Option<Type> {
    Some(match name {
        "null" => Type::Null,
        "boolean" => Type::Boolean,
        "int" => Type::Int,
        "long" => Type::Long,
        "float" => Type::Float,
        "double" => Type::Double,
        "string" => Type::String,
        "bytes" => Type::Bytes(None),
        _ => return None,
    })
}

/// As Avro specifies, a logical type that is unknown or invalid is ignored.
fn with_logical_type(base: Type, object: &Map<String, Value>) -> Type {
    use TimeUnit::{Microsecond, Millisecond, Nanosecond};
    let number = |name: &str| object.get(name).and_then(Value::as_u64).map(|n| n.min(255) as u8);
    let timestamp = |unit, is_local| Type::Timestamp { unit, is_local };
    match (&base, object.get("logicalType").and_then(Value::as_str).unwrap_or_default()) {
        (Type::Int, "date") => Type::Date,
        (Type::Int, "time-millis") => Type::Time(Millisecond),
        (Type::Long, "time-micros") => Type::Time(Microsecond),
        (Type::Long, "timestamp-millis") => timestamp(Millisecond, false),
        (Type::Long, "timestamp-micros") => timestamp(Microsecond, false),
        (Type::Long, "timestamp-nanos") => timestamp(Nanosecond, false),
        (Type::Long, "local-timestamp-millis") => timestamp(Millisecond, true),
        (Type::Long, "local-timestamp-micros") => timestamp(Microsecond, true),
        (Type::Long, "local-timestamp-nanos") => timestamp(Nanosecond, true),
        (Type::Bytes(size), "decimal") => match (number("precision"), number("scale").unwrap_or(0)) {
            (Some(precision @ 1..), scale) if scale <= precision => {
                Type::Decimal { size: *size, precision, scale }
            }
            _ => base,
        },
        _ => base,
    }
}

fn debezium_unit(object: &Map<String, Value>) -> Option<TimeUnit> {
    match object.get("connect.name")?.as_str()?.strip_prefix("io.debezium.time.")? {
        "Time" | "Timestamp" => Some(TimeUnit::Millisecond),
        "MicroTime" | "MicroTimestamp" => Some(TimeUnit::Microsecond),
        "NanoTime" | "NanoTimestamp" => Some(TimeUnit::Nanosecond),
        _ => None,
    }
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() { name.to_owned() } else { format!("{namespace}.{name}") }
}

fn attribute<'a, T>(
    object: &'a Map<String, Value>,
    name: &str,
    convert: impl FnOnce(&'a Value) -> Option<T>,
) -> Result<T, String> {
    object.get(name).and_then(convert).ok_or_else(|| format!("a type or field has no valid `{name}`"))
}

fn strings(values: &[Value]) -> Vec<String> {
    values.iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns records of which each holds the one before it, and `second` with that one's name for `NAME`.
    fn nested(levels: usize, second: &str) -> Result<Schema, String> {
        let mut text = r#"{"type":"record","name":"r0","fields":[]}"#.to_owned();
        for level in 1..=levels {
            let second = second.replace("NAME", &format!("r{}", level - 1));
            let fields = format!(r#"{{"name":"a","type":{text}}},{{"name":"b","type":{second}}}"#);
            text = format!(r#"{{"type":"record","name":"r{level}","fields":[{fields}]}}"#);
        }
        Schema::parse(&text, &[])
    }

    #[test]
    fn names_may_not_expand_without_limit() {
        let too_large = "it expands to more than 200000 types";
        assert_eq!(nested(10, r#""NAME""#).unwrap().check_expanded(), Ok(()));
        assert_eq!(nested(30, r#""NAME""#).unwrap_err(), too_large);
        // A record from a registry may have this schema, because each union takes a byte.
        assert_eq!(nested(30, r#"["null","NAME"]"#).unwrap().check_expanded().unwrap_err(), too_large);
        let recursive = nested(1, r#"["null","r1"]"#).unwrap();
        assert!(recursive.check_expanded().unwrap_err().starts_with("it is recursive"));
    }
}
