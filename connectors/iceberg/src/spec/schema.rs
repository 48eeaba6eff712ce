//! Schemas and types, as the table metadata stores them. Every field has an id, which outlives its name.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// One version of a table's columns.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename = "struct", rename_all = "kebab-case")]
pub struct Schema {
    #[serde(default)]
    pub schema_id: i32,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub identifier_field_ids: Vec<i32>,
    pub fields: Vec<Field>,
}

impl Schema {
    /// Returns the top-level field with this name.
    pub fn column(&self, name: &str) -> Option<&Field> {
        self.fields.iter().find(|field| field.name == name)
    }

    /// Returns the top-level field with this id.
    pub fn column_by_id(&self, id: i32) -> Option<&Field> {
        self.fields.iter().find(|field| field.id == id)
    }

    /// Finds a field through structs. Returns its position at each level, and the field.
    pub fn find(&self, id: i32) -> Option<(Vec<usize>, &Field)> {
        find(&self.fields, id)
    }

    /// Returns the names of the identifier fields, or none if one of them is nested.
    pub fn primary_key(&self) -> Vec<String> {
        let names = self.identifier_field_ids.iter().map(|id| Some(self.column_by_id(*id)?.name.clone()));
        names.collect::<Option<_>>().unwrap_or_default()
    }
}

fn find(fields: &[Field], id: i32) -> Option<(Vec<usize>, &Field)> {
    fields.iter().enumerate().find_map(|(position, field)| {
        if field.id == id {
            return Some((vec![position], field));
        }
        let Type::Nested(nested) = &field.field_type else { return None };
        let Nested::Struct { fields } = &**nested else { return None };
        let (mut positions, found) = find(fields, id)?;
        positions.insert(0, position);
        Some((positions, found))
    })
}

/// A column, or a field of a struct.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Field {
    pub id: i32,
    pub name: String,
    pub required: bool,
    #[serde(rename = "type")]
    pub field_type: Type,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doc: Option<String>,
    /// The value in the rows that were written before the field was added.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub initial_default: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write_default: Option<Value>,
}

impl Field {
    /// Creates a field without a comment or a default.
    pub fn new(id: i32, name: &str, required: bool, field_type: Type) -> Self {
        let name = name.to_owned();
        Self { id, name, required, field_type, doc: None, initial_default: None, write_default: None }
    }

    /// Returns the type, unless it is nested.
    pub fn primitive(&self) -> Option<&Primitive> {
        match &self.field_type {
            Type::Primitive(primitive) => Some(primitive),
            Type::Nested(_) => None,
        }
    }

    /// Returns the fields of a struct, the element of a list, or the key and the value of a map.
    pub fn children(&self) -> Vec<Field> {
        let Type::Nested(nested) = &self.field_type else { return Vec::new() };
        match Nested::clone(nested) {
            Nested::Struct { fields } => fields,
            Nested::List { element_id, element, element_required } => {
                vec![Field::new(element_id, "element", element_required, element)]
            }
            Nested::Map { key_id, key, value_id, value, value_required } => {
                vec![
                    Field::new(key_id, "key", true, key),
                    Field::new(value_id, "value", value_required, value),
                ]
            }
        }
    }
}

/// A primitive type is a string in JSON, and a nested type is an object.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Type {
    Primitive(Primitive),
    Nested(Box<Nested>),
}

/// A struct, a list or a map. An element, a key and a value have ids like fields.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase", rename_all_fields = "kebab-case")]
pub enum Nested {
    Struct { fields: Vec<Field> },
    List { element_id: i32, element: Type, element_required: bool },
    Map { key_id: i32, key: Type, value_id: i32, value: Type, value_required: bool },
}

/// A primitive type. `Decimal` has the precision and the scale.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Primitive {
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Decimal(u8, u8),
    Date,
    Time,
    Timestamp,
    TimestampTz,
    TimestampNs,
    TimestampTzNs,
    String,
    Uuid,
    Fixed(u16),
    Binary,
    /// A type such as `variant`. It is refused only where a query needs it.
    Unsupported(String),
}

const NAMES: [(&str, Primitive); 14] = [
    ("boolean", Primitive::Boolean),
    ("int", Primitive::Int),
    ("long", Primitive::Long),
    ("float", Primitive::Float),
    ("double", Primitive::Double),
    ("date", Primitive::Date),
    ("time", Primitive::Time),
    ("timestamp", Primitive::Timestamp),
    ("timestamptz", Primitive::TimestampTz),
    ("timestamp_ns", Primitive::TimestampNs),
    ("timestamptz_ns", Primitive::TimestampTzNs),
    ("string", Primitive::String),
    ("uuid", Primitive::Uuid),
    ("binary", Primitive::Binary),
];

impl From<String> for Primitive {
    fn from(text: String) -> Self {
        let named = NAMES.into_iter().find(|(name, _)| *name == text).map(|(_, primitive)| primitive);
        let decimal = || {
            let (precision, scale) = text.strip_prefix("decimal(")?.strip_suffix(')')?.split_once(',')?;
            let (precision, scale): (u8, u8) = (precision.trim().parse().ok()?, scale.trim().parse().ok()?);
            ((1..=38).contains(&precision) && scale <= precision).then_some(Self::Decimal(precision, scale))
        };
        let fixed = || text.strip_prefix("fixed[")?.strip_suffix(']')?.trim().parse().ok().map(Self::Fixed);
        named.or_else(decimal).or_else(fixed).unwrap_or(Self::Unsupported(text))
    }
}

impl From<Primitive> for String {
    fn from(primitive: Primitive) -> Self {
        primitive.to_string()
    }
}

impl fmt::Display for Primitive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decimal(precision, scale) => write!(f, "decimal({precision}, {scale})"),
            Self::Fixed(length) => write!(f, "fixed[{length}]"),
            Self::Unsupported(name) => f.write_str(name),
            _ => f.write_str(NAMES.into_iter().find(|(_, named)| named == self).map_or("", |(name, _)| name)),
        }
    }
}
