//! The ResourceManager's RPC port for clients, which `yarn jar` uses too.

use std::time::Duration;

use futures::{StreamExt as _, stream::FuturesUnordered};
use prost::Message;
use thalweg_hadoop::{
    rpc::{self, Exception},
    token::Token,
};
use tokio::{net::TcpStream, time::timeout};

use crate::{
    error::{Error, chain},
    id::ApplicationId,
    identity::Identity,
    proto::{
        ApplicationReportProto, ApplicationSubmissionContextProto, GetApplicationReportRequestProto,
        GetApplicationReportResponseProto, GetClusterNodesRequestProto, GetClusterNodesResponseProto,
        GetNewApplicationResponseProto, GetQueueInfoRequestProto, GetQueueInfoResponseProto,
        KillApplicationRequestProto, NodeReportProto, NodeStateProto, QueueInfoProto,
        SubmitApplicationRequestProto, YarnApplicationStateProto,
    },
    report::{self, Report, State},
    rest::{Node, Queue, Size},
    site::Site,
};

const PROTOCOL: &str = "org.apache.hadoop.yarn.api.ApplicationClientProtocolPB";
/// How long a firewall that drops packets delays a command.
const PORT_TIMEOUT: Duration = Duration::from_secs(3);
/// `Q_RUNNING` of Hadoop's `QueueStateProto`.
const QUEUE_RUNNING: i32 = 2;

/// A client of whichever ResourceManager is active.
pub struct ClientProtocol(rpc::Client);

impl ClientProtocol {
    /// Fails unless a ResourceManager is active now and admits the user.
    pub async fn connect(site: &Site, identity: &Identity, settings: rpc::Settings) -> Result<Self, Error> {
        let mut addresses = site.client_addresses();
        let open = first_open(&addresses).await?;
        addresses.rotate_left(open);
        let client = Self(rpc::Client::new(PROTOCOL, addresses, identity.auth.clone(), settings));
        client.call::<()>("getClusterMetrics", &(), None).await?;
        Ok(client)
    }

    /// Returns an unused id, and the size of the largest container.
    pub async fn new_application(&self) -> Result<(ApplicationId, Size), Error> {
        let response: GetNewApplicationResponseProto = self.call("getNewApplication", &(), None).await?;
        let id = response.application_id.and_then(ApplicationId::from_proto);
        let id = id.ok_or_else(|| Error::Protocol("it has no application id".into()))?;
        let maximum = response.maximum_capability.unwrap_or_default();
        Ok((id, Size::maximum(maximum.memory, maximum.virtual_cores.map(i64::from))))
    }

    pub async fn submit(&self, context: &ApplicationSubmissionContextProto) -> Result<(), Error> {
        let request = SubmitApplicationRequestProto { application_submission_context: Some(context.clone()) };
        self.call("submitApplication", &request, None).await
    }

    pub async fn kill(&self, id: ApplicationId, reason: &str) -> Result<(), Error> {
        let request = KillApplicationRequestProto {
            application_id: Some(id.to_proto()),
            diagnostics: Some(reason.into()),
        };
        self.call("forceKillApplication", &request, Some(id)).await
    }

    pub async fn report(&self, id: ApplicationId) -> Result<Report, Error> {
        use YarnApplicationStateProto as Proto;
        let report = self.raw_report(id).await?;
        let known = |text: &str| if text == "N/A" { String::new() } else { text.to_owned() };
        let log_aggregation =
            report.log_aggregation_status.map(|_| report.log_aggregation_status().as_str_name());
        Ok(Report {
            id,
            user: report.user().into(),
            queue: report.queue().into(),
            state: match report.yarn_application_state() {
                Proto::New | Proto::NewSaving | Proto::Submitted => State::Submitted,
                Proto::Accepted => State::Accepted,
                Proto::Running => State::Running,
                Proto::Finished => State::Finished,
                Proto::Failed => State::Failed,
                Proto::Killed => State::Killed,
            },
            final_status: report.final_application_status().as_str_name().trim_start_matches("APP_").into(),
            diagnostics: known(report.diagnostics()),
            tracking_url: known(report.tracking_url()),
            master_address: (report.rpc_port() > 0)
                .then(|| format!("{}:{}", report.host(), report.rpc_port())),
            unmanaged: report.unmanaged_application(),
            log_aggregation: log_aggregation.unwrap_or_default().trim_start_matches("LOG_").into(),
        })
    }

    /// Returns an unmanaged application's token, which is there only between the attempt's launch and its
    /// registration.
    pub async fn attempt_token(&self, id: ApplicationId) -> Result<Option<Token>, Error> {
        Ok(self.raw_report(id).await?.am_rm_token)
    }

    pub async fn nodes(&self) -> Result<Vec<Node>, Error> {
        let request = GetClusterNodesRequestProto { node_states: vec![NodeStateProto::NsRunning.into()] };
        let response: GetClusterNodesResponseProto = self.call("getClusterNodes", &request, None).await?;
        Ok(response.node_reports.into_iter().map(node).collect())
    }

    pub async fn queues(&self) -> Result<Vec<Queue>, Error> {
        let request = GetQueueInfoRequestProto {
            queue_name: Some("root".into()),
            include_child_queues: Some(true),
            recursive: Some(true),
        };
        let response: GetQueueInfoResponseProto = self.call("getQueueInfo", &request, None).await?;
        Ok(response.queue_info.iter().flat_map(|root| leaves(root, "")).collect())
    }

    async fn raw_report(&self, id: ApplicationId) -> Result<ApplicationReportProto, Error> {
        let request = GetApplicationReportRequestProto { application_id: Some(id.to_proto()) };
        let response: GetApplicationReportResponseProto =
            self.call("getApplicationReport", &request, Some(id)).await?;
        response.application_report.ok_or(Error::UnknownApplication(id))
    }

    async fn call<Response: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
        application: Option<ApplicationId>,
    ) -> Result<Response, Error> {
        self.0.call(method, request).await.map_err(|error| match (&error, application) {
            (_, Some(id)) if error.is(Exception::ApplicationNotFound) => Error::UnknownApplication(id),
            (rpc::Error::Unreachable { address, source }, _) => {
                Error::NoResourceManager(format!("`{address}`: {source}"))
            }
            _ if error.is_transient() => Error::NoResourceManager(chain(&error)),
            (rpc::Error::Remote(exception), _) => {
                Error::Refused { status: None, reason: report::explain(&exception.to_string()) }
            }
            _ => Error::Invalid(chain(&error)),
        })
    }
}

/// Returns the index of an address that takes connections. A standby's port is closed.
async fn first_open(addresses: &[String]) -> Result<usize, Error> {
    let attempt = |index: usize| async move {
        let connected = timeout(PORT_TIMEOUT, TcpStream::connect(addresses[index].as_str())).await;
        (index, connected.unwrap_or_else(|elapsed| Err(elapsed.into())))
    };
    let mut attempts: FuturesUnordered<_> = (0..addresses.len()).map(attempt).collect();
    let mut failures = Vec::new();
    while let Some((index, connected)) = attempts.next().await {
        match connected {
            Ok(_) => return Ok(index),
            Err(error) => failures.push(format!("`{}`: {error}", addresses[index])),
        }
    }
    Err(Error::NoResourceManager(failures.join("; ")))
}

fn node(report: NodeReportProto) -> Node {
    let id = report.node_id.unwrap_or_default();
    let (used, total) = (report.used.unwrap_or_default(), report.capability.unwrap_or_default());
    Node {
        id: format!("{}:{}", id.host(), id.port()),
        host: id.host().into(),
        rack: report.rack_name.unwrap_or_default(),
        http_address: report.http_address.unwrap_or_default(),
        free_memory_mb: total.memory() - used.memory(),
        used_memory_mb: used.memory(),
        free_vcores: (total.virtual_cores() - used.virtual_cores()).into(),
        used_vcores: used.virtual_cores().into(),
        labels: report.node_labels,
    }
}

/// Depending on the scheduler, a queue's name is its whole path or the last part.
fn leaves(queue: &QueueInfoProto, parent: &str) -> Vec<Queue> {
    let path = format!("{parent}{}", queue.queue_name().trim_start_matches(parent));
    if !queue.child_queues.is_empty() {
        return queue.child_queues.iter().flat_map(|child| leaves(child, &format!("{path}."))).collect();
    }
    let load = queue.queue_statistics.unwrap_or_default();
    vec![Queue {
        path,
        pending_containers: load.pending_containers().max(0).unsigned_abs(),
        used_memory_mb: load.allocated_memory_mb(),
        free_memory_mb: load.available_memory_mb().max(0),
        is_stopped: queue.state.is_some_and(|state| state != QUEUE_RUNNING),
        limit_mb: None,
        default_priority: 0,
    }]
}
