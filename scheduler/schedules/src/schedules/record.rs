//! The replicated state of one schedule, a SQL script that runs periodically.
//!
//! A *run* executes the script for one scheduled time, and is *open* until it has ended. A scheduled time is
//! *settled* once it has started a run, was queued or was skipped.
//!
//! The methods that change a record follow a run's life: `settling` takes in times, `starting` makes runs of
//! them, `waiting` releases those, and `ending` ends them.

mod settling;
mod starting;
mod waiting;
mod ending;
mod restoring;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use thalweg_graph::JobId;
use thalweg_scheduler_core::{access::Identity, clock::Timestamp};

use super::{
    arrivals::{Arrival, Arrivals},
    error::Error,
    keys::Keys,
    outbox::Outbox,
    outcomes::Outcomes,
    rerun::Reruns,
    run::{RunRecord, RunStatus},
    schedule::{Schedule, Times},
    timing::Timing,
};

/// Maximum number of concurrent runs under `Overlap::Allow`, and of waiting ones under `Overlap::Skip`.
const OPEN_MAX: usize = 100;
/// Maximum length of the queue of times under `Overlap::Queue`, and of the queue of arrivals.
const WAITING_MAX: usize = 1_000;

/// A backfill in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backfill {
    /// The times whose runs have not started, oldest first.
    pub times: VecDeque<Timestamp>,
    /// Maximum number of concurrent runs.
    pub at_once: u32,
    /// The idempotency key of the request.
    #[serde(default)]
    pub key: Option<String>,
}

/// Statistics on the delay from a scheduled time, or a later release, until the run's jobs are accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Lateness {
    /// Number of runs measured. Only first attempts with `Cause::Schedule` count.
    pub runs: u64,
    /// The sum of their delays.
    pub total_ms: u64,
    /// The delay of the latest run.
    pub newest_ms: u64,
}

/// A schedule with its replicated runtime state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleRecord {
    /// The definition, as the user submitted it.
    pub schedule: Arc<Schedule>,
    pub created: Timestamp,
    /// The caller who created or last replaced the schedule.
    pub by: String,
    /// Changes whenever the definition does.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub revision: u64,
    /// The idempotency keys of triggers, backfills and reruns.
    #[serde(default, skip_serializing_if = "Keys::is_empty")]
    pub keys: Keys,
    pub paused: bool,
    /// Whether a restore has paused it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suspended: bool,
    /// Every scheduled time up to and including this one has started, is queued or was skipped. Never
    /// decreases.
    pub settled: Timestamp,
    /// When the schedule was created or last resumed. Unsettled times up to here count as missed, however
    /// recent.
    pub missed_until: Timestamp,
    /// Missed times that are queued for catch-up, oldest first.
    pub missed: VecDeque<Timestamp>,
    /// Times that are waiting for an earlier run to end, oldest first.
    pub waiting: VecDeque<Timestamp>,
    /// The backfill in progress, if any.
    pub backfill: Option<Backfill>,
    /// All open runs and the most recent ended ones, keyed by run number.
    pub runs: BTreeMap<u64, RunRecord>,
    /// The total number of runs per final status.
    pub ends: BTreeMap<RunStatus, u64>,
    /// Number of times that got no run: they were missed and not caught up, or cancelled while queued.
    pub missed_count: u64,
    pub lateness: Lateness,
    /// The schedules that name this one in `after`, itself included.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) downstream: BTreeSet<String>,
    /// The times of the upstream that this schedule follows, if it has none of its own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) inherited: Vec<Times>,
    /// Arrivals of the upstream that this schedule follows, which are waiting for an earlier run to end.
    #[serde(default, skip_serializing_if = "VecDeque::is_empty")]
    pub(super) arrived: VecDeque<(Timestamp, Arc<Arrival>)>,
    #[serde(default, skip_serializing_if = "Reruns::is_unused")]
    pub(super) reruns: Reruns,
    /// What has arrived so far, if the schedule runs on arrival.
    #[serde(default, skip_serializing_if = "Arrivals::is_unused")]
    pub arrivals: Arrivals,
    /// The notices about this schedule's runs.
    #[serde(default, skip_serializing_if = "Outbox::is_unused")]
    pub outbox: Outbox,
    /// The newest time that was run although `settled` had passed over it. Never decreases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reclaimed: Option<Timestamp>,
    #[serde(default, rename = "hindsight", skip_serializing_if = "DecisionHistory::is_empty")]
    pub(super) history: DecisionHistory,
    #[serde(skip)]
    open_from: OpenFrom,
}

/// No run with a lower number is open, so a search for open runs can pass over most ended ones. Any lower
/// bound is right, which is why it is neither stored nor compared.
#[derive(Debug, Clone, Copy, Default, Eq)]
struct OpenFrom(u64);

impl PartialEq for OpenFrom {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// The part of a record that only the leader's decisions read.
///
/// An older build applies the same commands without keeping this, so it can differ between members after an
/// upgrade. No other part of the state may depend on it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DecisionHistory {
    #[serde(default, skip_serializing_if = "Outcomes::is_empty")]
    pub(super) outcomes: Outcomes,
    /// The latest spans of missed times that got no run, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) gaps: Vec<Gap>,
    /// The zone's distance from UTC at `settled`, by the rules of the leader that settled it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) utc_offset_s: Option<i32>,
}

/// The times later than `after`, up to and including `upto`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Gap {
    pub(super) after: Timestamp,
    pub(super) upto: Timestamp,
}

/// What a command gives to the records that it changes, and collects from them.
pub(super) struct Step<'a> {
    /// The leader's time, from the command.
    pub(super) at: Timestamp,
    /// All schedules draw their run numbers from this counter.
    pub(super) newest_run: &'a mut u64,
    /// The jobs that the leader must cancel.
    pub(super) cancel: &'a mut Vec<JobId>,
    /// Whether the overlap policy holds for backfills and reruns. It does not in the logs of older builds.
    pub(super) is_format_4: bool,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl DecisionHistory {
    fn is_empty(&self) -> bool {
        *self == DecisionHistory::default()
    }
}

impl ScheduleRecord {
    /// Returns the user who has last defined the schedule.
    pub fn owner(&self) -> Option<&str> {
        Identity::user_in(&self.by)
    }

    /// Creates a record with no runs. Times up to `at` count as settled.
    pub fn new(schedule: Schedule, by: String, paused: bool, at: Timestamp) -> Self {
        Self {
            schedule: Arc::new(schedule),
            created: at,
            by,
            revision: 0,
            keys: Keys::default(),
            paused,
            suspended: false,
            settled: at,
            missed_until: at,
            missed: VecDeque::new(),
            waiting: VecDeque::new(),
            backfill: None,
            runs: BTreeMap::new(),
            ends: BTreeMap::new(),
            missed_count: 0,
            lateness: Lateness::default(),
            downstream: BTreeSet::new(),
            inherited: Vec::new(),
            arrived: VecDeque::new(),
            reruns: Reruns::default(),
            arrivals: Arrivals::default(),
            outbox: Outbox::default(),
            reclaimed: None,
            history: DecisionHistory::default(),
            open_from: OpenFrom::default(),
        }
    }

    /// Returns the runs that have not ended, with their numbers.
    pub fn open_runs(&self) -> impl Iterator<Item = (u64, &RunRecord)> {
        self.runs
            .range(self.open_from.0..)
            .filter(|(_, run)| run.end.is_none())
            .map(|(number, run)| (*number, run))
    }

    /// Returns the number of times and arrivals that will get a run, apart from those of a backfill.
    pub fn queued(&self) -> usize {
        self.missed.len() + self.waiting.len() + self.arrived.len() + self.reruns.queue.len()
    }

    /// Returns the upstream schedule that has kept the latest ended run for `time` from starting, if any.
    pub fn blocking_upstream(&self, time: Timestamp) -> Option<&str> {
        Some(self.history.outcomes.within(&(time..=time)).last()?.blocker()?.schedule.as_str())
    }

    /// Returns the times whose latest run has failed and that are not running again, oldest first.
    pub fn failed_times(&self) -> Vec<Timestamp> {
        let all = self.history.outcomes.within(&(Timestamp(0)..=Timestamp(u64::MAX))).iter();
        let failed =
            all.filter(|it| it.status == RunStatus::Failed && !self.is_pending(it.time, it.arrival.as_ref()));
        failed.map(|outcome| outcome.time).collect()
    }

    /// Parses the schedule's timing, or that of the upstream which it follows.
    pub fn timing(&self) -> Result<Timing, Error> {
        Timing::of_chain(self.inherited.iter().chain(&self.schedule.times()))
    }

    /// Returns the inherited times, followed by what the schedule itself adds to them.
    pub(super) fn times(&self) -> Vec<Times> {
        self.inherited.iter().cloned().chain(self.schedule.times()).collect()
    }

    /// Returns the outcomes, completed from the kept runs. Those hold the successes of a schedule that had no
    /// downstream, and whatever ended under an older build.
    pub(super) fn all_outcomes(&self) -> Outcomes {
        let mut outcomes = self.history.outcomes.clone();
        outcomes.complete(&self.runs);
        outcomes
    }
}
