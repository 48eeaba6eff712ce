//! The JobManagers of a managed application: who may join, who anchors it, and where the next one goes.

use std::{mem, time::Duration};

use thalweg_deploy::system::{Cause, IntentId, Role};
use tokio::time::Instant;

use super::Negotiation;
use crate::{
    calls::messages::{Admission, AttemptCredentials, Join},
    id::ContainerId,
    master::{
        events,
        ledger::{Anchor, Attempt},
        quorum_planner::{Change, Member, member_id},
        topology::{Locality, host_of},
    },
};

/// How long a JobManager waits for room on the least crowded nodes, before it takes any.
pub(super) const SPREAD_WAIT: Duration = Duration::from_secs(5);

impl Negotiation {
    pub fn join(
        &mut self,
        Join { container, address, attempt_credentials }: Join,
        now: Instant,
    ) -> Admission {
        let admission = match attempt_credentials {
            Some(attempt_credentials) => self.join_anchor(container, address.clone(), attempt_credentials),
            None if self.containers.contains_key(&container) => Admission::Admitted,
            None => Admission::Dismissed,
        };
        if admission != Admission::Dismissed {
            self.planner.hear(container, address, now);
        }
        admission
    }

    pub fn has_successor(&self) -> bool {
        self.successor.is_some()
    }

    /// Moves on to the attempt of a later anchor, if one has joined. No request may be under way.
    pub fn adopt_successor(&mut self) {
        let Some((anchor, token)) = self.successor.take() else { return };
        tracing::info!(container = %anchor.container, "an anchor has handed over its attempt");
        self.ledger.newest_container = Some(anchor.container);
        self.may_be_crowded = self.ledger.anchor.replace(anchor).is_some();
        self.ledger.attempt = Some(Attempt { token, ..self.ledger.attempt.take().unwrap_or_default() });
        self.ledger.response_id = None;
    }

    /// Gives up silent JobManagers, and returns the next change to the quorum that `leader` leads.
    pub fn review_members(&mut self, members: &[Member], leader: u64, now: Instant) -> Option<Change> {
        let containers: Vec<_> = self.job_managers().map(|(id, _)| id).collect();
        for silent in self.planner.review(&containers, members, &self.settings, now) {
            if self.is_anchor(silent) {
                // YARN itself takes ten minutes to notice a dead node.
                self.retire_anchor("it is silent");
            } else {
                let reason = "its JobManager does not report to the leader".to_owned();
                self.events.push(events::lost(silent, Cause::Failed, reason));
            }
        }
        let votes =
            |id: &ContainerId| members.iter().any(|member| member.votes && member.id == member_id(*id));
        let is_complete = containers.len() == self.settings.replicas as usize && containers.iter().all(votes);
        if is_complete
            && mem::take(&mut self.may_be_crowded)
            && let Some(neighbor) = self.crowding_anchor(leader)
        {
            let reason = "it shares its host with the new anchor".to_owned();
            self.events.push(events::lost(neighbor, Cause::Withdrawn, reason));
        }
        self.planner.plan(members, leader, &self.settings, now)
    }

    /// Returns whether the JobManager in `container` can never be a member again.
    pub fn has_left(&self, container: ContainerId) -> bool {
        let may_be_next_anchor =
            self.ledger.anchor.as_ref().is_none_or(|anchor| anchor.container.attempt < container.attempt);
        !may_be_next_anchor && self.job_managers().all(|(id, _)| id != container)
    }

    pub(super) fn is_anchor(&self, container: ContainerId) -> bool {
        self.ledger.anchor.as_ref().is_some_and(|anchor| anchor.container == container)
    }

    pub(super) fn retire_anchor(&mut self, reason: &str) {
        if let Some(anchor) = self.ledger.anchor.as_mut().filter(|anchor| !anchor.is_leaving) {
            tracing::warn!(container = %anchor.container, reason, "retiring the anchor");
            anchor.is_leaving = true;
        }
    }

    pub(super) fn place_job_manager(&mut self, intent: IntentId, now: Instant) -> Locality {
        self.spreading.take_if(|(placed, _)| *placed != intent);
        if now - self.spreading.get_or_insert((intent, now)).1 >= SPREAD_WAIT {
            return Locality::default();
        }
        let taken: Vec<_> = self.job_managers().map(|(_, node)| node).collect();
        self.topology.apart_from(&taken, &self.excluded_hosts)
    }

    /// Returns a JobManager, if possible not the leader, whose move off the anchor's host evens the spread.
    fn crowding_anchor(&self, leader: u64) -> Option<ContainerId> {
        let beside = |node| self.job_managers().filter(move |(_, other)| host_of(other) == host_of(node));
        let usable = self.topology.racks.keys().filter(|node| !self.excluded_hosts.contains(host_of(node)));
        let fewest = usable.map(|node| beside(node).count()).min()?;
        let anchor = self.ledger.anchor.as_ref()?;
        let neighbors = || beside(&anchor.node).map(|(id, _)| id).filter(|id| *id != anchor.container);
        neighbors().min_by_key(|id| member_id(*id) == leader).filter(|_| neighbors().count() > fewest)
    }

    fn join_anchor(
        &mut self,
        container: ContainerId,
        address: String,
        attempt_credentials: AttemptCredentials,
    ) -> Admission {
        let AttemptCredentials { node, token } = attempt_credentials;
        if self.is_anchor(container) {
            let rolled = self.ledger.attempt.as_ref().filter(|attempt| attempt.token != token);
            return rolled.map_or(Admission::Admitted, |attempt| Admission::Renewed(attempt.token.clone()));
        }
        let latest = self.successor.as_ref().map(|(anchor, _)| anchor).or(self.ledger.anchor.as_ref());
        if latest.is_some_and(|latest| latest.container.attempt > container.attempt) {
            return Admission::Dismissed;
        }
        self.successor = Some((Anchor { container, node, address, is_leaving: false }, token));
        Admission::Admitted
    }

    /// Returns the containers that should be in the quorum, with their nodes.
    fn job_managers(&self) -> impl Iterator<Item = (ContainerId, &str)> {
        let anchor = self.ledger.anchor.iter().filter(|anchor| !anchor.is_leaving);
        let others = self.containers.values();
        let others =
            others.filter(|one| one.shape.role == Role::JobManager && !self.releases.contains(one.id));
        anchor.map(|anchor| (anchor.container, &*anchor.node)).chain(others.map(|one| (one.id, &*one.node)))
    }
}
