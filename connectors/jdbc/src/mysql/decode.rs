//! Appends the values of rows in the binary protocol to Arrow builders.

use std::{fmt::Display, sync::Arc};

use arrow::{
    array::{ArrayRef, BinaryBuilder, BooleanBuilder, PrimitiveBuilder, StringBuilder, StringViewBuilder},
    datatypes::{
        ArrowPrimitiveType, DataType, Date32Type, Decimal128Type, Float32Type, Float64Type, Int8Type,
        Int16Type, Int32Type, Int64Type, Time32MillisecondType, Time64MicrosecondType, Time64NanosecondType,
        TimeUnit, TimestampMicrosecondType, TimestampMillisecondType, TimestampNanosecondType,
    },
};
use chrono::{Datelike as _, NaiveDate};
use mysql_async::Value;

use super::{
    types::{DAY_US, EPOCH_DAYS, from_micros},
    url::ZeroDates,
};
use crate::schema::{Mapped, sql_name};

/// Why a value cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unreadable {
    Null,
    OutOfRange,
    ZeroDate,
    InvalidDate,
    NoTimeOfDay,
    NotUtf8,
    NoBoolean,
    OtherType,
}

impl Unreadable {
    /// Says what is wrong with a value, and what to do.
    pub fn explain(self, value: &Value, declared: &DataType) -> String {
        let (value, declared) = (shown(value), sql_name(declared));
        match self {
            Self::Null => "it is NULL in the database and declared NOT NULL".to_owned(),
            Self::OutOfRange => format!("{value} does not fit {declared}; declare a wider type, or STRING"),
            Self::ZeroDate => {
                "it is the zero date 0000-00-00; add `zeroDateTimeBehavior=CONVERT_TO_NULL` to \
                               `url` to read it as NULL"
                    .to_owned()
            }
            Self::InvalidDate => format!("{value} is no valid date; declare the column STRING"),
            Self::NoTimeOfDay => format!("{value} is no time of day; declare the column STRING"),
            Self::NoBoolean => {
                format!(
                    "{value} is neither 0 nor 1; add `tinyInt1isBit=false` to `url`, or declare the column TINYINT. \
                     For `mysql-cdc`, set `jdbc.properties.tinyInt1isBit` to `false`"
                )
            }
            Self::NotUtf8 => "it is not UTF-8; declare the column BYTES".to_owned(),
            Self::OtherType => format!("{value} is no {declared}; the table was altered while it was read"),
        }
    }
}

/// Formats a value for an error, cut to a length that suits one.
pub fn shown(value: &Value) -> impl Display + use<> {
    value.as_sql(true).chars().take(80).collect::<String>()
}

/// Builds one column of a batch.
pub trait Decoder: Send {
    /// Appends a value, and returns whether it was read as other than NULL.
    fn push(&mut self, value: &Value) -> Result<bool, Unreadable>;

    fn finish(&mut self) -> ArrayRef;
}

/// Returns the decoder for values of `types::selected`, or `None` if the type is not supported.
pub fn decoder(
    mapped: &Mapped,
    is_inferred: bool,
    zero_dates: ZeroDates,
    rows: usize,
) -> Option<Box<dyn Decoder>> {
    use TimeUnit::{Microsecond, Millisecond, Nanosecond};
    let declared = mapped.field.data_type();
    let new = New { declared, rows };
    Some(match *declared {
        DataType::Boolean if is_inferred => Box::new(ZeroOrOne(BooleanBuilder::with_capacity(rows))),
        DataType::Boolean => Box::new(BooleanBuilder::with_capacity(rows)),
        DataType::Utf8View => Box::new(StringViewBuilder::with_capacity(rows)),
        DataType::Utf8 => Box::new(StringBuilder::with_capacity(rows, 0)),
        DataType::Binary => Box::new(BinaryBuilder::with_capacity(rows, 0)),
        DataType::Int8 => new.primitive::<Int8Type>(|value| integer(value).map(Some)),
        DataType::Int16 => new.primitive::<Int16Type>(|value| integer(value).map(Some)),
        DataType::Int32 => new.primitive::<Int32Type>(|value| integer(value).map(Some)),
        DataType::Int64 => new.primitive::<Int64Type>(|value| integer(value).map(Some)),
        DataType::Float32 => new.primitive::<Float32Type>(|value| match *value {
            Value::Float(value) => Ok(Some(value)),
            _ => Err(Unreadable::OtherType),
        }),
        DataType::Float64 => new.primitive::<Float64Type>(|value| match *value {
            Value::Float(value) => Ok(Some(value.into())),
            Value::Double(value) => Ok(Some(value)),
            _ => Err(Unreadable::OtherType),
        }),
        DataType::Decimal128(precision, scale) => {
            let decimal = Decimal::new(precision, scale.unsigned_abs());
            new.primitive::<Decimal128Type>(move |value| decimal.read(value).map(Some))
        }
        DataType::Date32 => new.primitive::<Date32Type>(move |value| {
            Ok(date_time(value, zero_dates)?.map(|micros| micros.div_euclid(DAY_US) as i32))
        }),
        DataType::Time32(Millisecond) => {
            new.primitive::<Time32MillisecondType>(|value| Ok(Some((time(value)? / 1_000) as i32)))
        }
        DataType::Time64(Microsecond) => {
            new.primitive::<Time64MicrosecondType>(|value| time(value).map(Some))
        }
        DataType::Time64(Nanosecond) => {
            new.primitive::<Time64NanosecondType>(|value| Ok(Some(time(value)? * 1_000)))
        }
        DataType::Timestamp(unit, ref zone) => {
            let is_instant = zone.is_some();
            let read = move |value: &Value| {
                let micros =
                    if is_instant { instant(value, zero_dates) } else { date_time(value, zero_dates) };
                micros?.map(|micros| from_micros(micros, unit).ok_or(Unreadable::OutOfRange)).transpose()
            };
            match unit {
                Millisecond => new.primitive::<TimestampMillisecondType>(read),
                Microsecond => new.primitive::<TimestampMicrosecondType>(read),
                Nanosecond => new.primitive::<TimestampNanosecondType>(read),
                TimeUnit::Second => return None,
            }
        }
        _ => return None,
    })
}

struct New<'a> {
    declared: &'a DataType,
    rows: usize,
}

impl New<'_> {
    fn primitive<T: ArrowPrimitiveType>(
        &self,
        read: impl Fn(&Value) -> Result<Option<T::Native>, Unreadable> + Send + 'static,
    ) -> Box<dyn Decoder> {
        let builder = PrimitiveBuilder::<T>::with_capacity(self.rows).with_data_type(self.declared.clone());
        Box::new(Primitive { builder, read })
    }
}

struct Primitive<T: ArrowPrimitiveType, F> {
    builder: PrimitiveBuilder<T>,
    read: F,
}

impl<T, F> Decoder for Primitive<T, F>
where
    T: ArrowPrimitiveType,
    F: Fn(&Value) -> Result<Option<T::Native>, Unreadable> + Send,
{
    fn push(&mut self, value: &Value) -> Result<bool, Unreadable> {
        let value = if matches!(value, Value::NULL) { None } else { (self.read)(value)? };
        self.builder.append_option(value);
        Ok(value.is_some())
    }

    fn finish(&mut self) -> ArrayRef {
        Arc::new(self.builder.finish())
    }
}

macro_rules! decode_into {
    ($($builder:ty: $read:expr),*) => {$(
        impl Decoder for $builder {
            fn push(&mut self, value: &Value) -> Result<bool, Unreadable> {
                let value = if matches!(value, Value::NULL) { None } else { Some($read(value)?) };
                self.append_option(value);
                Ok(value.is_some())
            }

            fn finish(&mut self) -> ArrayRef {
                Arc::new(<$builder>::finish(self))
            }
        }
    )*};
}

decode_into!(BooleanBuilder: boolean, StringViewBuilder: text, StringBuilder: text, BinaryBuilder: bytes);

/// Reads a `tinyint(1)`, which can hold any number from -128 to 127.
struct ZeroOrOne(BooleanBuilder);

impl Decoder for ZeroOrOne {
    fn push(&mut self, value: &Value) -> Result<bool, Unreadable> {
        match value {
            Value::Int(..0 | 2..) => Err(Unreadable::NoBoolean),
            _ => self.0.push(value),
        }
    }

    fn finish(&mut self) -> ArrayRef {
        Arc::new(self.0.finish())
    }
}

fn boolean(value: &Value) -> Result<bool, Unreadable> {
    integer::<i128>(value).map(|number| number != 0)
}

fn integer<T: TryFrom<i64> + TryFrom<u64>>(value: &Value) -> Result<T, Unreadable> {
    match *value {
        Value::Int(number) => T::try_from(number).map_err(|_| Unreadable::OutOfRange),
        Value::UInt(number) => T::try_from(number).map_err(|_| Unreadable::OutOfRange),
        _ => Err(Unreadable::OtherType),
    }
}

fn bytes(value: &Value) -> Result<&[u8], Unreadable> {
    match value {
        Value::Bytes(bytes) => Ok(bytes),
        _ => Err(Unreadable::OtherType),
    }
}

fn text(value: &Value) -> Result<&str, Unreadable> {
    simdutf8::basic::from_utf8(bytes(value)?).map_err(|_| Unreadable::NotUtf8)
}

/// A declared `DECIMAL`.
#[derive(Clone, Copy)]
struct Decimal {
    whole_digits: usize,
    scale: usize,
    /// The unscaled value of 1.
    one: u128,
    /// The least unscaled value that is too large.
    limit: u128,
}

impl Decimal {
    fn new(precision: u8, scale: u8) -> Self {
        let (one, limit) = (10u128.pow(scale.into()), 10u128.pow(precision.into()));
        Self { whole_digits: precision.saturating_sub(scale).into(), scale: scale.into(), one, limit }
    }

    fn read(self, value: &Value) -> Result<i128, Unreadable> {
        let (is_negative, unscaled) = match value {
            Value::Bytes(text) => match text.split_first() {
                Some((b'-', digits)) => (true, self.parse(digits)?),
                _ => (false, self.parse(text)?),
            },
            _ => integer(value)
                .map(|number: i128| (number < 0, number.unsigned_abs().saturating_mul(self.one)))?,
        };
        if unscaled >= self.limit {
            return Err(Unreadable::OutOfRange);
        }
        Ok(if is_negative { -(unscaled as i128) } else { unscaled as i128 })
    }

    /// Rounds half up, as `CAST` does.
    fn parse(self, text: &[u8]) -> Result<u128, Unreadable> {
        let text = &text[text.iter().take_while(|digit| **digit == b'0').count()..];
        let (whole, rest) = text.split_at(text.iter().position(|byte| *byte == b'.').unwrap_or(text.len()));
        if whole.len() > self.whole_digits {
            return Err(Unreadable::OutOfRange);
        }
        let fraction = |position: usize| rest.get(position + 1).copied().unwrap_or(b'0');
        let mut unscaled = 0;
        for digit in whole.iter().copied().chain((0..self.scale).map(fraction)) {
            if !digit.is_ascii_digit() {
                return Err(Unreadable::OtherType);
            }
            unscaled = unscaled * 10 + u128::from(digit - b'0');
        }
        Ok(unscaled + u128::from(fraction(self.scale) >= b'5'))
    }
}

/// Returns the microseconds since 1970 of a `DATE`, a `DATETIME`, or a `TIMESTAMP` on the session's clock.
fn date_time(value: &Value, zero_dates: ZeroDates) -> Result<Option<i64>, Unreadable> {
    match *value {
        Value::Date(0, 0, 0, 0, 0, 0, 0) => zero_date(zero_dates),
        Value::Date(year, month, day, hour, minute, second, micros) => {
            let date = NaiveDate::from_ymd_opt(year.into(), month.into(), day.into());
            let days = date.ok_or(Unreadable::InvalidDate)?.num_days_from_ce() - EPOCH_DAYS;
            Ok(Some(i64::from(days) * DAY_US + clock(hour, minute, second, micros)))
        }
        _ => Err(Unreadable::OtherType),
    }
}

fn instant(value: &Value, zero_dates: ZeroDates) -> Result<Option<i64>, Unreadable> {
    match integer(value)? {
        0 => zero_date(zero_dates),
        micros => Ok(Some(micros)),
    }
}

fn zero_date(zero_dates: ZeroDates) -> Result<Option<i64>, Unreadable> {
    match zero_dates {
        ZeroDates::Fail => Err(Unreadable::ZeroDate),
        ZeroDates::Null | ZeroDates::NullByDefault => Ok(None),
        ZeroDates::Round => Ok(Some(i64::from(1 - EPOCH_DAYS) * DAY_US)),
    }
}

fn time(value: &Value) -> Result<i64, Unreadable> {
    match *value {
        Value::Time(false, 0, hour @ 0..24, minute, second, micros) => {
            Ok(clock(hour, minute, second, micros))
        }
        Value::Time(..) => Err(Unreadable::NoTimeOfDay),
        _ => Err(Unreadable::OtherType),
    }
}

fn clock(hour: u8, minute: u8, second: u8, micros: u32) -> i64 {
    ((i64::from(hour) * 60 + i64::from(minute)) * 60 + i64::from(second)) * 1_000_000 + i64::from(micros)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decimal_is_rounded_to_its_scale_and_must_fit_its_precision() {
        let read = |value: Value| Decimal::new(5, 2).read(&value);
        assert_eq!(read("-0012.345".into()), Ok(-1235));
        assert_eq!(read("0.5".into()), Ok(50));
        assert_eq!(read(Value::Int(-999)), Ok(-99_900));
        for too_large in ["999.995".into(), "9".repeat(65).into(), Value::UInt(u64::MAX)] {
            assert_eq!(read(too_large), Err(Unreadable::OutOfRange));
        }
        assert_eq!(read("abc".into()), Err(Unreadable::OtherType));
    }
}
