//! Decodes rows in PostgreSQL's binary format straight into Arrow's builders.

use std::sync::Arc;

use arrow::{
    array::{
        ArrayRef, BinaryBuilder, BooleanBuilder, Decimal128Builder, Float32Builder, Float64Builder,
        Int16Builder, Int32Builder, Int64Builder, ListArray, NullBufferBuilder, RecordBatch,
        RecordBatchOptions, StringViewBuilder,
    },
    buffer::OffsetBuffer,
    compute::cast,
    datatypes::{DataType, FieldRef, SchemaRef, TimeUnit},
    error::ArrowError,
};
use thalweg_connector_core::error::Cause;
use tokio_postgres::{
    Row,
    types::{FromSql, Type},
};

use super::{
    numeric,
    types::{EPOCH_DAYS, EPOCH_US, unsupported},
};
use crate::driver::{BATCH_BYTES, DriverError, DriverResult, ErrorKind, ROUNDED};

/// The last microsecond of a day. It stands for `24:00`, which `TIME` lacks, and keeps the order of times.
const END_OF_DAY_US: i64 = 86_400_000_000 - 1;

/// The signature of a binary `COPY`, its flags, and the length of its header extension.
pub const COPY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";

/// What ends a binary `COPY` in the place of a row's column count.
pub const COPY_TRAILER: &[u8] = &[0xff, 0xff];

/// Collects rows into batches. Each column must have the type given by [`super::types::wire_name`].
pub struct Decoder {
    schema: SchemaRef,
    columns: Vec<Builder>,
    rows: usize,
    bytes: usize,
}

impl Decoder {
    /// With `is_copy`, rounding a number or `24:00`, or renumbering an array is an error.
    pub fn new(schema: &SchemaRef, is_copy: bool) -> DriverResult<Self> {
        let columns = schema.fields().iter().map(|field| Builder::of(field.data_type(), is_copy));
        Ok(Self {
            schema: Arc::clone(schema),
            columns: columns.collect::<DriverResult<_>>()?,
            rows: 0,
            bytes: 0,
        })
    }

    /// Returns whether the batch should end.
    pub fn is_full(&self, batch_rows: usize) -> bool {
        self.rows >= batch_rows || self.bytes >= BATCH_BYTES
    }

    /// Adds a row of a query's result.
    pub fn push_row(&mut self, row: &Row) -> DriverResult<()> {
        for (position, (builder, field)) in self.columns.iter_mut().zip(self.schema.fields()).enumerate() {
            let value = row.try_get::<_, Option<Raw<'_>>>(position).map_err(|error| error.to_string());
            let pushed = value.and_then(|value| builder.push(value.map(|raw| raw.0)));
            pushed.map_err(|reason| unreadable(field, &reason))?;
        }
        self.rows += 1;
        self.bytes += row.raw_size_bytes();
        Ok(())
    }

    /// Adds one message of `COPY TO`, which holds one row or the trailer. The first also holds the header.
    pub fn push_copied(&mut self, message: &[u8]) -> DriverResult<()> {
        let row = message.strip_prefix(COPY_HEADER).unwrap_or(message);
        if row.is_empty() || row == COPY_TRAILER {
            return Ok(());
        }
        let mut rest = row.get(size_of::<i16>()..).unwrap_or_default();
        for (builder, field) in self.columns.iter_mut().zip(self.schema.fields()) {
            let pushed = value(&mut rest).and_then(|value| builder.push(value));
            pushed.map_err(|reason| unreadable(field, &reason))?;
        }
        if !rest.is_empty() {
            return Err(DriverError::new(ErrorKind::Permanent, "a message of COPY holds more than one row"));
        }
        self.rows += 1;
        self.bytes += row.len();
        Ok(())
    }

    /// Returns the rows that were added since the last call, if there are any.
    pub fn finish(&mut self) -> DriverResult<Option<RecordBatch>> {
        let mut columns = Vec::with_capacity(self.columns.len());
        for (builder, field) in self.columns.iter_mut().zip(self.schema.fields()) {
            let column =
                builder.finish(field.data_type()).map_err(|error| unreadable(field, &error.to_string()))?;
            if !field.is_nullable() && column.null_count() > 0 {
                let message =
                    format!("column `{}` is NULL in the database and declared NOT NULL", field.name());
                return Err(DriverError::new(ErrorKind::Permanent, message));
            }
            columns.push(column);
        }
        self.bytes = 0;
        let options = RecordBatchOptions::new().with_row_count(Some(std::mem::take(&mut self.rows)));
        let batch = RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options);
        let batch = batch.map_err(|error| DriverError::new(ErrorKind::Permanent, error.to_string()))?;
        Ok(Some(batch).filter(|batch| batch.num_rows() > 0))
    }
}

fn unreadable(field: &FieldRef, reason: &str) -> DriverError {
    DriverError::new(ErrorKind::Permanent, format!("column `{}` cannot be read: {reason}", field.name()))
}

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

/// The values of one column. Dates and times are collected as integers.
enum Builder {
    Boolean(BooleanBuilder),
    Int16(Int16Builder),
    Int32(Int32Builder),
    Int64(Int64Builder),
    Float32(Float32Builder),
    Float64(Float64Builder),
    Decimal {
        values: Decimal128Builder,
        precision: u8,
        scale: i8,
        is_copy: bool,
    },
    Text(StringViewBuilder),
    Binary(BinaryBuilder),
    Date(Int32Builder),
    Time32 {
        values: Int32Builder,
        is_copy: bool,
    },
    Time64 {
        values: Int64Builder,
        unit: TimeUnit,
        is_copy: bool,
    },
    Timestamp(Int64Builder, TimeUnit),
    List {
        element: FieldRef,
        items: Box<Builder>,
        lengths: Vec<usize>,
        nulls: NullBufferBuilder,
        is_copy: bool,
    },
}

impl Builder {
    fn of(data_type: &DataType, is_copy: bool) -> DriverResult<Self> {
        Ok(match data_type {
            DataType::Boolean => Self::Boolean(BooleanBuilder::new()),
            DataType::Int16 => Self::Int16(Int16Builder::new()),
            DataType::Int32 => Self::Int32(Int32Builder::new()),
            DataType::Int64 => Self::Int64(Int64Builder::new()),
            DataType::Float32 => Self::Float32(Float32Builder::new()),
            DataType::Float64 => Self::Float64(Float64Builder::new()),
            DataType::Decimal128(precision, scale) => {
                let values = Decimal128Builder::new().with_data_type(data_type.clone());
                Self::Decimal { values, precision: *precision, scale: *scale, is_copy }
            }
            DataType::Utf8 | DataType::Utf8View => Self::Text(StringViewBuilder::new()),
            DataType::Binary => Self::Binary(BinaryBuilder::new()),
            DataType::Date32 => Self::Date(Int32Builder::new()),
            DataType::Time32(TimeUnit::Millisecond) => Self::Time32 { values: Int32Builder::new(), is_copy },
            DataType::Time64(unit) => Self::Time64 { values: Int64Builder::new(), unit: *unit, is_copy },
            DataType::Timestamp(unit, _) => Self::Timestamp(Int64Builder::new(), *unit),
            DataType::List(element) => Self::List {
                element: Arc::clone(element),
                items: Box::new(Self::of(element.data_type(), is_copy)?),
                lengths: Vec::new(),
                nulls: NullBufferBuilder::new(0),
                is_copy,
            },
            other => return Err(unsupported(other)),
        })
    }

    /// The error describes an invalid value.
    fn push(&mut self, value: Option<&[u8]>) -> Result<(), String> {
        match self {
            Self::Boolean(values) => values.append_option(fixed(value)?.map(|[byte]| byte != 0)),
            Self::Int16(values) => values.append_option(fixed(value)?.map(i16::from_be_bytes)),
            Self::Int32(values) => values.append_option(fixed(value)?.map(i32::from_be_bytes)),
            Self::Int64(values) => values.append_option(fixed(value)?.map(i64::from_be_bytes)),
            Self::Float32(values) => values.append_option(fixed(value)?.map(f32::from_be_bytes)),
            Self::Float64(values) => values.append_option(fixed(value)?.map(f64::from_be_bytes)),
            Self::Decimal { values, precision, scale, is_copy } => {
                if *is_copy && value.is_some_and(|bytes| numeric::is_rounded(bytes, *scale)) {
                    return Err(format!("it {ROUNDED}"));
                }
                values.append_option(
                    value.map(|bytes| numeric::decode(bytes, *precision, *scale)).transpose()?,
                );
            }
            Self::Text(values) => {
                let text = value.map(std::str::from_utf8).transpose();
                values.append_option(text.map_err(|_| "a string is not UTF-8")?);
            }
            Self::Binary(values) => values.append_option(value),
            Self::Date(values) => values.append_option(fixed(value)?.map(date).transpose()?),
            Self::Time32 { values, is_copy } => {
                values.append_option(time(value, *is_copy)?.map(|micros| (micros / 1_000) as i32))
            }
            Self::Time64 { values, unit, is_copy } => {
                values.append_option(time(value, *is_copy)?.and_then(|micros| in_unit(micros, *unit)));
            }
            Self::Timestamp(values, unit) => {
                values.append_option(fixed(value)?.map(|bytes| timestamp(bytes, *unit)).transpose()?);
            }
            Self::List { items, lengths, nulls, is_copy, .. } => {
                nulls.append(value.is_some());
                lengths.push(value.map_or(Ok(0), |bytes| items.push_array(bytes, *is_copy))?);
            }
        }
        Ok(())
    }

    /// Adds the elements of a one-dimensional array, and returns their number. The layout is: dimension
    /// count, NULL flag, element type, length, lower bound, and then the elements.
    fn push_array(&mut self, mut rest: &[u8], is_copy: bool) -> Result<usize, String> {
        let (dimensions, _has_nulls, _type) = (int4(&mut rest)?, int4(&mut rest)?, int4(&mut rest)?);
        let (count, first) = match dimensions {
            0 => (0, 1),
            1 => (int4(&mut rest)?.max(0), int4(&mut rest)?),
            more => {
                return Err(format!("an array has {more} dimensions and not one; declare the column STRING"));
            }
        };
        if is_copy && first != 1 {
            return Err(format!(
                "a copy would renumber an array that begins at {first}; declare the column STRING"
            ));
        }
        (0..count).try_for_each(|_| self.push(value(&mut rest)?))?;
        Ok(count as usize)
    }

    fn finish(&mut self, data_type: &DataType) -> Result<ArrayRef, ArrowError> {
        let values: ArrayRef = match self {
            Self::Boolean(values) => Arc::new(values.finish()),
            Self::Int16(values) => Arc::new(values.finish()),
            Self::Int32(values) | Self::Date(values) | Self::Time32 { values, .. } => {
                Arc::new(values.finish())
            }
            Self::Int64(values) | Self::Time64 { values, .. } | Self::Timestamp(values, _) => {
                Arc::new(values.finish())
            }
            Self::Float32(values) => Arc::new(values.finish()),
            Self::Float64(values) => Arc::new(values.finish()),
            Self::Decimal { values, .. } => Arc::new(values.finish()),
            Self::Text(values) => Arc::new(values.finish()),
            Self::Binary(values) => Arc::new(values.finish()),
            Self::List { element, items, lengths, nulls, .. } => {
                let (offsets, items) =
                    (OffsetBuffer::from_lengths(lengths.drain(..)), items.finish(element.data_type())?);
                Arc::new(ListArray::try_new(Arc::clone(element), offsets, items, nulls.finish())?)
            }
        };
        cast(&values, data_type)
    }
}

fn fixed<const N: usize>(value: Option<&[u8]>) -> Result<Option<[u8; N]>, String> {
    let fixed =
        |bytes: &[u8]| bytes.try_into().map_err(|_| format!("a value has {} bytes and not {N}", bytes.len()));
    value.map(fixed).transpose()
}

fn date(bytes: [u8; 4]) -> Result<i32, String> {
    let since_2000 = Some(i32::from_be_bytes(bytes)).filter(|days| ![i32::MIN, i32::MAX].contains(days));
    since_2000.and_then(|days| days.checked_add(EPOCH_DAYS)).ok_or_else(infinite)
}

fn time(value: Option<&[u8]>, is_copy: bool) -> Result<Option<i64>, String> {
    let micros = fixed(value)?.map(i64::from_be_bytes);
    if is_copy && micros > Some(END_OF_DAY_US) {
        return Err("a copy would change `24:00`, which TIME lacks; declare the column STRING".to_owned());
    }
    Ok(micros.map(|micros| micros.clamp(0, END_OF_DAY_US)))
}

fn timestamp(bytes: [u8; 8], unit: TimeUnit) -> Result<i64, String> {
    let since_2000 = Some(i64::from_be_bytes(bytes)).filter(|time| ![i64::MIN, i64::MAX].contains(time));
    let since_1970 = since_2000.ok_or_else(infinite)?.checked_add(EPOCH_US);
    let converted = since_1970.and_then(|micros| in_unit(micros, unit));
    converted.ok_or_else(|| "a timestamp is out of range; declare the column with fewer digits".to_owned())
}

/// Rounds down, so that times before 1970 do not move forward.
fn in_unit(micros: i64, unit: TimeUnit) -> Option<i64> {
    match unit {
        TimeUnit::Second => Some(micros.div_euclid(1_000_000)),
        TimeUnit::Millisecond => Some(micros.div_euclid(1_000)),
        TimeUnit::Microsecond => Some(micros),
        TimeUnit::Nanosecond => micros.checked_mul(1_000),
    }
}

fn infinite() -> String {
    "`infinity` is not a supported date or timestamp; declare the column STRING".to_owned()
}

/// Takes a value that is prefixed with its length, which is -1 for NULL.
fn value<'a>(rest: &mut &'a [u8]) -> Result<Option<&'a [u8]>, String> {
    let Ok(length) = usize::try_from(int4(rest)?) else { return Ok(None) };
    Ok(Some(rest.split_off(..length).ok_or("a value is truncated")?))
}

fn int4(rest: &mut &[u8]) -> Result<i32, String> {
    let (bytes, left) = rest.split_first_chunk().ok_or("a value is truncated")?;
    *rest = left;
    Ok(i32::from_be_bytes(*bytes))
}

#[cfg(test)]
mod tests {
    use arrow::{
        datatypes::{Field, Schema},
        util::display::array_value_to_string,
    };

    use super::*;

    /// Decodes a `COPY` of NULL and the value.
    fn shown(data_type: &DataType, value: &[u8]) -> Result<String, String> {
        let schema = Arc::new(Schema::new(vec![Field::new("c", data_type.clone(), true)]));
        let mut decoder = Decoder::new(&schema, false).unwrap();
        let row = [&[0, 1], &(value.len() as i32).to_be_bytes()[..], value].concat();
        for message in [&[COPY_HEADER, &[0, 1, 255, 255, 255, 255]].concat(), &row, COPY_TRAILER] {
            decoder.push_copied(message).map_err(|error| error.message)?;
        }
        let batch = decoder.finish().unwrap().unwrap();
        assert!(batch.num_rows() == 2 && batch.column(0).is_null(0) && decoder.finish().unwrap().is_none());
        Ok(array_value_to_string(batch.column(0), 1).unwrap())
    }

    #[test]
    fn values_at_the_edges_are_in_range_or_refused() {
        let timestamp = |unit, micros: i64| shown(&DataType::Timestamp(unit, None), &micros.to_be_bytes());
        let time = |micros: i64| shown(&DataType::Time32(TimeUnit::Millisecond), &micros.to_be_bytes());
        assert_eq!(shown(&DataType::Date32, &(-1i32).to_be_bytes()).unwrap(), "1999-12-31");
        assert_eq!(timestamp(TimeUnit::Microsecond, -1).unwrap(), "1999-12-31T23:59:59.999999");
        assert_eq!(timestamp(TimeUnit::Millisecond, -EPOCH_US - 1).unwrap(), "1969-12-31T23:59:59.999");
        assert!(timestamp(TimeUnit::Nanosecond, i64::MAX / 2).unwrap_err().contains("out of range"));
        assert_eq!(time(61_001_999).unwrap(), "00:01:01.001");
        assert_eq!(time(86_400_000_000).unwrap(), "23:59:59.999");
        let error = shown(&DataType::Date32, &i32::MIN.to_be_bytes()).unwrap_err();
        assert!(error.contains("column `c`") && error.contains("`infinity`"), "{error}");
    }

    #[test]
    fn a_copy_refuses_the_end_of_the_day() {
        let copied = |micros: i64| time(Some(micros.to_be_bytes().as_slice()), true);
        assert_eq!(copied(END_OF_DAY_US), Ok(Some(END_OF_DAY_US)));
        assert!(copied(END_OF_DAY_US + 1).unwrap_err().contains("`24:00`"));
    }

    #[test]
    fn an_array_has_one_dimension() {
        let list = DataType::List(Arc::new(Field::new("item", DataType::Int16, true)));
        let words = |words: &[i32]| words.iter().flat_map(|word| word.to_be_bytes()).collect::<Vec<_>>();
        let two = [words(&[1, 1, 21, 2, 1, 2]), vec![0, 7], words(&[-1])].concat();
        assert_eq!(shown(&list, &two).unwrap(), "[7, ]");
        assert_eq!(shown(&list, &words(&[0, 0, 21])).unwrap(), "[]");
        assert!(shown(&list, &words(&[2, 0, 21, 0, 1, 0, 1])).is_err());
        assert!(shown(&list, &two[..20]).is_err());
    }
}
