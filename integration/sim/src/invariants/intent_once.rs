//! One decision to have a container starts at most one process, however many leaders act on it.

use std::collections::BTreeMap;

use thalweg_deploy::system::{ContainerId, IntentId};

use super::Invariant;
use crate::event::Event;

/// Tracks the container that was started for each intent.
#[derive(Default)]
pub struct IntentOnce {
    started: BTreeMap<IntentId, ContainerId>,
}

impl Invariant for IntentOnce {
    fn name(&self) -> &'static str {
        "no intent is started twice"
    }

    fn observe(&mut self, event: &Event) -> Result<(), String> {
        let Event::ContainerStarted { container, intent } = event else { return Ok(()) };
        match self.started.insert(*intent, container.clone()) {
            None => Ok(()),
            Some(first) => Err(format!("intent {} started {first} and {container}", intent.0)),
        }
    }
}
