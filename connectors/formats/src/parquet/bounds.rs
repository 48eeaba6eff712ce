//! Removes the statistics that cannot be trusted from a footer.
//!
//! DataFusion believes every bound and null count. All its ways of skipping data start from the footer, so
//! what is removed here can mislead none of them.

use std::{iter, sync::Arc};

use parquet::{
    basic::{ColumnOrder, LogicalType, SortOrder, Type},
    errors::Result,
    file::{
        metadata::{ColumnChunkMetaData, FileMetaData, ParquetMetaData},
        page_index::column_index::ColumnIndexMetaData,
        statistics::{Statistics, ValueStatistics},
    },
    schema::types::ColumnDescriptor,
};

use super::origin;

/// Returns the footer without its doubtful statistics. It is copied only if it has some.
pub fn vetted(footer: Arc<ParquetMetaData>) -> Result<Arc<ParquetMetaData>> {
    let file = footer.file_metadata();
    let mut doubtful = Vec::new();
    for (group, chunks) in footer.row_groups().iter().enumerate() {
        for (column, chunk) in chunks.columns().iter().enumerate() {
            let pages = footer.column_index().and_then(|index| index.get(group)?.get(column));
            if !is_sound(file, column, chunk) || is_inverted(chunk, pages) {
                doubtful.push((group, column));
            }
        }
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
    // Writers leave NaN out of the bounds, while here it is greater than all numbers. A bound of zero may have
    // either sign, except in our files, which have the sign that makes it wider.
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

/// Returns whether a minimum of the chunk or of one of its pages exceeds its maximum. Polars has compared
/// unsigned integers as signed, and large decimals as unsigned.
fn is_inverted(chunk: &ColumnChunkMetaData, pages: Option<&ColumnIndexMetaData>) -> bool {
    fn both<T>(bounds: &ValueStatistics<T>) -> Option<(&T, &T)> {
        bounds.min_opt().zip(bounds.max_opt())
    }
    let order = Order::of(chunk.column_descr());
    let in_chunk = match chunk.statistics() {
        Some(Statistics::Boolean(bounds)) => both(bounds).is_some_and(|(min, max)| min > max),
        Some(Statistics::Int32(bounds)) => both(bounds).is_some_and(|bounds| order.exceeds(bounds)),
        Some(Statistics::Int64(bounds)) => both(bounds).is_some_and(|bounds| order.exceeds(bounds)),
        Some(bounds @ (Statistics::ByteArray(_) | Statistics::FixedLenByteArray(_))) => bounds
            .min_bytes_opt()
            .zip(bounds.max_bytes_opt())
            .is_some_and(|bounds| order.bytes_exceed(bounds)),
        _ => false,
    };
    in_chunk
        || match pages {
            Some(ColumnIndexMetaData::INT32(pages)) => {
                let (min, max) = (pages.min_values_iter().flatten(), pages.max_values_iter().flatten());
                min.zip(max).any(|bounds| order.exceeds(bounds))
            }
            Some(ColumnIndexMetaData::INT64(pages)) => {
                let (min, max) = (pages.min_values_iter().flatten(), pages.max_values_iter().flatten());
                min.zip(max).any(|bounds| order.exceeds(bounds))
            }
            Some(
                ColumnIndexMetaData::BYTE_ARRAY(pages) | ColumnIndexMetaData::FIXED_LEN_BYTE_ARRAY(pages),
            ) => {
                let (min, max) = (pages.min_values_iter().flatten(), pages.max_values_iter().flatten());
                min.zip(max).any(|bounds| order.bytes_exceed(bounds))
            }
            _ => false,
        }
}

/// The order of a column's stored values.
#[derive(Clone, Copy)]
struct Order {
    is_signed: bool,
}

impl Order {
    fn of(column: &ColumnDescriptor) -> Self {
        Self { is_signed: column.sort_order() == SortOrder::SIGNED }
    }

    fn exceeds<T: Copy + Into<i64>>(self, (min, max): (&T, &T)) -> bool {
        let (min, max): (i64, i64) = ((*min).into(), (*max).into());
        if self.is_signed { min > max } else { min.cast_unsigned() > max.cast_unsigned() }
    }

    /// Signed bytes are a decimal in two's complement, the highest byte first.
    fn bytes_exceed(self, (min, max): (&[u8], &[u8])) -> bool {
        fn extended(bytes: &[u8], width: usize) -> impl Iterator<Item = u8> {
            let sign = if bytes.first().is_some_and(|high| *high >= 0x80) { 0xff } else { 0 };
            iter::once(!sign).chain(iter::repeat_n(sign, width - bytes.len())).chain(bytes.iter().copied())
        }
        let width = min.len().max(max.len());
        if self.is_signed { extended(min, width).gt(extended(max, width)) } else { min > max }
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
