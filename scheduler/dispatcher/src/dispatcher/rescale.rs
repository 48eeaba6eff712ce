//! Gives a running streaming job a new parallelism or schema. Its statement is replanned in a background task, and
//! the new graph is proposed to the quorum. `job_master/rescale.rs` then replaces the tasks.

use std::sync::Arc;

use thalweg_graph::{JobGraph, JobId, Options, SqlError, sql_error::SqlErrorCode};
use thalweg_scheduler_core::{
    catalogs::Author,
    clock::Timestamp,
    planner::{Planner, StatementOutcome},
};
use thalweg_scheduler_quorum::quorum::{AcceptedScript, ProposalError};
use tokio::sync::{Semaphore, mpsc::WeakSender, oneshot};

use super::{
    DispatcherHandle, Error,
    driver::Driver,
    input::Input,
    request::Reply,
    script::{self, runner},
};

/// Starts replanning the job, unless it already has this parallelism.
pub(super) fn start(driver: &Driver, job: JobId, parallelism: u32, reply: Reply<()>) {
    match driver.cluster.rescalable(job, parallelism) {
        Ok(Some(accepted)) => replan_script(driver, job, parallelism, accepted, reply),
        Ok(None) => drop(reply.send(Ok(()))),
        Err(error) => drop(reply.send(Err(error))),
    }
}

/// Starts replanning a job whose source's schema has changed, and reports a failure to its master.
pub(super) fn start_for_schema(driver: &Driver, job: JobId) {
    let Ok((graph, parallelism, accepted)) = driver.cluster.replannable(job) else { return };
    let reply = reporting(driver, move |error| Input::ReplanFailed(job, error));
    if let Some(mut accepted) = accepted {
        graph.pass_on_state(&mut accepted.script.options);
        return replan_script(driver, job, parallelism, accepted, reply);
    }
    let mut options = Options::default();
    graph.pass_on_state(&mut options);
    let planner = driver.planner.clone();
    let planning = async move { planner.replan(job, options).await };
    tokio::spawn(send_graph(planning, None, driver.inbox.clone(), reply));
}

fn replan_script(
    driver: &Driver,
    job: JobId,
    parallelism: u32,
    mut accepted: AcceptedScript,
    reply: Reply<()>,
) {
    let Some(runner) = script::runner(driver) else { return drop(reply.send(Err(Error::Stopped))) };
    let replanner = Replanner {
        dispatcher: runner.dispatcher.for_script(&accepted.script.options),
        planner: driver.planner.clone(),
        planning: driver.planning.clone(),
        slots: driver.cluster.resources.planning_slots(),
        job,
        parallelism,
    };
    let inbox = driver.inbox.clone();
    let stored = driver.graphs.clone().zip(driver.cluster.state.job(job).and_then(|record| record.stored));
    tokio::spawn(async move {
        let stored = match stored {
            None => None,
            Some((graphs, stored)) => match graphs.load(job, stored).await {
                Ok(graph) => Some(graph),
                Err(failure) => {
                    let why = format!("its graph cannot be read: {}", failure.message);
                    return drop(reply.send(Err(Error::CannotRescale { job, why })));
                }
            },
        };
        if let Err(error) = replanner.dispatcher.readmit_script(&mut accepted.script.options).await {
            return drop(reply.send(Err(error)));
        }
        send_graph(replanner.plan(accepted), stored, inbox, reply).await;
    });
}

/// Plans in a task of its own, so that a panic becomes an error, and hands the graph to the driver.
async fn send_graph(
    planning: impl Future<Output = Result<JobGraph, SqlError>> + Send + 'static,
    stored: Option<Arc<JobGraph>>,
    inbox: WeakSender<Input>,
    reply: Reply<()>,
) {
    let planned = tokio::spawn(planning).await.unwrap_or_else(|error| {
        Err(SqlError::new(SqlErrorCode::Internal, format!("the job could not be planned: {error}")))
    });
    match (planned, inbox.upgrade()) {
        (Ok(graph), Some(inbox)) => {
            let graph = Box::new(graph);
            drop(inbox.send(Input::Replanned { graph, stored, reply }).await);
        }
        (Ok(_), None) => drop(reply.send(Err(Error::Stopped))),
        (Err(error), _) => drop(reply.send(Err(error.into()))),
    }
}

/// Like [`start`], but reports a failure to the job's autoscaler.
pub(super) fn start_for_autoscaler(driver: &Driver, job: JobId, parallelism: u32) {
    start(driver, job, parallelism, reporting(driver, move |error| Input::RescaleFailed(job, error)));
}

/// Returns a reply whose error becomes an input of the driver.
fn reporting(driver: &Driver, input: impl FnOnce(Error) -> Input + Send + 'static) -> Reply<()> {
    let (reply, outcome) = oneshot::channel();
    let inbox = driver.inbox.clone();
    tokio::spawn(async move {
        if let Ok(Err(error)) = outcome.await
            && let Some(inbox) = inbox.upgrade()
        {
            drop(inbox.send(input(error)).await);
        }
    });
    reply
}

/// Proposes that the job switch to the replanned graph.
pub(super) fn propose_graph(
    driver: &mut Driver,
    graph: JobGraph,
    stored: Option<&JobGraph>,
    reply: Reply<()>,
    now: Timestamp,
) {
    match driver.cluster.rescaling(graph, stored) {
        Ok(command) => {
            let decided = |outcome: Result<(), ProposalError>| {
                drop(reply.send(outcome.map_err(Error::for_running_job)))
            };
            driver.propose(command, Box::new(decided), now);
        }
        Err(error) => drop(reply.send(Err(error))),
    }
}

/// Everything needed to replan a job outside the driver.
struct Replanner {
    dispatcher: DispatcherHandle,
    planner: Arc<dyn Planner>,
    planning: Arc<Semaphore>,
    slots: u32,
    job: JobId,
    parallelism: u32,
}

impl Replanner {
    /// Replays the script in a new session up to the job's statement. The earlier statements define the
    /// tables and options that it needs. Their jobs are not submitted.
    async fn plan(self, accepted: AcceptedScript) -> Result<JobGraph, SqlError> {
        // This cannot fail: the semaphore is never closed.
        let _permit = self.planning.acquire_owned().await;
        let record = *accepted.script;
        let mut script = runner::open(self.planner, record.text, record.options, self.slots).await?;
        if let Some(first) = accepted.jobs.first() {
            // The script reads the lasting tables as it first did, even if they have been dropped since.
            script.use_catalogs(self.dispatcher.catalog_link(Author::Script(first.job)));
        }
        let mut jobs = accepted.jobs.iter().map(|entry| entry.job);
        for index in 0..script.statements().len() {
            if script.action(index) == thalweg_graph::statement::Action::If {
                let message = "a job after an `IF` cannot be rescaled: submit it in a script of its own";
                return Err(SqlError::new(SqlErrorCode::Unsupported, message));
            }
            let job = if script.statements()[index].makes_job { jobs.next() } else { None };
            let outcome = if job == Some(self.job) {
                script.set_parallelism(self.parallelism);
                script.run(index, self.job).await
            } else {
                script.replay(index, job.unwrap_or(JobId(0))).await
            };
            match outcome {
                Ok(StatementOutcome::Job(graph)) if job == Some(self.job) => {
                    return Ok(*graph);
                }
                Err(error) if job.is_none_or(|job| job == self.job) => return Err(error),
                // An earlier job may have made its own statement invalid, as `DROP PARTITION` does.
                _ => {}
            }
        }
        let message =
            format!("the script of job `{}` did not produce the job when it was replanned", self.job);
        Err(SqlError::new(SqlErrorCode::Internal, message))
    }
}
