//! The pending slot requests of all jobs, in the order in which they are served. A request's *ticket* is its
//! sequence number, and its *width* is its number of slots. It has one *preference* (a list of preferred
//! hosts) per slot.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use thalweg_graph::{
    JobId,
    job_queues::{JobQueues, Limits},
};

use super::{
    JobClass, RegionId,
    hosts::HostKey,
    job_queue::{JobQueue, QueuePosition, RequestNumber},
    pool::SlotPool,
    request::{Expiry, JobRequirements, Request},
    shortfall::QueueFull,
};
use crate::clock::Timestamp;

/// One job's pending requests and its number of held slots.
#[derive(Debug, Default)]
struct Job {
    class: JobClass,
    needs: JobRequirements,
    held: u32,
    /// Whether the job was ever granted a slot.
    has_started: bool,
    tickets: BTreeMap<RegionId, RequestNumber>,
    /// Requests that the cluster and the queue are large enough for.
    fitting: BTreeSet<RequestNumber>,
    /// The single-slot requests in `fitting`, by preferred host.
    by_host: BTreeMap<HostKey, BTreeSet<RequestNumber>>,
}

impl Job {
    /// Returns the job's sort key, if it has a request that fits.
    fn turn(&self, id: JobId) -> Option<QueuePosition> {
        let request_number = *self.fitting.first()?;
        Some(QueuePosition {
            negated_priority: -i64::from(self.class.priority),
            held: self.held,
            request_number,
            job: id,
        })
    }

    fn add_fitting(&mut self, request_number: RequestNumber, hosts: Vec<HostKey>) {
        self.fitting.insert(request_number);
        for host in hosts {
            self.by_host.entry(host).or_default().insert(request_number);
        }
    }

    fn remove_fitting(&mut self, request_number: RequestNumber, hosts: Vec<HostKey>) {
        self.fitting.remove(&request_number);
        for host in hosts {
            let Some(tickets) = self.by_host.get_mut(&host) else { continue };
            tickets.remove(&request_number);
            if tickets.is_empty() {
                self.by_host.remove(&host);
            }
        }
    }
}

/// All pending requests, indexed by job, by job queue and by expiry.
#[derive(Debug)]
pub(super) struct PendingRequests {
    limits: Arc<JobQueues>,
    requests: BTreeMap<RequestNumber, Request>,
    jobs: BTreeMap<JobId, Job>,
    /// The job queues, by name.
    job_queues: BTreeMap<Arc<str>, JobQueue>,
    expiring: BTreeSet<(Timestamp, RequestNumber)>,
    tickets_made: RequestNumber,
}

impl PendingRequests {
    pub(super) fn new(limits: Arc<JobQueues>) -> Self {
        Self {
            limits,
            requests: BTreeMap::new(),
            jobs: BTreeMap::new(),
            job_queues: BTreeMap::new(),
            expiring: BTreeSet::new(),
            tickets_made: 0,
        }
    }

    /// Sets a job's queue and priority. Must be called before its first request.
    pub(super) fn introduce(&mut self, job: JobId, class: JobClass) {
        self.jobs.insert(job, Job { class, ..Job::default() });
    }

    /// Returns whether the job is tracked here.
    pub(super) fn knows(&self, job: JobId) -> bool {
        self.jobs.contains_key(&job)
    }

    pub(super) fn set_needs(&mut self, job: JobId, needs: JobRequirements) {
        self.jobs.entry(job).or_default().needs = needs;
    }

    pub(super) fn needs(&self, job: JobId) -> JobRequirements {
        self.jobs.get(&job).map(|job| job.needs).unwrap_or_default()
    }

    pub(super) fn is_waiting(&self, job: JobId) -> bool {
        self.jobs.get(&job).is_some_and(|job| !job.tickets.is_empty())
    }

    pub(super) fn waiting_jobs(&self) -> impl Iterator<Item = JobId> {
        self.jobs.iter().filter(|(_, job)| !job.tickets.is_empty()).map(|(id, _)| *id)
    }

    fn limits_of(&self, job: JobId) -> Limits {
        self.jobs.get(&job).map_or(Limits::default(), |job| self.limits.of(&job.class.queue))
    }

    /// Returns the most slots that the job could get: the cluster's size, capped by its queue's limit.
    pub(super) fn slot_limit(&self, job: JobId, slots_total: u32) -> u32 {
        self.limits_of(job).slots.map_or(slots_total, |slots| slots.min(slots_total))
    }

    /// Returns the slots that the job holds, and the most that its queue's other jobs and requests leave it.
    pub(super) fn held_and_allowed(&self, id: JobId) -> (u32, u32) {
        let Some(job) = self.jobs.get(&id) else { return (0, 0) };
        let Some(max) = self.limits_of(id).slots else { return (job.held, u32::MAX) };
        let (held, _) = self.job_queues.get(&job.class.queue).map_or((0, 0), JobQueue::in_use);
        let waiting = self.requests.values().filter(|it| self.jobs[&it.job].class.queue == job.class.queue);
        let requested: usize = waiting.map(|request| request.preferences.len()).sum();
        (job.held, max.saturating_sub(held - job.held + requested as u32))
    }

    fn available(&self, request: &Request, pool: &SlotPool) -> u32 {
        self.slot_limit(request.job, pool.total(request.needs.slot_memory_bytes))
    }

    fn free(request: &Request, pool: &SlotPool) -> u32 {
        pool.free(&(request.needs.slot_memory_bytes..=u64::MAX))
    }

    /// Returns how many slots the request takes at the cluster's present size.
    pub(super) fn width(&self, request: &Request, pool: &SlotPool) -> usize {
        let limit = if request.takes_free_slots { Self::free(request, pool) } else { u32::MAX };
        request.width(self.available(request, pool).min(limit))
    }

    /// Adds a request, replacing any pending one for the same region.
    pub(super) fn push(&mut self, request: Request, pool: &SlotPool, now: Timestamp) {
        let (job, region) = (request.job, request.region);
        self.remove(job, region);
        self.tickets_made += 1;
        let request_number = self.tickets_made;
        self.requests.insert(request_number, request);
        self.jobs.entry(job).or_default().tickets.insert(region, request_number);
        self.classify(request_number, pool, now);
    }

    /// Makes a request eligible if it fits, and otherwise starts its timer.
    fn classify(&mut self, request_number: RequestNumber, pool: &SlotPool, now: Timestamp) {
        let available = self.available(&self.requests[&request_number], pool);
        let request = self.requests.get_mut(&request_number).expect("the caller has the ticket of a request");
        if let Some((at, _)) = request.expires {
            self.expiring.remove(&(at, request_number));
        }
        request.expires = request.expiry(available).map(|(wait, expiry)| (now.after(wait), expiry));
        self.expiring.extend(request.expires.map(|(at, _)| (at, request_number)));
        let (id, hosts) = (request.job, request.hosts());
        match request.expires {
            None => self.change(id, |job| job.add_fitting(request_number, hosts)),
            Some(_) => self.change(id, |job| job.remove_fitting(request_number, hosts)),
        }
    }

    /// Applies `change` to a job, and updates its position and usage in its queue.
    fn change(&mut self, id: JobId, change: impl FnOnce(&mut Job)) {
        let job = self.jobs.entry(id).or_default();
        let job_queue = match self.job_queues.get_mut(&job.class.queue) {
            Some(job_queue) => job_queue,
            None => {
                let limits = self.limits.of(&job.class.queue);
                self.job_queues.entry(job.class.queue.clone()).or_insert_with(|| JobQueue::new(limits))
            }
        };
        job_queue.remove(job.turn(id), job.has_started, job.held);
        change(job);
        job_queue.add(job.turn(id), job.has_started, job.held);
    }

    /// Counts a slot that the job got without a request: a spare one, or one from a previous leader.
    pub(super) fn adopted(&mut self, job: JobId) {
        self.change(job, |job| {
            job.held += 1;
            job.has_started = true;
        });
    }

    pub(super) fn remove(&mut self, job: JobId, region: RegionId) {
        let request_number = self.jobs.get(&job).and_then(|job| job.tickets.get(&region));
        if let Some(request_number) = request_number.copied() {
            self.take(request_number);
        }
    }

    /// Removes a job and its requests. Its slots must already be released.
    pub(super) fn forget(&mut self, id: JobId) {
        let tickets: Vec<_> =
            self.jobs.get(&id).into_iter().flat_map(|job| job.tickets.values().copied()).collect();
        tickets.into_iter().for_each(|request_number| drop(self.take(request_number)));
        let Some(job) = self.jobs.remove(&id) else { return };
        if let Some(job_queue) = self.job_queues.get_mut(&job.class.queue) {
            job_queue.remove(None, job.has_started, job.held);
            if job_queue.is_empty() {
                self.job_queues.remove(&job.class.queue);
            }
        }
    }

    pub(super) fn take(&mut self, request_number: RequestNumber) -> Request {
        let request = self.requests.remove(&request_number).expect("the caller has the ticket of a request");
        if let Some((expires, _)) = request.expires {
            self.expiring.remove(&(expires, request_number));
        }
        self.change(request.job, |job| {
            job.tickets.remove(&request.region);
            job.remove_fitting(request_number, request.hosts());
        });
        request
    }

    /// Returns the oldest fitting request of the next job in line, leaving out the `skipped` jobs.
    pub(super) fn next(&self, pool: &SlotPool, skipped: &BTreeSet<JobId>) -> Option<&Request> {
        let width = |request_number| self.width(&self.requests[&request_number], pool);
        let turn = self.job_queues.values().filter_map(|job_queue| job_queue.next(skipped, width)).min()?;
        Some(&self.requests[&turn.request_number])
    }

    /// Iterates over the job's fitting requests, oldest first.
    pub(super) fn fitting(&self, job: JobId) -> impl Iterator<Item = (RequestNumber, &Request)> {
        let tickets = self.jobs.get(&job).into_iter().flat_map(|job| &job.fitting);
        tickets.map(|request_number| (*request_number, &self.requests[request_number]))
    }

    /// Returns a fitting single-slot request of the job that prefers one of `hosts`.
    pub(super) fn first_on(
        &self,
        job: JobId,
        mut hosts: impl Iterator<Item = HostKey>,
    ) -> Option<RequestNumber> {
        let job = self.jobs.get(&job).filter(|job| !job.by_host.is_empty())?;
        hosts.find_map(|host| job.by_host.get(&host)?.first().copied())
    }

    /// Takes a request with as many preferences as it gets slots, and counts those as held.
    pub(super) fn grant(&mut self, request_number: RequestNumber, pool: &SlotPool) -> Request {
        let mut request = self.take(request_number);
        let width = self.width(&request, pool);
        request.preferences.truncate(width);
        self.change(request.job, |job| {
            job.held += width as u32;
            job.has_started = true;
        });
        request
    }

    /// Yields the requests that only lack workers, with their widths, most urgent first. `reach` returns
    /// how many slots of a size the cluster could have.
    pub(super) fn admitted(&self, reach: impl Fn(u64) -> u32) -> impl Iterator<Item = (&Request, usize)> {
        let mut line: Vec<_> =
            self.requests.values().map(|request| (request, &self.jobs[&request.job])).collect();
        line.sort_by_key(|(_, job)| (Reverse(job.class.priority), job.held));
        let mut headrooms = BTreeMap::new();
        line.into_iter().filter_map(move |(request, job)| {
            let available = self.slot_limit(request.job, reach(request.needs.slot_memory_bytes));
            let (queue, width) = (&job.class.queue, request.width(available));
            let headroom = headrooms.entry(queue).or_insert_with(|| match self.job_queues.get(queue) {
                Some(job_queue) => job_queue.headroom(),
                None => JobQueue::new(self.limits.of(queue)).headroom(),
            });
            let is_admitted =
                width <= available as usize && headroom.admit(request.job, job.has_started, width);
            is_admitted.then_some((request, width))
        })
    }

    /// Records that the job released one slot.
    pub(super) fn released(&mut self, job: JobId) {
        self.change(job, |job| job.held -= 1);
    }

    /// Returns a request whose timer has expired. The caller must take or shrink it.
    pub(super) fn expired(&self, now: Timestamp) -> Option<(RequestNumber, Expiry)> {
        let (_, request_number) = self.expiring.first().filter(|(at, _)| *at <= now)?;
        self.requests[request_number].expires.map(|(_, expiry)| (*request_number, expiry))
    }

    /// Starts the timer of a request that is next in line and could shrink to the free slots. The occupied
    /// ones may belong to streaming jobs, which never release them.
    pub(super) fn limit_wait(&mut self, job: JobId, region: RegionId, wait: Duration, now: Timestamp) {
        let request_number = self.jobs[&job].tickets[&region];
        let request = self.requests.get_mut(&request_number).expect("a job has the tickets of its requests");
        if !request.takes_free_slots && request.expires.is_none() {
            let at = now.after(request.growth_wait().min(wait));
            request.expires = Some((at, Expiry::Shrink));
            self.expiring.insert((at, request_number));
        }
    }

    /// Lets a request accept any number of slots.
    pub(super) fn shrink(
        &mut self,
        request_number: RequestNumber,
        pool: &SlotPool,
        now: Timestamp,
    ) -> &Request {
        let request = self.requests.get_mut(&request_number).expect("the caller has the ticket of a request");
        request.width_min = 1;
        request.takes_free_slots = Self::free(request, pool) > 0;
        self.classify(request_number, pool, now);
        &self.requests[&request_number]
    }

    /// Shrinks the selected requests that do not fit. Returns the jobs of those for which that is no help.
    pub(super) fn stop_waiting(
        &mut self,
        select: impl Fn(&Request) -> bool,
        pool: &SlotPool,
        now: Timestamp,
    ) -> BTreeSet<JobId> {
        let mut failing = BTreeSet::new();
        for (_, request_number) in self.expiring.clone() {
            let request = &self.requests[&request_number];
            match request.expires.filter(|_| select(request)) {
                Some((_, Expiry::Shrink)) => _ = self.shrink(request_number, pool, now),
                Some((_, Expiry::Fail)) => _ = failing.insert(request.job),
                None => {}
            }
        }
        failing
    }

    pub(super) fn next_expiry(&self) -> Option<Timestamp> {
        self.expiring.first().map(|(expires, _)| *expires)
    }

    /// Rechecks which requests fit, after the cluster grew or shrank.
    pub(super) fn slots_changed(&mut self, pool: &SlotPool, now: Timestamp) {
        let changed = self.requests.iter().filter(|(_, request)| {
            let expiry = request.expiry(self.available(request, pool));
            expiry.map(|(_, expiry)| expiry) != request.expires.map(|(_, expiry)| expiry)
        });
        let changed: Vec<_> = changed.map(|(request_number, _)| *request_number).collect();
        changed.into_iter().for_each(|request_number| self.classify(request_number, pool, now));
    }

    /// Returns the width of the job's oldest request.
    pub(super) fn first_width(&self, job: JobId, pool: &SlotPool) -> Option<usize> {
        let request_number = self.jobs.get(&job)?.tickets.values().min()?;
        Some(self.width(&self.requests[request_number], pool).max(1))
    }

    /// Returns the queue limit that prevents the job from getting `width` more slots, if any.
    pub(super) fn blocking_limit(&self, job: JobId, width: u32) -> Option<QueueFull> {
        let job = self.jobs.get(&job)?;
        let limits = self.limits.of(&job.class.queue);
        let (held, running) = self.job_queues.get(&job.class.queue).map_or((0, 0), JobQueue::in_use);
        let queue = job.class.queue.clone();
        match limits {
            Limits { jobs: Some(max), .. } if !job.has_started && running >= max => {
                Some(QueueFull::Jobs { queue, max })
            }
            Limits { slots: Some(max), .. } if held + width > max => {
                Some(QueueFull::Slots { queue, held, max })
            }
            _ => None,
        }
    }
}
