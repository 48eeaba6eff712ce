//! Once all jobs have ended, the cluster gives back every container, including those that it never launched.

use std::collections::BTreeSet;

use thalweg_deploy::system::ContainerId;

use super::Invariant;
use crate::event::Event;

/// Tracks the containers that the system counts as the cluster's.
#[derive(Default)]
pub struct NoContainerLeaked {
    counted: BTreeSet<ContainerId>,
}

impl Invariant for NoContainerLeaked {
    fn name(&self) -> &'static str {
        "no container is leaked"
    }

    fn observe(&mut self, event: &Event) -> Result<(), String> {
        match event {
            Event::ContainerAllocated { container, .. } => _ = self.counted.insert(container.clone()),
            Event::ContainerEnded { container, .. } => _ = self.counted.remove(container),
            _ => {}
        }
        Ok(())
    }

    fn end(&mut self) -> Result<(), String> {
        self.counted.first().map_or(Ok(()), |container| Err(format!("{container} was never given back")))
    }
}
