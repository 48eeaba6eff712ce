//! What the next heartbeat carries, and when it is due.

use std::time::Duration;

use thalweg_deploy::system::{Event, Role, Shape};
use tokio::time::Instant;

use super::{Negotiation, SyncState};
use crate::{
    master::quorum_planner::{Member, member_id},
    proto::{AllocateRequestProto, ResourceBlacklistRequestProto},
};

/// The headroom reads 0 until the scheduler has first considered the application, at a node's heartbeat.
pub(super) const USUAL_WAIT: Duration = Duration::from_secs(2);

impl Negotiation {
    /// Returns the next heartbeat. The ledger must be committed before it is sent.
    pub fn request(&mut self, tracking_url: &str, members: &[Member], now: Instant) -> AllocateRequestProto {
        let mut request = AllocateRequestProto { response_id: self.ledger.response_id, ..Default::default() };
        self.refuse_unknown_resources();
        self.place_asks(now);
        match self.sync_state {
            SyncState::MayReplay => return request,
            SyncState::Uninformed => {
                self.table.resend();
                self.releases.resend();
            }
            SyncState::Informed => {}
        }
        if let Some(anchor) = self.ledger.anchor.as_ref().filter(|anchor| anchor.is_leaving) {
            self.releases.add(anchor.container);
        }
        // Stopping a JobManager that still votes could cost the majority.
        let votes = |id| members.iter().any(|member| member.votes && member.id == member_id(id));
        request.release = self.releases.due(votes).iter().map(|id| id.to_proto()).collect();
        request.ask = self.table.rows(&mut self.ledger.requested, &self.settings);
        request.blacklist_request = self.blacklist();
        request.tracking_url = Some(tracking_url.to_owned());
        request
    }

    /// Returns the time until the next heartbeat, unless an order comes first.
    pub fn pause(&self) -> Duration {
        if self.sync_state != SyncState::Informed {
            Duration::ZERO
        } else if !self.asks.is_empty() || self.releases.awaits_confirmation() {
            self.settings.request_interval
        } else {
            self.settings.heartbeat_interval
        }
    }

    /// Says why the workers that were asked for have not come.
    pub fn explain_wait(&self, now: Instant) -> Option<String> {
        self.waiting_since.filter(|since| now - *since >= USUAL_WAIT)?;
        let shapes = self.asks.iter().map(|ask| ask.shape).filter(|shape| shape.role == Role::Worker);
        let (pending, smallest) = (shapes.clone().count(), shapes.min_by_key(|shape| shape.memory_bytes)?);
        let (free_mb, needed) = (self.headroom_mb?.max(0), self.settings.describe(smallest));
        let queue = self.ledger.attempt.as_ref()?.queue.as_ref();
        let queue = queue.map_or("the YARN queue".to_owned(), |name| format!("YARN queue {name}"));
        Some(if free_mb < self.settings.capability(smallest).memory() {
            format!(
                "{queue} is full or too small: {pending} pending, {free_mb} MB free, too little for {needed}"
            )
        } else {
            format!("{queue} has {free_mb} MB free, but no node has taken {needed} yet: {pending} pending")
        })
    }

    pub(super) fn refuse(&mut self, shape: Shape, reason: String) {
        self.asks.retain(|ask| ask.shape != shape);
        self.events.push(Event::Refused { shape, reason });
    }

    /// The ResourceManager would skip a resource type that it does not know, and grant the rest.
    fn refuse_unknown_resources(&mut self) {
        let known = self.ledger.attempt.as_ref().map(|attempt| &attempt.resource_types);
        let Some(known) = known.filter(|known| !known.is_empty()) else { return };
        let mut wanted = self.settings.external_resources.keys();
        let Some(unknown) = wanted.find(|name| !known.contains(name)) else { return };
        let known = known.join(", ");
        let reason =
            format!("YARN has no resource type `{unknown}`, only {known}; check `external-resources`");
        while let Some(ask) = self.asks.iter().find(|ask| ask.shape.role == Role::Worker) {
            self.refuse(ask.shape, reason.clone());
        }
    }

    /// JobManagers are asked for one at a time, because each one's place depends on where the last went.
    fn place_asks(&mut self, now: Instant) {
        let job_manager = self.asks.iter().find(|ask| ask.shape.role == Role::JobManager).cloned();
        // Applications whose JobManagers came first could fill a queue, and leave no room for any worker.
        let is_due = !self.awaits_first_worker || !self.containers.is_empty();
        let job_manager = job_manager
            .filter(|_| is_due)
            .map(|ask| (ask.intent, ask.shape, self.place_job_manager(ask.intent, now)));
        let workers = self.asks.iter().filter(|ask| ask.shape.role == Role::Worker);
        let workers = workers.map(|ask| (ask.intent, ask.shape, self.topology.near(&ask.hosts)));
        self.table.want(workers.chain(job_manager));
    }

    fn blacklist(&mut self) -> Option<ResourceBlacklistRequestProto> {
        let wanted = self.topology.blacklist(&self.excluded_hosts);
        let listed = &mut self.ledger.requested.blacklist;
        if self.sync_state == SyncState::Informed && self.blacklist_sent.is_none() && wanted == *listed {
            return None;
        }
        let wanted = self.blacklist_sent.insert(wanted);
        listed.extend(wanted.iter().cloned());
        Some(ResourceBlacklistRequestProto {
            blacklist_additions: wanted.iter().cloned().collect(),
            blacklist_removals: listed.difference(wanted).cloned().collect(),
        })
    }
}
