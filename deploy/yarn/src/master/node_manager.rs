//! Starts, checks and stops a batch of containers on one NodeManager.

use std::time::Duration;

use thalweg_deploy::system::{Cause, Event, Role};
use thalweg_graph::options::{PROCESS_MEMORY, TASK_SLOTS, WORKER_ID};
use thalweg_hadoop::{
    credentials::Credentials,
    rpc::{self, Auth, Client, Exception},
};
use tokio::time::{Instant, sleep};

use super::{
    error::chain,
    events::{self, fleet_id},
    negotiation::{Batch, Container},
};
use crate::{
    id::ContainerId,
    launch::Manifest,
    proto::{
        ContainerExceptionMapProto, ContainerIdProto, ContainerStateProto, GetContainerStatusesRequestProto,
        GetContainerStatusesResponseProto, StartContainerRequestProto, StartContainersRequestProto,
        StartContainersResponseProto, StopContainersRequestProto, StopContainersResponseProto,
    },
};

const PROTOCOL: &str = "org.apache.hadoop.yarn.api.ContainerManagementProtocolPB";
/// How long to wait for a NodeManager that is away. After that, another container is the faster way. One that
/// has taken the call gets Hadoop's full RPC timeout, because a large batch is slow on a busy node.
const RETRY_FOR: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(500);

pub(super) struct NodeManager {
    node: String,
    containers: Vec<Container>,
    client: Client,
}

impl NodeManager {
    pub fn new(Batch { node, token, containers, .. }: Batch, settings: &rpc::Settings) -> Self {
        let settings = rpc::Settings { retry_for: RETRY_FOR, ..settings.clone() };
        let client = Client::new(PROTOCOL, vec![node.clone()], Auth::Token(token), settings);
        Self { node, containers, client }
    }

    /// Returns `Started` or `Lost` for each container.
    pub async fn start(
        &self,
        manifest: &Manifest,
        job_managers: &[String],
        tokens: &Credentials,
    ) -> Vec<Event> {
        let requests = self.containers.iter().map(|container| {
            let arguments = arguments(container, job_managers);
            StartContainerRequestProto {
                container_launch_context: Some(manifest.launch_context(
                    container.shape.role,
                    &arguments,
                    tokens,
                )),
                container_token: Some(container.token.clone()),
            }
        });
        let request = StartContainersRequestProto { start_container_request: requests.collect() };
        let response = self.start_when_ready(&request).await.map_err(|error| chain(&error));
        let event = |id| {
            let refusal = match &response {
                Ok(response) => failure(&response.failed_requests, id),
                Err(error) => Some(error.as_str()),
            };
            refusal.map_or(Event::Started(fleet_id(id)), |text| events::launch_refused(id, &self.node, text))
        };
        self.containers.iter().map(|container| event(container.id)).collect()
    }

    /// Returns `Lost` for each container that is certain to have ended.
    pub async fn check(&self) -> Result<Vec<Event>, rpc::Error> {
        let request = GetContainerStatusesRequestProto { container_id: self.ids() };
        let response: GetContainerStatusesResponseProto =
            self.client.call("getContainerStatuses", &request).await?;
        let ending = |id| match response.status.iter().find(|status| names(&status.container_id, id)) {
            Some(status) => {
                (status.state() == ContainerStateProto::CComplete).then(|| events::completion(status))
            }
            None => failure(&response.failed_requests, id)
                .is_none_or(|text| text.contains("is not handled by") || text.contains("recently stopped"))
                .then(|| (Cause::Withdrawn, "it ended while YARN could not report that".to_owned())),
        };
        let lost = |id| ending(id).map(|(cause, reason)| events::lost(id, cause, reason));
        Ok(self.containers.iter().filter_map(|container| lost(container.id)).collect())
    }

    pub async fn stop(&self) -> Result<(), rpc::Error> {
        let request = StopContainersRequestProto { container_id: self.ids() };
        self.client.call("stopContainers", &request).await.map(|_: StopContainersResponseProto| ())
    }

    async fn start_when_ready(
        &self,
        request: &StartContainersRequestProto,
    ) -> Result<StartContainersResponseProto, rpc::Error> {
        let deadline = Instant::now() + RETRY_FOR;
        loop {
            match self.client.call("startContainers", request).await {
                Err(error) if error.is(Exception::NodeManagerNotReady) && Instant::now() < deadline => {
                    sleep(RETRY_DELAY).await;
                }
                result => return result,
            }
        }
    }

    fn ids(&self) -> Vec<ContainerIdProto> {
        self.containers.iter().map(|container| container.id.to_proto()).collect()
    }
}

fn arguments(Container { id, shape, .. }: &Container, job_managers: &[String]) -> Vec<String> {
    let mut arguments = vec!["--jobmanager".to_owned(), job_managers.join(",")];
    if shape.role == Role::Worker {
        let options = [
            format!("{}={id}", WORKER_ID.name),
            format!("{}={}", TASK_SLOTS.name, shape.slots),
            format!("{}={}", PROCESS_MEMORY.name, shape.memory_bytes),
        ];
        arguments.extend(options.into_iter().flat_map(|option| ["-D".to_owned(), option]));
    }
    arguments
}

fn failure(failures: &[ContainerExceptionMapProto], id: ContainerId) -> Option<&str> {
    let failure = failures.iter().find(|failure| names(&failure.container_id, id))?;
    Some(failure.exception.as_ref().map_or("no reason given", |exception| exception.message()))
}

fn names(proto: &Option<ContainerIdProto>, id: ContainerId) -> bool {
    proto.as_ref().and_then(ContainerId::from_proto) == Some(id)
}
