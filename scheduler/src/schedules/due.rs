//! Computes what the leader must do for a schedule (a SQL script that runs periodically), as a pure function
//! of its record and the current time. The resulting Raft proposals are idempotent, so computing them twice
//! is harmless.
//!
//! A scheduled time is *settled* once it has started a run of the script, was queued or was skipped.

use std::{sync::Arc, time::Duration};

use super::{
    error::Error,
    record::{RunId, ScheduleRecord},
    schedule::{CatchUp, Schedule},
    state::Command,
    timing::Timing,
};
use crate::clock::Timestamp;

/// A scheduled time that is overdue by this much counts as missed. The margin covers a failover, which takes
/// a second or two, and a restart of the quorum.
pub(super) const LATE_MAX: Duration = Duration::from_secs(60);

/// An action that the leader must take for a schedule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Todo {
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
}

impl Start {
    /// Returns a key that identifies the attempt. Run numbers are unique across schedules.
    pub(super) fn key(&self) -> (u64, u32) {
        (self.run.number, self.attempt)
    }
}

/// Returns the actions that are due, and the time of the next check if the record does not change first.
pub(super) fn due(record: &ScheduleRecord, now: Timestamp) -> Result<(Vec<Todo>, Option<Timestamp>), Error> {
    let mut todo = Vec::new();
    let mut later = Vec::new();
    let schedule = &record.schedule;
    let (deadline, delay) = (schedule.deadline()?, schedule.retry_delay()?);
    for (number, run) in record.open_runs() {
        let id = RunId { schedule: schedule.name.clone(), number };
        let end = deadline.filter(|_| run.stopping.is_none()).map(|deadline| run.began.after(deadline));
        if end.is_some_and(|end| end <= now) {
            todo.push(Todo::Propose(Command::Expire { run: id, at: now }));
            continue;
        }
        later.extend(end);
        // A failure time in the future came from a clock that has since been corrected, so skip the retry
        // delay.
        let waits = run.attempt > 0 && run.since <= now.after(LATE_MAX);
        let begins = if waits { run.since.after(delay) } else { now };
        if run.jobs.is_empty() && begins <= now {
            let (schedule, attempt, time) = (schedule.clone(), run.attempt, run.time);
            todo.push(Todo::Start(Start { run: id, attempt, schedule, time }));
        } else if run.jobs.is_empty() {
            later.push(begins);
        }
    }
    if !record.paused {
        let timing = Timing::of(schedule)?;
        match timing.next(record.settled) {
            Some(time) if time > now => later.push(time),
            Some(time) => todo.push(Todo::Propose(settle(record, &timing, time, now))),
            None => {}
        }
    }
    Ok((todo, later.into_iter().min()))
}

/// Returns the command for the first unsettled `time`: `Fire` if it is recent, or else one `Miss` that covers
/// all missed times.
fn settle(record: &ScheduleRecord, timing: &Timing, time: Timestamp, now: Timestamp) -> Command {
    let (schedule, settled) = (record.schedule.name.clone(), record.settled);
    let too_late = Timestamp(now.0.saturating_sub(LATE_MAX.as_millis() as u64));
    let missed_upto = too_late.max(record.missed_until).min(now);
    if time > missed_upto {
        return Command::Fire { schedule, settled, time, at: now };
    }
    let kept = match record.schedule.catch_up {
        CatchUp::None => 0,
        CatchUp::Last => 1,
        CatchUp::All => record.schedule.catch_up_max as usize,
    };
    let (times, left_out) = timing.newest(settled, missed_upto, kept);
    Command::Miss { schedule, settled, upto: missed_upto, times: times.into(), left_out, at: now }
}
