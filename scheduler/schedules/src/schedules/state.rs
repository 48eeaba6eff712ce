//! The replicated state machine of all schedules. It reads no clock and evaluates no cron expression, so
//! every member reaches the same state. A schedule runs a SQL script periodically. A scheduled time is
//! *settled* once it has started a run, was queued or was skipped.
//!
//! A command costs time for the schedules that it concerns, however many others there are.

mod validation;
mod definitions;
mod attempts;
mod reruns;
mod backfills;
mod requests;
mod advice;

use std::{collections::BTreeMap, ops::Bound, sync::Arc};

use serde::{Deserialize, Serialize};
use thalweg_graph::JobId;
use thalweg_scheduler_core::clock::Timestamp;

use super::{
    arrivals::Report,
    command::Command,
    record::{Backfill, ScheduleRecord, Step},
    refusal::Refusal,
    run::{RunId, RunStatus, Stage},
};

/// The follow-up work for the leader after a state change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Changed {
    /// The schedules to check for due actions, including removed ones.
    pub schedules: Vec<String>,
    /// The jobs that must be cancelled.
    pub cancel: Vec<JobId>,
    pub reach: ChangeScope,
}

/// Whose runs a change to a schedule may affect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ChangeScope {
    /// Its own, and those that wait for it.
    #[default]
    Downstream,
    /// Only its own: no time was settled, and no run was added or has ended.
    Own,
}

/// The replicated state of all schedules.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Stored")]
pub struct Schedules {
    records: BTreeMap<String, Arc<ScheduleRecord>>,
    /// The last run number that was assigned, across all schedules.
    newest_run: u64,
    /// The run that each active job belongs to.
    of_job: BTreeMap<JobId, RunId>,
    /// Whether a command has been applied that needs the quorum's format 3.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    extended: bool,
    /// Counts the changes of definitions, from the first command of format 4. Before that it is `None`, and the
    /// rules of older builds hold, so that their logs lead to the same state.
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<u64>,
    /// The total length of all scripts.
    #[serde(skip)]
    scripts_bytes: usize,
}

/// The fields of [`Schedules`] that a snapshot holds.
#[derive(Deserialize)]
struct Stored {
    records: BTreeMap<String, Arc<ScheduleRecord>>,
    newest_run: u64,
    of_job: BTreeMap<JobId, RunId>,
    #[serde(default)]
    extended: bool,
    #[serde(default)]
    revision: Option<u64>,
}

impl From<Stored> for Schedules {
    fn from(Stored { records, newest_run, of_job, extended, revision }: Stored) -> Self {
        let scripts_bytes = records.values().map(|record| record.schedule.script.len()).sum();
        Self { records, newest_run, of_job, extended, revision, scripts_bytes }
    }
}

/// Stands in for the time in a command that has none. Such a command neither starts nor ends a run.
const TIMELESS: Timestamp = Timestamp(0);

impl Schedules {
    /// Applies a committed command and returns the leader's follow-up work.
    pub fn apply(&mut self, command: Command) -> Result<Changed, Refusal> {
        let is_extended = command.is_extended();
        let revision = self.revision;
        if command.needs_format_4() {
            self.revision.get_or_insert(0);
        }
        let changed = self.dispatch(command).inspect_err(|_| self.revision = revision)?;
        self.extended |= is_extended;
        Ok(changed)
    }

    fn dispatch(&mut self, command: Command) -> Result<Changed, Refusal> {
        match command {
            Command::Create { schedule, by, paused, at } => self.create(*schedule, &by, paused, at),
            Command::Replace { schedule, by, at } => self.replace(*schedule, &by, at),
            Command::Once { schedule, key, commands, at } => self.apply_once(&schedule, key, commands, at),
            Command::Checked { based_on, command } => self.apply_checked(based_on, *command),
            Command::Remove { schedule } => self.remove(schedule),
            Command::Apply { save, remove, by, paused, at } => self.define(save, remove, &by, paused, at),
            Command::Pause { schedule } => self.change(&schedule, TIMELESS, |record, _| record.paused = true),
            Command::Suspend { schedule, left_out, only_run, at } => {
                self.change(&schedule, at, |record, step| record.suspend(left_out, only_run, step))
            }
            Command::Resume { schedule, at } => self.change(&schedule, at, |record, step| {
                record.suspended = false;
                if std::mem::take(&mut record.paused) {
                    record.missed_until = at;
                    record.advance(step);
                }
            }),
            Command::Fire { schedule, settled, time, utc_offset_s, at } => {
                self.try_change(&schedule, at, |record, step| {
                    record.settle(settled, time, utc_offset_s).map(|()| record.fire(time, step))
                })
            }
            Command::RecordMissed { schedule, settled, upto, times, left_out, utc_offset_s, at } => self
                .try_change(&schedule, at, |record, step| {
                    record.settle(settled, upto, utc_offset_s)?;
                    record.miss(settled, times, left_out);
                    record.advance(step);
                    Ok(())
                }),
            Command::Reclaim { schedule, time, was_missed, at } => {
                self.try_change(&schedule, at, |record, step| record.reclaim(time, was_missed, step))
            }
            Command::Arrive { schedule, report, at } => self.arrive(&schedule, report, at),
            Command::Trigger { schedule, time, key, parameters, at } => {
                self.try_change(&schedule, at, |record, step| record.trigger(time, key, parameters, step))
            }
            Command::Backfill { schedule, times, at_once, key, at } => {
                let backfill = Backfill { times: times.into(), at_once, key };
                self.try_change(&schedule, at, |record, step| record.begin_backfill(backfill, step))
            }
            Command::Rerun(rerun) => self.rerun(rerun),
            Command::Clear { run, at } => self.pass(&run, Stage::Upstream, at),
            Command::Release { run, at } => self.pass(&run, Stage::Data, at),
            Command::Defer { run, why } => self.explain(&run, Stage::Upstream, &why),
            Command::Explain { run, why } => self.explain(&run, Stage::Data, &why),
            Command::GiveUp { run, stage, status, why, blocker, at } => {
                self.try_change(&run.schedule, at, |record, step| {
                    record.give_up(run.number, stage, status, &why, blocker, step)
                })
            }
            Command::Cancel { schedule, only_backfill, at } => {
                self.change(&schedule, at, |record, step| record.cancel(only_backfill, step))
            }
            Command::Refuse { run, attempt, why, at } => self.end_attempt(&run, attempt, Some(&why), at),
            Command::Complete { run, attempt, at } => self.end_attempt(&run, attempt, None, at),
            Command::Expire { run, at } => self.change(&run.schedule, at, |record, step| {
                record.stop(run.number, "it has not ended within its deadline", RunStatus::Failed, step);
            }),
            Command::Outbox { schedule, change } => self.change(&schedule, TIMELESS, |record, _| {
                record.outbox.apply(&record.schedule, &record.runs, change);
            }),
        }
    }

    fn pass(&mut self, run: &RunId, stage: Stage, at: Timestamp) -> Result<Changed, Refusal> {
        self.try_change(&run.schedule, at, |record, step| record.pass(run.number, stage, step))
            .map(Changed::own)
    }

    fn explain(&mut self, run: &RunId, stage: Stage, why: &str) -> Result<Changed, Refusal> {
        self.try_change(&run.schedule, TIMELESS, |record, _| record.explain(run.number, stage, why))
            .map(Changed::own)
    }

    /// Gives each arrival to the schedule and to all that follow it in one step, so that none misses it.
    fn arrive(&mut self, name: &str, report: Report, at: Timestamp) -> Result<Changed, Refusal> {
        let mut admitted = Vec::new();
        let mut changed = self.try_change(name, at, |record, step| {
            let room = record.room_for_arrivals();
            let add_run =
                if report.may_have_run { ScheduleRecord::fail_arrival } else { ScheduleRecord::arrive };
            admitted = record.arrivals.admit(report, room, at).map_err(|_| Refusal::Settled)?;
            admitted.iter().cloned().for_each(|(time, arrival)| add_run(record, time, arrival, step));
            Ok(())
        })?;
        let mut followers = if admitted.is_empty() { Vec::new() } else { self.followers(name) };
        while let Some(follower) = followers.pop() {
            followers.extend(self.followers(&follower));
            changed.add(self.change(&follower, at, |record, step| {
                admitted.iter().cloned().for_each(|(time, arrival)| record.follow(time, arrival, step));
            })?);
        }
        Ok(changed)
    }

    fn change(
        &mut self,
        name: &str,
        at: Timestamp,
        change: impl FnOnce(&mut ScheduleRecord, &mut Step),
    ) -> Result<Changed, Refusal> {
        self.try_change(name, at, |record, step| {
            change(record, step);
            Ok(())
        })
    }

    fn try_change(
        &mut self,
        name: &str,
        at: Timestamp,
        change: impl FnOnce(&mut ScheduleRecord, &mut Step) -> Result<(), Refusal>,
    ) -> Result<Changed, Refusal> {
        let record = self.records.get_mut(name).ok_or_else(|| Refusal::Unknown(name.to_owned()))?;
        let mut cancel = Vec::new();
        change(
            Arc::make_mut(record),
            &mut Step {
                at,
                newest_run: &mut self.newest_run,
                cancel: &mut cancel,
                is_format_4: self.revision.is_some(),
            },
        )?;
        Ok(Changed { schedules: vec![name.to_owned()], cancel, reach: ChangeScope::Downstream })
    }

    /// Iterates over the schedules in order of name.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &Arc<ScheduleRecord>)> {
        self.records.iter()
    }

    /// Iterates over the schedules whose names sort after `after`, in order.
    pub fn page(&self, after: Option<&str>) -> impl Iterator<Item = &Arc<ScheduleRecord>> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.records.range::<str, _>((from, Bound::Unbounded)).map(|(_, record)| record)
    }

    /// Returns the schedule called `name`, if it exists.
    pub fn get(&self, name: &str) -> Option<&Arc<ScheduleRecord>> {
        self.records.get(name)
    }

    fn record(&self, name: &str) -> Result<&Arc<ScheduleRecord>, Refusal> {
        self.get(name).ok_or_else(|| Refusal::Unknown(name.to_owned()))
    }

    /// Returns the number of schedules.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// Returns whether there is no schedule.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Iterates over the other schedules that name this one in `after`, in order of name.
    pub fn downstream<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let all = self.get(name).into_iter().flat_map(|record| &record.downstream);
        all.map(String::as_str).filter(move |downstream| *downstream != name)
    }

    /// Returns the schedules that take their times or arrivals directly from this one.
    fn followers(&self, name: &str) -> Vec<String> {
        let follows =
            |other: &&str| self.get(other).is_some_and(|other| other.schedule.follows() == Some(name));
        self.downstream(name).filter(follows).map(str::to_owned).collect()
    }

    /// Returns whether the state needs the quorum's format 4. Once it does, it always will.
    pub fn needs_format_4(&self) -> bool {
        self.revision.is_some()
    }

    /// Returns whether the state needs the quorum's format 3. Once it does, it always will.
    pub fn is_extended(&self) -> bool {
        self.extended
    }
}

impl Changed {
    fn own(self) -> Changed {
        Changed { reach: ChangeScope::Own, ..self }
    }

    fn add(&mut self, other: Changed) {
        self.schedules.extend(other.schedules);
        self.cancel.extend(other.cancel);
    }
}
