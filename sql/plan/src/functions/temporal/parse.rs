//! The functions that convert strings and numbers to dates and timestamps.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, ArrowPrimitiveType, AsArray},
    datatypes::{DataType, Date32Type, Int64Type, TimestampMillisecondType},
};
use chrono::NaiveDateTime;
use datafusion::common::{Result, exec_err, plan_err};

use super::java_pattern::{Dialect, Parsed, Pattern, default_parser};
use crate::functions::{
    argument::{Call, Kind, Numbers, numbers},
    conversion::{parse_date, parse_timestamp},
    date_time::{days_of, timestamps},
    prepared::Prepared,
    zone::Zone,
};

/// Implements the SQL function `TO_DATE(string [, pattern])`.
pub fn to_date(call: &Call) -> Result<ArrayRef> {
    let mut read = reader(call, Dialect::SimpleDateFormat, |text| parse_date(text).map(Parsed::local))?;
    numbers::<Date32Type>(call.rows, |row| Ok(read(row)?.map(|parsed| days_of(parsed.local))))
}

/// Implements the SQL function `TO_TIMESTAMP(string [, pattern])`.
pub fn to_timestamp(call: &Call) -> Result<ArrayRef> {
    let mut read = reader(call, Dialect::DateTimeFormatter, |text| parse_timestamp(text).map(Parsed::local))?;
    timestamps(call.return_type, Zone::UTC, call.rows, |row| Ok(read(row)?.map(|parsed| parsed.local)))
}

/// Implements the SQL function `UNIX_TIMESTAMP(string [, pattern])`.
pub fn unix_timestamp(call: &Call) -> Result<ArrayRef> {
    let zone = Zone::of_session(call.config);
    let text = call.text(0)?;
    let parse = default_parser()?;
    let mut read = reader(call, Dialect::SimpleDateFormat, move |text| parse(text).map(Parsed::local))?;
    numbers::<Int64Type>(call.rows, |row| {
        if text.get(row).is_none() {
            return Ok(None);
        }
        let seconds = |instant: NaiveDateTime| instant.and_utc().timestamp();
        Ok(Some(read(row)?.map_or(i64::MIN, |parsed| seconds(parsed.instant(zone)))))
    })
}

/// Coerces the arguments of [`to_timestamp_ltz`], for both its numeric and its string form.
pub fn to_timestamp_ltz_arguments(given: &[DataType]) -> Result<Vec<DataType>> {
    let kinds: &[Kind] = match given {
        [first, ..] if first.is_numeric() => {
            &[if first.is_integer() { Kind::Integer } else { Kind::Double }, Kind::Integer]
        }
        _ => &[Kind::Text, Kind::Text, Kind::Text],
    };
    let coerced: Option<Vec<_>> = given.iter().zip(kinds).map(|(given, kind)| kind.coerce(given)).collect();
    match coerced {
        Some(coerced) if !given.is_empty() && given.len() <= kinds.len() => Ok(coerced),
        _ => plan_err!("wrong arguments"),
    }
}

/// Implements `TO_TIMESTAMP_LTZ(number [, precision])` and `TO_TIMESTAMP_LTZ(string [, pattern [, zone]])`.
pub fn to_timestamp_ltz(call: &Call) -> Result<ArrayRef> {
    if call.arguments[0].data_type().is_string() {
        return text_to_timestamp_ltz(call);
    }
    let precisions = if call.has(1) { call.integers(1)? } else { Numbers::Constant(Some(3)) };
    let millis = match call.arguments[0].data_type().is_integer() {
        true => to_millis(call.integers(0)?, precisions, call.rows, i64::checked_mul)?,
        false => to_millis(call.doubles(0)?, precisions, call.rows, |count, unit| {
            Some((count * unit as f64) as i64)
        })?,
    };
    Ok(Arc::new(millis.as_primitive::<TimestampMillisecondType>().clone().with_timezone("UTC")))
}

fn to_millis<T: ArrowPrimitiveType>(
    counts: Numbers<T>,
    precisions: Numbers<Int64Type>,
    rows: usize,
    multiply: impl Fn(T::Native, i64) -> Option<i64>,
) -> Result<ArrayRef> {
    numbers::<TimestampMillisecondType>(rows, |row| match counts.get(row).zip(precisions.get(row)) {
        None => Ok(None),
        Some((count, 0)) => Ok(multiply(count, 1000)),
        Some((count, 3)) => Ok(multiply(count, 1)),
        Some((_, precision)) => {
            exec_err!("TO_TIMESTAMP_LTZ takes 0 (seconds) or 3 (milliseconds) as precision, not {precision}")
        }
    })
}

/// As in Flink, a string without a zone is interpreted in UTC, not in the session time zone.
fn text_to_timestamp_ltz(call: &Call) -> Result<ArrayRef> {
    let mut zones = call.has(2).then(|| call.text(2)).transpose()?.map(Prepared::new);
    let mut read = reader(call, Dialect::DateTimeFormatter, |text| parse_timestamp(text).map(Parsed::local))?;
    timestamps(call.return_type, Zone::UTC, call.rows, |row| {
        let zone = match &mut zones {
            Some(zones) => zones.get(row, Zone::named_or_utc).copied(),
            None => Some(Zone::UTC),
        };
        Ok(read(row)?.zip(zone).map(|(parsed, zone)| parsed.instant(zone)))
    })
}

/// Returns a closure that parses a row's string with the pattern in the second argument, or with `default` if
/// there is no such argument.
fn reader<'a>(
    call: &'a Call<'a>,
    dialect: Dialect,
    default: impl Fn(&str) -> Option<Parsed> + 'a,
) -> Result<impl FnMut(usize) -> Result<Option<Parsed>> + 'a> {
    let text = call.text(0)?;
    let mut patterns = call.has(1).then(|| call.text(1)).transpose()?.map(Prepared::new);
    Ok(move |row| {
        let Some(text) = text.get(row) else { return Ok(None) };
        match &mut patterns {
            None => Ok(default(text)),
            Some(patterns) => {
                let pattern = patterns.try_get(row, |source| Pattern::parse(source, dialect))?;
                // If the pattern does not match, Flink tries the standard form, with a year of four digits.
                let standard = || match (dialect, text.trim_start().find('-')) {
                    (Dialect::DateTimeFormatter, Some(4)) => default(text),
                    _ => None,
                };
                let Some(pattern) = pattern else { return Ok(None) };
                let parsed = pattern.parse_text(text).or_else(standard);
                if parsed.is_none() {
                    pattern.check_readable()?;
                }
                Ok(parsed)
            }
        }
    })
}
