//! `EXTRACT` and its shorthands such as `YEAR`, for dates, times, timestamps and intervals.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray, Int64Array},
    compute::{DatePart, date_part},
    datatypes::{
        DataType, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit,
        IntervalYearMonthType,
    },
};
use chrono::{Datelike, NaiveDateTime, Timelike};
use datafusion::common::{Result, exec_err};

use super::unit::Unit;
use crate::{
    canonical_floats::normalized_interval,
    functions::{
        argument::{Call, Text, numbers},
        date_time::{DateTimes, duration_as_interval},
        ticks::{Ticks, civil, ordinal},
        zone::Zone,
    },
};

/// Implements the SQL function `EXTRACT(unit FROM temporal)`.
pub fn extract(call: &Call) -> Result<ArrayRef> {
    match call.text(0)? {
        Text::Constant(Some(unit)) => field(call, 1, Unit::named(unit)?),
        _ => exec_err!("EXTRACT takes the name of a unit"),
    }
}

/// Defines kernels that each extract one fixed field.
macro_rules! fields {
    ($($name:ident $unit:ident $doc:literal,)*) => {$(
        #[doc = $doc]
        pub fn $name(call: &Call) -> Result<ArrayRef> {
            field(call, 0, Unit::$unit)
        }
    )*};
}

fields! {
    year Year "Implements the SQL function `YEAR(date)`.",
    quarter Quarter "Implements the SQL function `QUARTER(date)`.",
    month Month "Implements the SQL function `MONTH(date)`.",
    week Week "Implements the SQL function `WEEK(date)`.",
    day_of_year DayOfYear "Implements the SQL function `DAYOFYEAR(date)`.",
    day_of_month Day "Implements the SQL function `DAYOFMONTH(date)`.",
    day_of_week DayOfWeek "Implements the SQL function `DAYOFWEEK(date)`.",
    hour Hour "Implements the SQL function `HOUR(timestamp)`.",
    minute Minute "Implements the SQL function `MINUTE(timestamp)`.",
    second Second "Implements the SQL function `SECOND(timestamp)`.",
}

fn field(call: &Call, argument: usize, unit: Unit) -> Result<ArrayRef> {
    let (column, zone) = (call.column(argument)?, Zone::of_session(call.config));
    if let Some(fields) = Ticks::of(&column, zone).and_then(|ticks| tick_field(&ticks, unit)) {
        return Ok(Arc::new(fields));
    }
    match column.data_type() {
        DataType::Interval(_) => return interval_field(&column, unit),
        DataType::Duration(step) => return interval_field(&duration_as_interval(&column, *step)?, unit),
        DataType::Null => return Ok(Arc::new(Int64Array::new_null(call.rows))),
        DataType::Date32 | DataType::Timestamp(_, None) => {
            if let Some(part) = arrow_date_part(unit) {
                return Ok(arrow::compute::cast(&date_part(&column, part)?, &DataType::Int64)?);
            }
        }
        _ => {}
    }
    let date_times = DateTimes::of(&column, zone)?;
    let instants = DateTimes::of(&column, Zone::UTC)?;
    numbers::<Int64Type>(call.rows, |row| match unit {
        Unit::Epoch => Ok(instants.get(row)?.map(|date_time| date_time.and_utc().timestamp())),
        _ => date_times.get(row)?.map(|date_time| date_time_field(date_time, unit)).transpose(),
    })
}

/// Computes the common fields with integers alone.
fn tick_field(ticks: &Ticks, unit: Unit) -> Option<Int64Array> {
    Some(match unit {
        Unit::Year => ticks.map_days(|days| civil(days).0.into()),
        Unit::Quarter => ticks.map_days(|days| civil(days).1.div_ceil(3).into()),
        Unit::Month => ticks.map_days(|days| civil(days).1.into()),
        Unit::Day => ticks.map_days(|days| civil(days).2.into()),
        Unit::DayOfYear => ticks.map_days(|days| ordinal(days).into()),
        // An ISO week belongs to the year of its Thursday.
        Unit::Week => ticks.map_days(|days| ordinal(days + 3 - (days + 3).rem_euclid(7)).div_ceil(7).into()),
        // 1970 began on a Thursday.
        Unit::DayOfWeek => ticks.map_days(|days| ((days + 4).rem_euclid(7) + 1).into()),
        Unit::Hour => ticks.map_seconds(|seconds| seconds.rem_euclid(86_400) / 3_600),
        Unit::Minute => ticks.map_seconds(|seconds| seconds.rem_euclid(3_600) / 60),
        Unit::Second => ticks.map_seconds(|seconds| seconds.rem_euclid(60)),
        Unit::Epoch => ticks.map_seconds(|seconds| seconds),
        _ => return None,
    })
}

/// Returns the field for Arrow's vectorized `date_part` kernel, if that kernel matches Flink for `unit`.
fn arrow_date_part(unit: Unit) -> Option<DatePart> {
    Some(match unit {
        Unit::Year => DatePart::Year,
        Unit::Quarter => DatePart::Quarter,
        Unit::Month => DatePart::Month,
        Unit::Week => DatePart::Week,
        Unit::Day => DatePart::Day,
        Unit::DayOfYear => DatePart::DayOfYear,
        Unit::Hour => DatePart::Hour,
        Unit::Minute => DatePart::Minute,
        Unit::Second => DatePart::Second,
        _ => return None,
    })
}

fn date_time_field(date_time: NaiveDateTime, unit: Unit) -> Result<i64> {
    let year = i64::from(date_time.year());
    Ok(match unit {
        Unit::Millennium => (year + 999).div_euclid(1000),
        Unit::Century => (year + 99).div_euclid(100),
        Unit::Decade => year.div_euclid(10),
        Unit::Year => year,
        Unit::IsoYear => date_time.iso_week().year().into(),
        Unit::Quarter => (date_time.month0() / 3 + 1).into(),
        Unit::Month => date_time.month().into(),
        Unit::Week => date_time.iso_week().week().into(),
        Unit::Day => date_time.day().into(),
        Unit::DayOfWeek => date_time.weekday().number_from_sunday().into(),
        Unit::IsoDayOfWeek => date_time.weekday().number_from_monday().into(),
        Unit::DayOfYear => date_time.ordinal().into(),
        Unit::Hour => date_time.hour().into(),
        Unit::Minute => date_time.minute().into(),
        Unit::Second => date_time.second().into(),
        Unit::Millisecond => (date_time.nanosecond() / 1_000_000).into(),
        Unit::Microsecond => (date_time.nanosecond() / 1_000).into(),
        Unit::Nanosecond => date_time.nanosecond().into(),
        Unit::Epoch => date_time.and_utc().timestamp(),
    })
}

fn interval_field(column: &ArrayRef, unit: Unit) -> Result<ArrayRef> {
    let column = match column.data_type() {
        DataType::Interval(IntervalUnit::YearMonth) => {
            let months = column.as_primitive::<IntervalYearMonthType>();
            &months.unary::<_, IntervalMonthDayNanoType>(|months| IntervalMonthDayNano::new(months, 0, 0))
        }
        _ => column.as_primitive::<IntervalMonthDayNanoType>(),
    };
    numbers::<Int64Type>(column.len(), |row| {
        if column.is_null(row) {
            return Ok(None);
        }
        let interval = normalized_interval(column.value(row));
        let nanos = interval.nanoseconds;
        Ok(Some(match unit {
            Unit::Year => (interval.months / 12).into(),
            Unit::Month => (interval.months % 12).into(),
            Unit::Quarter => (interval.months % 12 / 3 + 1).into(),
            Unit::Day => interval.days.into(),
            Unit::Hour => nanos / 3_600_000_000_000,
            Unit::Minute => nanos / 60_000_000_000 % 60,
            Unit::Second => nanos / 1_000_000_000 % 60,
            Unit::Millisecond => nanos / 1_000_000 % 1_000,
            _ => return exec_err!("an interval has no {unit:?}"),
        }))
    })
}
