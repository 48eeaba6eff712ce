//! Sums up a footer for the planner, which answers `MIN`, `MAX` and `COUNT` from exact statistics.
//!
//! A bound must hold for every row even if it is marked inexact: DataFusion concludes from it that a filtered
//! column is constant, and then drops sorts.

use std::sync::Arc;

use arrow::datatypes::{Field, Schema};
use datafusion::{
    common::{Result, Statistics, stats::Precision},
    datasource::physical_plan::parquet::metadata::DFParquetMetadata,
};
use parquet::file::metadata::ParquetMetaData;

use super::{bounds, leaves, time::FileTime};
use crate::schema::{self, retyped};

/// Returns the statistics of each column of `table` in a file with the schema `file`.
pub fn of(footer: Arc<ParquetMetaData>, file: &Schema, table: &Schema, time: FileTime) -> Result<Statistics> {
    let footer = bounds::vetted(footer)?;
    let columns = table.fields().iter().zip(schema::match_columns(file.fields(), table.fields()));
    let renamed = columns.map(|(field, found)| {
        Field::clone(field).with_name(found.map_or(field.name(), |position| file.field(position).name()))
    });
    let renamed = Schema::new(renamed.collect::<Vec<_>>());
    let stored = Arc::new(retyped::with_stored_types(file.fields(), renamed.fields()));
    let mut statistics = DFParquetMetadata::statistics_from_parquet_metadata(&footer, &stored)?;
    let leaves = leaves::by_name(&footer, file);
    for (column, field) in statistics.column_statistics.iter_mut().zip(renamed.fields()) {
        // Writers may estimate this count.
        column.distinct_count = column.distinct_count.to_inexact();
        let leaf = leaves.get(field.name().as_str());
        if !leaf.is_some_and(|(leaf, stored)| is_bounded(&footer, *leaf, stored, field, time)) {
            (column.min_value, column.max_value) = (Precision::Absent, Precision::Absent);
        } else if field.data_type().is_floating() {
            // A bound of zero is written with the sign that makes it wider.
            column.min_value = column.min_value.clone().to_inexact();
            column.max_value = column.max_value.clone().to_inexact();
        }
    }
    statistics.total_byte_size = Precision::Absent;
    statistics.calculate_total_byte_size(table);
    Ok(statistics)
}

/// Returns whether the column is read as it is stored, and every row group with values has bounds for it.
fn is_bounded(footer: &ParquetMetaData, leaf: usize, stored: &Field, field: &Field, time: FileTime) -> bool {
    let (from, to) = (stored.data_type(), field.data_type());
    let is_unchanged = (from == to || (from.is_string() && to.is_string())) && !time.changes(from, to);
    // A string that was truncated within a character is no bound.
    let is_bound =
        |bytes: Option<&[u8]>| bytes.is_some_and(|bytes| !to.is_string() || str::from_utf8(bytes).is_ok());
    is_unchanged
        && footer.row_groups().iter().all(|group| {
            group.column(leaf).statistics().is_some_and(|known| {
                (is_bound(known.min_bytes_opt()) && is_bound(known.max_bytes_opt()))
                    || known.null_count_opt() == Some(group.num_rows() as u64)
            })
        })
}
