//! What a client does with the script of a new application, on whichever system.
//!
//! The application needs no client: its leader runs the script and then ends it. An attached client follows
//! the same jobs, and the leader leaves it time to read their results.

use anyhow::Result;
use thalweg_client::{
    client::JobError,
    remote::{Ended, Rest, ScriptJob},
    script,
};
use thalweg_console::output::{self, Notation};
use thalweg_deploy::application::Outcome;
use thalweg_graph::{Options, SqlError};
use thalweg_process::interrupt::Interrupted;
use tokio::time::{sleep, timeout};

use super::jobs;

/// Shows the jobs until they have ended, and until the application may end too.
pub async fn follow(rest: &Rest, jobs: &[ScriptJob], notation: Notation, options: &Options) -> Result<()> {
    let result = jobs::follow(rest, jobs, notation, options).await;
    if may_have_been_stopped(rest, jobs, &result).await {
        sleep(script::STOP_LINGER).await;
    }
    result
}

/// Returns whether another client's `cancel` or `stop` may have ended the script.
async fn may_have_been_stopped(rest: &Rest, jobs: &[ScriptJob], result: &Result<()>) -> bool {
    match (result, jobs.last()) {
        (Err(error), _) => matches!(error.downcast_ref(), Some(JobError::Canceled(_))),
        (Ok(()), Some(job)) => {
            matches!(timeout(jobs::DETAIL_TIMEOUT, rest.has_savepoint(job.jobid)).await, Ok(Ok(true)))
        }
        (Ok(()), None) => false,
    }
}

/// What a client's result means for its application.
pub enum Ending {
    /// The application is gone already.
    Gone,
    /// The script has ended.
    Done(Outcome),
    /// The user no longer wants the results.
    Abandoned,
    /// The client has lost track of the jobs, which go on.
    Unknown,
}

impl Ending {
    pub fn of(result: &Result<()>) -> Self {
        match result {
            Err(error) if error.is::<Ended>() => Ending::Gone,
            Err(error) if error.is::<Interrupted>() || output::is_closed_pipe(error) => Ending::Abandoned,
            Err(error) if !error.is::<JobError>() && !error.is::<SqlError>() => Ending::Unknown,
            _ => Ending::Done(script::outcome(result)),
        }
    }
}
