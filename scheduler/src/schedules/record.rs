//! The replicated state of one schedule, a SQL script that runs periodically. The overlap and retry policies
//! are applied here.
//!
//! A *run* executes the script for one scheduled time, and is *open* until it has ended. A scheduled time is
//! *settled* once it has started a run, was queued or was skipped.
//!
//! In all methods, `at` is the leader's time from the Raft command. All schedules draw their run numbers from
//! the same `run_counter`.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use thalweg_graph::{JobId, JobStatus};

use super::{
    schedule::{Overlap, Schedule},
    state::Refusal,
};
use crate::clock::Timestamp;

/// Number of ended runs that are kept per schedule.
const ENDED_MAX: usize = 50;
/// How many of the ended runs may be skipped ones, so that these do not push out the real runs.
const SKIPPED_MAX: usize = 10;
/// Maximum number of concurrent runs under `Overlap::Allow`.
const OPEN_MAX: usize = 100;
/// Maximum queue length under `Overlap::Queue`.
const WAITING_MAX: usize = 1_000;
/// Failure messages are truncated to this length.
const FAILURE_CHARS: usize = 500;

/// Identifies a run of a schedule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RunId {
    pub schedule: String,
    /// Unique across all schedules.
    pub number: u64,
}

/// The event that started a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// A scheduled time became due.
    Schedule,
    /// A missed time is being caught up.
    CatchUp,
    /// A user triggered the run manually.
    Trigger,
    /// A user requested a range of past times.
    Backfill,
}

/// The lifecycle state of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum RunStatus {
    /// The current attempt has no jobs yet, for example during the retry delay.
    Waiting,
    /// Its jobs are queued or running.
    Running,
    /// All its jobs have finished successfully.
    Finished,
    /// The last allowed attempt failed, or the run exceeded its deadline.
    Failed,
    /// A user cancelled the run, or a later run replaced it.
    Canceled,
    /// The run never started because of the overlap policy.
    Skipped,
}

/// The replicated state of one run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRecord {
    /// The scheduled time, which can be long before the actual start.
    pub time: Timestamp,
    pub cause: Cause,
    /// The idempotency key of the trigger or backfill request.
    #[serde(default)]
    pub key: Option<String>,
    /// When the run was created. The deadline counts from here.
    pub began: Timestamp,
    /// The current attempt, starting at 0.
    pub attempt: u32,
    /// When the run was created or last failed. The retry delay counts from here.
    pub since: Timestamp,
    /// The jobs of the current attempt, each with its final status once it has ended.
    pub jobs: Vec<(JobId, Option<JobStatus>)>,
    /// Set while the jobs are being cancelled: the status that the run will end with, and the reason.
    pub stopping: Option<(RunStatus, String)>,
    /// The latest failure, or the reason why the run was skipped or cancelled.
    pub failure: Option<String>,
    /// The final status and end time, or `None` while the run is open.
    pub end: Option<(RunStatus, Timestamp)>,
}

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

/// Statistics on the delay from a scheduled time until the run's jobs are accepted.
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
    pub paused: bool,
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
}

impl RunStatus {
    /// The final statuses of a run.
    pub const ENDS: [RunStatus; 4] =
        [RunStatus::Finished, RunStatus::Failed, RunStatus::Canceled, RunStatus::Skipped];

    /// Returns the name used in REST responses and metric labels.
    pub const fn name(self) -> &'static str {
        match self {
            RunStatus::Waiting => "WAITING",
            RunStatus::Running => "RUNNING",
            RunStatus::Finished => "FINISHED",
            RunStatus::Failed => "FAILED",
            RunStatus::Canceled => "CANCELED",
            RunStatus::Skipped => "SKIPPED",
        }
    }
}

impl RunRecord {
    /// Returns the final status if the run has ended, or else `Waiting` or `Running`.
    pub fn status(&self) -> RunStatus {
        match &self.end {
            Some((status, _)) => *status,
            None if self.jobs.is_empty() => RunStatus::Waiting,
            None => RunStatus::Running,
        }
    }

    /// Returns whether `attempt` is the current attempt and has no jobs yet.
    pub(super) fn awaits(&self, attempt: u32) -> bool {
        self.end.is_none() && self.jobs.is_empty() && self.attempt == attempt
    }
}

impl ScheduleRecord {
    /// Creates a record with no runs. Times up to `at` count as settled.
    pub(crate) fn new(schedule: Schedule, by: String, paused: bool, at: Timestamp) -> Self {
        Self {
            schedule: Arc::new(schedule),
            created: at,
            by,
            paused,
            settled: at,
            missed_until: at,
            missed: VecDeque::new(),
            waiting: VecDeque::new(),
            backfill: None,
            runs: BTreeMap::new(),
            ends: BTreeMap::new(),
            missed_count: 0,
            lateness: Lateness::default(),
        }
    }

    /// Returns the runs that have not ended, with their numbers.
    pub fn open_runs(&self) -> impl Iterator<Item = (u64, &RunRecord)> {
        self.runs.iter().filter(|(_, run)| run.end.is_none()).map(|(number, run)| (*number, run))
    }

    fn has_open(&self, cause: Cause) -> bool {
        self.open_runs().any(|(_, run)| run.cause == cause)
    }

    /// Settles `time` and applies the overlap policy. Returns the jobs to cancel. Fails if `settled` is
    /// stale, so only the first proposal for a time takes effect.
    pub(super) fn fire(
        &mut self,
        settled: Timestamp,
        time: Timestamp,
        at: Timestamp,
        run_counter: &mut u64,
    ) -> Result<Vec<JobId>, Refusal> {
        if self.paused || self.settled != settled || time <= settled {
            return Err(Refusal::Settled);
        }
        self.settled = time;
        let catches_up = !self.missed.is_empty() || self.has_open(Cause::CatchUp);
        let is_free = !catches_up && self.waiting.is_empty() && !self.has_open(Cause::Schedule);
        match self.schedule.overlap {
            Overlap::Allow if self.open_runs().count() < OPEN_MAX => {
                self.begin(time, Cause::Schedule, None, at, run_counter);
            }
            Overlap::Allow => self.skip(time, format!("{OPEN_MAX} runs were going on"), at, run_counter),
            _ if is_free => self.begin(time, Cause::Schedule, None, at, run_counter),
            Overlap::Queue if self.waiting.len() < WAITING_MAX => self.waiting.push_back(time),
            Overlap::Queue => self.skip(time, format!("{WAITING_MAX} times were waiting"), at, run_counter),
            Overlap::Skip if !catches_up => {
                self.skip(time, "the run before was still going".to_owned(), at, run_counter);
            }
            // During a catch-up the newest time is not skipped. It runs afterwards.
            Overlap::Skip => self.replace_waiting(time, at, run_counter),
            Overlap::CancelRunning => {
                self.replace_waiting(time, at, run_counter);
                let why = "a later run has taken its place";
                return Ok(self.cancel_open_runs(|cause| cause == Cause::Schedule, why, at, run_counter));
            }
        }
        Ok(Vec::new())
    }

    /// Makes `time` the only waiting time, and records the others as skipped.
    fn replace_waiting(&mut self, time: Timestamp, at: Timestamp, run_counter: &mut u64) {
        for older in std::mem::take(&mut self.waiting) {
            self.skip(older, "a later time came before its turn".to_owned(), at, run_counter);
        }
        self.waiting.push_back(time);
    }

    /// Cancels the open runs and drops the queued times, or only those of the backfill. Returns the jobs to
    /// cancel.
    pub(super) fn cancel(&mut self, only_backfill: bool, at: Timestamp, run_counter: &mut u64) -> Vec<JobId> {
        let why = "somebody has cancelled it";
        self.backfill = None;
        if !only_backfill {
            self.missed_count += (self.missed.len() + self.waiting.len()) as u64;
            self.missed.clear();
            self.waiting.clear();
        }
        self.cancel_open_runs(|cause| !only_backfill || cause == Cause::Backfill, why, at, run_counter)
    }

    fn cancel_open_runs(
        &mut self,
        selects: impl Fn(Cause) -> bool,
        why: &str,
        at: Timestamp,
        run_counter: &mut u64,
    ) -> Vec<JobId> {
        let active: Vec<_> =
            self.open_runs().filter(|(_, run)| selects(run.cause)).map(|(number, _)| number).collect();
        let stopped =
            active.into_iter().map(|number| self.stop(number, why, RunStatus::Canceled, at, run_counter));
        stopped.flatten().collect()
    }

    /// Creates a run in the `Waiting` state. The leader submits its jobs later.
    pub(super) fn begin(
        &mut self,
        time: Timestamp,
        cause: Cause,
        key: Option<String>,
        at: Timestamp,
        run_counter: &mut u64,
    ) {
        *run_counter += 1;
        let run = RunRecord {
            time,
            cause,
            key,
            began: at,
            attempt: 0,
            since: at,
            jobs: Vec::new(),
            stopping: None,
            failure: None,
            end: None,
        };
        self.runs.insert(*run_counter, run);
    }

    fn skip(&mut self, time: Timestamp, why: String, at: Timestamp, run_counter: &mut u64) {
        self.begin(time, Cause::Schedule, None, at, run_counter);
        self.end_run(*run_counter, RunStatus::Skipped, Some(why), at);
    }

    /// Starts as many queued runs as the limits allow. Missed times go before waiting ones. A backfill runs
    /// independently of both, even during a pause.
    pub(super) fn advance(&mut self, at: Timestamp, run_counter: &mut u64) {
        while !self.paused && !self.is_busy() {
            let (time, cause) = match self.missed.pop_front() {
                Some(time) => (time, Cause::CatchUp),
                None => match self.waiting.pop_front() {
                    Some(time) => (time, Cause::Schedule),
                    None => break,
                },
            };
            self.begin(time, cause, None, at, run_counter);
        }
        let Some(mut backfill) = self.backfill.take() else { return };
        let mut open = self.open_runs().filter(|(_, run)| run.cause == Cause::Backfill).count();
        while open < backfill.at_once as usize
            && let Some(time) = backfill.times.pop_front()
        {
            self.begin(time, Cause::Backfill, backfill.key.clone(), at, run_counter);
            open += 1;
        }
        self.backfill = Some(backfill).filter(|_| open > 0);
    }

    /// Returns whether an open run blocks the missed and waiting times.
    fn is_busy(&self) -> bool {
        match self.schedule.overlap {
            Overlap::Allow => self.has_open(Cause::CatchUp) || self.open_runs().count() >= OPEN_MAX,
            _ => self.has_open(Cause::CatchUp) || self.has_open(Cause::Schedule),
        }
    }

    /// Stops a run early and returns the jobs to cancel. A run without jobs ends at once.
    pub(super) fn stop(
        &mut self,
        number: u64,
        why: &str,
        status: RunStatus,
        at: Timestamp,
        run_counter: &mut u64,
    ) -> Vec<JobId> {
        let Some(run) = self.runs.get_mut(&number).filter(|run| run.end.is_none()) else { return Vec::new() };
        if run.jobs.is_empty() {
            self.end_run(number, status, Some(why.to_owned()), at);
            self.advance(at, run_counter);
            return Vec::new();
        }
        run.stopping.get_or_insert((status, why.to_owned()));
        run.jobs.iter().filter(|(_, end)| end.is_none()).map(|(job, _)| *job).collect()
    }

    /// Records the end of a job. Returns the attempt's outcome once all its jobs have ended.
    pub(super) fn job_ended(
        &mut self,
        number: u64,
        job: JobId,
        status: JobStatus,
        failure: Option<String>,
    ) -> Option<RunStatus> {
        let run = self.runs.get_mut(&number)?;
        let is_ok_so_far = |end: &Option<JobStatus>| end.is_none_or(|end| end == JobStatus::Finished);
        if run.jobs.iter().all(|(_, end)| is_ok_so_far(end)) && status != JobStatus::Finished {
            run.failure = failure.as_deref().map(truncated);
        }
        run.jobs.iter_mut().find(|(id, _)| *id == job)?.1 = Some(status);
        if run.jobs.iter().any(|(_, end)| end.is_none()) {
            return None;
        }
        // Jobs run in sequence, so the first unsuccessful one determines the outcome.
        let first = run.jobs.iter().filter_map(|(_, end)| *end).find(|end| *end != JobStatus::Finished);
        Some(match first {
            None => RunStatus::Finished,
            Some(JobStatus::Canceled) => RunStatus::Canceled,
            Some(_) => RunStatus::Failed,
        })
    }

    /// Retries a failed attempt if retries are left. Otherwise ends the run and starts queued ones.
    pub(super) fn attempt_ended(
        &mut self,
        number: u64,
        status: RunStatus,
        at: Timestamp,
        run_counter: &mut u64,
    ) {
        let retries = self.schedule.retries;
        let Some(run) = self.runs.get_mut(&number) else { return };
        if status == RunStatus::Failed && run.attempt < retries && run.stopping.is_none() {
            run.attempt += 1;
            run.since = at;
            run.jobs.clear();
            return;
        }
        match run.stopping.take().filter(|_| status != RunStatus::Finished) {
            Some((status, why)) => self.end_run(number, status, Some(why), at),
            None => self.end_run(number, status, None, at),
        }
        self.advance(at, run_counter);
    }

    fn end_run(&mut self, number: u64, status: RunStatus, why: Option<String>, at: Timestamp) {
        let Some(run) = self.runs.get_mut(&number) else { return };
        run.end = Some((status, at));
        run.failure = why.or(run.failure.take()).filter(|_| status != RunStatus::Finished);
        *self.ends.entry(status).or_default() += 1;
        self.forget_oldest(SKIPPED_MAX, |run| matches!(run.end, Some((RunStatus::Skipped, _))));
        self.forget_oldest(ENDED_MAX, |run| run.end.is_some());
    }

    fn forget_oldest(&mut self, kept: usize, which: impl Fn(&RunRecord) -> bool) {
        let which: Vec<u64> =
            self.runs.iter().filter(|(_, run)| which(run)).map(|(number, _)| *number).collect();
        for number in &which[..which.len().saturating_sub(kept)] {
            self.runs.remove(number);
        }
    }
}

pub(super) fn truncated(failure: &str) -> String {
    match failure.char_indices().nth(FAILURE_CHARS) {
        Some((end, _)) => format!("{}...", &failure[..end]),
        None => failure.to_owned(),
    }
}
