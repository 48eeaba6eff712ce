//! Reads the older files of a column whose type Hive's `ALTER TABLE CHANGE` has changed. Hive converts more
//! types than [`can_read`] allows, and reads a value that does not fit as NULL.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, StringViewArray},
    compute::cast as cast_or_null,
    datatypes::{DataType, Field, FieldRef, Fields, Schema},
    error::ArrowError,
};
use thalweg_plan::functions::{conversion::Writer, zone::Zone};

use super::{
    convert::cast,
    names::{match_columns, match_fields},
    types::{can_read, children, with_children},
};

/// Returns whether only Hive's rules read the type `file` as `table`.
pub fn applies(file: &DataType, table: &DataType) -> bool {
    let is_converted = match file {
        DataType::Boolean | DataType::Date32 | DataType::Timestamp(..) => table.is_string(),
        _ if file.is_numeric() => table.is_numeric() || table.is_string(),
        _ => file.is_string() && table.is_numeric(),
    };
    is_converted && !can_read(file, table)
}

/// Returns `table` with the file's types where they are to be [converted](convert).
pub fn with_stored_types(file: &Fields, table: &Fields) -> Schema {
    Schema::new(stored_fields(file, table, match_columns(file, table)))
}

/// Like [`with_stored_types`], for one column.
pub fn stored_type(file: &DataType, table: &DataType) -> DataType {
    let positions = match (file, table) {
        (DataType::Struct(file), DataType::Struct(table)) => match_fields(file, table),
        _ if applies(file, table) => return file.clone(),
        _ => (0..children(table).len()).map(Some).collect(),
    };
    with_children(table, stored_fields(children(file), children(table), positions))
}

fn stored_fields(file: &[FieldRef], table: &[FieldRef], positions: Vec<Option<usize>>) -> Vec<FieldRef> {
    let stored = |(field, position): (&FieldRef, Option<usize>)| {
        let Some(found) = position.and_then(|position| file.get(position)) else { return Arc::clone(field) };
        Arc::new(Field::clone(field).with_data_type(stored_type(found.data_type(), field.data_type())))
    };
    table.iter().zip(positions).map(stored).collect()
}

/// Converts values that are not nested.
pub fn convert(array: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let from = array.data_type();
    if !applies(from, to) {
        return cast(array, to);
    }
    if !to.is_string() {
        return cast_or_null(array, to);
    }
    let mut texts = Writer::of(array, Zone::UTC)?.write_all()?;
    if !from.is_floating() {
        let views = cast(&texts, &DataType::Utf8View)?;
        let trimmed = views.as_string_view().iter().map(|text| text.map(without_trailing_zeros));
        texts = Arc::new(trimmed.collect::<StringViewArray>());
    }
    cast(&texts, to)
}

/// Shortens the fraction of a decimal or a timestamp, as Hive spells it.
pub fn without_trailing_zeros(text: &str) -> &str {
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }
}
