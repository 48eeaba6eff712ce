//! Encodes each Arrow column as one PostgreSQL array parameter, so that one prepared statement handles any
//! number of rows.

use arrow::{
    array::{Array, ArrayRef, ArrowPrimitiveType, AsArray as _},
    compute::cast,
    datatypes::{
        DataType, Date32Type, Decimal128Type, DecimalType, Float32Type, Float64Type, Int16Type, Int32Type,
        Int64Type, Time64MicrosecondType, TimeUnit, TimestampMicrosecondType,
    },
};
use bytes::{BufMut as _, BytesMut};
use thalweg_connector_core::error::{Cause, Error, Result};
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};

use crate::types::{EPOCH_DAYS, EPOCH_US, sql_name};

/// A column encoded as a parameter of type `x[]`, where `x` is given by [`crate::types::wire_type`].
#[derive(Debug)]
pub struct Column(BytesMut);

impl ToSql for Column {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Cause> {
        out.extend_from_slice(&self.0);
        Ok(IsNull::No)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}

impl Column {
    /// Returns the encoded size in bytes.
    pub fn bytes(&self) -> usize {
        self.0.len()
    }

    /// Encodes an Arrow array. Fails for types that cannot be written, such as lists.
    pub fn of(values: &ArrayRef) -> Result<Self> {
        let element = match values.data_type() {
            DataType::Boolean => Type::BOOL,
            DataType::Int16 => Type::INT2,
            DataType::Int32 => Type::INT4,
            DataType::Int64 => Type::INT8,
            DataType::Float32 => Type::FLOAT4,
            DataType::Float64 => Type::FLOAT8,
            DataType::Binary => Type::BYTEA,
            DataType::Date32 => Type::DATE,
            DataType::Time32(_) | DataType::Time64(_) => Type::TIME,
            DataType::Timestamp(_, None) => Type::TIMESTAMP,
            DataType::Timestamp(_, Some(_)) => Type::TIMESTAMPTZ,
            _ => Type::TEXT,
        };
        let mut out = BytesMut::new();
        // The array header: one dimension, NULL flag, element type, length, and a lower bound of 1.
        out.put_i32(1);
        out.put_i32(1);
        out.put_u32(element.oid());
        out.put_i32(
            i32::try_from(values.len()).map_err(|_| Error::Internal("too many rows at once".to_owned()))?,
        );
        out.put_i32(1);
        put_items(values, &mut out)?;
        Ok(Self(out))
    }
}

fn put_items(values: &ArrayRef, out: &mut BytesMut) -> Result<()> {
    let as_type = |wanted: &DataType| cast(values, wanted).map_err(|error| Error::Rows(error.into()));
    match values.data_type() {
        DataType::Boolean => {
            let values = values.as_boolean();
            items(values, out, |row, out| out.put_u8(u8::from(values.value(row))));
        }
        DataType::Int16 => numbers::<Int16Type>(values, out, BytesMut::put_i16),
        DataType::Int32 => numbers::<Int32Type>(values, out, BytesMut::put_i32),
        DataType::Int64 => numbers::<Int64Type>(values, out, BytesMut::put_i64),
        DataType::Float32 => numbers::<Float32Type>(values, out, BytesMut::put_f32),
        DataType::Float64 => numbers::<Float64Type>(values, out, BytesMut::put_f64),
        DataType::Date32 => {
            numbers::<Date32Type>(values, out, |out, days| out.put_i32(days.saturating_sub(EPOCH_DAYS)));
        }
        DataType::Time32(_) | DataType::Time64(_) => {
            let values = as_type(&DataType::Time64(TimeUnit::Microsecond))?;
            numbers::<Time64MicrosecondType>(&values, out, BytesMut::put_i64);
        }
        DataType::Timestamp(_, zone) => {
            let values = as_type(&DataType::Timestamp(TimeUnit::Microsecond, zone.clone()))?;
            let put = |out: &mut BytesMut, micros: i64| out.put_i64(micros.saturating_sub(EPOCH_US));
            numbers::<TimestampMicrosecondType>(&values, out, put);
        }
        DataType::Decimal128(precision, scale) => {
            let text = |out: &mut BytesMut, value| {
                out.put_slice(Decimal128Type::format_decimal(value, *precision, *scale).as_bytes());
            };
            numbers::<Decimal128Type>(values, out, text);
        }
        DataType::Utf8View => {
            let values = values.as_string_view();
            items(values, out, |row, out| out.put_slice(values.value(row).as_bytes()));
        }
        DataType::Utf8 => {
            let values = values.as_string::<i32>();
            items(values, out, |row, out| out.put_slice(values.value(row).as_bytes()));
        }
        DataType::Binary => {
            let values = values.as_binary::<i32>();
            items(values, out, |row, out| out.put_slice(values.value(row)));
        }
        other => {
            return Err(Error::Unsupported(format!(
                "values of type {} cannot be written to PostgreSQL yet",
                sql_name(other)
            )));
        }
    }
    Ok(())
}

fn numbers<T: ArrowPrimitiveType>(
    values: &ArrayRef,
    out: &mut BytesMut,
    put: impl Fn(&mut BytesMut, T::Native),
) {
    let values = values.as_primitive::<T>();
    items(values, out, |row, out| put(out, values.value(row)));
}

/// Writes each element prefixed with its length, which is -1 for NULL.
fn items(values: &dyn Array, out: &mut BytesMut, put: impl Fn(usize, &mut BytesMut)) {
    for row in 0..values.len() {
        let length_at = out.len();
        out.put_i32(-1);
        if values.is_valid(row) {
            put(row, out);
            let length = (out.len() - length_at - size_of::<i32>()) as i32;
            out[length_at..length_at + size_of::<i32>()].copy_from_slice(&length.to_be_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{Decimal128Array, StringViewArray};

    use super::*;

    #[test]
    fn a_column_is_an_array_with_its_nulls() {
        let texts: ArrayRef = Arc::new(StringViewArray::from(vec![Some("ab"), None]));
        let words = |words: &[i32]| words.iter().flat_map(|word| word.to_be_bytes()).collect::<Vec<_>>();
        let expected = [words(&[1, 1, 25, 2, 1, 2]), b"ab".to_vec(), words(&[-1])].concat();
        assert_eq!(Column::of(&texts).unwrap().0, expected);
    }

    #[test]
    fn decimals_are_sent_as_text() {
        let numbers = Decimal128Array::from(vec![-5]).with_precision_and_scale(10, 2).unwrap();
        let column = Column::of(&(Arc::new(numbers) as ArrayRef)).unwrap();
        assert!(column.0.ends_with(b"-0.05"));
    }
}
