//! `TIMESTAMPADD`, and arithmetic between a TIME and an interval.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray, Int64Array},
    datatypes::{DataType, Date32Type, IntervalMonthDayNanoType, TimeUnit},
};
use chrono::{Months, NaiveDateTime, TimeDelta, Timelike};
use datafusion::common::{Result, exec_datafusion_err, exec_err};

use super::unit::Unit;
use crate::functions::{
    argument::{Call, numbers},
    date_time::{DateTimes, days_of, per_second, timestamps},
    prepared::Prepared,
    ticks::{SECOND_NANOS, Ticks},
    zone::Zone,
};

/// Implements the SQL function `TIMESTAMPADD(unit, n, timepoint)`.
pub fn timestampadd(call: &Call) -> Result<ArrayRef> {
    let zone = Zone::of_session(call.config);
    if let Some(sums) = add_ticks(call, zone) {
        return Ok(sums);
    }
    let (mut units, counts) = (Prepared::new(call.text(0)?), call.integers(1)?);
    let date_times = DateTimes::of(&call.column(2)?, zone)?;
    let mut later = |row: usize| {
        let (Some(count), Some(date_time)) = (counts.get(row), date_times.get(row)?) else { return Ok(None) };
        let Some(&mut unit) = units.try_get(row, Unit::named)? else { return Ok(None) };
        let out_of_range = || exec_datafusion_err!("cannot add {count} {unit:?} to `{date_time}`");
        add(date_time, unit, count).map(Some).ok_or_else(out_of_range)
    };
    match call.return_type {
        DataType::Date32 => numbers::<Date32Type>(call.rows, |row| Ok(later(row)?.map(days_of))),
        DataType::Timestamp(..) => timestamps(call.return_type, zone, call.rows, later),
        DataType::Time32(_) | DataType::Time64(_) => times(call.return_type, call.rows, later),
        other => exec_err!("TIMESTAMPADD cannot add to {other}"),
    }
}

/// Adds a constant unit that is a whole number of months, or of ticks and at least a second.
fn add_ticks(call: &Call, zone: Zone) -> Option<ArrayRef> {
    let (unit, counts) = (Unit::constant(call.text(0).ok()?)?, call.integers(1).ok()?);
    let column = call.column(2).ok().filter(|column| column.data_type() == call.return_type)?;
    let ticks = Ticks::of(&column, zone)?;
    let sums = match unit.months() {
        Some(months) => ticks.plus_months(&counts, months),
        None => ticks.plus(&counts, unit.nanos().filter(|nanos| *nanos >= SECOND_NANOS)?),
    };
    sums?.into_column(call.return_type)
}

/// Adds `count` units to `date_time`, clamping the day to the end of the month. Returns `None` on overflow, or
/// if the unit is not a duration.
pub fn add(date_time: NaiveDateTime, unit: Unit, count: i64) -> Option<NaiveDateTime> {
    if let Some(months) = unit.months() {
        let months = count.checked_mul(months.into())?;
        let distance = Months::new(u32::try_from(months.unsigned_abs()).ok()?);
        return if months < 0 {
            date_time.checked_sub_months(distance)
        } else {
            date_time.checked_add_months(distance)
        };
    }
    // Use seconds if possible, because 64-bit nanoseconds span only 292 years.
    let delta = match unit.nanos()? {
        nanos if nanos % 1_000_000_000 == 0 => {
            TimeDelta::try_seconds(count.checked_mul(nanos / 1_000_000_000)?)?
        }
        nanos => TimeDelta::nanoseconds(count.checked_mul(nanos)?),
    };
    date_time.checked_add_signed(delta)
}

/// Computes `time + interval`, wrapping around at midnight.
pub fn time_plus(call: &Call) -> Result<ArrayRef> {
    shift_time(call, 1)
}

/// Computes `time - interval`, wrapping around at midnight.
pub fn time_minus(call: &Call) -> Result<ArrayRef> {
    shift_time(call, -1)
}

fn shift_time(call: &Call, sign: i64) -> Result<ArrayRef> {
    let date_times = DateTimes::of(&call.column(0)?, Zone::UTC)?;
    let interval_type = DataType::Interval(arrow::datatypes::IntervalUnit::MonthDayNano);
    let intervals = arrow::compute::cast(&call.column(1)?, &interval_type)?;
    let intervals = intervals.as_primitive::<IntervalMonthDayNanoType>();
    times(call.return_type, call.rows, |row| {
        let Some(date_time) = date_times.get(row)?.filter(|_| !intervals.is_null(row)) else {
            return Ok(None);
        };
        Ok(Some(date_time + TimeDelta::nanoseconds(sign * intervals.value(row).nanoseconds)))
    })
}

/// Builds a TIME column from the time of day of each value.
pub fn times(
    data_type: &DataType,
    rows: usize,
    mut value: impl FnMut(usize) -> Result<Option<NaiveDateTime>>,
) -> Result<ArrayRef> {
    let unit = match data_type {
        DataType::Time32(unit) | DataType::Time64(unit) => *unit,
        other => return exec_err!("{other} is not a time"),
    };
    let per_second = per_second(unit);
    let counts = (0..rows).map(|row| {
        let count = |date_time: NaiveDateTime| {
            let seconds = i64::from(date_time.num_seconds_from_midnight());
            seconds * per_second + i64::from(date_time.nanosecond()) / (1_000_000_000 / per_second)
        };
        Ok(value(row)?.map(count))
    });
    let counts: ArrayRef = Arc::new(counts.collect::<Result<Int64Array>>()?);
    let counts = match unit {
        TimeUnit::Second | TimeUnit::Millisecond => arrow::compute::cast(&counts, &DataType::Int32)?,
        TimeUnit::Microsecond | TimeUnit::Nanosecond => counts,
    };
    Ok(arrow::compute::cast(&counts, data_type)?)
}
