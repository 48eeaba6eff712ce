//! Explains why a job is waiting for slots, for status lines and timeout errors.

use std::{cmp::Reverse, fmt, sync::Arc};

use thalweg_graph::JobId;

use super::{ResourceManager, request::Request};

const NAMED_JOBS_MAX: usize = 3;

/// A slot request compared with what is available. Displays as, for example,
/// `needs 4 slots, 2 are free on 1 worker`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shortfall {
    /// Slots that must be free at the same time.
    pub needed: u32,
    pub free: u32,
    pub total: u32,
    pub workers: u32,
    /// Set if a limit of the job's queue blocks the request.
    pub queue: Option<QueueFull>,
}

/// The queue limit that blocks a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QueueFull {
    /// The queue's jobs hold `held` slots, and the request would exceed `max`.
    Slots { queue: Arc<str>, held: u32, max: u32 },
    /// The queue already runs `max` jobs.
    Jobs { queue: Arc<str>, max: u32 },
    /// The guarantees of other queues leave a stream only `left` slots.
    Guaranteed { left: u32 },
    /// The slots are reserved for a stream that has waited longer.
    Reserved { job: JobId },
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Shortfall { needed, free, total, workers, queue } = self;
        let slots = if *needed == 1 { "slot" } else { "slots" };
        match queue {
            Some(QueueFull::Slots { queue, held, max }) => {
                return write!(f, "needs {needed} {slots}, queue `{queue}` holds {held} of its {max}");
            }
            Some(QueueFull::Jobs { queue, max }) => {
                let jobs = if *max == 1 { "job runs" } else { "jobs run" };
                return write!(f, "waits for its turn: in queue `{queue}` {max} {jobs} at a time");
            }
            Some(QueueFull::Guaranteed { left }) => {
                return write!(
                    f,
                    "needs {needed} {slots}, the shares of other queues leave {left} to a stream"
                );
            }
            Some(QueueFull::Reserved { job }) => {
                return write!(f, "needs {needed} {slots}, reserved for the older stream `{job}`");
            }
            None => {}
        }
        let are = if *free == 1 { "is" } else { "are" };
        let on = if *workers == 1 { "worker" } else { "workers" };
        write!(f, "needs {needed} {slots}, {free} {are} free on {workers} {on}")?;
        match total >= needed {
            true => write!(f, " ({total} in all, the rest in use)"),
            false => Ok(()),
        }
    }
}

impl ResourceManager {
    /// Explains why the job is waiting for slots. Returns `None` if it has no pending request.
    pub fn shortfall(&self, job: JobId) -> Option<Shortfall> {
        Some(self.shortfall_of_request(self.pending.oldest_request(job)?))
    }

    pub(super) fn shortfall_of_request(&self, request: &Request) -> Shortfall {
        let job = request.job;
        let is_stream = self.pending.job(job).is_stream();
        let needs_one =
            !is_stream && self.expected_growth(request) == 0 && self.slots_of(job).next().is_none();
        let needed = if needs_one { 1 } else { self.wanted_slots(request) };
        let mut shortfall = self.shortfall_of(job, needed as usize);
        let left = if is_stream { self.unguaranteed_slots(request) } else { u32::MAX };
        if needed > left {
            shortfall.queue.get_or_insert(QueueFull::Guaranteed { left });
        }
        if let Some(waiting) = self.blocking_reservation(request, needed) {
            shortfall.queue.get_or_insert(QueueFull::Reserved { job: self.pending.request(waiting).job });
        }
        shortfall
    }

    pub(super) fn shortfall_of(&self, job: JobId, width: usize) -> Shortfall {
        let size = self.pending.needs(job).slot_memory_bytes;
        let free = self.pool.free(&(size..=u64::MAX));
        let total = self.pool.total(size);
        let queue = self.pending.blocking_limit(job, width as u32);
        Shortfall { needed: width as u32, free, total, workers: self.pool.workers.len() as u32, queue }
    }

    /// Describes what a job lacks, and the jobs that it waits for.
    pub fn explain_wait(&self, job: JobId, shortfall: &Shortfall) -> String {
        let text = self.explain(job, shortfall);
        match self.blocking_jobs(job, shortfall) {
            Some(jobs) => format!("{text}; behind {jobs}"),
            None => text,
        }
    }

    /// Describes a job's shortfall, with the slot size that it needs and the reason why no workers come.
    pub fn explain(&self, job: JobId, shortfall: &Shortfall) -> String {
        let mut text = shortfall.to_string();
        if shortfall.queue.is_some() {
            return text;
        }
        let size = self.pending.needs(job).slot_memory_bytes;
        if size > 0 {
            text += &format!(
                ", counting slots of at least {} MiB (`scheduler.slot-memory`)",
                size.div_ceil(1 << 20)
            );
        }
        let Some(elastic) = &self.elastic else { return text };
        if elastic.is_delayed(job) && shortfall.free >= shortfall.needed {
            "waits for a slot on a host that stores its input".to_owned()
        } else if shortfall.needed > elastic.slots_max(size) || !elastic.can_grow(&self.pool) {
            format!("{text}; the cluster's slot maximum is {}", elastic.policy.slots_max)
        } else {
            format!("{text}; {}", self.wait_reason().unwrap_or("more workers are requested"))
        }
    }

    /// Names the other jobs that hold what the job lacks, those with the most slots first.
    fn blocking_jobs(&self, job: JobId, shortfall: &Shortfall) -> Option<String> {
        let lacks_slots = shortfall.free < shortfall.needed && shortfall.needed <= shortfall.total;
        let own = self.pending.job(job);
        let mut largest = Vec::new();
        let mut count = 0;
        for (name, queue) in &self.pending.job_queues {
            let blocking = queue.accounts.iter().filter(|(account, _)| match shortfall.queue {
                Some(QueueFull::Jobs { .. } | QueueFull::Slots { .. }) => *name == own.class.queue,
                Some(QueueFull::Guaranteed { .. } | QueueFull::Reserved { .. }) => account.is_for_streams(),
                None => lacks_slots,
            });
            for (_, usage) in blocking {
                count += usage.holders.len() - usize::from(usage.holders.contains(&(own.held, job)));
                largest.extend(
                    usage.holders.iter().rev().filter(|(_, id)| *id != job).take(NAMED_JOBS_MAX).copied(),
                );
            }
        }
        largest.sort_by_key(|(held, _)| Reverse(*held));
        let named: Vec<_> = largest.iter().take(NAMED_JOBS_MAX).map(|(_, id)| format!("`{id}`")).collect();
        let named = named.join(", ");
        match count {
            0 => None,
            1 => Some(format!("job {named}")),
            2..=NAMED_JOBS_MAX => Some(format!("jobs {named}")),
            _ => Some(format!("jobs {named} and {} more", count - NAMED_JOBS_MAX)),
        }
    }
}
