//! The table of messages and enums in `schema.txt`.

use std::{collections::HashMap, sync::LazyLock};

use serde_json::Value;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Label {
    Optional,
    Required,
    Repeated,
    Map,
}

/// A field of a message, or a value of an enum, which has no type.
pub struct Field {
    pub name: &'static str,
    pub number: u32,
    pub label: Label,
    pub type_name: &'static str,
}

pub enum Type {
    Message(Vec<Field>),
    Enum(Vec<Field>),
}

static TYPES: LazyLock<HashMap<&str, Type>> = LazyLock::new(|| {
    let lines = include_str!("schema.txt").lines().filter(|line| !line.starts_with('#'));
    let words: Vec<_> = lines.flat_map(str::split_whitespace).collect();
    let definitions = words.chunk_by(|_, next| !matches!(*next, "message" | "enum"));
    definitions
        .map(|words| {
            let fields = words[2..].iter().map(|word| parse_field(word)).collect();
            (words[1], if words[0] == "enum" { Type::Enum(fields) } else { Type::Message(fields) })
        })
        .collect()
});

fn parse_field(word: &'static str) -> Field {
    let (name, rest) = word.split_once('=').expect("a field has a number");
    let (number, marked) = rest.split_once(':').unwrap_or((rest, ""));
    let label = match marked.chars().next() {
        Some('!') => Label::Required,
        Some('*') => Label::Repeated,
        Some('%') => Label::Map,
        _ => Label::Optional,
    };
    let number = number.parse().expect("a field has a number");
    Field { name, number, label, type_name: marked.trim_start_matches(['!', '*', '%']) }
}

/// Returns nothing for a scalar type.
pub fn find(name: &str) -> Option<&'static Type> {
    TYPES.get(name)
}

/// Returns nothing for a type that is not a message.
pub fn fields(message: &str) -> &'static [Field] {
    match find(message) {
        Some(Type::Message(fields)) => fields,
        _ => &[],
    }
}

/// Returns the paths of required fields that are not set, such as `accept.offer_ids[0].value`.
pub fn missing_fields(message: &str, value: &Value) -> Vec<String> {
    let (mut own, mut nested) = (Vec::new(), Vec::new());
    for Field { name, label, type_name, .. } in fields(message) {
        let children = match &value[name] {
            Value::Null if *label == Label::Required => {
                own.push((*name).to_owned());
                continue;
            }
            Value::Array(items) => items.iter().enumerate().map(|(i, item)| (Some(i), item)).collect(),
            Value::Object(map) if *label == Label::Map => {
                map.values().enumerate().map(|(i, item)| (Some(i), item)).collect()
            }
            child @ Value::Object(_) => vec![(None, child)],
            _ => continue,
        };
        for (index, child) in children {
            nested.extend(missing_fields(type_name, child).into_iter().map(|path| match index {
                Some(index) => format!("{name}[{index}].{path}"),
                None => format!("{name}.{path}"),
            }));
        }
    }
    own.append(&mut nested);
    own
}
