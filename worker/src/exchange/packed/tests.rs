//! Tests the round trip of every encoding, and damaged blocks.

use std::sync::Arc;

use arrow::{
    array::{
        Array as _, ArrayRef, Int64Array, ListBuilder, NullArray, RecordBatch, StringArray,
        StringViewBuilder, StructArray,
    },
    buffer::Buffer,
    compute::{cast, concat_batches},
    datatypes::{DataType, IntervalUnit, TimeUnit},
    error::ArrowError,
};
use proptest::prelude::*;

use super::format::PackedFormat;

/// Returns the numbers as a column of each kind. The strings have up to 88 bytes.
fn batch(numbers: &[Option<i64>]) -> RecordBatch {
    let text = |number: i64| "aé".chars().cycle().take(number.rem_euclid(60) as usize).collect::<String>();
    let strings = StringArray::from_iter(numbers.iter().map(|number| number.map(text)));
    let whole = Int64Array::from(numbers.to_vec());
    let small = cast(&whole, &DataType::Int32).unwrap();
    let mut lists = ListBuilder::new(StringViewBuilder::new());
    lists.extend(numbers.iter().map(|number| number.map(|number| [Some(text(number)), None])));
    let nulls: ArrayRef = Arc::new(NullArray::new(numbers.len()));
    let mut columns: Vec<ArrayRef> = vec![
        cast(&small, &DataType::Interval(IntervalUnit::YearMonth)).unwrap(),
        Arc::new(lists.finish()),
        Arc::new(StructArray::try_from(vec![("n", Arc::clone(&nulls))]).unwrap()),
        nulls,
        small,
    ];
    let word = DataType::Dictionary(Box::new(DataType::Int32), Box::new(DataType::Utf8));
    columns.extend(
        [DataType::Utf8, DataType::Utf8View, DataType::Binary, word].map(|to| cast(&strings, &to).unwrap()),
    );
    let types = [
        DataType::Boolean,
        DataType::Int8,
        DataType::UInt16,
        DataType::UInt64,
        DataType::Float64,
        DataType::Decimal128(38, 18),
        DataType::Timestamp(TimeUnit::Millisecond, None),
    ];
    columns.extend(types.map(|to| cast(&whole, &to).unwrap()));
    let named = columns.into_iter().enumerate().map(|(name, column)| (name.to_string(), column, true));
    RecordBatch::try_from_iter_with_nullable(named).unwrap()
}

fn decode(format: &PackedFormat, bytes: Vec<u8>) -> Result<RecordBatch, ArrowError> {
    format.decode(&format.split(&Buffer::from_vec(bytes))?)
}

proptest! {
    #[test]
    fn blocks_are_decoded_into_the_concatenation_of_their_rows(
        numbers in prop::collection::vec(prop::option::weighted(0.9, prop_oneof![-9i64..9, any::<i64>()]), 1..60),
        slices in prop::collection::vec(any::<(usize, usize)>(), 1..5),
    ) {
        let whole = batch(&numbers);
        let format = PackedFormat::new(whole.schema());
        let slice = |(start, length): &(usize, usize)| {
            let start = start % numbers.len();
            whole.slice(start, 1 + length % (numbers.len() - start))
        };
        let slices: Vec<_> = slices.iter().map(slice).collect();
        let found = decode(&format, slices.iter().flat_map(|slice| format.encode(slice, 0).unwrap()).collect()).unwrap();
        found.columns().iter().for_each(|column| column.to_data().validate_full().unwrap());
        prop_assert_eq!(found, concat_batches(&whole.schema(), &slices).unwrap());
    }
}

#[test]
fn a_slice_stores_no_strings_of_other_rows() {
    let numbers: Vec<_> = (0..10_000).map(Some).collect();
    let (many, few) = (batch(&numbers).slice(50, 3), batch(&numbers[50..53]));
    let bytes = |rows: &RecordBatch| PackedFormat::new(rows.schema()).encode(rows, 0).unwrap().len();
    assert!(bytes(&many) < 2 * bytes(&few), "{} and {}", bytes(&many), bytes(&few));
}

#[test]
fn rows_without_columns_are_counted() {
    let rows = batch(&[None; 3]).project(&[]).unwrap();
    let format = PackedFormat::new(rows.schema());
    assert_eq!(format.block_rows(1_000_000, 0), 1_000_000);
    assert_eq!(decode(&format, format.encode(&rows, 0).unwrap().repeat(2)).unwrap().num_rows(), 6);
}

#[test]
fn a_damaged_block_is_refused_or_gives_valid_arrays() {
    let rows = batch(&[Some(59), None, Some(-3), Some(58), Some(57), Some(2)]);
    let format = PackedFormat::new(rows.schema());
    let block = format.encode(&rows, 0).unwrap();
    assert_eq!(decode(&format, block.clone()).unwrap(), rows);
    for at in 1..block.len() {
        assert!(decode(&format, block[..at].to_vec()).is_err());
        let mut damaged = block.clone();
        damaged[at] ^= 0xc1;
        if let Ok(found) = decode(&format, damaged) {
            found.columns().iter().for_each(|column| column.to_data().validate_full().unwrap());
        }
    }
}

#[test]
fn another_type_of_the_same_width_is_refused() {
    let rows = batch(&[Some(1)]);
    let column = |data_type: DataType| {
        let index = rows.columns().iter().position(|column| column.data_type() == &data_type);
        rows.project(&[index.unwrap()]).unwrap()
    };
    let (integers, floats) = (column(DataType::UInt64), column(DataType::Float64));
    let block = PackedFormat::new(integers.schema()).encode(&integers, 0).unwrap();
    let format = PackedFormat::new(floats.schema());
    assert!(decode(&format, block).unwrap_err().to_string().contains("other types"));
    assert!(format.encode(&integers, 0).is_err());
}
