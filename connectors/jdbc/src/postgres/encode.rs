//! Encodes Arrow columns in PostgreSQL's binary format: row by row for `COPY`, or each column as one array
//! parameter, so that one statement handles any number of rows.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, ArrowPrimitiveType, AsArray as _, ListArray, RecordBatch, StringViewBuilder},
    buffer::OffsetBuffer,
    compute::{CastOptions, cast_with_options},
    datatypes::{
        DataType, Date32Type, Decimal128Type, Field, Float32Type, Float64Type, Int16Type, Int32Type,
        Int64Type, Time64MicrosecondType, TimeUnit, TimestampMicrosecondType,
    },
    error::ArrowError,
    util::display::{ArrayFormatter, FormatOptions},
};
use bytes::BytesMut;
use thalweg_connector_core::error::Cause;
use tokio_postgres::types::{IsNull, Kind, ToSql, Type, to_sql_checked};

use super::{
    decode::{COPY_HEADER, COPY_TRAILER},
    numeric,
    types::{EPOCH_DAYS, EPOCH_US, unsupported, wire_type},
};
use crate::driver::{DriverError, DriverResult, ErrorKind};

/// The length that stands for NULL.
const NULL: [u8; 4] = (-1i32).to_be_bytes();

/// Appends a row's value, prefixed with its length.
type Encoder = Box<dyn Fn(usize, &mut Vec<u8>)>;

/// Encodes all that a binary `COPY FROM` reads.
pub fn copied(rows: &RecordBatch) -> DriverResult<Vec<u8>> {
    let encoders = rows.columns().iter().map(encoder).collect::<DriverResult<Vec<_>>>()?;
    // Growing the buffer would copy it.
    let texts = rows.columns().iter().filter_map(|values| values.as_string_view_opt());
    let text_bytes: usize = texts.map(|texts| texts.total_buffer_bytes_used()).sum();
    let mut out = Vec::with_capacity(rows.num_rows() * (2 + 16 * encoders.len()) + text_bytes);
    out.extend_from_slice(COPY_HEADER);
    for row in 0..rows.num_rows() {
        out.extend_from_slice(&(encoders.len() as i16).to_be_bytes());
        encoders.iter().for_each(|encode| encode(row, &mut out));
    }
    out.extend_from_slice(COPY_TRAILER);
    Ok(out)
}

/// A column encoded as a parameter of type `x[]`, where `x` is given by [`wire_type`].
#[derive(Debug)]
pub struct ArrayParameter(pub Vec<u8>);

impl ArrayParameter {
    /// Encodes the parameters of an unnamed statement. The server infers their types from the casts.
    pub fn all(columns: &[ArrayRef]) -> DriverResult<Vec<(Self, Type)>> {
        let unspecified = Type::new(String::new(), 0, Kind::Pseudo, String::new());
        columns.iter().map(|values| Ok((Self::of(values)?, unspecified.clone()))).collect()
    }

    fn of(values: &ArrayRef) -> DriverResult<Self> {
        if let Some(lists) = values.as_list_opt::<i32>() {
            let texts =
                array_texts(lists).map_err(|error| DriverError::new(ErrorKind::Permanent, error.to_string()));
            return Self::of(&texts?);
        }
        let element = wire_type(values.data_type()).ok_or_else(|| unsupported(values.data_type()))?;
        // One dimension, the NULL flag, the element type, the length, and a lower bound of 1.
        let mut out = [1, 1, element.oid(), values.len() as u32, 1].map(u32::to_be_bytes).concat();
        let encode = encoder(values)?;
        (0..values.len()).for_each(|row| encode(row, &mut out));
        Ok(Self(out))
    }
}

impl ToSql for ArrayParameter {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Cause> {
        out.extend_from_slice(&self.0);
        Ok(IsNull::No)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}

/// Returns the text of the array that [`ArrayParameter`] encodes in binary.
pub fn array_text(values: &ArrayRef) -> Result<String, ArrowError> {
    let items = match values.as_list_opt::<i32>() {
        Some(lists) => array_texts(lists)?,
        None => Arc::clone(values),
    };
    let field = Arc::new(Field::new_list_field(items.data_type().clone(), true));
    let list = ListArray::try_new(field, OffsetBuffer::from_lengths([items.len()]), items, None)?;
    Ok(array_texts(&list)?.as_string_view().value(0).to_owned())
}

/// Writes each list as PostgreSQL's text of an array, such as `{"a",NULL}`.
fn array_texts(lists: &ListArray) -> Result<ArrayRef, ArrowError> {
    let items = lists.values();
    let options = FormatOptions::new();
    let formatter = ArrayFormatter::try_new(items.as_ref(), &options)?;
    let prefix = if *items.data_type() == DataType::Binary { r"\\x" } else { "" };
    let element = |item: i32| -> Result<String, ArrowError> {
        if items.is_null(item as usize) {
            return Ok("NULL".to_owned());
        }
        let text = formatter.value(item as usize).try_to_string()?;
        Ok(format!("\"{prefix}{}\"", text.replace('\\', r"\\").replace('"', "\\\"")))
    };
    let mut texts = StringViewBuilder::with_capacity(lists.len());
    for (row, ends) in lists.value_offsets().windows(2).enumerate() {
        let elements = (ends[0]..ends[1]).map(element).collect::<Result<Vec<_>, _>>()?;
        texts.append_option(lists.is_valid(row).then(|| format!("{{{}}}", elements.join(","))));
    }
    Ok(Arc::new(texts.finish()))
}

fn encoder(values: &ArrayRef) -> DriverResult<Encoder> {
    let as_type = |wanted: DataType| {
        let converted =
            cast_with_options(values, &wanted, &CastOptions { safe: false, ..Default::default() });
        converted.map_err(|error| DriverError::new(ErrorKind::Permanent, error.to_string()))
    };
    Ok(match values.data_type() {
        DataType::Boolean => {
            varying(values.as_boolean(), |values, row, out| out.push(values.value(row).into()))
        }
        DataType::Int16 => fixed::<Int16Type, _>(values, i16::to_be_bytes),
        DataType::Int32 => fixed::<Int32Type, _>(values, i32::to_be_bytes),
        DataType::Int64 => fixed::<Int64Type, _>(values, i64::to_be_bytes),
        DataType::Float32 => fixed::<Float32Type, _>(values, f32::to_be_bytes),
        DataType::Float64 => fixed::<Float64Type, _>(values, f64::to_be_bytes),
        DataType::Date32 => {
            fixed::<Date32Type, _>(values, |days| days.saturating_sub(EPOCH_DAYS).to_be_bytes())
        }
        DataType::Time32(_) | DataType::Time64(_) => fixed::<Time64MicrosecondType, _>(
            &as_type(DataType::Time64(TimeUnit::Microsecond))?,
            i64::to_be_bytes,
        ),
        DataType::Timestamp(_, zone) => {
            let micros = as_type(DataType::Timestamp(TimeUnit::Microsecond, zone.clone()))?;
            fixed::<TimestampMicrosecondType, _>(&micros, |micros| {
                micros.saturating_sub(EPOCH_US).to_be_bytes()
            })
        }
        &DataType::Decimal128(_, scale @ 0..) => {
            varying(values.as_primitive::<Decimal128Type>(), move |values, row, out| {
                numeric::encode(values.value(row), scale as u8, out);
            })
        }
        DataType::Utf8View => varying(values.as_string_view(), |values, row, out| {
            out.extend_from_slice(values.value(row).as_bytes())
        }),
        DataType::Utf8 => encoder(&as_type(DataType::Utf8View)?)?,
        DataType::Binary => {
            varying(values.as_binary::<i32>(), |values, row, out| out.extend_from_slice(values.value(row)))
        }
        other => return Err(unsupported(other)),
    })
}

fn fixed<T: ArrowPrimitiveType, const N: usize>(
    values: &ArrayRef,
    bytes: impl Fn(T::Native) -> [u8; N] + 'static,
) -> Encoder {
    let values = values.as_primitive::<T>().clone();
    Box::new(move |row, out| {
        if values.is_null(row) {
            return out.extend_from_slice(&NULL);
        }
        out.extend_from_slice(&(N as i32).to_be_bytes());
        out.extend_from_slice(&bytes(values.value(row)));
    })
}

fn varying<A: Array + Clone + 'static>(
    values: &A,
    put: impl Fn(&A, usize, &mut Vec<u8>) + 'static,
) -> Encoder {
    let values = values.clone();
    Box::new(move |row, out| {
        out.extend_from_slice(&NULL);
        if values.is_valid(row) {
            let start = out.len();
            put(&values, row, out);
            let length = (out.len() - start) as i32;
            out[start - NULL.len()..start].copy_from_slice(&length.to_be_bytes());
        }
    })
}

#[cfg(test)]
mod tests {
    use arrow::array::StringViewArray;

    use super::*;

    #[test]
    fn a_column_is_an_array_with_its_nulls() {
        let texts: ArrayRef = Arc::new(StringViewArray::from(vec![Some("ab"), None]));
        let words = |words: &[i32]| words.iter().flat_map(|word| word.to_be_bytes()).collect::<Vec<_>>();
        let expected = [words(&[1, 1, 25, 2, 1, 2]), b"ab".to_vec(), words(&[-1])].concat();
        assert_eq!(ArrayParameter::of(&texts).unwrap().0, expected);
    }
}
