//! The pending slot requests of all jobs, and the choice of which to grant next. A request's *ticket* is its
//! sequence number, and its *width* is its number of slots. It has one *wish* (a list of preferred hosts) per
//! slot.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use thalweg_graph::{
    JobId,
    job_queues::{JobQueues, Limits},
};

use super::{
    JobClass, RegionId, SlotWish,
    job_queue::{JobQueue, Ticket, Turn},
    shortfall::QueueFull,
};
use crate::clock::Timestamp;

/// A pending request for the slots of one region.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) job: JobId,
    pub(super) region: RegionId,
    pub(super) wishes: Vec<SlotWish>,
    /// Whether to accept fewer slots if the cluster or the queue is too small.
    may_shrink: bool,
    timeout: Duration,
    /// Set only while the request is too wide for the cluster or its queue.
    expires: Option<Timestamp>,
}

impl Request {
    pub(super) fn new(
        job: JobId,
        region: RegionId,
        wishes: Vec<SlotWish>,
        may_shrink: bool,
        timeout: Duration,
    ) -> Self {
        Self { job, region, wishes, may_shrink, timeout, expires: None }
    }

    /// Returns whether the request could be granted if all `slots_total` slots were free.
    fn fits(&self, slots_total: u32) -> bool {
        slots_total > 0 && (self.may_shrink || self.wishes.len() <= slots_total as usize)
    }

    /// Returns how many slots the request gets if at most `slots_total` are available to its job.
    fn width(&self, slots_total: u32) -> usize {
        if self.may_shrink { self.wishes.len().min(slots_total as usize) } else { self.wishes.len() }
    }

    /// Returns the preferred hosts of a single-slot request. Wider requests are not reordered for locality.
    fn hosts(&self) -> &[String] {
        match self.wishes.as_slice() {
            [wish] => &wish.preferred_hosts,
            _ => &[],
        }
    }
}

/// One job's pending requests and its number of held slots.
#[derive(Debug, Default)]
struct Job {
    class: JobClass,
    held: u32,
    /// Whether the job was ever granted a slot.
    has_started: bool,
    tickets: BTreeMap<RegionId, Ticket>,
    /// Requests that the cluster and the queue are large enough for.
    fitting: BTreeSet<Ticket>,
    /// The single-slot requests in `fitting`, by preferred host.
    by_host: BTreeMap<String, BTreeSet<Ticket>>,
}

impl Job {
    /// Returns the job's sort key, if it has a request that fits.
    fn turn(&self, id: JobId) -> Option<Turn> {
        let ticket = *self.fitting.first()?;
        Some(Turn { negated_priority: -i64::from(self.class.priority), held: self.held, ticket, job: id })
    }
}

/// All pending requests, indexed by job, by job queue and by expiry.
#[derive(Debug)]
pub(super) struct PendingRequests {
    limits: Arc<JobQueues>,
    requests: BTreeMap<Ticket, Request>,
    jobs: BTreeMap<JobId, Job>,
    /// The job queues, by name.
    job_queues: BTreeMap<Arc<str>, JobQueue>,
    expiring: BTreeSet<(Timestamp, Ticket)>,
    tickets_made: Ticket,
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

    fn limits_of(&self, job: JobId) -> Limits {
        self.jobs.get(&job).map_or(Limits::default(), |job| self.limits.of(&job.class.queue))
    }

    /// Returns the most slots that the job could get: the cluster's size, capped by its queue's limit.
    fn slot_limit(&self, job: JobId, slots_total: u32) -> u32 {
        self.limits_of(job).slots.map_or(slots_total, |slots| slots.min(slots_total))
    }

    /// Adds a request, replacing any pending one for the same region.
    pub(super) fn push(&mut self, request: Request, slots_total: u32, now: Timestamp) {
        let (job, region) = (request.job, request.region);
        self.remove(job, region);
        self.tickets_made += 1;
        let ticket = self.tickets_made;
        self.requests.insert(ticket, request);
        self.jobs.entry(job).or_default().tickets.insert(region, ticket);
        self.classify(ticket, slots_total, now);
    }

    /// Makes a request eligible if it fits, and otherwise starts its timeout.
    fn classify(&mut self, ticket: Ticket, slots_total: u32, now: Timestamp) {
        let slot_limit = self.slot_limit(self.requests[&ticket].job, slots_total);
        let request = self.requests.get_mut(&ticket).expect("the caller has the ticket of a request");
        if !request.fits(slot_limit) {
            let expires = *request.expires.get_or_insert(now.after(request.timeout));
            self.expiring.insert((expires, ticket));
            return;
        }
        if let Some(expires) = request.expires.take() {
            self.expiring.remove(&(expires, ticket));
        }
        let (id, hosts) = (request.job, request.hosts().to_vec());
        self.change(id, |job| {
            job.fitting.insert(ticket);
            for host in hosts {
                job.by_host.entry(host).or_default().insert(ticket);
            }
        });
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

    /// Counts a slot that a previous leader granted to the job.
    pub(super) fn adopted(&mut self, job: JobId) {
        self.change(job, |job| {
            job.held += 1;
            job.has_started = true;
        });
    }

    pub(super) fn remove(&mut self, job: JobId, region: RegionId) {
        let ticket = self.jobs.get(&job).and_then(|job| job.tickets.get(&region));
        if let Some(ticket) = ticket.copied() {
            self.take(ticket);
        }
    }

    /// Removes a job and its requests. Its slots must already be released.
    pub(super) fn forget(&mut self, id: JobId) {
        let tickets: Vec<_> =
            self.jobs.get(&id).into_iter().flat_map(|job| job.tickets.values().copied()).collect();
        tickets.into_iter().for_each(|ticket| drop(self.take(ticket)));
        let Some(job) = self.jobs.remove(&id) else { return };
        if let Some(job_queue) = self.job_queues.get_mut(&job.class.queue) {
            job_queue.remove(None, job.has_started, job.held);
            if job_queue.is_empty() {
                self.job_queues.remove(&job.class.queue);
            }
        }
    }

    fn take(&mut self, ticket: Ticket) -> Request {
        let request = self.requests.remove(&ticket).expect("the caller has the ticket of a request");
        if let Some(expires) = request.expires {
            self.expiring.remove(&(expires, ticket));
        }
        self.change(request.job, |job| {
            job.tickets.remove(&request.region);
            job.fitting.remove(&ticket);
            for host in request.hosts() {
                if let Some(tickets) = job.by_host.get_mut(host) {
                    tickets.remove(&ticket);
                    if tickets.is_empty() {
                        job.by_host.remove(host);
                    }
                }
            }
        });
        request
    }

    /// Takes the next request, if enough slots are free. Among a job's single-slot requests, one whose
    /// preferred host has a free slot goes first.
    pub(super) fn pop<'a>(
        &mut self,
        slots_free: u32,
        slots_total: u32,
        mut free_hosts: impl Iterator<Item = &'a str>,
    ) -> Option<Request> {
        let width = |ticket| {
            let request: &Request = &self.requests[&ticket];
            request.width(self.slot_limit(request.job, slots_total))
        };
        let Turn { ticket: first, job: id, .. } =
            self.job_queues.values().filter_map(|job_queue| job_queue.next(width)).min()?;
        let width = width(first);
        if width > slots_free as usize {
            return None;
        }
        let by_host = &self.jobs[&id].by_host;
        let local = match width == 1 && !by_host.is_empty() {
            true => free_hosts.find_map(|host| by_host.get(host)?.first().copied()),
            false => None,
        };
        let mut request = self.take(local.unwrap_or(first));
        request.wishes.truncate(width);
        self.change(id, |job| {
            job.held += width as u32;
            job.has_started = true;
        });
        Some(request)
    }

    /// Records that the job released one slot.
    pub(super) fn released(&mut self, job: JobId) {
        self.change(job, |job| job.held -= 1);
    }

    /// Takes one request whose timeout has expired.
    pub(super) fn pop_expired(&mut self, now: Timestamp) -> Option<Request> {
        let (expires, ticket) = *self.expiring.first()?;
        (expires <= now).then(|| self.take(ticket))
    }

    pub(super) fn next_expiry(&self) -> Option<Timestamp> {
        self.expiring.first().map(|(expires, _)| *expires)
    }

    /// Rechecks which requests fit, after the cluster grew or shrank.
    pub(super) fn slots_changed(&mut self, slots_total: u32, now: Timestamp) {
        let tickets: Vec<_> = self.requests.keys().copied().collect();
        for ticket in tickets {
            let request = &self.requests[&ticket];
            let (id, too_wide) = (request.job, !request.fits(self.slot_limit(request.job, slots_total)));
            if too_wide && request.expires.is_none() {
                let hosts = request.hosts().to_vec();
                self.change(id, |job| {
                    job.fitting.remove(&ticket);
                    for host in hosts {
                        job.by_host.get_mut(&host).map(|tickets| tickets.remove(&ticket));
                    }
                });
            }
            self.classify(ticket, slots_total, now);
        }
    }

    /// Returns the width of the job's oldest request.
    pub(super) fn first_width(&self, job: JobId, slots_total: u32) -> Option<usize> {
        let ticket = self.jobs.get(&job)?.tickets.values().min()?;
        Some(self.requests[ticket].width(self.slot_limit(job, slots_total)).max(1))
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
