//! Formats and parses timestamps by a pattern, in the session's time zone.

use arrow::{
    array::ArrayRef,
    datatypes::{DataType, Int64Type, TimeUnit},
};
use chrono::{DateTime, Datelike, FixedOffset, NaiveDateTime, TimeDelta};
use datafusion::common::{Result, exec_datafusion_err, exec_err};
use thalweg_hiveql::{
    Dialect,
    functions::date_pattern::{self, PatternItem, Purpose},
};
use thalweg_plan::functions::{
    argument::{Call, Kind, Text, numbers, texts},
    builtin::Builtin,
    date_time::{DateTimes, timestamps},
    numerals::push_padded,
    prepared::Prepared,
    temporal::java_pattern::{week_year, write_field},
    zone::Zone,
};

use super::{
    declare::{both, one, or_null},
    pattern_parser::{YEAR_MAX, parse},
};

/// Returns the kernels of this file.
pub fn functions() -> Vec<Builtin> {
    [
        both!(date_format, &[Kind::Any, Kind::Text], DataType::Utf8View),
        both!(from_unixtime, &[Kind::Integer, Kind::Text], DataType::Utf8View),
        both!(unix_timestamp, &[Kind::Text; 2], DataType::Int64),
        both!(epoch_seconds, &[Kind::Any], DataType::Int64),
        one(
            "spark_to_timestamp",
            to_timestamp,
            &[Kind::Text; 2],
            DataType::Timestamp(TimeUnit::Microsecond, None),
        ),
    ]
    .concat()
}

/// Parses a date pattern.
pub fn pattern(source: &str, purpose: Purpose, dialect: Dialect) -> Result<Vec<PatternItem>> {
    date_pattern::parse(source, purpose, dialect).map_err(|error| exec_datafusion_err!("{error}"))
}

/// Returns a reader of a column's dates or timestamps as UTC times. Those without a zone are in `zone`.
pub fn instants(
    column: &ArrayRef,
    zone: Zone,
) -> Result<impl Fn(usize) -> Result<Option<NaiveDateTime>> + use<>> {
    let zone = if matches!(column.data_type(), DataType::Timestamp(_, Some(_))) { Zone::UTC } else { zone };
    let values = DateTimes::of(column, Zone::UTC)?;
    Ok(move |row| match values.get(row)? {
        Some(value) if value.year().abs() > YEAR_MAX => exec_err!("timestamp out of range: {value}"),
        value => Ok(value.map(|value| zone.instant(value))),
    })
}

/// Returns the local time that stands for an instant. Fails in the hour that repeats when clocks are set back,
/// because its local times stand for the hour before.
pub fn local_time(instant: NaiveDateTime, zone: Zone) -> Result<NaiveDateTime> {
    let local = zone.local(instant);
    if zone.instant(local) != instant {
        return exec_err!(
            "{local} occurs twice at the end of daylight saving time, which is not supported; SET TIME ZONE \
             'UTC', and use `from_utc_timestamp`"
        );
    }
    Ok(local)
}

/// Fails if a column has a local time that stands for two instants. Spark knows which one it has read.
pub fn check_unambiguous(column: &ArrayRef, zone: Zone) -> Result<()> {
    if zone == Zone::UTC || !matches!(column.data_type(), DataType::Timestamp(_, None)) {
        return Ok(());
    }
    let instant = instants(column, zone)?;
    for row in 0..column.len() {
        if let Some(first) = instant(row)? {
            local_time(first + TimeDelta::hours(1), zone)?;
        }
    }
    Ok(())
}

fn date_format(call: &Call, dialect: Dialect) -> Result<ArrayRef> {
    format(call, dialect, &instants(&call.column(0)?, Zone::of_session(call.config))?)
}

fn from_unixtime(call: &Call, dialect: Dialect) -> Result<ArrayRef> {
    let seconds = call.integers(0)?;
    format(call, dialect, &|row| {
        let seconds = or_null!(seconds.get(row));
        match DateTime::from_timestamp(seconds, 0).map(|instant| instant.naive_utc()) {
            Some(instant) if instant.year().abs() <= YEAR_MAX => Ok(Some(instant)),
            _ => exec_err!("`from_unixtime` was given {seconds}, which is out of range; it takes seconds"),
        }
    })
}

fn format(
    call: &Call,
    dialect: Dialect,
    instant: &dyn Fn(usize) -> Result<Option<NaiveDateTime>>,
) -> Result<ArrayRef> {
    let zone = Zone::of_session(call.config);
    let mut patterns = Prepared::new(call.text(1)?);
    texts(call.rows, |row, out| {
        let items = or_null!(patterns.try_get(row, |source| pattern(source, Purpose::Format, dialect))?);
        write(items, or_null!(instant(row)?), zone, out).map(Some)
    })
}

/// Appends a UTC time as the local time of `zone`.
pub fn write(items: &[PatternItem], instant: NaiveDateTime, zone: Zone, out: &mut String) -> Result<()> {
    let local = zone.local(instant);
    for item in items {
        match *item {
            PatternItem::Literal(literal) => out.push(literal),
            PatternItem::Optional(ref items) => write(items, instant, zone, out)?,
            PatternItem::Field('y', count) => write_year(local.year_ce().1 as i32, count, out),
            PatternItem::Field('u', count) => write_year(local.year(), count, out),
            PatternItem::Field('Y', count) => write_year(week_year(local), count, out),
            PatternItem::Field('z', _) => match zone.abbreviation(instant) {
                name if name.contains(['+', '-']) => {
                    return exec_err!(
                        "the date pattern letter `z` is not supported in this time zone; use `XXX`"
                    );
                }
                name => out.push_str(&name),
            },
            PatternItem::Field(letter @ ('X' | 'x' | 'Z'), count) => {
                let offset = FixedOffset::east_opt(zone.offset_at(instant));
                write_field(letter, count, local, offset.map(Zone::Fixed), out)?;
            }
            PatternItem::Field(letter, count) => write_field(letter, count, local, None, out)?,
        }
    }
    Ok(())
}

/// A year that is wider than four or more letters gets a sign. Scripts that take milliseconds for seconds see it.
fn write_year(year: i32, count: usize, out: &mut String) {
    if count == 2 {
        return push_padded((year.abs() % 100).into(), count, out);
    }
    if year < 0 || (count >= 4 && year >= 10_i32.pow(count as u32)) {
        out.push(if year < 0 { '-' } else { '+' });
    }
    push_padded(year.abs().into(), count, out);
}

/// Hive rounds down, and Spark towards 1970.
fn seconds(instant: NaiveDateTime, dialect: Dialect) -> i64 {
    match dialect {
        Dialect::Hive => instant.and_utc().timestamp(),
        Dialect::Spark => instant.and_utc().timestamp_micros() / 1_000_000,
    }
}

fn epoch_seconds(call: &Call, dialect: Dialect) -> Result<ArrayRef> {
    if dialect.has_zoned_timestamps() {
        check_unambiguous(&call.column(0)?, Zone::of_session(call.config))?;
    }
    let instant = instants(&call.column(0)?, Zone::of_session(call.config))?;
    numbers::<Int64Type>(call.rows, |row| Ok(instant(row)?.map(|instant| seconds(instant, dialect))))
}

/// Returns a reader of the first argument's strings as UTC times.
fn parsed<'a>(
    call: &Call<'a>,
    dialect: Dialect,
) -> Result<impl FnMut(usize) -> Result<Option<NaiveDateTime>> + use<'a>> {
    let zone = Zone::of_session(call.config);
    let text = call.text(0)?;
    let mut patterns =
        Prepared::new(if call.has(1) { call.text(1)? } else { Text::Constant(Some(date_pattern::DEFAULT)) });
    Ok(move |row| {
        let items = or_null!(patterns.try_get(row, |source| pattern(source, Purpose::Parse, dialect))?);
        parse(or_null!(text.get(row)), items, dialect, zone)
    })
}

fn unix_timestamp(call: &Call, dialect: Dialect) -> Result<ArrayRef> {
    if dialect == Dialect::Hive && !call.has(1) {
        return hive_unix_timestamp_without_pattern(call);
    }
    let mut instant = parsed(call, dialect)?;
    numbers::<Int64Type>(call.rows, |row| Ok(instant(row)?.map(|instant| seconds(instant, dialect))))
}

/// Hive accepts two forms, and resolves them as strictly as Spark would.
fn hive_unix_timestamp_without_pattern(call: &Call) -> Result<ArrayRef> {
    let zone = Zone::of_session(call.config);
    let text = call.text(0)?;
    let plain = pattern("y-M-d H:m:s[.SSSSSSSSS]", Purpose::Parse, Dialect::Spark)?;
    let iso = pattern("yyyy-MM-dd'T'HH:mm[:ss[.SSSSSSSSS]]", Purpose::Parse, Dialect::Spark)?;
    numbers::<Int64Type>(call.rows, |row| {
        let text = or_null!(text.get(row)).trim_matches(|character| character <= ' ');
        let instant = parse(text, if text.contains(' ') { &plain } else { &iso }, Dialect::Spark, zone)?;
        Ok(instant.map(|instant| seconds(instant, Dialect::Hive)))
    })
}

fn to_timestamp(call: &Call) -> Result<ArrayRef> {
    let zone = Zone::of_session(call.config);
    let mut instant = parsed(call, Dialect::Spark)?;
    timestamps(call.return_type, zone, call.rows, |row| {
        instant(row)?.map(|instant| local_time(instant, zone)).transpose()
    })
}
