//! Offers all that is free on an agent to one role at a time. Frameworks take turns; there are no shares.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{Cluster, framework::Filter};
use crate::{reservation::Format, resources::Resources, wire::Fields as _};

const REFUSAL: Duration = Duration::from_secs(5);
const REFUSAL_MAX: Duration = Duration::from_secs(365 * 24 * 3_600);
/// An offer has at least one of these.
const ALLOCATABLE: [(&str, f64); 2] = [("cpus", 0.01), ("mem", 32.0)];

pub struct Offer {
    pub framework: usize,
    pub agent: usize,
    pub role: String,
    pub resources: Resources,
    pub sent_at: Instant,
}

impl Cluster {
    pub(super) fn allocate(&mut self) {
        self.send_inverse_offers();
        let mut takers: Vec<_> = (0..self.frameworks.len()).collect();
        takers.retain(|&index| self.frameworks[index].subscription.is_some() && !self.switches.has_no_offers);
        takers.sort_by_key(|&index| self.frameworks[index].offered_at);
        let mut free = self.free_resources();
        for index in takers {
            let now = Instant::now();
            let framework = &mut self.frameworks[index];
            framework.filters.retain(|filter| filter.until > now);
            let mut roles = framework.roles();
            roles.retain(|role| !framework.suppressed.contains(role));
            let mut offers = Vec::new();
            for (agent, free) in free.iter_mut().enumerate() {
                for role in &roles {
                    let Some(resources) = self.offerable(index, agent, role, free) else { continue };
                    free.subtract(&resources);
                    let offer =
                        Offer { framework: index, agent, role: role.clone(), resources, sent_at: now };
                    let id = self.new_id("O");
                    offers.push(self.describe_offer(&id, &offer));
                    self.offers.insert(id, offer);
                }
            }
            if !offers.is_empty() {
                self.frameworks[index].offered_at = Some(now);
                self.send(index, &json!({"type": "OFFERS", "offers": {"offers": offers}}));
            }
        }
    }

    /// Counts from the agents' totals each time, so that a resource that is used twice shows.
    fn free_resources(&mut self) -> Vec<Resources> {
        let mut free: Vec<_> = self.agents.iter().map(|agent| agent.total.clone()).collect();
        let tasks = self.tasks.iter().filter(|task| task.is_live()).map(|task| (task.agent, &task.resources));
        for (agent, used) in tasks.chain(self.offers.values().map(|offer| (offer.agent, &offer.resources))) {
            if !free[agent].contains(used) {
                self.observed.violations.push(format!("{used} is used twice on agent {agent}"));
            }
            free[agent].subtract(used);
        }
        free
    }

    fn offerable(&self, framework: usize, agent: usize, role: &str, free: &Resources) -> Option<Resources> {
        let (framework, host) = (&self.frameworks[framework], &self.agents[agent]);
        let understands_refinement = framework.format() == Format::Refined;
        let resources =
            free.filter(|kind| kind.is_for(role) && (understands_refinement || kind.reservations.len() <= 1));
        let is_refused = framework.filters.iter().any(|filter| {
            filter.agent == agent && filter.role == role && filter.declined.contains(&resources)
        });
        let is_offerable = host.is_connected()
            && !host.is_draining
            && (host.total.scalar("gpus") == 0.0 || framework.is_capable("GPU_RESOURCES"))
            && ALLOCATABLE.iter().any(|(name, least)| resources.scalar(name) >= *least);
        (is_offerable && !is_refused).then_some(resources)
    }

    fn describe_offer(&self, id: &str, offer: &Offer) -> Value {
        let (framework, agent) = (&self.frameworks[offer.framework], &self.agents[offer.agent]);
        json!({
            "id": {"value": id}, "framework_id": framework.info["id"], "agent_id": {"value": agent.id},
            "hostname": agent.host.address, "url": agent.url(), "attributes": agent.attributes,
            "resources": offer.resources.write(framework.format(), Some(&offer.role)),
            "allocation_info": {"role": offer.role}, "unavailability": agent.maintenance,
        })
    }

    pub(super) fn decline(&mut self, framework: usize, body: &Value) {
        let ids = body["offer_ids"].items();
        for (_, offer) in self.take_offers(|id, _| ids.iter().any(|named| named.id() == id)) {
            if offer.framework == framework {
                self.refuse(offer, &body["filters"]);
            }
        }
    }

    /// Keeps what is left of `offer` from its framework for as long as `filters` says.
    pub(super) fn refuse(&mut self, offer: Offer, filters: &Value) {
        let Offer { framework, agent, role, resources: declined, .. } = offer;
        let until = Instant::now() + refusal(filters);
        self.frameworks[framework].filters.push(Filter { agent, role, declined, until });
    }

    pub(super) fn revive(&mut self, index: usize, body: &Value) {
        let Some(roles) = self.named_roles(index, body) else { return };
        let framework = &mut self.frameworks[index];
        framework.suppressed.retain(|role| !roles.contains(role));
        framework.filters.retain(|filter| !roles.contains(&filter.role));
        framework.inverse_filters.clear();
        self.allocate();
    }

    pub(super) fn suppress(&mut self, index: usize, body: &Value) {
        let roles = self.named_roles(index, body);
        self.frameworks[index].suppressed.extend(roles.into_iter().flatten());
    }

    /// No role means all. A role that the framework lacks voids the call.
    fn named_roles(&mut self, framework: usize, body: &Value) -> Option<Vec<String>> {
        let own = self.frameworks[framework].roles();
        let named: Vec<_> = body["roles"].items().iter().map(|role| role.text().to_owned()).collect();
        if let Some(role) = named.iter().find(|role| !own.contains(role)) {
            self.violation(format!("a call was dropped, because the framework has no role `{role}`"));
            return None;
        }
        Some(if named.is_empty() { own } else { named })
    }

    pub(super) fn expire_offers(&mut self) {
        if let Some(timeout) = self.flags.offer_timeout_ms.map(Duration::from_millis) {
            self.rescind(|offer| offer.sent_at.elapsed() >= timeout);
        }
    }

    pub(super) fn rescind(&mut self, chosen: impl Fn(&Offer) -> bool) {
        self.rescind_by_id(|_, offer| chosen(offer));
    }

    pub(super) fn rescind_by_id(&mut self, chosen: impl Fn(&str, &Offer) -> bool) {
        for (id, offer) in self.take_offers(chosen) {
            self.observed.rescinded += 1;
            self.send(offer.framework, &json!({"type": "RESCIND", "rescind": {"offer_id": {"value": id}}}));
        }
    }

    /// Removes offers, and notes how long they were out.
    pub(super) fn take_offers(&mut self, chosen: impl Fn(&str, &Offer) -> bool) -> Vec<(String, Offer)> {
        let taken: Vec<_> = self.offers.extract_if(.., |id, offer| chosen(id, offer)).collect();
        for (id, offer) in &taken {
            self.observed.offer_wait_max = self.observed.offer_wait_max.max(offer.sent_at.elapsed());
            let late = self.lateness(id, offer);
            self.observed.violations.extend(late);
        }
        taken
    }

    /// Describes the violation if an offer has been out for too long.
    pub(super) fn lateness(&self, id: &str, offer: &Offer) -> Option<String> {
        let wait_ms = offer.sent_at.elapsed().as_millis();
        (wait_ms > self.flags.offer_deadline_ms.into())
            .then(|| format!("offer {id} was unanswered for {wait_ms} ms"))
    }
}

/// Reads `Filters`.
pub fn refusal(filters: &Value) -> Duration {
    let seconds = filters["refuse_seconds"].as_f64().filter(|seconds| *seconds >= 0.0);
    seconds.map_or(REFUSAL, |seconds| Duration::from_secs_f64(seconds.min(REFUSAL_MAX.as_secs_f64())))
}
