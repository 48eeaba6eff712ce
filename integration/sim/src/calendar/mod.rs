//! Two years of schedules that wait for files and for each other, in virtual time.
//!
//! The replicated state machine, the leader's due queue and its poller are real. The log, jobs, storage and
//! the clock are events in a queue, so that a year takes seconds.

mod pipelines;
mod ledger;
mod run;

pub use self::run::{Summary, run};
