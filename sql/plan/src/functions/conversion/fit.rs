//! Fits values to the limits of a SQL type: cuts and pads strings, and cuts the fraction of a second.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray},
    compute::cast,
    datatypes::{DataType, Int64Type, Time32MillisecondType},
};
use datafusion::common::{Result, exec_err};

use super::nested::map_children;
use crate::{
    functions::{
        argument::{Bytes, Text, binaries, slices, texts},
        characters::{self, split_after},
        date_time::per_second,
    },
    sql_type::SqlType,
};

/// Fits a column that already has the Arrow type of `target`.
pub fn fit(column: &ArrayRef, target: &SqlType) -> Result<ArrayRef> {
    match target {
        _ if !target.has_limits() => Ok(Arc::clone(column)),
        SqlType::Char(length) => pad_text(column, *length as usize, true),
        SqlType::Varchar(length) => cut_text(column, *length as usize),
        SqlType::Binary(length) => resize_bytes(column, |_| *length as usize),
        SqlType::Varbinary(length) => resize_bytes(column, |found| found.min(*length as usize)),
        SqlType::Time(digits) | SqlType::Timestamp(digits) | SqlType::TimestampLtz(digits) => {
            cut_fraction(column, 10_i64.pow(u32::from(*digits)))
        }
        _ => map_children(column, column.data_type(), &|position, child, _| {
            target.child(position).map_or_else(|| Ok(Arc::clone(child)), |target| fit(child, target))
        }),
    }
}

/// Pads a column to the length of a `CHAR` or `BINARY`, and keeps longer values.
pub fn pad(column: &ArrayRef, target: &SqlType) -> Result<ArrayRef> {
    match target {
        SqlType::Char(length) => pad_text(column, *length as usize, false),
        SqlType::Binary(length) => resize_bytes(column, |found| found.max(*length as usize)),
        _ => Ok(Arc::clone(column)),
    }
}

fn cut_text(column: &ArrayRef, length: usize) -> Result<ArrayRef> {
    // No string has more characters than bytes, and views hold their lengths.
    if column.as_string_view_opt().is_some_and(|views| views.lengths().all(|bytes| bytes as usize <= length))
    {
        return Ok(Arc::clone(column));
    }
    let text = Text::of(column)?;
    slices(column.len(), |row| Ok(text.get(row).map(|text| split_after(text, length).0)))
}

fn pad_text(column: &ArrayRef, length: usize, cuts: bool) -> Result<ArrayRef> {
    let text = Text::of(column)?;
    texts(column.len(), |row, out| {
        let Some(text) = text.get(row) else { return Ok(None) };
        let text = if cuts { split_after(text, length).0 } else { text };
        out.push_str(text);
        out.extend(std::iter::repeat_n(' ', length.saturating_sub(characters::length(text))));
        Ok(Some(()))
    })
}

fn resize_bytes(column: &ArrayRef, length: impl Fn(usize) -> usize) -> Result<ArrayRef> {
    if length(0).saturating_mul(column.len()) > i32::MAX as usize {
        return exec_err!("a batch of BINARY({}) values exceeds 2 GB; use VARBINARY or BYTES", length(0));
    }
    let bytes = Bytes::of(column)?;
    binaries(column.len(), |row, out| {
        Ok(bytes.get(row).map(|bytes| {
            out.extend_from_slice(bytes);
            out.resize(length(bytes.len()), 0);
        }))
    })
}

/// Rounds times or timestamps down to one of so many steps in a second, also before 1970.
pub fn cut_fraction(column: &ArrayRef, steps_per_second: i64) -> Result<ArrayRef> {
    let (DataType::Timestamp(unit, _) | DataType::Time32(unit) | DataType::Time64(unit)) = column.data_type()
    else {
        return exec_err!("{} has no fraction of a second", column.data_type());
    };
    let step = (per_second(*unit) / steps_per_second).max(1);
    if step == 1 {
        return Ok(Arc::clone(column));
    }
    if let Some(times) = column.as_primitive_opt::<Time32MillisecondType>() {
        return Ok(Arc::new(times.unary::<_, Time32MillisecondType>(|time| time - time % step as i32)));
    }
    let counts = cast(column, &DataType::Int64)?;
    let floor = |count: i64| count.saturating_sub(count.rem_euclid(step));
    Ok(cast(&counts.as_primitive::<Int64Type>().unary::<_, Int64Type>(floor), column.data_type())?)
}
