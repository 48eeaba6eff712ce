//! Chooses the next request to grant, and the slots that it gets.
//!
//! An elastic cluster uses delay scheduling: for a bounded time, a job passes
//! over free slots while one may yet appear on a host that stores its input.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_graph::{JobId, WorkerId};

use super::{
    Action, Allocation, AllocationId, GrantedSlot, ResourceManager, Worker,
    hosts::{HostKey, match_hosts},
    job_queue::RequestNumber,
    pool::Sizes,
    request::{GROWTH_WAIT, RELEASE_WAIT, Request},
};
use crate::clock::Timestamp;

/// How many jobs, and requests of a job, are examined for one grant. This bounds the cost of a long line.
const LOOKAHEAD: usize = 32;

impl ResourceManager {
    /// Grants pending requests while slots are free. Call this after requests, releases, registrations and
    /// ticks.
    pub fn grant_at(&mut self, now: Timestamp, actions: &mut Vec<Action>) {
        self.now = now;
        self.grant(actions);
    }

    /// Like [`grant_at`](Self::grant_at), at the time of the latest request, grant or tick.
    pub fn grant(&mut self, actions: &mut Vec<Action>) {
        while let Some((request_number, sizes)) = self.next_request() {
            let request = self.pending.grant(request_number, &self.pool);
            let slots = self.place(&request, &sizes);
            if let Some(elastic) = &mut self.elastic {
                let wastes_no_slot = elastic.is_delayed(request.job) && self.pool.free(&sizes) == 0;
                if wastes_no_slot || !self.pending.is_waiting(request.job) {
                    elastic.reset_delay(request.job);
                }
            }
            actions.push(Action::Grant { job: request.job, region: request.region, slots });
        }
    }

    /// Grants a free slot on none of the `avoided` workers, and if possible on none of their hosts. Grants
    /// none while a request waits that the cluster is large enough for, or if the job's queue is at its
    /// limit.
    pub fn grant_spare(&mut self, job: JobId, avoided: &BTreeSet<WorkerId>) -> Option<GrantedSlot> {
        if self.pending.next(&self.pool, &BTreeSet::new()).is_some()
            || self.pending.blocking_limit(job, 1).is_some()
        {
            return None;
        }
        let hosts: BTreeSet<_> =
            avoided.iter().filter_map(|id| Some(HostKey::of(&self.worker(id)?.host))).collect();
        let free = self.pool.with_free(self.pending.needs(job).slot_memory_bytes..=u64::MAX);
        let others = free.filter(|worker| !avoided.contains(&worker.location.worker));
        let worker =
            others.min_by_key(|worker| hosts.contains(&HostKey::of(&worker.host)))?.location.worker.clone();
        self.pending.adopted(job);
        Some(self.allocate(job, worker))
    }

    /// Returns a request that can be granted now, and the slot sizes that it may use.
    fn next_request(&mut self) -> Option<(RequestNumber, Sizes)> {
        let (mut skipped, mut size_max) = (BTreeSet::new(), u64::MAX);
        while skipped.len() < LOOKAHEAD && self.pool.free(&(0..=size_max)) > 0 {
            let request = self.pending.next(&self.pool, &skipped)?;
            let sizes = request.needs.slot_memory_bytes..=size_max;
            let (job, region, free) = (request.job, request.region, self.pool.free(&sizes));
            if self.pending.width(request, &self.pool) > free as usize {
                if free > 0 && self.may_run_on_free_slots(request) {
                    let wait = if self.elastic.is_some() { GROWTH_WAIT } else { RELEASE_WAIT };
                    self.pending.limit_wait(job, region, wait, self.now);
                }
                // Later jobs get only slots that are too small for this one, so they cannot starve it.
                size_max = size_max.min(sizes.start().checked_sub(1)?);
            } else if let Some(request_number) = self.choose(request, &sizes) {
                return Some((request_number, sizes));
            } else if let Some(elastic) = &mut self.elastic {
                elastic.delay(request, self.now);
            }
            skipped.insert(job);
        }
        None
    }

    /// Returns whether a request that holds up the line may stop waiting for the occupied slots.
    fn may_run_on_free_slots(&self, request: &Request) -> bool {
        if request.may_shrink && (self.elastic.is_some() || request.needs.iterates) {
            return true;
        }
        // A region keeps its slots to its end, so those of other batch jobs are worth waiting for.
        request.needs.is_batch && self.allocations.values().all(|slot| !self.pending.needs(slot.job).is_batch)
    }

    /// Chooses among the requests of a job whose `oldest` one could be granted. Single-slot requests may
    /// overtake each other, and one whose preferred host has a free slot goes first.
    fn choose(&self, oldest: &Request, sizes: &Sizes) -> Option<RequestNumber> {
        let is_single = |request| self.pending.width(request, &self.pool) == 1;
        let mut fitting = self.pending.fitting(oldest.job);
        if !is_single(oldest) {
            return fitting
                .next()
                .filter(|_| !self.should_wait(oldest, sizes))
                .map(|(request_number, _)| request_number);
        }
        let free_hosts = self.pool.with_free(sizes.clone()).map(|worker| HostKey::of(&worker.host));
        self.pending.first_on(oldest.job, free_hosts).or_else(|| {
            let mut singles = fitting.take(LOOKAHEAD).filter(|(_, request)| is_single(request));
            singles
                .find(|(_, request)| !self.should_wait(request, sizes))
                .map(|(request_number, _)| request_number)
        })
    }

    /// Returns whether a preference that cannot be met now may be met soon, by a released slot or a new
    /// worker.
    fn should_wait(&self, request: &Request, sizes: &Sizes) -> bool {
        let Some(elastic) = &self.elastic else { return false };
        if !elastic.is_patient(request) || self.pending.width(request, &self.pool) < request.preferences.len()
        {
            return false;
        }
        let mut free = BTreeMap::<HostKey, u32>::new();
        let matched = match_hosts(&request.preferences, |host| {
            let count = |host: &HostKey| self.pool.on_host(host, sizes).map(Worker::free).sum();
            let free = free.entry(host).or_insert_with_key(count);
            *free = free.checked_sub(1)?;
            Some(())
        });
        let can_grow = elastic.can_grow(&self.pool);
        let unmet = request.preferences.iter().zip(matched).filter(|(_, slot)| slot.is_none());
        unmet.flat_map(|(preference, _)| preference.hosts()).any(|host| {
            (can_grow && elastic.may_have_room(&host))
                || self.pool.on_host(&host, sizes).any(Worker::is_in_use)
        })
    }

    /// Allocates the local slots first, so that a preference that cannot be met takes none of them.
    fn place(&mut self, request: &Request, sizes: &Sizes) -> Vec<GrantedSlot> {
        let local = match_hosts(&request.preferences, |host| {
            let free = self.pool.on_host(&host, sizes).filter(|worker| worker.free() > 0);
            let worker = free.max_by_key(|worker| worker.free())?.location.worker.clone();
            Some(self.allocate(request.job, worker))
        });
        if let Some(elastic) = &mut self.elastic
            && elastic.is_overdue(request.job)
            && elastic.can_grow(&self.pool)
        {
            let unmet = request.preferences.iter().zip(&local).filter(|(_, slot)| slot.is_none());
            unmet
                .flat_map(|(preference, _)| preference.hosts())
                .for_each(|host| elastic.host_was_full(host, self.now));
        }
        let or_any = |slot: Option<_>| {
            slot.unwrap_or_else(|| self.allocate(request.job, self.any_worker(request, sizes)))
        };
        local.into_iter().map(or_any).collect()
    }

    /// Returns the worker with the most free slots, or the fewest for a job that fills workers. An elastic
    /// cluster uses its smallest slots first, so that large workers can be released.
    fn any_worker(&self, request: &Request, sizes: &Sizes) -> WorkerId {
        let smallest = self.elastic.as_ref().and_then(|_| self.pool.free_by_size(sizes).next());
        let mut workers = self.pool.with_free(smallest.map_or(sizes.clone(), |(size, _)| size..=size));
        let worker = if request.needs.fills_workers { workers.last() } else { workers.next() };
        worker.expect("a request is granted only if enough slots are free").location.worker.clone()
    }

    fn allocate(&mut self, job: JobId, worker: WorkerId) -> GrantedSlot {
        self.allocations_made += 1;
        let allocation = AllocationId(self.allocations_made);
        self.pool.change(&worker, |worker| _ = worker.allocations.insert(allocation, job));
        let location = self.pool.workers[&worker].location.clone();
        self.allocations.insert(allocation, Allocation { job, worker });
        GrantedSlot { allocation, location }
    }
}
