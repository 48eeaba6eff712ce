//! `FLOOR` and `CEIL` of a date, time or timestamp to a unit.
//!
//! As in Flink, weeks start on Sunday, and units longer than a day ignore the time of day. For example, the
//! ceiling of Sunday 10:00 to `WEEK` is 00:00 on that same Sunday.

use arrow::{
    array::{ArrayRef, Int64Array},
    datatypes::{DataType, Date32Type},
};
use chrono::{Datelike, Days, Months, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Timelike};
use datafusion::common::{Result, exec_datafusion_err, exec_err};

use super::{add::times, unit::Unit};
use crate::functions::{
    argument::{Call, numbers},
    date_time::{DateTimes, days_of, timestamps},
    prepared::Prepared,
    ticks::{DAY_NANOS, Ticks, first_day, month_and_day},
    zone::Zone,
};

/// Implements the SQL function `FLOOR(timepoint TO unit)`.
pub fn floor(call: &Call) -> Result<ArrayRef> {
    round_ticks(call, Direction::Down).map_or_else(|| round(call, floor_date_time), Ok)
}

/// Implements the SQL function `CEIL(timepoint TO unit)`.
pub fn ceil(call: &Call) -> Result<ArrayRef> {
    round_ticks(call, Direction::Up).map_or_else(|| round(call, ceil_date_time), Ok)
}

#[derive(Clone, Copy, PartialEq)]
enum Direction {
    Down,
    Up,
}

/// Rounds to a constant unit that divides a day, or is a month, a quarter or a year.
fn round_ticks(call: &Call, direction: Direction) -> Option<ArrayRef> {
    let unit = Unit::constant(call.text(1).ok()?)?;
    let ticks = Ticks::of(&call.column(0).ok()?, Zone::of_session(call.config))?;
    let counts = match unit {
        Unit::Month => round_to_months::<1>(&ticks, direction),
        Unit::Quarter => round_to_months::<3>(&ticks, direction),
        Unit::Year => round_to_months::<12>(&ticks, direction),
        _ => {
            let step = ticks.per(unit.nanos().filter(|nanos| *nanos <= DAY_NANOS)?)?;
            let lead = if direction == Direction::Up { step - 1 } else { 0 };
            ticks.counts.unary(|count| (count + lead).div_euclid(step) * step)
        }
    };
    Ticks { counts, ..ticks }.into_column(call.return_type)
}

fn round_to_months<const MONTHS: i32>(ticks: &Ticks, direction: Direction) -> Int64Array {
    let per_day = DAY_NANOS / ticks.nanos;
    // The ceiling of a day is the start of the unit after that of the day before.
    let (back, forward) = if direction == Direction::Up { (1, MONTHS) } else { (0, 0) };
    ticks.map_days(|days| {
        let start = month_and_day(days - back).0.div_euclid(MONTHS) * MONTHS;
        i64::from(first_day(start + forward)) * per_day
    })
}

fn round(call: &Call, round: impl Fn(NaiveDateTime, Unit) -> Option<NaiveDateTime>) -> Result<ArrayRef> {
    let mut units = Prepared::new(call.text(1)?);
    let zone = Zone::of_session(call.config);
    let date_times = DateTimes::of(&call.column(0)?, zone)?;
    let is_time = matches!(call.return_type, DataType::Time32(_) | DataType::Time64(_));
    let mut rounded = |row: usize| {
        let Some(date_time) = date_times.get(row)? else { return Ok(None) };
        let Some(&mut unit) = units.try_get(row, Unit::named)? else { return Ok(None) };
        // A TIME has no date to round. Flink leaves it as it is for DAY.
        if is_time && (matches!(unit, Unit::Day | Unit::Week) || unit.months().is_some()) {
            return Ok(Some(date_time));
        }
        let out_of_range = || exec_datafusion_err!("cannot round `{date_time}` to {unit:?}");
        round(date_time, unit).map(Some).ok_or_else(out_of_range)
    };
    match call.return_type {
        DataType::Date32 => numbers::<Date32Type>(call.rows, |row| Ok(rounded(row)?.map(days_of))),
        DataType::Timestamp(..) => timestamps(call.return_type, zone, call.rows, rounded),
        DataType::Time32(_) | DataType::Time64(_) => times(call.return_type, call.rows, rounded),
        other => exec_err!("cannot round {other}"),
    }
}

fn floor_date_time(date_time: NaiveDateTime, unit: Unit) -> Option<NaiveDateTime> {
    let date = date_time.date();
    let start_of_month = |months: i32| {
        let since_0 = date.year() * 12 + date.month0() as i32;
        // Centuries and millennia are counted from year 1, so they start in years such as 2001.
        let shift = if months > 120 { 12 } else { 0 };
        let first = (since_0 - shift).div_euclid(months) * months + shift;
        NaiveDate::from_ymd_opt(first.div_euclid(12), first.rem_euclid(12) as u32 + 1, 1)
    };
    let date = match unit {
        Unit::Day => Some(date),
        Unit::Month => date.with_day(1),
        Unit::Year => date.with_ordinal(1),
        Unit::Week => date.checked_sub_days(Days::new(date.weekday().num_days_from_sunday().into())),
        _ => match unit.months() {
            Some(months) => start_of_month(months),
            None => return floor_clock(date_time, unit),
        },
    };
    date.map(|date| date.and_time(NaiveTime::MIN))
}

fn floor_clock(date_time: NaiveDateTime, unit: Unit) -> Option<NaiveDateTime> {
    let nanos =
        i64::from(date_time.num_seconds_from_midnight()) * 1_000_000_000 + i64::from(date_time.nanosecond());
    date_time.checked_sub_signed(TimeDelta::nanoseconds(nanos % unit.nanos()?))
}

fn ceil_date_time(date_time: NaiveDateTime, unit: Unit) -> Option<NaiveDateTime> {
    let floor = floor_date_time(date_time, unit)?;
    if let Some(months) = unit.months() {
        return match floor.date() == date_time.date() {
            true => Some(floor),
            false => floor.checked_add_months(Months::new(months as u32)),
        };
    }
    let reached = if unit == Unit::Week { floor.date() == date_time.date() } else { floor == date_time };
    if reached { Some(floor) } else { floor.checked_add_signed(TimeDelta::nanoseconds(unit.nanos()?)) }
}
