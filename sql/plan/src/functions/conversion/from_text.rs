//! Casts from strings to other types, following Flink's parsing rules.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray},
    datatypes::{
        DataType, Date32Type, Decimal128Type, Float32Type, Float64Type, Int8Type, Int16Type, Int32Type,
        Int64Type, Time64NanosecondType,
    },
};
use chrono::{NaiveDate, NaiveDateTime, NaiveTime};
use datafusion::common::{Result, plan_err};

use super::{Session, decimal::parse_decimal};
use crate::functions::{
    argument::{Text, booleans, numbers, type_name},
    date_time::{days_of, timestamps},
};

/// Casts a string column to `target`.
pub fn cast(column: &ArrayRef, target: &DataType, session: &Session) -> Result<ArrayRef> {
    let (text, rows) = (Text::of(column)?, column.len());
    /// Builds the result column by applying one parser to every row.
    macro_rules! read {
        ($build:expr, $parse:expr) => {
            $build(rows, |row| {
                let Some(text) = text.get(row) else { return Ok(None) };
                session.check_converted($parse(text), text, target)
            })
        };
    }
    match target {
        DataType::Boolean => read!(booleans, parse_boolean),
        DataType::Int8 => read!(numbers::<Int8Type>, parse_integer::<i8>),
        DataType::Int16 => read!(numbers::<Int16Type>, parse_integer::<i16>),
        DataType::Int32 => read!(numbers::<Int32Type>, parse_integer::<i32>),
        DataType::Int64 => read!(numbers::<Int64Type>, parse_integer::<i64>),
        DataType::Float32 => {
            read!(numbers::<Float32Type>, |text| parse_double(text).map(|value| value as f32))
        }
        DataType::Float64 => read!(numbers::<Float64Type>, parse_double),
        DataType::Date32 => read!(numbers::<Date32Type>, |text: &str| parse_date(text).map(days_of)),
        DataType::Time32(_) | DataType::Time64(_) => {
            let times = read!(numbers::<Time64NanosecondType>, |text: &str| {
                let time = parse_time(text.trim())?;
                (time - NaiveTime::MIN).num_nanoseconds()
            })?;
            Ok(arrow::compute::cast(&times, target)?)
        }
        DataType::Timestamp(..) => timestamps(target, session.zone, rows, |row| {
            let Some(text) = text.get(row) else { return Ok(None) };
            session.check_converted(parse_timestamp(text), text, target)
        }),
        DataType::Decimal128(precision, scale) => {
            let values = read!(numbers::<Decimal128Type>, |text| parse_decimal(text, *precision, *scale))?;
            let values = values.as_primitive::<Decimal128Type>().clone();
            Ok(Arc::new(values.with_precision_and_scale(*precision, *scale)?))
        }
        _ => plan_err!("there is no cast from STRING to {}", type_name(target)),
    }
}

fn parse_boolean(text: &str) -> Option<bool> {
    let is_among = |words: [&str; 5]| words.iter().any(|word| text.eq_ignore_ascii_case(word));
    match is_among(["true", "t", "y", "yes", "1"]) {
        true => Some(true),
        false => is_among(["false", "f", "n", "no", "0"]).then_some(false),
    }
}

/// Parses an integer. A fractional part is accepted and truncated.
fn parse_integer<T: TryFrom<i64>>(text: &str) -> Option<T> {
    if let Ok(value) = text.parse::<i64>() {
        return T::try_from(value).ok();
    }
    let text = text.trim();
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits_only = fraction.bytes().all(|byte| byte.is_ascii_digit());
    let whole = if matches!(whole, "" | "-" | "+") && !fraction.is_empty() { "0" } else { whole };
    digits_only.then(|| whole.parse::<i64>().ok()).flatten().and_then(|value| T::try_from(value).ok())
}

/// Parses a number like Java's `Double.parseDouble`.
fn parse_double(text: &str) -> Option<f64> {
    let text = text.trim();
    let (sign, digits) = match text.strip_prefix('-') {
        Some(digits) => (-1.0, digits),
        None => (1.0, text.strip_prefix('+').unwrap_or(text)),
    };
    match digits {
        "NaN" => Some(f64::NAN),
        "Infinity" => Some(sign * f64::INFINITY),
        _ if digits.starts_with(|first: char| first.is_ascii_digit() || first == '.') => digits
            .strip_suffix(['d', 'D', 'f', 'F'])
            .unwrap_or(digits)
            .parse::<f64>()
            .ok()
            .map(|value| sign * value),
        _ => None,
    }
}

/// Parses a date such as `2020-01-05`, `2020-1-5`, `2020-01` or `2020`. Anything after a space or `T` is
/// ignored.
pub fn parse_date(text: &str) -> Option<NaiveDateTime> {
    full_date(text).map(NaiveDateTime::from).or_else(|| parse_any_date(text))
}

fn parse_any_date(text: &str) -> Option<NaiveDateTime> {
    let text = text.trim();
    let date = text.split([' ', 'T']).next()?;
    let mut parts = date.splitn(3, '-').map(|part| digits(part, 4));
    let (year, month, day) =
        (parts.next()??, parts.next().unwrap_or(Some(1))?, parts.next().unwrap_or(Some(1))?);
    NaiveDate::from_ymd_opt(year as i32, month, day)?.and_hms_opt(0, 0, 0)
}

/// Parses a time such as `10:11:12.345`, `10:11` or `10`.
fn parse_time(text: &str) -> Option<NaiveTime> {
    let (clock, fraction) = text.split_once('.').unwrap_or((text, ""));
    let mut parts = clock.splitn(3, ':').map(|part| digits(part, 2));
    let (hour, minute, second) =
        (parts.next()??, parts.next().unwrap_or(Some(0))?, parts.next().unwrap_or(Some(0))?);
    NaiveTime::from_hms_nano_opt(hour, minute, second, parse_fraction(fraction)?)
}

/// Parses a date with an optional time that includes seconds, such as `2020-01-05 10:11:12.5`. A day from 29
/// to 31 is clamped to the last day of the month.
pub fn parse_timestamp(text: &str) -> Option<NaiveDateTime> {
    full_timestamp(text).or_else(|| parse_any_timestamp(text))
}

fn parse_any_timestamp(text: &str) -> Option<NaiveDateTime> {
    let text = text.trim();
    let (date, time) = text.split_once(' ').unwrap_or((text, "0:0:0"));
    let mut parts = date.splitn(3, '-').map(|part| digits(part, 4));
    let (year, month, day) = (parts.next()??, parts.next()??, parts.next()??);
    let last_day = || {
        (28..=30)
            .rev()
            .filter(|_| (29..=31).contains(&day))
            .find_map(|day| NaiveDate::from_ymd_opt(year as i32, month, day))
    };
    let date = NaiveDate::from_ymd_opt(year as i32, month, day).or_else(last_day)?;
    let time = time.trim_start();
    if time == "24:00:00" {
        return date.succ_opt().map(NaiveDateTime::from);
    }
    (time.matches(':').count() == 2).then(|| parse_time(time)).flatten().map(|time| date.and_time(time))
}

/// Parses exactly `yyyy-MM-dd`, which needs no search for separators.
#[inline]
fn full_date(text: &str) -> Option<NaiveDate> {
    let [y1, y2, y3, y4, b'-', m1, m2, b'-', d1, d2] = *text.as_bytes() else { return None };
    NaiveDate::from_ymd_opt((pair(y1, y2)? * 100 + pair(y3, y4)?) as i32, pair(m1, m2)?, pair(d1, d2)?)
}

/// Parses exactly `yyyy-MM-dd HH:mm:ss`, with an optional fraction.
#[inline]
fn full_timestamp(text: &str) -> Option<NaiveDateTime> {
    let (date, rest) = text.split_at_checked(10)?;
    let (clock, fraction) = rest.split_at_checked(9)?;
    let [b' ', h1, h2, b':', m1, m2, b':', s1, s2] = *clock.as_bytes() else { return None };
    let nanos = if fraction.is_empty() { 0 } else { parse_fraction(fraction.strip_prefix('.')?)? };
    full_date(date)?.and_hms_nano_opt(pair(h1, h2)?, pair(m1, m2)?, pair(s1, s2)?, nanos)
}

#[inline]
fn pair(tens: u8, ones: u8) -> Option<u32> {
    (tens.is_ascii_digit() && ones.is_ascii_digit()).then(|| u32::from((tens - b'0') * 10 + (ones - b'0')))
}

fn digits(text: &str, max_digits: usize) -> Option<u32> {
    let valid = (1..=max_digits).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
    valid.then(|| text.parse().ok()).flatten()
}

/// Converts the digits of a fractional second to nanoseconds. Digits after the ninth are dropped.
fn parse_fraction(text: &str) -> Option<u32> {
    if !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let kept = &text[..text.len().min(9)];
    match kept {
        "" => Some(0),
        _ => Some(kept.parse::<u32>().ok()? * 10_u32.pow(9 - kept.len() as u32)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_full_forms_agree_with_the_general_ones(
            date in "[0-9]{4}-(0[0-9]|1[0-3a])-[0-3][0-9]",
            time in "( [0-2][0-9]:[0-6][0-9]:[0-6][0-9](\\.[0-9]{0,11})?[ é]?)?",
        ) {
            let text = date + &time;
            prop_assert_eq!(parse_date(&text), parse_any_date(&text));
            prop_assert_eq!(parse_timestamp(&text), parse_any_timestamp(&text));
        }
    }
}
