//! Converts between Arrow's date, time and timestamp columns and chrono's `NaiveDateTime`.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray, Int64Array, make_array},
    compute::cast,
    datatypes::{DataType, Date32Type, Int64Type, IntervalMonthDayNanoType, TimeUnit},
};
use chrono::{DateTime, Datelike, NaiveDateTime, Timelike};
use datafusion::common::{Result, exec_datafusion_err, plan_err};

use super::{
    argument::{numbers, type_name},
    numerals::push_padded,
    zone::Zone,
};
use crate::canonical_floats::interval_of;

/// Reads a date, time or timestamp column as wall-clock values. A `TIMESTAMP_LTZ` is converted to local time,
/// and a `TIME` gets the date 1970-01-01.
#[derive(Debug)]
pub struct DateTimes {
    values: Int64Array,
    /// `None` for dates, which count days.
    unit: Option<TimeUnit>,
    zone: Option<Zone>,
}

impl DateTimes {
    /// Wraps a temporal column. `zone` is used only for `TIMESTAMP_LTZ`.
    pub fn of(column: &ArrayRef, zone: Zone) -> Result<Self> {
        let unit = match column.data_type() {
            DataType::Date32 => None,
            DataType::Timestamp(unit, _) | DataType::Time32(unit) | DataType::Time64(unit) => Some(*unit),
            other => return plan_err!("{} is not a date, time or timestamp", type_name(other)),
        };
        let zoned = matches!(column.data_type(), DataType::Timestamp(_, Some(_)));
        Ok(Self { values: counts(column)?, unit, zone: zoned.then_some(zone) })
    }

    /// Returns the wall-clock value at `row`, or `None` if it is NULL.
    #[inline]
    pub fn get(&self, row: usize) -> Result<Option<NaiveDateTime>> {
        if self.values.is_null(row) {
            return Ok(None);
        }
        let value = self.values.value(row);
        // Each arm divides by a constant, which is much faster than by a variable.
        let split = |per_second: i64| {
            (value.div_euclid(per_second), value.rem_euclid(per_second) * (1_000_000_000 / per_second))
        };
        let (seconds, nanos) = match self.unit {
            None => (value * 86_400, 0),
            Some(TimeUnit::Second) => (value, 0),
            Some(TimeUnit::Millisecond) => split(1_000),
            Some(TimeUnit::Microsecond) => split(1_000_000),
            Some(TimeUnit::Nanosecond) => split(1_000_000_000),
        };
        let utc = DateTime::from_timestamp(seconds, nanos as u32);
        let utc = utc.ok_or_else(|| exec_datafusion_err!("timestamp out of range: {value}"))?.naive_utc();
        Ok(Some(self.zone.map_or(utc, |zone| zone.local(utc))))
    }
}

/// Returns the days or units that a date, time or timestamp column stores.
pub(super) fn counts(column: &ArrayRef) -> Result<Int64Array> {
    let column = match column.data_type() {
        DataType::Date32 => return Ok(column.as_primitive::<Date32Type>().unary(i64::from)),
        DataType::Time32(_) => cast(column, &DataType::Int32)?,
        _ => Arc::clone(column),
    };
    Ok(cast(&column, &DataType::Int64)?.as_primitive::<Int64Type>().clone())
}

/// Returns the number of units in one second.
pub fn per_second(unit: TimeUnit) -> i64 {
    match unit {
        TimeUnit::Second => 1,
        TimeUnit::Millisecond => 1_000,
        TimeUnit::Microsecond => 1_000_000,
        TimeUnit::Nanosecond => 1_000_000_000,
    }
}

/// Returns the number of whole units from the Unix epoch to `instant`, rounded down. Fails on overflow.
#[inline]
pub fn count_of(instant: NaiveDateTime, unit: TimeUnit) -> Result<i64> {
    let per_second = per_second(unit);
    let seconds = instant.and_utc().timestamp().checked_mul(per_second);
    let fraction = i64::from(instant.nanosecond()) * per_second / 1_000_000_000;
    seconds.and_then(|seconds| seconds.checked_add(fraction)).ok_or_else(|| {
        exec_datafusion_err!(
            "`{instant}` is out of range for TIMESTAMP({}); use a lower precision",
            per_second.ilog10()
        )
    })
}

/// Returns the number of days since 1970-01-01.
#[inline]
pub fn days_of(date_time: NaiveDateTime) -> i32 {
    date_time.date().num_days_from_ce() - 719_163
}

/// Builds a timestamp column from wall-clock values. For `TIMESTAMP_LTZ`, they are interpreted in `zone`.
pub fn timestamps(
    data_type: &DataType,
    zone: Zone,
    rows: usize,
    mut value: impl FnMut(usize) -> Result<Option<NaiveDateTime>>,
) -> Result<ArrayRef> {
    let DataType::Timestamp(unit, zone_name) = data_type else {
        return plan_err!("{} is not a timestamp", type_name(data_type));
    };
    let counts = numbers::<Int64Type>(rows, |row| {
        let instant = value(row)?.map(|local| if zone_name.is_some() { zone.instant(local) } else { local });
        instant.map(|instant| count_of(instant, *unit)).transpose()
    })?;
    with_type(counts.as_primitive(), data_type)
}

/// Gives the inverse of [`counts`] for a date or timestamp type.
pub(super) fn with_type(counts: &Int64Array, data_type: &DataType) -> Result<ArrayRef> {
    Ok(match data_type {
        DataType::Date32 => Arc::new(counts.unary::<_, Date32Type>(|days| days as i32)),
        _ => make_array(counts.to_data().into_builder().data_type(data_type.clone()).build()?),
    })
}

/// Appends a timestamp such as `2020-01-05 10:11:12`, with `digits` fractional digits.
pub fn write_timestamp(date_time: NaiveDateTime, digits: usize, out: &mut String) {
    write_date(date_time, out);
    out.push(' ');
    write_time(date_time, digits, out);
}

/// Appends a date such as `2020-01-05`.
pub fn write_date(date_time: NaiveDateTime, out: &mut String) {
    push_padded(date_time.year().into(), 4, out);
    out.push('-');
    push_padded(date_time.month().into(), 2, out);
    out.push('-');
    push_padded(date_time.day().into(), 2, out);
}

/// Appends a time such as `10:11:12`, with `digits` fractional digits.
pub fn write_time(date_time: NaiveDateTime, digits: usize, out: &mut String) {
    push_padded(date_time.hour().into(), 2, out);
    out.push(':');
    push_padded(date_time.minute().into(), 2, out);
    out.push(':');
    push_padded(date_time.second().into(), 2, out);
    if digits > 0 {
        out.push('.');
        write_fraction(date_time, digits, out);
    }
}

/// Appends the first `digits` digits of the fraction of a second.
pub(super) fn write_fraction(date_time: NaiveDateTime, digits: usize, out: &mut String) {
    let known = digits.min(9);
    push_padded((date_time.nanosecond() / 10_u32.pow(9 - known as u32)).into(), known, out);
    out.extend(std::iter::repeat_n('0', digits - known));
}

/// Returns the finest of `types`, if all but NULL are times and their units differ.
pub fn common_time(types: &[DataType]) -> Option<DataType> {
    let unit = |time: &DataType| match time {
        DataType::Time32(unit) | DataType::Time64(unit) => Some(*unit),
        _ => None,
    };
    let known = || types.iter().filter(|given| !given.is_null());
    let finest = known().max_by_key(|time| unit(time))?;
    (known().all(|time| unit(time).is_some()) && known().any(|time| time != finest)).then(|| finest.clone())
}

/// Converts the difference of two timestamps, which Arrow gives a type of its own, to an interval.
pub fn duration_as_interval(column: &ArrayRef, unit: TimeUnit) -> Result<ArrayRef> {
    let (counts, nanos) = (cast(column, &DataType::Int64)?, i128::from(1_000_000_000 / per_second(unit)));
    let interval = |count: i64| interval_of(0, i128::from(count) * nanos);
    Ok(Arc::new(counts.as_primitive::<Int64Type>().unary::<_, IntervalMonthDayNanoType>(interval)))
}
