//! Rebases dates and times that were written through `java.sql.Date` and `java.sql.Timestamp`.
//!
//! Those classes use the Julian calendar before 15 October 1582, and a zone's present standard offset before
//! 1900. SQL extends the Gregorian calendar backwards. Without rebasing, `0001-01-01` becomes `0000-12-30`.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray},
    datatypes::Date32Type,
};
use chrono::{Datelike as _, NaiveDate, NaiveDateTime, TimeDelta};
use thalweg_plan::functions::zone::Zone;

use crate::epoch_time::{EpochTime, SECONDS_PER_DAY};

/// 15 October 1582, in days since 1970.
pub const FIRST_GREGORIAN_DAY: i32 = -141_427;
/// The keys by which Spark's files name its version, and a later version's use of the old classes.
pub const SPARK_VERSION: &str = "org.apache.spark.version";
pub const SPARK_LEGACY: &str = "org.apache.spark.legacyDateTime";

/// From 2 January 1900 to the end of 2099, Java and [`Zone`] agree.
const AGREED_SECONDS: Range<i64> = -2_208_902_400..4_102_444_800;
/// The last years for which [`Zone`] knows daylight saving time. In 28 years, a date falls on every weekday.
const LAST_KNOWN_YEARS: Range<i32> = 2072..2100;

/// Returns whether a version of Spark, such as `2.4.8`, precedes a major and minor version.
pub fn is_before(version: &str, limit: [u32; 2]) -> bool {
    version.split('.').map_while(|number| number.parse::<u32>().ok()).lt(limit)
}

/// Returns whether rebasing may change the time. Most times skip it.
pub fn affects(epoch_time: EpochTime) -> bool {
    !AGREED_SECONDS.contains(&epoch_time.seconds)
}

/// Shifts an instant to the local time that Java shows for it.
pub fn local(zone: Zone, instant: EpochTime) -> EpochTime {
    instant.shifted(|instant| {
        let offset = java_offset(zone, instant).unwrap_or_else(|| zone.offset_at(instant));
        instant + TimeDelta::seconds(offset.into())
    })
}

/// Returns `None` in the years in which Java's offset is the zone's.
fn java_offset(zone: Zone, instant: NaiveDateTime) -> Option<i32> {
    if instant.year() < 1900 {
        let seasons = [1, 7].map(|month| NaiveDate::from_ymd_opt(LAST_KNOWN_YEARS.end - 1, month, 1));
        seasons.into_iter().flatten().map(|day| zone.offset_at(day.into())).min()
    } else if instant.year() >= LAST_KNOWN_YEARS.end {
        let mut same_date = LAST_KNOWN_YEARS.filter_map(|year| instant.with_year(year));
        same_date.find(|known| known.weekday() == instant.weekday()).map(|known| zone.offset_at(known))
    } else {
        None
    }
}

/// Moves a time of the Julian calendar to the Gregorian date of the same name.
pub fn timestamp(epoch_time: EpochTime) -> EpochTime {
    let days = calendar_gap(epoch_time.seconds.div_euclid(SECONDS_PER_DAY));
    EpochTime { seconds: epoch_time.seconds.saturating_add(days * SECONDS_PER_DAY), ..epoch_time }
}

/// Like [`timestamp`], for an array of `Date32`.
pub fn dates(array: &ArrayRef) -> ArrayRef {
    let rebased = |day: i32| day + calendar_gap(day.into()) as i32;
    Arc::new(array.as_primitive::<Date32Type>().unary::<_, Date32Type>(rebased))
}

/// Rebases an instant that Java has counted in `zone`.
pub fn instant(zone: Zone, stored: EpochTime) -> EpochTime {
    match affects(stored) && stored.seconds < 0 {
        true => timestamp(local(zone, stored)).shifted(|local| zone.instant(local)),
        false => stored,
    }
}

/// Reverses [`instant`]. Returns `None` in the ten days that Java's calendar skips.
pub fn to_java_instant(zone: Zone, instant: EpochTime) -> Option<EpochTime> {
    if !affects(instant) || instant.seconds >= 0 {
        return Some(instant);
    }
    let gregorian = instant.shifted(|instant| zone.local(instant));
    let day = gregorian.seconds.div_euclid(SECONDS_PER_DAY);
    let java_offset_s = local(zone, instant).seconds - instant.seconds;
    let shift_s = (to_julian_day(day)? - day) * SECONDS_PER_DAY - java_offset_s;
    Some(EpochTime { seconds: gregorian.seconds.saturating_add(shift_s), ..instant })
}

/// Reverses [`dates`] for one day. Returns `None` from 5 to 14 October 1582, which Java's calendar skips.
pub fn to_julian_day(day: i64) -> Option<i64> {
    /// 1 March of the Gregorian year 0.
    const ORIGIN: i64 = -719_468;
    const DAYS_IN_400_YEARS: i64 = 146_097;
    if day >= i64::from(FIRST_GREGORIAN_DAY) {
        return Some(day);
    }
    let century = (4 * (day - ORIGIN) + 3).div_euclid(DAYS_IN_400_YEARS);
    Some(day - 2 + century - century.div_euclid(4)).filter(|day| *day < i64::from(FIRST_GREGORIAN_DAY))
}

/// Returns the days from a Julian date to the Gregorian date of the same name.
fn calendar_gap(day: i64) -> i64 {
    /// 1 March of the Julian year 0. Years that begin in March end with their leap day.
    const ORIGIN: i64 = -719_470;
    if day >= i64::from(FIRST_GREGORIAN_DAY) {
        return 0;
    }
    let year = (4 * (day - ORIGIN) + 3).div_euclid(4 * 365 + 1);
    2 - year.div_euclid(100) + year.div_euclid(400)
}
