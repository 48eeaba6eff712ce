//! Creates, finds, starts and stops applications.

use anyhow::{Context as _, Result};
use thalweg_client::script;
use thalweg_graph::Options;
use thalweg_process::interrupt::{Interrupted, Shutdown, interruptible};
use thalweg_yarn::{
    application::{Application, Client},
    id::ApplicationId,
    launch::Script,
    submit,
};

use super::cluster::{Cluster, progress};

/// Obtains the id for a new application.
pub async fn create(options: &Options) -> Result<Application> {
    Ok(Client::connect(options).await?.new_application().await?)
}

/// Like [`create`], for a script of batch jobs.
pub async fn create_for_batch(options: &Options) -> Result<Application> {
    Ok(Client::connect(options).await?.new_batch_application().await?)
}

/// Looks up an application that was submitted earlier.
pub async fn find(id: ApplicationId, options: &Options) -> Result<Application> {
    Ok(Client::connect(options).await?.application(id).await?)
}

/// Submits a new application, which is a session unless it has a script, and waits until it takes jobs.
/// A signal kills it.
pub async fn start(
    application: &Application,
    options: &Options,
    script: Option<Script>,
    shutdown: &mut Shutdown,
) -> Result<Cluster> {
    let started = interruptible(shutdown, submit_and_connect(application, options, script)).await;
    if started.as_ref().is_err_and(|error| error.is::<Interrupted>()) {
        eprintln!("Killing application {}", application.id());
        interruptible(shutdown, application.kill("the submitter was interrupted")).await?;
    }
    started
}

async fn submit_and_connect(
    application: &Application,
    options: &Options,
    script: Option<Script>,
) -> Result<Cluster> {
    let id = application.id();
    let binary = thalweg_deploy::own_binary().context("cannot find this program's file")?;
    submit::managed(application, &binary, script, progress).await?;
    eprintln!("Submitted application {id}");
    let connecting = async {
        application.wait_until_accepted(progress).await?;
        let cluster = Cluster::connect(application, options).await?;
        // The leader accepts the submitter's token only once it is ready for jobs.
        cluster.rest.slots().await?;
        // YARN reports no URL while the application is queued.
        if let Ok(report) = application.report().await
            && !report.tracking_url.is_empty()
        {
            eprintln!("Tracking URL: {}", report.tracking_url);
        }
        anyhow::Ok(cluster)
    };
    connecting.await.map_err(|error| match error.downcast_ref() {
        Some(thalweg_yarn::Error::Ended(_)) => error,
        _ => error.context(format!(
            "lost track of the application (`thalweg yarn-session --stop -id {id}` ends it)"
        )),
    })
}

/// Ends an application and waits for that. One that is still queued or has no leader is killed.
pub async fn stop(application: &Application, options: &Options) -> Result<()> {
    if !application.report().await?.state.has_ended() {
        // Reading the manifest also keeps a mistyped id from killing an application of another kind.
        let outcome = script::outcome_of_stop(application.directory().manifest().await?.script.is_some());
        let reason = outcome.diagnostics.clone();
        if application.directory().members().await?.is_empty() {
            application.kill(&reason).await?;
        } else if let Err(error) =
            async { Cluster::connect(application, options).await?.finish(outcome).await }.await
        {
            eprintln!("[WARNING] {error:#}\nKilling application {}", application.id());
            application.kill(&reason).await?;
        }
    }
    application.wait_until_ended().await?;
    Ok(())
}
