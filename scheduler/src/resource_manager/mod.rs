//! The resource manager tracks workers and their heartbeats, and grants their slots to jobs. It is a state
//! machine without I/O: the time is an argument, and the results are [`Action`]s.
//!
//! A request covers all slots of one region and is granted all at once. Jobs are served by highest priority,
//! then fewest slots held, then oldest request. No job overtakes the next in line, so that small requests
//! cannot starve a large one. There are two exceptions:
//!
//! - A job queue that is at its limit is skipped.
//! - A request larger than the whole cluster, or than its queue's limit, blocks no others. It times out
//!   unless the cluster grows enough.

mod job_queue;
mod pending;
mod shortfall;
mod worker;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use thalweg_graph::{Attempt, JobId, Term, WorkerId, job_queues::JobQueues};
use thalweg_rpc::Registration;

use self::pending::{PendingRequests, Request};
pub use self::{
    shortfall::{QueueFull, Shortfall},
    worker::{Location, Worker},
};
use crate::clock::Timestamp;

/// The index of a region within its job. Slots are requested per region.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RegionId(pub u32);

/// Identifies one grant of a slot to a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AllocationId(pub u64);

/// The locality preference for one requested slot.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SlotWish {
    /// Hosts that store the input, best first. If none has a free slot, any other host is used.
    pub preferred_hosts: Vec<String>,
}

/// A job's queue and priority, which decide when it gets slots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobClass {
    pub queue: Arc<str>,
    /// Jobs with a higher priority are served first.
    pub priority: i32,
}

impl Default for JobClass {
    fn default() -> Self {
        Self { queue: JobQueues::DEFAULT.into(), priority: 0 }
    }
}

/// A slot that was granted to a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrantedSlot {
    pub allocation: AllocationId,
    pub location: Arc<Location>,
}

/// An output of the resource manager, which the dispatcher must act on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// A region got its slots, in the order of the request's wishes.
    Grant { job: JobId, region: RegionId, slots: Vec<GrantedSlot> },
    /// The cluster or the queue was too small for a request until its timeout expired.
    TimedOut { job: JobId, region: RegionId, shortfall: Shortfall },
    /// Send a heartbeat to this worker.
    Heartbeat(WorkerId),
    /// A worker is lost with all its slots.
    Lost { worker: WorkerId, reason: String },
}

/// The worker timeouts and the job queues of a cluster.
#[derive(Debug, Clone)]
pub struct Settings {
    pub heartbeat_interval: Duration,
    /// A worker that is silent for this long counts as lost.
    pub heartbeat_timeout: Duration,
    /// How long a disconnected worker has to reconnect.
    pub session_grace: Duration,
    pub queues: Arc<JobQueues>,
}

struct Allocation {
    job: JobId,
    worker: WorkerId,
}

/// The registered workers, the granted slots and the pending slot requests.
pub struct ResourceManager {
    settings: Settings,
    workers: BTreeMap<WorkerId, Worker>,
    /// Workers that have free slots, ordered by how many.
    by_free: BTreeSet<(u32, WorkerId)>,
    by_host: BTreeMap<String, BTreeSet<WorkerId>>,
    allocations: BTreeMap<AllocationId, Allocation>,
    allocations_made: u64,
    pending: PendingRequests,
    slots_total: u32,
    slots_free: u32,
    next_heartbeat: Option<Timestamp>,
}

impl ResourceManager {
    /// Creates a resource manager with no workers. Allocation ids have `term` in their upper 32 bits, so they
    /// differ between leaders.
    pub fn new(settings: Settings, term: Term) -> Self {
        let pending = PendingRequests::new(settings.queues.clone());
        Self {
            settings,
            workers: BTreeMap::new(),
            by_free: BTreeSet::new(),
            by_host: BTreeMap::new(),
            allocations: BTreeMap::new(),
            allocations_made: term.0 << 32,
            pending,
            slots_total: 0,
            slots_free: 0,
            next_heartbeat: None,
        }
    }

    /// Returns an empty resource manager to use after a change of leadership. It reuses none of this one's
    /// allocation ids, because a member can regain leadership within a term and adopt its own slots.
    pub fn successor(&self, term: Term) -> Self {
        let next = Self::new(self.settings.clone(), term);
        Self { allocations_made: next.allocations_made.max(self.allocations_made), ..next }
    }

    /// Registers a worker, whose slots the next [`grant`](Self::grant) can use. Returns `true` if it was
    /// still registered with the same slot count, in which case it keeps its allocations.
    pub fn register(
        &mut self,
        registration: &Registration,
        now: Timestamp,
        actions: &mut Vec<Action>,
    ) -> bool {
        let id = &registration.worker;
        if let Some(worker) = self.workers.get_mut(id)
            && worker.slots == registration.slots
        {
            worker.reconnected(registration, now);
            return true;
        }
        self.remove(id, "it registered again with a different number of slots", actions);
        let worker = Worker::new(registration, now);
        self.by_host.entry(worker.host.clone()).or_default().insert(id.clone());
        if worker.slots > 0 {
            self.by_free.insert((worker.slots, id.clone()));
        }
        self.slots_total += worker.slots;
        self.slots_free += worker.slots;
        self.workers.insert(id.clone(), worker);
        self.next_heartbeat.get_or_insert(now.after(self.settings.heartbeat_interval));
        self.pending.slots_changed(self.slots_total, now);
        false
    }

    /// Records a message from the worker, which resets its heartbeat timeout.
    pub fn heard(&mut self, worker: &WorkerId, memory_used_bytes: Option<u64>, now: Timestamp) {
        if let Some(worker) = self.workers.get_mut(worker) {
            worker.last_heard = now;
            worker.memory_used_bytes = memory_used_bytes.unwrap_or(worker.memory_used_bytes);
        }
    }

    /// Starts the grace period in which a disconnected worker may reconnect.
    pub fn session_ended(&mut self, worker: &WorkerId, now: Timestamp) {
        if let Some(worker) = self.workers.get_mut(worker) {
            worker.lost_at = Some(now.after(self.settings.session_grace));
        }
    }

    /// Removes a worker and its slots immediately, and emits `Lost`.
    pub fn worker_left(
        &mut self,
        worker: &WorkerId,
        reason: &str,
        actions: &mut Vec<Action>,
        now: Timestamp,
    ) {
        self.remove(worker, reason, actions);
        self.pending.slots_changed(self.slots_total, now);
    }

    /// Sets a job's queue and priority. Must be called before its first request.
    pub fn introduce(&mut self, job: JobId, class: JobClass) {
        self.pending.introduce(job, class);
    }

    /// Requests all slots of a region. Unless it is cancelled, the request ends in `Grant` or `TimedOut`.
    /// With `may_shrink`, it gets fewer slots if the cluster or its queue is too small.
    pub fn request(
        &mut self,
        job: JobId,
        region: RegionId,
        wishes: Vec<SlotWish>,
        may_shrink: bool,
        timeout: Duration,
        now: Timestamp,
    ) {
        self.pending.push(Request::new(job, region, wishes, may_shrink, timeout), self.slots_total, now);
    }

    /// Cancels the region's pending request, if there is one.
    pub fn cancel_request(&mut self, job: JobId, region: RegionId) {
        self.pending.remove(job, region);
    }

    /// Marks a slot that a previous leader granted as occupied. If the worker has no free slot, the
    /// allocation is not counted.
    pub fn adopt(&mut self, job: JobId, worker: &WorkerId, allocation: AllocationId) {
        let free = self.workers.get(worker).map_or(0, Worker::free);
        if free == 0 || self.allocations.contains_key(&allocation) {
            return;
        }
        self.change(worker, |worker| _ = worker.allocations.insert(allocation, job));
        self.pending.adopted(job);
        self.allocations.insert(allocation, Allocation { job, worker: worker.clone() });
    }

    /// Frees a slot. Does nothing if the slot was lost with its worker.
    pub fn release(&mut self, allocation: AllocationId) {
        let Some(Allocation { job, worker }) = self.allocations.remove(&allocation) else { return };
        self.pending.released(job);
        self.change(&worker, |worker| _ = worker.allocations.remove(&allocation));
    }

    /// Returns whether `job` owns this allocation on `worker`.
    pub fn holds(&self, job: JobId, worker: &WorkerId, allocation: AllocationId) -> bool {
        let worker = self.workers.get(worker);
        worker.is_some_and(|worker| worker.allocations.get(&allocation) == Some(&job))
    }

    /// Records the orphaned tasks of a worker that has just registered. No job owns their slots, but those
    /// stay occupied until the tasks have stopped.
    pub fn let_end(&mut self, worker: &WorkerId, leaving: BTreeMap<Attempt, AllocationId>) {
        self.change(worker, |worker| worker.leaving = leaving);
    }

    /// Stops counting an orphaned task against the worker's slots. Does nothing for other tasks.
    pub fn task_ended(&mut self, worker: &WorkerId, attempt: Attempt) {
        if self.workers.get(worker).is_some_and(|worker| worker.leaving.contains_key(&attempt)) {
            self.change(worker, |worker| _ = worker.leaving.remove(&attempt));
        }
    }

    /// Applies `change` to a worker, and updates the count and the index of free slots.
    fn change(&mut self, id: &WorkerId, change: impl FnOnce(&mut Worker)) {
        let Some(worker) = self.workers.get_mut(id) else { return };
        let before = worker.free();
        change(worker);
        let after = worker.free();
        self.by_free.remove(&(before, id.clone()));
        if after > 0 {
            self.by_free.insert((after, id.clone()));
        }
        self.slots_free = self.slots_free + after - before;
    }

    /// Cancels all of a job's requests and frees all its slots.
    pub fn forget_job(&mut self, job: JobId) {
        if !self.pending.knows(job) {
            return;
        }
        let held: Vec<_> =
            self.allocations.iter().filter(|(_, held)| held.job == job).map(|(id, _)| *id).collect();
        held.into_iter().for_each(|allocation| self.release(allocation));
        self.pending.forget(job);
    }

    /// Grants pending requests while slots are free. Call this after requests, releases and registrations.
    pub fn grant(&mut self, actions: &mut Vec<Action>) {
        while self.slots_free > 0 {
            let free_hosts = self.by_free.iter().rev().map(|(_, worker)| self.workers[worker].host.as_str());
            let Some(request) = self.pending.pop(self.slots_free, self.slots_total, free_hosts) else {
                return;
            };
            let slots = request.wishes.iter().map(|wish| self.allocate(request.job, wish)).collect();
            actions.push(Action::Grant { job: request.job, region: request.region, slots });
        }
    }

    fn allocate(&mut self, job: JobId, wish: &SlotWish) -> GrantedSlot {
        let local = wish.preferred_hosts.iter().find_map(|host| self.most_free_on(host));
        let (free, id) = local
            .or_else(|| self.by_free.last().cloned())
            .expect("a request is granted only if enough slots are free");
        self.by_free.remove(&(free, id.clone()));
        if free > 1 {
            self.by_free.insert((free - 1, id.clone()));
        }
        self.slots_free -= 1;
        self.allocations_made += 1;
        let allocation = AllocationId(self.allocations_made);
        let worker = self.workers.get_mut(&id).expect("workers with free slots are registered");
        worker.allocations.insert(allocation, job);
        let location = worker.location.clone();
        self.allocations.insert(allocation, Allocation { job, worker: id });
        GrantedSlot { allocation, location }
    }

    fn most_free_on(&self, host: &str) -> Option<(u32, WorkerId)> {
        let workers = self.by_host.get(host)?.iter().map(|id| (self.workers[id].free(), id));
        workers.filter(|(free, _)| *free > 0).max().map(|(free, id)| (free, id.clone()))
    }

    /// Removes silent workers, sends the heartbeats that are due, and times out requests.
    pub fn tick(&mut self, now: Timestamp, actions: &mut Vec<Action>) {
        self.drop_silent_workers(now, actions);
        if self.next_heartbeat.is_some_and(|at| at <= now) {
            actions.extend(self.workers.keys().cloned().map(Action::Heartbeat));
            let next = now.after(self.settings.heartbeat_interval);
            self.next_heartbeat = (!self.workers.is_empty()).then_some(next);
        }
        while let Some(request) = self.pending.pop_expired(now) {
            let shortfall = self.shortfall_of(request.job, request.wishes.len());
            actions.push(Action::TimedOut { job: request.job, region: request.region, shortfall });
        }
    }

    fn drop_silent_workers(&mut self, now: Timestamp, actions: &mut Vec<Action>) {
        let timeout = self.settings.heartbeat_timeout;
        let mut lost = Vec::new();
        for (id, worker) in &self.workers {
            if worker.lost_at.is_some_and(|at| at <= now) {
                lost.push((id.clone(), "its connection broke".to_owned()));
            } else if worker.last_heard.after(timeout) <= now {
                lost.push((id.clone(), format!("it was silent for {} ms", timeout.as_millis())));
            }
        }
        for (worker, reason) in lost {
            self.worker_left(&worker, &reason, actions, now);
        }
    }

    fn remove(&mut self, id: &WorkerId, reason: &str, actions: &mut Vec<Action>) {
        let Some(worker) = self.workers.remove(id) else { return };
        self.by_free.remove(&(worker.free(), id.clone()));
        self.slots_total -= worker.slots;
        self.slots_free -= worker.free();
        for allocation in worker.allocations.keys() {
            let held = self.allocations.remove(allocation).expect("each worker's allocations are listed");
            self.pending.released(held.job);
        }
        let on_host = self.by_host.get_mut(&worker.host).expect("every worker is listed under its host");
        on_host.remove(id);
        if on_host.is_empty() {
            self.by_host.remove(&worker.host);
        }
        actions.push(Action::Lost { worker: id.clone(), reason: reason.to_owned() });
    }

    /// Returns when [`tick`](Self::tick) must be called next.
    pub fn deadline(&self) -> Option<Timestamp> {
        let silent = self.workers.values().map(|worker| {
            let silent = worker.last_heard.after(self.settings.heartbeat_timeout);
            worker.lost_at.map_or(silent, |at| at.min(silent))
        });
        silent.chain(self.next_heartbeat).chain(self.pending.next_expiry()).min()
    }

    /// Explains why the job is waiting for slots. Returns `None` if it has no pending request.
    pub fn shortfall(&self, job: JobId) -> Option<Shortfall> {
        self.pending.first_width(job, self.slots_total).map(|width| self.shortfall_of(job, width))
    }

    fn shortfall_of(&self, job: JobId, width: usize) -> Shortfall {
        let (free, total) = (self.slots_free, self.slots_total);
        let queue = self.pending.blocking_limit(job, width as u32);
        Shortfall { needed: width as u32, free, total, workers: self.workers.len() as u32, queue }
    }

    /// Iterates over the registered workers, sorted by id.
    pub fn workers(&self) -> impl Iterator<Item = (&WorkerId, &Worker)> {
        self.workers.iter()
    }

    /// Returns the registered worker with this id.
    pub fn worker(&self, id: &WorkerId) -> Option<&Worker> {
        self.workers.get(id)
    }

    /// Returns the total and the free number of slots.
    pub fn slots(&self) -> (u32, u32) {
        (self.slots_total, self.slots_free)
    }
}

#[cfg(test)]
mod tests;
