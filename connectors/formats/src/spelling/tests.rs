//! Compares what is written as CSV and JSON with the text of Arrow's own writers.

use std::{collections::BTreeMap, sync::Arc};

use arrow::{
    array::{ArrayRef, Decimal128Array, Int64Array, ListArray, RecordBatch, StringArray},
    buffer::OffsetBuffer,
    compute::cast,
    csv,
    datatypes::{DataType, Field, TimeUnit},
    json,
};
use chrono::{DateTime, TimeDelta};
use proptest::{collection::vec, option, prelude::*};
use thalweg_connector_core::options::TableOptions;

use super::{has_any, times};
use crate::{csv::CsvWriter, json::JsonWriter};

const UNITS: [(TimeUnit, i64); 4] = [
    (TimeUnit::Second, 1),
    (TimeUnit::Millisecond, 1_000),
    (TimeUnit::Microsecond, 1_000_000),
    (TimeUnit::Nanosecond, 1_000_000_000),
];

fn assert_same_as_arrow(column: &ArrayRef) {
    let column = column.slice(1, column.len() - 1);
    let columns = |second: ArrayRef| RecordBatch::try_from_iter([("a", Arc::clone(&column)), ("b", second)]);
    for delimiter in *b", :-.1" {
        assert_same_csv(&columns(Arc::clone(&column)).unwrap(), delimiter);
    }
    let item = Arc::new(Field::new_list_field(column.data_type().clone(), true));
    let offsets = OffsetBuffer::from_lengths(vec![1; column.len()]);
    let nested = columns(Arc::new(ListArray::new(item, offsets, Arc::clone(&column), None))).unwrap();
    for timestamp_format in ["%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%dT%H:%M:%S%.f", "%d.%m.%Y"] {
        assert_same_json(&nested, timestamp_format);
    }
}

fn assert_same_csv(batch: &RecordBatch, delimiter: u8) {
    let options = BTreeMap::from([("csv.field-delimiter".to_owned(), char::from(delimiter).to_string())]);
    let mut ours = Vec::new();
    let ours = CsvWriter::new(TableOptions(&options)).write(batch, &mut ours).map(|()| ours);
    let mut arrow = csv::WriterBuilder::new()
        .with_header(false)
        .with_delimiter(delimiter)
        .with_timestamp_format("%Y-%m-%d %H:%M:%S%.f".to_owned())
        .with_timestamp_tz_format("%Y-%m-%d %H:%M:%S%.fZ".to_owned())
        .build(Vec::new());
    let theirs = arrow.write(batch).map(|()| arrow.into_inner());
    assert_eq!(ours.ok().map(String::from_utf8), theirs.ok().map(String::from_utf8));
}

fn assert_same_json(batch: &RecordBatch, timestamp_format: &'static str) {
    let mut ours = Vec::new();
    let writer = JsonWriter { timestamp_format, ..JsonWriter::of(TableOptions(&BTreeMap::new()), "json") };
    let written = writer.write(batch, &mut ours);
    let mut arrow = json::WriterBuilder::new()
        .with_explicit_nulls(true)
        .with_timestamp_format(timestamp_format.to_owned())
        .with_timestamp_tz_format(format!("{timestamp_format}Z"))
        .build::<_, json::writer::LineDelimited>(Vec::new());
    arrow.write(batch).unwrap();
    let theirs = String::from_utf8(arrow.into_inner()).unwrap();
    match written {
        Ok(()) => assert_eq!(String::from_utf8(ours).unwrap(), theirs),
        // Arrow writes its error message as the value.
        Err(error) => assert!(theirs.contains("ERROR: "), "{error}: {theirs}"),
    }
}

/// Gives integers another type. Those that do not fit become NULL.
fn typed(values: impl IntoIterator<Item = Option<i64>>, to: &DataType) -> ArrayRef {
    let values: ArrayRef = Arc::new(Int64Array::from_iter(values));
    let via = if to.primitive_width() == Some(4) { DataType::Int32 } else { DataType::Int64 };
    cast(&cast(&values, &via).unwrap(), to).unwrap()
}

fn time_type(unit: TimeUnit) -> DataType {
    if unit <= TimeUnit::Millisecond { DataType::Time32(unit) } else { DataType::Time64(unit) }
}

/// Numbers of any length, often round or next to a power of ten.
fn number() -> impl Strategy<Value = i128> {
    prop_oneof![
        (any::<i128>(), 0..128_u32).prop_map(|(number, shift)| number >> shift),
        (-999..999_i128, 0..36_u32, -1..=1_i128)
            .prop_map(|(lead, zeros, off)| lead * 10_i128.pow(zeros) + off),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn integers_and_times_are_spelled_as_by_arrow(values in vec(option::weighted(0.9, number()), 2..8)) {
        use DataType::{Date32, Int8, Int16, Int32, Int64};
        let mut types = vec![Int8, Int16, Int32, Int64, Date32];
        for (unit, _) in UNITS {
            types.push(time_type(unit));
            types.extend([None, Some("UTC".into())].map(|zone| DataType::Timestamp(unit, zone)));
        }
        for to in types {
            assert_same_as_arrow(&typed(values.iter().map(|value| value.map(|value| value as i64)), &to));
        }
    }

    #[test]
    fn decimals_are_spelled_as_by_arrow(
        values in vec(option::weighted(0.9, number()), 2..60),
        (precision, scale) in (1..=38_i8).prop_flat_map(|precision| (Just(precision), -1..=precision)),
    ) {
        let decimals = Decimal128Array::from(values).with_precision_and_scale(precision as u8, scale);
        assert_same_as_arrow(&(Arc::new(decimals.unwrap()) as ArrayRef));
    }

    #[test]
    fn strings_are_spelled_as_by_arrow(
        values in vec(option::of(r#"[a-zé]{0,20}[,"\\\r\n\x00-\x1f\x7f ]{0,2}[a-z€]{0,20}"#), 2..20),
    ) {
        let strings: ArrayRef = Arc::new(StringArray::from(values));
        assert_same_as_arrow(&strings);
        assert_same_as_arrow(&cast(&strings, &DataType::Utf8View).unwrap());
    }
}

#[test]
fn the_ends_of_each_range_are_spelled_as_by_arrow() {
    let around =
        |ends: &[i64]| ends.iter().flat_map(|end| [end - 1, *end, end + 1].map(Some)).collect::<Vec<_>>();
    let powers: Vec<i64> = (0..19).flat_map(|zeros| [10_i64.pow(zeros), -(10_i64.pow(zeros))]).collect();
    assert_same_as_arrow(&typed(around(&powers), &DataType::Int64));
    assert_same_as_arrow(&typed([0, i64::MIN, i64::MAX].map(Some), &DataType::Int64));
    // 1970, the years 0 and 10000, and the leap day of 2000.
    let days = [0, -719_528, 2_932_897, 11_016];
    assert_same_as_arrow(&typed(around(&days), &DataType::Date32));
    for (unit, per_second) in UNITS {
        let day = 86_400 * per_second;
        let midnights: Vec<i64> = days.iter().filter_map(|days| days.checked_mul(day)).collect();
        for zone in [None, Some("UTC".into()), Some("+05:30".into())] {
            assert_same_as_arrow(&typed(around(&midnights), &DataType::Timestamp(unit, zone)));
        }
        let within = [0, 0, 1, per_second / 1_000, per_second / 1_000_000, day - 1];
        assert_same_as_arrow(&typed(within.map(Some), &time_type(unit)));
        assert_same_as_arrow(&typed([0, -1, day].map(Some), &time_type(unit)));
    }
}

#[test]
fn every_day_of_a_calendar_cycle_is_spelled_as_by_chrono() {
    for days in -100_000..50_000 {
        let mut text = Vec::new();
        assert!(times::date(days, &mut text));
        assert_eq!(text, (DateTime::UNIX_EPOCH.date_naive() + TimeDelta::days(days)).to_string().as_bytes());
    }
}

#[test]
fn a_special_byte_is_found_at_every_position() {
    for length in 0..50 {
        assert!(!has_any(&vec![b'a'; length], |byte| byte != b'a'));
        for position in 0..length {
            let mut text = vec![b'a'; length];
            text[position] = b',';
            assert!(has_any(&text, |byte| byte == b','), "{position} of {length}");
        }
    }
}
