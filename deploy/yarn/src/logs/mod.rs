//! The logs of an application's containers: from the NodeManagers while it runs, and from HDFS afterwards.

mod tfile;
mod aggregated;
mod live;

use std::{collections::BTreeMap, time::Duration};

use tokio::{
    io::AsyncWrite,
    time::{Instant, sleep},
};

use crate::{application::Application, error::Error, id::ContainerId, rest::Report};

/// How long to wait for the logs of an application that has only just ended.
const AGGREGATION_TIMEOUT: Duration = Duration::from_secs(30);
const AGGREGATION_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Writes the logs of one container or of all, with a heading above each file.
///
/// While the application runs, a container that has ended is only included if it is asked for by id.
pub async fn copy(
    application: &Application,
    only: Option<ContainerId>,
    out: &mut (impl AsyncWrite + Unpin),
) -> Result<(), Error> {
    let id = application.id();
    if let Some(container) = only.filter(|container| container.application != id) {
        return Err(Error::Invalid(format!(
            "`{container}` belongs to `{}`, not `{id}`",
            container.application
        )));
    }
    let is_found = match application.report().await {
        Ok(report) if report.state.has_ended() => copy_ended(application, report, only, out).await?,
        Ok(_) => copy_running(application, only, out).await?,
        // Logs are usually kept for longer than the ResourceManager remembers an application.
        Err(unknown @ Error::UnknownApplication(_)) => {
            if !copy_aggregated(application, application.client.user(), only, out).await? {
                return Err(unknown);
            }
            true
        }
        Err(error) => return Err(error),
    };
    if !is_found {
        let subject = only.map_or(id.to_string(), |container| container.to_string());
        return Err(Error::Invalid(format!(
            "found no logs of `{subject}`; it has not started, its logs have expired, or \
             `yarn.nodemanager.remote-app-log-dir` differs from the cluster's"
        )));
    }
    Ok(())
}

async fn copy_running(
    application: &Application,
    only: Option<ContainerId>,
    out: &mut (impl AsyncWrite + Unpin),
) -> Result<bool, Error> {
    let resource_manager = application.client.resource_manager();
    let mut places = Vec::from_iter(resource_manager.containers(application.id()).await?);
    if let Some(only) = only {
        places.retain(|(container, _)| *container == only);
        if places.is_empty() {
            // The ResourceManager forgets where a container ran as soon as it ends.
            places.extend(resource_manager.nodes().await?.into_iter().map(|node| (only, node.http_address)));
        }
    }
    let (mut is_found, mut failures) = (false, BTreeMap::new());
    for (container, address) in places {
        // A dead node costs one timeout, however many containers it had.
        if failures.contains_key(&address) {
            continue;
        }
        match live::copy(&application.client, container, &address, out).await {
            Ok(true) if only.is_some() => return Ok(true),
            Ok(has_logs) => is_found |= has_logs,
            Err(error @ Error::Unavailable { .. }) => {
                failures.insert(address, error.to_string());
            }
            Err(error) => return Err(error),
        }
    }
    if !failures.is_empty() {
        let failures = Vec::from_iter(failures.into_values()).join("; ");
        return Err(Error::Invalid(format!(
            "cannot get the logs from every NodeManager ({failures}); look in `yarn.nodemanager.log-dirs` \
             there"
        )));
    }
    Ok(is_found)
}

async fn copy_ended(
    application: &Application,
    mut report: Report,
    only: Option<ContainerId>,
    out: &mut (impl AsyncWrite + Unpin),
) -> Result<bool, Error> {
    if report.log_aggregation == "DISABLED" {
        return Err(Error::Invalid(format!(
            "application `{}` has ended and `yarn.log-aggregation-enable` is off; look for its logs in \
             `yarn.nodemanager.log-dirs` on the nodes",
            report.id
        )));
    }
    let start = Instant::now();
    while matches!(report.log_aggregation.as_str(), "NOT_START" | "RUNNING")
        && start.elapsed() < AGGREGATION_TIMEOUT
    {
        sleep(AGGREGATION_POLL_INTERVAL).await;
        report = application.report().await?;
    }
    let is_found = copy_aggregated(application, &report.user, only, out).await?;
    if is_found && report.log_aggregation != "SUCCEEDED" {
        tracing::warn!("logs may be missing: their aggregation has the status `{}`", report.log_aggregation);
    }
    Ok(is_found)
}

async fn copy_aggregated(
    application: &Application,
    user: &str,
    only: Option<ContainerId>,
    out: &mut (impl AsyncWrite + Unpin),
) -> Result<bool, Error> {
    let mut is_found = false;
    for file in aggregated::find(application.client.site(), user, application.id()).await? {
        is_found |= aggregated::copy(&file, only, out).await?;
    }
    Ok(is_found)
}

fn heading(container: ContainerId, host: &str, file: &str) -> String {
    format!("==> {container} on {host}: {file} <==\n")
}
