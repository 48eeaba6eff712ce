//! Runs a script in a YARN application of its own.

use std::{
    io::{self, Write as _},
    time::Duration,
};

use anyhow::{Context as _, Result};
use thalweg_client::{
    script,
    yarn::{self, Cluster},
};
use thalweg_console::output::Notation;
use thalweg_deploy::application::Script;
use thalweg_graph::Options;
use thalweg_process::interrupt::{Shutdown, interruptible};
use thalweg_sql::{Session, StatementKind};
use thalweg_yarn::{Error, application::Application};
use tokio::time::timeout;

use super::{
    application::{Ending, follow},
    jobs,
};

/// How long the command waits for YARN to confirm the end. The script's result is known by then.
const END_TIMEOUT: Duration = Duration::from_secs(30);

/// Submits the application. Unless it is detached, returns the script's result once it has ended.
pub async fn run(script: Script, notation: Notation, options: &Options) -> Result<()> {
    // A syntax error should not cost a wait in the queue.
    let statements = Session::parse_with(&script.text, options)?;
    let expects_rows =
        script.attached && statements.iter().any(|statement| statement.kind() == StatementKind::Query);
    let application = yarn::create(options).await?;
    let Err(error) = start_and_follow(&application, script, notation, options).await else { return Ok(()) };
    let Some(Error::Ended(report)) = error.downcast_ref() else { return Err(error) };
    // An application that was killed could not clean up. If this fails too, the next submission does it.
    let _ = application.directory().remove().await;
    match report.final_status.as_str() {
        "SUCCEEDED" if expects_rows => Err(error.context("the results were not read in time")),
        "SUCCEEDED" => Ok(writeln!(io::stdout(), "Application {} has finished", application.id())?),
        _ => Err(error),
    }
}

async fn start_and_follow(
    application: &Application,
    script: Script,
    notation: Notation,
    options: &Options,
) -> Result<()> {
    let (request, attached) = (script::request(&application.id().to_string(), &script.text), script.attached);
    let mut shutdown = Shutdown::listen()?;
    let cluster = yarn::start(application, options, Some(script), &mut shutdown).await?;
    let result = match interruptible(&mut shutdown, cluster.rest.submit_request(&request)).await {
        Ok(jobs) if attached => follow(&cluster.rest, &jobs, notation, options).await,
        Ok(jobs) => {
            writeln!(io::stdout(), "Application {} is running", application.id())?;
            return jobs::announce(&jobs, io::stdout());
        }
        Err(error) => Err(error),
    };
    // A new listener, because the first has also seen the signal that cancelled the job.
    if let Err(error) = interruptible(&mut Shutdown::listen()?, end(application, &cluster, &result)).await {
        eprintln!("[WARNING] application `{}` may still be running: {error:#}", application.id());
    }
    result
}

/// Ends the application if `result` is the end of its script. A client that merely lost track of the jobs
/// leaves them running.
async fn end(application: &Application, cluster: &Cluster, result: &Result<()>) -> Result<()> {
    let (outcome, is_abandoned) = match Ending::of(result) {
        Ending::Gone => return Ok(()),
        Ending::Done(outcome) => (outcome, false),
        Ending::Abandoned => (script::outcome_of_stop(true), true),
        Ending::Unknown => anyhow::bail!("it ends when its script does"),
    };
    let reason = outcome.diagnostics.clone();
    // If the call fails after the script's end, the leader finishes the application by itself.
    if cluster.finish(outcome).await.is_err() && is_abandoned {
        application.kill(&reason).await?;
    }
    timeout(END_TIMEOUT, application.wait_until_ended())
        .await
        .context("YARN has not confirmed its end")??;
    Ok(())
}
