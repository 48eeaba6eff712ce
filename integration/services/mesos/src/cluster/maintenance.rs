//! Inverse offers: the master asks frameworks to leave agents whose maintenance is scheduled.

use std::{collections::BTreeSet, time::Instant};

use serde_json::{Value, json};

use super::{Cluster, allocator::refusal};
use crate::wire::Fields as _;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct InverseOffer {
    pub framework: usize,
    pub agent: usize,
}

impl Cluster {
    /// Offers of the agent are made again, so that they carry the new `Unavailability`.
    pub(super) fn schedule_maintenance(&mut self, agent: usize, unavailability: Option<Value>) {
        self.agents[agent].maintenance = unavailability;
        self.withdraw(agent);
        for framework in &mut self.frameworks {
            framework.inverse_filters.retain(|(filtered, _)| *filtered != agent);
        }
        self.allocate();
    }

    /// Rescinds an agent's offers and inverse offers.
    pub(super) fn withdraw(&mut self, agent: usize) {
        self.rescind(|offer| offer.agent == agent);
        let rescinded: Vec<_> = self.inverse_offers.extract_if(.., |_, offer| offer.agent == agent).collect();
        for (id, offer) in rescinded {
            let body = json!({"inverse_offer_id": {"value": id}});
            self.send(
                offer.framework,
                &json!({"type": "RESCIND_INVERSE_OFFER", "rescind_inverse_offer": body}),
            );
        }
    }

    pub(super) fn send_inverse_offers(&mut self) {
        let users =
            self.tasks.iter().filter(|task| task.is_live() && self.agents[task.agent].maintenance.is_some());
        let due: BTreeSet<_> =
            users.map(|task| InverseOffer { framework: task.framework, agent: task.agent }).collect();
        for offer in due {
            let (framework, agent) = (&self.frameworks[offer.framework], &self.agents[offer.agent]);
            let mut filters = framework.inverse_filters.iter();
            if framework.subscription.is_none()
                || !agent.is_connected()
                || filters.any(|(agent, until)| *agent == offer.agent && *until > Instant::now())
                || self.inverse_offers.values().any(|outstanding| *outstanding == offer)
            {
                continue;
            }
            let mut message = json!({
                "framework_id": framework.info["id"], "agent_id": {"value": agent.id}, "url": agent.url(),
                "unavailability": agent.maintenance,
            });
            let id = self.new_id("O");
            message["id"] = json!({"value": id});
            let event = json!({"type": "INVERSE_OFFERS", "inverse_offers": {"inverse_offers": [message]}});
            self.send(offer.framework, &event);
            self.inverse_offers.insert(id, offer);
        }
    }

    pub(super) fn answer_inverse_offers(&mut self, framework: usize, body: &Value, is_accepted: bool) {
        for id in body["inverse_offer_ids"].items() {
            let Some(offer) = self.inverse_offers.remove(id.id()) else { continue };
            let counts = &mut self.observed.inverse_offers;
            *(if is_accepted { &mut counts.accepted } else { &mut counts.declined }) += 1;
            let until = Instant::now() + refusal(&body["filters"]);
            self.frameworks[framework].inverse_filters.push((offer.agent, until));
        }
    }
}
