//! Computes the times of a schedule, using [chrono-tz](https://docs.rs/chrono-tz) for time zones.
//!
//! At a daylight saving change, a fixed time of day (`30 2 * * *`) fires once: at the end of the gap if the
//! time is skipped, and at its first occurrence if it repeats. An expression with `*` or a step in the minute
//! or hour (`*/15 * * * *`) follows elapsed time, so it fires in both passes of a repeated hour.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use chrono::{DateTime, Offset as _};
use chrono_tz::Tz;
use thalweg_graph::{options::Value as _, table::nearest};
use thalweg_scheduler_core::clock::Timestamp;

use super::{
    condition::Condition,
    cron::Cron,
    error::Error,
    moment::Moment,
    schedule::{Schedule, Times},
};

/// Maximum number of times in one backfill.
pub const TIMES_MAX: usize = 1_000;
/// Counting missed times stops here, which bounds the work after a long outage.
const COUNTED_MAX: usize = 10_000;

const EVERY_MIN: Duration = Duration::from_secs(1);
const EVERY_MAX: Duration = Duration::from_secs(366 * 24 * 3_600);
/// Limit of the search for a previous time. A leap day can take 40 years to fall on the same weekday again.
const LOOKBACK_MS_MAX: u64 = 40 * 366 * 24 * 3_600_000;
const MINUTE_MS: u64 = 60_000;

/// The parsed timing of a schedule: its rule, time zone, start and end.
#[derive(Debug, Clone)]
pub struct Timing {
    rule: Rule,
    zone: Tz,
    start: Option<Timestamp>,
    end: Option<Timestamp>,
}

#[derive(Debug, Clone)]
enum Rule {
    /// What the schedule follows is not known yet.
    None,
    /// Each new match of the condition starts a run.
    Arrivals(Condition),
    Cron {
        cron: Arc<Cron>,
        /// A follower may show the times in another zone than the one that the expression is read in.
        zone: Tz,
    },
    /// Fires at `first`, `first + ms`, `first + 2 * ms` and so on.
    Every { ms: u64, first: Timestamp },
}

impl Timing {
    /// Parses the schedule's own timing fields. For one that may follow another, use
    /// [`ScheduleRecord::timing`](super::ScheduleRecord::timing).
    pub fn of(schedule: &Schedule) -> Result<Self, Error> {
        Self::of_chain(&schedule.times())
    }

    /// Parses the times of a schedule and then of its followers. Each may change the zone, and narrow the
    /// span.
    pub(super) fn of_chain<'a>(chain: impl IntoIterator<Item = &'a Times>) -> Result<Self, Error> {
        chain
            .into_iter()
            .try_fold(Self { rule: Rule::None, zone: Tz::UTC, start: None, end: None }, Self::followed_by)
    }

    fn followed_by(self, times: &Times) -> Result<Self, Error> {
        let zone = times.zone.as_deref().map_or(Ok(self.zone), zone)?;
        let start = times.start.as_ref().map(|start| start.first("start", zone)).transpose()?;
        let end = times.end.as_ref().map(|end| end.last("end", zone)).transpose()?;
        let rule = match (&times.cron, &times.every) {
            (Some(line), None) => Rule::Cron { cron: Cron::parse(line)?, zone },
            (None, Some(every)) => Rule::Every { ms: interval(every)?, first: start.unwrap_or_default() },
            (None, None) => times.source.clone().map_or(self.rule, Rule::Arrivals),
            (Some(_), Some(_)) => return Err(Error::When),
        };
        Ok(Self { rule, zone, start: start.max(self.start), end: end.into_iter().chain(self.end).min() })
    }

    /// Returns whether there is a cron expression or an interval.
    pub fn has_times(&self) -> bool {
        matches!(self.rule, Rule::Cron { .. } | Rule::Every { .. })
    }

    /// Returns the condition whose matches start the runs, if the schedule or its root runs on arrivals.
    pub fn source(&self) -> Option<&Condition> {
        if let Rule::Arrivals(source) = &self.rule { Some(source) } else { None }
    }

    /// Returns the zone in which times are read and shown.
    pub fn zone(&self) -> Tz {
        self.zone
    }

    /// Returns the zone's distance from UTC at `time`, if the rule's times move when that distance does.
    pub(super) fn utc_offset_s(&self, time: Timestamp) -> Option<i32> {
        let Rule::Cron { cron, zone } = &self.rule else { return None };
        let time = (!cron.is_hourly).then_some(time)?;
        Some(self.local(time)?.with_timezone(zone).offset().fix().local_minus_utc())
    }

    /// Returns the first time later than `after` that lies between the schedule's start and end.
    pub fn next(&self, after: Timestamp) -> Option<Timestamp> {
        let before_start = self.start.map(|start| Timestamp(start.0.saturating_sub(1)));
        let next = self.next_ever(before_start.map_or(after, |start| start.max(after)))?;
        Some(next).filter(|next| self.end.is_none_or(|end| *next <= end))
    }

    /// Returns the last time earlier than `before`, unless it precedes the schedule's start.
    pub fn previous(&self, before: Timestamp) -> Option<Timestamp> {
        self.previous_ever(before).filter(|time| self.start.is_none_or(|start| *time >= start))
    }

    /// Returns the newest time that is not later than `limit` and lies between the schedule's start and end.
    pub fn at_or_before(&self, limit: Timestamp) -> Option<Timestamp> {
        self.previous(Timestamp(self.end.map_or(limit, |end| end.min(limit)).0.saturating_add(1)))
    }

    /// Returns the rule's first time later than `after`, without applying the start and end bounds.
    pub fn next_ever(&self, after: Timestamp) -> Option<Timestamp> {
        match &self.rule {
            Rule::None | Rule::Arrivals(_) => None,
            Rule::Every { first, .. } if after < *first => Some(*first),
            Rule::Every { ms, first } => {
                let passed = after.since_ms(*first) / ms;
                Some(Timestamp(first.0.checked_add((passed + 1).checked_mul(*ms)?)?))
            }
            Rule::Cron { cron, zone } => cron.next(after, *zone),
        }
    }

    /// Returns the rule's last time earlier than `before`, without applying the start and end bounds.
    ///
    /// For cron it uses only forward searches, so that both directions agree on the times. It widens a
    /// window until the window contains a time, then bisects it.
    pub fn previous_ever(&self, before: Timestamp) -> Option<Timestamp> {
        if let Rule::Every { ms, first } = &self.rule {
            let passed = before.0.checked_sub(first.0 + 1)? / ms;
            return Some(Timestamp(first.0 + passed * ms));
        }
        let next_in_time = |after| self.next_ever(after).filter(|time| *time < before);
        let mut back = MINUTE_MS;
        let mut last = loop {
            let from = Timestamp(before.0.saturating_sub(back));
            match next_in_time(from) {
                Some(time) => break time,
                None if back > LOOKBACK_MS_MAX || from.0 == 0 => return None,
                None => back *= 16,
            }
        };
        // There may be later times between `last` and `before`. Bisect to find the latest.
        let mut none_from = before;
        while let Some(next) = next_in_time(last) {
            let middle = Timestamp(last.0 + none_from.since_ms(last) / 2);
            match next_in_time(middle) {
                Some(time) => last = time,
                None => (last, none_from) = (next, middle),
            }
        }
        Some(last)
    }

    /// Returns the times in `(after, upto]`. Fails if there are none or more than [`TIMES_MAX`].
    pub fn between(&self, after: Timestamp, upto: Timestamp) -> Result<Vec<Timestamp>, Error> {
        let times: Vec<_> =
            self.following(after).take_while(|time| *time <= upto).take(TIMES_MAX + 1).collect();
        match times.len() {
            0 => Err(Error::NoTimes),
            count if count > TIMES_MAX => Err(Error::TooManyTimes),
            _ => Ok(times),
        }
    }

    /// Returns the newest `count` times in `(after, upto]`, oldest first, and the number of older ones. That
    /// number is a lower bound if the range has more than 10,000 times.
    pub fn newest(&self, after: Timestamp, upto: Timestamp, count: usize) -> (VecDeque<Timestamp>, u64) {
        let mut newest = VecDeque::new();
        let mut older = 0;
        let mut counted = self.following(after).take_while(|time| *time <= upto);
        for time in counted.by_ref().take(COUNTED_MAX) {
            newest.push_back(time);
            if newest.len() > count {
                newest.pop_front();
                older += 1;
            }
        }
        if counted.next().is_some() {
            newest.clear();
            let mut before = Timestamp(upto.0 + 1);
            while newest.len() < count
                && let Some(time) = self.previous(before).filter(|time| *time > after)
            {
                newest.push_front(time);
                before = time;
            }
        }
        (newest, older)
    }

    /// Iterates over the times later than `after`.
    pub fn following(&self, after: Timestamp) -> impl Iterator<Item = Timestamp> {
        std::iter::successors(self.next(after), |time| self.next(*time))
    }

    /// Converts a timestamp to the schedule's time zone.
    pub fn local(&self, time: Timestamp) -> Option<DateTime<Tz>> {
        let time = DateTime::from_timestamp_millis(time.0.try_into().ok()?)?;
        Some(time.with_timezone(&self.zone))
    }

    /// Formats a timestamp as `2026-12-01 02:00:00`, in the schedule's time zone.
    pub fn shown(&self, time: Timestamp) -> String {
        self.local(time)
            .map_or_else(|| time.0.to_string(), |time| time.format("%Y-%m-%d %H:%M:%S").to_string())
    }

    /// Resolves a backfill range in the schedule's time zone. A plain date as `to` includes that whole day.
    pub fn range(&self, from: &Moment, to: &Moment) -> Result<(Timestamp, Timestamp), Error> {
        Ok((from.first("from", self.zone)?, to.last("to", self.zone)?))
    }

    /// Returns the scheduled time that a trigger for `time` runs: the newest at or before it, or the first of a
    /// plain date. A schedule without such a time runs for `time` itself.
    pub fn time(&self, time: &Moment) -> Result<Timestamp, Error> {
        let (first, last) = (time.first("time", self.zone)?, time.last("time", self.zone)?);
        let within = self.next_ever(Timestamp(first.0.saturating_sub(1))).filter(|time| *time <= last);
        Ok(within.or_else(|| self.previous_ever(first)).unwrap_or(first))
    }
}

fn zone(name: &str) -> Result<Tz, Error> {
    name.parse().map_err(|_| {
        let names = chrono_tz::TZ_VARIANTS.iter().map(|zone| zone.name());
        Error::Zone { zone: name.to_owned(), nearest: nearest(name, names).map(str::to_owned) }
    })
}

fn interval(text: &str) -> Result<u64, Error> {
    let every = Duration::parse(text).filter(|every| (EVERY_MIN..=EVERY_MAX).contains(every));
    every.map(|every| every.as_millis() as u64).ok_or_else(|| Error::Interval(text.to_owned()))
}

#[cfg(test)]
mod tests;
