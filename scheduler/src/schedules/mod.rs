//! Runs SQL scripts periodically, on a cron expression or at a fixed interval.
//!
//! Each *scheduled time* starts at most one *run*. A run has one *attempt* plus one per retry, and each
//! attempt submits the script's jobs. A time is *settled* once it has started a run, was queued or was
//! skipped.
//!
//! The replicated state has no clock. The leader watches the time and proposes to settle each time that is
//! due. A second proposal for the same time is rejected, so a failover neither repeats nor loses a run.
//!
//! - `schedule` is the user's definition, `timing` computes its times and `variables` puts them into the
//!   script.
//! - `record` and `state` are the replicated state machine.
//! - `due` and `agenda` run on the leader and decide what to propose, and when.

mod error;
mod schedule;
mod timing;
mod variables;
mod record;
mod state;
mod due;
mod agenda;
#[cfg(test)]
mod tests;

pub(crate) use self::schedule::is_name;
pub use self::{
    agenda::Agenda,
    due::{Start, Todo},
    error::Error,
    record::{Cause, RunId, RunRecord, RunStatus, ScheduleRecord},
    schedule::{CatchUp, Moment, Overlap, Schedule},
    state::{Changed, Command, Refusal, Schedules},
    timing::{TIMES_MAX, Timing},
    variables::{place_in_script, substitute},
};
