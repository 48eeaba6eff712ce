//! Waits until a majority of a new cluster's members answers, and fails as soon as one of them cannot start.

use std::{
    ops::ControlFlow::{self, Break, Continue},
    time::Duration,
};

use futures::future::join_all;
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{Event, PersistentVolumeClaim, Pod},
};
use kube::api::ListParams;
use thalweg_deploy::{hosted::Tunnel, system::Role};
use thalweg_graph::options;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::{Instant, timeout},
};

use super::deadline::Deadline;
use crate::{
    api_server::ApiServer,
    error::Error,
    kubeconfig::ClientLocation,
    names::CONTROL_PORT,
    owner::Owner,
    pod::{PodStatus, State},
};

/// How often Events are read. Only they tell why a pod is missing, or cannot mount its volumes.
const EVENTS_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// How a start has ended, unless it failed.
pub enum Started {
    Reachable,
    /// The cluster has been deleted, perhaps by its own script's end.
    Gone,
}

/// A cluster whose StatefulSet has just got its replicas.
pub struct Start<'a> {
    pub server: &'a ApiServer,
    pub owner: &'a Owner,
    pub members: usize,
}

/// What Events said when they were last read.
struct Warnings {
    due: Instant,
    last: Option<String>,
}

impl Start<'_> {
    pub async fn wait(&self, deadline: &Deadline) -> Result<Started, Error> {
        let mut warnings = Warnings { due: Instant::now() + EVENTS_INTERVAL, last: None };
        loop {
            let obstacle = match self.look(&mut warnings).await {
                Ok(Break(started)) => return Ok(started),
                Ok(Continue(obstacle)) => obstacle,
                Err(error @ Error::Unavailable { .. }) => error.to_string(),
                Err(error) => return Err(error),
            };
            deadline.wait(obstacle).await?;
        }
    }

    /// Returns how the start has ended, or what is still missing.
    async fn look(&self, warnings: &mut Warnings) -> Result<ControlFlow<Started, String>, Error> {
        let mut pods = self.server.labelled::<Pod>(&self.owner.id.role_selector(Role::JobManager)).await?;
        pods.retain(|pod| self.owner.owns(&pod.metadata) && pod.metadata.deletion_timestamp.is_none());
        let statuses: Vec<_> = pods.iter().map(PodStatus::of).collect();
        // A pod without a node may get one from an autoscaler.
        let is_hopeless = |pod: &&PodStatus| matches!(pod.state, State::Blocked { .. }) || pod.has_failed();
        if let Some(complaint) = statuses.iter().filter(is_hopeless).find_map(PodStatus::complaint) {
            return Err(Error::Stuck(complaint));
        }
        let answers = join_all(statuses.iter().map(|pod| self.answers(pod))).await;
        let answering =
            answers.into_iter().collect::<Result<Vec<_>, _>>()?.into_iter().filter(|yes| *yes).count();
        if answering > self.members / 2 {
            return Ok(Break(Started::Reachable));
        }
        if Instant::now() >= warnings.due {
            let set = self.server.get::<StatefulSet>(self.owner.id.as_str()).await?;
            if set.is_none_or(|set| Owner::stateful_set(&self.owner.id, &set) != *self.owner) {
                return Ok(Break(Started::Gone));
            }
            *warnings =
                Warnings { last: self.read_warnings(&pods).await?, due: Instant::now() + EVENTS_INTERVAL };
        }
        let complaint = warnings.last.clone().or_else(|| statuses.iter().find_map(PodStatus::complaint));
        Ok(Continue(
            complaint.unwrap_or_else(|| format!("{answering} of {} JobManagers have started", self.members)),
        ))
    }

    /// Asks the process itself, because the kubelet takes up to a second to report it, and longer to probe it.
    async fn answers(&self, pod: &PodStatus) -> Result<bool, Error> {
        let probe = async {
            let mut stream: Box<dyn Tunnel> = match self.server.location {
                ClientLocation::Inside => {
                    Box::new(TcpStream::connect((pod.ip.as_deref()?, CONTROL_PORT)).await.ok()?)
                }
                ClientLocation::Outside => match self.server.forward(&pod.name, CONTROL_PORT).await {
                    Err(error @ Error::Forbidden { .. }) => return Some(Err(error)),
                    result => result.ok()?,
                },
            };
            stream.write_all(b"HEAD /probe HTTP/1.0\r\n\r\n").await.ok()?;
            stream.read_u8().await.ok().map(|_| Ok(true))
        };
        if pod.node.is_empty() {
            return Ok(false);
        }
        // With TLS, the port may close without a word.
        timeout(PROBE_TIMEOUT, probe).await.ok().flatten().unwrap_or(Ok(pod.is_ready))
    }

    /// Fails on a warning that waiting will not mend, and returns the last of the others.
    async fn read_warnings(&self, pods: &[Pod]) -> Result<Option<String>, Error> {
        let selector = self.owner.id.role_selector(Role::JobManager);
        // Without the right to read these, the wait only lacks its explanation.
        let claims = self.server.labelled::<PersistentVolumeClaim>(&selector).await.unwrap_or_default();
        let claims =
            claims.iter().filter(|claim| claim.spec.as_ref().is_some_and(|spec| spec.volume_name.is_none()));
        let objects = pods.iter().map(|pod| &pod.metadata).chain(claims.map(|claim| &claim.metadata));
        let mut last = None;
        for uid in objects.filter_map(|object| object.uid.as_ref()).chain([&self.owner.uid]) {
            let selection = ListParams::default().fields(&format!("involvedObject.uid={uid}"));
            for event in self.server.list::<Event>(selection).await.unwrap_or_default() {
                last = judge(&event)?.or(last);
            }
        }
        Ok(last)
    }
}

fn judge(event: &Event) -> Result<Option<String>, Error> {
    let (Some(reason), Some(message)) = (event.reason.as_deref(), event.message.as_deref()) else {
        return Ok(None);
    };
    let name = event.involved_object.name.as_deref().unwrap_or_default();
    let message = message.trim_end_matches('.');
    let why = message.split_once(" is forbidden: ").map(|(_, why)| why.to_owned());
    let action = format!("create the JobManagers of `{name}`");
    let no_volume = || {
        Error::Stuck(format!(
            "the volume claim `{name}` gets no volume: {message}. Set `{}`, or set `{}` to 0",
            options::KUBERNETES_STORAGE_CLASS.name,
            options::KUBERNETES_VOLUME_SIZE.name
        ))
    };
    match (reason, why) {
        ("FailedCreate", Some(message)) if message.contains("exceeded quota") => {
            Err(Error::Quota { action, message })
        }
        ("FailedCreate", Some(message)) if !message.contains("status unknown") => {
            Err(Error::Denied { action, message })
        }
        ("FailedCreate", None) if message.contains(" is invalid") => {
            Err(Error::Malformed { action, message: message.to_owned() })
        }
        ("FailedBinding", _) if message.contains("no storage class") => Err(no_volume()),
        ("ProvisioningFailed", _) if message.ends_with("not found") => Err(no_volume()),
        ("FailedMount", _) if message.ends_with("not found") => {
            Err(Error::Stuck(format!("pod `{name}` cannot start: {message}. Create what is missing")))
        }
        // The pod's own status says more.
        ("FailedScheduling" | "Unhealthy", _) => Ok(None),
        _ => Ok((event.type_.as_deref() == Some("Warning")).then(|| format!("`{name}` reports: {message}"))),
    }
}
