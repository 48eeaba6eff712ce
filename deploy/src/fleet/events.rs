//! How the fleet reacts to a driver's report. Any event may arrive twice, or after its container has ended.

use super::{
    BoundContainer, Effect, Fleet, Phase,
    placement::{fill, placement},
};
use crate::system::{Ask, Cause, ContainerId, Event, Grant, IntentId, Offer, Order, Report};

impl Fleet {
    pub(super) fn report(&mut self, report: Report, effects: &mut Vec<Effect>) {
        for (name, note) in report.notes {
            match note {
                Some(note) => self.notes.insert(name, note),
                None => self.notes.remove(&name),
            };
        }
        let asks_before = self.asks.len();
        // The system counts even a surplus grant against the asks, so they must be stated again.
        let has_grant = report.events.iter().any(|event| matches!(event, Event::Granted { .. }));
        for event in report.events {
            self.handle(event, effects);
        }
        if has_grant || self.asks.len() != asks_before {
            effects.push(self.ask_order());
        }
    }

    fn handle(&mut self, event: Event, effects: &mut Vec<Effect>) {
        match event {
            Event::Granted { grant, intent } => self.granted(grant, intent, effects),
            Event::Offered(offer) => effects.push(Effect::Order(self.offered(offer))),
            Event::Started(container) => _ = self.advance(&container, Phase::Running),
            Event::Ended { container, cause, reason } => self.forget(&container, cause, reason, effects),
            Event::Lost { container, cause, reason } if self.containers.contains_key(&container) => {
                self.release(container, cause, reason, effects);
            }
            Event::Lost { container, .. } | Event::Found(container) => {
                self.release_surplus(container, effects)
            }
            Event::Reclaimed { container, reason } => {
                if self.advance(&container, Phase::Draining).is_some() {
                    effects.push(Effect::Drain { container, reason });
                }
            }
            Event::Refused { shape, reason } => {
                self.asks.retain(|_, ask| ask.shape != shape);
                effects.push(Effect::Refused { shape, reason });
            }
        }
    }

    fn granted(&mut self, grant: Grant, preferred: Option<IntentId>, effects: &mut Vec<Effect>) {
        let is_new = !self.containers.contains_key(&grant.container) && !self.has_retired(&grant.container);
        match self.ask_for(&grant, preferred).filter(|_| is_new) {
            Some(intent) => {
                self.bind(intent, grant.clone());
                effects.push(Effect::Order(Order::Launch { intent, grant }));
            }
            None => self.release_surplus(grant.container, effects),
        }
    }

    /// Picks the ask that a grant answers. A container on the wrong host is better than none.
    fn ask_for(&self, grant: &Grant, preferred: Option<IntentId>) -> Option<IntentId> {
        let fits = |ask: &&Ask| ask.shape == grant.shape;
        let preferred = preferred.and_then(|intent| self.asks.get(&intent)).filter(fits);
        let nearest = || self.asks.values().filter(fits).min_by_key(|ask| placement(ask, &grant.host));
        preferred.or_else(nearest).map(|ask| ask.intent)
    }

    fn offered(&mut self, offer: Offer) -> Order {
        if !self.answered_offers.insert(&offer.id) || self.excluded_hosts.contains(&offer.host) {
            return Order::Decline { offer: offer.id };
        }
        let asks = fill(&offer, self.asks.values());
        let asks: Vec<_> = asks.into_iter().map(|ask| (ask.intent, ask.shape)).collect();
        let Offer { id, host, details, .. } = offer;
        let details = details.unwrap_or_else(|| id.clone().into());
        let mut containers = Vec::new();
        for (intent, shape) in asks {
            let container = ContainerId(format!("{id}-{}", intent.0));
            let grant = Grant { container, host: host.clone(), shape, details: details.clone() };
            self.bind(intent, grant.clone());
            containers.push((intent, grant));
        }
        match containers.is_empty() {
            true => Order::Decline { offer: id },
            false => Order::Accept { offer: id, containers },
        }
    }

    fn bind(&mut self, intent: IntentId, grant: Grant) {
        self.asks.remove(&intent);
        self.containers
            .insert(grant.container.clone(), BoundContainer { intent, grant, phase: Phase::Launching });
    }

    fn release_surplus(&mut self, container: ContainerId, effects: &mut Vec<Effect>) {
        if !self.containers.contains_key(&container) && self.surplus.insert(container.clone()) {
            effects.push(Effect::Order(Order::Release(container)));
        }
    }

    fn forget(&mut self, container: &ContainerId, cause: Cause, reason: String, effects: &mut Vec<Effect>) {
        self.ended.insert(&container.0);
        self.surplus.remove(container);
        let in_use = self.containers.remove(container).filter(|held| held.phase != Phase::Releasing);
        effects.extend(in_use.map(|held| Effect::Retired { grant: held.grant, cause, reason }));
    }
}
