//! The first condition of a schedule without times. It says what to list, and turns a listing into the report
//! of what is new.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use chrono_tz::Tz;
use thalweg_scheduler_core::clock::Timestamp;

use super::{
    super::{
        condition::{Condition, partition_values, quiet_period},
        moment::Moment,
        schedule::Schedule,
    },
    arrival::{Arrival, Match},
    ledger::{Arrivals, MATCHES_MAX, Report},
    pattern::Pattern,
};

/// Maximum number of files in a group. The run's record lists them, and so does its `${arrival.path}`.
pub(super) const GROUP_MAX: usize = 500;
/// Maximum number of arrivals from before a restore in one report.
const RESTORED_MAX: usize = 50;

/// A parsed source.
#[derive(Debug, Clone)]
pub struct Source {
    /// The condition to list, with globs in place of its variables.
    pub listed: Condition,
    pattern: Pattern,
    grouping: Grouping,
    zone: Tz,
    start: Option<Timestamp>,
    end: Option<Timestamp>,
    /// Whether a match's name gets into the script or into other conditions.
    is_named: bool,
}

#[derive(Debug, Clone, Copy)]
enum Grouping {
    Single,
    AtLeast(usize),
    Quiet(Duration),
}

/// A match with the time that the pattern has read from it.
type Dated = (Option<Timestamp>, Match);

impl Source {
    /// Parses the first condition of a schedule that runs on arrivals.
    pub fn of(schedule: &Schedule) -> Result<Self, String> {
        let condition = schedule.when.first().ok_or("the schedule has no condition")?;
        let (text, grouping) = text_and_grouping(condition)?;
        let pattern = Pattern::parse(&text, &schedule.name)?;
        let listed = match condition {
            Condition::Partition { table, .. } if table.contains("${") => {
                return Err("the table of the first condition cannot have a variable".to_owned());
            }
            Condition::Partition { table, .. } => {
                Condition::Partition { table: table.clone(), partition: pattern.glob.clone() }
            }
            other => other.filled(|_| Ok::<_, String>(pattern.glob.clone()))?,
        };
        let zone =
            schedule.time_zone.parse().map_err(|_| format!("no time zone `{}`", schedule.time_zone))?;
        let start = schedule.start.as_ref().map(|start| start.first("start", zone)).transpose();
        let end = schedule.end.as_ref().map(|end| end.last("end", zone)).transpose();
        let mut texts = schedule.when.iter().map(Condition::to_string).chain([schedule.script.clone()]);
        Ok(Self {
            listed,
            pattern,
            grouping,
            zone,
            start: start.map_err(|error| error.to_string())?,
            end: end.map_err(|error| error.to_string())?,
            is_named: texts.any(|text| text.contains("${arrival.")),
        })
    }

    /// Compares a complete listing that began at `listed` with the ledger. The report has at most `room`
    /// arrivals.
    pub fn report(&self, ledger: &Arrivals, matches: Vec<Match>, room: usize, listed: Timestamp) -> Report {
        if matches.len() > MATCHES_MAX {
            return ledger.report_of(Some(format!(
                "there are more than {MATCHES_MAX} matches; move away those that have had their run, or narrow the pattern"
            )));
        }
        let mut report = ledger.report_of(None);
        if !self.pattern.is_dated() && !self.covers(listed) {
            return report;
        }
        let (known, mut unknown): (Vec<_>, Vec<_>) =
            matches.into_iter().partition(|found| ledger.known.0.contains(&found.id()));
        if ledger.known.0.len() + unknown.len() > MATCHES_MAX {
            let present: BTreeSet<u64> = known.iter().map(Match::id).collect();
            report.gone = ledger.known.0.difference(&present).copied().collect();
        }
        if !ledger.has_baseline {
            let from = match self.start {
                Some(_) if self.pattern.is_dated() => Timestamp(0),
                start => start.unwrap_or(ledger.since),
            };
            let old = unknown.extract_if(.., |found| found.modified < from);
            report.baseline = Some(old.map(|found| found.id()).collect());
        }
        unknown.sort_by(|a, b| (a.modified, &a.path).cmp(&(b.modified, &b.path)));
        let mut new: Vec<Dated> = Vec::new();
        let mut refused = Vec::new();
        for found in unknown {
            match self.time_of(&found) {
                Ok(time) if time.is_none_or(|time| self.covers(time)) => new.push((time, found)),
                Ok(_) => {}
                Err(why) => refused.push(why),
            }
        }
        // Each further match changes the text, and so sends a notice.
        report.problem = refused.pop().map(|why| match refused.len() {
            0 => format!("a match gets no run: {why}"),
            older => format!("a match gets no run, like {older} before it: {why}"),
        });
        new.sort_by_key(|(time, _)| *time);
        let earlier: Vec<_> =
            new.extract_if(.., |(_, found)| Some(found.modified) < ledger.restored).collect();
        report.may_have_run = !earlier.is_empty();
        let arrivals = match self.grouping {
            grouping if earlier.is_empty() => grouping.group(new, listed).into_iter().take(room),
            Grouping::Single => Grouping::Single.group(earlier, listed).into_iter().take(RESTORED_MAX),
            _ => Grouping::AtLeast(1).group(earlier, listed).into_iter().take(1),
        };
        report.new = arrivals.map(|(time, arrival)| (time, Arc::new(arrival))).collect();
        report
    }

    fn covers(&self, time: Timestamp) -> bool {
        self.start.is_none_or(|start| start <= time) && self.end.is_none_or(|end| time <= end)
    }

    /// Returns the time in a match's name, if the pattern has one. Fails if the match cannot have a run.
    fn time_of(&self, found: &Match) -> Result<Option<Timestamp>, String> {
        if self.is_named {
            found.check()?;
        }
        if !self.pattern.is_dated() {
            return Ok(None);
        }
        let name = match found.partition.is_empty() {
            true => found.path.clone(),
            false => as_folder(found.partition.iter().map(|(key, value)| (key.as_str(), value.as_str()))),
        };
        let local = self.pattern.time_of(&name).map(|local| Moment::Text(local.to_string()));
        let time = local.and_then(|local| local.first("time", self.zone).ok());
        time.map(Some).ok_or_else(|| format!("`{}` names no valid time; rename it", name.escape_debug()))
    }
}

impl Grouping {
    /// Keeps the order of `new`. Files with different times never share a group.
    fn group(self, new: Vec<Dated>, now: Timestamp) -> Vec<(Option<Timestamp>, Arrival)> {
        let (at_least, quiet) = match self {
            Grouping::Single => {
                return new.into_iter().map(|(time, found)| (time, Arrival::of_one(found))).collect();
            }
            Grouping::AtLeast(count) => (count, None),
            Grouping::Quiet(period) => (1, Some(period)),
        };
        let mut by_time: BTreeMap<Option<Timestamp>, Vec<Match>> = BTreeMap::new();
        for (time, found) in new {
            by_time.entry(time).or_default().push(found);
        }
        let is_quiet = |file: &Match| quiet.is_none_or(|period| file.changed().after(period) <= now);
        by_time.retain(|_, files| files.iter().all(is_quiet));
        let groups = by_time.iter().flat_map(|(time, files)| {
            let groups = files.chunks(GROUP_MAX).filter(move |group| group.len() >= at_least);
            groups.map(|group| (*time, Arrival::of_group(group)))
        });
        groups.collect()
    }
}

fn text_and_grouping(condition: &Condition) -> Result<(String, Grouping), String> {
    Ok(match condition {
        Condition::Exists { path } => (path.clone(), Grouping::Single),
        Condition::Partition { partition, .. } => (as_folder(partition_values(partition)?), Grouping::Single),
        Condition::Quiet { path, period } => (path.clone(), Grouping::Quiet(quiet_period(period)?)),
        Condition::Files { path, at_least } if *at_least as usize <= GROUP_MAX => {
            (path.clone(), Grouping::AtLeast(*at_least as usize))
        }
        Condition::Files { at_least, .. } => {
            return Err(format!("`atLeast` cannot be {at_least}: a group has at most {GROUP_MAX} files"));
        }
        Condition::Topic { .. } | Condition::Watermark { .. } => {
            return Err("it compares with the run's time, so it cannot start runs; give the schedule `cron` or `every`, or put a condition on files or partitions first".to_owned());
        }
    })
}

fn as_folder<'a>(values: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    values.into_iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join("/")
}
