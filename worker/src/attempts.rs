//! A worker's bookkeeping of task attempts: the running tasks and the final states of the others. It also
//! fences off stale commands, by the term (election number) of the leading JobManager and by a per-job epoch.
//!
//! It does no I/O and is generic over the task, so the simulation (`integration/sim`) applies the same rules
//! to its own tasks.
//!
//! An attempt is remembered until the leader sends `ForgetJob`. This makes a repeated `Deploy` harmless, and
//! lets the worker resend a final state when it registers again after a broken connection.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
};

use thalweg_graph::{
    Attempt, CheckpointId, Failure, FailureKind, JobEpoch, JobId, TaskDescriptor, TaskState, Term,
};
use thalweg_rpc::{RunningTask, TaskUpdate, ToLeader};

/// A running task, as the bookkeeping sees it.
pub trait Task {
    /// Returns the descriptor with which the task was deployed.
    fn descriptor(&self) -> &TaskDescriptor;

    /// Returns the newest checkpoint whose barrier has reached the task.
    fn newest_barrier(&self) -> Option<CheckpointId>;

    /// Requests cancellation without waiting for it.
    fn cancel(&self);
}

/// The attempts on one worker, grouped by job.
pub struct Attempts<T> {
    /// The highest term seen.
    term: Option<Term>,
    jobs: BTreeMap<JobId, Job<T>>,
}

struct Job<T> {
    epoch: JobEpoch,
    attempts: BTreeMap<Attempt, AttemptState<T>>,
}

enum AttemptState<T> {
    Running { task: Arc<T>, state: TaskState },
    Ended { update: TaskUpdate, sent_rows: bool },
}

impl<T> Default for Attempts<T> {
    fn default() -> Self {
        Self { term: None, jobs: BTreeMap::new() }
    }
}

impl<T: Task> Attempts<T> {
    /// Records the term of a command. Returns `false` if a higher term has been seen, in which case the
    /// command must be ignored.
    pub fn admits(&mut self, term: Term) -> bool {
        if self.term.is_some_and(|seen| term < seen) {
            tracing::warn!(term = term.0, "ignored a command from a leader with a stale term");
            return false;
        }
        self.term = Some(term);
        true
    }

    /// Registers a new attempt, built by `make`. Returns `None` if the attempt is already known or its job
    /// epoch is stale.
    pub fn take(
        &mut self,
        descriptor: Arc<TaskDescriptor>,
        make: impl FnOnce(Arc<TaskDescriptor>) -> T,
    ) -> Option<Arc<T>> {
        let (attempt, epoch) = (descriptor.attempt, descriptor.epoch);
        let new = || Job { epoch, attempts: BTreeMap::new() };
        let job = self.jobs.entry(attempt.job).or_insert_with(new);
        if epoch < job.epoch {
            tracing::warn!(%attempt, "ignored a task with a stale job epoch");
            return None;
        }
        job.epoch = epoch;
        let Entry::Vacant(vacant) = job.attempts.entry(attempt) else { return None };
        let task = Arc::new(make(descriptor));
        vacant.insert(AttemptState::Running { task: Arc::clone(&task), state: TaskState::Initializing });
        Some(task)
    }

    /// Marks an attempt as running, once its operators are built.
    pub fn begun(&mut self, attempt: Attempt) {
        if let Some(AttemptState::Running { state, .. }) =
            self.jobs.get_mut(&attempt.job).and_then(|job| job.attempts.get_mut(&attempt))
        {
            *state = TaskState::Running;
        }
    }

    /// Records an attempt's final state. Returns `false` if its job has been forgotten, so that there is
    /// nothing to report.
    pub fn ended(&mut self, task: &TaskDescriptor, update: &TaskUpdate) -> bool {
        let Some(job) = self.jobs.get_mut(&task.attempt.job) else { return false };
        let ended = AttemptState::Ended { update: update.clone(), sent_rows: task.output.is_result() };
        job.attempts.insert(task.attempt, ended);
        true
    }

    /// Cancels a running attempt, which then reports its own end. For an unknown attempt, returns the
    /// `Canceled` reply to send.
    pub fn cancel(&self, attempt: Attempt) -> Option<ToLeader> {
        match self.record(attempt) {
            None => Some(ToLeader::Task { attempt, update: TaskUpdate::Canceled }),
            Some(AttemptState::Ended { .. }) => None,
            Some(AttemptState::Running { task, .. }) => {
                task.cancel();
                None
            }
        }
    }

    /// Cancels the job's running tasks and drops all its records.
    pub fn forget(&mut self, job: JobId) {
        let forgotten = self.jobs.remove(&job);
        forgotten
            .iter()
            .flat_map(|job| job.attempts.values())
            .filter_map(AttemptState::task)
            .for_each(|t| t.cancel());
    }

    /// Returns the jobs that have not been forgotten.
    pub fn jobs(&self) -> Vec<JobId> {
        self.jobs.keys().copied().collect()
    }

    /// Returns the tasks of those `attempts` that are still running.
    pub fn running(&self, attempts: &[Attempt]) -> Vec<Arc<T>> {
        let record = attempts.iter().filter_map(|attempt| self.record(*attempt)?.task());
        record.cloned().collect()
    }

    /// Returns the running tasks of all jobs.
    pub fn all_running(&self) -> Vec<Arc<T>> {
        let record = self.jobs.values().flat_map(|job| job.attempts.values());
        record.filter_map(AttemptState::task).cloned().collect()
    }

    /// Describes the running tasks for a registration.
    pub fn running_tasks(&self) -> Vec<RunningTask> {
        let record = self.jobs.values().flat_map(|job| &job.attempts);
        let running = record.filter_map(|(attempt, record)| {
            let AttemptState::Running { task, state } = record else { return None };
            let TaskDescriptor { epoch, slot, input_version, .. } = *task.descriptor();
            let (attempt, state, barrier) = (*attempt, *state, task.newest_barrier());
            Some(RunningTask { attempt, epoch, state, slot, barrier, input_version })
        });
        running.collect()
    }

    /// Returns the final states of all ended attempts, for a registration.
    pub fn ended_tasks(&self) -> Vec<(Attempt, TaskUpdate)> {
        let attempts = self.jobs.values().flat_map(|job| &job.attempts);
        attempts.filter_map(|(attempt, record)| Some((*attempt, record.final_update()?))).collect()
    }

    /// Returns updates for the tasks that a registration listed as running and that have ended since.
    pub fn ended_since(&self, registered: &[RunningTask]) -> Vec<ToLeader> {
        let ended = registered.iter().filter_map(|task| {
            Some(ToLeader::Task { attempt: task.attempt, update: self.record(task.attempt)?.final_update()? })
        });
        ended.collect()
    }

    fn record(&self, attempt: Attempt) -> Option<&AttemptState<T>> {
        self.jobs.get(&attempt.job)?.attempts.get(&attempt)
    }
}

impl<T> AttemptState<T> {
    fn task(&self) -> Option<&Arc<T>> {
        match self {
            AttemptState::Running { task, .. } => Some(task),
            AttemptState::Ended { .. } => None,
        }
    }

    /// Returns the final state to report on a new session, or `None` while the task runs.
    fn final_update(&self) -> Option<TaskUpdate> {
        match self {
            AttemptState::Running { .. } => None,
            AttemptState::Ended { update, sent_rows } => {
                Some(if *sent_rows { fail_unconfirmed_result(update) } else { update.clone() })
            }
        }
    }
}

/// Turns `Finished` into `Failed` for a task that sent result rows over a session that then broke, because
/// some of the rows may have been lost.
fn fail_unconfirmed_result(update: &TaskUpdate) -> TaskUpdate {
    let TaskUpdate::Finished { metrics, .. } = update else { return update.clone() };
    let message = "the connection to the JobManager broke before it was known whether all rows had arrived";
    TaskUpdate::Failed { failure: Failure::new(FailureKind::Io, message), metrics: *metrics }
}
