//! The tasks of this worker, by job. Executes the commands of the leader (the leading JobManager) and reports
//! task state changes back.
//!
//! A session is one connection to the leader, and starts with a registration that lists the worker's tasks. A
//! job's records stay until the leader tells the worker to forget it. The bookkeeping of attempts is in
//! [`attempts`](crate::attempts).

use std::{
    collections::{HashMap, hash_map::Entry},
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use datafusion::{
    execution::{TaskContext, runtime_env::RuntimeEnv},
    prelude::SessionContext,
};
use parking_lot::Mutex;
use thalweg_connector_core::ConnectorRegistry;
use thalweg_functions::JobFunctions;
use thalweg_graph::{
    Attempt, CheckpointId, Failure, JobId, Options, TaskDescriptor, TaskReport, Term, VertexOutput,
    checkpoint::Barrier, exchange::ResultPartitionId,
};
use thalweg_plan::{connect::Connectors as _, session_config};
use thalweg_rpc::{JobLog, RunningTask, TaskUpdate, ToLeader, cipher::Cipher};
use tokio::{runtime::Handle, sync::mpsc};
use tokio_util::task::TaskTracker;
use tracing::Instrument as _;

use crate::{
    attempts::{Attempts, Task},
    cpu_time,
    exchange::Exchange,
    leader::Leader,
    leader_tokens::LeaderTokens,
    leftovers::Leftovers,
    spill_pool::SpillPool,
    task::{
        attempt::{Outcome, TaskAttempt, TaskEnvironment},
        ended::TaskError,
    },
    tmp_dir::TmpDirs,
};

/// Finds the lines about a job in the process's log.
pub type LogReader = Box<dyn Fn(JobId) -> JobLog + Send + Sync>;

/// Starts, tracks and cancels the tasks of one worker.
pub struct TaskTable {
    pub exchange: Arc<Exchange>,
    pub connectors: Arc<ConnectorRegistry>,
    /// The memory pool, spill directories and object stores.
    pub runtime_env: Arc<RuntimeEnv>,
    pub pool: SpillPool,
    /// The runtime on which tasks run.
    pub compute: Handle,
    pub slots: u32,
    /// Unset if the worker shares its process, and so its log, with a JobManager.
    pub log: OnceLock<LogReader>,
    /// Weak, because the worker removes the directories when it stops.
    tmp_dirs: Weak<TmpDirs>,
    pub(crate) leader: Arc<Leader>,
    tokens: Arc<LeaderTokens>,
    state: Mutex<State>,
    tracker: TaskTracker,
}

#[derive(Default)]
struct State {
    attempts: Attempts<TaskAttempt>,
    /// Whether the current leader has jobs run as their owners.
    impersonates: bool,
    /// The jobs that have not been forgotten.
    jobs: HashMap<JobId, Job>,
    /// The context of the most recent job. It is cached because the next job usually has the same options.
    cached_context: Option<(Arc<Options>, Arc<TaskContext>)>,
}

/// A job that has or had tasks on this worker.
struct Job {
    /// Act for the job's owner.
    connectors: Arc<ConnectorRegistry>,
    /// The functions and settings that the job's tasks share.
    context: Arc<TaskContext>,
    /// The worker's environment, with a memory pool that charges this job.
    runtime_env: Arc<RuntimeEnv>,
    functions: Arc<JobFunctions>,
    /// The locations in which ended tasks may have left files.
    leftovers: Leftovers,
}

impl Drop for Job {
    fn drop(&mut self) {
        // Otherwise a compute thread might drop them last, and a process that exits does not wait for those.
        self.functions.close();
    }
}

impl Task for TaskAttempt {
    fn descriptor(&self) -> &TaskDescriptor {
        &self.descriptor
    }

    fn newest_barrier(&self) -> Option<CheckpointId> {
        self.newest_barrier()
    }

    fn cancel(&self) {
        self.cancel.cancel();
    }
}

impl TaskTable {
    /// Creates an empty task table.
    pub fn new(
        exchange: Arc<Exchange>,
        connectors: Arc<ConnectorRegistry>,
        runtime_env: Arc<RuntimeEnv>,
        pool: SpillPool,
        tmp_dirs: Weak<TmpDirs>,
        compute: Handle,
        slots: u32,
        cipher: Option<Cipher>,
    ) -> Self {
        cpu_time::follow_spawned_tasks();
        pool.shares().slots = slots as usize;
        let leader = Arc::new(Leader::default());
        let tokens = Arc::new(LeaderTokens::new(Arc::clone(&leader), cipher));
        let (log, state, tracker) = Default::default();
        Self {
            exchange,
            connectors,
            runtime_env,
            pool,
            compute,
            slots,
            log,
            tmp_dirs,
            leader,
            tokens,
            state,
            tracker,
        }
    }

    /// Records the leadership term of a command. Returns `false` if a higher term has been seen: the command
    /// is from a replaced leader and must be ignored.
    pub fn admits(&self, term: Term) -> bool {
        self.state.lock().attempts.admits(term)
    }

    /// Attaches a new session. Returns the updates to send at once, for `registered` tasks that have ended
    /// since the registration.
    pub fn connect(&self, leader: mpsc::Sender<ToLeader>, registered: &[RunningTask]) -> Vec<ToLeader> {
        let mut state = self.state.lock();
        state.impersonates = false;
        state.cached_context = None;
        self.leader.connect(leader);
        state.attempts.ended_since(registered)
    }

    /// Runs the jobs that this session's leader deploys as their owners.
    pub fn impersonate(&self) {
        self.connectors.impersonate(self.tokens.clone());
        self.state.lock().impersonates = true;
    }

    /// Returns the final states of all ended attempts, for a registration.
    pub fn ended_tasks(&self) -> Vec<(Attempt, TaskUpdate)> {
        self.state.lock().attempts.ended_tasks()
    }

    /// Detaches the session. Tasks keep running.
    pub fn disconnect(&self) {
        self.leader.disconnect();
    }

    /// Returns whether the worker is registered with a leader.
    pub fn is_connected(&self) -> bool {
        self.leader.session().is_some()
    }

    /// Starts a task, unless the attempt is already known or its job epoch is stale.
    pub fn deploy(self: &Arc<Self>, descriptor: Arc<TaskDescriptor>) {
        let job = descriptor.attempt.job;
        let mut state = self.state.lock();
        let state = &mut *state;
        let Some(session) = self.leader.session() else { return };
        let job = match state.jobs.entry(job) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(vacant) => {
                let owner = descriptor.options.owner().filter(|_| state.impersonates);
                let connectors = self.connectors.for_owner(owner).narrowed(&descriptor.options);
                let mut runtime_env = self.runtime_env_with(&connectors);
                let context = self.context(&descriptor.options, &runtime_env, &mut state.cached_context);
                tracing::info!(%job, "starting tasks of a job");
                self.exchange.store.open_job(job);
                let user_code = Arc::clone(connectors.user_code());
                let functions = JobFunctions::new(Arc::clone(&descriptor.options), user_code);
                runtime_env.memory_pool = self.pool.handle(Some(job));
                let runtime_env = Arc::new(runtime_env);
                vacant.insert(Job {
                    connectors,
                    context,
                    runtime_env,
                    functions,
                    leftovers: Leftovers::default(),
                })
            }
        };
        let Some(task) = state.attempts.take(descriptor, TaskAttempt::new) else { return };
        let TaskDescriptor { attempt, slot, fragment, .. } = &*task.descriptor;
        self.pool.shares().task_started(attempt.job, *slot, fragment.mode);
        let cancel = task.cancel.clone();
        let context = job.functions.task_context(&job.context, Arc::new(move || cancel.is_cancelled()));
        let environment = TaskEnvironment {
            exchange: Arc::clone(&self.exchange),
            connectors: Arc::clone(&job.connectors),
            job: context,
            runtime_env: Arc::clone(&job.runtime_env),
            session,
            leader: Arc::clone(&self.leader),
        };
        // Ties what operators and connectors log to the job. Its level keeps it in a log of warnings only.
        let span = tracing::warn_span!("task", attempt = %task.descriptor.attempt);
        self.tracker.spawn_on(Arc::clone(self).run(task, environment).instrument(span), &self.compute);
    }

    /// Returns the worker's memory pool and spill directories, with the stores and caches of `connectors`.
    fn runtime_env_with(&self, connectors: &ConnectorRegistry) -> RuntimeEnv {
        let theirs = connectors.runtime_env();
        let mut runtime_env = RuntimeEnv::clone(&self.runtime_env);
        runtime_env.object_store_registry = Arc::clone(&theirs.object_store_registry);
        runtime_env.cache_manager = Arc::clone(&theirs.cache_manager);
        runtime_env
    }

    /// Returns the context for a job's tasks, reusing the previous job's if the options are equal.
    fn context(
        &self,
        options: &Arc<Options>,
        runtime_env: &RuntimeEnv,
        cached_context: &mut Option<(Arc<Options>, Arc<TaskContext>)>,
    ) -> Arc<TaskContext> {
        if let Some((_, context)) = cached_context.as_ref().filter(|(known, _)| known == options) {
            return Arc::clone(context);
        }
        let state = session_config::session_state(options, Arc::new(runtime_env.clone()), self.slots);
        let context = SessionContext::new_with_state(state).task_ctx();
        *cached_context = Some((Arc::clone(options), Arc::clone(&context)));
        context
    }

    async fn run(self: Arc<Self>, task: Arc<TaskAttempt>, environment: TaskEnvironment) {
        let attempt = task.descriptor.attempt;
        self.recreate_tmp_dirs();
        let Outcome { result, given_up } = task.run(environment, self.begun(attempt)).await;
        self.pool.shares().task_ended(attempt.job, task.descriptor.slot);
        // A cancelled attempt may count too: a `LIMIT` ends a job before its producers have finished.
        if let Some(profile) = task.profile() {
            self.leader.send(ToLeader::ResultChunk { attempt, bytes: profile.encode() }).await;
        }
        let update = match &result {
            Ok(committables) => {
                let last = task.last_snapshot().map(Box::new);
                let metrics = task.metrics();
                let exchanges = task.exchanges();
                TaskUpdate::Finished { metrics, committables: committables.clone(), last, exchanges }
            }
            Err(TaskError::Canceled) => TaskUpdate::Canceled,
            Err(TaskError::Failed { kind, message }) => {
                let name = &task.descriptor.name;
                tracing::info!(task = %name, kind = kind.code(), reason = %message, "task failed");
                let failure = Failure::new(kind.clone(), message).of(attempt, self.exchange.worker.clone());
                TaskUpdate::Failed { failure, metrics: task.metrics() }
            }
        };
        if result.is_err() {
            self.exchange.store.release_attempt(attempt);
        }
        self.ended(&task, update).await;
        let why = match result {
            Ok(_) => return,
            Err(TaskError::Canceled) => "its task was cancelled".to_owned(),
            Err(TaskError::Failed { message, .. }) => format!("its task failed: {message}"),
        };
        given_up.iter().for_each(|output| output.fail(&why));
    }

    fn recreate_tmp_dirs(&self) {
        let Some(tmp_dirs) = self.tmp_dirs.upgrade() else { return };
        let mut spill_dirs = self.runtime_env.disk_manager.temp_dir_paths();
        spill_dirs.extend(self.connectors.runtime_env().disk_manager.temp_dir_paths());
        tmp_dirs.recreate(&spill_dirs);
    }

    async fn begun(&self, attempt: Attempt) {
        self.state.lock().attempts.begun(attempt);
        self.report(attempt, TaskUpdate::Running).await;
    }

    async fn ended(&self, task: &TaskAttempt, update: TaskUpdate) {
        let should_report = {
            let mut state = self.state.lock();
            if let Some(job) = state.jobs.get_mut(&task.descriptor.attempt.job) {
                job.leftovers.note(task);
            }
            state.attempts.ended(&task.descriptor, &update)
        };
        if should_report {
            self.report(task.descriptor.attempt, update).await;
        }
    }

    async fn report(&self, attempt: Attempt, update: TaskUpdate) {
        self.leader.send_warnings();
        self.leader.send(ToLeader::Task { attempt, update }).await;
    }

    /// Injects a barrier into those of the given source tasks that are still running.
    pub fn checkpoint(&self, attempts: &[Attempt], barrier: &Barrier) {
        self.running(attempts).for_each(|task| task.checkpoint(barrier.clone()));
    }

    /// Tells a subtask that polls a table the watermarks of all the table's subtasks.
    pub fn share_watermark(&self, attempt: Attempt, highest_ms: Option<i64>, polled_ms: Option<i64>) {
        self.running(&[attempt]).for_each(|task| task.share_watermark(highest_ms, polled_ms));
    }

    /// Sets the highest watermark up to which a source may read.
    pub fn align_source(&self, attempt: Attempt, allowed_ms: i64) {
        self.running(&[attempt]).for_each(|task| task.align(allowed_ms));
    }

    /// Lets a task send more result chunks, because the client has consumed that many.
    pub fn result_taken(&self, attempt: Attempt, chunks: u32) {
        self.running(&[attempt]).for_each(|task| task.result_taken(chunks));
    }

    /// Notifies the given tasks that a checkpoint is complete.
    pub fn checkpoint_completed(&self, attempts: &[Attempt], checkpoint: CheckpointId) {
        self.running(attempts).for_each(|task| task.checkpoint_completed(checkpoint));
    }

    /// Returns the running tasks of the given jobs.
    pub fn of_jobs(&self, jobs: &[JobId]) -> Vec<Arc<TaskAttempt>> {
        let mut running = self.state.lock().attempts.all_running();
        running.retain(|task| jobs.contains(&task.descriptor.attempt.job));
        running
    }

    fn running(&self, attempts: &[Attempt]) -> impl Iterator<Item = Arc<TaskAttempt>> {
        self.state.lock().attempts.running(attempts).into_iter()
    }

    /// Cancels a running attempt, which then reports its own end. For an unknown attempt, returns the
    /// `Canceled` reply to send.
    pub fn cancel(&self, attempt: Attempt) -> Option<ToLeader> {
        self.state.lock().attempts.cancel(attempt)
    }

    /// Cancels the tasks that write to a sink. A leader treats them as lost.
    pub(crate) fn cancel_writers(&self) {
        let running = self.state.lock().attempts.all_running();
        for task in running.iter().filter(|task| matches!(*task.descriptor.output, VertexOutput::Sink(_))) {
            let attempt = task.descriptor.attempt;
            tracing::warn!(%attempt, "cancelling a task that writes: no leader within the backup's lease");
            task.cancel.cancel();
        }
    }

    /// Drops result partitions that no task needs any more.
    pub fn release(&self, partitions: &[ResultPartitionId]) {
        partitions.iter().for_each(|id| self.exchange.store.release(*id));
    }

    /// Starts removing the files that an abandoned job's tasks left in storage.
    pub fn remove_leftovers(&self, job: JobId) {
        if let Some(known) = self.state.lock().jobs.get_mut(&job) {
            let leftovers = std::mem::take(&mut known.leftovers);
            let connectors = Arc::clone(&known.connectors);
            self.tracker.spawn_on(async move { leftovers.remove(job, &connectors).await }, &self.compute);
        }
    }

    /// Cancels the job's running tasks and drops its records and partitions.
    pub fn forget(&self, job: JobId) {
        let mut state = self.state.lock();
        state.attempts.forget(job);
        let known = state.jobs.remove(&job);
        drop(state);
        if let Some(known) = known {
            // Closing the job's functions takes a while. A process that exits waits for this runtime, but not
            // for the compute runtime.
            tokio::task::spawn_blocking(move || drop(known));
            tracing::info!(%job, "done with a job");
        }
        self.exchange.store.forget_job(job);
    }

    /// Cancels all tasks and waits up to `timeout` for them to end.
    pub async fn stop(&self, timeout: Duration) {
        let jobs = self.state.lock().attempts.jobs();
        jobs.into_iter().for_each(|job| self.forget(job));
        self.tracker.close();
        if tokio::time::timeout(timeout, self.tracker.wait()).await.is_err() {
            tracing::warn!("tasks did not stop within {} s", timeout.as_secs());
        }
    }

    /// Cancels all tasks, and closes their jobs' functions on this thread.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        let jobs = std::mem::take(&mut state.jobs);
        for job in jobs.keys() {
            state.attempts.forget(*job);
        }
        drop(state);
        drop(jobs);
    }

    /// Describes the running tasks for a registration.
    pub fn running_tasks(&self) -> Vec<RunningTask> {
        self.state.lock().attempts.running_tasks()
    }

    /// Returns a heartbeat report for each running task.
    pub fn reports(&self) -> Vec<TaskReport> {
        let running = self.state.lock().attempts.all_running();
        let awaited_job = |job| self.pool.shares().awaited_job(Some(job));
        running.iter().map(|task| task.report(awaited_job(task.descriptor.attempt.job))).collect()
    }

    /// Returns the lines about a job in the process's log.
    pub fn log_about(&self, job: JobId) -> JobLog {
        self.log.get().map(|read| read(job)).unwrap_or_default()
    }

    /// Returns the finished blocking partitions on this worker.
    pub fn partitions(&self) -> Vec<ResultPartitionId> {
        self.exchange.store.files()
    }

    /// Returns the bytes currently reserved from the memory pool.
    pub fn memory_used_bytes(&self) -> u64 {
        self.runtime_env.memory_pool.reserved() as u64
    }
}
