//! An attempt runs on only one worker: no leader reuses an attempt number that another worker may still run.

use std::collections::BTreeMap;

use thalweg_graph::{Attempt, WorkerId};

use super::Invariant;
use crate::event::Event;

/// Tracks the worker on which each attempt started.
#[derive(Default)]
pub struct AttemptOnce {
    given: BTreeMap<Attempt, WorkerId>,
}

impl Invariant for AttemptOnce {
    fn name(&self) -> &'static str {
        "no attempt is given to two workers"
    }

    fn observe(&mut self, event: &Event) -> Result<(), String> {
        let Event::TaskStarted { worker, attempt, .. } = event else { return Ok(()) };
        match self.given.entry(*attempt).or_insert_with(|| worker.clone()) {
            first if first == worker => Ok(()),
            first => Err(format!("{attempt} began on {first} and on {worker}")),
        }
    }
}
