//! Checks written files with the library's reader, and their footers against those of the library's writer.

use std::sync::Arc;

use arrow::{
    array::{
        Array, ArrayRef, AsArray as _, BinaryArray, BooleanArray, Decimal128Array, Float32Array,
        Float64Array, Int32Array, Int64Array, ListArray, RecordBatch, StringViewArray, StructArray,
    },
    compute::{cast, concat_batches, nullif},
    datatypes::{DataType, Field, Int64Type, Schema, TimeUnit},
};
use bytes::Bytes;
use parquet::{
    arrow::{
        ArrowWriter,
        arrow_reader::{
            ArrowReaderOptions, ParquetRecordBatchReaderBuilder, RowSelection, RowSelectionPolicy,
            statistics::StatisticsConverter,
        },
        arrow_writer::ArrowWriterOptions,
    },
    basic::{BoundaryOrder, Compression, Encoding},
    file::{
        metadata::{PageIndexPolicy, ParquetMetaData},
        properties::{WriterProperties, WriterPropertiesBuilder},
    },
};
use proptest::{collection::vec, prelude::*, sample::select};

use super::FileWriter;

/// Writes the batch in slices of `step` rows, and takes the output away as a sink does.
fn written(batch: &RecordBatch, step: usize, properties: &WriterPropertiesBuilder) -> Bytes {
    let options = ArrowWriterOptions::new().with_properties(properties.clone().build());
    let (mut writer, mut file) = (FileWriter::new(batch.schema(), options).unwrap(), Vec::new());
    for start in (0..batch.num_rows()).step_by(step) {
        writer.write(&batch.slice(start, step.min(batch.num_rows() - start))).unwrap();
        file.extend(writer.take());
    }
    writer.finish([]).unwrap();
    file.extend(writer.take());
    file.concat().into()
}

fn written_by_library(batch: &RecordBatch, properties: &WriterPropertiesBuilder) -> Bytes {
    let mut writer =
        ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties.clone().build())).unwrap();
    writer.write(batch).unwrap();
    writer.into_inner().unwrap().into()
}

fn reader(file: &Bytes) -> ParquetRecordBatchReaderBuilder<Bytes> {
    let options = ArrowReaderOptions::new().with_page_index_policy(PageIndexPolicy::Optional);
    ParquetRecordBatchReaderBuilder::try_new_with_options(file.clone(), options).unwrap()
}

fn rows_of(reader: ParquetRecordBatchReaderBuilder<Bytes>) -> RecordBatch {
    let schema = Arc::clone(reader.schema());
    concat_batches(&schema, &reader.build().unwrap().map(Result::unwrap).collect::<Vec<_>>()).unwrap()
}

fn footer(file: &Bytes) -> Arc<ParquetMetaData> {
    Arc::clone(reader(file).metadata())
}

/// Columns without NULLs are `NOT NULL`.
fn batch_of(columns: impl IntoIterator<Item = ArrayRef>) -> RecordBatch {
    RecordBatch::try_from_iter(columns.into_iter().enumerate().map(|(at, array)| (format!("c{at}"), array)))
        .unwrap()
}

/// Returns a column of each type. Equal numbers become equal values, and small ones odd values.
fn columns(numbers: &[i64]) -> Vec<ArrayRef> {
    fn each<T, A: Array + From<Vec<T>> + 'static>(numbers: &[i64], value: impl Fn(i64) -> T) -> ArrayRef {
        Arc::new(A::from(numbers.iter().copied().map(value).collect()))
    }
    let odd = [0.0, -0.0, f64::NAN, -f64::NAN, f64::INFINITY, f64::NEG_INFINITY, f64::MIN_POSITIVE];
    let float = |n: i64| odd.get(n as usize).copied().unwrap_or(n as f64 / 8.0);
    let text = |n: i64| match n.rem_euclid(7) {
        0 => "\0".repeat(n as usize % 11),
        1 => format!("https://example.org/{n}"),
        2 => format!("{}{n}", "é".repeat(n as usize % 40)),
        3 => char::MAX.to_string().repeat(n as usize % 19),
        4 => format!("z{}{n}", "\u{d7ff}".repeat(25)),
        _ => n.to_string(),
    };
    let bytes = numbers.iter().map(|n| [vec![!*n as u8; *n as usize % 70], n.to_be_bytes().into()].concat());
    let bytes: ArrayRef = Arc::new(BinaryArray::from_iter_values(bytes));
    let decimal = |precision: u8| -> ArrayRef {
        let values = numbers.iter().map(|n| i128::from(*n) % 10_i128.pow(precision.into()));
        Arc::new(Decimal128Array::from_iter_values(values).with_precision_and_scale(precision, 1).unwrap())
    };
    let (int, long) = (each::<_, Int32Array>(numbers, |n| n as i32), each::<_, Int64Array>(numbers, |n| n));
    let (small, text) =
        (each::<_, Int32Array>(numbers, |n| i32::from(n as i8)), each::<_, StringViewArray>(numbers, text));
    let casts = [
        (&small, DataType::Int8),
        (&small, DataType::Int16),
        (&int, DataType::Date32),
        (&int, DataType::Time32(TimeUnit::Millisecond)),
        (&long, DataType::Time64(TimeUnit::Nanosecond)),
        (&long, DataType::Timestamp(TimeUnit::Second, None)),
        (&long, DataType::Timestamp(TimeUnit::Microsecond, Some("+00:00".into()))),
        (&text, DataType::Utf8),
        (&bytes, DataType::BinaryView),
    ];
    let mut columns = Vec::from(casts.map(|(array, to)| cast(array, &to).unwrap()));
    columns.extend([1, 9, 18, 19].map(decimal));
    columns.push(each::<_, BooleanArray>(numbers, |n| n % 2 == 0));
    columns.push(each::<_, Float32Array>(numbers, |n| float(n) as f32));
    columns.push(each::<_, Float64Array>(numbers, float));
    columns.extend([int, long, text, bytes]);
    columns
}

/// Stretches of one value, of a few, of any, and of ascending ones, with none, some or all of them NULL.
fn stretches() -> impl Strategy<Value = Vec<(i64, bool)>> {
    let stretch = (1..120_usize).prop_flat_map(|length| {
        let values = prop_oneof![
            (0..9_i64).prop_map(move |value| vec![value; length]),
            vec(0..9_i64, length),
            vec(-300..300_i64, length),
            vec(prop_oneof![any::<i64>(), Just(i64::MIN), Just(i64::MAX)], length),
            (-999..999_i64).prop_map(move |first| (first..).take(length).collect()),
        ];
        let nulls = prop_oneof![3 => Just(vec![false; length]), 1 => Just(vec![true; length]), 2 => vec(any::<bool>(), length)];
        (values, nulls).prop_map(|(values, nulls)| values.into_iter().zip(nulls).collect::<Vec<_>>())
    });
    vec(stretch, 1..6).prop_map(|stretches| stretches.concat())
}

fn settings() -> impl Strategy<Value = WriterPropertiesBuilder> {
    let codecs = select(vec![
        Compression::UNCOMPRESSED,
        Compression::SNAPPY,
        Compression::GZIP(Default::default()),
        Compression::ZSTD(Default::default()),
        Compression::LZ4_RAW,
    ]);
    let sizes = || select(vec![200, 1000, 1 << 20]);
    let limits = (select(vec![37, 128, 20_000]), sizes(), sizes(), select(vec![100, 256, 1 << 20]));
    (codecs, prop::bool::weighted(0.8), limits).prop_map(|(codec, has_dictionary, limits)| {
        WriterProperties::builder()
            .set_compression(codec)
            .set_dictionary_enabled(has_dictionary)
            .set_data_page_row_count_limit(limits.0)
            .set_data_page_size_limit(limits.1)
            .set_dictionary_page_size_limit(limits.2)
            .set_max_row_group_row_count(Some(limits.3))
    })
}

/// Checks what the footer says about each column chunk.
fn check_chunks(own: &ParquetMetaData, library: &ParquetMetaData) {
    assert_eq!(own.file_metadata(), library.file_metadata());
    assert_eq!(own.num_row_groups(), library.num_row_groups());
    for (own, library) in own.row_groups().iter().zip(library.row_groups()) {
        for (own, library) in own.columns().iter().zip(library.columns()) {
            assert_eq!(own.num_values(), library.num_values());
            assert_eq!(own.definition_level_histogram(), library.definition_level_histogram());
            assert_eq!(own.unencoded_byte_array_data_bytes(), library.unencoded_byte_array_data_bytes());
            // As text, -0.0 differs from 0.0.
            assert_eq!(format!("{:?}", own.statistics()), format!("{:?}", library.statistics()));
        }
    }
}

/// Checks that the page indexes lead to the rows of each page, and bound them as the library would.
fn check_pages(file: &Bytes, batch: &RecordBatch) {
    let footer = footer(file);
    let (bounds, offsets) = (footer.column_index().unwrap(), footer.offset_index().unwrap());
    let schema = footer.file_metadata().schema_descr();
    let group = footer.num_row_groups() - 1;
    let group_rows = footer.row_group(group).num_rows() as usize;
    let batch = batch.slice(batch.num_rows() - group_rows, group_rows);
    for (column, field) in batch.schema_ref().fields().iter().enumerate() {
        let starts = offsets[group][column].page_locations().iter().map(|page| page.first_row_index as usize);
        let starts: Vec<usize> = starts.chain([group_rows]).collect();
        let values = batch.project(&[column]).unwrap();
        let last = starts[starts.len() - 2]..group_rows;
        let selected = reader(file)
            .with_row_groups(vec![group])
            .with_projection(parquet::arrow::ProjectionMask::leaves(schema, [column]))
            .with_row_selection_policy(RowSelectionPolicy::Selectors)
            .with_row_selection(RowSelection::from_consecutive_ranges(
                [last.clone()].into_iter(),
                group_rows,
            ));
        let selected: Vec<_> = selected.build().unwrap().map(Result::unwrap).collect();
        assert_eq!(selected, [values.slice(last.start, last.len())]);

        // The library writes each page's rows as a row group.
        let mut writer = ArrowWriter::try_new(Vec::new(), values.schema(), None).unwrap();
        for page in starts.windows(2) {
            writer.write(&values.slice(page[0], page[1] - page[0])).unwrap();
            writer.flush().unwrap();
        }
        let expected = writer.close().unwrap();
        let (pages, expected_schema) = (expected.row_groups(), expected.file_metadata().schema_descr());
        let is_all_nan = |page: &parquet::file::metadata::RowGroupMetaData| {
            let known = page.column(0).statistics().unwrap();
            known.min_bytes_opt().is_none() && known.null_count_opt() != Some(page.num_rows() as u64)
        };
        let has_index = footer.row_group(group).column(column).column_index_offset().is_some();
        assert_eq!(has_index, !pages.iter().any(is_all_nan));
        if has_index {
            let own = StatisticsConverter::try_new(field.name(), batch.schema_ref(), schema).unwrap();
            let library =
                StatisticsConverter::try_new(field.name(), values.schema_ref(), expected_schema).unwrap();
            assert_eq!(
                &own.data_page_mins(bounds, offsets, &[group]).unwrap(),
                &library.row_group_mins(pages).unwrap()
            );
            assert_eq!(
                &own.data_page_maxes(bounds, offsets, &[group]).unwrap(),
                &library.row_group_maxes(pages).unwrap()
            );
            assert_eq!(
                own.data_page_null_counts(bounds, offsets, &[group]).unwrap(),
                library.row_group_null_counts(pages).unwrap()
            );
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn files_hold_their_rows_and_describe_them_as_the_library_does(
        rows in stretches(),
        is_nullable: bool,
        step in 1..400_usize,
        properties in settings(),
    ) {
        let (numbers, nulls): (Vec<i64>, Vec<bool>) = rows.into_iter().unzip();
        let nulls = BooleanArray::from(nulls);
        let columns = columns(&numbers).into_iter().enumerate().map(|(at, array)| {
            (format!("c{at}"), if is_nullable { nullif(&array, &nulls).unwrap() } else { array }, is_nullable)
        });
        let batch = RecordBatch::try_from_iter_with_nullable(columns).unwrap();
        let file = written(&batch, step, &properties);
        assert_eq!(rows_of(reader(&file)), batch);
        check_chunks(&footer(&file), &footer(&written_by_library(&batch, &properties)));
        check_pages(&file, &batch);
    }
}

fn longs(values: impl IntoIterator<Item = i64>) -> ArrayRef {
    Arc::new(Int64Array::from_iter_values(values))
}

/// Returns numbers below `distinct` in no order.
fn drawn(rows: i64, distinct: u64) -> impl Iterator<Item = i64> {
    (0..rows).map(move |row| (xxhash_rust::xxh3::xxh3_64(&row.to_le_bytes()) % distinct) as i64)
}

fn snappy() -> WriterPropertiesBuilder {
    WriterProperties::builder().set_compression(Compression::SNAPPY)
}

/// Returns the encodings of the data pages of each column.
fn encodings(batch: &RecordBatch) -> Vec<Vec<Encoding>> {
    let file = written(batch, 8192, &snappy());
    assert_eq!(&rows_of(reader(&file)), batch);
    let footer = footer(&file);
    let chunks = footer.row_group(0).columns().iter();
    chunks.map(|chunk| chunk.page_encoding_stats_mask().unwrap().encodings().collect()).collect()
}

#[test]
fn a_dictionary_is_used_only_where_it_pays() {
    use Encoding::{PLAIN, RLE_DICTIONARY};
    let rows = 170_000;
    let texts = |distinct| -> ArrayRef {
        Arc::new(StringViewArray::from_iter_values(
            drawn(rows, distinct).map(|n| format!("customer number {n}")),
        ))
    };
    let cases = [
        (longs(drawn(rows, 1)), vec![RLE_DICTIONARY]),
        (longs(drawn(rows, 50_000)), vec![RLE_DICTIONARY]),
        (longs(drawn(rows, 500_000)), vec![PLAIN]),
        (longs((0..rows).map(|row| row / 4)), vec![PLAIN]),
        (longs((0..rows).map(|row| row / 100 - 800)), vec![RLE_DICTIONARY]),
        (longs(drawn(rows, 100).map(|n| i64::MAX.wrapping_add(n))), vec![RLE_DICTIONARY]),
        (cast(&longs(drawn(rows, 3000).map(|n| n - 1000)), &DataType::Int32).unwrap(), vec![RLE_DICTIONARY]),
        (longs((0..rows).map(|row| row.max(20_000))), vec![PLAIN, RLE_DICTIONARY]),
        (texts(5_000), vec![RLE_DICTIONARY]),
        (texts(500_000), vec![PLAIN]),
    ];
    let (columns, expected): (Vec<_>, Vec<_>) = cases.into_iter().unzip();
    assert_eq!(encodings(&batch_of(columns)), expected);

    let small = batch_of([longs(drawn(1000, 100)), longs(drawn(1000, 50_000))]);
    assert_eq!(encodings(&small), [[RLE_DICTIONARY], [PLAIN]]);
}

#[test]
fn indices_of_every_width_are_read_back() {
    // The dictionary doubles from page to page, up to its limit.
    let values = (0..20).flat_map(|bits| (0..1 << bits).chain([0; 100]));
    let batch = batch_of([Arc::new(Int32Array::from_iter_values(values)) as ArrayRef]);
    let file = written(&batch, 8192, &snappy().set_data_page_row_count_limit(101));
    assert_eq!(rows_of(reader(&file)), batch);
    assert!(footer(&file).row_group(0).column(0).dictionary_page_offset().is_some());
}

#[test]
fn the_index_says_whether_pages_are_in_order() {
    let batch = batch_of([longs(0..100), longs((0..100).rev()), longs((0..100).map(|row| row % 30))]);
    let footer = footer(&written(&batch, 7, &snappy().set_data_page_row_count_limit(10)));
    let orders = footer.column_index().unwrap()[0].iter().map(|index| index.get_boundary_order().unwrap());
    assert!(orders.eq([BoundaryOrder::ASCENDING, BoundaryOrder::DESCENDING, BoundaryOrder::UNORDERED]));
}

#[test]
fn nested_fields_and_bloom_filters_are_left_to_the_library() {
    let lists = ListArray::from_iter_primitive::<Int64Type, _, _>(
        (0..50).map(|n| Some(vec![Some(n); n as usize % 3])),
    );
    let pairs = StructArray::from(batch_of([longs(0..50), longs(50..100)]));
    let batch = batch_of([longs(0..50), Arc::new(pairs), longs(5..55), Arc::new(lists), longs(9..59)]);
    let properties =
        snappy().set_column_bloom_filter_enabled("c2".into(), true).set_max_row_group_row_count(Some(30));
    let file = written(&batch, 7, &properties);
    assert_eq!(rows_of(reader(&file)), batch);
    check_chunks(&footer(&file), &footer(&written_by_library(&batch, &properties)));
    assert!(reader(&file).get_row_group_column_bloom_filter(1, 3).unwrap().unwrap().check(&54_i64));
}

#[test]
fn pages_and_row_groups_end_near_their_sizes() {
    // Repeats of a long value are small only as long as there is a dictionary.
    let texts = drawn(4000, 1500).map(|n| format!("{n:0>1000}"));
    let batch = batch_of([Arc::new(StringViewArray::from_iter_values(texts)) as ArrayRef, longs(0..4000)]);
    let properties = WriterProperties::builder().set_dictionary_page_size_limit(50_000);
    let file = written(
        &batch,
        100,
        &properties.set_data_page_size_limit(10_000).set_max_row_group_bytes(Some(500_000)),
    );
    assert_eq!(rows_of(reader(&file)), batch);
    let footer = footer(&file);
    for group in &footer.row_groups()[..footer.num_row_groups() - 1] {
        assert!((480_000..510_000).contains(&group.compressed_size()), "{}", group.compressed_size());
    }
    let pages = footer.offset_index().unwrap().iter().flatten().flat_map(|index| index.page_locations());
    let largest = pages.map(|page| page.compressed_page_size).max().unwrap();
    assert!((10_000..11_100).contains(&largest), "{largest}");
}

#[test]
fn buffered_rows_are_accounted_and_a_flush_frees_them() {
    let batch = batch_of([longs(drawn(50_000, u64::MAX))]);
    let mut writer = FileWriter::new(batch.schema(), ArrowWriterOptions::new()).unwrap();
    writer.write(&batch).unwrap();
    let bytes = batch.column(0).as_primitive::<Int64Type>().values().inner().len();
    assert!((bytes..3 * bytes).contains(&writer.held_bytes()), "{}", writer.held_bytes());
    writer.flush().unwrap();
    assert!(writer.held_bytes() > bytes / 2);
    writer.take();
    assert_eq!(writer.held_bytes(), 0);
}

#[test]
fn a_file_without_rows_has_no_row_group() {
    let batch = RecordBatch::new_empty(Arc::new(Schema::new(vec![Field::new("n", DataType::Int64, true)])));
    assert_eq!(written(&batch, 1, &snappy()), written_by_library(&batch, &snappy()));
}
