//! The cluster's containers as a replicated state machine, without clock or I/O.
//!
//! The scaler's decisions and the driver's reports come in through the Raft log, and orders for the driver go
//! out. An intent starts as an ask and is bound to at most one container, so no leader can start it twice. A
//! container is tracked until the system reports its end, so no leader can leak it.

mod change;
mod recent;
mod placement;
mod events;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::{Deserialize, Serialize};

use self::recent::RecentIds;
pub use self::{
    change::{Change, Decision, Effect, Tenure},
    placement::fill,
};
use crate::system::{Ask, Cause, ContainerId, Grant, IntentId, LeadershipLost, Notes, Order};

/// The containers that a cluster wants, has and is giving back.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fleet {
    tenure: Tenure,
    intents_made: u64,
    asks: BTreeMap<IntentId, Ask>,
    containers: BTreeMap<ContainerId, BoundContainer>,
    /// Containers that match no intent and are being released.
    surplus: BTreeSet<ContainerId>,
    ended: RecentIds,
    answered_offers: RecentIds,
    excluded_hosts: BTreeSet<String>,
    notes: Notes,
}

/// A container that is bound to an intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundContainer {
    pub intent: IntentId,
    pub grant: Grant,
    pub phase: Phase,
}

/// The stages of a container's life. It may skip some, but never goes back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Phase {
    Launching,
    Running,
    /// The system wants it back. It finishes its tasks while it is being replaced.
    Draining,
    Releasing,
}

impl Fleet {
    /// Applies a committed change, unless another tenure has begun since it was proposed.
    pub fn apply(&mut self, tenure: Tenure, change: Change) -> Result<Vec<Effect>, LeadershipLost> {
        let mut effects = Vec::new();
        match change {
            Change::TakeOver if tenure >= self.tenure => self.take_over(tenure, &mut effects),
            Change::Decide(decision) if tenure == self.tenure => self.decide(decision, &mut effects),
            Change::Report(report) if tenure == self.tenure => self.report(report, &mut effects),
            _ => return Err(LeadershipLost),
        }
        Ok(effects)
    }

    /// Returns whether no leader has ever managed containers.
    pub fn is_unused(&self) -> bool {
        self.tenure == Tenure::default()
    }

    /// Returns the tenure whose changes are accepted.
    pub fn tenure(&self) -> Tenure {
        self.tenure
    }

    /// Returns the intents that have no container yet, oldest first.
    pub fn asks(&self) -> &BTreeMap<IntentId, Ask> {
        &self.asks
    }

    /// Returns the containers that are bound to an intent and have not ended.
    pub fn containers(&self) -> &BTreeMap<ContainerId, BoundContainer> {
        &self.containers
    }

    /// Returns whether the container is being released or has ended recently.
    pub fn has_retired(&self, container: &ContainerId) -> bool {
        match self.containers.get(container) {
            Some(held) => held.phase == Phase::Releasing,
            None => self.surplus.contains(container) || self.ended.contains(&container.0),
        }
    }

    /// Returns the hosts on which no container is wanted.
    pub fn excluded_hosts(&self) -> &BTreeSet<String> {
        &self.excluded_hosts
    }

    /// Returns the driver's own state.
    pub fn notes(&self) -> &Notes {
        &self.notes
    }

    fn take_over(&mut self, tenure: Tenure, effects: &mut Vec<Effect>) {
        self.tenure = tenure;
        effects.extend([Effect::TookOver, self.ask_order()]);
        let open = self.containers.iter().filter_map(|(container, held)| match held.phase {
            Phase::Launching => Some(Order::Launch { intent: held.intent, grant: held.grant.clone() }),
            Phase::Running | Phase::Draining => None,
            Phase::Releasing => Some(Order::Release(container.clone())),
        });
        effects.extend(open.chain(self.surplus.iter().cloned().map(Order::Release)).map(Effect::Order));
    }

    fn decide(&mut self, decision: Decision, effects: &mut Vec<Effect>) {
        for (container, reason) in decision.release {
            self.release(container, Cause::Withdrawn, reason, effects);
        }
        for intent in decision.withdraw {
            self.asks.remove(&intent);
        }
        for intent in decision.relax {
            self.asks.entry(intent).and_modify(|ask| ask.hosts.clear());
        }
        for (shape, hosts) in decision.ask {
            self.intents_made += 1;
            let intent = IntentId(self.intents_made);
            self.asks.insert(intent, Ask { intent, shape, hosts });
        }
        if let Some(hosts) = decision.exclude {
            self.excluded_hosts = hosts;
        }
        effects.extend([self.ask_order(), Effect::Decided]);
    }

    fn release(&mut self, container: ContainerId, cause: Cause, reason: String, effects: &mut Vec<Effect>) {
        if let Some(held) = self.advance(&container, Phase::Releasing) {
            effects.push(Effect::Retired { grant: held.grant.clone(), cause, reason });
            effects.push(Effect::Order(Order::Release(container)));
        }
    }

    /// Moves a container to `phase`. Returns `None` if it is unknown or has already come that far.
    fn advance(&mut self, container: &ContainerId, phase: Phase) -> Option<&BoundContainer> {
        let held = self.containers.get_mut(container).filter(|held| held.phase < phase)?;
        held.phase = phase;
        Some(held)
    }

    fn ask_order(&self) -> Effect {
        let asks = self.asks.values().cloned().collect();
        Effect::Order(Order::Ask { asks, excluded_hosts: self.excluded_hosts.clone() })
    }
}

/// Leaves out the notes, which may be tokens.
impl fmt::Debug for Fleet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Fleet")
            .field("asks", &self.asks)
            .field("containers", &self.containers)
            .field("surplus", &self.surplus)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
