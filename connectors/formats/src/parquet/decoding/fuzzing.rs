//! The checks and seed inputs of the fuzz targets for Snappy and for Parquet pages.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, Int64Array, RecordBatch},
    compute::cast,
    datatypes::{DataType, Field, Schema},
};
use bytes::Bytes;
use parquet::{
    arrow::{ArrowSchemaConverter, ArrowWriter},
    basic::{Compression, Encoding},
    errors::Result,
    file::{
        metadata::ColumnChunkMetaData,
        properties::{WriterProperties, WriterVersion},
    },
};

use super::{
    check::CheckedColumn as _,
    column::Column,
    corrupt,
    pages::Pages,
    selection::Selection,
    snappy::{Content, decompress, only_literal},
    values::Layout,
};
use crate::parquet::fetched_pages;

/// The `snap` crate allocates whatever length an input states.
const COMPARED_BYTES_MAX: usize = 1 << 20;
const ROWS: usize = 120;
const WINDOW_ROWS: usize = 20;
const TYPES: [DataType; 8] = [
    DataType::Boolean,
    DataType::Int8,
    DataType::Int32,
    DataType::Int64,
    DataType::Decimal128(15, 2),
    DataType::Decimal128(30, 2),
    DataType::Utf8View,
    DataType::Float64,
];

/// Decompresses raw Snappy with both loops, and compares the outcome with that of the `snap` crate.
pub fn snappy(input: &[u8]) {
    let found = decompress(input, Content::Words);
    assert!(found == decompress(input, Content::Other), "the two loops differ");
    assert!(only_literal(input).is_none_or(|start| found.as_deref() == Some(&input[start..])));
    // The crate refuses a length of more than five bytes, even if it is small.
    if input.iter().take(5).any(|byte| *byte < 0x80)
        && snap::raw::decompress_len(input).is_ok_and(|length| length <= COMPARED_BYTES_MAX)
    {
        assert!(found == snap::raw::Decoder::new().decompress_vec(input).ok(), "the crate differs");
    }
}

/// Returns compressed numbers, text and noise.
pub fn snappy_seeds() -> Vec<Vec<u8>> {
    let noise = |row: u64| row.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let pages: [Vec<u8>; 3] = [
        (0..400).flat_map(|row| (noise(row) >> 44).to_le_bytes()).collect(),
        (0..400).flat_map(|row| format!("{} aaaaaaaaa", noise(row) >> 55).into_bytes()).collect(),
        (1..20).flat_map(|row| noise(noise(row) >> 7).to_le_bytes()).collect(),
    ];
    pages.iter().map(|page| snap::raw::Encoder::new().compress_vec(page).expect("a small page")).collect()
}

/// Decodes a column chunk to valid arrays or an error. The first byte chooses the column, and each bit of the
/// second whether a window of rows is skipped.
pub fn parquet_pages(input: &[u8]) {
    let [column, skipped, pages @ ..] = input else { return };
    for array in decode(*column, *skipped, pages).into_iter().flatten() {
        array.to_data().validate_full().expect("a decoded array is valid");
        assert_eq!(array.len(), WINDOW_ROWS);
    }
}

/// Returns a chunk of each column, with and without a dictionary, in both versions of pages.
pub fn parquet_pages_seeds() -> Vec<Vec<u8>> {
    let seed = |column: u8| {
        let pages = encode(column).expect("the library writes the column");
        assert!(decode(column, 0, &pages).is_ok(), "the seed of column {column} is valid");
        [&[column, column % 7], &pages[..]].concat()
    };
    (0..128).map(seed).collect()
}

fn column_of(bits: u8) -> (Field, Compression) {
    let field = Field::new("c", TYPES[usize::from(bits & 7)].clone(), bits & 8 != 0);
    (field, if bits & 16 != 0 { Compression::SNAPPY } else { Compression::UNCOMPRESSED })
}

fn decode(column: u8, skipped: u8, pages: &[u8]) -> datafusion::error::Result<Vec<ArrayRef>> {
    let (field, compression) = column_of(column);
    let stored = ArrowSchemaConverter::new().convert(&Schema::new(vec![field.clone()]))?.column(0);
    let layout = Layout::of(&stored, field.data_type()).expect("the type is flat");
    let chunk = ColumnChunkMetaData::builder(stored).set_compression(compression).build()?;
    let pages =
        fetched_pages::check(&chunk, Bytes::copy_from_slice(pages)).map_err(|(_, fault)| corrupt(fault))?;
    let mut column = Column::new(Pages::new(&chunk, pages, layout, ROWS)?);
    let mut selection = Selection::default();
    selection.reset(WINDOW_ROWS);
    let windows = (0..ROWS / WINDOW_ROWS).filter(|window| skipped >> window & 1 == 0);
    let read = |window: usize| {
        column.load(&(window * WINDOW_ROWS..(window + 1) * WINDOW_ROWS))?;
        column.take(&selection)
    };
    windows.map(read).collect()
}

fn encode(column: u8) -> Result<Vec<u8>> {
    let (field, compression) = column_of(column);
    let value = |row: i64| (!field.is_nullable() || row % 5 != 0).then_some(row % 11 - 1);
    let numbers = Int64Array::from_iter((0..ROWS as i64).map(value));
    let values = match field.data_type() {
        // Long enough to lie outside its view.
        DataType::Utf8View => cast(&cast(&numbers, &DataType::Decimal128(30, 10))?, &DataType::Utf8View)?,
        other => cast(&numbers, other)?,
    };
    let version = if column & 32 != 0 { WriterVersion::PARQUET_2_0 } else { WriterVersion::PARQUET_1_0 };
    let properties = WriterProperties::builder()
        .set_compression(compression)
        .set_writer_version(version)
        .set_encoding(Encoding::PLAIN)
        .set_dictionary_enabled(column & 64 != 0)
        .set_write_batch_size(30)
        .set_data_page_row_count_limit(30);
    let schema = Arc::new(Schema::new(vec![field]));
    let mut file = Vec::new();
    let mut writer = ArrowWriter::try_new(&mut file, Arc::clone(&schema), Some(properties.build()))?;
    writer.write(&RecordBatch::try_new(schema, vec![values])?)?;
    let (start, length) = writer.close()?.row_group(0).column(0).byte_range();
    Ok(file[start as usize..][..length as usize].to_vec())
}
