//! The columns whose text is digits and punctuation: integers, decimals, dates and times.

use arrow::{
    array::{Array, ArrowPrimitiveType, AsArray as _},
    datatypes::{
        DataType, Date32Type, Decimal128Type, Int8Type, Int16Type, Int32Type, Int64Type,
        Time32MillisecondType, Time32SecondType, Time64MicrosecondType, Time64NanosecondType, TimeUnit,
        TimestampMicrosecondType, TimestampMillisecondType, TimestampNanosecondType, TimestampSecondType,
    },
};

use super::{
    digits::{self, Decimal},
    times,
};
use crate::epoch_time::EpochTime;

/// The values of a column, with what is needed to spell them.
pub enum Numbers<'a> {
    Int8(&'a [i8]),
    Int16(&'a [i16]),
    Int32(&'a [i32]),
    Int64(&'a [i64]),
    Decimal(&'a [i128], Decimal),
    Date(&'a [i32]),
    Time32(&'a [i32], TimeUnit),
    Time64(&'a [i64], TimeUnit),
    Timestamp { ticks: &'a [i64], unit: TimeUnit, separator: u8, is_utc: bool },
}

impl<'a> Numbers<'a> {
    /// Every byte that the text of a value may have.
    pub const ALPHABET: &'static [u8] = b"0123456789-.: TZ";

    /// Returns `None` for a column of another type. `separator` stands between the date and the time of a
    /// timestamp; without one, timestamps count as another type.
    pub fn of(array: &'a dyn Array, separator: Option<u8>) -> Option<Self> {
        use TimeUnit::{Microsecond, Millisecond, Nanosecond, Second};

        Some(match *array.data_type() {
            DataType::Int8 => Self::Int8(values::<Int8Type>(array)),
            DataType::Int16 => Self::Int16(values::<Int16Type>(array)),
            DataType::Int32 => Self::Int32(values::<Int32Type>(array)),
            DataType::Int64 => Self::Int64(values::<Int64Type>(array)),
            DataType::Decimal128(precision, scale) => {
                Self::Decimal(values::<Decimal128Type>(array), Decimal::new(precision, scale)?)
            }
            DataType::Date32 => Self::Date(values::<Date32Type>(array)),
            DataType::Time32(unit @ Second) => Self::Time32(values::<Time32SecondType>(array), unit),
            DataType::Time32(unit @ Millisecond) => {
                Self::Time32(values::<Time32MillisecondType>(array), unit)
            }
            DataType::Time64(unit @ Microsecond) => {
                Self::Time64(values::<Time64MicrosecondType>(array), unit)
            }
            DataType::Time64(unit @ Nanosecond) => Self::Time64(values::<Time64NanosecondType>(array), unit),
            DataType::Timestamp(unit, ref zone) if matches!(zone.as_deref(), None | Some("UTC")) => {
                let ticks = match unit {
                    Second => values::<TimestampSecondType>(array),
                    Millisecond => values::<TimestampMillisecondType>(array),
                    Microsecond => values::<TimestampMicrosecondType>(array),
                    Nanosecond => values::<TimestampNanosecondType>(array),
                };
                Self::Timestamp { ticks, unit, separator: separator?, is_utc: zone.is_some() }
            }
            _ => return None,
        })
    }

    /// Appends the value of a row. Returns `false`, and appends nothing, for a value that is left to Arrow.
    #[inline(always)]
    pub fn write(&self, row: usize, out: &mut Vec<u8>) -> bool {
        let integer = match *self {
            Self::Int8(values) => values[row].into(),
            Self::Int16(values) => values[row].into(),
            Self::Int32(values) => values[row].into(),
            Self::Int64(values) => values[row],
            Self::Decimal(values, ref decimal) => return decimal.write(values[row], out),
            Self::Date(days) => return times::date(days[row].into(), out),
            Self::Time32(ticks, unit) => return times::time(EpochTime::of(ticks[row].into(), unit), out),
            Self::Time64(ticks, unit) => return times::time(EpochTime::of(ticks[row], unit), out),
            Self::Timestamp { ticks, unit, separator, is_utc } => {
                let is_written = times::timestamp(EpochTime::of(ticks[row], unit), separator, out);
                if is_written && is_utc {
                    out.push(b'Z');
                }
                return is_written;
            }
        };
        digits::integer(integer, out);
        true
    }
}

fn values<T: ArrowPrimitiveType>(array: &dyn Array) -> &[T::Native] {
    array.as_primitive::<T>().values()
}
