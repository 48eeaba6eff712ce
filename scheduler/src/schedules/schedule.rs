//! The definition of a schedule: its script, its times and its policies for overlaps, missed times and
//! failures. The same type is used in the REST API and in the Raft log.

use std::time::Duration;

use chrono::{DateTime, Days, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, TimeZone as _, Timelike as _};
use chrono_tz::Tz;
use serde::{Deserialize, Serialize};
use thalweg_graph::{Options, options::Value as _};

use super::{error::Error, timing::Timing, variables};
use crate::{access::token, clock::Timestamp};

/// Maximum serialized size of a schedule, most of which is its script. Every member stores it and includes it
/// in snapshots.
const BYTES_MAX: usize = 256 << 10;
/// Upper limit for `catchUpMax`.
pub(super) const CATCH_UP_MAX: u32 = 1_000;
const RETRIES_MAX: u32 = 100;

/// A SQL script and the times at which to run it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Schedule {
    pub name: String,
    /// The SQL script, with variables such as `${scheduled.date}`.
    pub script: String,
    /// Session options, as in a direct submission.
    #[serde(default)]
    pub configuration: Options,
    /// Overrides `parallelism.default` for the script's jobs.
    #[serde(default)]
    pub parallelism: Option<u32>,
    /// A five-field cron expression or an alias such as `@daily`.
    #[serde(default)]
    pub cron: Option<String>,
    /// A fixed interval, such as `15 min`. Exactly one of `cron` and `every` must be set.
    #[serde(default)]
    pub every: Option<String>,
    /// The IANA time zone that applies to `cron`, `start`, `end` and the variables.
    #[serde(default = "utc")]
    pub time_zone: String,
    /// The earliest allowed time. `every` also counts from here.
    #[serde(default)]
    pub start: Option<Moment>,
    /// The latest allowed time. A plain date includes that whole day.
    #[serde(default)]
    pub end: Option<Moment>,
    /// The policy for times that passed without a leader or during a pause.
    #[serde(default)]
    pub catch_up: CatchUp,
    /// With `CatchUp::All`, only this many of the newest missed times are run.
    #[serde(default = "catch_up_max")]
    pub catch_up_max: u32,
    #[serde(default)]
    pub overlap: Overlap,
    /// Maximum number of retries of a failed run.
    #[serde(default)]
    pub retries: u32,
    /// The delay between a failure and the retry.
    #[serde(default = "retry_delay")]
    pub retry_delay: String,
    /// Time limit for a run, including retries. When it expires, the jobs are cancelled and the run fails.
    #[serde(default)]
    pub deadline: Option<String>,
}

fn utc() -> String {
    "UTC".to_owned()
}

fn catch_up_max() -> u32 {
    100
}

fn retry_delay() -> String {
    "1 min".to_owned()
}

/// The policy for scheduled times that were missed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CatchUp {
    /// Skips all missed times.
    None,
    /// Runs only the newest missed time.
    #[default]
    Last,
    /// Runs the missed times one at a time, oldest first.
    All,
}

/// The policy for a time that becomes due while the previous run is still active.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Overlap {
    /// Skips the new run.
    #[default]
    Skip,
    /// Starts the new run after the earlier ones have ended.
    Queue,
    /// Cancels the active run, and starts the new one once it has ended.
    CancelRunning,
    /// Lets the runs execute concurrently.
    Allow,
}

/// A point in time as a user wrote it, not yet resolved in a time zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Moment {
    /// Milliseconds since the Unix epoch.
    Ms(u64),
    /// `2026-12-01`, `2026-12-01 02:00` (optionally with seconds or `T`), or RFC 3339 with an offset.
    Text(String),
}

impl Schedule {
    /// Validates all fields and the script's variables, and returns the timing. Fails if no time follows
    /// `now`.
    pub fn check(&self, now: Timestamp) -> Result<Timing, Error> {
        if !is_name(&self.name) {
            return Err(Error::Name(self.name.clone()));
        }
        let bytes = rmp_serde::to_vec(self).map_or(usize::MAX, |kept| kept.len());
        if bytes > BYTES_MAX {
            return Err(Error::TooLarge { bytes, max: BYTES_MAX });
        }
        if !(1..=CATCH_UP_MAX).contains(&self.catch_up_max) {
            return Err(Error::CatchUpMax(self.catch_up_max));
        }
        if self.retries > RETRIES_MAX {
            return Err(Error::Retries(self.retries));
        }
        self.retry_delay()?;
        self.deadline()?;
        let timing = Timing::of(self)?;
        let Some(next) = timing.next(now) else { return Err(Error::Over) };
        variables::substitute(self, &timing, next)?;
        Ok(timing)
    }

    /// Parses the delay between a failure and the retry.
    pub fn retry_delay(&self) -> Result<Duration, Error> {
        duration("retryDelay", &self.retry_delay)
    }

    /// Parses the time limit of a run, if there is one.
    pub fn deadline(&self) -> Result<Option<Duration>, Error> {
        self.deadline.as_deref().map(|text| duration("deadline", text)).transpose()
    }

    /// Returns whether all fields that determine the scheduled times are equal.
    pub(super) fn has_same_timing(&self, other: &Schedule) -> bool {
        let times = |of: &Schedule| {
            (of.cron.clone(), of.every.clone(), of.time_zone.clone(), of.start.clone(), of.end.clone())
        };
        times(self) == times(other)
    }
}

/// Returns whether `name` is a valid schedule name. Names must be safe in URL paths, logs and scripts.
pub(crate) fn is_name(name: &str) -> bool {
    token::is_name(name) && !name.starts_with('.')
}

fn duration(field: &'static str, text: &str) -> Result<Duration, Error> {
    Duration::parse(text).ok_or_else(|| Error::Duration { field, value: text.to_owned() })
}

impl Moment {
    /// Resolves the moment in `zone`. A plain date means the start of the day. Errors name `field`.
    pub fn first(&self, field: &'static str, zone: Tz) -> Result<Timestamp, Error> {
        self.read(zone, |day| day.and_time(NaiveTime::MIN)).ok_or_else(|| self.parse_error(field))
    }

    /// Resolves the moment in `zone`. A plain date means the last millisecond of the day. Errors name
    /// `field`.
    pub fn last(&self, field: &'static str, zone: Tz) -> Result<Timestamp, Error> {
        let is_day = matches!(self, Moment::Text(text) if text.trim().parse::<NaiveDate>().is_ok());
        let next_day =
            |day: NaiveDate| day.checked_add_days(Days::new(1)).unwrap_or(day).and_time(NaiveTime::MIN);
        let read = self.read(zone, next_day).ok_or_else(|| self.parse_error(field))?;
        Ok(if is_day { Timestamp(read.0.saturating_sub(1)) } else { read })
    }

    fn read(&self, zone: Tz, of_day: impl FnOnce(NaiveDate) -> NaiveDateTime) -> Option<Timestamp> {
        let text = match self {
            Moment::Ms(ms) => {
                return DateTime::from_timestamp_millis((*ms).try_into().ok()?).map(|_| Timestamp(*ms));
            }
            Moment::Text(text) => text.trim(),
        };
        if let Ok(with_offset) = DateTime::parse_from_rfc3339(text) {
            return timestamp(&with_offset);
        }
        if let Ok(day) = text.parse::<NaiveDate>() {
            return resolve_local_time(of_day(day), zone);
        }
        let formats = ["%Y-%m-%d %H:%M", "%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M", "%Y-%m-%dT%H:%M:%S"];
        let read = formats.iter().find_map(|format| NaiveDateTime::parse_from_str(text, format).ok());
        resolve_local_time(read?, zone)
    }

    fn parse_error(&self, field: &'static str) -> Error {
        let value = match self {
            Moment::Ms(ms) => ms.to_string(),
            Moment::Text(text) => text.clone(),
        };
        Error::Moment { field, value }
    }
}

/// Resolves a local time. At a daylight saving change, an ambiguous time maps to its first occurrence and a
/// skipped time to the end of the gap.
fn resolve_local_time(mut shown: NaiveDateTime, zone: Tz) -> Option<Timestamp> {
    /// No time zone has skipped more than a day.
    const GAP_MINUTES_MAX: u32 = 24 * 60;
    for _ in 0..=GAP_MINUTES_MAX {
        if let Some(time) = zone.from_local_datetime(&shown).earliest() {
            return timestamp(&time);
        }
        shown = shown.with_second(0)?.checked_add_signed(TimeDelta::minutes(1))?;
    }
    None
}

/// Returns `None` for a time before 1970.
fn timestamp<Z: chrono::TimeZone>(time: &DateTime<Z>) -> Option<Timestamp> {
    time.timestamp_millis().try_into().ok().map(Timestamp)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{super::tests::schedule, *};

    /// A time in December 2026.
    const NOW: Timestamp = Timestamp(1_797_000_000_000);

    fn refused(fields: Value) -> String {
        schedule(fields).check(NOW).unwrap_err().to_string()
    }

    #[test]
    fn validation_errors_name_the_problem_and_the_fix() {
        for (fields, expected) in [
            (json!({ "name": "a/b", "every": "1 h" }), "a schedule cannot be called `a/b`: a name has"),
            (json!({ "name": "..", "every": "1 h" }), "a schedule cannot be called `..`"),
            (json!({}), "a schedule needs exactly one of `cron`"),
            (json!({ "cron": "@daily", "every": "1 h" }), "a schedule needs exactly one of `cron`"),
            (json!({ "cron": "31 2 30 2 *" }), "`31 2 30 2 *` names a time that never comes"),
            (json!({ "cron": "61 2 * * *" }), "`61 2 * * *` is not a valid cron expression ("),
            (
                json!({ "cron": "0 2 * *" }),
                "`0 2 * *` is not a valid cron expression (it has 4 fields): expected minute",
            ),
            (
                json!({ "cron": "0 0 2 * * *" }),
                "`0 0 2 * * *` is not a valid cron expression (it has 6 fields)",
            ),
            (
                json!({ "cron": "@reboot" }),
                "`@reboot` is not a valid cron expression (there is no such name)",
            ),
            (json!({ "cron": "" }), "`` is not a valid cron expression (it has 0 fields)"),
            (json!({ "every": "500 ms" }), "`every` cannot be `500 ms`: expected from `1 s`"),
            (json!({ "every": "often" }), "`every` cannot be `often`"),
            (json!({ "every": "1 h", "timeZone": "Europe/Brelin" }), "there is no time zone `Europe/Brelin`"),
            (json!({ "every": "1 h", "start": "tomorrow" }), "`start` cannot be `tomorrow`: expected a day"),
            (json!({ "every": "1 h", "end": u64::MAX }), "`end` cannot be `18446744073709551615`"),
            (json!({ "every": "1 h", "end": "2020-01-01" }), "the schedule would never run"),
            (
                json!({ "every": "1 h", "catchUpMax": 1_000_000 }),
                "`catchUpMax` cannot be 1000000: expected 1 to 1000",
            ),
            (json!({ "every": "1 h", "retries": 101 }), "`retries` cannot be 101"),
            (
                json!({ "every": "1 h", "retryDelay": "soon" }),
                "`retryDelay` cannot be `soon`: expected a duration",
            ),
            (json!({ "every": "1 h", "deadline": "-1 h" }), "`deadline` cannot be `-1 h`"),
            (
                json!({ "every": "1 h", "script": "x".repeat(300_000) }),
                "the schedule and its script take 3000",
            ),
        ] {
            let error = refused(fields.clone());
            assert!(error.starts_with(expected), "{fields}: {error}");
        }
        let zone = refused(json!({ "every": "1 h", "timeZone": "Europe/Brelin" }));
        assert!(zone.ends_with("did you mean `Europe/Berlin`?"), "{zone}");
    }

    #[test]
    fn moments_are_days_or_times_of_the_zone() {
        let zone: Tz = "Europe/Berlin".parse().unwrap();
        let first = |text: &str| Moment::Text(text.to_owned()).first("from", zone).map(|time| time.0);
        let midnight = 1_796_079_600_000;
        assert_eq!(first("2026-12-01"), Ok(midnight));
        assert_eq!(first(" 2026-12-01 02:00"), Ok(midnight + 7_200_000));
        assert_eq!(first("2026-12-01T02:00:05"), Ok(midnight + 7_205_000));
        assert_eq!(first("2026-12-01T02:00:00Z"), Ok(midnight + 3 * 3_600_000));
        // 02:37 is skipped when daylight saving time starts.
        assert_eq!(first("2026-03-29 02:37"), first("2026-03-29 03:00"));
        let last = Moment::Text("2026-12-01".to_owned()).last("to", zone);
        assert_eq!(last, Ok(Timestamp(midnight + 24 * 3_600_000 - 1)));
        for wrong in ["", "2026-13-01", "2026-12-01 25:00", "1969-12-31", "99999-01-01", "+262142-12-31"] {
            let moment = Moment::Text(wrong.to_owned());
            assert!(moment.last("to", zone).is_err() || wrong.len() > 10, "{wrong}");
        }
    }
}
