//! Infers a table's columns from JSON objects. What has no other type is `STRING`, which holds any value.

use std::collections::HashMap;

use arrow::datatypes::{DataType, Field, Fields};

use super::{
    framing,
    tape::Tape,
    value::{Kind, Value},
};
use crate::{bad_values::utf8, records::Framing, sample::Sample};

/// Deeper values stay text. Plans travel as protobuf, whose decoder allows 100 levels and needs three for
/// each level of a type.
const LEVELS_MAX: usize = 24;

/// The columns seen so far.
pub struct JsonSample {
    framing: Framing,
    columns: Members,
}

impl Default for JsonSample {
    fn default() -> Self {
        Self { framing: Framing::Objects, columns: Members::default() }
    }
}

impl JsonSample {
    /// Returns the columns and nested fields that no object has had. Without any fields, nothing is known.
    pub fn missing(&self, columns: &Fields) -> Vec<String> {
        self.columns.missing(columns)
    }
}

impl Sample for JsonSample {
    fn start_file(&mut self, head: &[u8]) -> Framing {
        self.framing = framing::detect(head);
        self.framing
    }

    fn add(&mut self, record: &[u8]) -> Result<(), String> {
        Tape::default().for_each_object(utf8(record)?, self.framing, |object| {
            self.columns.add(object, 0);
            Ok(())
        })
    }

    fn columns(&self) -> Fields {
        self.columns.fields()
    }
}

/// What all values of a field have in common.
enum Shape {
    Unknown,
    Boolean,
    Number(Width),
    Array(Box<Shape>),
    Object(Members),
    Text,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Width {
    BigInt,
    /// An integer beyond `BIGINT`, which would lose digits as a double.
    Decimal,
    Double,
}

impl Shape {
    fn add(&mut self, value: Value<'_>, level: usize) {
        if matches!(self, Shape::Unknown) {
            *self = match value.kind() {
                Kind::Null => Shape::Unknown,
                Kind::Boolean => Shape::Boolean,
                Kind::Number => Shape::Number(Width::BigInt),
                Kind::Array if level < LEVELS_MAX => Shape::Array(Box::new(Shape::Unknown)),
                Kind::Object if level < LEVELS_MAX => Shape::Object(Members::default()),
                _ => Shape::Text,
            };
        }
        match (&mut *self, value.kind()) {
            (_, Kind::Null) | (Shape::Boolean, Kind::Boolean) => {}
            (Shape::Number(known), Kind::Number) => {
                *self = width(&value.text()).map_or(Shape::Text, |found| Shape::Number(found.max(*known)));
            }
            (Shape::Array(shape), Kind::Array) => {
                value.children().for_each(|element| shape.add(element, level + 1))
            }
            (Shape::Object(members), Kind::Object) => members.add(value, level + 1),
            _ => *self = Shape::Text,
        }
    }

    fn missing(&self, declared: &DataType) -> Vec<String> {
        match (self, declared) {
            (Shape::Object(members), DataType::Struct(fields)) => members.missing(fields),
            (Shape::Array(shape), DataType::List(element)) => shape.missing(element.data_type()),
            _ => Vec::new(),
        }
    }

    fn data_type(&self) -> DataType {
        match self {
            Shape::Boolean => DataType::Boolean,
            Shape::Number(Width::BigInt) => DataType::Int64,
            Shape::Number(Width::Decimal) => DataType::Decimal128(38, 0),
            Shape::Number(Width::Double) => DataType::Float64,
            Shape::Array(element) => DataType::new_list(element.data_type(), true),
            Shape::Object(members) if !members.shapes.is_empty() => DataType::Struct(members.fields()),
            Shape::Unknown | Shape::Object(_) | Shape::Text => DataType::Utf8,
        }
    }
}

/// Returns `None` for a number with leading zeros, which only a string keeps.
fn width(number: &str) -> Option<Width> {
    match number.trim_start_matches('-').as_bytes() {
        [b'0', b'0'..=b'9', ..] => None,
        _ if number.parse::<i64>().is_ok() => Some(Width::BigInt),
        digits if digits.len() <= 38 && digits.iter().all(u8::is_ascii_digit) => Some(Width::Decimal),
        _ => Some(Width::Double),
    }
}

/// The fields of objects, in the order of their first appearance.
#[derive(Default)]
struct Members {
    shapes: Vec<(String, Shape)>,
    exact: HashMap<String, usize>,
    lower_case: HashMap<String, usize>,
}

impl Members {
    fn add(&mut self, object: Value<'_>, level: usize) {
        for (key, value) in object.entries() {
            let index = self.index_of(&key.text(), object);
            self.shapes[index].1.add(value, level);
        }
    }

    /// Finds or adds a field. Keys that differ in case are one field, unless an object has both.
    fn index_of(&mut self, key: &str, object: Value<'_>) -> usize {
        if let Some(index) = self.exact.get(key) {
            return *index;
        }
        let new = self.shapes.len();
        let similar = *self.lower_case.entry(key.to_lowercase()).or_insert(new);
        if similar != new && object.entries().all(|(other, _)| other.text() != self.shapes[similar].0) {
            return similar;
        }
        self.exact.insert(key.to_owned(), new);
        self.shapes.push((key.to_owned(), Shape::Unknown));
        new
    }

    fn missing(&self, declared: &Fields) -> Vec<String> {
        if self.shapes.is_empty() {
            return Vec::new();
        }
        let mut missing = Vec::new();
        for field in declared {
            let name = field.name();
            match self.exact.get(name).or_else(|| self.lower_case.get(&name.to_lowercase())) {
                Some(index) => {
                    let nested = self.shapes[*index].1.missing(field.data_type());
                    missing.extend(nested.iter().map(|nested| format!("{name}.{nested}")));
                }
                None => missing.push(name.clone()),
            }
        }
        missing
    }

    fn fields(&self) -> Fields {
        self.shapes.iter().map(|(name, shape)| Field::new(name, shape.data_type(), true)).collect()
    }
}
