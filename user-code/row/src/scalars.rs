//! Numbers, strings and times as rows.

use std::{fmt, sync::Arc};

use anyhow::{Context as _, Result};
use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, BinaryArray, BooleanArray, PrimitiveArray},
    datatypes::{
        ArrowPrimitiveType, DataType, Date32Type, Decimal128Type, DecimalType as _, Float32Type, Float64Type,
        Int8Type, Int16Type, Int32Type, Int64Type, TimeUnit, TimestampMicrosecondType,
        TimestampMillisecondType,
    },
};
use bytes::Bytes;
use chrono::{DateTime, NaiveDate, NaiveDateTime, Utc};

use crate::{
    derived::{converted, nulls_of, text_reader, write_text},
    row::{BadValue, Reader, Rereader, Row},
    time::Timestamp,
};

/// SQL's `DECIMAL(P, S)`, as its digits without the point. `Decimal::<10, 2>(1999)` is 19.99.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Decimal<const P: u8, const S: u8>(pub i128);

impl<const P: u8, const S: u8> fmt::Display for Decimal<P, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Decimal128Type::format_decimal(self.0, 38, S as i8))
    }
}

fn write_primitive<T: Row, A: ArrowPrimitiveType>(
    values: &[Option<&T>],
    to_native: impl Fn(&T) -> Option<A::Native>,
) -> Result<ArrayRef> {
    let mut natives = Vec::with_capacity(values.len());
    for value in values {
        let native = value.map_or(Some(A::Native::default()), &to_native);
        natives.push(native.with_context(|| format!("a value is out of the range of {}", T::type_name()))?);
    }
    Ok(Arc::new(PrimitiveArray::<A>::new(natives.into(), nulls_of(values)).with_data_type(T::data_type())))
}

fn primitive_reader<T: Row, A: ArrowPrimitiveType>(
    array: ArrayRef,
    from_native: impl Fn(A::Native) -> Option<T> + 'static,
) -> Result<impl Reader<T>> {
    let array = converted(array, &T::data_type())?.as_primitive::<A>().clone();
    Ok(move |at| match array.is_valid(at) {
        true => from_native(array.value(at)).ok_or(BadValue::OUT_OF_RANGE),
        false => Err(BadValue::NULL),
    })
}

/// The items of `Row` for a type that is one native value of the Arrow type `$arrow`.
macro_rules! primitive {
    ($arrow:ty, $data_type:expr, $name:expr, $to_native:expr, $from_native:expr) => {
        const HAS_HEAP: bool = false;

        fn data_type() -> DataType {
            $data_type
        }

        fn write(values: &[Option<&Self>]) -> Result<ArrayRef> {
            write_primitive::<Self, $arrow>(values, $to_native)
        }

        fn reader(array: ArrayRef) -> Result<impl Reader<Self>> {
            primitive_reader::<Self, $arrow>(array, $from_native)
        }

        fn type_name() -> String {
            $name.to_string()
        }
    };
}

macro_rules! numbers {
    ($($rust:ty: $arrow:ty, $name:literal;)*) => {$(
        #[allow(clippy::useless_conversion, clippy::unnecessary_fallible_conversions, reason = "only some can fail")]
        impl Row for $rust {
            primitive!($arrow, <$arrow>::DATA_TYPE, $name, |value| (*value).try_into().ok(), |value| value.try_into().ok());
        }
    )*};
}

numbers! {
    i8: Int8Type, "TINYINT";
    i16: Int16Type, "SMALLINT";
    i32: Int32Type, "INT";
    i64: Int64Type, "BIGINT";
    u8: Int16Type, "SMALLINT";
    u16: Int32Type, "INT";
    u32: Int64Type, "BIGINT";
    u64: Int64Type, "BIGINT";
    usize: Int64Type, "BIGINT";
    f32: Float32Type, "FLOAT";
    f64: Float64Type, "DOUBLE";
}

/// The state of a function that has none, and the key of all rows.
impl Row for () {
    primitive!(Int8Type, DataType::Int8, "UNIT", |()| Some(0), |_| Some(()));
}

impl<const P: u8, const S: u8> Row for Decimal<P, S> {
    primitive!(
        Decimal128Type,
        {
            const {
                assert!(
                    0 < P && P <= 38 && S <= P,
                    "a decimal has 1 to 38 digits, and no more after the point"
                )
            };
            DataType::Decimal128(P, S as i8)
        },
        format!("DECIMAL({P}, {S})"),
        |value| Decimal128Type::is_valid_decimal_precision(value.0, P).then_some(value.0),
        |value| Some(Self(value))
    );
}

impl Row for NaiveDate {
    primitive!(
        Date32Type,
        DataType::Date32,
        "DATE",
        |date| Some(date.to_epoch_days()),
        NaiveDate::from_epoch_days
    );
}

impl Row for Timestamp {
    const IS_TIME: bool = true;
    primitive!(
        TimestampMillisecondType,
        DataType::Timestamp(TimeUnit::Millisecond, None),
        "TIMESTAMP(3)",
        |time| Some(time.as_millis()),
        |ms| Some(Timestamp::from_millis(ms))
    );
}

impl Row for NaiveDateTime {
    const IS_TIME: bool = true;
    primitive!(
        TimestampMicrosecondType,
        DataType::Timestamp(TimeUnit::Microsecond, None),
        "TIMESTAMP(6)",
        |time| Some(time.and_utc().timestamp_micros()),
        |micros| DateTime::from_timestamp_micros(micros).map(|time| time.naive_utc())
    );
}

impl Row for DateTime<Utc> {
    const IS_TIME: bool = true;
    primitive!(
        TimestampMicrosecondType,
        DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
        "TIMESTAMP_LTZ(6)",
        |time| Some(time.timestamp_micros()),
        DateTime::from_timestamp_micros
    );
}

impl Row for bool {
    const HAS_HEAP: bool = false;

    fn data_type() -> DataType {
        DataType::Boolean
    }

    fn write(values: &[Option<&Self>]) -> Result<ArrayRef> {
        Ok(Arc::new(values.iter().map(|value| value.copied()).collect::<BooleanArray>()))
    }

    fn reader(array: ArrayRef) -> Result<impl Reader<Self>> {
        let array = converted(array, &DataType::Boolean)?.as_boolean().clone();
        Ok(move |at| array.is_valid(at).then(|| array.value(at)).ok_or(BadValue::NULL))
    }

    fn type_name() -> String {
        "BOOLEAN".to_owned()
    }
}

impl Row for String {
    const HAS_HEAP: bool = true;

    fn data_type() -> DataType {
        DataType::Utf8View
    }

    fn write(values: &[Option<&Self>]) -> Result<ArrayRef> {
        write_text(values, String::as_str)
    }

    fn reader(array: ArrayRef) -> Result<impl Reader<Self>> {
        text_reader(array, |text| Some(text.to_owned()))
    }

    fn rereader(array: ArrayRef) -> Result<impl Rereader<Self>> {
        let array = converted(array, &DataType::Utf8View)?.as_string_view().clone();
        Ok(move |at, text: &mut Self| {
            text.clear();
            array.is_valid(at).then(|| text.push_str(array.value(at))).ok_or(BadValue::NULL)
        })
    }

    fn heap_bytes(&self) -> usize {
        allocation_bytes(self.capacity())
    }

    fn type_name() -> String {
        "STRING".to_owned()
    }
}

impl Row for Bytes {
    const HAS_HEAP: bool = true;

    fn data_type() -> DataType {
        DataType::Binary
    }

    fn write(values: &[Option<&Self>]) -> Result<ArrayRef> {
        Ok(Arc::new(values.iter().copied().collect::<BinaryArray>()))
    }

    fn reader(array: ArrayRef) -> Result<impl Reader<Self>> {
        let array = converted(array, &DataType::Binary)?.as_binary::<i32>().clone();
        Ok(move |at| {
            array.is_valid(at).then(|| Bytes::copy_from_slice(array.value(at))).ok_or(BadValue::NULL)
        })
    }

    fn heap_bytes(&self) -> usize {
        allocation_bytes(self.len())
    }

    fn type_name() -> String {
        "BYTES".to_owned()
    }
}

/// Returns what the allocator uses for `bytes`, at most.
pub(crate) fn allocation_bytes(bytes: usize) -> usize {
    if bytes == 0 { 0 } else { bytes + 24 }
}
