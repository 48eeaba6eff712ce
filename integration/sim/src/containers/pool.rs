//! The container system's own state. Each worker host has room for one container.
//!
//! Like a real system, it delivers an event once, to the driver that registered last. If that driver's leader
//! dies before committing it, the next learns only which containers exist and which have ended.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use rand::{RngExt as _, rngs::StdRng, seq::IteratorRandom as _};
use thalweg_deploy::system::{Ask, Cause, ContainerId, Event, Grant, IntentId, Offer, Order, Shape};

use crate::{event::Event as Traced, world::World};

/// How a system hands out its resources.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    /// It answers asks, like YARN.
    Granting,
    /// It offers whatever is free, like Mesos.
    Offering,
    /// It starts what was declared to it without being told to launch, like Kubernetes.
    Declaring,
}

/// A handle to the container system of one run.
#[derive(Clone)]
pub struct Pool(Arc<Mutex<State>>);

pub(super) struct State {
    world: World,
    pub(super) random: StdRng,
    style: Style,
    /// What fits on one host.
    shape: Shape,
    hosts: Vec<String>,
    /// The hosts that the system cannot reach. It starts and kills nothing there.
    lost_hosts: BTreeSet<String>,
    ids_made: u64,
    containers: BTreeMap<ContainerId, Container>,
    /// The open offers, with their hosts.
    offers: BTreeMap<String, String>,
    /// The driver that registered last.
    driver: u64,
    /// Every event so far. The first `delivered` have been given to a driver.
    events: Vec<Event>,
    delivered: usize,
}

struct Container {
    host: String,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Granted,
    Launched(IntentId),
    /// It was launched, but its process will never start.
    Hung,
    Running,
}

impl Pool {
    /// Creates a system with room for one container of `shape` on each of `hosts`.
    pub fn new(world: World, style: Style, shape: Shape, hosts: Vec<String>) -> Self {
        let random = world.generator("containers");
        let (ids_made, containers, offers, driver, events, delivered) = Default::default();
        let state = State {
            world,
            random,
            style,
            shape,
            hosts,
            lost_hosts: BTreeSet::new(),
            ids_made,
            containers,
            offers,
            driver,
            events,
            delivered,
        };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Returns the container that `host` must now start, if there is one.
    pub fn start_on(&self, host: &str) -> Option<ContainerId> {
        let state = &mut *self.lock();
        let (id, container) = state.containers.iter_mut().find(|(_, container)| container.host == host)?;
        let (Stage::Launched(intent), false) = (container.stage, state.lost_hosts.contains(host)) else {
            return None;
        };
        container.stage = Stage::Running;
        state.world.record(Traced::ContainerStarted { container: id.clone(), intent });
        Some(id.clone())
    }

    /// Returns whether `host` lets the container's process run. A lost host does not learn that it has ended.
    pub fn lets_run(&self, host: &str, container: &ContainerId) -> bool {
        let state = self.lock();
        state.containers.contains_key(container) || state.lost_hosts.contains(host)
    }

    /// Cuts a host off from the system, or brings it back.
    pub fn set_lost(&self, host: &str, is_lost: bool) {
        let lost_hosts = &mut self.lock().lost_hosts;
        match is_lost {
            true => lost_hosts.insert(host.to_owned()),
            false => lost_hosts.remove(host),
        };
    }

    /// Ends the container whose process ran on `host` before the host restarted.
    pub fn restarted(&self, host: &str) {
        let mut state = self.lock();
        let ran = state.containers.iter().find(|(_, ran)| ran.host == host && ran.stage == Stage::Running);
        if let Some(container) = ran.map(|(id, _)| id.clone()) {
            state.end(container, Cause::Failed, "its process exited");
        }
    }

    /// Returns whether no container exists.
    pub fn is_empty(&self) -> bool {
        self.lock().containers.is_empty()
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl fmt::Debug for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pool").finish_non_exhaustive()
    }
}

impl State {
    pub(super) fn next_id(&mut self) -> u64 {
        self.ids_made += 1;
        self.ids_made
    }

    /// Registers a driver, unless it is the current one, and returns what it may have missed.
    pub(super) fn register(&mut self, driver: u64) -> Vec<Event> {
        if std::mem::replace(&mut self.driver, driver) == driver {
            return Vec::new();
        }
        self.offers.clear();
        let ended = self.events.iter().filter(|event| matches!(event, Event::Ended { .. })).cloned();
        ended.chain(self.containers.keys().cloned().map(Event::Found)).collect()
    }

    /// Carries out any order but `Ask`, which a driver repeats with each heartbeat.
    pub(super) fn carry_out(&mut self, order: Order) {
        match order {
            Order::Ask { .. } => {}
            Order::Accept { offer, containers } => {
                for (intent, Grant { container, .. }) in containers {
                    if let Some(host) = self.offers.remove(&offer) {
                        self.allocate(container.clone(), host);
                    }
                    self.launch(container, intent);
                }
            }
            Order::Decline { offer } => _ = self.offers.remove(&offer),
            Order::Launch { intent, grant } => self.launch(grant.container, intent),
            Order::Release(container) => self.end(container, Cause::Withdrawn, "it was released"),
        }
    }

    /// Hands out a free host, perhaps injects a fault, and returns the events since the last heartbeat.
    pub(super) fn heartbeat(&mut self, ask: Option<&Ask>, is_excluded: impl Fn(&str) -> bool) -> Vec<Event> {
        let taken: Vec<_> = self
            .containers
            .values()
            .map(|held| &held.host)
            .chain(self.offers.values())
            .chain(&self.lost_hosts)
            .collect();
        let free = self.hosts.iter().filter(|host| !taken.contains(host)).choose(&mut self.random).cloned();
        if let Some(host) = free.filter(|_| ask.is_some() || self.strikes(0.03, "Surplus")) {
            match self.style {
                Style::Granting | Style::Declaring if is_excluded(&host) => {}
                Style::Declaring => self.schedule(host, ask.map(|ask| ask.intent)),
                Style::Granting => self.grant(host, ask.map(|ask| ask.intent)),
                Style::Offering => self.offer(host),
            }
        }
        self.disturb();
        let first = std::mem::replace(&mut self.delivered, self.events.len());
        self.events[first..].to_vec()
    }

    fn grant(&mut self, host: String, intent: Option<IntentId>) {
        let container = ContainerId(format!("c{}", self.next_id()));
        self.allocate(container.clone(), host.clone());
        let grant = Grant { container, host, shape: self.shape, details: Bytes::new() };
        self.events.push(Event::Granted { grant, intent: intent.filter(|_| self.random.random()) });
    }

    /// Starts the container of an intent, which has its name. One without an intent is a leftover.
    fn schedule(&mut self, host: String, intent: Option<IntentId>) {
        let name =
            intent.map_or_else(|| format!("leftover-{}", self.next_id()), |intent| format!("p{}", intent.0));
        let container = ContainerId(name);
        let has_ended =
            |event: &Event| matches!(event, Event::Ended { container: it, .. } if *it == container);
        if self.events.iter().any(has_ended) {
            return;
        }
        let host = match self.containers.get(&container) {
            Some(known) => known.host.clone(),
            None => {
                self.allocate(container.clone(), host.clone());
                host
            }
        };
        let Some(intent) = intent else { return self.events.push(Event::Found(container)) };
        let grant = Grant { container: container.clone(), host, shape: self.shape, details: Bytes::new() };
        self.events.push(Event::Granted { grant, intent: Some(intent) });
        self.launch(container, intent);
    }

    fn offer(&mut self, host: String) {
        let id = format!("o{}", self.next_id());
        if !self.strikes(0.1, "Rescinded") {
            self.offers.insert(id.clone(), host.clone());
        }
        let Shape { slots: cores, memory_bytes, .. } = self.shape;
        self.events.push(Event::Offered(Offer { id, host, cores, memory_bytes, ..Offer::default() }));
    }

    fn allocate(&mut self, container: ContainerId, host: String) {
        self.world.record(Traced::ContainerAllocated { container: container.clone(), host: host.clone() });
        self.containers.insert(container, Container { host, stage: Stage::Granted });
    }

    fn launch(&mut self, container: ContainerId, intent: IntentId) {
        let stage = match self.containers.get(&container).map(|known| known.stage) {
            None => return self.end(container, Cause::Withdrawn, "it is unknown"),
            Some(Stage::Granted) if self.strikes(0.2, "FailedLaunch") => {
                return self.end(container, Cause::Failed, "its launch failed");
            }
            Some(Stage::Granted) if self.strikes(0.1, "HungLaunch") => Stage::Hung,
            Some(Stage::Granted) => Stage::Launched(intent),
            Some(stage) => stage,
        };
        self.containers.entry(container.clone()).and_modify(|known| known.stage = stage);
        self.events.push(Event::Started(container));
    }

    fn end(&mut self, container: ContainerId, cause: Cause, why: &'static str) {
        if self.containers.remove(&container).is_some() {
            self.world.record(Traced::ContainerEnded { container: container.clone(), why });
        }
        self.events.push(Event::Ended { container, cause, reason: why.to_owned() });
    }

    fn disturb(&mut self) {
        let old = self.events.iter().choose(&mut self.random).cloned();
        let repeated = old.filter(|_| self.strikes(0.1, "Repeated"));
        self.events.extend(repeated);
        let Some(container) = self.containers.keys().choose(&mut self.random).cloned() else { return };
        let reason = "a fault was injected".to_owned();
        let is_stranded = self.lost_hosts.contains(&self.containers[&container].host);
        if is_stranded && self.strikes(0.2, "Stranded") {
            // Kubernetes can only mark it for deletion. The others declare it lost.
            self.events.push(match self.style {
                Style::Declaring => Event::Reclaimed { container, reason },
                Style::Granting | Style::Offering => {
                    Event::Lost { container, cause: Cause::Withdrawn, reason }
                }
            });
        } else if self.strikes(0.01, "Preempted") {
            self.end(container, Cause::Withdrawn, "it was preempted");
        } else if self.strikes(0.02, "Reclaimed") {
            self.events.push(Event::Reclaimed { container, reason });
        } else if self.strikes(0.01, "Unreachable") {
            self.events.push(Event::Lost { container, cause: Cause::Failed, reason });
        }
    }

    /// Decides whether a fault happens now, and records it if so.
    fn strikes(&mut self, probability: f64, fault: &str) -> bool {
        let strikes = !self.world.is_healed() && self.random.random_bool(probability);
        if strikes {
            self.world.record(Traced::Fault(format!("{fault} in the container system")));
        }
        strikes
    }
}
