//! The statistics of a column in a row group, a stripe or a file. Readers skip data by them.

use arrow::datatypes::{DataType, Decimal128Type, DecimalType as _, TimeUnit};

use super::super::{
    bounds::numbers::*,
    message::{put_bytes, put_double, put_integer},
};
use crate::{epoch_time::EpochTime, varint};

/// A longer minimum or maximum is replaced by a bound, as in Java's writer.
const STRING_BYTES_MAX: usize = 1024;
const NANOS_PER_MILLI: i64 = 1_000_000;

/// Each type uses some of the fields.
#[derive(Debug, Clone, Default)]
pub struct Statistics {
    /// The values that are not NULL.
    pub values: u64,
    pub has_null: bool,
    /// Of integers, dates, decimals, timestamps in their unit, and the sizes of lists and maps.
    bounds: Option<(i128, i128)>,
    /// Of those, of booleans, and of the lengths of strings and bytes.
    sum: i128,
    has_overflowed: bool,
    /// NaN is above all numbers, as in Java.
    float_bounds: Option<(f64, f64)>,
    float_sum: f64,
    /// Longer strings keep one character behind the limit.
    string_bounds: Option<(String, String)>,
}

impl Statistics {
    pub fn add_integers(&mut self, values: impl Iterator<Item = i64>) {
        let (min, max, sum) = values.fold((i64::MAX, i64::MIN, 0), |(min, max, sum), value| {
            (min.min(value), max.max(value), sum + i128::from(value))
        });
        self.add_bounds(min.into(), max.into());
        self.add_sum(sum);
    }

    pub fn add_decimals(&mut self, values: &[i128]) {
        let (mut min, mut max) = (i128::MAX, i128::MIN);
        for &value in values {
            (min, max) = (min.min(value), max.max(value));
            self.add_sum(value);
        }
        self.add_bounds(min, max);
    }

    #[inline]
    pub fn add_sum(&mut self, value: i128) {
        let (sum, has_overflowed) = self.sum.overflowing_add(value);
        self.sum = sum;
        self.has_overflowed |= has_overflowed;
    }

    /// There must be a value.
    pub fn add_floats(&mut self, values: impl Iterator<Item = f64> + Clone) {
        let (min, max, sum) =
            values.clone().fold((f64::INFINITY, f64::NEG_INFINITY, 0.0), |(min, max, sum), value| {
                (if value < min { value } else { min }, if value > max { value } else { max }, sum + value)
            });
        let has_nan = f64::is_nan(sum) && values.into_iter().any(f64::is_nan);
        self.add_float_bounds(if min > max { f64::NAN } else { min }, if has_nan { f64::NAN } else { max });
        self.float_sum += sum;
    }

    pub fn add_strings(&mut self, min: &str, max: &str) {
        let [min, max] = [min, max].map(|text| &text[..text.ceil_char_boundary(STRING_BYTES_MAX + 1)]);
        let (low, high) = self.string_bounds.get_or_insert_with(|| (min.to_owned(), max.to_owned()));
        if min < low.as_str() {
            min.clone_into(low);
        }
        if max > high.as_str() {
            max.clone_into(high);
        }
    }

    pub fn merge(&mut self, other: &Self) {
        self.values += other.values;
        self.has_null |= other.has_null;
        self.has_overflowed |= other.has_overflowed;
        self.float_sum += other.float_sum;
        self.add_sum(other.sum);
        other.bounds.iter().for_each(|(min, max)| self.add_bounds(*min, *max));
        other.float_bounds.iter().for_each(|(min, max)| self.add_float_bounds(*min, *max));
        other.string_bounds.iter().for_each(|(min, max)| self.add_strings(min, max));
    }

    fn add_bounds(&mut self, min: i128, max: i128) {
        self.bounds = Some(self.bounds.map_or((min, max), |(low, high)| (low.min(min), high.max(max))));
    }

    fn add_float_bounds(&mut self, min: f64, max: f64) {
        let (low, high) = self.float_bounds.unwrap_or((min, max));
        let high = if high.is_nan() || max.is_nan() { f64::NAN } else { high.max(max) };
        self.float_bounds = Some((low.min(min), high));
    }

    /// Returns the message `ColumnStatistics` for a column that is stored as `data_type`. The part for the
    /// type is there even without values, because Java's reader casts to its class.
    pub fn encode(&self, data_type: &DataType) -> Vec<u8> {
        let (mut message, mut part) = (Vec::new(), Vec::new());
        put_integer(&mut message, VALUES, self.values);
        put_integer(&mut message, HAS_NULL, self.has_null.into());
        if let Some(number) = self.encode_part(data_type, &mut part) {
            put_bytes(&mut message, number, &part);
        }
        message
    }

    /// Returns the part's field number.
    fn encode_part(&self, data_type: &DataType, part: &mut Vec<u8>) -> Option<u64> {
        let bounds = self.bounds.into_iter().flat_map(|(min, max)| [(MINIMUM, min), (MAXIMUM, max)]);
        let sum = (!self.has_overflowed).then_some((SUM, self.sum));
        Some(match data_type {
            DataType::Struct(_) => return None,
            DataType::Boolean => {
                let mut packed = Vec::new();
                varint::put(&mut packed, self.sum as u64);
                put_bytes(part, TOTAL, &packed);
                BOOLEANS
            }
            DataType::Float32 | DataType::Float64 => {
                let bounds =
                    self.float_bounds.into_iter().flat_map(|(min, max)| [(MINIMUM, min), (MAXIMUM, max)]);
                bounds
                    .chain([(SUM, self.float_sum)])
                    .for_each(|(number, value)| put_double(part, number, value));
                DOUBLES
            }
            DataType::Utf8View => {
                self.string_bounds.iter().for_each(|(min, max)| put_string_bounds(part, min, max));
                put_signed(part, SUM, self.sum);
                STRINGS
            }
            DataType::Binary => {
                put_signed(part, TOTAL, self.sum);
                BINARIES
            }
            DataType::Decimal128(_, scale) => {
                let digits = Decimal128Type::MAX_PRECISION;
                let sum = sum.filter(|(_, sum)| Decimal128Type::is_valid_decimal_precision(*sum, digits));
                for (number, value) in bounds.chain(sum) {
                    put_bytes(part, number, Decimal128Type::format_decimal(value, digits, *scale).as_bytes());
                }
                DECIMALS
            }
            DataType::Date32 => {
                bounds.for_each(|(number, value)| put_signed(part, number, value));
                DATES
            }
            DataType::Timestamp(unit, _) => {
                if let Some((min, max)) = self.bounds {
                    put_timestamp(part, [MINIMUM_UTC, MINIMUM_NANOS], min as i64, *unit);
                    put_timestamp(part, [MAXIMUM_UTC, MAXIMUM_NANOS], max as i64, *unit);
                }
                TIMESTAMPS
            }
            DataType::List(_) | DataType::Map(..) => {
                bounds.chain(sum).for_each(|(number, value)| put_integer(part, number, value as u64));
                COLLECTIONS
            }
            _ => {
                bounds.chain(sum).for_each(|(number, value)| put_signed(part, number, value));
                INTEGERS
            }
        })
    }
}

/// Leaves out a sum that does not fit.
fn put_signed(part: &mut Vec<u8>, number: u64, value: i128) {
    if let Ok(value) = i64::try_from(value) {
        put_integer(part, number, varint::zigzag(value));
    }
}

/// The second field has the nanoseconds within the millisecond, plus one.
fn put_timestamp(part: &mut Vec<u8>, [millis, nanos]: [u64; 2], ticks: i64, unit: TimeUnit) {
    let time = EpochTime::of(ticks, unit);
    put_signed(part, millis, i128::from(time.seconds) * 1000 + i128::from(time.nanos / NANOS_PER_MILLI));
    put_integer(part, nanos, (time.nanos % NANOS_PER_MILLI + 1) as u64);
}

fn put_string_bounds(part: &mut Vec<u8>, min: &str, max: &str) {
    let [low, high] = [min, max].map(|text| &text[..text.floor_char_boundary(STRING_BYTES_MAX)]);
    put_bytes(part, if low.len() == min.len() { MINIMUM } else { LOWER_BOUND }, low.as_bytes());
    if high.len() == max.len() {
        return put_bytes(part, MAXIMUM, max.as_bytes());
    }
    let raised = high
        .char_indices()
        .rev()
        .find_map(|(at, last)| Some(format!("{}{}", &high[..at], (last..=char::MAX).nth(1)?)));
    // Only a string of nothing but U+10FFFF, which is no character, has no short successor.
    put_bytes(part, UPPER_BOUND, raised.as_deref().unwrap_or(max).as_bytes());
}
