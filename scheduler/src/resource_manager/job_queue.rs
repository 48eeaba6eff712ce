//! One job queue (`scheduler.queue`): its limits, its current usage, and the order in which its jobs get
//! slots.

use std::collections::BTreeSet;

use thalweg_graph::{JobId, job_queues::Limits};

/// The sequence number of a slot request, in order of arrival.
pub(super) type RequestNumber = u64;

/// The sort key of a job that waits for slots. The smallest goes first: the highest priority, then the fewest
/// slots held, then the oldest request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QueuePosition {
    /// The negated priority, so that higher priorities sort first.
    pub(super) negated_priority: i64,
    /// Number of slots that the job holds.
    pub(super) held: u32,
    /// The job's oldest request that the cluster is large enough for.
    pub(super) request_number: RequestNumber,
    pub(super) job: JobId,
}

/// The usage and the waiting jobs of one queue.
#[derive(Debug)]
pub(super) struct JobQueue {
    limits: Limits,
    /// Number of slots that the queue's jobs hold.
    held: u32,
    /// Number of jobs that were granted a slot and have not ended.
    running: u32,
    /// Waiting jobs that have already started.
    started: BTreeSet<QueuePosition>,
    /// Waiting jobs that have not started. Only these are held back by the job limit.
    not_started: BTreeSet<QueuePosition>,
}

impl JobQueue {
    pub(super) fn new(limits: Limits) -> Self {
        Self { limits, held: 0, running: 0, started: BTreeSet::new(), not_started: BTreeSet::new() }
    }

    /// Returns whether no job is waiting or running in this queue.
    pub(super) fn is_empty(&self) -> bool {
        self.held == 0 && self.running == 0 && self.started.is_empty() && self.not_started.is_empty()
    }

    /// Returns the number of held slots and the number of started jobs.
    pub(super) fn in_use(&self) -> (u32, u32) {
        (self.held, self.running)
    }

    /// Returns what the limits leave for further requests.
    pub(super) fn headroom(&self) -> Headroom {
        let left = |max: Option<u32>, used| max.unwrap_or(u32::MAX).saturating_sub(used) as usize;
        let (slots, jobs) = (left(self.limits.slots, self.held), left(self.limits.jobs, self.running));
        Headroom { slots, jobs, starting: BTreeSet::new() }
    }

    /// Adds a job's usage, and its turn if it is waiting.
    pub(super) fn add(&mut self, turn: Option<QueuePosition>, has_started: bool, held: u32) {
        self.held += held;
        self.running += u32::from(has_started);
        let turns = if has_started { &mut self.started } else { &mut self.not_started };
        turns.extend(turn);
    }

    /// Undoes an `add` with the same arguments.
    pub(super) fn remove(&mut self, turn: Option<QueuePosition>, has_started: bool, held: u32) {
        self.held -= held;
        self.running -= u32::from(has_started);
        let turns = if has_started { &mut self.started } else { &mut self.not_started };
        if let Some(turn) = turn {
            turns.remove(&turn);
        }
    }

    /// Returns the next job, if its request is within the queue's limits. `width` returns a request's number
    /// of slots. No other job in the queue may overtake it, so that small requests cannot starve a large one.
    pub(super) fn next(
        &self,
        skipped: &BTreeSet<JobId>,
        width: impl Fn(RequestNumber) -> usize,
    ) -> Option<QueuePosition> {
        let may_start = self.limits.jobs.is_none_or(|max| self.running < max);
        let is_left = |turn: &&QueuePosition| !skipped.contains(&turn.job);
        let new = self.not_started.iter().find(is_left).filter(|_| may_start);
        let turn = self.started.iter().find(is_left).into_iter().chain(new).min()?;
        let is_room = self
            .limits
            .slots
            .is_none_or(|max| self.held as usize + width(turn.request_number) <= max as usize);
        is_room.then_some(*turn)
    }
}

/// The slots and jobs that a queue could add if the cluster were large enough.
pub(super) struct Headroom {
    slots: usize,
    jobs: usize,
    starting: BTreeSet<JobId>,
}

impl Headroom {
    /// Counts the next request in line, and returns whether the limits allow it.
    pub(super) fn admit(&mut self, job: JobId, has_started: bool, width: usize) -> bool {
        if !has_started && !self.starting.contains(&job) {
            if self.starting.len() == self.jobs {
                return false;
            }
            self.starting.insert(job);
        }
        // A request that is too wide uses up the rest, because no other may overtake it.
        let is_room = width <= self.slots;
        self.slots = self.slots.saturating_sub(width);
        is_room
    }
}
