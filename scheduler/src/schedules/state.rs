//! The replicated state machine of all schedules. It reads no clock and evaluates no cron expression, so
//! every member reaches the same state. A schedule runs a SQL script periodically. A scheduled time is
//! *settled* once it has started a run, was queued or was skipped.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};
use thalweg_graph::JobId;

use super::{
    record::{Backfill, Cause, RunId, RunRecord, RunStatus, ScheduleRecord, truncated},
    schedule::{CatchUp, Schedule},
};
use crate::{clock::Timestamp, view::JobEnd};

const SCHEDULES_MAX: usize = 10_000;
/// Limit on the total size of all scripts. Every member holds them in memory and includes them in snapshots.
const SCRIPTS_BYTES_MAX: usize = 64 << 20;
/// Maximum number of open, manually triggered runs per schedule.
const TRIGGERED_MAX: usize = 100;

/// A change to the schedules, as stored in the Raft log. The compatibility rules of
/// [`quorum::Command`](crate::quorum::Command) apply.
///
/// In every variant, `at` is the leader's wall-clock time at the proposal, and `by` names the caller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Adds a schedule, whose first time is after `at`.
    Create { schedule: Box<Schedule>, by: String, paused: bool, at: Timestamp },
    /// Replaces a definition without touching running jobs. If the timing changes, the new times start after
    /// `at`.
    Replace { schedule: Box<Schedule>, by: String, at: Timestamp },
    /// Removes a schedule. Its running jobs continue.
    Remove { schedule: String },
    /// Stops scheduled times from starting runs.
    Pause { schedule: String },
    /// Ends a pause. The times during the pause count as missed.
    Resume { schedule: String, at: Timestamp },
    /// Settles one time that is due, with a compare-and-set on `settled`.
    ///
    /// For example, two leaders both propose `Fire { settled: 01:00, time: 02:00 }`. The first proposal moves
    /// `settled` to 02:00 and creates the run. The second does not match and is rejected.
    Fire {
        schedule: String,
        /// The record's `settled` as the proposer saw it.
        settled: Timestamp,
        /// The first scheduled time after `settled`.
        time: Timestamp,
        at: Timestamp,
    },
    /// Settles the times that passed without a leader or during a pause.
    Miss {
        schedule: String,
        /// Compared with the record, as in [`Command::Fire`].
        settled: Timestamp,
        /// The new value of `settled`.
        upto: Timestamp,
        /// The missed times to catch up, oldest first.
        times: Vec<Timestamp>,
        /// Number of missed times that are not caught up.
        left_out: u64,
        at: Timestamp,
    },
    /// Starts a manual run, regardless of the overlap policy.
    Trigger {
        schedule: String,
        /// The scheduled time that the script's variables get.
        time: Timestamp,
        /// Idempotency key: no run starts if a retained run was triggered with the same key.
        key: Option<String>,
        at: Timestamp,
    },
    /// Starts a run for each of some past times.
    Backfill {
        schedule: String,
        /// The scheduled times, oldest first.
        times: Vec<Timestamp>,
        /// Maximum number of concurrent runs.
        at_once: u32,
        /// Idempotency key: the command does nothing if the backfill in progress has the same key.
        key: Option<String>,
        at: Timestamp,
    },
    /// Cancels the open runs and drops the queued times, or only those of the backfill.
    Cancel { schedule: String, only_backfill: bool, at: Timestamp },
    /// Fails an attempt whose script could not be turned into jobs.
    Refuse { run: RunId, attempt: u32, why: String, at: Timestamp },
    /// Fails a run that has exceeded its deadline.
    Expire { run: RunId, at: Timestamp },
}

/// The reason why a command was rejected without changing the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("there is a schedule `{0}` already: replace it, or choose another name")]
    Exists(String),
    #[error("there is no schedule `{0}`")]
    Unknown(String),
    #[error("there are {0} schedules, which is the limit: remove some")]
    TooMany(usize),
    #[error(
        "the scripts of all schedules would have {bytes} bytes together, more than the limit of {SCRIPTS_BYTES_MAX}: remove some"
    )]
    LongScripts { bytes: usize },
    /// Another proposal has settled the time, or the schedule is paused.
    #[error("that scheduled time was already handled")]
    Settled,
    /// The attempt already has its jobs, or it has ended.
    #[error("that run has already started or ended")]
    NotAwaited,
    /// A schedule can have only one backfill at a time.
    #[error("a backfill of `{0}` is in progress: wait for it to finish, or cancel it")]
    BackfillGoesOn(String),
    #[error("{count} triggered runs of `{schedule}` are active: wait for one to end")]
    TooManyTriggered { schedule: String, count: usize },
}

impl Refusal {
    /// Returns the stable `code` of the REST error response.
    pub fn code(&self) -> &'static str {
        match self {
            Refusal::Exists(_) => "schedule-exists",
            Refusal::Unknown(_) => "unknown-schedule",
            Refusal::TooMany(_) | Refusal::LongScripts { .. } => "too-many-schedules",
            Refusal::Settled | Refusal::NotAwaited => "settled",
            Refusal::BackfillGoesOn(_) => "backfill-goes-on",
            Refusal::TooManyTriggered { .. } => "too-many-runs",
        }
    }
}

/// The follow-up work for the leader after a state change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Changed {
    /// The schedule to check for due actions.
    pub schedule: String,
    /// The jobs that must be cancelled.
    pub cancel: Vec<JobId>,
}

/// The replicated state of all schedules.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedules {
    records: BTreeMap<String, Arc<ScheduleRecord>>,
    /// The last run number that was assigned, across all schedules.
    newest_run: u64,
    /// The run that each active job belongs to.
    of_job: BTreeMap<JobId, RunId>,
}

impl Schedules {
    /// Applies a committed command and returns the leader's follow-up work.
    pub fn apply(&mut self, command: Command) -> Result<Changed, Refusal> {
        match command {
            Command::Create { schedule, by, paused, at } => self.create(*schedule, by, paused, at),
            Command::Replace { schedule, by, at } => {
                self.check_total_size(&schedule)?;
                let name = schedule.name.clone();
                self.change(&name, |record, _| {
                    if !record.schedule.has_same_timing(&schedule) {
                        record.settled = record.settled.max(at);
                    }
                    record.schedule = Arc::new(*schedule);
                    record.by = by;
                    Ok(Vec::new())
                })
            }
            Command::Remove { schedule } => match self.records.remove(&schedule) {
                Some(_) => Ok(Changed { schedule, cancel: Vec::new() }),
                None => Err(Refusal::Unknown(schedule)),
            },
            Command::Pause { schedule } => self.change(&schedule, |record, _| {
                record.paused = true;
                Ok(Vec::new())
            }),
            Command::Resume { schedule, at } => self.change(&schedule, |record, run_counter| {
                if std::mem::take(&mut record.paused) {
                    record.missed_until = at;
                    record.advance(at, run_counter);
                }
                Ok(Vec::new())
            }),
            Command::Fire { schedule, settled, time, at } => {
                self.change(&schedule, |record, run_counter| record.fire(settled, time, at, run_counter))
            }
            Command::Miss { schedule, settled, upto, times, left_out, at } => {
                self.change(&schedule, |record, run_counter| {
                    miss(record, settled, upto, times, left_out)?;
                    record.advance(at, run_counter);
                    Ok(Vec::new())
                })
            }
            Command::Trigger { schedule, time, key, at } => {
                self.change(&schedule, |record, run_counter| trigger(record, time, key, at, run_counter))
            }
            Command::Backfill { schedule, times, at_once, key, at } => {
                self.change(&schedule, |record, run_counter| {
                    match &record.backfill {
                        Some(active) if key.is_some() && active.key == key => return Ok(Vec::new()),
                        Some(_) => return Err(Refusal::BackfillGoesOn(record.schedule.name.clone())),
                        None => {}
                    }
                    record.backfill = Some(Backfill { times: times.into(), at_once, key });
                    record.advance(at, run_counter);
                    Ok(Vec::new())
                })
            }
            Command::Cancel { schedule, only_backfill, at } => self
                .change(&schedule, |record, run_counter| Ok(record.cancel(only_backfill, at, run_counter))),
            Command::Refuse { run, attempt, why, at } => {
                self.check_awaited(&run, attempt)?;
                self.change(&run.schedule, |record, run_counter| {
                    if let Some(refused) = record.runs.get_mut(&run.number) {
                        refused.failure = Some(truncated(&why));
                    }
                    record.attempt_ended(run.number, RunStatus::Failed, at, run_counter);
                    Ok(Vec::new())
                })
            }
            Command::Expire { run, at } => self.change(&run.schedule, |record, run_counter| {
                let why = "it has not ended within its deadline";
                Ok(record.stop(run.number, why, RunStatus::Failed, at, run_counter))
            }),
        }
    }

    fn create(
        &mut self,
        schedule: Schedule,
        by: String,
        paused: bool,
        at: Timestamp,
    ) -> Result<Changed, Refusal> {
        let name = schedule.name.clone();
        match self.records.get(&name) {
            // An identical definition is a retry after a lost response.
            Some(record) if *record.schedule == schedule => {}
            Some(_) => return Err(Refusal::Exists(name)),
            None if self.records.len() >= SCHEDULES_MAX => return Err(Refusal::TooMany(SCHEDULES_MAX)),
            None => {
                self.check_total_size(&schedule)?;
                let record = ScheduleRecord::new(schedule, by, paused, at);
                self.records.insert(name.clone(), Arc::new(record));
            }
        }
        Ok(Changed { schedule: name, cancel: Vec::new() })
    }

    fn check_total_size(&self, schedule: &Schedule) -> Result<(), Refusal> {
        let others = self.records.values().filter(|record| record.schedule.name != schedule.name);
        let bytes = others.map(|record| record.schedule.script.len()).sum::<usize>() + schedule.script.len();
        if bytes > SCRIPTS_BYTES_MAX { Err(Refusal::LongScripts { bytes }) } else { Ok(()) }
    }

    fn change(
        &mut self,
        name: &str,
        change: impl FnOnce(&mut ScheduleRecord, &mut u64) -> Result<Vec<JobId>, Refusal>,
    ) -> Result<Changed, Refusal> {
        let record = self.records.get_mut(name).ok_or_else(|| Refusal::Unknown(name.to_owned()))?;
        let cancel = change(Arc::make_mut(record), &mut self.newest_run)?;
        Ok(Changed { schedule: name.to_owned(), cancel })
    }

    /// Fails unless the attempt is still waiting for its jobs. If two leaders submit them, only the first
    /// passes.
    pub fn check_awaited(&self, run: &RunId, attempt: u32) -> Result<(), Refusal> {
        let record = self.records.get(&run.schedule).and_then(|record| record.runs.get(&run.number));
        record.filter(|run| run.awaits(attempt)).map(|_| ()).ok_or(Refusal::NotAwaited)
    }

    /// Records the accepted jobs of a run's current attempt. Returns `None` if the run does not exist.
    pub fn accepted(
        &mut self,
        run: RunId,
        jobs: impl Iterator<Item = JobId>,
        at: Timestamp,
    ) -> Option<Changed> {
        let record = Arc::make_mut(self.records.get_mut(&run.schedule)?);
        let accepted = record.runs.get_mut(&run.number)?;
        accepted.jobs = jobs.map(|job| (job, None)).collect();
        self.of_job.extend(accepted.jobs.iter().map(|(job, _)| (*job, run.clone())));
        if accepted.attempt == 0 && accepted.cause == Cause::Schedule {
            let late_ms = at.since_ms(accepted.time);
            record.lateness.runs += 1;
            record.lateness.total_ms += late_ms;
            record.lateness.newest_ms = late_ms;
        }
        Some(Changed { schedule: run.schedule, cancel: Vec::new() })
    }

    /// Records the end of a job. Returns `None` if the job belongs to no existing schedule.
    pub fn job_ended(&mut self, job: JobId, end: &JobEnd, at: Timestamp) -> Option<Changed> {
        let run = self.of_job.remove(&job)?;
        let record = Arc::make_mut(self.records.get_mut(&run.schedule)?);
        let failure = end.failure.as_ref().map(ToString::to_string);
        if let Some(status) = record.job_ended(run.number, job, end.status, failure) {
            record.attempt_ended(run.number, status, at, &mut self.newest_run);
        }
        Some(Changed { schedule: run.schedule, cancel: Vec::new() })
    }

    /// Iterates over the schedules in order of name.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &Arc<ScheduleRecord>)> {
        self.records.iter()
    }

    /// Returns the schedule called `name`, if it exists.
    pub fn get(&self, name: &str) -> Option<&Arc<ScheduleRecord>> {
        self.records.get(name)
    }
}

fn miss(
    record: &mut ScheduleRecord,
    settled: Timestamp,
    upto: Timestamp,
    times: Vec<Timestamp>,
    left_out: u64,
) -> Result<(), Refusal> {
    if record.paused || record.settled != settled || upto <= settled {
        return Err(Refusal::Settled);
    }
    record.settled = upto;
    record.missed.extend(times);
    record.missed_count += left_out;
    let kept = match record.schedule.catch_up {
        CatchUp::None => 0,
        CatchUp::Last => 1,
        CatchUp::All => record.schedule.catch_up_max as usize,
    };
    let too_many = record.missed.len().saturating_sub(kept);
    record.missed.drain(..too_many);
    record.missed_count += too_many as u64;
    Ok(())
}

fn trigger(
    record: &mut ScheduleRecord,
    time: Timestamp,
    key: Option<String>,
    at: Timestamp,
    run_counter: &mut u64,
) -> Result<Vec<JobId>, Refusal> {
    let is_triggered = |run: &&RunRecord| run.cause == Cause::Trigger;
    if key.is_some() && record.runs.values().filter(is_triggered).any(|run| run.key == key) {
        return Ok(Vec::new());
    }
    let active = record.open_runs().filter(|(_, run)| run.cause == Cause::Trigger).count();
    if active >= TRIGGERED_MAX {
        return Err(Refusal::TooManyTriggered { schedule: record.schedule.name.clone(), count: active });
    }
    record.begin(time, Cause::Trigger, key, at, run_counter);
    Ok(Vec::new())
}
