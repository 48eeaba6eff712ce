//! Merges the schemas of several files into the schema of a table that was declared without columns.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema};
use thalweg_connector_core::error::{Error, Result};

use super::{
    names::match_fields,
    types::{can_read, children, type_text, with_children},
};

/// Merges schemas by name, at any depth. Fields keep the order and case of their first appearance and get the
/// widest type seen.
#[derive(Debug, Default)]
pub struct Union {
    fields: Fields,
    /// For each column, the file that last changed its type.
    paths: Vec<String>,
}

impl Union {
    /// Merges one file's schema. Fails if a column's type conflicts with an earlier file.
    pub fn add(&mut self, path: &str, file: &Schema) -> Result<()> {
        let known = if self.fields.is_empty() { file.fields() } else { &self.fields };
        self.paths.resize(known.len(), path.to_owned());
        let merged =
            merge_fields(known, file.fields()).map_err(|(position, field)| Error::SchemaMismatch {
                path: path.to_owned(),
                column: field.name().clone(),
                found: type_text(field.data_type()),
                expected: format!(
                    "{} as in `{}`",
                    type_text(known[position].data_type()),
                    self.paths[position]
                ),
                advice: "declare the table's columns, or keep files of different types in different tables",
            })?;
        for ((before, after), origin) in known.iter().zip(&merged).zip(&mut self.paths) {
            if before.data_type() != after.data_type() {
                path.clone_into(origin);
            }
        }
        self.paths.resize(merged.len(), path.to_owned());
        self.fields = merged;
        Ok(())
    }

    /// Returns the merged schema. A field that some file lacks is nullable.
    pub fn finish(self) -> Schema {
        Schema::new(self.fields)
    }
}

/// On a conflict, returns its position in `known` and the field of `new`.
fn merge_fields<'a>(known: &Fields, new: &'a Fields) -> Result<Fields, (usize, &'a FieldRef)> {
    let optional = |field: &FieldRef| Arc::new(Field::new(field.name(), field.data_type().clone(), true));
    let mut merged: Vec<FieldRef> = known.iter().map(optional).collect();
    for (field, found) in new.iter().zip(match_fields(known, new)) {
        match found {
            Some(position) => merged[position] = merge(&known[position], field).ok_or((position, field))?,
            None => merged.push(optional(field)),
        }
    }
    Ok(merged.into())
}

fn merge(known: &Field, new: &Field) -> Option<FieldRef> {
    let data_type = widest(known.data_type(), new.data_type())?;
    Some(Arc::new(Field::new(known.name(), data_type, known.is_nullable() || new.is_nullable())))
}

fn widest(known: &DataType, new: &DataType) -> Option<DataType> {
    use DataType::*;
    match (known, new) {
        (Dictionary(_, known), new) => widest(known, new),
        (known, Dictionary(_, new)) => widest(known, new),
        (Struct(known), Struct(new)) => merge_fields(known, new).ok().map(Struct),
        (List(_) | LargeList(_) | FixedSizeList(..), List(_) | LargeList(_) | FixedSizeList(..))
        | (Map(..), Map(..)) => {
            let merged = children(known).iter().zip(children(new)).map(|(known, new)| merge(known, new));
            Some(with_children(known, merged.collect::<Option<_>>()?))
        }
        (Timestamp(known, zone), Timestamp(new, _)) => Some(Timestamp(*known.max(new), zone.clone())),
        (Time32(coarse) | Time64(coarse), Time32(fine) | Time64(fine)) if coarse < fine => Some(new.clone()),
        _ if can_read(new, known) => Some(known.clone()),
        _ => can_read(known, new).then(|| new.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_union_takes_the_widest_type_and_names_what_does_not_fit() {
        let schema = |name: &str, data_type: DataType| Schema::new(vec![Field::new(name, data_type, false)]);
        let mut union = Union::default();
        union.add("/1", &schema("a", DataType::Int32)).unwrap();
        union.add("/2", &schema("a", DataType::Int64)).unwrap();
        union.add("/3", &schema("b", DataType::Utf8)).unwrap();
        let error = union.add("/4", &schema("a", DataType::Utf8)).unwrap_err().to_string();
        assert!(
            error.contains("`/4`") && error.contains("STRING") && error.contains("BIGINT as in `/2`"),
            "{error}"
        );
        let merged = union.finish();
        assert_eq!(merged.field(0).data_type(), &DataType::Int64);
        assert!(merged.field(0).is_nullable() && merged.field(1).is_nullable());
    }
}
