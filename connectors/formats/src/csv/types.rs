//! Finds the type of a CSV field, and the type that holds several fields.

use arrow::{
    compute::kernels::cast_utils::string_to_datetime,
    datatypes::{DataType, TimeUnit},
};
use chrono::Utc;

use super::notation::Notation;

/// Like [`type_of`], for a field in a table's notation.
pub(super) fn type_in(notation: &Notation, text: &str) -> DataType {
    if let Some(converted) = notation.convert(text) {
        return type_of(&converted);
    }
    match type_of(text) {
        DataType::Float64 if notation.has_local_numbers() => DataType::Utf8,
        other => other,
    }
}

/// Returns the narrowest type that holds a field.
pub(super) fn type_of(text: &str) -> DataType {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    match unsigned.as_bytes() {
        _ if text.is_empty() => DataType::Null,
        [_, _, _, _, b'-', _, _, b'-', ..] if string_to_datetime(&Utc, text).is_ok() => temporal_type(text),
        // Postal codes and long identifiers would lose digits as numbers.
        [b'0', b'0'..=b'9', ..] => DataType::Utf8,
        digits if digits.iter().all(u8::is_ascii_digit) => {
            text.parse::<i64>().map_or(DataType::Utf8, |_| DataType::Int64)
        }
        [b'0'..=b'9' | b'.', ..] | b"NaN" | b"nan" | b"inf" | b"Infinity" if text.parse::<f64>().is_ok() => {
            DataType::Float64
        }
        _ if text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false") => DataType::Boolean,
        _ => DataType::Utf8,
    }
}

fn temporal_type(text: &str) -> DataType {
    let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
    match fraction.bytes().take_while(u8::is_ascii_digit).count() {
        0 if text.len() == "2024-01-02".len() => DataType::Date32,
        0 => DataType::Timestamp(TimeUnit::Second, None),
        1..=3 => DataType::Timestamp(TimeUnit::Millisecond, None),
        4..=6 => DataType::Timestamp(TimeUnit::Microsecond, None),
        _ => DataType::Timestamp(TimeUnit::Nanosecond, None),
    }
}

/// Makes `known` hold values of the type `found` too.
pub(super) fn widen(known: &mut DataType, found: DataType) {
    use DataType::{Date32, Float64, Int64, Null, Timestamp, Utf8};
    match (&*known, &found) {
        _ if *known == found => {}
        (_, Null) | (Float64, Int64) | (Timestamp(..), Date32) => {}
        (Null, _) | (Int64, Float64) | (Date32, Timestamp(..)) => *known = found,
        (Timestamp(one, _), Timestamp(other, _)) => *known = Timestamp(*one.max(other), None),
        _ => *known = Utf8,
    }
}
