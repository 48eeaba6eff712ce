//! Compares the decoder with the Parquet library, on files that the library writes in many ways.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, BooleanArray, Int64Array, RecordBatch, StringViewArray},
    compute::{cast, concat_batches, filter_record_batch},
    datatypes::{DataType, TimeUnit},
};
use bytes::Bytes;
use datafusion::{
    common::Result,
    execution::context::SessionContext,
    physical_expr::{PhysicalExprRef, expressions::col},
};
use parquet::{
    arrow::{
        ArrowWriter,
        arrow_reader::{ArrowReaderMetadata, ParquetRecordBatchReaderBuilder},
    },
    basic::{Compression, Encoding},
    file::properties::{WriterProperties, WriterPropertiesBuilder, WriterVersion},
};
use xxhash_rust::xxh3::xxh3_64;

use super::{Condition, Decoder};

const ROWS: u64 = 2_000;

/// Has a column of each kind. `nulls` says which rows are NULL, given the row and a random number.
fn table(nulls: fn(u64, u64) -> bool) -> RecordBatch {
    let numbers = |seed: u64, distinct: u64| {
        let random = move |row: u64| xxh3_64(&(row * 100 + seed).to_le_bytes());
        (0..ROWS)
            .map(move |row| (!nulls(row, random(row) >> 40)).then(|| (random(row) % distinct) as i64 - 50))
    };
    let typed = |seed, distinct, data_type| {
        cast(&Int64Array::from_iter(numbers(seed, distinct)), &data_type).unwrap()
    };
    let texts = |seed, distinct, repeats: i64| -> ArrayRef {
        let text = |value: i64| format!("{}{value}", "é".repeat(value.rem_euclid(repeats) as usize));
        Arc::new(StringViewArray::from_iter(numbers(seed, distinct).map(|value| value.map(text))))
    };
    let columns: [(&str, ArrayRef); 16] = [
        ("id", Arc::new(Int64Array::from_iter_values(0..ROWS as i64))),
        (
            "flag",
            Arc::new(BooleanArray::from_iter(numbers(1, 2).map(|value| value.map(|value| value == -50)))),
        ),
        ("tiny", typed(2, 100, DataType::Int8)),
        ("small", typed(3, 7, DataType::Int16)),
        ("few", typed(4, 5, DataType::Int32)),
        ("one", typed(5, 1, DataType::Int32)),
        ("many", typed(6, 1 << 40, DataType::Int64)),
        ("moment", typed(7, 1 << 20, DataType::Timestamp(TimeUnit::Millisecond, None))),
        ("real", typed(8, 300, DataType::Float32)),
        ("double", typed(9, 300, DataType::Float64)),
        ("price", typed(10, 500, DataType::Decimal128(9, 2))),
        ("total", typed(11, 500, DataType::Decimal128(15, 2))),
        ("huge", typed(12, 100, DataType::Decimal128(30, 22))),
        ("short", texts(13, 9, 3)),
        ("long", texts(14, 400, 90)),
        ("bytes", cast(&texts(15, 400, 12), &DataType::BinaryView).unwrap()),
    ];
    RecordBatch::try_from_iter(columns).unwrap()
}

fn write(table: &RecordBatch, properties: WriterPropertiesBuilder) -> Bytes {
    let properties = properties
        .set_max_row_group_row_count(Some(1_200))
        .set_write_batch_size(50)
        .set_data_page_row_count_limit(150);
    let mut writer = ArrowWriter::try_new(Vec::new(), table.schema(), Some(properties.build())).unwrap();
    writer.write(table).unwrap();
    writer.into_inner().unwrap().into()
}

fn condition(table: &RecordBatch, sql: &str) -> Condition {
    let (session, schema) = (SessionContext::new(), table.schema().try_into().unwrap());
    let expression = session.create_physical_expr(session.parse_sql_expr(sql, &schema).unwrap(), &schema);
    Condition { expression: expression.unwrap(), is_optional: false }
}

/// Reads all columns of `file` by the footer of `sound`. Returns `None` if the decoder declines.
fn decode(
    file: &Bytes,
    sound: &Bytes,
    conditions: &[Condition],
    window: usize,
) -> Result<Option<RecordBatch>> {
    let metadata = ArrowReaderMetadata::load(sound, Default::default())?;
    let (footer, schema) = (metadata.metadata(), metadata.schema());
    let columns: Vec<PhysicalExprRef> =
        schema.fields().iter().map(|field| col(field.name(), schema)).collect::<Result<_>>()?;
    let decoder = Decoder::new(footer, schema, conditions.to_vec(), columns, Arc::clone(schema))?;
    let (Some(mut decoder), mut batches) = (decoder, Vec::new()) else { return Ok(None) };
    for group in footer.row_groups() {
        let chunks = decoder
            .ranges(group)?
            .into_iter()
            .map(|range| file.slice(range.start as usize..range.end as usize));
        let mut group = decoder.start(group, chunks.collect())?;
        while group.rows_left() > 0 {
            batches.extend(decoder.read(&mut group, window)?);
        }
    }
    let all = concat_batches(schema, &batches)?;
    all.columns().iter().for_each(|column| column.to_data().validate_full().unwrap());
    Ok(Some(all))
}

fn by_library(file: &Bytes) -> RecordBatch {
    let reader = ParquetRecordBatchReaderBuilder::try_new(file.clone()).unwrap();
    reader.with_batch_size(ROWS as usize).build().unwrap().next().unwrap().unwrap()
}

fn ways() -> [WriterPropertiesBuilder; 5] {
    let snappy = || WriterProperties::builder().set_compression(Compression::SNAPPY);
    let second = |builder: WriterPropertiesBuilder| {
        let builder = builder.set_writer_version(WriterVersion::PARQUET_2_0).set_encoding(Encoding::PLAIN);
        builder.set_column_encoding("flag".into(), Encoding::RLE)
    };
    [
        snappy(),
        snappy().set_dictionary_enabled(false),
        // These dictionaries fill up, and plain pages follow.
        WriterProperties::builder().set_dictionary_page_size_limit(600),
        second(snappy().set_dictionary_page_size_limit(600)),
        second(WriterProperties::builder().set_compression(Compression::ZSTD(Default::default()))),
    ]
}

#[test]
fn rows_are_those_of_the_library_however_they_are_stored_and_filtered() {
    let filters: [&[&str]; 7] = [
        &[],
        &["few = -48"],
        &["few IS NULL OR few = -47", "short <> '-49'", "flag"],
        &["id < 30 OR id BETWEEN 700 AND 720 OR id > 1990"],
        &["tiny > small", "long LIKE '%1%'", "total IS NOT NULL"],
        &["id % 3 > 0", "huge < 0"],
        &["false"],
    ];
    let patterns: [fn(u64, u64) -> bool; 4] =
        [|_, _| false, |_, random| random % 4 == 0, |row, _| (400..750).contains(&row), |row, _| row < 1_300];
    for (pattern, table) in patterns.map(table).iter().enumerate() {
        let filters =
            filters.map(|filter| filter.iter().map(|sql| condition(table, sql)).collect::<Vec<_>>());
        for (way, file) in ways().map(|properties| write(table, properties)).iter().enumerate() {
            let all = by_library(file);
            for (conditions, window) in filters.iter().flat_map(|filter| [(filter, 97), (filter, 1_024)]) {
                let expected = conditions.iter().fold(all.clone(), |rows, condition| {
                    filter_record_batch(&rows, &BooleanArray::new(condition.evaluate(&rows).unwrap(), None))
                        .unwrap()
                });
                let found = decode(file, file, conditions, window).unwrap().unwrap();
                assert!(found == expected, "NULLs {pattern}, way {way}, windows of {window}, {conditions:?}");
            }
        }
    }
}

#[test]
fn a_dictionary_entry_that_no_selected_row_has_cannot_fail_a_condition() {
    let table = table(|_, _| false);
    let file = write(&table, WriterProperties::builder());
    let conditions = ["few <> -48", "10 / (few + 48) <> 77"].map(|sql| condition(&table, sql));
    let expected = decode(&file, &file, &conditions[..1], 100).unwrap();
    assert_eq!(decode(&file, &file, &conditions, 100).unwrap(), expected);
}

#[test]
fn other_encodings_are_left_to_the_library() {
    let properties = WriterProperties::builder().set_writer_version(WriterVersion::PARQUET_2_0);
    let file = write(&table(|_, _| false), properties.set_dictionary_enabled(false));
    assert_eq!(decode(&file, &file, &[], 100).unwrap(), None);
}

#[test]
fn damaged_pages_give_an_error_or_valid_arrays() {
    let table = table(|_, random| random % 4 == 0).slice(0, 200);
    let (conditions, mut errors) = ([condition(&table, "few <> -48 AND id > 160")], 0);
    for sound in ways().map(|properties| write(&table, properties)) {
        let pages = ArrowReaderMetadata::load(&sound, Default::default())
            .unwrap()
            .metadata()
            .row_group(0)
            .compressed_size();
        for round in 0..150u64 {
            let (mut file, random) = (sound.to_vec(), xxh3_64(&round.to_le_bytes()));
            file[4 + (random % pages as u64) as usize] ^= 1 << (random >> 61);
            errors +=
                usize::from(decode(&file.into(), &sound, &conditions[..round as usize % 2], 64).is_err());
        }
    }
    assert!(errors > 100, "{errors}");
}

#[test]
fn a_batch_of_many_columns_has_fewer_rows() {
    let column: ArrayRef = Arc::new(BooleanArray::from(vec![true; 1_100]));
    let columns = (0..1_024).map(|at| (format!("c{at}"), Arc::clone(&column)));
    let table = RecordBatch::try_from_iter(columns).unwrap();
    let file = write(&table, WriterProperties::builder());
    assert_eq!(decode(&file, &file, &[], 8_192).unwrap().unwrap().columns(), table.columns());

    let metadata = ArrowReaderMetadata::load(&file, Default::default()).unwrap();
    let schema = table.schema();
    let columns = schema.fields().iter().map(|field| col(field.name(), &schema).unwrap()).collect();
    let mut decoder =
        Decoder::new(metadata.metadata(), &schema, vec![], columns, table.schema()).unwrap().unwrap();
    let mut group = decoder.start(metadata.metadata().row_group(0), vec![]).unwrap();
    assert_eq!(decoder.select(&mut group, 8_192).unwrap(), 1_024);
}
