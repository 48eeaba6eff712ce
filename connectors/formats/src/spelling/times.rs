//! Appends dates and times of day to a buffer.

use super::digits::{eight, padded};
use crate::epoch_time::{EpochTime, SECONDS_PER_DAY};

/// The days from 1970 to the years 0 and 10000. Other years are spelled with a sign.
const FOUR_DIGIT_YEARS: std::ops::Range<i64> = -719_528..2_932_897;
/// The days of 400 years, after which the calendar repeats.
const CYCLE_DAYS: u32 = 146_097;
/// The days from 1 March of the year -400 to 1970.
const EPOCH_DAY: i64 = 719_468 + CYCLE_DAYS as i64;

/// Appends `2024-01-31`. Returns `false` if the year has more than four digits or is negative.
#[inline]
pub fn date(days: i64, out: &mut Vec<u8>) -> bool {
    if !FOUR_DIGIT_YEARS.contains(&days) {
        return false;
    }
    let (year, month, day) = civil((days + EPOCH_DAY) as u32);
    let [y0, y1, y2, y3, m0, m1, d0, d1] = eight((year * 10_000 + month * 100 + day).into()).to_le_bytes();
    out.extend_from_slice(&[y0, y1, y2, y3, b'-', m0, m1, b'-', d0, d1]);
    true
}

/// Returns the year, month and day for the days since 1 March of the year -400. A year that starts in March
/// has its leap day last, so no table is needed.
#[inline]
fn civil(days: u32) -> (u32, u32, u32) {
    let (century, day_of_century) = ((4 * days + 3) / CYCLE_DAYS, (4 * days + 3) % CYCLE_DAYS / 4);
    let (year, day_of_year) = ((4 * day_of_century + 3) / 1461, (4 * day_of_century + 3) % 1461 / 4);
    let (month, day) = ((5 * day_of_year + 461) / 153, (5 * day_of_year + 461) % 153 / 5 + 1);
    let is_next_year = u32::from(month > 12);
    (100 * century + year + is_next_year - 400, month - 12 * is_next_year, day)
}

/// Appends `23:59:59`, and the fewest of 0, 3, 6 or 9 digits that hold the fraction. Returns `false` if the
/// time is not within a day.
#[inline]
pub fn time(EpochTime { seconds, nanos }: EpochTime, out: &mut Vec<u8>) -> bool {
    if !(0..SECONDS_PER_DAY).contains(&seconds) {
        return false;
    }
    let (seconds, nanos) = (seconds as u64, nanos as u64);
    let number = seconds / 3600 * 10_000 + seconds / 60 % 60 * 100 + seconds % 60;
    let [_, _, h0, h1, m0, m1, s0, s1] = eight(number).to_le_bytes();
    out.extend_from_slice(&[h0, h1, b':', m0, m1, b':', s0, s1]);
    let (fraction, width) = match nanos {
        0 => return true,
        _ if nanos.is_multiple_of(1_000_000) => (nanos / 1_000_000, 3),
        _ if nanos.is_multiple_of(1_000) => (nanos / 1_000, 6),
        _ => (nanos, 9),
    };
    out.push(b'.');
    padded(fraction, width, out);
    true
}

/// Appends the date, the separator and the time. Returns `false` where [`date`] does.
#[inline]
pub fn timestamp(epoch_time: EpochTime, separator: u8, out: &mut Vec<u8>) -> bool {
    if !date(epoch_time.seconds.div_euclid(SECONDS_PER_DAY), out) {
        return false;
    }
    out.push(separator);
    time(EpochTime { seconds: epoch_time.seconds.rem_euclid(SECONDS_PER_DAY), ..epoch_time }, out)
}
