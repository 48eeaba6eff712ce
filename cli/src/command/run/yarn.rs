//! Runs a script in a YARN application of its own.

use std::{
    io::{self, Write as _},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, Result};
use thalweg_adapters::{catalog::Folders, connectors, job_id};
use thalweg_client::script;
use thalweg_console::output::Notation;
use thalweg_deploy::application::Script;
use thalweg_graph::{Options, options};
use thalweg_plan::Target;
use thalweg_process::interrupt::{Shutdown, interruptible};
use thalweg_sql::{Session, Statement, StatementKind, session::ParsedTables};
use thalweg_yarn::{Error, application::Application};
use tokio::time::timeout;

use super::{
    application::{Ending, follow},
    jobs,
};
use crate::yarn::{self, Cluster};

/// How long the command waits for YARN to confirm the end. The script's result is known by then.
const END_TIMEOUT: Duration = Duration::from_secs(30);
/// DDL can read files and catalogs, which the submitting host may not reach.
const REHEARSAL_TIMEOUT: Duration = Duration::from_secs(20);

/// Submits the application. Unless it is detached, returns the script's result once it has ended.
pub async fn run(script: Script, notation: Notation, options: &Options) -> Result<()> {
    // A syntax error should not cost a wait in the queue.
    let statements = Session::parse_with(&script.text, options)?;
    let expects_rows =
        script.attached && statements.iter().any(|statement| statement.kind() == StatementKind::Query);
    let options = &within_anchor_slots(options)?;
    let is_batch = is_batch(&statements, options).await;
    let application =
        if is_batch { yarn::create_for_batch(options).await? } else { yarn::create(options).await? };
    let may_shrink = is_batch && options.get_optional(&options::YARN_MASTER_SLOTS)?.is_none();
    let result = tokio::select! {
        result = start_and_follow(&application, script.clone(), notation, options) => result,
        () = application.wait_until_too_large(), if may_shrink => {
            let reason = "the queue's share for ApplicationMasters has no room for a worker";
            eprintln!("[INFO] {reason}; submitting again with `yarn.appmaster.slots` at 0");
            application.kill(reason).await?;
            let no_worker = Options::from_iter([(options::YARN_MASTER_SLOTS.name, "0")]);
            return Box::pin(run(script, notation, &options.overridden_by(&no_worker))).await;
        }
    };
    let Err(error) = result else { return Ok(()) };
    let Some(Error::Ended(report)) = error.downcast_ref() else { return Err(error) };
    // An application that was killed could not clean up. If this fails too, the next submission does it.
    let _ = application.directory().remove().await;
    match report.final_status.as_str() {
        "SUCCEEDED" if expects_rows => Err(error.context("the results were not read in time")),
        "SUCCEEDED" => Ok(writeln!(io::stdout(), "Application {} has finished", application.id())?),
        _ => Err(error),
    }
}

/// A script that sets no parallelism stays within the slots that the user has given the anchor, if any.
fn within_anchor_slots(options: &Options) -> Result<Options> {
    let (mut options, slots) = (options.clone(), options.get(&options::YARN_MASTER_SLOTS)?);
    if slots > 0 && options.get(&options::PARALLELISM_DEFAULT)? == 0 {
        options.0.insert(options::PARALLELISM_DEFAULT.name.to_owned(), slots.to_string());
    }
    Ok(options)
}

/// Returns whether the script is known to start no stream. What fails here may work in the cluster, which
/// reports it otherwise.
async fn is_batch(statements: &[Statement], options: &Options) -> bool {
    let reason = match timeout(REHEARSAL_TIMEOUT, has_stream(statements, options)).await {
        Ok(Ok(has_stream)) => return !has_stream,
        Ok(Err(error)) => error.to_string().lines().next().unwrap_or_default().to_owned(),
        Err(_) => format!("its tables were not found within {} s", REHEARSAL_TIMEOUT.as_secs()),
    };
    eprintln!(
        "[INFO] the script gets the containers of a stream, because it cannot be checked here: {reason}"
    );
    false
}

/// Runs the script's `SET` and DDL statements without lasting effect, and plans none of its jobs.
async fn has_stream(statements: &[Statement], options: &Options) -> Result<bool> {
    let target = Target::Cluster { parallelism: 1, max_slots: 1 };
    let connectors = connectors::open(&connectors::with_user_code(options))?;
    let mut session = Session::new(connectors, options.clone(), target);
    session.rehearse();
    session.use_catalog_stores(Arc::new(Folders::of(options)?), ParsedTables::default());
    for statement in statements {
        session.refresh_catalogs_for(statement).await?;
        match statement.kind() {
            StatementKind::Other => _ = session.execute(statement, job_id::random()).await?,
            _ if session.is_streaming(statement)? => return Ok(true),
            StatementKind::CreateTableAs => _ = session.prepare(statement).await?,
            StatementKind::Query | StatementKind::Insert | StatementKind::StatementSet => {}
        }
    }
    Ok(false)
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
