//! The commands that change the schedules, as stored in the Raft log. `state` applies them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use thalweg_graph::parameters::Parameters;
use thalweg_scheduler_core::clock::Timestamp;

use super::{
    arrivals::Report,
    keys::RequestKey,
    outbox::OutboxChange,
    outcomes::Blocker,
    rerun::Rerun,
    run::{RunId, RunStatus, Stage},
    schedule::Schedule,
};

/// A change to the schedules, as stored in the Raft log. The compatibility rules of
/// `quorum::Command` apply.
///
/// In every variant, `at` is the leader's wall-clock time at the proposal, and `by` names the caller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Adds a schedule, whose first time is after `at`.
    Create { schedule: Box<Schedule>, by: String, paused: bool, at: Timestamp },
    /// Replaces a definition without touching running jobs. If the timing changes, the new times start after
    /// `at`.
    Replace { schedule: Box<Schedule>, by: String, at: Timestamp },
    /// Removes a schedule. Its running jobs continue. Fails if another schedule runs after it.
    Remove { schedule: String },
    /// Stops scheduled times from starting runs.
    Pause { schedule: String },
    /// Pauses a schedule that may have had runs of which a restored quorum does not know. Its open runs fail,
    /// and the `left_out` times up to `at` get no run.
    Suspend {
        schedule: String,
        left_out: u64,
        /// Set if all runs are known, and only this one's output is not. Nothing else fails or is left out.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        only_run: Option<u64>,
        at: Timestamp,
    },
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
        /// The zone's distance from UTC at `time`, if the times depend on it. A leader with other zone rules
        /// notices the difference.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        utc_offset_s: Option<i32>,
        at: Timestamp,
    },
    /// Settles the times that passed without a leader or during a pause.
    #[serde(rename = "Miss")]
    RecordMissed {
        schedule: String,
        /// Compared with the record, as in [`Command::Fire`].
        settled: Timestamp,
        /// The new value of `settled`.
        upto: Timestamp,
        /// The missed times to catch up, oldest first.
        times: Vec<Timestamp>,
        /// Number of missed times that are not caught up.
        left_out: u64,
        /// As in [`Command::Fire`], at `upto`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        utc_offset_s: Option<i32>,
        at: Timestamp,
    },
    /// Starts a manual run, regardless of the overlap policy, upstreams and conditions.
    Trigger {
        schedule: String,
        /// The scheduled time that the script's variables get.
        time: Timestamp,
        /// Idempotency key: no run starts if a retained run was triggered with the same key.
        key: Option<String>,
        /// Override the schedule's values in this run.
        #[serde(default, skip_serializing_if = "Parameters::is_empty")]
        parameters: Parameters,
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
    /// Creates, replaces and removes schedules, all or none. Repeating it changes nothing.
    Apply {
        /// In any order. They may name each other in `after`.
        save: Vec<Schedule>,
        /// Names that do not exist are ignored.
        remove: Vec<String>,
        by: String,
        /// Whether the new schedules start paused. The others stay as they are.
        paused: bool,
        at: Timestamp,
    },
    /// Queues the reruns that [`Schedules::plan_rerun`](super::Schedules::plan_rerun) has selected.
    Rerun(Rerun),
    /// Ends a rerun whose script has no statement left that has not finished.
    Complete { run: RunId, attempt: u32, at: Timestamp },
    /// Fires a time before `settled` that has had no run, because a clock was wrong or zone rules changed.
    Reclaim {
        schedule: String,
        time: Timestamp,
        /// Whether the time was counted as missed.
        was_missed: bool,
        at: Timestamp,
    },
    /// Reports that all upstreams of a waiting run have succeeded.
    Clear { run: RunId, at: Timestamp },
    /// Stores which upstream a run waits for.
    Defer { run: RunId, why: String },
    /// Reports that all conditions of a waiting run hold.
    Release { run: RunId, at: Timestamp },
    /// Stores which condition a run waits for.
    Explain { run: RunId, why: String },
    /// Ends a wait that has lasted too long, or whose upstream will not succeed.
    GiveUp {
        run: RunId,
        /// The command does nothing if the run has left this stage.
        stage: Stage,
        /// How the run ends. Without a status it starts all the same.
        status: Option<RunStatus>,
        why: String,
        /// Lets a rerun of the upstream find this run.
        blocker: Option<Blocker>,
        at: Timestamp,
    },
    /// Starts a run for each new arrival, in the schedule and in those that follow it.
    Arrive { schedule: String, report: Report, at: Timestamp },
    /// Changes the notices about a schedule's runs.
    Outbox { schedule: String, change: OutboxChange },
    /// Applies a trigger, a rerun or backfills, unless `schedule` knows the idempotency key.
    Once { schedule: String, key: RequestKey, commands: Vec<Command>, at: Timestamp },
    /// Applies a change of definitions if each named schedule still has that revision, or still does not exist.
    Checked { based_on: BTreeMap<String, Option<u64>>, command: Box<Command> },
}

impl Command {
    /// Returns whether the command needs the quorum's format 4.
    pub fn needs_format_4(&self) -> bool {
        matches!(
            self,
            Command::Once { .. }
                | Command::Checked { .. }
                | Command::Outbox { change: OutboxChange::Problem { .. }, .. }
        )
    }

    /// Returns whether the command needs the quorum's format 8.
    pub fn needs_format_8(&self) -> bool {
        match self {
            Command::Suspend { only_run, .. } => only_run.is_some(),
            Command::Arrive { report, .. } => report.may_have_run,
            _ => false,
        }
    }

    /// Returns the scheduled times that a trigger, a backfill or a rerun starts, by schedule.
    pub fn times(&self) -> BTreeMap<String, Vec<Timestamp>> {
        match self {
            Command::Trigger { schedule, time, .. } => [(schedule.clone(), vec![*time])].into(),
            Command::Backfill { schedule, times, .. } => [(schedule.clone(), times.clone())].into(),
            Command::Rerun(rerun) => rerun.times(),
            _ => BTreeMap::new(),
        }
    }

    /// Returns whether the leader derives the command from the state and the time. Such a command is
    /// harmless however late it is applied, so others may overtake it.
    pub fn is_routine(&self) -> bool {
        matches!(
            self,
            Command::Fire { .. }
                | Command::RecordMissed { .. }
                | Command::Reclaim { .. }
                | Command::Clear { .. }
                | Command::Defer { .. }
                | Command::Release { .. }
                | Command::Explain { .. }
                | Command::GiveUp { .. }
                | Command::Expire { .. }
                | Command::Arrive { .. }
                | Command::Outbox { .. }
        )
    }

    /// Returns whether the command needs the quorum's format 3, because a build that reads only format 2
    /// would not understand it or would drop a part of it.
    pub fn is_extended(&self) -> bool {
        match self {
            Command::Create { schedule, .. } | Command::Replace { schedule, .. } => schedule.is_extended(),
            Command::Trigger { parameters, .. } => !parameters.is_empty(),
            Command::Remove { .. }
            | Command::Pause { .. }
            | Command::Resume { .. }
            | Command::Fire { .. }
            | Command::RecordMissed { .. }
            | Command::Backfill { .. }
            | Command::Cancel { .. }
            | Command::Refuse { .. }
            | Command::Expire { .. } => false,
            _ => true,
        }
    }
}
