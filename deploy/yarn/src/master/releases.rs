//! The containers that are being given back, until the ResourceManager confirms their end.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    time::Duration,
};

use tokio::time::Instant;

use crate::id::ContainerId;

/// The ResourceManager never confirms the release of a container that it does not know.
pub(super) const CONFIRMATION_WAIT: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct Releases {
    /// With the time at which the ResourceManager accepted the release.
    open: BTreeMap<ContainerId, Option<Instant>>,
    guessed: BTreeSet<ContainerId>,
    sent: Vec<ContainerId>,
}

impl Releases {
    pub fn add(&mut self, container: ContainerId) {
        self.open.entry(container).or_default();
    }

    /// Releases a container that may not exist. No end is assumed for it, since YARN may yet grant that id.
    pub fn guess(&mut self, container: ContainerId) {
        self.guessed.insert(container);
    }

    pub fn remove(&mut self, container: ContainerId) {
        self.open.remove(&container);
        self.guessed.remove(&container);
    }

    pub fn contains(&self, container: ContainerId) -> bool {
        self.open.contains_key(&container)
    }

    pub fn awaits_confirmation(&self) -> bool {
        self.open.values().any(Option::is_some)
    }

    /// Returns the releases for the next request.
    pub fn due(&mut self, must_stay: impl Fn(ContainerId) -> bool) -> &[ContainerId] {
        let due = self.open.iter().filter(|(id, accepted)| accepted.is_none() && !must_stay(**id));
        self.sent = due.map(|(id, _)| id).chain(&self.guessed).copied().collect();
        &self.sent
    }

    /// Notes that the ResourceManager has processed the request, and returns the releases in it.
    pub fn accepted(&mut self, now: Instant) -> Vec<ContainerId> {
        for container in &self.sent {
            self.open.entry(*container).and_modify(|accepted| *accepted = Some(now));
        }
        self.guessed.clear();
        mem::take(&mut self.sent)
    }

    /// Returns the containers for which no confirmation is coming.
    pub fn unconfirmed(&self, now: Instant) -> Vec<ContainerId> {
        let overdue = self.open.iter().filter(|(_, at)| at.is_some_and(|at| now - at >= CONFIRMATION_WAIT));
        overdue.map(|(id, _)| *id).collect()
    }

    /// Makes the next request carry every open release.
    pub fn resend(&mut self) {
        self.open.values_mut().for_each(|accepted| *accepted = None);
    }
}
