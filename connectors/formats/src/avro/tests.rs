//! Files that `arrow-avro` has written give the same rows, whichever fields are skipped.

use arrow::{
    array::{
        ArrayRef, Decimal128Array, FixedSizeBinaryArray, Float64Array, Int64Array, IntervalMonthDayNanoArray,
        StringArray,
    },
    datatypes::IntervalMonthDayNano,
};
use arrow_avro::{
    compression::CompressionCodec,
    writer::{WriterBuilder, format::AvroOcfFormat},
};
use futures::FutureExt as _;
use thalweg_plan::functions::zone::Zone;

use super::*;
use crate::schema::cast;

/// Has numbers and strings of every encoded length.
fn rows() -> RecordBatch {
    let numbers = || {
        (0..192).map(|row| {
            [Some(i64::MAX), Some(i64::MIN + 0x1234_5678_9abc), None][row % 3].map(|n| n >> (row / 3))
        })
    };
    let fixed = numbers().map(|n| n.map(i64::to_le_bytes));
    let columns: [ArrayRef; 7] = [
        Arc::new(Int64Array::from_iter(numbers())),
        Arc::new(StringArray::from_iter(numbers().map(|n| Some("é".repeat(n?.leading_zeros() as usize))))),
        Arc::new(Decimal128Array::from_iter(
            numbers().map(|n| Some(i128::from(n?) * i128::from(n? / 2).abs())),
        )),
        Arc::new(Float64Array::from_iter(numbers().map(|n| Some(n? as f64)))),
        Arc::new(FixedSizeBinaryArray::try_from_sparse_iter_with_size(fixed, 8).unwrap()),
        Arc::new(IntervalMonthDayNanoArray::from_iter(
            numbers().map(|n| n.and(Some(IntervalMonthDayNano::new(1, 2, 3_000_000)))),
        )),
        Arc::new(Int64Array::from_iter_values(0..192)),
    ];
    RecordBatch::try_from_iter(["a", "b", "c", "d", "e", "f", "g"].into_iter().zip(columns)).unwrap()
}

fn file(rows: &RecordBatch, codec: Option<CompressionCodec>) -> Vec<u8> {
    let builder = WriterBuilder::new(rows.schema().as_ref().clone()).with_compression(codec);
    let mut writer = builder.build::<_, AvroOcfFormat>(Vec::new()).unwrap();
    writer.write_batches(&[&rows.slice(0, 100), &rows.slice(100, 92)]).unwrap();
    writer.into_inner()
}

fn blocks(file: &[u8], wanted: &[usize]) -> BlockReader {
    let chunks = stream::iter([Ok(Bytes::copy_from_slice(file))]).boxed();
    let file = ContainerFile::open("", chunks).now_or_never().unwrap().unwrap();
    BlockReader::new(file.row_reader(wanted).unwrap(), file.header, file.buffer.freeze(), 64)
}

#[test]
fn each_field_is_read_alone_with_each_codec() {
    use CompressionCodec::{Bzip2, Deflate, Snappy, Xz, ZStandard};
    let rows = rows();
    for codec in [None, Some(Deflate), Some(Snappy), Some(ZStandard), Some(Bzip2), Some(Xz)] {
        let file = file(&rows, codec);
        for (index, column) in rows.columns().iter().enumerate() {
            let mut blocks = blocks(&file, &[index]);
            for start in [0, 64, 128] {
                let batch = blocks.next_batch().unwrap().unwrap();
                assert_eq!(&cast(batch.column(0), column.data_type()).unwrap(), &column.slice(start, 64));
            }
            assert_eq!(blocks.next_batch(), Ok(None));
        }
    }
}

#[test]
fn a_wrong_checksum_or_marker_is_noticed() {
    for (from_end, reason) in [(1, "sync marker"), (17, "is corrupt")] {
        let mut file = file(&rows(), Some(CompressionCodec::Snappy));
        *file.iter_mut().nth_back(from_end - 1).unwrap() ^= 1;
        let mut blocks = blocks(&file, &[0]);
        blocks.next_batch().unwrap();
        assert!(blocks.next_batch().unwrap_err().contains(reason));
    }
}

#[test]
fn a_field_may_have_the_type_null() {
    let schema =
        r#"{"type":"record","name":"r","fields":[{"name":"a","type":"null"},{"name":"b","type":"int"}]}"#;
    let marker = [7; binary::MARKER_BYTES];
    let mut file = binary::file_header(&[(&b"avro.schema"[..], schema.as_bytes())].into(), &marker);
    binary::put_long(&mut file, 2);
    binary::put_bytes(&mut file, &[2, 4]);
    file.extend(marker);
    assert_eq!(blocks(&file, &[0, 1]).next_batch().unwrap().unwrap().num_rows(), 2);
}

#[test]
fn a_block_above_the_limit_is_refused_with_each_codec() {
    use CompressionCodec::{Bzip2, Deflate, Snappy, Xz, ZStandard};
    for codec in [Deflate, Snappy, ZStandard, Bzip2, Xz] {
        let mut blocks = blocks(&file(&rows(), Some(codec)), &[0]);
        blocks.block_bytes_max = 1000;
        assert!(blocks.next_batch().unwrap_err().contains("decompresses to more than"));
    }
}

/// Counts the rows of a file with one block.
fn count_rows(field_types: &[&str], count: i64, block: &[u8]) -> Result<usize> {
    let field = |(index, field_type)| format!(r#"{{"name":"f{index}","type":{field_type}}}"#);
    let fields = Vec::from_iter(field_types.iter().enumerate().map(field)).join(",");
    let schema = format!(r#"{{"type":"record","name":"r","fields":[{fields}]}}"#);
    let marker = [7; binary::MARKER_BYTES];
    let mut file = binary::file_header(&[(&b"avro.schema"[..], schema.as_bytes())].into(), &marker);
    binary::put_long(&mut file, count);
    binary::put_bytes(&mut file, block);
    file.extend(marker);
    let chunks = stream::iter([Ok(Bytes::from(file))]).boxed();
    let table = Arc::new(Schema::empty());
    let calendar = Calendar { is_julian: false, zone: Zone::UTC };
    let batches = read_chunks(String::new(), chunks, Arc::clone(&table), table, calendar, 64);
    batches.try_fold(0, async |rows, batch| Ok(rows + batch.num_rows())).now_or_never().unwrap()
}

const NULLS: &str = r#"{"type":"array","items":"null"}"#;

#[test]
fn bytes_after_the_rows_of_a_block_are_noticed() {
    // `arrow-avro` reads the union and the array.
    for (field_type, count) in [(r#"["int","string"]"#, 1), (r#""null""#, i64::MAX), (NULLS, 1)] {
        let error = count_rows(&[field_type], count, &[2, 0, 4]).unwrap_err();
        assert!(error.to_string().contains("more bytes than its rows take"), "{error}");
    }
}

#[test]
fn an_array_of_nulls_is_skipped_up_to_its_limit() {
    let field_types = [r#""boolean""#, NULLS];
    let row = |items: i64| {
        let mut bytes = vec![1];
        binary::put_long(&mut bytes, items);
        bytes.push(0);
        bytes
    };
    assert_eq!(count_rows(&field_types, 2, &[row(3), row(1_000_000)].concat()).unwrap(), 2);
    let error = count_rows(&field_types, 1, &row(1_000_001)).unwrap_err();
    assert!(error.to_string().contains("more than 1000000 items that take no bytes"), "{error}");
}
