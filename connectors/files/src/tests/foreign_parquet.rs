//! Tests Parquet files that other writers produce: bytes that are not text, wrong bounds, checksums and rare
//! pages. Each query runs through the library's decoder and through ours.

use std::sync::Arc;

use arrow::{
    array::{
        ArrayRef, BinaryArray, Decimal128Array, Float64Array, ListArray, RecordBatch, StringArray,
        UInt32Array,
    },
    buffer::OffsetBuffer,
    datatypes::{DataType, Field, Schema},
};
use datafusion::{common::tree_node::Transformed, physical_plan::collect};
use parquet::{
    arrow::{ARROW_SCHEMA_META_KEY, ArrowWriter, arrow_writer::ArrowWriterOptions, encode_arrow_schema},
    basic::Encoding,
    file::{
        metadata::{
            ColumnChunkMetaData, FileMetaData, KeyValue, ParquetMetaData, ParquetMetaDataWriter,
            RowGroupMetaData,
        },
        properties::{WriterProperties, WriterPropertiesBuilder},
    },
    schema::{parser::parse_message_type, types::SchemaDescriptor},
};
use thalweg_connector_core::options::TableOptions;
use thalweg_formats::{FileFormat, encode::encoder, parquet_damage};
use thalweg_plan::tree::Tree as _;

use super::harness::{Fixture, fixture, rows};
use crate::filtered_scan::FilteredScan;

fn table(column: &str, file: Vec<u8>) -> Fixture {
    let t = fixture(&[column], &[], &[("format", "parquet")]);
    t.file("odd.parquet", file);
    t
}

/// Returns the rows or the error that a task reports, by the library's decoder and by ours where it applies.
async fn outcomes(t: &Fixture, sql: &str) -> Vec<String> {
    let (context, mut outcomes) = (t.context().await.unwrap(), Vec::new());
    for by_ours in [false, true] {
        let plan = t.plan(sql).await.unwrap();
        let swapped =
            Arc::clone(&plan).transform_up(|node| match FilteredScan::of(&node).filter(|_| by_ours) {
                Some(scan) => Ok(Transformed::yes(scan.plan())),
                None => Ok(Transformed::no(node)),
            });
        outcomes.push(match collect(swapped.unwrap().data, context.task_ctx()).await {
            Ok(batches) => rows(Ok(batches)).unwrap().join(" "),
            Err(error) => match parquet_damage::explain(&error, &plan, &context.runtime_env()).await {
                Some(explained) => explained.chain(),
                None => error.to_string(),
            },
        });
    }
    outcomes
}

async fn assert_rows(t: &Fixture, sql: &str, expected: &str) {
    assert_eq!(outcomes(t, sql).await, [expected; 2], "{sql}");
}

async fn assert_refused(t: &Fixture, sql: &str, reason: &str) {
    for error in outcomes(t, sql).await {
        assert!(error.contains("odd.parquet") && error.contains(reason), "{sql}: {error}");
    }
}

/// Writes the column `x`, with an Arrow schema in the footer only if there is a `hint`.
fn written(values: ArrayRef, properties: WriterPropertiesBuilder, hint: Option<DataType>) -> Vec<u8> {
    let batch = RecordBatch::try_from_iter([("x", values)]).unwrap();
    let options =
        ArrowWriterOptions::new().with_properties(properties.build()).with_skip_arrow_metadata(true);
    let mut writer = ArrowWriter::try_new_with_options(Vec::new(), batch.schema(), options).unwrap();
    writer.write(&batch).unwrap();
    if let Some(hint) = hint {
        let schema = encode_arrow_schema(&Schema::new(vec![Field::new("x", hint, false)]));
        writer.append_key_value_metadata(KeyValue::new(ARROW_SCHEMA_META_KEY.to_owned(), schema));
    }
    writer.into_inner().unwrap()
}

fn list_of(values: ArrayRef) -> ArrayRef {
    let element = Arc::new(Field::new_list_field(values.data_type().clone(), true));
    Arc::new(ListArray::new(element, OffsetBuffer::from_lengths([values.len()]), values, None))
}

#[tokio::test]
async fn bytes_are_read_as_strings_only_if_they_are_utf8() {
    let bytes = |values: [&[u8]; 2]| Arc::new(BinaryArray::from_iter_values(values)) as ArrayRef;
    let encoded = |encoding| WriterProperties::builder().set_dictionary_enabled(false).set_encoding(encoding);
    let encodings = [Encoding::PLAIN, Encoding::DELTA_LENGTH_BYTE_ARRAY, Encoding::DELTA_BYTE_ARRAY];
    for properties in encodings.map(encoded).into_iter().chain([WriterProperties::builder()]) {
        let t = table("x STRING", written(bytes(["é".as_bytes(), b"a"]), properties.clone(), None));
        assert_rows(&t, "SELECT upper(x) FROM t WHERE x > 'b'", "É").await;
        // The second pair is valid if it is joined.
        for values in [bytes([b"M\xfcller", b"a"]), bytes([b"a\xc3", b"\xa9b"])] {
            for (column, hint) in
                [("x STRING", None), ("X STRING", None), ("x STRING", Some(DataType::Utf8View))]
            {
                let t = table(column, written(Arc::clone(&values), properties.clone(), hint));
                assert_refused(&t, "SELECT * FROM t", "UTF-8").await;
            }
            let t = table("x STRING", written(Arc::clone(&values), properties.clone(), None));
            assert_refused(&t, "SELECT upper(x) FROM t LIMIT 5", "UTF-8").await;
            for hint in [Some(DataType::new_list(DataType::Utf8View, true)), None] {
                let t =
                    table("x ARRAY<STRING>", written(list_of(Arc::clone(&values)), properties.clone(), hint));
                assert_refused(&t, "SELECT * FROM t", "UTF-8").await;
            }
        }
    }
    let t = table("x BYTES", written(bytes([b"\xfc", b"a"]), WriterProperties::builder(), None));
    assert_rows(&t, "SELECT x FROM t", "fc 61").await;
}

#[tokio::test]
async fn categorical_columns_of_polars_are_strings() {
    let states: ArrayRef = Arc::new(StringArray::from(vec!["open", "paid", "open"]));
    let categorical = DataType::Dictionary(Box::new(DataType::UInt32), Box::new(DataType::Utf8View));
    let file = written(Arc::clone(&states), WriterProperties::builder(), Some(categorical.clone()));
    assert_rows(&table("x STRING", file), "SELECT x FROM t WHERE x < 'p'", "open open").await;
    let hint = DataType::new_large_list(categorical, true);
    let file = written(list_of(states), WriterProperties::builder(), Some(hint));
    assert_rows(&table("x ARRAY<STRING>", file), "SELECT x FROM t", "[open, paid, open]").await;
}

/// Replaces values in the page index and the footer, which follow the stored value `last`.
fn with_bounds(mut file: Vec<u8>, last: &[u8], replacements: [(&[u8], &[u8]); 2], places: usize) -> Vec<u8> {
    let start = file.windows(last.len()).position(|bytes| bytes == last).unwrap() + last.len();
    for (old, new) in replacements {
        let found: Vec<_> =
            (start..file.len()).filter(|at| file[*at..].starts_with(old)).take(places).collect();
        assert!(!found.is_empty());
        found.into_iter().for_each(|at| file[at..at + new.len()].copy_from_slice(new));
    }
    file
}

#[tokio::test]
async fn a_minimum_above_its_maximum_prunes_nothing() {
    let plain = || WriterProperties::builder().set_dictionary_enabled(false);
    // The first place of a bound is in the page index.
    for places in [1, usize::MAX] {
        let decimals =
            Decimal128Array::from(vec![-700, -100, 100, 700]).with_precision_and_scale(38, 2).unwrap();
        let [min, negative, positive, max] = [-700_i128, -100, 100, 700].map(i128::to_be_bytes);
        let file = written(Arc::new(decimals), plain(), None);
        let t = table(
            "x DECIMAL(38, 2)",
            with_bounds(file, &max, [(&min, &positive), (&max, &negative)], places),
        );
        assert_rows(&t, "SELECT x FROM t WHERE x = 7", "7.00").await;
        assert_rows(&t, "SELECT min(x), max(x) FROM t", "-7.00|7.00").await;

        let values = [77_777, 2_000_000_000, 3_000_000_000, 4_000_000_000];
        let [min, low, high, max] = values.map(u32::to_le_bytes);
        let file = written(Arc::new(UInt32Array::from(values.to_vec())), plain(), None);
        let t = table("x BIGINT", with_bounds(file, &max, [(&min, &high), (&max, &low)], places));
        assert_rows(&t, "SELECT x FROM t WHERE x < 100000", "77777").await;
    }
}

#[tokio::test]
async fn bounds_of_floats_lose_neither_nan_nor_zeros() {
    for (value, condition) in
        [(f64::NAN, "x <> -1"), (-0.0, "x >= 0"), (-0.0, "x = 0"), (0.0, "x = CAST('-0.0' AS DOUBLE)")]
    {
        let values: ArrayRef = Arc::new(Float64Array::from(vec![-1.0, value]));
        let batch = RecordBatch::try_from_iter([("x", Arc::clone(&values))]).unwrap();
        let mut files =
            vec![written(values, WriterProperties::builder().set_bloom_filter_enabled(true), None)];
        for has_filter in ["false", "true"] {
            let options = [("parquet.bloom.filter.enabled".to_owned(), has_filter.to_owned())].into();
            let mut own = encoder(FileFormat::Parquet, TableOptions(&options), &batch.schema()).unwrap();
            own.write(&batch).unwrap();
            files.push(own.finish().unwrap().into());
        }
        for t in files.into_iter().map(|file| table("x DOUBLE", file)) {
            assert_rows(&t, &format!("SELECT count(*) FROM t WHERE {condition}"), "1").await;
            assert_rows(&t, "SELECT max(x) FROM t", &format!("{value:?}")).await;
        }
    }
}

const PLAIN: u8 = 0;
const RLE: u8 = 3;
const BIT_PACKED: u8 = 4;
const RLE_DICTIONARY: u8 = 8;

/// Returns a page of less than 64 bytes. `header` is the field for its type, in Thrift's compact protocol.
fn page(page_type: u8, header: &[u8], content: &[u8]) -> Vec<u8> {
    let (size, mut crc) = (2 * content.len() as u8, flate2::Crc::new());
    crc.update(content);
    let zigzag = crc.sum() << 1 ^ (crc.sum().cast_signed() >> 31).cast_unsigned();
    let checksum = [0, 7, 14, 21, 28].map(|shift| (zigzag >> shift) as u8 & 0x7f | u8::from(shift < 28) << 7);
    [&[0x15, 2 * page_type, 0x15, size, 0x15, size, 0x15][..], &checksum, header, &[0], content].concat()
}

fn data_page(values: u8, encoding: u8, levels: u8, content: &[u8]) -> Vec<u8> {
    page(0, &[0x1c, 0x15, 2 * values, 0x15, 2 * encoding, 0x15, 2 * levels, 0x15, 2 * BIT_PACKED, 0], content)
}

fn integers(values: &[i32]) -> Vec<u8> {
    let content: Vec<u8> = values.iter().flat_map(|value| value.to_le_bytes()).collect();
    data_page(values.len() as u8, PLAIN, RLE, &content)
}

/// Returns a file of one uncompressed column chunk.
fn file_of(field: &str, rows: i64, pages: &[Vec<u8>], dictionary_offset: Option<i64>) -> Vec<u8> {
    let root = parse_message_type(&format!("message m {{ {field}; }}")).unwrap();
    let (schema, pages) = (Arc::new(SchemaDescriptor::new(Arc::new(root))), pages.concat());
    let chunk = ColumnChunkMetaData::builder(schema.column(0))
        .set_encodings(vec![Encoding::PLAIN, Encoding::RLE_DICTIONARY])
        .set_num_values(rows)
        .set_data_page_offset(4)
        .set_dictionary_page_offset(dictionary_offset)
        .set_total_compressed_size(pages.len() as i64);
    let group = RowGroupMetaData::builder(Arc::clone(&schema)).set_num_rows(rows);
    let group = group.set_column_metadata(vec![chunk.build().unwrap()]).build().unwrap();
    let footer = ParquetMetaData::new(FileMetaData::new(1, rows, None, None, schema, None), vec![group]);
    let mut file = [&b"PAR1"[..], &pages].concat();
    ParquetMetaDataWriter::new(&mut file, &footer).finish().unwrap();
    file
}

#[tokio::test]
async fn a_page_that_does_not_match_its_checksum_is_refused() {
    let mut pages = [integers(&[1, 2]), integers(&[3])];
    *pages[1].last_mut().unwrap() ^= 1;
    let mut t = table("x INT", file_of("required int32 x", 3, &pages, None));
    let reason = format!("column `x`: the page at byte {} does not match its checksum", 4 + pages[0].len());
    assert_refused(&t, "SELECT sum(x) FROM t", &reason).await;
    t.table.options.insert("scan.malformed-records".to_owned(), "skip".to_owned());
    t.file("sound.parquet", file_of("required int32 x", 2, &pages[..1], None));
    assert_rows(&t, "SELECT sum(x) FROM t", "3").await;
}

#[tokio::test]
async fn rare_pages_are_read() {
    let index = |content: &[u8]| page(1, &[0x2c, 0], content);
    for rare in [integers(&[]), index(&[]), index(&[7]), index(&[7; 60])] {
        let pages = [rare.clone(), integers(&[1, 2]), rare.clone(), integers(&[3]), rare];
        for dictionary_offset in [None, Some(0)] {
            let t = table("x INT", file_of("required int32 x", 3, &pages, dictionary_offset));
            assert_rows(&t, "SELECT x FROM t", "1 2 3").await;
        }
    }

    let levels = data_page(3, PLAIN, BIT_PACKED, &[0b1100_0000, 1, 0, 0, 0, 2, 0, 0, 0]);
    let t = table("x INT", file_of("optional int32 x", 3, &[levels], None));
    assert_rows(&t, "SELECT coalesce(x, 0) FROM t", "1 2 0").await;

    let dictionary = page(2, &[0x3c, 0x15, 4, 0x15, 2 * PLAIN, 0], &[0b01]);
    let codes = data_page(3, RLE_DICTIONARY, RLE, &[1, 3, 0b010]);
    let t = table("x BOOLEAN", file_of("required boolean x", 3, &[dictionary, codes], Some(4)));
    assert_rows(&t, "SELECT x FROM t", "true false true").await;

    let json = data_page(1, PLAIN, RLE, &[1, 0, 0, 0, 0xff]);
    let t = table("x STRING", file_of("required binary x (JSON)", 1, &[json], None));
    assert_refused(&t, "SELECT x FROM t", "UTF-8").await;
}
