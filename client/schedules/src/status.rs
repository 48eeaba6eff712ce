//! What a cluster reports about its schedules: the responses of the `/schedules` routes.
//!
//! Fields that earlier releases do not send have defaults, so that their JobManagers can still be asked.

use std::collections::BTreeMap;

use chrono::DateTime;
use chrono_tz::Tz;
use serde::Deserialize;
use thalweg_scheduler::schedules::{Receipt, Schedule, Stage};

/// A schedule with its counts and next times.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Details {
    pub schedule: Schedule,
    /// An older JobManager sends none.
    pub revision: Option<u64>,
    pub by: String,
    pub paused: bool,
    pub next: Vec<i64>,
    pub running: u64,
    pub waiting: u64,
    pub backfilling: u64,
    pub missed: u64,
    pub ends: BTreeMap<String, u64>,
    /// Why new data cannot be found, or is passed over.
    pub problem: Option<String>,
    /// What to know about a definition that was just saved.
    #[serde(default)]
    pub warnings: Vec<String>,
    time_zone: Option<String>,
}

/// One entry of the list of schedules.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    pub name: String,
    pub cron: Option<String>,
    pub every: Option<String>,
    pub time_zone: String,
    #[serde(default)]
    pub after: Vec<String>,
    pub paused: bool,
    pub next: Option<i64>,
    pub newest: Option<Run>,
    /// Number of times whose latest run has failed.
    #[serde(default)]
    pub failed: u64,
    pub oldest_failed: Option<i64>,
}

/// One run of a schedule.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    pub scheduled_time: i64,
    pub cause: String,
    pub status: String,
    pub attempt: u32,
    pub began: i64,
    pub ended: Option<i64>,
    pub jobs: Vec<String>,
    pub failure: Option<String>,
    /// When the run stopped waiting, if it had to wait.
    pub released: Option<i64>,
    pub waits_for: Option<Stage>,
    /// What the leader last found missing.
    pub reason: Option<String>,
    /// The data that started the run.
    pub arrival: Option<String>,
    #[serde(default)]
    pub skipped_statements: u32,
    #[serde(default)]
    pub late: bool,
    #[serde(default)]
    pub notices: Vec<Receipt>,
}

/// What applying files does to one schedule. Secrets are masked on both sides.
#[derive(Debug, Deserialize)]
pub struct Change {
    pub name: String,
    pub action: Action,
    pub before: Option<Schedule>,
    pub after: Option<Schedule>,
}

/// The kind of a [`Change`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    Create,
    Replace,
    /// The schedule is as its file says.
    Keep,
    Remove,
    /// The schedule is in the group and has no file, but nothing is pruned.
    Leave,
}

/// The run that a trigger has started or released.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Triggered {
    pub scheduled_time: i64,
    pub previous_time: Option<i64>,
    #[serde(default)]
    pub time_zone: String,
}

/// A run that a rerun or a backfill starts.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Rerun {
    pub schedule: String,
    pub scheduled_time: i64,
    pub time_zone: String,
}

impl Details {
    /// Returns the zone of the schedule's times, which it may inherit from its upstream.
    pub fn zone(&self) -> &str {
        self.time_zone.as_ref().unwrap_or(&self.schedule.time_zone)
    }
}

impl Run {
    /// Says what holds the run up, starting with "waits for".
    pub fn waiting(&self) -> Option<String> {
        let what = match self.waits_for? {
            Stage::Upstream => "its upstreams",
            Stage::Data => "data",
            Stage::Turn => "the end of an earlier run or of a pause",
        };
        Some(match &self.reason {
            Some(reason) if reason.starts_with("waits for") => reason.clone(),
            Some(reason) => format!("waits for {what}: {reason}"),
            None => format!("waits for {what}"),
        })
    }
}

impl Summary {
    /// Summarizes a schedule that no cluster has seen.
    pub fn of(schedule: &Schedule) -> Self {
        let Schedule { name, cron, every, time_zone, after, .. } = schedule.clone();
        Self { name, cron, every, time_zone, after, ..Self::default() }
    }

    /// Returns whether a cron expression or an interval gives the schedule its times.
    pub fn has_own_times(&self) -> bool {
        self.cron.is_some() || self.every.is_some()
    }

    /// Says in a few words what starts the schedule's runs.
    pub fn timing(&self) -> String {
        match (&self.cron, &self.every, self.after.first()) {
            (Some(cron), ..) => cron.clone(),
            (None, Some(every), _) => format!("every {every}"),
            (None, None, Some(upstream)) => format!("after {upstream}"),
            (None, None, None) => "on arrival".to_owned(),
        }
    }
}

/// Formats a timestamp in a schedule's time zone.
pub fn date(ms: i64, zone: &str) -> String {
    let zone: Tz = zone.parse().unwrap_or(Tz::UTC);
    let date = DateTime::from_timestamp_millis(ms).map(|date| date.with_timezone(&zone));
    date.map_or("the end of time".to_owned(), |date| date.format("%Y-%m-%d %H:%M:%S %Z").to_string())
}
