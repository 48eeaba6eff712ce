//! Converts arrays from a file's types to a table's. Unlike Arrow's cast, it matches nested fields by name.

use std::sync::Arc;

use arrow::{
    array::{
        Array, ArrayRef, AsArray, ListArray, MapArray, RecordBatch, RecordBatchOptions, StructArray,
        new_null_array,
    },
    compute::{CastOptions, cast_with_options, is_null, nullif},
    datatypes::{DataType, FieldRef, Fields, SchemaRef},
    error::ArrowError,
};
use thalweg_connector_core::error::{Error, Result};

use super::{names::match_fields, types::children};

/// Converts an array that is not nested.
type ConvertLeaf<'a> = &'a dyn Fn(&ArrayRef, &DataType) -> Result<ArrayRef, ArrowError>;

/// Converts a file's batch to `target`: matches columns and nested fields by name, casts them, and fills
/// missing ones with NULL.
pub fn adapt(path: &str, batch: &RecordBatch, target: &SchemaRef) -> Result<RecordBatch> {
    convert_batch(batch, target, &cast).map_err(|error| unfit(path, &error))
}

/// Returns the error for a file whose values cannot be converted.
pub fn unfit(path: &str, error: &ArrowError) -> Error {
    Error::Invalid(format!("the values of `{path}` do not fit the table's columns: {error}"))
}

/// Applies [`convert`] to each column that `target` names.
pub fn convert_batch(
    batch: &RecordBatch,
    target: &SchemaRef,
    leaf: ConvertLeaf<'_>,
) -> Result<RecordBatch, ArrowError> {
    let columns = convert_fields(&batch.clone().into(), target.fields(), leaf)?;
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(Arc::clone(target), columns, &options)
}

/// Rebuilds the rows, lists and maps of `array` in the shape of `to`, and passes their values through `leaf`.
pub fn convert(array: &ArrayRef, to: &DataType, leaf: ConvertLeaf<'_>) -> Result<ArrayRef, ArrowError> {
    use DataType::*;
    let nulls = array.nulls().cloned();
    Ok(match (array.data_type(), to) {
        (Null, _) => new_null_array(to, array.len()),
        (Dictionary(_, values), _) => convert(&cast(array, values)?, to, leaf)?,
        (LargeList(item) | FixedSizeList(item, _), List(_)) => {
            convert(&cast(array, &List(Arc::clone(item)))?, to, leaf)?
        }
        (Struct(_), Struct(fields)) => {
            let columns = convert_fields(array.as_struct(), fields, leaf)?;
            Arc::new(StructArray::try_new_with_length(fields.clone(), columns, nulls, array.len())?)
        }
        (List(_), List(item)) => {
            let list = array.as_list::<i32>();
            let values = convert(list.values(), item.data_type(), leaf)?;
            Arc::new(ListArray::try_new(Arc::clone(item), list.offsets().clone(), values, nulls)?)
        }
        (Map(..), Map(field, sorted)) => {
            let map = array.as_map();
            let columns = map.entries().columns().iter().zip(children(to));
            let columns = columns.map(|(column, field)| convert(column, field.data_type(), leaf));
            let entries =
                StructArray::try_new(children(to).into(), columns.collect::<Result<_, _>>()?, None)?;
            Arc::new(MapArray::try_new(Arc::clone(field), map.offsets().clone(), entries, nulls, *sorted)?)
        }
        _ => leaf(array, to)?,
    })
}

fn convert_fields(
    rows: &StructArray,
    to: &Fields,
    leaf: ConvertLeaf<'_>,
) -> Result<Vec<ArrayRef>, ArrowError> {
    let column = |(field, found): (&FieldRef, Option<usize>)| match found {
        // A required field holds some value under a NULL row, which `row.field` would return.
        Some(position) if rows.null_count() > 0 && !rows.fields()[position].is_nullable() => {
            convert(&nullif(rows.column(position), &is_null(rows)?)?, field.data_type(), leaf)
        }
        Some(position) => convert(rows.column(position), field.data_type(), leaf),
        None => Ok(new_null_array(field.data_type(), rows.len())),
    };
    to.iter().zip(match_fields(rows.fields(), to)).map(column).collect()
}

/// Casts an array, and fails if a value does not fit.
pub fn cast(array: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    match array.data_type() == to {
        true => Ok(Arc::clone(array)),
        false => cast_with_options(array, to, &CastOptions { safe: false, ..Default::default() }),
    }
}
