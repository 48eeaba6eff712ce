//! The update pipeline of an upsert that `$set` cannot express.
//!
//! `$set` takes a name with a dot for a path, and replaces a nested document whole. Setting its fields by their
//! paths would fail where the document is null.

use arrow::datatypes::{DataType, Fields};
use bson::{Bson, Document, bson, doc, spec::ElementType};

use crate::{
    encode::{Encoded, document, field_start, subdocument},
    types::is_plain_name,
};

/// Returns the expression that merges the variable `row` into the stored document, or `None` if `$set` will do.
pub fn expression(columns: &Fields) -> Option<Document> {
    let columns: Fields = columns.iter().filter(|column| column.name() != "_id").cloned().collect();
    // Before 5.0, `$set` must not be empty.
    let is_needed = columns.is_empty()
        || columns
            .iter()
            .any(|column| !is_plain_name(column.name()) || matches!(column.data_type(), DataType::Struct(_)));
    is_needed.then(|| merged(&columns, &Bson::from("$$ROOT"), &Bson::from("$$row")))
}

/// Appends `u: [{$replaceWith: {$let: {vars: {row: {$literal: values}}, in: expression}}}]`.
pub fn pipeline(
    expression: &[u8],
    out: &mut Vec<u8>,
    values: impl FnOnce(&mut Vec<u8>) -> Encoded,
) -> Encoded {
    let binding = |out: &mut Vec<u8>| -> Encoded {
        subdocument("vars", out, |out| subdocument("row", out, |out| subdocument("$literal", out, values)))?;
        field_start(ElementType::EmbeddedDocument, "in", out);
        out.extend_from_slice(expression);
        Ok(())
    };
    let stage = |out: &mut Vec<u8>| subdocument("$replaceWith", out, |out| subdocument("$let", out, binding));
    field_start(ElementType::Array, "u", out);
    document(out, |out| subdocument("0", out, stage))
}

fn merged(fields: &Fields, old: &Bson, new: &Bson) -> Document {
    let is_document = |value: &Bson| doc! { "$eq": [{ "$type": value.clone() }, "object"] };
    let mut parts = vec![old.clone(), new.clone()];
    for field in fields {
        let DataType::Struct(inner) = field.data_type() else { continue };
        let name = field.name().as_str();
        let old = field_of(old, name);
        let new = field_of(new, name);
        let are_documents = doc! { "$and": [is_document(&old), is_document(&new)] };
        let both = merged(inner, &old, &new);
        let value = doc! { "$cond": [are_documents, both, new] };
        parts.push(match is_plain_name(name) {
            true => bson!({ name: value }),
            false => bson!({ "$setField": { "field": { "$literal": name }, "input": {}, "value": value } }),
        });
    }
    doc! { "$mergeObjects": parts }
}

fn field_of(parent: &Bson, name: &str) -> Bson {
    match parent {
        Bson::String(path) if is_plain_name(name) => Bson::String(format!("{path}.{name}")),
        _ => bson!({ "$getField": { "field": { "$literal": name }, "input": parent.clone() } }),
    }
}
