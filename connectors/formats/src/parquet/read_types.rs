//! Chooses the Arrow types that the library reads, where those of the footer's Arrow schema do not suit.
//!
//! - Dictionaries are read as their values. The library cannot read Polars' dictionaries of views, and our
//!   decoder reads no dictionary type.
//! - The strings in arrays, maps and rows are read as views of their dictionary page. DataFusion asks for views
//!   only at the top level, and copying and casting a nested string takes as long as the rest of the scan.
//!   Strings without a dictionary are still copied: views would save little, and keep whole pages in memory.
//! - [Delta-encoded strings](super::delta_strings) are read as views, which are then checked.

use std::{cell::Cell, sync::Arc};

use arrow::datatypes::{DataType, Field, FieldRef, Schema};
use parquet::{
    arrow::{ARROW_SCHEMA_META_KEY, encode_arrow_schema, parquet_to_arrow_schema},
    basic::Encoding,
    file::metadata::{ColumnChunkMetaData, KeyValue, ParquetMetaData},
};

use super::delta_strings::has_delta;
use crate::schema;

/// Returns the footer key that tells the library which types to read, if they are not those of `stored`, the
/// file's Arrow schema.
pub fn footer_key(footer: &ParquetMetaData, stored: &Schema, wanted: &Schema) -> Option<KeyValue> {
    let wants_views = wanted.fields().iter().any(|field| has_nested_strings(field));
    let hint = with_leaves(stored, |leaf, column, is_nested| {
        let chunks = || footer.row_groups().iter().filter_map(|group| group.columns().get(column));
        let values = if let DataType::Dictionary(_, values) = leaf { values.as_ref() } else { leaf };
        match values {
            _ if !values.is_string() => values.clone(),
            _ if chunks().any(has_delta) => DataType::Utf8View,
            _ if is_nested && wants_views && chunks().all(has_dictionary) => DataType::Utf8View,
            _ => values.clone(),
        }
    });
    if hint.fields() == stored.fields() {
        return None;
    }
    let mut keys = vec![KeyValue::new(ARROW_SCHEMA_META_KEY.to_owned(), encode_arrow_schema(&hint))];
    // If the library cannot match the hint with the file's layout, it reads the stored types.
    parquet_to_arrow_schema(footer.file_metadata().schema_descr(), Some(&keys)).ok()?;
    keys.pop()
}

fn has_nested_strings(field: &Field) -> bool {
    let mut children = schema::children(field.data_type()).iter();
    children.any(|child| child.data_type().is_string() || has_nested_strings(child))
}

fn has_dictionary(chunk: &ColumnChunkMetaData) -> bool {
    chunk
        .encodings()
        .any(|encoding| matches!(encoding, Encoding::RLE_DICTIONARY | Encoding::PLAIN_DICTIONARY))
}

/// Replaces the types that are not nested. `choose` also gets the number of each one's column in the file, and
/// whether it lies within a nested type.
fn with_leaves(stored: &Schema, choose: impl Fn(&DataType, usize, bool) -> DataType) -> Schema {
    let next_column = Cell::new(0);
    let field = |field: &FieldRef| {
        let is_changed = Cell::new(false);
        let changed = schema::map_leaves(field, &|leaf| {
            let column = next_column.replace(next_column.get() + 1);
            let chosen = choose(leaf, column, field.data_type().is_nested());
            is_changed.set(is_changed.get() || chosen != *leaf);
            chosen
        });
        // `map_leaves` also changes the kind of a list.
        if is_changed.get() { changed } else { Arc::clone(field) }
    };
    Schema::new(stored.fields().iter().map(field).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use parquet::{
        file::metadata::{FileMetaData, RowGroupMetaData},
        schema::{
            parser::parse_message_type,
            types::{ColumnDescPtr, SchemaDescriptor},
        },
    };

    use super::*;

    /// The standard layouts, and those of old writers. Columns named `plain` have no dictionary.
    const FILE: &str = "message m {
        optional binary flat (UTF8);
        optional group numbers (LIST) { repeated group list { optional int32 element; } }
        optional group list (LIST) { repeated group list { optional binary element (UTF8); } }
        optional group two_levels (LIST) { repeated binary array (UTF8); }
        repeated binary bare (UTF8);
        optional group map (MAP) {
            repeated group map (MAP_KEY_VALUE) {
                required binary key (UTF8);
                optional group value { optional binary name (UTF8); optional int96 time; }
            }
        }
        optional group row { optional binary plain (UTF8); optional binary coded (UTF8); }
    }";

    /// Returns the file's schema, and the one that a scan of the `wanted` fields gets if it has a key.
    fn schemas(wanted: &[usize]) -> (Schema, Option<Schema>) {
        let file = Arc::new(SchemaDescriptor::new(Arc::new(parse_message_type(FILE).unwrap())));
        let chunk = |column: &ColumnDescPtr| {
            let encoding = if column.name() == "plain" { Encoding::PLAIN } else { Encoding::RLE_DICTIONARY };
            ColumnChunkMetaData::builder(Arc::clone(column)).set_encodings(vec![encoding]).build().unwrap()
        };
        let chunks = file.columns().iter().map(chunk).collect();
        let group = RowGroupMetaData::builder(Arc::clone(&file)).set_column_metadata(chunks).build().unwrap();
        let footer =
            ParquetMetaData::new(FileMetaData::new(1, 0, None, None, Arc::clone(&file), None), vec![group]);
        let stored = parquet_to_arrow_schema(&file, None).unwrap();
        let key = footer_key(&footer, &stored, &stored.project(wanted).unwrap());
        (stored, key.map(|key| parquet_to_arrow_schema(&file, Some(&vec![key])).unwrap()))
    }

    #[test]
    fn only_nested_strings_with_a_dictionary_become_views() {
        let (stored, read) = schemas(&[2]);
        let read = read.unwrap();
        assert_eq!(read.fields()[..2], stored.fields()[..2]);
        for (stored, read) in stored.fields()[2..6].iter().zip(&read.fields()[2..6]) {
            assert_eq!(read.to_string(), stored.to_string().replace("Utf8", "Utf8View"));
        }
        let row: Vec<_> =
            schema::children(read.field(6).data_type()).iter().map(|field| field.data_type()).collect();
        assert_eq!(row, [&DataType::Utf8, &DataType::Utf8View]);
    }

    #[test]
    fn a_scan_without_nested_strings_keeps_its_footer() {
        assert_eq!(schemas(&[0, 1]).1, None);
    }
}
