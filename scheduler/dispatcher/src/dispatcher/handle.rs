//! The dispatcher's client API, used by the REST server, the command line and tests. Most calls send one
//! request to the dispatcher's event loop and await its reply. Lookups of ended jobs fall back to the job
//! history in shared storage.
//!
//! A *live result* is the output of an unbounded query, which the client reads while the job runs.

use std::{
    cmp::Reverse,
    collections::HashSet,
    io,
    pin::Pin,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use futures::{Stream, stream};
use thalweg_deploy::system::ContainerSystem;
use thalweg_graph::{JobGraph, JobId, JobStatus, VertexId, WorkerId, options::OWNER};
use thalweg_scheduler_core::{
    access::{CALLER, Identity, TokenRecord, permissions::Action},
    audit::AuditLog,
    history::History,
    view::{
        EndedJob, JobDetails, JobEnd, JobProgress, JobSummary, Overview, SavepointStatus, SubtaskDetails,
        VertexDetails, VertexEventTime, WorkerDetails,
    },
};
use thalweg_scheduler_jobs::{
    diagnosis::{Diagnosis, Facts, diagnose},
    job_master::SavepointRequest,
    resource_manager::QueueUsage,
};
use thalweg_scheduler_schedules::schedules::{self, ScheduleRecord, Schedules};
use tokio::sync::{mpsc, oneshot, watch};

use super::{
    ContainerOverview, Error,
    input::Input,
    load::JobLoad,
    request::{Capacity, Reply, Request, ScriptAccepted, ScriptRequest},
};
use crate::result_store::{
    Finished, JobResult, Live, ResultStore, live::End, live_pages::NoPage, page::Page,
};

/// A query's result, as the bytes of one Arrow IPC stream.
pub type ResultStream = Pin<Box<dyn Stream<Item = io::Result<Bytes>> + Send>>;

/// How long a request for a live result's page waits for rows before it returns an empty page.
const PAGE_WAIT: Duration = Duration::from_secs(10);

/// A query result that is ready to be read.
enum Readable {
    Finished(Arc<Finished>),
    Live(Arc<Live>),
}

/// A cheaply cloneable handle for sending requests to the dispatcher.
#[derive(Clone)]
pub struct DispatcherHandle {
    pub inputs: mpsc::Sender<Input>,
    pub results: Arc<ResultStore>,
    pub history: Option<History>,
    /// For the control port and for shutdown. The handles that the dispatcher makes for itself have none.
    pub container_system: Arc<OnceLock<Arc<dyn ContainerSystem>>>,
    /// The displayed identity for which this handle submits.
    pub caller: Option<String>,
    pub audit: Option<Arc<AuditLog>>,
}

impl DispatcherHandle {
    /// Submits a planned job and returns once it is accepted. Use [`watch`](Self::watch) or
    /// [`wait`](Self::wait) to follow it.
    pub async fn submit(&self, mut graph: JobGraph) -> Result<JobId, Error> {
        self.admit_job(&mut graph).await?;
        // First, because the job starts even if this future is dropped during the call.
        self.audit_statement(&graph.statement, Some(&graph));
        self.call(|reply| Request::Submit(Box::new(graph), reply)).await
    }

    /// Submits a script and returns the ids of all its jobs. The jobs then run one after another.
    pub async fn submit_script(&self, mut script: ScriptRequest) -> Result<ScriptAccepted, Error> {
        script.configuration.set_or_remove(CALLER, self.caller.as_deref());
        self.admit_script(&mut script).await?;
        let key = script.idempotency_key.clone();
        let warnings = script.option_warnings();
        let accepted = self.call(|reply| Request::Script(Box::new(script), reply)).await?;
        // The key may have returned the jobs of another user.
        if let Some((key, job)) = key.zip(accepted.jobid) {
            match self.authorize_job(Action::Modify, job).await {
                Err(Error::Denied(_)) => return Err(Error::KeyReused(key)),
                other => other?,
            }
        }
        Ok(ScriptAccepted { warnings, ..accepted })
    }

    /// Returns the caller's jobs with this idempotency key, even if their submission is not confirmed yet.
    pub async fn jobs_of_key(&self, key: String) -> Result<ScriptAccepted, Error> {
        let accepted = self.call(|reply| Request::JobsOfKey(key, reply)).await?;
        if let Some(job) = accepted.jobid {
            match self.authorize_job(Action::Modify, job).await {
                Err(Error::Denied(_)) => return Ok(ScriptAccepted::default()),
                other => other?,
            }
        }
        Ok(accepted)
    }

    /// Returns the slots that a script would be planned for, and the room for further jobs.
    pub async fn capacity(&self) -> Result<Capacity, Error> {
        self.call(Request::Capacity).await
    }

    /// Frees a query's result before its time to live has passed.
    pub fn discard_result(&self, job: JobId) {
        self.results.forget(job);
    }

    /// Requests that a job be cancelled. Has no effect if the job has ended or has started its final commit.
    /// The last job of a script stands for the script, so the jobs before it are cancelled with it.
    pub async fn cancel(&self, job: JobId) -> Result<(), Error> {
        let response = self.call(|reply| Request::Cancel(job, reply)).await;
        self.or_in_history(job, response, |_| Some(())).await
    }

    /// Records how many leaders have begun to plan the script of `job`, and have not finished.
    pub(super) async fn note_plannings(&self, job: JobId, count: u32) -> Result<(), Error> {
        self.call(|reply| Request::NotePlannings(job, count, reply)).await
    }

    /// Keeps an orderly stop from counting as a lost leader for the scripts that this leader is planning.
    pub async fn withdraw_plannings(&self) -> Result<(), Error> {
        self.call(Request::WithdrawPlannings).await
    }

    /// Requests a savepoint of a streaming job. Poll [`savepoint_status`](Self::savepoint_status) for the
    /// result.
    pub async fn savepoint(&self, job: JobId, request: SavepointRequest) -> Result<(), Error> {
        self.call(|reply| Request::Savepoint(job, request, reply)).await
    }

    /// Returns the status of the savepoint request with this trigger id.
    pub async fn savepoint_status(&self, job: JobId, trigger: &str) -> Result<SavepointStatus, Error> {
        let response = self.call(|reply| Request::SavepointStatus(job, trigger.to_owned(), reply)).await;
        self.or_in_history(job, response, |ended| ended.savepoints.get(trigger).cloned()).await
    }

    /// Returns the directory from which another job would go on where this one is, or has ended.
    pub async fn restore_point(&self, job: JobId) -> Result<Option<String>, Error> {
        let response = self.call(|reply| Request::RestorePoint(job, reply)).await;
        // The history lists only some checkpoints, so for a stream it is better not to know than to guess.
        let is_stream = |ended: &EndedJob| ended.details.mode == Some(thalweg_graph::RuntimeMode::Streaming);
        self.or_in_history(job, response, |ended| (!is_stream(ended)).then_some(None)).await
    }

    /// Restarts a streaming job from its latest checkpoint with a new parallelism. Returns once the quorum
    /// has recorded the change, without waiting for the new tasks.
    pub async fn rescale(&self, job: JobId, parallelism: u32) -> Result<(), Error> {
        self.call(|reply| Request::Rescale(job, parallelism, reply)).await
    }

    /// Adds an access token to the replicated state.
    pub async fn create_token(&self, token: TokenRecord) -> Result<(), Error> {
        self.call(|reply| Request::CreateToken(token, reply)).await
    }

    /// Revokes the access token with this name, and cancels the queries that were submitted with it.
    pub async fn revoke_token(&self, name: String) -> Result<(), Error> {
        self.call(|reply| Request::RevokeToken(name.clone(), reply)).await?;
        let has_token = |details: Arc<JobDetails>| match details.options.0.get(CALLER) {
            Some(caller) => Identity::token_in(caller) == Some(name.as_str()),
            None => details.options.0.get(OWNER) == Some(&name),
        };
        // The caller may just have revoked its own rights.
        let all = Self { caller: None, ..self.clone() };
        // The token is revoked even if the leadership ends now.
        for JobSummary { job, .. } in all.open_jobs().await.unwrap_or_default() {
            let is_query = self.results.watch(job).is_some();
            if is_query && all.job(job).await.is_ok_and(has_token) {
                let _ = self.inputs.send(Input::ResultAbandoned(job)).await;
            }
        }
        Ok(())
    }

    /// Proposes a change to a schedule. Does not validate the schedule's script.
    pub async fn change_schedule(&self, command: schedules::Command) -> Result<(), Error> {
        self.authorize_schedule_change(&command).await?;
        self.call(|reply| Request::ChangeSchedule(command, reply)).await
    }

    /// Returns all schedules with their runs, sorted by name.
    pub async fn schedules(&self) -> Result<Vec<Arc<ScheduleRecord>>, Error> {
        let all = self.read_schedules(|all| all.iter().map(|(_, record)| record.clone()).collect()).await?;
        self.visible_schedules(all).await
    }

    /// Returns the schedule with this name, including its runs.
    pub async fn schedule(&self, name: &str) -> Result<Arc<ScheduleRecord>, Error> {
        let name = name.to_owned();
        Ok(self
            .read_schedules(|all| all.get(&name).cloned().ok_or(schedules::Refusal::Unknown(name)))
            .await??)
    }

    /// Calls `read` with the schedules of one instant. It runs on the dispatcher, so it should only pick out
    /// what it needs.
    pub async fn read_schedules<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Schedules) -> T + Send + 'static,
    ) -> Result<T, Error> {
        self.call(|reply| Request::ReadSchedules(Box::new(|all| drop(reply.send(all.map(read)))))).await
    }

    /// Names a schedule or an open job whose script contains `text`, as in "schedule `daily`".
    pub async fn user_of(&self, text: String) -> Result<Option<String>, Error> {
        self.call(|reply| Request::UserOf(text, reply)).await
    }

    /// Returns all known jobs, including those in the history, newest first.
    pub async fn jobs(&self) -> Result<Vec<JobSummary>, Error> {
        let mut jobs = self.call(Request::Jobs).await?;
        let Some(history) = &self.history else { return self.visible_jobs(jobs).await };
        let ended = history.summaries().await.map_err(Error::HistoryUnreadable)?;
        // Prefer the history's entry. It is more complete for a job that ended under another leader, and more
        // recent for one that ended after the request above.
        let known: HashSet<JobId> = ended.iter().map(|job| job.job).collect();
        jobs.retain(|job| !known.contains(&job.job));
        jobs.extend(ended);
        jobs.sort_by_key(|job| (Reverse(job.submitted), job.job));
        self.visible_jobs(jobs).await
    }

    /// Returns the jobs that have not ended, newest first. Unlike [`jobs`](Self::jobs), it reads no storage.
    pub async fn open_jobs(&self) -> Result<Vec<JobSummary>, Error> {
        let mut jobs = self.call(Request::Jobs).await?;
        jobs.retain(|job| !job.status.is_terminal());
        self.visible_jobs(jobs).await
    }

    /// Returns the present rates of those of `jobs` that have tasks, or with `None` of all running jobs.
    pub async fn loads(&self, jobs: Option<Vec<JobId>>) -> Result<Vec<JobLoad>, Error> {
        self.call(|reply| Request::Loads(jobs, reply)).await
    }

    /// Returns a job's details, from the history if necessary.
    pub async fn job(&self, job: JobId) -> Result<Arc<JobDetails>, Error> {
        let response = self.call(|reply| Request::Job(job, reply)).await;
        match response {
            // The job was never planned, or it ended under another leader. The history may know more.
            Ok(details) if details.mode.is_none() && details.summary.status.is_terminal() => {
                let ended = self.find_in_history(job).await?;
                Ok(ended.map_or(details, |ended| ended.details.clone()))
            }
            response => self.or_in_history(job, response, |ended| Some(ended.details.clone())).await,
        }
    }

    /// Returns one vertex of a job with its subtasks.
    pub async fn vertex(
        &self,
        job: JobId,
        vertex: VertexId,
    ) -> Result<(VertexDetails, Vec<SubtaskDetails>), Error> {
        let response = self.call(|reply| Request::Vertex(job, vertex, reply)).await;
        self.or_in_history(job, response, |ended| ended.vertex(vertex)).await
    }

    /// Returns the watermark of each vertex and the source that holds it back.
    pub async fn event_time(&self, job: JobId) -> Result<Vec<VertexEventTime>, Error> {
        let response = self.call(|reply| Request::EventTime(job, reply)).await;
        match response {
            // The job was never planned, or it ended under another leader. The history may know more.
            Ok(vertices) if vertices.is_empty() => {
                Ok(self.find_in_history(job).await?.map_or(vertices, |ended| ended.event_time()))
            }
            response => self.or_in_history(job, response, |ended| Some(ended.event_time())).await,
        }
    }

    /// Explains why a job waits, restarts, is slow or late, or has failed.
    pub async fn why(&self, job: JobId) -> Result<Diagnosis, Error> {
        let facts = match self.call(|reply| Request::Facts(job, reply)).await {
            Ok(facts) if !facts.job.summary.status.is_terminal() => facts,
            // The history may know more about a job that has ended.
            Ok(_) | Err(Error::UnknownJob(_)) => Facts::of_ended(self.job(job).await?),
            Err(error) => return Err(error),
        };
        Ok(diagnose(&facts))
    }

    /// Subscribes to a job's progress. The channel closes after the terminal status, or when this JobManager
    /// loses leadership.
    pub async fn watch(&self, job: JobId) -> Result<watch::Receiver<Arc<JobProgress>>, Error> {
        let response = self.call(|reply| Request::Watch(job, reply)).await;
        let from_history = |ended: &EndedJob| Some(watch::channel(Arc::new(ended.progress())).1);
        self.or_in_history(job, response, from_history).await
    }

    /// Returns the dispatcher's response, falling back to the history if the job, vertex or trigger is
    /// unknown.
    async fn or_in_history<T>(
        &self,
        job: JobId,
        response: Result<T, Error>,
        extract: impl FnOnce(&EndedJob) -> Option<T>,
    ) -> Result<T, Error> {
        match response {
            Err(
                unknown @ (Error::UnknownJob(_) | Error::UnknownVertex { .. } | Error::UnknownTrigger { .. }),
            ) => self.find_in_history(job).await?.and_then(|ended| extract(&ended)).ok_or(unknown),
            response => response,
        }
    }

    pub(super) async fn find_in_history(&self, job: JobId) -> Result<Option<Arc<EndedJob>>, Error> {
        match &self.history {
            Some(history) => history.job(job).await.map_err(Error::HistoryUnreadable),
            None => Ok(None),
        }
    }

    /// Returns the status of an accepted job, or `None` if it has ended and been evicted.
    pub async fn status(&self, job: JobId) -> Result<Option<JobStatus>, Error> {
        match self.call(|reply| Request::Status(job, reply)).await {
            Err(Error::UnknownJob(_)) => Ok(None),
            status => status.map(Some),
        }
    }

    /// Waits until the job reaches a terminal status.
    pub async fn wait(&self, job: JobId) -> Result<JobEnd, Error> {
        let mut progress = self.watch(job).await?;
        let last = progress.wait_for(|progress| progress.status.is_terminal()).await;
        let last = last.map_err(|_| Error::Stopped)?;
        Ok(JobEnd { status: last.status, failure: last.failure.clone() })
    }

    /// Returns a query's rows as an Arrow IPC stream, after waiting for the output to be complete.
    ///
    /// A live result is streamed while the job runs, and has only one reader. Dropping its stream cancels the
    /// job.
    pub async fn result(&self, job: JobId) -> Result<ResultStream, Error> {
        match self.readable(job).await? {
            Readable::Finished(finished) => Ok(Box::pin(finished.spool.stream())),
            Readable::Live(live) if live.result.claim() => {
                let reader = LiveReader { job, live: Some(live), inputs: self.inputs.clone() };
                Ok(Box::pin(stream::unfold(reader, LiveReader::next)))
            }
            Readable::Live(_) => Err(Error::ResultTaken(job)),
        }
    }

    /// Returns one page of a query's rows, after waiting for the output to be complete.
    ///
    /// For a live result, waits only a limited time for rows. If the page is empty and not the last, request
    /// it again.
    pub async fn result_page(&self, job: JobId, token: u64) -> Result<Page, Error> {
        let finished = match self.readable(job).await? {
            Readable::Finished(finished) => finished,
            Readable::Live(live) => {
                let page = live_page(&live, job, token).await;
                if live.result.has_ended() {
                    self.results.evict();
                }
                return page;
            }
        };
        self.results.evict();
        let reading = tokio::task::spawn_blocking(move || finished.pages.lock().page(&finished.spool, token));
        match reading.await {
            Ok(Ok(page)) => page.ok_or(Error::NoPage { job, token }),
            Ok(Err(error)) => Err(Error::ResultUnreadable { job, reason: error.to_string() }),
            Err(error) => Err(Error::ResultUnreadable { job, reason: error.to_string() }),
        }
    }

    async fn readable(&self, job: JobId) -> Result<Readable, Error> {
        self.authorize_job(Action::Modify, job).await?;
        let Some(mut states) = self.results.watch(job) else {
            // Distinguish between an unknown job, a lost result and a job that is not a query.
            let details = self.job(job).await?;
            return Err(if details.is_query { Error::ResultGone(job) } else { Error::NoResult(job) });
        };
        let state = states.wait_for(|state| !matches!(state, JobResult::Pending)).await;
        match &*state.map_err(|_| Error::ResultGone(job))? {
            JobResult::Ready(finished) => {
                self.results.touch(finished);
                Ok(Readable::Finished(finished.clone()))
            }
            JobResult::Live(live) => Ok(Readable::Live(live.clone())),
            JobResult::Ended(end) => Err(no_result_error(job, end)),
            JobResult::Pending | JobResult::Gone => Err(Error::ResultGone(job)),
        }
    }

    /// Returns the cluster's worker, slot and job counts.
    pub async fn overview(&self) -> Result<Overview, Error> {
        self.call(Request::Overview).await
    }

    /// Returns the usage of all queues, sorted by name.
    pub async fn queues(&self) -> Result<Vec<QueueUsage>, Error> {
        self.call(Request::Queues).await
    }

    /// Returns all registered workers.
    pub async fn workers(&self) -> Result<Vec<WorkerDetails>, Error> {
        self.call(Request::Workers).await
    }

    /// Returns the registered worker with this id.
    pub async fn worker(&self, worker: &WorkerId) -> Result<WorkerDetails, Error> {
        let workers = self.workers().await?;
        let found = workers.into_iter().find(|details| details.worker == *worker);
        found.ok_or_else(|| Error::UnknownWorker(worker.0.clone()))
    }

    /// Returns the containers that the cluster has or waits for.
    pub async fn containers(&self) -> Result<ContainerOverview, Error> {
        self.call(Request::Containers).await
    }

    /// Sends a request if the rules let the caller, and awaits the reply.
    pub(super) async fn call<T>(&self, request: impl FnOnce(Reply<T>) -> Request) -> Result<T, Error> {
        let (reply, answer) = oneshot::channel();
        let request = request(reply);
        let checked = request.job_action();
        if let Some((action, job)) = checked {
            // Boxed, so that the future of every call does not hold this one.
            Box::pin(self.authorize_job(action, job)).await?;
        }
        self.inputs.send(Input::Request(request)).await.map_err(|_| Error::Stopped)?;
        answer.await.map_err(|_| Error::Stopped)?
    }

    pub(super) async fn call_unchecked<T>(
        &self,
        request: impl FnOnce(Reply<T>) -> Request,
    ) -> Result<T, Error> {
        let (reply, answer) = oneshot::channel();
        self.inputs.send(Input::Request(request(reply))).await.map_err(|_| Error::Stopped)?;
        answer.await.map_err(|_| Error::Stopped)?
    }
}

/// Returns the error that explains why an ended job has no rows to read.
fn no_result_error(job: JobId, end: &JobEnd) -> Error {
    match end {
        JobEnd { failure: Some(failure), .. } => Error::JobFailed { job, failure: failure.clone() },
        JobEnd { status: JobStatus::Canceled, .. } => Error::JobCanceled(job),
        // The job finished under another leader, which held the rows.
        JobEnd { .. } => Error::ResultGone(job),
    }
}

async fn live_page(live: &Live, job: JobId, token: u64) -> Result<Page, Error> {
    if !live.result.is_paged() {
        return Err(Error::ResultTaken(job));
    }
    let page = live.pages.lock().await.page(&live.result, token, PAGE_WAIT).await;
    page.map_err(|why| match why {
        NoPage::OutOfTurn { asked, next } => Error::PageOutOfTurn { job, token: asked, next },
        NoPage::Broken(end) => no_result_error(job, &end),
        NoPage::Unreadable(error) => Error::ResultUnreadable { job, reason: error.to_string() },
    })
}

/// The only reader of a live result. Dropping it early cancels the job, since no other reader can continue.
struct LiveReader {
    job: JobId,
    /// `None` after the end of the result.
    live: Option<Arc<Live>>,
    inputs: mpsc::Sender<Input>,
}

impl LiveReader {
    async fn next(mut self) -> Option<(io::Result<Bytes>, Self)> {
        let next = self.live.as_ref()?.result.next().await;
        let item = match next {
            Ok(bytes) => Ok(bytes),
            Err(End::Complete) => {
                self.live = None;
                return None;
            }
            Err(End::Broken(end)) => {
                self.live = None;
                Err(io::Error::other(no_result_error(self.job, &end)))
            }
        };
        Some((item, self))
    }
}

impl Drop for LiveReader {
    fn drop(&mut self) {
        if self.live.is_some() {
            // If the inbox is full, the job is cancelled later, when the result's TTL expires.
            let _ = self.inputs.try_send(Input::ResultAbandoned(self.job));
        }
    }
}
