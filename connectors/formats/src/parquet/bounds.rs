//! Removes the statistics that cannot be trusted from a footer.
//!
//! DataFusion believes every bound and null count. All its ways of skipping data start from the footer, so
//! what is removed here can mislead none of them.

use std::sync::Arc;

use parquet::{
    basic::{ColumnOrder, LogicalType, SortOrder, Type},
    errors::Result,
    file::{
        metadata::{ColumnChunkMetaData, FileMetaData, ParquetMetaData},
        page_index::column_index::ColumnIndexMetaData,
        statistics::Statistics,
    },
};

use super::origin;

/// Returns the footer without its doubtful statistics. It is copied only if it has some.
pub fn vetted(footer: Arc<ParquetMetaData>) -> Result<Arc<ParquetMetaData>> {
    let file = footer.file_metadata();
    let mut doubtful = Vec::new();
    for (group, chunks) in footer.row_groups().iter().enumerate() {
        let columns =
            (0..chunks.num_columns()).filter(|column| !is_sound(file, *column, chunks.column(*column)));
        doubtful.extend(columns.map(|column| (group, column)));
    }
    if doubtful.is_empty() {
        return Ok(footer);
    }
    let mut builder = Arc::unwrap_or_clone(footer).into_builder();
    let (mut groups, mut page_index) = (builder.take_row_groups(), builder.take_column_index());
    for (group, column) in doubtful {
        let chunk = &mut groups[group].columns_mut()[column];
        *chunk = without_bounds(chunk)?;
        if let Some(pages) = page_index.as_mut().and_then(|index| index.get_mut(group)?.get_mut(column)) {
            *pages = ColumnIndexMetaData::NONE;
        }
    }
    Ok(Arc::new(builder.set_row_groups(groups).set_column_index(page_index).build()))
}

fn is_sound(file: &FileMetaData, column: usize, chunk: &ColumnChunkMetaData) -> bool {
    // Writers leave NaN out of the bounds, while here it sorts beyond all numbers.
    if is_float(chunk) && (!origin::states(file, origin::NO_NAN) || chunk.bloom_filter_offset().is_some()) {
        return false;
    }
    let Some(statistics) = chunk.statistics() else { return chunk.column_index_offset().is_none() };
    // DataFusion takes a missing null count for 0, which is what only older Rust writers meant by it.
    let counts_nulls = statistics.null_count_opt().is_some()
        || chunk.column_descr().max_def_level() == 0
        || origin::is_by(file, "parquet-rs");
    let has_bounds = statistics.min_bytes_opt().is_some() || statistics.max_bytes_opt().is_some();
    counts_nulls && (!has_bounds || is_ordered_by_type(file, column, chunk, statistics))
}

/// Returns whether the writer compared values in the order of their type.
///
/// Before format 2.4 (parquet-mr 1.10) everything was compared as signed, and byte arrays byte by byte.
fn is_ordered_by_type(
    file: &FileMetaData,
    column: usize,
    chunk: &ColumnChunkMetaData,
    statistics: &Statistics,
) -> bool {
    let declared = file.column_order(column);
    let is_modern =
        matches!(declared, ColumnOrder::TYPE_DEFINED_ORDER(_)) && !statistics.is_min_max_deprecated();
    match (chunk.column_type(), chunk.column_descr().sort_order()) {
        _ if declared == ColumnOrder::UNKNOWN => false,
        (Type::INT96, _) | (_, SortOrder::UNDEFINED) => false,
        // Decimals, which parquet-cpp compared wrongly until it became parquet-cpp-arrow (PARQUET-1655).
        (Type::BYTE_ARRAY | Type::FIXED_LEN_BYTE_ARRAY, SortOrder::SIGNED) => {
            is_modern && !origin::is_by(file, "parquet-cpp version")
        }
        (Type::BOOLEAN, _) | (_, SortOrder::SIGNED) => true,
        (_, SortOrder::UNSIGNED) => is_modern,
    }
}

fn is_float(chunk: &ColumnChunkMetaData) -> bool {
    matches!(chunk.column_type(), Type::FLOAT | Type::DOUBLE)
        || chunk.column_descr().logical_type_ref() == Some(&LogicalType::Float16)
}

/// Keeps only the chunk's null count, if it has one.
fn without_bounds(chunk: &ColumnChunkMetaData) -> Result<ColumnChunkMetaData> {
    let mut builder =
        chunk.clone().into_builder().set_column_index_offset(None).set_column_index_length(None);
    if is_float(chunk) {
        // A bloom filter hashes bits, so it would not find -0.0 by 0.0.
        builder = builder.set_bloom_filter_offset(None);
    }
    match chunk.statistics().and_then(Statistics::null_count_opt) {
        // Without bounds, the type of the statistics does not matter.
        Some(nulls) => {
            builder.set_statistics(Statistics::boolean(None, None, None, Some(nulls), false)).build()
        }
        None => builder.clear_statistics().build(),
    }
}
