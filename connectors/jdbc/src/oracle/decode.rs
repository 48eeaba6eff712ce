//! Collects the driver's rows into batches. The driver has already allocated each row and each string.

use std::{fmt::Write as _, sync::Arc};

use arrow::{
    array::{
        ArrayRef, BinaryBuilder, BooleanBuilder, Decimal128Builder, Float64Builder, Int64Builder,
        RecordBatch, RecordBatchOptions, StringViewBuilder,
    },
    compute::cast,
    datatypes::DataType,
    error::ArrowError,
};
use chrono::{NaiveDateTime, Timelike as _};
use oracledb::{OracleNumber, OracleTimestamp, Row};

use super::{
    error::permanent,
    thread::Session,
    types::{Kind, nanoseconds},
};
use crate::{
    driver::{BATCH_BYTES, DriverResult, ROUNDED, Select},
    schema::{Mapped, sql_name},
};

/// LOBs arrive within their rows, so a fetch of many could fill the memory.
const LOB_FETCH_ROWS: usize = 32;

/// Returns how many rows to ask the server for at a time.
pub fn fetch_rows(select: &Select) -> usize {
    let has_lob = select.columns.iter().any(|mapped| Kind::of(&mapped.column).is_large());
    if has_lob { select.batch_rows.min(LOB_FETCH_ROWS) } else { select.batch_rows }
}

/// Reads the next batch of the session's open query, or `None` at its end.
pub fn next_batch(session: &mut Session, select: &Select) -> DriverResult<Option<RecordBatch>> {
    let mut columns: Vec<Column<'_>> = select.columns.iter().map(Column::new).collect();
    let (mut rows, mut bytes, mut digits) = (0, 0, String::new());
    while rows < select.batch_rows.max(1)
        && bytes < BATCH_BYTES
        && let Some(row) = session.next_row()?
    {
        for (at, column) in columns.iter_mut().enumerate() {
            let named =
                |problem| permanent(format!("column `{}` {problem}", select.columns[at].field.name()));
            bytes += column.push(&row, at, &mut digits, select.is_copy).map_err(named)?;
        }
        rows += 1;
    }
    if rows == 0 {
        return Ok(None);
    }
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    let arrays = columns.into_iter().map(Column::finish).collect::<Result<_, _>>();
    let batch = arrays
        .and_then(|arrays| RecordBatch::try_new_with_options(Arc::clone(&select.schema), arrays, &options));
    batch.map(Some).map_err(|error| permanent(error.to_string()))
}

struct Column<'a> {
    mapped: &'a Mapped,
    kind: Kind,
    values: Values,
}

/// Types that are narrower than their builder are cast at the end.
enum Values {
    Boolean(BooleanBuilder),
    /// Integers, dates, times and timestamps.
    Integer(Int64Builder),
    Float(Float64Builder),
    Decimal(Decimal128Builder),
    Text(StringViewBuilder),
    Bytes(BinaryBuilder),
}

impl<'a> Column<'a> {
    fn new(mapped: &'a Mapped) -> Self {
        let values = match mapped.field.data_type() {
            DataType::Boolean => Values::Boolean(BooleanBuilder::new()),
            DataType::Float32 | DataType::Float64 => Values::Float(Float64Builder::new()),
            decimal @ DataType::Decimal128(..) => {
                Values::Decimal(Decimal128Builder::new().with_data_type(decimal.clone()))
            }
            DataType::Utf8 | DataType::Utf8View => Values::Text(StringViewBuilder::new()),
            DataType::Binary => Values::Bytes(BinaryBuilder::new()),
            _ => Values::Integer(Int64Builder::new()),
        };
        Self { mapped, kind: Kind::of(&mapped.column), values }
    }

    /// Appends a value and returns about its size. An error is the rest of a sentence about the column.
    fn push(&mut self, row: &Row, at: usize, digits: &mut String, is_copy: bool) -> Result<usize, String> {
        let declared = self.mapped.field.data_type();
        let altered = |error: oracledb::Error| format!("cannot be read; was the table altered? {error}");
        let unfit = |value: &dyn std::fmt::Display| {
            format!(
                "has the value {value}, which does not fit into {}; declare another type",
                sql_name(declared)
            )
        };
        // A number is only to be had as its digits.
        let number = match self.kind.is_decimal() {
            true => row.get::<Option<OracleNumber>>(at).map_err(altered)?.map(|number| {
                digits.clear();
                let _ = write!(digits, "{number}");
                digits.as_str()
            }),
            false => None,
        };
        let is_number = self.kind.is_decimal();
        let size = match &mut self.values {
            Values::Boolean(builder) => {
                let value = if is_number {
                    number.map(|digits| digits != "0")
                } else {
                    row.get(at).map_err(altered)?
                };
                builder.append_option(value);
                value.map(|_| 1)
            }
            Values::Integer(builder) => {
                let value = match is_number {
                    true => number.map(|digits| integer(digits, declared).ok_or_else(|| unfit(&digits))),
                    false => (row.get::<Option<OracleTimestamp>>(at).map_err(altered)?)
                        .map(|time| ticks(time, declared).ok_or_else(|| unfit(&time))),
                };
                let value = value.transpose()?;
                builder.append_option(value);
                value.map(|_| 8)
            }
            Values::Float(builder) => {
                let value = match self.kind {
                    Kind::BinaryDouble => row.get(at).map_err(altered)?,
                    Kind::BinaryFloat => row.get::<Option<f32>>(at).map_err(altered)?.map(f64::from),
                    _ => number.map(|digits| digits.parse().map_err(|_| unfit(&digits))).transpose()?,
                };
                builder.append_option(value);
                value.map(|_| 8)
            }
            Values::Decimal(builder) => {
                if is_copy
                    && let DataType::Decimal128(_, scale) = declared
                    && let Some((_, fraction)) = number.and_then(|digits| digits.split_once('.'))
                    && fraction.trim_end_matches('0').len() > usize::from(scale.unsigned_abs())
                {
                    return Err(ROUNDED.to_owned());
                }
                let value = number
                    .map(|digits| decimal(digits, declared).ok_or_else(|| unfit(&digits)))
                    .transpose()?;
                builder.append_option(value);
                value.map(|_| 16)
            }
            Values::Text(builder) if self.kind == Kind::RowId => {
                let value: Option<String> = row.get(at).map_err(altered)?;
                builder.append_option(value.as_ref());
                value.map(|text| text.len())
            }
            Values::Text(builder) => {
                let value: Option<&str> = if is_number { number } else { row.get(at).map_err(altered)? };
                let is_padded = matches!(self.kind, Kind::Text { is_padded: true, .. });
                builder.append_option(
                    value.map(|text| if is_padded { text.trim_end_matches(' ') } else { text }),
                );
                value.map(str::len)
            }
            Values::Bytes(builder) => {
                let value: Option<&[u8]> = row.get(at).map_err(altered)?;
                builder.append_option(value);
                value.map(<[u8]>::len)
            }
        };
        size.or(self.mapped.field.is_nullable().then_some(0)).ok_or_else(|| {
            "is declared NOT NULL, but has a NULL, as which Oracle also stores an empty string".to_owned()
        })
    }

    fn finish(self) -> Result<ArrayRef, ArrowError> {
        let declared = self.mapped.field.data_type();
        let array: ArrayRef = match self.values {
            Values::Boolean(mut builder) => Arc::new(builder.finish()),
            Values::Integer(mut builder) if matches!(declared, DataType::Time32(_)) => {
                cast(&builder.finish(), &DataType::Int32)?
            }
            Values::Integer(mut builder) => Arc::new(builder.finish()),
            Values::Float(mut builder) => Arc::new(builder.finish()),
            Values::Decimal(mut builder) => Arc::new(builder.finish()),
            Values::Text(mut builder) => Arc::new(builder.finish()),
            Values::Bytes(mut builder) => Arc::new(builder.finish()),
        };
        cast(&array, declared)
    }
}

fn integer(digits: &str, declared: &DataType) -> Option<i64> {
    let max = i64::MAX >> (64 - 8 * declared.primitive_width()?);
    digits.parse().ok().filter(|number| (-max - 1..=max).contains(number))
}

/// Rounds half up to the declared scale.
fn decimal(digits: &str, declared: &DataType) -> Option<i128> {
    let DataType::Decimal128(precision, scale) = *declared else { return None };
    let magnitude = digits.trim_start_matches('-');
    let (whole, fraction) = magnitude.split_once('.').unwrap_or((magnitude, ""));
    let mut fraction = fraction.bytes().chain(std::iter::repeat(b'0'));
    let mut kept = whole.bytes().chain(fraction.by_ref().take(usize::try_from(scale).ok()?));
    let number =
        kept.try_fold(0i128, |number, digit| number.checked_mul(10)?.checked_add((digit - b'0').into()))?;
    let number = number.checked_add((fraction.next()? >= b'5').into())?;
    (number < 10i128.pow(precision.into())).then_some(if digits.starts_with('-') { -number } else { number })
}

/// Truncates a time to the declared type.
fn ticks(time: OracleTimestamp, declared: &DataType) -> Option<i64> {
    // Oracle has no year 0, and the engine no year before Christ that it could write back.
    let time = NaiveDateTime::try_from(time).ok().filter(|_| time.year() > 0)?;
    let in_unit = |seconds: i64, unit| {
        let tick = nanoseconds(unit);
        seconds.checked_mul(1_000_000_000 / tick)?.checked_add(i64::from(time.nanosecond()) / tick)
    };
    match *declared {
        DataType::Date32 => Some(time.and_utc().timestamp().div_euclid(86_400)),
        DataType::Time32(unit) | DataType::Time64(unit) => {
            in_unit(time.num_seconds_from_midnight().into(), unit)
        }
        DataType::Timestamp(unit, _) => in_unit(time.and_utc().timestamp(), unit),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::TimeUnit;

    use super::*;

    #[test]
    fn numbers_are_rounded_or_refused() {
        let cents = |digits| decimal(digits, &DataType::Decimal128(5, 2));
        assert_eq!(["-1.005", "0.004", "12", "999.995"].map(cents), [Some(-101), Some(0), Some(1200), None]);
        assert_eq!(decimal(&"9".repeat(126), &DataType::Decimal128(38, 0)), None);
        assert_eq!(
            ["-128", "128", "1.5"].map(|digits| integer(digits, &DataType::Int8)),
            [Some(-128), None, None]
        );
    }

    #[test]
    fn times_are_truncated_or_refused() {
        let time = OracleTimestamp::new_timestamp(1969, 12, 31, 23, 59, 59, 999_999_999);
        assert_eq!(ticks(time, &DataType::Date32), Some(-1));
        assert_eq!(ticks(time, &DataType::Timestamp(TimeUnit::Millisecond, None)), Some(-1));
        let far = OracleTimestamp::new_date(9999, 12, 31);
        assert_eq!(ticks(far, &DataType::Timestamp(TimeUnit::Nanosecond, None)), None);
        assert_eq!(ticks(OracleTimestamp::new_date(1500, 2, 29), &DataType::Date32), None);
    }
}
