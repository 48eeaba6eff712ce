//! Finds the leaves of a file's flat columns. The library's `parquet_column` searches all columns for each.

use std::collections::HashMap;

use arrow::datatypes::{FieldRef, Schema};
use parquet::file::metadata::ParquetMetaData;

/// Returns the leaf and the field of each column of `stored` that is not nested. Of equal names, the first
/// counts.
pub fn by_name<'a>(footer: &ParquetMetaData, stored: &'a Schema) -> HashMap<&'a str, (usize, &'a FieldRef)> {
    let schema = footer.file_metadata().schema_descr();
    let mut leaves = HashMap::with_capacity(stored.fields().len());
    for leaf in 0..schema.num_columns() {
        if let Some(field) = stored.fields().get(schema.get_column_root_idx(leaf)) {
            leaves.entry(field.name().as_str()).or_insert((leaf, field));
        }
    }
    leaves.retain(|_, (_, field)| !field.data_type().is_nested());
    leaves
}
