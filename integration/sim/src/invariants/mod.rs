//! The invariants that every run must satisfy, one per file. Each is a state machine that consumes events and
//! returns a message on a violation.

mod attempt_once;
mod checkpoint_once;
mod intent_once;
mod no_container_leaked;
mod no_old_epoch;
mod no_submission_lost;
mod one_leader_per_term;
mod rows_once;
mod runs_once;
mod schedule_fires_once;
mod slot_given_once;
#[cfg(test)]
mod tests;

use crate::event::Event;

/// A property that is checked against the events of a run.
pub trait Invariant: Send {
    /// Returns the name under which a violation is reported.
    fn name(&self) -> &'static str;

    /// Records an event, and returns an error if it violates the invariant.
    fn observe(&mut self, event: &Event) -> Result<(), String>;

    /// Runs the final checks, after every job has ended and the clients have exited.
    fn end(&mut self) -> Result<(), String> {
        Ok(())
    }
}

/// Returns a fresh instance of every invariant.
pub fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::<one_leader_per_term::OneLeaderPerTerm>::default(),
        Box::<no_submission_lost::NoSubmissionLost>::default(),
        Box::<runs_once::RunsOnce>::default(),
        Box::<rows_once::RowsOnce>::default(),
        Box::<slot_given_once::SlotGivenOnce>::default(),
        Box::<attempt_once::AttemptOnce>::default(),
        Box::<no_old_epoch::NoOldEpoch>::default(),
        Box::<checkpoint_once::CheckpointOnce>::default(),
        Box::<schedule_fires_once::ScheduleFiresOnce>::default(),
        Box::<no_container_leaked::NoContainerLeaked>::default(),
        Box::<intent_once::IntentOnce>::default(),
    ]
}
