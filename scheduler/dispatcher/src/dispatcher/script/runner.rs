//! Runs the statements of an accepted script in order. Each job must finish before the next statement runs.
//!
//! After a leader change, the script is replayed from the start to rebuild its session. Jobs that were
//! already submitted are only awaited. A rerun replays in the same way what its failed run has finished.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use futures::TryStreamExt as _;
use thalweg_graph::{
    Failure, FailureKind, JobGraph, JobId, JobStatus, Options, SqlError, sql_error::SqlErrorCode,
    statement::Action,
};
use thalweg_scheduler_core::{
    blocking::run_blocking,
    catalogs::Author,
    planner::{Planner, Script, StatementOutcome},
    view::JobEnd,
};
use thalweg_scheduler_quorum::quorum::{AcceptedScript, ScriptRecord, UnplannedJob};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};
use tracing::Instrument as _;

use super::{
    super::{DispatcherHandle, Error, fence::LeaderFence, input::Input},
    branches::Branches,
    resumption::Resumption,
};

/// Everything needed to run a script outside the driver.
pub(in crate::dispatcher) struct Runner {
    pub dispatcher: DispatcherHandle,
    pub planner: Arc<dyn Planner>,
    /// Limits how many statements are planned concurrently.
    pub planning: Arc<Semaphore>,
    /// The number of slots to plan for.
    pub slots: u32,
    /// Set while a script that an earlier leader accepted has not caught up.
    pub resumption: Option<Resumption>,
    pub fence: LeaderFence,
}

/// The limit on the jobs of one script. The quorum accepts them all in one log entry.
const JOBS_MAX: usize = 10_000;

/// Permits are there to limit the use of cores. A statement that waits for a store which is down uses none.
const PERMIT_HELD_MAX: Duration = Duration::from_secs(1);

/// Parses a script on a blocking thread, because a large one is slow. A parser panic becomes an error.
pub(in crate::dispatcher) async fn open(
    planner: Arc<dyn Planner>,
    text: String,
    options: Options,
    slots: u32,
) -> Result<Box<dyn Script>, SqlError> {
    let opening = run_blocking(move || planner.open(&text, &options, slots));
    let script = opening.await.unwrap_or_else(|error| {
        Err(SqlError::new(SqlErrorCode::Internal, format!("the script could not be parsed: {error}")))
    })?;
    let jobs = script.statements().iter().filter(|statement| statement.makes_job).count();
    if jobs > JOBS_MAX {
        let message = format!("the script has {jobs} jobs, at most {JOBS_MAX} are allowed: split it");
        return Err(SqlError::new(SqlErrorCode::Invalid, message));
    }
    Ok(script)
}

/// This JobManager lost leadership or is stopping. The next leader resumes the script.
struct Abandoned;

impl Runner {
    /// Runs the script in a new task. If no planning permit is free, the parsed script is dropped and parsed
    /// again later, so that a waiting script holds only its text in memory.
    pub(in crate::dispatcher) fn start(mut self, accepted: AcceptedScript, opened: Option<Box<dyn Script>>) {
        self.dispatcher = self.dispatcher.for_script(&accepted.script.options);
        // The quorum may have accepted the script in a later leadership of this member, which does not resume it.
        self.fence.leadership.mark_unchanged();
        let permit = self.planning.clone().try_acquire_owned().ok();
        let opened = opened.filter(|_| permit.is_some());
        let ids: Vec<_> = accepted.jobs.iter().map(|entry| entry.job).collect();
        let dispatcher = self.dispatcher.clone();
        tokio::spawn(async move {
            match tokio::spawn(self.run(accepted, opened, permit)).await {
                Ok(Ok(())) => {}
                Ok(Err(Abandoned)) => tracing::info!("leaving a script for the next leader to resume"),
                Err(error) => {
                    let message = format!("the script stopped: {error}");
                    fail_all(&dispatcher, ids, Failure::new(FailureKind::Internal, message)).await;
                }
            }
        });
    }

    async fn acquire_permit(&self) -> Option<OwnedSemaphorePermit> {
        // This cannot fail: the semaphore is never closed.
        self.planning.clone().acquire_owned().await.ok()
    }

    async fn run(
        mut self,
        accepted: AcceptedScript,
        opened: Option<Box<dyn Script>>,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Result<(), Abandoned> {
        let AcceptedScript { script: record, jobs } = accepted;
        let mut permit = permit.filter(|_| self.resumption.is_none());
        if let Some(resumption) = &mut self.resumption {
            if let Some(failure) = resumption.failure() {
                fail_all(&self.dispatcher, jobs.into_iter().map(|entry| entry.job), failure).await;
                return Ok(());
            }
            resumption.wait_for_turn().await;
        }
        permit = match permit {
            Some(permit) => Some(permit),
            None => self.acquire_permit().await,
        };
        if self.is_fully_planned(&jobs).await? {
            return Ok(());
        }
        if let Some(resumption) = &mut self.resumption {
            resumption.begin(&self.dispatcher).await.map_err(|_| Abandoned)?;
        }
        let ScriptRecord { text, name, options, mut skipped, kept } = *record;
        let opened = match opened {
            Some(script) => Ok(script),
            None => self.reopen(text, options).await?,
        };
        let mut script = match opened {
            Ok(script) => script,
            Err(error) => {
                let ids = jobs.into_iter().map(|entry| entry.job);
                fail_all(&self.dispatcher, ids, planning_failure(&error)).await;
                return Ok(());
            }
        };
        // A script without jobs was fully planned.
        let catalogs = self.dispatcher.catalog_link(Author::Script(jobs[0].job));
        script.use_catalogs(catalogs.clone());
        let count = script.statements().len();
        let branches = Branches::of(script.as_mut(), jobs[jobs.len() - 1].job, &self.dispatcher).await;
        let mut branches = branches.map_err(|_| Abandoned)?;
        let (mut script, mut jobs) = (Some(script), VecDeque::from(jobs));
        for index in 0..count {
            let Some(opened) = &mut script else { return Ok(()) };
            if jobs.is_empty() {
                return Ok(());
            }
            let (makes_job, line) = (opened.statements()[index].makes_job, opened.statements()[index].line);
            let is_skipped = makes_job && skipped > 0;
            let job = (makes_job && !is_skipped).then(|| jobs[0].job);
            // If the next job has finished in an earlier run, or a previous leader has submitted it, then all
            // up to it has run before. That is only replayed, for its effect on the session.
            let planned = skipped > 0 || self.is_planned(jobs[0].job).await?;
            let mut held = match permit.take() {
                Some(permit) => Some(permit),
                None => self.acquire_permit().await,
            };
            let is_kept = job.is_some_and(|job| kept.contains(&job));
            // A kept job has written under the id that it had in the earlier run.
            let id = job.filter(|_| !is_kept).unwrap_or(JobId(0));
            let running =
                Box::pin(self.fence.run(branches.run(opened.as_mut(), index, id, planned || is_kept)));
            // The warnings of DDL reach the client with those of the next job.
            let running = running.instrument(tracing::warn_span!("planning", job = %jobs[0].job));
            let outcome = match self.resumption {
                Some(_) => running.await,
                None => releasing_if_slow(running, &mut held).await,
            };
            let outcome = outcome.filter(|_| !catalogs.is_cut()).ok_or(Abandoned)?;
            let may_repeat = self.resumption.is_some() && !planned;
            let outcome = match outcome {
                Err(error) if may_repeat => Err(with_failover_advice(error, &opened.action(index))),
                outcome => outcome,
            };
            let counting = if branches.is_active() { opened.plan_statistics(index).await } else { Ok(None) };
            let awaits_job = |open| job == Some(open) || matches!(counting, Ok(Some(_)));
            if let Some(caught_up) = self.resumption.take_if(|resumption| awaits_job(resumption.open)) {
                caught_up.finish(&self.dispatcher).await.map_err(|_| Abandoned)?;
            }
            // While its attempt is counted, a script does not wait for others to be planned.
            permit = held.filter(|_| self.resumption.is_some());
            if let Err(error) = self.gather_statistics(opened.as_mut(), index, counting).await {
                tracing::warn!(line, %error, "cannot gather statistics; the script goes on without them");
            }
            if let Some(error) = outcome.as_ref().err().filter(|_| is_skipped || is_kept) {
                tracing::warn!(line, %error, "cannot replay a statement that an earlier run has finished");
            }
            if is_skipped {
                skipped -= 1;
                continue;
            }
            let outcome = if is_kept { Ok(StatementOutcome::Done { message: None }) } else { outcome };
            if makes_job && jobs.len() == 1 {
                // Free the session before waiting for the last job, which may run indefinitely.
                script = None;
            }
            let failure = self.await_statement(outcome, job, planned, &name).await?;
            if let Some(failure) = failure {
                fail_rest(&self.dispatcher, job, jobs, line, failure).await;
                return Ok(());
            }
            if makes_job {
                jobs.pop_front();
            }
        }
        Ok(())
    }

    /// Parses a stored script, under its owner's present rights.
    async fn reopen(
        &self,
        text: String,
        mut options: Options,
    ) -> Result<Result<Box<dyn Script>, SqlError>, Abandoned> {
        match self.dispatcher.readmit_script(&mut options).await {
            Ok(()) => Ok(open(self.planner.clone(), text, options, self.slots).await),
            Err(Error::Denied(denied)) => {
                Ok(Err(SqlError::new(SqlErrorCode::Unsupported, denied.to_string())))
            }
            Err(_) => Err(Abandoned),
        }
    }

    /// Runs the counting job of an `ANALYZE TABLE`. The quorum does not record its result, so a new leader
    /// counts again. Later statements may have changed the table by then, so a failure stops no script.
    async fn gather_statistics(
        &self,
        script: &mut dyn Script,
        index: usize,
        counting: Result<Option<Box<JobGraph>>, SqlError>,
    ) -> Result<(), Error> {
        let Some(graph) = counting? else { return Ok(()) };
        let job = graph.job;
        self.dispatcher.submit(*graph).await?;
        let parts = self.dispatcher.result(job).await?.try_collect::<Vec<_>>().await;
        let parts = parts.map_err(|error| Error::ResultUnreadable { job, reason: error.to_string() })?;
        self.dispatcher.wait(job).await?;
        Ok(script.store_statistics(index, parts.concat()).await?)
    }

    /// Returns whether the job already has a graph or has ended.
    async fn is_planned(&self, job: JobId) -> Result<bool, Abandoned> {
        let status = self.dispatcher.status(job).await.map_err(|_| Abandoned)?;
        Ok(status != Some(JobStatus::Initializing))
    }

    /// Returns whether nothing is left to plan: a previous leader submitted the last job, or all jobs were
    /// cancelled while they waited.
    async fn is_fully_planned(&self, jobs: &[UnplannedJob]) -> Result<bool, Abandoned> {
        let Some((last, before)) = jobs.split_last() else { return Ok(true) };
        for entry in before {
            let status = self.dispatcher.status(entry.job).await.map_err(|_| Abandoned)?;
            if status.is_some_and(|status| !status.is_terminal()) {
                return Ok(false);
            }
        }
        self.is_planned(last.job).await
    }

    /// Runs or awaits the statement's job, if it has one. Returns the failure that stops the script, if any.
    async fn await_statement(
        &self,
        outcome: Result<StatementOutcome, SqlError>,
        job: Option<JobId>,
        planned: bool,
        name: &Option<String>,
    ) -> Result<Option<Failure>, Abandoned> {
        let dispatcher = &self.dispatcher;
        match (outcome, job) {
            (outcome, Some(job)) if planned => {
                if let Err(error) = outcome {
                    tracing::warn!(%job, %error, "cannot replay a statement whose job was already submitted");
                }
                await_end(dispatcher, job).await
            }
            (Err(error), _) => Ok(Some(planning_failure(&error))),
            (Ok(StatementOutcome::Job(graph)), Some(job)) => run_job(dispatcher, job, *graph, name).await,
            (Ok(StatementOutcome::Done { .. }), Some(job)) => {
                end(dispatcher, job, JobEnd { status: JobStatus::Finished, failure: None }).await;
                await_end(dispatcher, job).await
            }
            (Ok(StatementOutcome::Decided(holds)), Some(job)) => {
                dispatcher.inputs.send(Input::EndDecided(job, holds)).await.map_err(|_| Abandoned)?;
                await_end(dispatcher, job).await
            }
            (Ok(_), None) => Ok(None),
        }
    }
}

/// Waits until the quorum has recorded a job's end. Returns the failure that stops the script, if any.
async fn await_end(dispatcher: &DispatcherHandle, job: JobId) -> Result<Option<Failure>, Abandoned> {
    match dispatcher.wait(job).await {
        // The job was evicted. It must have finished, because later jobs are still open.
        Err(Error::UnknownJob(_)) => Ok(None),
        ended => script_failure(ended),
    }
}

/// Awaits a statement, and gives its permit to the next script once it has waited for long.
async fn releasing_if_slow<T>(
    mut running: impl Future<Output = T> + Unpin,
    permit: &mut Option<OwnedSemaphorePermit>,
) -> T {
    if let Ok(outcome) = timeout(PERMIT_HELD_MAX, &mut running).await {
        return outcome;
    }
    *permit = None;
    running.await
}

/// Submits a planned job and waits for its end. Returns the failure that stops the script, if any.
async fn run_job(
    handle: &DispatcherHandle,
    job: JobId,
    mut graph: JobGraph,
    name: &Option<String>,
) -> Result<Option<Failure>, Abandoned> {
    graph.name = name.clone().unwrap_or(graph.name);
    let ended = match handle.submit(graph).await {
        // The job can exist if this member regained leadership while its earlier runner was still active.
        Ok(_) | Err(Error::JobExists(_)) => handle.wait(job).await,
        // The job was cancelled during planning.
        Err(Error::JobCanceled(_)) => Ok(JobEnd { status: JobStatus::Canceled, failure: None }),
        Err(error) => Err(error),
    };
    script_failure(ended)
}

/// Converts a job's end into the failure that stops the script, or `None` if the job finished.
fn script_failure(ended: Result<JobEnd, Error>) -> Result<Option<Failure>, Abandoned> {
    Ok(match ended {
        Ok(JobEnd { status: JobStatus::Finished, .. }) => None,
        Err(Error::Stopped | Error::NotLeader { .. }) => return Err(Abandoned),
        Ok(JobEnd { failure: Some(failure), .. }) => Some(failure),
        Ok(JobEnd { status, .. }) => {
            Some(Failure::new(FailureKind::Deterministic, format!("it ended as {status}")))
        }
        Err(error) => Some(Failure::new(FailureKind::PlanRejected, error.to_string())),
    })
}

/// Fails the job of a failed statement, and fails all later jobs as "not run".
async fn fail_rest(
    handle: &DispatcherHandle,
    job: Option<JobId>,
    mut jobs: VecDeque<UnplannedJob>,
    line: u64,
    failure: Failure,
) {
    if let Some(job) = job {
        jobs.pop_front();
        fail_all(handle, [job], failure.clone()).await;
    }
    let message = format!("not run: the statement on line {line} failed: {}", failure.message);
    let failure = Failure { message, attempt: None, worker: None, ..failure };
    fail_all(handle, jobs.into_iter().map(|entry| entry.job), failure).await;
}

async fn fail_all(handle: &DispatcherHandle, jobs: impl IntoIterator<Item = JobId>, failure: Failure) {
    for job in jobs {
        let failure = Some(failure.clone());
        end(handle, job, JobEnd { status: JobStatus::Failed, failure }).await;
    }
}

async fn end(handle: &DispatcherHandle, job: JobId, end: JobEnd) {
    // Sending fails only if the driver has stopped.
    let _ = handle.inputs.send(Input::EndUnplanned(job, end)).await;
}

/// DDL in an external catalog is recorded after it has run, so a new leader may run it again. No later statement
/// has run by then, so it either changes nothing or fails on its own effect.
fn with_failover_advice(mut error: SqlError, action: &Action) -> SqlError {
    if matches!(action, Action::Define | Action::Drop) {
        error.message.push_str(
            " (the previous leader may have run this statement already: check its effect, and run the rest of \
             the script)",
        );
    }
    error
}

fn planning_failure(error: &SqlError) -> Failure {
    let kind = match error.code {
        SqlErrorCode::Io => FailureKind::Io,
        SqlErrorCode::Internal => FailureKind::Internal,
        _ => FailureKind::PlanRejected,
    };
    Failure::new(kind, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_statement_that_waits_lets_others_be_planned() {
        let planning = Arc::new(Semaphore::new(1));
        let mut permit = planning.clone().try_acquire_owned().ok();
        releasing_if_slow(Box::pin(async {}), &mut permit).await;
        assert_eq!(planning.available_permits(), 0);
        // This statement ends only when another could be planned.
        let waiting = releasing_if_slow(Box::pin(planning.acquire()), &mut permit);
        assert!(timeout(30 * PERMIT_HELD_MAX, waiting).await.unwrap().is_ok());
    }
}
