//! Dates and timestamps as plain integers, for the arithmetic that needs neither a calendar nor a time zone.
//!
//! This is the fast way of the temporal functions. What it declines, they compute row by row with
//! [`DateTimes`](super::date_time::DateTimes), which also reports all errors.

use arrow::{
    array::{ArrayRef, Int64Array},
    compute::binary,
    datatypes::{DataType, Int64Type},
};

use super::{
    argument::Numbers,
    date_time::{counts, per_second, with_type},
    zone::Zone,
};

/// The length of a second.
pub const SECOND_NANOS: i64 = 1_000_000_000;
/// The length of a day.
pub const DAY_NANOS: i64 = 86_400 * SECOND_NANOS;

/// About 27,000 years, which is well within the range of chrono.
const DAYS_MAX: i64 = 10_000_000;
/// About 11,000 years. Added to [`DAYS_MAX`], they stay within the [`ERAS_BEFORE_0`].
const MONTHS_MAX: u64 = 1 << 17;

/// The calendar repeats after an era of 400 years.
const ERA_DAYS: u32 = 146_097;
/// The calendar functions count from so far back that their numbers need no sign.
const ERAS_BEFORE_0: u32 = 100;
/// The days from the first of March of that first year to 1970.
const EPOCH_DAYS: i32 = 719_468 + (ERAS_BEFORE_0 * ERA_DAYS) as i32;

/// Wall-clock values that count ticks from 1970. They are so small that their sums cannot overflow.
#[derive(Debug)]
pub struct Ticks {
    /// The ticks since 1970.
    pub counts: Int64Array,
    /// The length of a tick, which divides a day.
    pub nanos: i64,
}

impl Ticks {
    /// Reads a column of dates or timestamps, unless it needs `zone` or has extreme values.
    pub fn of(column: &ArrayRef, zone: Zone) -> Option<Self> {
        let nanos = match column.data_type() {
            DataType::Date32 => DAY_NANOS,
            DataType::Timestamp(unit, name) if name.is_none() || zone == Zone::UTC => {
                SECOND_NANOS / per_second(*unit)
            }
            _ => return None,
        };
        Self::checked(counts(column).ok()?, nanos)
    }

    /// Wraps counts, unless one is extreme.
    pub fn checked(counts: Int64Array, nanos: i64) -> Option<Self> {
        // A power of two lets one test cover all values.
        let bits = (DAY_NANOS / nanos).saturating_mul(DAYS_MAX).ilog2().min(61);
        let all = counts.values().iter().fold(0, |all, count| all | count.unsigned_abs());
        (all >> bits == 0).then_some(Self { counts, nanos })
    }

    /// Converts to ticks that are no longer than the present ones.
    pub fn refine(self, nanos: i64) -> Option<Self> {
        match self.nanos / nanos {
            1 => Some(self),
            factor => Self::checked(self.counts.unary(|count| count.saturating_mul(factor)), nanos),
        }
    }

    /// Returns the number of ticks in a duration, if it is whole.
    pub fn per(&self, nanos: i64) -> Option<i64> {
        (nanos % self.nanos == 0).then_some(nanos / self.nanos)
    }

    /// Adds multiples of a duration. Returns `None` unless that is a whole number of ticks, or if a sum is
    /// extreme.
    pub fn plus(&self, multiples: &Numbers<Int64Type>, nanos: i64) -> Option<Self> {
        let step = self.per(nanos)?;
        let add = |start: i64, multiple: i64| start.saturating_add(multiple.saturating_mul(step));
        Self::checked(combine(&self.counts, multiples, add)?, self.nanos)
    }

    /// Adds multiples of some months, and clamps the day to the end of the month. Returns `None` if a sum is
    /// extreme.
    pub fn plus_months(&self, multiples: &Numbers<Int64Type>, months: i32) -> Option<Self> {
        let distances = combine(&self.map_days(i64::from), multiples, |days, multiple| {
            let months = multiple.saturating_mul(months.into());
            if months.unsigned_abs() > MONTHS_MAX {
                return i64::MAX;
            }
            let (start, day) = month_and_day(days as i32);
            let month = start + months as i32;
            i64::from((first_day(month) + day - 1).min(first_day(month + 1) - 1)) - days
        })?;
        self.plus(&Numbers::Column(&distances), DAY_NANOS)
    }

    /// Applies `field` to the whole seconds since 1970.
    pub fn map_seconds(&self, field: impl Fn(i64) -> i64) -> Int64Array {
        // Each arm divides by a constant, which is much faster than by a variable.
        match self.nanos {
            1 => self.counts.unary(|count| field(count.div_euclid(1_000_000_000))),
            1_000 => self.counts.unary(|count| field(count.div_euclid(1_000_000))),
            1_000_000 => self.counts.unary(|count| field(count.div_euclid(1_000))),
            nanos => self.counts.unary(|count| field(count * (nanos / SECOND_NANOS))),
        }
    }

    /// Applies `field` to the whole days since 1970.
    pub fn map_days(&self, field: impl Fn(i32) -> i64) -> Int64Array {
        match self.nanos {
            DAY_NANOS => self.counts.unary(|days| field(days as i32)),
            _ => self.map_seconds(|seconds| field(seconds.div_euclid(86_400) as i32)),
        }
    }

    /// Builds a column of the dates.
    pub fn dates(&self) -> Option<ArrayRef> {
        with_type(&self.map_days(i64::from), &DataType::Date32).ok()
    }

    /// Builds a column of the type that these ticks were read from.
    pub fn into_column(self, data_type: &DataType) -> Option<ArrayRef> {
        with_type(&self.counts, data_type).ok()
    }
}

/// Returns `None` if `right` is the constant NULL.
fn combine(
    left: &Int64Array,
    right: &Numbers<Int64Type>,
    both: impl Fn(i64, i64) -> i64,
) -> Option<Int64Array> {
    match right {
        Numbers::Constant(right) => right.map(|right| left.unary(|left| both(left, right))),
        Numbers::Column(right) => binary(left, *right, both).ok(),
    }
}

/// Returns the year, month and day of a day that [`Ticks::map_days`] gives.
///
/// It counts in years that start on the first of March, so that a leap day is the last of its year.
#[inline]
pub fn civil(days: i32) -> (i32, u32, u32) {
    let quarters = 4 * (days + EPOCH_DAYS) as u32 + 3;
    let (century, quarters) = (quarters / ERA_DAYS, (quarters % ERA_DAYS) | 3);
    let (year, day_of_year) = (100 * century + quarters / 1_461, quarters % 1_461 / 4);
    let month = (5 * day_of_year + 461) / 153;
    let day = day_of_year - (153 * month - 457) / 5 + 1;
    let year = year as i32 - 400 * ERAS_BEFORE_0 as i32;
    if month > 12 { (year + 1, month - 12, day) } else { (year, month, day) }
}

/// Returns the day of the year, from 1, of a day that [`Ticks::map_days`] gives.
#[inline]
pub fn ordinal(days: i32) -> u32 {
    let (year, month, day) = civil(days);
    let is_leap = (year % 4 == 0) & ((year % 100 != 0) | (year % 400 == 0));
    day + if month > 2 { (153 * month - 457) / 5 + 59 + u32::from(is_leap) } else { 31 * (month - 1) }
}

/// Returns the months since the year 0, and the day of the month, of a day that [`Ticks::map_days`] gives.
#[inline]
pub fn month_and_day(days: i32) -> (i32, i32) {
    let (year, month, day) = civil(days);
    (year * 12 + month as i32 - 1, day as i32)
}

/// Returns the days from 1970 to the start of a month that is counted as by [`month_and_day`].
#[inline]
pub fn first_day(month: i32) -> i32 {
    let since_march = (month - 2 + 12 * 400 * ERAS_BEFORE_0 as i32) as u32;
    let (year, month) = (since_march / 12, since_march % 12);
    (365 * year + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5) as i32 - EPOCH_DAYS
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, Datelike};

    use super::*;

    #[test]
    fn days_have_the_dates_that_chrono_gives_them() {
        for days in (-DAYS_MAX..=DAYS_MAX).step_by(9_973).chain(-26_000..12_000) {
            let date = DateTime::from_timestamp(days * 86_400, 0).expect("in range");
            assert_eq!(civil(days as i32), (date.year(), date.month(), date.day()));
            assert_eq!(ordinal(days as i32), date.ordinal());
            let (month, day) = month_and_day(days as i32);
            assert_eq!(first_day(month) + day - 1, days as i32);
        }
    }
}
