//! Decodes PostgreSQL's binary wire format into Arrow batches, one column at a time.

use std::sync::Arc;

use arrow::{
    array::{
        ArrayRef, BinaryArray, BooleanArray, Date32Array, Float32Array, Float64Array, Int16Array, Int32Array,
        Int64Array, ListArray, RecordBatch, RecordBatchOptions, StringArray, StringViewArray,
    },
    buffer::{NullBuffer, OffsetBuffer},
    compute::{CastOptions, cast_with_options},
    datatypes::{DataType, Field, SchemaRef, TimeUnit},
};
use thalweg_connector_core::error::{Cause, Error, Result};
use tokio_postgres::{
    Row,
    types::{FromSql, Type},
};

use crate::types::{EPOCH_DAYS, EPOCH_US};

/// The last microsecond of a day. It stands for `24:00`, which `TIME` lacks, and keeps the order of times.
const END_OF_DAY_US: i64 = 86_400_000_000 - 1;

/// The undecoded bytes of a value of any type.
struct Raw<'a>(&'a [u8]);

impl<'a> FromSql<'a> for Raw<'a> {
    fn from_sql(_: &Type, bytes: &'a [u8]) -> Result<Self, Cause> {
        Ok(Self(bytes))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

/// Converts result rows to a batch. Each column must have the type given by [`crate::types::wire_type`].
pub fn batch(rows: &[Row], schema: &SchemaRef) -> Result<RecordBatch> {
    let column = |(position, field): (usize, &Arc<Field>)| {
        let values = rows.iter().map(|row| match row.try_get::<_, Option<Raw<'_>>>(position) {
            Ok(value) => Ok(value.map(|raw| raw.0)),
            Err(error) => Err(Error::Internal(format!("column `{}` cannot be read: {error}", field.name()))),
        });
        let values = values.collect::<Result<Vec<_>>>()?;
        if !field.is_nullable() && values.contains(&None) {
            return Err(Error::Invalid(format!(
                "column `{}` is NULL in the database and declared NOT NULL",
                field.name()
            )));
        }
        array(field.data_type(), &values)
            .map_err(|reason| Error::Invalid(format!("column `{}` cannot be read: {reason}", field.name())))
    };
    let columns = schema.fields().iter().enumerate().map(column).collect::<Result<Vec<_>>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(rows.len()));
    RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)
        .map_err(|error| Error::Rows(error.into()))
}

/// Decodes one column. The error describes the first invalid value.
fn array(data_type: &DataType, values: &[Option<&[u8]>]) -> Result<ArrayRef, String> {
    Ok(match data_type {
        DataType::Boolean => Arc::new(
            each(values, |bytes| Ok(fixed::<1>(bytes)? != [0]))?.into_iter().collect::<BooleanArray>(),
        ),
        DataType::Int16 => Arc::new(Int16Array::from(each(values, |b| Ok(i16::from_be_bytes(fixed(b)?)))?)),
        DataType::Int32 => Arc::new(Int32Array::from(each(values, |b| Ok(i32::from_be_bytes(fixed(b)?)))?)),
        DataType::Int64 => Arc::new(Int64Array::from(each(values, int8)?)),
        DataType::Float32 => {
            Arc::new(Float32Array::from(each(values, |b| Ok(f32::from_be_bytes(fixed(b)?)))?))
        }
        DataType::Float64 => {
            Arc::new(Float64Array::from(each(values, |b| Ok(f64::from_be_bytes(fixed(b)?)))?))
        }
        DataType::Utf8View => Arc::new(StringViewArray::from(each(values, text)?)),
        DataType::Utf8 => Arc::new(StringArray::from(each(values, text)?)),
        DataType::Decimal128(..) => converted(&StringArray::from(each(values, finite_number)?), data_type)?,
        DataType::Binary => Arc::new(BinaryArray::from(values.to_vec())),
        DataType::Date32 => Arc::new(Date32Array::from(each(values, |bytes| {
            let days =
                Some(i32::from_be_bytes(fixed(bytes)?)).filter(|days| ![i32::MIN, i32::MAX].contains(days));
            days.and_then(|days| days.checked_add(EPOCH_DAYS)).ok_or_else(infinite)
        })?)),
        DataType::Time32(_) | DataType::Time64(_) => {
            let times = each(values, |bytes| Ok(int8(bytes)?.min(END_OF_DAY_US)))?;
            in_unit(times, &DataType::Time64(TimeUnit::Microsecond), data_type)?
        }
        DataType::Timestamp(unit, zone) => {
            // Arrow's cast rounds towards 1970, which would move earlier times forward.
            let step_us = if *unit == TimeUnit::Millisecond { 1_000 } else { 1 };
            let since_1970 = |bytes| {
                // `i64::MIN` and `i64::MAX` encode `-infinity` and `infinity`.
                let since_2000 = Some(int8(bytes)?).filter(|time| ![i64::MIN, i64::MAX].contains(time));
                since_2000
                    .and_then(|time| time.checked_add(EPOCH_US - time.rem_euclid(step_us)))
                    .ok_or_else(infinite)
            };
            let micros = DataType::Timestamp(TimeUnit::Microsecond, zone.clone());
            in_unit(each(values, since_1970)?, &micros, data_type)?
        }
        DataType::List(element) => lists(element, values)?,
        other => return Err(format!("type {other} is not supported")),
    })
}

fn each<'a, T>(
    values: &[Option<&'a [u8]>],
    value: impl Fn(&'a [u8]) -> Result<T, String>,
) -> Result<Vec<Option<T>>, String> {
    values.iter().map(|bytes| bytes.map(&value).transpose()).collect()
}

fn fixed<const N: usize>(bytes: &[u8]) -> Result<[u8; N], String> {
    bytes.try_into().map_err(|_| format!("a value has {} bytes and not {N}", bytes.len()))
}

fn int8(bytes: &[u8]) -> Result<i64, String> {
    Ok(i64::from_be_bytes(fixed(bytes)?))
}

fn text(bytes: &[u8]) -> Result<&str, String> {
    std::str::from_utf8(bytes).map_err(|_| "a string is not UTF-8".to_owned())
}

fn finite_number(bytes: &[u8]) -> Result<&str, String> {
    match text(bytes)? {
        value @ ("NaN" | "Infinity" | "-Infinity") => {
            Err(format!("DECIMAL has no `{value}`; cast the column to `float8` in a database view"))
        }
        value => Ok(value),
    }
}

fn infinite() -> String {
    "`infinity` is not a supported date or timestamp; filter such rows out in a database view".to_owned()
}

/// Converts microsecond values to the time unit of `data_type`.
fn in_unit(values: Vec<Option<i64>>, micros: &DataType, data_type: &DataType) -> Result<ArrayRef, String> {
    let values = converted(&Int64Array::from(values), micros)?;
    if micros == data_type { Ok(values) } else { converted(&values, data_type) }
}

fn converted(values: &dyn arrow::array::Array, data_type: &DataType) -> Result<ArrayRef, String> {
    let options = CastOptions { safe: false, ..CastOptions::default() };
    cast_with_options(values, data_type, &options).map_err(|error| error.to_string())
}

/// Decodes one-dimensional arrays. The layout is: dimension count, NULL flag, element type, length, lower
/// bound, and then each element prefixed with its length.
fn lists(element: &Arc<Field>, values: &[Option<&[u8]>]) -> Result<ArrayRef, String> {
    let (mut items, mut lengths) = (Vec::new(), Vec::with_capacity(values.len()));
    for value in values {
        let start = items.len();
        if let Some(mut rest) = *value {
            let (dimensions, _has_nulls, _type) = (int4(&mut rest)?, int4(&mut rest)?, int4(&mut rest)?);
            let (count, _first) = match dimensions {
                0 => (0, 0),
                1 => (int4(&mut rest)?, int4(&mut rest)?),
                more => return Err(format!("an array has {more} dimensions and not one")),
            };
            for _ in 0..count {
                items.push(match usize::try_from(int4(&mut rest)?) {
                    Ok(length) => Some(take(&mut rest, length)?),
                    Err(_) => None,
                });
            }
        }
        lengths.push(items.len() - start);
    }
    let nulls = NullBuffer::from_iter(values.iter().map(Option::is_some));
    let items = array(element.data_type(), &items)?;
    let list =
        ListArray::try_new(Arc::clone(element), OffsetBuffer::from_lengths(lengths), items, Some(nulls));
    list.map(|list| Arc::new(list) as ArrayRef).map_err(|error| error.to_string())
}

fn int4(rest: &mut &[u8]) -> Result<i32, String> {
    Ok(i32::from_be_bytes(fixed(take(rest, 4)?)?))
}

fn take<'a>(rest: &mut &'a [u8], length: usize) -> Result<&'a [u8], String> {
    let (taken, left) = rest.split_at_checked(length).ok_or("an array is truncated")?;
    *rest = left;
    Ok(taken)
}

#[cfg(test)]
mod tests {
    use arrow::util::display::array_value_to_string;

    use super::*;

    fn shown(data_type: &DataType, value: &[u8]) -> String {
        let made = array(data_type, &[None, Some(value)]).unwrap();
        assert!(made.is_null(0) && made.data_type() == data_type);
        array_value_to_string(&made, 1).unwrap()
    }

    #[test]
    fn binary_values_are_decoded() {
        assert_eq!(shown(&DataType::Date32, &(-1i32).to_be_bytes()), "1999-12-31");
        let early = (-1i64).to_be_bytes();
        assert_eq!(
            shown(&DataType::Timestamp(TimeUnit::Microsecond, None), &early),
            "1999-12-31T23:59:59.999999"
        );
        assert_eq!(
            shown(&DataType::Time32(TimeUnit::Millisecond), &61_001_999i64.to_be_bytes()),
            "00:01:01.001"
        );
        assert_eq!(shown(&DataType::Decimal128(6, 2), b"-1234.565"), "-1234.57");
        assert!(array(&DataType::Decimal128(5, 2), &[Some(b"1234.5")]).is_err());
        assert!(array(&DataType::Date32, &[Some(&i32::MAX.to_be_bytes())]).is_err());
    }

    #[test]
    fn values_at_the_edges_are_in_range_or_refused() {
        assert_eq!(
            shown(&DataType::Time32(TimeUnit::Millisecond), &86_400_000_000i64.to_be_bytes()),
            "23:59:59.999"
        );
        assert_eq!(
            shown(&DataType::Timestamp(TimeUnit::Millisecond, None), &(-EPOCH_US - 1).to_be_bytes()),
            "1969-12-31T23:59:59.999"
        );
        assert_eq!(array(&DataType::Date32, &[Some(&i32::MIN.to_be_bytes())]).unwrap_err(), infinite());
        assert!(array(&DataType::Decimal128(5, 2), &[Some(b"NaN")]).unwrap_err().contains("has no `NaN`"));
    }

    #[test]
    fn an_array_has_one_dimension() {
        let list = DataType::List(Arc::new(Field::new("item", DataType::Int16, true)));
        let words = |words: &[i32]| words.iter().flat_map(|word| word.to_be_bytes()).collect::<Vec<_>>();
        let two = [words(&[1, 1, 21, 2, 1, 2]), vec![0, 7], words(&[-1])].concat();
        assert_eq!(shown(&list, &two), "[7, ]");
        assert_eq!(shown(&list, &words(&[0, 0, 21])), "[]");
        assert!(array(&list, &[Some(&words(&[2, 0, 21, 0, 1, 0, 1]))]).is_err());
        assert!(array(&list, &[Some(&two[..20])]).is_err());
    }
}
