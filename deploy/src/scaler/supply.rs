//! Matches the demand against the containers that are on their way. Demand that is left over becomes new
//! asks, and asks that are left over are withdrawn.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::policy::Policy;
use crate::system::{Ask, Grant, IntentId, Shape, short_host};

/// Most asks that workers may have open, which bounds log entries and requests. More follow as these are
/// granted.
pub(super) const ASKS_MAX: usize = 1024;

/// Slots that jobs wait for and that no registered worker has free.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Demand {
    pub slots: u32,
    /// 0 accepts any worker.
    pub slot_memory_bytes: u64,
    /// The hosts that store the input, or empty if any host will do.
    pub hosts: Vec<String>,
}

/// The slots that are on their way, during one round of the scaler.
#[derive(Default)]
pub(super) struct Supply {
    coming: Vec<PendingWorker>,
    /// Indexes into `coming`, oldest first. Entries without free slots are dropped when they are met.
    pools: BTreeMap<(Shape, Pool), VecDeque<usize>>,
    asks_open: usize,
    /// The slots of all containers and asks.
    slots: u32,
    /// The asks that nothing has needed so far.
    pub(super) unneeded: BTreeMap<IntentId, Shape>,
    pub(super) new: Vec<(Shape, Vec<String>)>,
}

struct PendingWorker {
    free: u32,
    ask: Option<IntentId>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Pool {
    On(String),
    /// Granted containers and asks for any host. Demand for other hosts must count them, or it would ask
    /// again each time that its ask is relaxed.
    Settled,
    All,
}

impl Pool {
    fn on(host: &str) -> Self {
        Self::On(short_host(host).to_ascii_lowercase())
    }
}

impl Supply {
    /// `slots_held` counts all containers in service, including the `starting` ones.
    pub(super) fn new<'a>(slots_held: u32, starting: &[&Grant], asks: impl Iterator<Item = &'a Ask>) -> Self {
        let mut supply = Self { slots: slots_held, ..Self::default() };
        for grant in starting {
            supply.add(grant.shape, None, [Pool::on(&grant.host), Pool::Settled]);
        }
        for ask in asks {
            supply.unneeded.insert(ask.intent, ask.shape);
            supply.add_ask(ask.shape, Some(ask.intent), &ask.hosts);
        }
        supply
    }

    /// Covers the demand in order. Returns the first part that `slots_max` leaves uncovered.
    pub(super) fn cover(
        &mut self,
        mut demand: Vec<Demand>,
        policy: &Policy,
        excluded: &BTreeSet<String>,
    ) -> Option<Demand> {
        let excluded: BTreeSet<_> = excluded.iter().map(|host| Pool::on(host)).collect();
        // Local slots are dealt first, so that they do not go to a demand that gains nothing from them.
        for demand in &mut demand {
            demand
                .hosts
                .retain(|host| !policy.locality_wait.is_zero() && !excluded.contains(&Pool::on(host)));
            self.take_local(policy.worker_for(demand.slot_memory_bytes), demand);
        }
        for demand in &mut demand {
            let shape = policy.worker_for(demand.slot_memory_bytes);
            loop {
                self.take_local(shape, demand);
                let pool = if demand.hosts.is_empty() { Pool::All } else { Pool::Settled };
                self.take(shape, pool, &mut demand.slots);
                if demand.slots == 0 || !self.may_ask(shape, policy) {
                    break;
                }
                self.ask(shape, demand.hosts.clone());
            }
        }
        demand.into_iter().find(|demand| demand.slots > 0 && self.slots_needed() >= policy.slots_max)
    }

    /// Keeps or adds the asks that bring the cluster to `slots_min`.
    pub(super) fn cover_minimum(&mut self, policy: &Policy) {
        let missing = policy.slots_min.saturating_sub(self.slots_needed());
        self.cover_containers(policy.worker, missing.div_ceil(policy.worker.slots.max(1)), policy);
    }

    /// Keeps or adds the asks for `count` further containers.
    pub(super) fn cover_containers(&mut self, shape: Shape, count: u32, policy: &Policy) {
        let kept = self.unneeded.extract_if(.., |_, asked| *asked == shape).take(count as usize).count();
        for _ in kept..count as usize {
            if !self.may_ask(shape, policy) {
                break;
            }
            self.ask(shape, Vec::new());
        }
    }

    fn slots_needed(&self) -> u32 {
        self.unneeded.values().fold(self.slots, |slots, shape| slots.saturating_sub(shape.slots))
    }

    /// The last worker may exceed `slots_max`, so that a job that needs exactly that many slots can run.
    fn may_ask(&self, shape: Shape, policy: &Policy) -> bool {
        shape == policy.job_manager || (self.slots < policy.slots_max && self.asks_open < ASKS_MAX)
    }

    fn ask(&mut self, shape: Shape, hosts: Vec<String>) {
        self.add_ask(shape, None, &hosts);
        self.new.push((shape, hosts));
    }

    fn add_ask(&mut self, shape: Shape, ask: Option<IntentId>, hosts: &[String]) {
        self.asks_open += 1;
        self.slots = self.slots.saturating_add(shape.slots);
        let anywhere = hosts.is_empty().then_some(Pool::Settled);
        self.add(shape, ask, hosts.iter().map(|host| Pool::on(host)).chain(anywhere));
    }

    fn add(&mut self, shape: Shape, ask: Option<IntentId>, pools: impl IntoIterator<Item = Pool>) {
        for pool in pools.into_iter().chain([Pool::All]) {
            self.pools.entry((shape, pool)).or_default().push_back(self.coming.len());
        }
        self.coming.push(PendingWorker { free: shape.slots, ask });
    }

    fn take_local(&mut self, shape: Shape, demand: &mut Demand) {
        for host in &demand.hosts {
            self.take(shape, Pool::on(host), &mut demand.slots);
        }
    }

    fn take(&mut self, shape: Shape, pool: Pool, missing: &mut u32) {
        let Some(pool) = self.pools.get_mut(&(shape, pool)) else { return };
        while *missing > 0
            && let Some(index) = pool.front()
        {
            let coming = &mut self.coming[*index];
            let taken = coming.free.min(*missing);
            coming.free -= taken;
            *missing -= taken;
            if let Some(intent) = coming.ask {
                self.unneeded.remove(&intent);
            }
            if coming.free == 0 {
                pool.pop_front();
            }
        }
    }
}
