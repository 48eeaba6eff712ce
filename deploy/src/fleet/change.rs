//! The fleet's inputs and outputs. The inputs are stored in the Raft log by the names of their variants and
//! fields, so none may be renamed.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use thalweg_graph::Term;

use crate::system::{Cause, ContainerId, Grant, IntentId, Order, Report, Shape};

/// Identifies one period of leadership. Later periods compare as greater.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tenure {
    pub term: Term,
    /// Needed because a member can lose and regain the leadership within a term.
    pub number: u64,
}

/// A committed input of the fleet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Starts a tenure. The fleet repeats its open orders and refuses all changes of earlier tenures.
    TakeOver,
    Decide(Decision),
    Report(Report),
}

/// What the scaler wants changed. Asks and containers that are gone by now are skipped.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// New intents, with their acceptable hosts.
    pub ask: Vec<(Shape, Vec<String>)>,
    pub withdraw: Vec<IntentId>,
    /// Asks that now accept any host.
    pub relax: Vec<IntentId>,
    /// Containers to give back, with the reason.
    pub release: Vec<(ContainerId, String)>,
    /// Replaces the excluded hosts.
    pub exclude: Option<BTreeSet<String>>,
}

/// A consequence of a change, for the leader to act on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Precedes the repeated orders.
    TookOver,
    /// The scaler's decision is now part of the fleet.
    Decided,
    Order(Order),
    /// The container's worker must get no new tasks.
    Drain {
        container: ContainerId,
        reason: String,
    },
    /// The container has ended or is being released. Emitted once for each launched container.
    Retired {
        grant: Grant,
        cause: Cause,
        reason: String,
    },
    Refused {
        shape: Shape,
        reason: String,
    },
}
