//! Formats values of any type the way Flink's `CAST(... AS STRING)` does.

use std::{fmt::Write, sync::Arc};

use arrow::{
    array::{
        Array, ArrayRef, AsArray, BooleanArray, Decimal128Array, Float32Array, Float64Array, Int64Array,
        MapArray, StringViewArray, StructArray,
    },
    buffer::NullBuffer,
    compute::cast,
    datatypes::{
        DataType, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit, IntervalYearMonthType,
        TimeUnit,
    },
};
use datafusion::common::{Result, exec_err, plan_err};

use super::short_text;
use crate::{
    functions::{
        argument::{Bytes, Text, texts, type_name},
        characters::push_lossy,
        date_time::{DateTimes, duration_as_interval, write_date, write_time, write_timestamp},
        exact::fits,
        numerals::{push_decimal, push_integer},
        shortest::push_real,
        zone::Zone,
    },
    sql_type::SqlType,
};

/// Formats the values of one column as strings.
#[derive(Debug)]
pub struct Writer {
    column: ArrayRef,
    nulls: Option<NullBuffer>,
    shape: Shape,
    is_legacy: bool,
}

#[derive(Debug)]
enum Shape {
    Boolean(BooleanArray),
    Integer(Int64Array),
    Float(Float32Array),
    Double(Float64Array),
    Decimal(Decimal128Array),
    Null,
    View(StringViewArray),
    /// Strings in another layout.
    Text,
    Bytes,
    Date(DateTimes),
    Time(DateTimes, usize),
    Timestamp(DateTimes, usize),
    Months,
    Interval,
    List(Box<Writer>),
    Map(Box<Writer>, Box<Writer>),
    Row(Vec<Writer>),
}

impl Writer {
    /// Creates a writer for `column`. TIMESTAMP_LTZ values are shown in `zone`.
    pub fn of(column: &ArrayRef, zone: Zone) -> Result<Writer> {
        let date_times = || DateTimes::of(column, zone);
        let shape = match column.data_type() {
            DataType::Boolean => Shape::Boolean(column.as_boolean().clone()),
            DataType::Float32 => Shape::Float(column.as_primitive().clone()),
            DataType::Float64 => Shape::Double(column.as_primitive().clone()),
            DataType::Decimal128(..) => Shape::Decimal(column.as_primitive().clone()),
            DataType::UInt64 => {
                Shape::Decimal(cast(column, &DataType::Decimal128(20, 0))?.as_primitive().clone())
            }
            DataType::Date32 => Shape::Date(date_times()?),
            DataType::Time32(unit) | DataType::Time64(unit) => Shape::Time(date_times()?, digits(*unit)),
            DataType::Timestamp(unit, _) => Shape::Timestamp(date_times()?, digits(*unit)),
            DataType::Duration(unit) => return Writer::of(&duration_as_interval(column, *unit)?, zone),
            DataType::Interval(IntervalUnit::YearMonth) => Shape::Months,
            DataType::Interval(IntervalUnit::MonthDayNano) => Shape::Interval,
            DataType::List(_) => Shape::List(Box::new(Writer::of(column.as_list::<i32>().values(), zone)?)),
            DataType::Map(..) => {
                let map: &MapArray = column.as_map();
                Shape::Map(Box::new(Writer::of(map.keys(), zone)?), Box::new(Writer::of(map.values(), zone)?))
            }
            DataType::Struct(_) => {
                let row: &StructArray = column.as_struct();
                Shape::Row(row.columns().iter().map(|field| Writer::of(field, zone)).collect::<Result<_>>()?)
            }
            other if other.is_integer() => {
                Shape::Integer(cast(column, &DataType::Int64)?.as_primitive().clone())
            }
            DataType::Utf8View => Shape::View(column.as_string_view().clone()),
            other if other.is_string() => Shape::Text,
            DataType::Binary | DataType::LargeBinary | DataType::BinaryView => Shape::Bytes,
            DataType::Null => Shape::Null,
            other => return plan_err!("there is no cast from {} to STRING", type_name(other)),
        };
        Ok(Writer { column: ArrayRef::clone(column), nulls: column.logical_nulls(), shape, is_legacy: false })
    }

    /// Shows only as many digits of a second as `declared` has.
    pub(crate) fn limit_digits(&mut self, declared: &SqlType) {
        let children: Vec<&mut Writer> = match &mut self.shape {
            Shape::Time(_, digits) | Shape::Timestamp(_, digits) => {
                *digits = declared.second_digits().map_or(*digits, usize::from);
                return;
            }
            Shape::List(items) => vec![items],
            Shape::Map(keys, values) => vec![keys, values],
            Shape::Row(fields) => fields.iter_mut().collect(),
            _ => return,
        };
        for (child, declared) in children.into_iter().zip(declared.children()) {
            child.limit_digits(&declared.sql_type);
        }
    }

    /// Uses the formats of `table.exec.legacy-cast-behaviour`, such as `(true,null)`.
    pub(crate) fn use_legacy_formats(&mut self) {
        self.is_legacy = true;
        match &mut self.shape {
            Shape::List(items) => items.use_legacy_formats(),
            Shape::Map(keys, values) => {
                keys.use_legacy_formats();
                values.use_legacy_formats();
            }
            Shape::Row(fields) => fields.iter_mut().for_each(Writer::use_legacy_formats),
            _ => {}
        }
    }

    /// Formats the whole column.
    pub fn write_all(&self) -> Result<ArrayRef> {
        match &self.shape {
            Shape::Boolean(values) if !self.is_legacy => return short_text::booleans(values),
            Shape::Integer(values) => return Ok(Arc::new(short_text::integers(values))),
            Shape::Date(_) if let Some(texts) = short_text::dates(self.column.as_primitive()) => {
                return Ok(Arc::new(texts));
            }
            _ => {}
        }
        texts(self.column.len(), |row, out| (!self.is_null(row)).then(|| self.write(row, out)).transpose())
    }

    /// Returns whether the value at `row` is NULL.
    #[inline]
    pub fn is_null(&self, row: usize) -> bool {
        self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row))
    }

    /// Appends the value at `row`, which must not be NULL.
    #[inline]
    pub fn write(&self, row: usize, out: &mut String) -> Result<()> {
        // These are the most common elements of arrays, and cost less than a call of `write_any`.
        match &self.shape {
            Shape::Integer(values) => push_integer(values.value(row), out),
            Shape::View(values) => out.push_str(values.value(row)),
            _ => return self.write_any(row, out),
        }
        Ok(())
    }

    fn write_any(&self, row: usize, out: &mut String) -> Result<()> {
        match &self.shape {
            Shape::Boolean(values) if self.is_legacy => {
                out.push_str(if values.value(row) { "true" } else { "false" })
            }
            Shape::Boolean(values) => out.push_str(if values.value(row) { "TRUE" } else { "FALSE" }),
            Shape::Integer(values) => push_integer(values.value(row), out),
            Shape::Float(values) => push_real(values.value(row), out),
            Shape::Double(values) => push_real(values.value(row), out),
            Shape::Decimal(values) => match (values.value(row), usize::try_from(values.scale())) {
                (value, Ok(scale)) if fits(value, values.precision()) => push_decimal(value, scale, out),
                _ => out.push_str(&values.value_as_string(row)),
            },
            Shape::Null => {}
            Shape::View(_) | Shape::Text => {
                out.push_str(Text::of(&self.column)?.get(row).unwrap_or_default())
            }
            Shape::Bytes => {
                let bytes = Bytes::of(&self.column)?.get(row).unwrap_or_default();
                push_lossy(bytes, out);
            }
            Shape::Date(date_times) => {
                date_times.get(row)?.into_iter().for_each(|date_time| write_date(date_time, out))
            }
            Shape::Time(date_times, digits) => {
                // Flink 2.2 shows no fraction of a TIME, so show one only if it is not zero.
                date_times.get(row)?.into_iter().for_each(|date_time| {
                    let whole = chrono::Timelike::nanosecond(&date_time) == 0;
                    write_time(date_time, if whole { 0 } else { *digits }, out);
                });
            }
            Shape::Timestamp(date_times, digits) => {
                date_times
                    .get(row)?
                    .into_iter()
                    .for_each(|date_time| write_timestamp(date_time, *digits, out));
            }
            Shape::Months => {
                write_months(self.column.as_primitive::<IntervalYearMonthType>().value(row), out)
            }
            Shape::Interval => {
                write_interval(self.column.as_primitive::<IntervalMonthDayNanoType>().value(row), out)?
            }
            Shape::List(items) => {
                let offsets = self.column.as_list::<i32>().value_offsets();
                write_joined(
                    ["[", ", ", "]"],
                    offsets[row] as usize..offsets[row + 1] as usize,
                    out,
                    |item, out| items.write_or_null(item, out),
                )?;
            }
            Shape::Map(keys, values) => {
                let offsets = self.column.as_map().value_offsets();
                write_joined(
                    ["{", ", ", "}"],
                    offsets[row] as usize..offsets[row + 1] as usize,
                    out,
                    |item, out| {
                        keys.write_or_null(item, out)?;
                        out.push('=');
                        values.write_or_null(item, out)
                    },
                )?;
            }
            Shape::Row(fields) => {
                let separator = if self.is_legacy { "," } else { ", " };
                write_joined(["(", separator, ")"], 0..fields.len(), out, |field, out| {
                    fields[field].write_or_null(row, out)
                })?;
            }
        }
        Ok(())
    }

    fn write_or_null(&self, row: usize, out: &mut String) -> Result<()> {
        if self.is_null(row) {
            out.push_str(if self.is_legacy { "null" } else { "NULL" });
            return Ok(());
        }
        self.write(row, out)
    }
}

fn write_joined(
    [open, separator, close]: [&str; 3],
    items: std::ops::Range<usize>,
    out: &mut String,
    mut write: impl FnMut(usize, &mut String) -> Result<()>,
) -> Result<()> {
    out.push_str(open);
    for (index, item) in items.enumerate() {
        if index > 0 {
            out.push_str(separator);
        }
        write(item, out)?;
    }
    out.push_str(close);
    Ok(())
}

/// Returns the number of fractional second digits in `unit`.
fn digits(unit: TimeUnit) -> usize {
    match unit {
        TimeUnit::Second => 0,
        TimeUnit::Millisecond => 3,
        TimeUnit::Microsecond => 6,
        TimeUnit::Nanosecond => 9,
    }
}

/// Writes a number as Java's `Double.toString` does: `1.0`, `1.0E20`.
pub fn write_double(value: f64, out: &mut String) {
    push_real(value, out);
}

fn write_months(months: i32, out: &mut String) {
    let (sign, months) = (if months < 0 { '-' } else { '+' }, months.unsigned_abs());
    let _ = write!(out, "{sign}{}-{:02}", months / 12, months % 12);
}

fn write_interval(interval: IntervalMonthDayNano, out: &mut String) -> Result<()> {
    if interval.days == 0 && interval.nanoseconds == 0 && interval.months != 0 {
        write_months(interval.months, out);
        return Ok(());
    }
    if interval.months != 0 {
        return exec_err!("cannot cast an interval with both months and days to a string: {interval:?}");
    }
    let millis = i64::from(interval.days) * 86_400_000 + interval.nanoseconds / 1_000_000;
    let (sign, millis) = (if millis < 0 { '-' } else { '+' }, millis.unsigned_abs());
    let (seconds, fraction) = (millis / 1000, millis % 1000);
    let (hours, minutes) = (seconds / 3600 % 24, seconds / 60 % 60);
    let _ =
        write!(out, "{sign}{} {hours:02}:{minutes:02}:{:02}.{fraction:03}", seconds / 86_400, seconds % 60);
    Ok(())
}

#[cfg(test)]
mod tests {
    use arrow::array::Date32Array;

    use super::*;

    #[test]
    fn whole_columns_look_as_their_rows_do() {
        let dates =
            |days: &[i32]| Arc::new(Date32Array::from_iter(days.iter().map(|day| Some(*day)).chain([None])));
        let spread: Vec<i32> = (-719_528..2_932_897).step_by(997).chain([2_932_896]).collect();
        let integers = (0..64).flat_map(|shift| [Some(i64::MIN >> shift), None, Some(i64::MAX >> shift)]);
        let columns: [ArrayRef; 5] = [
            dates(&spread),
            dates(&[0, -719_529]),
            dates(&[0, 2_932_897]),
            Arc::new(Int64Array::from_iter(integers)),
            Arc::new(BooleanArray::from(vec![Some(true), None, Some(false), Some(true)])),
        ];
        for whole in columns {
            for column in [whole.slice(0, 0), whole.slice(1, whole.len() - 1), whole] {
                let writer = Writer::of(&column, Zone::UTC).unwrap();
                let rows = texts(column.len(), |row, out| {
                    column.is_valid(row).then(|| writer.write_any(row, out)).transpose()
                });
                let found = writer.write_all().unwrap();
                found.to_data().validate_full().unwrap();
                assert_eq!(&found, &rows.unwrap());
            }
        }
    }
}
