//! Decides when a pod is created or deleted, so that each call is made once, few are open at a time, and a
//! failed one is repeated after a pause.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rand::{RngExt as _, distr::Alphanumeric};
use thalweg_deploy::system::{ContainerId, IntentId, Shape};
use tokio::time::Instant;

use crate::{
    error::Error,
    pod::{PodStatus, State, WorkerOrder},
};

/// Each open call takes a connection of its own.
pub const CALLS_MAX: usize = 16;
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(8);
/// How long the watch may take to show the effect of a call before the call is repeated.
const ECHO_TIMEOUT: Duration = Duration::from_secs(30);
/// An evicted worker leaves before the kubelet has written the reason, which a deletion would lose.
pub const STATUS_WAIT: Duration = Duration::from_secs(5);
/// How long after its grace period a pod's node counts as lost. Only a kubelet confirms a deletion.
pub const LOST_NODE_MARGIN: Duration = Duration::from_secs(10);

/// A call to the API server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Call {
    Create {
        name: ContainerId,
        order: WorkerOrder,
    },
    /// `force` removes the pod without its node's consent. That is safe, because the leader refuses a
    /// released worker, and no other takes its name.
    Delete {
        name: ContainerId,
        force: bool,
    },
}

/// The calls that are open or will be due.
#[derive(Debug)]
pub struct Schedule {
    prefix: String,
    calls_open: usize,
    /// A pod keeps its name until it is seen, so that a repeated call cannot create a second one.
    creations: BTreeMap<IntentId, (ContainerId, CallState)>,
    /// With the time at which the pod was first seen terminating.
    deletions: BTreeMap<ContainerId, (Option<Instant>, CallState)>,
    /// By shape, because a quota may have room for small pods only.
    pauses: BTreeMap<Shape, Pause>,
    deletion_error: Option<Error>,
}

#[derive(Debug, Clone, Copy)]
enum CallState {
    Open,
    At(Instant),
}

#[derive(Debug)]
struct Pause {
    until: Instant,
    length: Duration,
    error: Error,
}

impl CallState {
    fn is_due(self, now: Instant) -> bool {
        matches!(self, CallState::At(at) if at <= now)
    }
}

impl Schedule {
    pub fn new(prefix: String) -> Self {
        let (creations, deletions, pauses) = Default::default();
        Self { prefix, calls_open: 0, creations, deletions, pauses, deletion_error: None }
    }

    /// Ends the creation of a pod that the watch has shown.
    pub fn saw(&mut self, name: &ContainerId, order: Option<&WorkerOrder>) {
        if let Some(order) = order
            && self.creations.get(&order.intent).is_some_and(|(created, _)| created == name)
        {
            self.creations.remove(&order.intent);
        }
    }

    /// Returns the calls that are due for the asks without a pod.
    pub fn creations(
        &mut self,
        asks: &BTreeMap<IntentId, Shape>,
        excluded: &BTreeSet<String>,
        now: Instant,
    ) -> Vec<Call> {
        self.creations.retain(|intent, _| asks.contains_key(intent));
        self.pauses.retain(|paused, _| asks.values().any(|shape| shape == paused));
        let mut calls = Vec::new();
        for (intent, shape) in asks {
            let pause = self.pauses.get_mut(shape);
            if self.calls_open == CALLS_MAX || pause.as_ref().is_some_and(|pause| pause.until > now) {
                continue;
            }
            let (name, turn) = self
                .creations
                .entry(*intent)
                .or_insert_with(|| (new_name(&self.prefix, *intent), CallState::At(now)));
            if !turn.is_due(now) {
                continue;
            }
            // One call finds out whether the obstacle is gone.
            if let Some(pause) = pause {
                pause.length = (pause.length * 2).min(PAUSE_MAX);
                pause.until = now + pause.length;
            }
            *turn = CallState::Open;
            self.calls_open += 1;
            let order = WorkerOrder { intent: *intent, shape: *shape, excluded_nodes: excluded.clone() };
            calls.push(Call::Create { name: name.clone(), order });
        }
        calls
    }

    /// Returns the calls that are due for the released pods. Those that terminate have their grace period.
    pub fn deletions(&mut self, released: &BTreeMap<&ContainerId, &PodStatus>, now: Instant) -> Vec<Call> {
        self.deletions.retain(|name, _| released.contains_key(name));
        self.deletion_error.take_if(|_| released.is_empty());
        let mut calls = Vec::new();
        for (name, PodStatus { deletion: grace, state, .. }) in released {
            let first = if *state == State::Running && grace.is_none() { now + STATUS_WAIT } else { now };
            let (since, turn) = self.deletions.entry((*name).clone()).or_insert((None, CallState::At(first)));
            let has_time =
                grace.is_some_and(|grace| now - *since.get_or_insert(now) < grace + LOST_NODE_MARGIN);
            if !has_time && turn.is_due(now) && self.calls_open < CALLS_MAX {
                *turn = CallState::Open;
                self.calls_open += 1;
                calls.push(Call::Delete { name: (*name).clone(), force: grace.is_some() });
            }
        }
        calls
    }

    pub fn answered(&mut self, call: Call, result: Result<(), Error>, now: Instant) {
        self.calls_open -= 1;
        match call {
            Call::Create { name, order } => {
                let again = match result {
                    // The name is in use if the answer to an earlier call was lost.
                    Ok(()) | Err(Error::Exists { .. }) => {
                        self.pauses.remove(&order.shape);
                        now + ECHO_TIMEOUT
                    }
                    Err(error) => {
                        let first =
                            || Pause { until: now + PAUSE_MIN, length: PAUSE_MIN, error: error.clone() };
                        self.pauses.entry(order.shape).or_insert_with(first).error = error.clone();
                        now
                    }
                };
                if let Some((_, turn)) =
                    self.creations.get_mut(&order.intent).filter(|(created, _)| *created == name)
                {
                    *turn = CallState::At(again);
                }
            }
            Call::Delete { name, .. } => {
                let wait = if result.is_ok() { ECHO_TIMEOUT } else { PAUSE_MAX };
                self.deletions.entry(name).and_modify(|(_, turn)| *turn = CallState::At(now + wait));
                self.deletion_error = result.err();
            }
        }
    }

    /// Returns the error that keeps pods from being created or deleted.
    pub fn obstacle(&self) -> Option<String> {
        self.pauses
            .values()
            .map(|pause| &pause.error)
            .chain(&self.deletion_error)
            .next()
            .map(Error::to_string)
    }
}

/// The random part keeps a worker's id from being reused when an ask needs a second pod.
fn new_name(prefix: &str, intent: IntentId) -> ContainerId {
    let random = rand::rng().sample_iter(Alphanumeric).take(5);
    let suffix: String = random.map(|byte| char::from(byte.to_ascii_lowercase())).collect();
    ContainerId(format!("{prefix}-{}-{suffix}", intent.0))
}
