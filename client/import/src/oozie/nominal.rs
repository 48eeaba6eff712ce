//! Finds the variables for a time that Oozie computes from a run's nominal time.
//!
//! Oozie rounds to a dataset's instances, and writes times in UTC whatever the coordinator's zone is. A
//! schedule has the scheduled time plus a fixed offset, in its own zone. So the importer computes Oozie's time
//! for many runs, and looks for an offset that gives the same text in all of them.

use chrono::{DateTime, Datelike as _, Months, NaiveDateTime, NaiveTime, TimeDelta, Timelike as _};
use chrono_tz::Tz;
use thalweg_scheduler::{clock::Timestamp, schedules::Timing};

use super::{
    super::times::{self, DAY_MINUTES, HOUR_MINUTES},
    frequency::{Step, Time},
};

/// Runs in a row that are compared: a whole day of a schedule that runs every minute.
const RUNS_IN_A_ROW: usize = 1_500;
/// Days on which one more run is compared: four years, with their leap day and changes of the clock.
const DAYS: u64 = 4 * 366;
/// No run after this many years is compared. The rules of time zones are not known that far.
const YEARS_MAX: u64 = 8;
const DAY_MS: u64 = 24 * 3_600_000;

/// A sample of a coordinator's runs.
pub struct Nominal {
    /// Their nominal times.
    pub times: Vec<Time>,
    /// The zone of the schedule's variables.
    zone: Tz,
}

impl Nominal {
    /// Samples the runs from `from` on, also those after the coordinator's end.
    pub fn sample(timing: &Timing, zone: Tz, from: Timestamp) -> Self {
        let in_a_row = std::iter::successors(timing.next_ever(from), |time| timing.next_ever(*time));
        let in_a_row =
            in_a_row.take(RUNS_IN_A_ROW).take_while(|time| time.since_ms(from) < YEARS_MAX * 366 * DAY_MS);
        let daily = (0..DAYS).filter_map(|day| timing.next_ever(Timestamp(from.0 + day * DAY_MS)));
        let times = in_a_row.chain(daily).filter_map(|time| DateTime::from_timestamp_millis(time.0 as i64));
        Self { times: times.collect(), zone }
    }

    /// Returns `template` with variables that give, in each sampled run, that run's time of `wanted` in UTC.
    pub fn express(&self, template: &str, wanted: &[Time]) -> Result<String, String> {
        if !template.contains("${") {
            return Ok(template.to_owned());
        }
        let offset = self.offset(template, wanted).ok_or_else(|| match self.zone {
            Tz::UTC => "no fixed offset from the scheduled time gives this time in every run".to_owned(),
            zone => format!(
                "Oozie writes this time in UTC, and no fixed offset from the scheduled time in {zone} gives it \
                 in every run"
            ),
        })?;
        Ok(times::shifted(template, offset))
    }

    /// Returns the roundest offset in minutes that puts each run into the period which its text names.
    fn offset(&self, template: &str, wanted: &[Time]) -> Option<i64> {
        let periods: Vec<_> =
            wanted.iter().map(|time| period(template, time.naive_utc())).collect::<Option<_>>()?;
        let local = |time: Time| time.with_timezone(&self.zone).naive_local();
        let runs = || self.times.iter().copied().zip(&periods);
        let least = runs().map(|(time, (start, _))| (*start - local(time)).num_minutes()).max()?;
        let most = runs().map(|(time, (_, end))| (*end - local(time)).num_minutes() - 1).min()?;
        let nearest_to_zero = |unit: i64| match least > 0 {
            true => (least + unit - 1).div_euclid(unit) * unit,
            false => most.min(0).div_euclid(unit) * unit,
        };
        // Hours are elapsed time and days are not, so each candidate is tried as a run would apply it.
        [DAY_MINUTES, HOUR_MINUTES, 1].map(nearest_to_zero).into_iter().find(|minutes| {
            let step = if minutes % DAY_MINUTES == 0 {
                Step::Days(minutes / DAY_MINUTES)
            } else {
                Step::Minutes(*minutes)
            };
            runs().all(|(time, (start, end))| {
                step.after(time, 1, self.zone).is_some_and(|moved| (*start..*end).contains(&local(moved)))
            })
        })
    }
}

/// Returns the start and the end of the times for which `template` gives the same text as for `time`.
fn period(template: &str, time: NaiveDateTime) -> Option<(NaiveDateTime, NaiveDateTime)> {
    let midnight = time.date().and_time(NaiveTime::MIN);
    let lasting = |start: NaiveDateTime, length| Some((start, start.checked_add_signed(length)?));
    let months = |start: NaiveDateTime, count| Some((start, start.checked_add_months(Months::new(count))?));
    match [times::MINUTE, times::HOUR, times::DAY, times::MONTH]
        .into_iter()
        .find(|field| times::has(template, field))
    {
        Some(times::MINUTE) => lasting(time, TimeDelta::minutes(1)),
        Some(times::HOUR) => lasting(time.with_minute(0)?, TimeDelta::hours(1)),
        Some(times::DAY) => lasting(midnight, TimeDelta::days(1)),
        Some(_) => months(midnight.with_day(1)?, 1),
        None => months(midnight.with_ordinal(1)?, 12),
    }
}
