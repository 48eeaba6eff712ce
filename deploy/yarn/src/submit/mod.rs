//! Submits an application: stages its files, hands it to the ResourceManager, and sweeps up old ones.

mod inheritance;
mod package;

use std::{fs, path::Path};

use serde_json::{Value, json};
use thalweg_deploy::launch::random_secret;
use thalweg_graph::{Options, options};
use thalweg_rpc::secret::ClusterSecret;

use crate::{
    application::{Application, Client},
    error::Error,
    hdfs_tokens,
    launch::{Manifest, Script},
    sizes, staging,
};
use package::Package;

const SESSION_NAME: &str = "Thalweg session";

/// Submits an application whose JobManagers run in containers. Without a script, it is a session.
///
/// The scheduler can still reject it, which [`Application::locate`] reports.
pub async fn managed(
    application: &Application,
    binary: &Path,
    script: Option<Script>,
    mut progress: impl FnMut(&str),
) -> Result<(), Error> {
    let client = &application.client;
    let mut context = context(application, script.as_ref().map_or(SESSION_NAME, |script| &script.name))?;
    add_anchor_settings(&mut context, &client.options)?;
    let credentials = hdfs_tokens::obtain_for_submission(client.site().conf(), &client.options).await?;
    let mut package = Package::new(application, random_secret(), script).await?;
    package.add_keytab()?;
    let submit = async {
        let (manifest, priority) = tokio::join!(package.stage(binary, &mut progress), priority(client));
        context["am-container-spec"] = manifest?.anchor_spec(&credentials);
        context["priority"] = priority?.into();
        client.resource_manager().submit(&context).await
    };
    let submitted = submit.await;
    if submitted.is_err() {
        application.clean_up().await;
    }
    // Leftovers may be what has used up the quota, so a refusal by HDFS is a reason to sweep too.
    if matches!(submitted, Ok(()) | Err(Error::Hdfs { is_transient: false, .. })) {
        staging::sweep(&application.root, client.resource_manager(), application.id()).await;
    }
    submitted
}

/// Submits an application for JobManagers that run outside YARN.
///
/// A new leader can repeat the call and gets the same manifest. For that reason, a failure leaves the
/// staging directory in place.
pub async fn unmanaged(application: &Application, binary: &Path) -> Result<Manifest, Error> {
    let (client, directory) = (&application.client, application.directory());
    let mut context = context(application, SESSION_NAME)?;
    if directory.find_manifest().await?.is_none() {
        let package = Package::new(application, cluster_secret(&client.options)?, None).await?;
        package.stage(binary, &mut |step| tracing::info!("{step}")).await?;
    }
    // If a former leader was staging too, the manifest in HDFS is the one that counts.
    let manifest = directory.manifest().await?;
    context["priority"] = priority(client).await?.into();
    context["unmanaged-AM"] = true.into();
    context["max-app-attempts"] = 1.into();
    context["am-container-spec"] = manifest.unmanaged_spec();
    client.resource_manager().submit(&context).await?;
    staging::sweep(&application.root, client.resource_manager(), application.id()).await;
    Ok(manifest)
}

/// Returns the part of the submission context that both forms share.
fn context(application: &Application, default_name: &str) -> Result<Value, Error> {
    let options = &application.client.options;
    let name = options.get(&options::YARN_APPLICATION_NAME)?;
    let mut context = json!({
        "application-id": application.id().to_string(),
        "application-name": if name.is_empty() { default_name } else { &name },
        "application-type": options.get(&options::YARN_APPLICATION_TYPE)?,
        "queue": options.get(&options::YARN_QUEUE)?,
        "keep-containers-across-application-attempts": true,
    });
    let tags = options.get(&options::YARN_TAGS)?;
    let tags: Vec<_> = tags.split(',').map(str::trim).filter(|tag| !tag.is_empty()).collect();
    if !tags.is_empty() {
        context["application-tags"] = json!({"tag": tags});
    }
    let label = options.get(&options::YARN_NODE_LABEL)?;
    if !label.is_empty() {
        // Before Hadoop 3.4, the ApplicationMaster does not inherit the application's label.
        context["am-container-node-label-expression"] = label.as_str().into();
        context["app-node-label-expression"] = label.into();
    }
    Ok(context)
}

/// Returns the priority to submit with. REST has no way to leave it unset: the scheduler would take -1 as
/// it is, and serve the application after all others.
async fn priority(client: &Client) -> Result<i64, Error> {
    match client.options.get(&options::YARN_PRIORITY)? {
        -1 => client.resource_manager().default_priority(&client.options.get(&options::YARN_QUEUE)?).await,
        priority => Ok(priority.into()),
    }
}

fn add_anchor_settings(context: &mut Value, options: &Options) -> Result<(), Error> {
    let replicas = options.get(&options::YARN_JOB_MANAGERS)?;
    if ![1, 3, 5].contains(&replicas) {
        return Err(Error::option(options::YARN_JOB_MANAGERS.name, replicas, "1, 3 or 5"));
    }
    // A lone JobManager's state dies with it, so a second attempt would have nothing to join.
    let attempts = if replicas == 1 { 1 } else { options.get(&options::YARN_ATTEMPTS)? };
    let size = sizes::anchor(options)?;
    context["resource"] = json!({"memory": size.memory_mb, "vCores": size.vcores});
    context["max-app-attempts"] = i32::try_from(attempts).unwrap_or(i32::MAX).into();
    context["attempt-failures-validity-interval"] = options.get(&options::YARN_ATTEMPT_VALIDITY_MS)?.into();
    Ok(())
}

/// Returns the text of a standing cluster's secret.
fn cluster_secret(options: &Options) -> Result<String, Error> {
    if ClusterSecret::from_options(options)?.is_none() {
        return Err(Error::Invalid(
            "workers on YARN need a cluster secret; set `security.cluster.secret-file`".into(),
        ));
    }
    match options.get(&options::CLUSTER_SECRET_FILE)?.as_str() {
        "" => Ok(options.get(&options::CLUSTER_SECRET)?),
        path => fs::read_to_string(path).map_err(Error::file("read", path)),
    }
}
