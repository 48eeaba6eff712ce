//! Computes what the leader must do for a schedule (a SQL script that runs periodically), as a pure function
//! of the replicated state and the current time. The resulting Raft proposals are idempotent, so computing
//! them twice is harmless.

use std::{sync::Arc, time::Duration};

use thalweg_graph::parameters::Parameters;
use thalweg_scheduler_core::clock::Timestamp;

use super::{
    arrivals::Arrival,
    command::Command,
    dependencies::{BlockingUpstream, Dependencies},
    error::Error,
    outcomes::Blocker,
    record::ScheduleRecord,
    repetition::Repetition,
    run::{RunId, RunRecord, RunStatus, Stage, StatementRecord},
    schedule::{OnTimeout, Schedule, Times},
    settle::LATE_MAX,
    state::Schedules,
    statements::JobStatement,
    timing::Timing,
};

/// A leader that finds a wait for data overdue by this much was away, or its clock has jumped. It then allows
/// this long for a look at the data, which may have come in time.
const LAST_LOOK: Duration = Duration::from_secs(10);

/// An action that the leader must take for a schedule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ScheduleAction {
    /// Propose this command to the quorum.
    Propose(Command),
    /// Parse the script and submit the jobs of an attempt.
    Start(Start),
}

/// An attempt of a run whose jobs have yet to be submitted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Start {
    pub run: RunId,
    /// The attempt number, starting at 0.
    pub attempt: u32,
    pub schedule: Arc<Schedule>,
    /// The scheduled time, which fills the script's variables.
    pub time: Timestamp,
    /// Fills the script's `arrival` variables.
    pub arrival: Option<Arc<Arrival>>,
    /// Override the values of the schedule's parameters.
    pub parameters: Parameters,
    times: Vec<Times>,
    /// What the failed run had finished, if this is its rerun.
    pub finished: Vec<StatementRecord>,
    /// Whether a run for another time or arrival may have written since the failed run began.
    is_overtaken: bool,
    /// When an attempt of any of the schedule's runs has last failed or was cancelled. Its command may still run.
    pub last_failure: Option<Timestamp>,
}

impl Start {
    /// Parses the schedule's timing, or that of the upstream which it follows.
    pub fn timing(&self) -> Result<Timing, Error> {
        Timing::of_chain(&self.times)
    }

    /// Decides which job statements the attempt executes. `existing` has, for each of
    /// [`finished`](Self::finished), how many of its files still exist, if they can be counted.
    pub fn repetition(&self, all: &[JobStatement], existing: &[Option<u64>]) -> Result<Repetition, String> {
        Repetition::of(&self.finished, existing, all, self.is_overtaken)
    }

    /// Returns a key that identifies the attempt. Run numbers are unique across schedules.
    pub(super) fn key(&self) -> (u64, u32) {
        (self.run.number, self.attempt)
    }
}

/// What is due for one schedule, and when that can change.
#[derive(Debug, Default)]
pub(super) struct Due {
    pub(super) todo: Vec<ScheduleAction>,
    /// The time of the next check, if no record changes first.
    pub(super) next: Option<Timestamp>,
    /// Whether a change to an upstream matters.
    pub(super) awaits_upstream: bool,
    /// Until when overdue waits for data are spared. The next check gets it back.
    pub(super) last_look: Option<Timestamp>,
}

/// One check of one schedule.
struct Check<'a> {
    record: &'a ScheduleRecord,
    now: Timestamp,
    /// From the check before this one.
    last_look: Option<Timestamp>,
    due: Due,
}

/// Checks a schedule. `last_look` is from the result of its previous check.
pub(super) fn due(
    record: &ScheduleRecord,
    schedules: &Schedules,
    now: Timestamp,
    last_look: Option<Timestamp>,
) -> Result<Due, Error> {
    let timing = record.timing()?;
    let mut check = Check { record, now, last_look, due: Due::default() };
    let awaits_upstream = record.open_runs().any(|(_, run)| run.waits_for() == Some(Stage::Upstream));
    let dependencies = awaits_upstream.then(|| Dependencies::of(record, schedules)).transpose()?;
    check.due.awaits_upstream = awaits_upstream;
    for (number, run) in record.open_runs() {
        let id = RunId { schedule: record.schedule.name.clone(), number };
        match run.waits_for() {
            Some(Stage::Upstream) => {
                let obstacle = dependencies.as_ref().and_then(|all| all.obstacle(run, &timing, now));
                check.upstream(id, run, obstacle)?;
            }
            Some(Stage::Data) => check.data(id, run)?,
            Some(Stage::Turn) => {}
            None => check.attempt(id, run)?,
        }
    }
    if !record.paused
        && let Some(time) = record.next_time(&timing, now)
        && check.has_reached(time)
    {
        check.due.todo.extend(record.settling(&timing, now).map(ScheduleAction::Propose));
    }
    Ok(check.due)
}

impl Check<'_> {
    /// Returns whether it is `time` or later. If not, asks for another check then.
    fn has_reached(&mut self, time: Timestamp) -> bool {
        if time > self.now {
            self.due.next = Some(self.due.next.map_or(time, |next| next.min(time)));
        }
        time <= self.now
    }

    fn propose(&mut self, command: Command) {
        self.due.todo.push(ScheduleAction::Propose(command));
    }

    fn upstream(
        &mut self,
        id: RunId,
        run: &RunRecord,
        obstacle: Option<BlockingUpstream>,
    ) -> Result<(), Error> {
        let at = self.now;
        let limit = self.record.schedule.wait_at_most()?.map(|wait| run.began.after(wait));
        match obstacle {
            None => self.propose(Command::Clear { run: id, at }),
            Some(BlockingUpstream { blocker, verdict: status @ Some(_), why }) => {
                let (stage, blocker) = (Stage::Upstream, Some(blocker));
                self.propose(Command::GiveUp { run: id, stage, status, why, blocker, at });
            }
            Some(BlockingUpstream { blocker, why, .. })
                if limit.is_some_and(|limit| self.has_reached(limit)) =>
            {
                self.time_out(id, Stage::Upstream, Some(&why), Some(blocker));
            }
            Some(BlockingUpstream { why, .. }) if run.reason() != Some(&why) => {
                self.propose(Command::Defer { run: id, why })
            }
            Some(_) => {}
        }
        Ok(())
    }

    /// The poller looks at the data. Only the timeout is decided here.
    fn data(&mut self, id: RunId, run: &RunRecord) -> Result<(), Error> {
        let Some(wait) = self.record.schedule.wait_at_most()? else { return Ok(()) };
        let mut limit = run.began.after(wait);
        if limit.after(LAST_LOOK) < self.now {
            limit = self.last_look.unwrap_or(self.now.after(LAST_LOOK));
            self.due.last_look = Some(limit);
        }
        if self.has_reached(limit) {
            self.time_out(id, Stage::Data, run.reason(), None);
        }
        Ok(())
    }

    fn time_out(&mut self, run: RunId, stage: Stage, reason: Option<&str>, blocker: Option<Blocker>) {
        let schedule = &self.record.schedule;
        let status = match schedule.on_timeout {
            OnTimeout::Fail => Some(RunStatus::Failed),
            OnTimeout::Skip => Some(RunStatus::Skipped),
            OnTimeout::Run => None,
        };
        let (waited, reason) =
            (schedule.wait_at_most.as_deref().unwrap_or_default(), reason.unwrap_or("waits for data"));
        let why = format!("timed out after {waited}: {reason}");
        self.propose(Command::GiveUp { run, stage, status, why, blocker, at: self.now });
    }

    fn attempt(&mut self, id: RunId, run: &RunRecord) -> Result<(), Error> {
        let (record, now) = (self.record, self.now);
        let deadline = record.schedule.deadline()?.filter(|_| run.stopping.is_none());
        if deadline
            .is_some_and(|deadline| self.has_reached(run.released.unwrap_or(run.began).after(deadline)))
        {
            self.propose(Command::Expire { run: id, at: now });
            return Ok(());
        }
        // A failure time in the future came from a clock that has since been corrected, so skip the retry
        // delay.
        let waits = run.attempt > 0 && run.since <= now.after(LATE_MAX);
        let begins = if waits { run.since.after(record.schedule.retry_delay()?) } else { now };
        if run.jobs.is_empty() && self.has_reached(begins) {
            self.due.todo.push(ScheduleAction::Start(Start {
                run: id,
                attempt: run.attempt,
                schedule: record.schedule.clone(),
                time: run.time,
                arrival: run.arrival.clone(),
                parameters: run.parameters.clone(),
                times: record.times(),
                last_failure: record.runs.values().filter_map(|run| run.last_failure(now)).max(),
                is_overtaken: run.progress.is_some() && is_overtaken(record, run),
                finished: run
                    .progress
                    .as_ref()
                    .map(|progress| progress.inherited.clone())
                    .unwrap_or_default(),
            }));
        }
        Ok(())
    }
}

/// Returns whether another run has had jobs since the one that `rerun` repeats began, or that one is forgotten.
fn is_overtaken(record: &ScheduleRecord, rerun: &RunRecord) -> bool {
    let with_jobs = record.runs.values().filter(|run| !run.jobs.is_empty());
    let (same, others): (Vec<_>, Vec<_>) =
        with_jobs.partition(|run| run.time == rerun.time && run.arrival == rerun.arrival);
    let Some(whole) = same.iter().rfind(|run| run.skipped_statements == 0) else { return true };
    others.iter().any(|run| run.end.is_none_or(|(_, ended)| ended > whole.released.unwrap_or(whole.began)))
}
