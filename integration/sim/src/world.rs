//! The state that all processes of a run share: the trace, the invariants, and simple models of the parts
//! that are not simulated in detail (checkpoint storage, blocking partitions and barriers in flight).

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    sync::Arc,
};

use parking_lot::Mutex;
use rand::{RngExt as _, rngs::StdRng};
use thalweg_graph::{
    Attempt, CheckpointId, JobId, WorkerId,
    checkpoint::{Barrier, Manifest},
    exchange::ResultPartitionId,
};
use tokio_util::sync::CancellationToken;

use crate::{
    event::Event,
    invariants::{self, Invariant},
    randomness,
    rows::Rows,
};

/// A violated invariant and the explanation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub invariant: &'static str,
    pub why: String,
}

/// A handle to the shared state of one run.
#[derive(Clone)]
pub struct World {
    seed: u64,
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    trace: String,
    now_ms: u128,
    invariants: Vec<Box<dyn Invariant>>,
    violation: Option<Violation>,
    healed: bool,
    /// Hosts whose process exited on its own and is waiting to be restarted.
    stopped: BTreeSet<String>,
    incarnations: BTreeMap<String, u32>,
    /// The running workers, by host, each with the token that stands for SIGTERM.
    workers: BTreeMap<String, (WorkerId, CancellationToken)>,
    manifests: BTreeMap<String, Manifest>,
    /// Checkpoints whose completion was announced to a worker.
    complete: BTreeSet<(JobId, CheckpointId)>,
    corrupt: BTreeSet<(JobId, CheckpointId)>,
    rolled_back: Vec<Rows>,
    partitions: BTreeSet<(WorkerId, ResultPartitionId)>,
    outputs: BTreeMap<Attempt, Output>,
}

/// A streaming task's output as its consumers see it. Only barriers and the end are modelled, not rows.
#[derive(Debug, Clone)]
pub struct Output {
    pub worker: WorkerId,
    /// The newest barrier that the task has forwarded.
    pub barrier: Option<Barrier>,
    pub ended: bool,
    pub failed: bool,
}

impl World {
    /// Creates the initial state for `seed`.
    pub fn new(seed: u64) -> Self {
        let inner = Inner {
            trace: String::new(),
            now_ms: 0,
            invariants: invariants::all(),
            violation: None,
            healed: false,
            stopped: BTreeSet::new(),
            incarnations: BTreeMap::new(),
            workers: BTreeMap::new(),
            manifests: BTreeMap::new(),
            complete: BTreeSet::new(),
            corrupt: BTreeSet::new(),
            rolled_back: Vec::new(),
            partitions: BTreeSet::new(),
            outputs: BTreeMap::new(),
        };
        Self { seed, inner: Arc::new(Mutex::new(inner)) }
    }

    /// Returns an independent random generator for a named component.
    pub fn generator(&self, name: &str) -> StdRng {
        randomness::generator(self.seed, name)
    }

    /// Appends an event to the trace and checks it against every invariant.
    pub fn record(&self, event: Event) {
        let now_ms = turmoil::sim_elapsed().map(|elapsed| elapsed.as_millis());
        let inner = &mut *self.inner.lock();
        inner.now_ms = now_ms.unwrap_or(inner.now_ms);
        // Writing to a `String` cannot fail.
        let _ = writeln!(inner.trace, "{:>7} {event}", inner.now_ms);
        match &event {
            Event::Healed => inner.healed = true,
            Event::Stopped { host, .. } => drop(inner.stopped.insert(host.clone())),
            Event::Completed { job, checkpoint, .. } => drop(inner.complete.insert((*job, *checkpoint))),
            Event::WorkerGone { worker } => {
                inner.partitions.retain(|(owner, _)| owner != worker);
                let lost = inner.outputs.values_mut().filter(|output| output.worker == *worker);
                lost.for_each(|output| output.failed |= !output.ended);
            }
            _ => {}
        }
        for invariant in &mut inner.invariants {
            if let Err(why) = invariant.observe(&event) {
                inner.violation.get_or_insert(Violation { invariant: invariant.name(), why });
            }
        }
    }

    /// Sets the timestamp for events that are recorded between steps, outside any host.
    pub fn set_now(&self, now_ms: u128) {
        self.inner.lock().now_ms = now_ms;
    }

    /// Returns the first violation, if any.
    pub fn violation(&self) -> Option<Violation> {
        self.inner.lock().violation.clone()
    }

    /// Reports a violation that was detected outside the event-based invariants.
    pub fn report_violation(&self, invariant: &'static str, why: String) {
        self.inner.lock().violation.get_or_insert(Violation { invariant, why });
    }

    /// Runs the final check of every invariant.
    pub fn end(&self) {
        let inner = &mut *self.inner.lock();
        for invariant in &mut inner.invariants {
            if let Err(why) = invariant.end() {
                inner.violation.get_or_insert(Violation { invariant: invariant.name(), why });
            }
        }
    }

    /// Returns all events so far, one per line.
    pub fn trace(&self) -> String {
        self.inner.lock().trace.clone()
    }

    /// Returns whether fault injection has stopped.
    pub fn is_healed(&self) -> bool {
        self.inner.lock().healed
    }

    /// Returns the hosts whose process has exited on its own since the last call.
    pub fn take_stopped(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.inner.lock().stopped)
    }

    /// Counts a process start on `host` and returns the new count.
    pub fn next_incarnation(&self, host: &str) -> u32 {
        let mut inner = self.inner.lock();
        let count = inner.incarnations.entry(host.to_owned()).or_insert(0);
        *count += 1;
        *count
    }

    /// Notes the worker that now runs on `host`. Returns a token that is cancelled when it gets SIGTERM.
    pub fn worker_started(&self, host: &str, worker: WorkerId) -> CancellationToken {
        let sigterm = CancellationToken::new();
        self.inner.lock().workers.insert(host.to_owned(), (worker, sigterm.clone()));
        sigterm
    }

    /// Sends SIGTERM to the worker on `host`. Returns whether there is one.
    pub fn terminate(&self, host: &str) -> bool {
        self.inner.lock().workers.get(host).inspect(|(_, sigterm)| sigterm.cancel()).is_some()
    }

    /// Records that the worker on `host` is gone, if there is one.
    pub fn worker_ended(&self, host: &str) {
        let Some((worker, _)) = self.inner.lock().workers.remove(host) else { return };
        self.record(Event::WorkerGone { worker });
    }

    /// Gives access to the stored manifests, by URL.
    pub fn manifests<T>(&self, with: impl FnOnce(&mut BTreeMap<String, Manifest>) -> T) -> T {
        with(&mut self.inner.lock().manifests)
    }

    /// Gives access to the rows that were committed and then rolled back.
    pub fn rolled_back<T>(&self, with: impl FnOnce(&mut Vec<Rows>) -> T) -> T {
        with(&mut self.inner.lock().rolled_back)
    }

    /// Corrupts the newest checkpoint of a random job and returns it. Only jobs that can fall back to an
    /// intact previous checkpoint are eligible.
    pub fn corrupt_checkpoint(&self, random: &mut StdRng) -> Option<(JobId, CheckpointId)> {
        let inner = &mut *self.inner.lock();
        let checkpoints = inner.manifests.values().filter(|manifest| !manifest.savepoint);
        let stored: BTreeSet<_> = checkpoints.map(|manifest| (manifest.job, manifest.checkpoint)).collect();
        let jobs: BTreeSet<JobId> = stored.iter().map(|(job, _)| *job).collect();
        let newest = jobs.into_iter().filter_map(|job| {
            let complete = inner.complete.range((job, CheckpointId(0))..=(job, CheckpointId(u64::MAX)));
            let [newest, before] = complete.rev().take(2).copied().collect::<Vec<_>>().try_into().ok()?;
            let is_whole = |one| stored.contains(one) && !inner.corrupt.contains(one);
            (is_whole(&newest) && is_whole(&before)).then_some(newest)
        });
        let newest: Vec<_> = newest.collect();
        let corrupt = *newest.get(random.random_range(0..newest.len().max(1)))?;
        inner.corrupt.insert(corrupt);
        Some(corrupt)
    }

    /// Returns whether the checkpoint's state has been corrupted.
    pub fn is_corrupt(&self, manifest: &Manifest) -> bool {
        self.inner.lock().corrupt.contains(&(manifest.job, manifest.checkpoint))
    }

    /// Gives access to the finished blocking partitions of all workers.
    pub fn partitions<T>(&self, with: impl FnOnce(&mut BTreeSet<(WorkerId, ResultPartitionId)>) -> T) -> T {
        with(&mut self.inner.lock().partitions)
    }

    /// Gives access to the outputs of all streaming tasks.
    pub fn outputs<T>(&self, with: impl FnOnce(&mut BTreeMap<Attempt, Output>) -> T) -> T {
        with(&mut self.inner.lock().outputs)
    }
}
