//! The state of masters and agents, behind one lock. Calls, faults, executors and the clock change it.

mod agent;
mod framework;
mod task;
mod election;
mod subscriptions;
mod allocator;
mod maintenance;
mod accept;
mod updates;
mod faults;
mod views;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddrV4,
    time::{Duration, Instant, SystemTime},
};

pub use agent::Agent;
use allocator::Offer;
pub use election::Election;
use framework::Framework;
pub use framework::{Frame, Subscription};
use maintenance::InverseOffer;
use serde_json::Value;
use task::Task;
use tokio::{runtime::Handle, sync::mpsc::UnboundedSender};

use crate::{executor::Progress, fault::Chunks, flags::Flags, report::InverseOffers, wire::Fields as _};

pub struct Cluster {
    pub flags: Flags,
    pub election: Election,
    agents: Vec<Agent>,
    /// Frameworks and tasks are never removed, so an index names one for ever.
    frameworks: Vec<Framework>,
    tasks: Vec<Task>,
    /// The latest task with each id, by its framework's index.
    task_ids: BTreeMap<(usize, String), usize>,
    /// The tasks whose agents wait for an acknowledgement.
    unacknowledged: BTreeSet<usize>,
    offers: BTreeMap<String, Offer>,
    inverse_offers: BTreeMap<String, InverseOffer>,
    allocated_at: Instant,
    next_id: u64,
    switches: Switches,
    observed: Observed,
    /// Executors run here, because a master's own runtime ends when it crashes.
    runtime: Handle,
    progress: UnboundedSender<(usize, Progress)>,
}

/// The faults that last.
#[derive(Default)]
struct Switches {
    has_no_heartbeats: bool,
    has_no_offers: bool,
    duplicates_updates: bool,
    chunks: Chunks,
    acknowledgements_to_drop: u32,
    accepts_to_rescind: u32,
}

#[derive(Default)]
struct Observed {
    offer_wait_max: Duration,
    inverse_offers: InverseOffers,
    rescinded: u64,
    calls: BTreeMap<String, u64>,
    violations: Vec<String>,
}

impl Cluster {
    /// Executors report to `progress`, whose receiver must pass it on to [`Self::progress`].
    pub fn new(
        flags: Flags,
        masters: Vec<SocketAddrV4>,
        agents: Vec<Agent>,
        progress: UnboundedSender<(usize, Progress)>,
    ) -> Self {
        Self {
            flags,
            election: Election::new(masters),
            agents,
            frameworks: Vec::new(),
            tasks: Vec::new(),
            task_ids: BTreeMap::new(),
            unacknowledged: BTreeSet::new(),
            offers: BTreeMap::new(),
            inverse_offers: BTreeMap::new(),
            allocated_at: Instant::now(),
            next_id: 0,
            switches: Switches::default(),
            observed: Observed::default(),
            runtime: Handle::current(),
            progress,
        }
    }

    /// Carries out a call that has passed all checks. What it causes comes as events.
    pub fn call(&mut self, framework: usize, call: &Value) {
        let kind = call["type"].text();
        let body = &call[kind.to_lowercase()];
        self.count(kind);
        match kind {
            "TEARDOWN" => self.remove_framework(framework),
            "ACCEPT" => self.accept(framework, body),
            "DECLINE" => self.decline(framework, body),
            "ACCEPT_INVERSE_OFFERS" => self.answer_inverse_offers(framework, body, true),
            "DECLINE_INVERSE_OFFERS" => self.answer_inverse_offers(framework, body, false),
            "REVIVE" => self.revive(framework, body),
            "SUPPRESS" => self.suppress(framework, body),
            "KILL" => self.kill(framework, body),
            "SHUTDOWN" => self.shut_down(framework, body),
            "ACKNOWLEDGE" => self.acknowledge(framework, body),
            "RECONCILE" => self.reconcile(framework, body["tasks"].items()),
            _ => {}
        }
    }

    /// Does what is due. Call it often.
    pub fn tick(&mut self) {
        self.watch_subscriptions();
        self.reregister_agents();
        self.retry_updates();
        self.expire_offers();
        if self.allocated_at.elapsed() >= Duration::from_millis(self.flags.allocation_interval_ms) {
            self.allocated_at = Instant::now();
            self.allocate();
        }
    }

    fn send(&self, framework: usize, event: &Value) {
        if let Some(subscription) = &self.frameworks[framework].subscription {
            subscription.send(event, self.switches.chunks);
        }
    }

    fn new_id(&mut self, infix: &str) -> String {
        self.next_id += 1;
        format!("{}-{infix}{:04}", self.election.master_id, self.next_id)
    }

    fn count(&mut self, call: &str) {
        *self.observed.calls.entry(call.to_owned()).or_default() += 1;
    }

    fn violation(&mut self, text: String) {
        self.observed.violations.push(text);
    }
}

fn since_epoch() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// Counts down to zero, and tells whether there was something to take.
fn take_one(count: &mut u32) -> bool {
    count.checked_sub(1).map(|rest| *count = rest).is_some()
}
