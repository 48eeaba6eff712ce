//! The ResourceManager's REST API.

mod json;
mod queue;
mod failover;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use http::{Method, StatusCode};
use serde_json::{Value, json};
use thalweg_hadoop::token::Token;

pub use crate::report::{Report, State};
use crate::{
    error::Error,
    http::Http,
    id::{ApplicationId, ContainerId},
    site::Site,
};
use failover::Servers;
use json::{items, number, text, unwrapped};
pub use queue::Queue;

/// A client of whichever ResourceManager is active.
#[derive(Clone)]
pub struct ResourceManager {
    servers: Arc<Servers>,
    do_as: Option<String>,
}

/// A running NodeManager.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// Its RPC address.
    pub id: String,
    pub host: String,
    pub rack: String,
    pub http_address: String,
    pub free_memory_mb: i64,
    pub used_memory_mb: i64,
    pub free_vcores: i64,
    pub used_vcores: i64,
    pub labels: Vec<String>,
}

/// The resources of a container.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Size {
    pub memory_mb: i64,
    pub vcores: i64,
}

impl ResourceManager {
    pub(crate) fn new(site: &Site, http: Http, retry_timeout: Duration) -> Result<Self, Error> {
        let servers = Servers { http, urls: site.web_servers()?, active: 0.into(), retry_timeout };
        Ok(Self { servers: Arc::new(servers), do_as: None })
    }

    /// Returns an application's current state.
    pub async fn report(&self, id: ApplicationId) -> Result<Report, Error> {
        let answer = self.get(&format!("apps/{id}")).await.map_err(|error| or_unknown(error, id))?;
        let field = |name| text(&answer["app"][name]);
        let state = match field("state").as_str() {
            "NEW" | "NEW_SAVING" | "SUBMITTED" => State::Submitted,
            "ACCEPTED" => State::Accepted,
            "RUNNING" => State::Running,
            "FINISHED" => State::Finished,
            "FAILED" => State::Failed,
            "KILLED" => State::Killed,
            other => return Err(Error::Protocol(format!("the application's state is `{other}`"))),
        };
        Ok(Report {
            id,
            user: field("user"),
            queue: field("queue"),
            state,
            final_status: field("finalStatus"),
            diagnostics: field("diagnostics"),
            tracking_url: field("trackingUrl"),
            unmanaged: field("unmanagedApplication") == "true",
            log_aggregation: field("logAggregationStatus"),
        })
    }

    /// Returns the NodeManagers that take containers.
    pub async fn nodes(&self) -> Result<Vec<Node>, Error> {
        let node = |node: &Value| Node {
            id: text(&node["id"]),
            host: text(&node["nodeHostName"]),
            rack: text(&node["rack"]),
            http_address: text(&node["nodeHTTPAddress"]),
            free_memory_mb: number(&node["availMemoryMB"]).unwrap_or(0),
            used_memory_mb: number(&node["usedMemoryMB"]).unwrap_or(0),
            free_vcores: number(&node["availableVirtualCores"]).unwrap_or(0),
            used_vcores: number(&node["usedVirtualCores"]).unwrap_or(0),
            labels: items(&node["nodeLabels"]).iter().map(text).collect(),
        };
        let answer = self.get("nodes?states=RUNNING").await?;
        Ok(items(&answer["nodes"]["node"]).iter().map(node).collect())
    }

    /// Returns the queues that take applications.
    pub async fn queues(&self) -> Result<Vec<Queue>, Error> {
        let (scheduler, metrics) = tokio::try_join!(self.get("scheduler"), self.get("metrics"))?;
        Ok(queue::leaves(&scheduler, &metrics))
    }

    /// Says why an application waits for a container, with its queue's load if the user may see that.
    pub(crate) async fn explain_wait(&self, report: &Report) -> String {
        queue::explain_wait(&report.queue, &report.diagnostics, &self.queues().await.unwrap_or_default())
    }

    /// Obtains a token for the ResourceManager's RPC port. Only a cluster with Kerberos issues one.
    pub async fn delegation_token(&self) -> Result<Token, Error> {
        let body = json!({"renewer": self.do_as.as_deref().unwrap_or_default()});
        let answer = self.call(Method::POST, "delegation-token", &body.to_string()).await?;
        Token::from_url_string(&text(&unwrapped(&answer)["token"]))
            .map_err(|_| Error::Protocol("it has no valid delegation token".into()))
    }

    pub(crate) fn acting_as(&self, user: &str) -> Self {
        Self { servers: Arc::clone(&self.servers), do_as: Some(user.into()) }
    }

    pub(crate) fn http(&self) -> &Http {
        &self.servers.http
    }

    /// Returns the user that the cluster's `auth_to_local` rules make of the caller, if the server tells.
    pub(crate) async fn caller(&self) -> Result<Option<String>, Error> {
        match self.get("userinfo").await {
            Ok(answer) => {
                Ok(Some(text(&unwrapped(&answer)["requestedUser"])).filter(|user| !user.is_empty()))
            }
            Err(Error::Protocol(_) | Error::Refused { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns an unused id, and the size of the largest container.
    pub(crate) async fn new_application(&self) -> Result<(ApplicationId, Size), Error> {
        let answer = self.call(Method::POST, "apps/new-application", "").await?;
        let answer = unwrapped(&answer);
        let id = text(&answer["application-id"]).parse();
        let id = id.map_err(|_| Error::Protocol("it has no application id".into()))?;
        // The maximum is 0 while the cluster has no nodes.
        let maximum = |name| {
            number(&answer["maximum-resource-capability"][name]).filter(|&n| n > 0).unwrap_or(i64::MAX)
        };
        Ok((id, Size { memory_mb: maximum("memory"), vcores: maximum("vCores") }))
    }

    /// Returns the priority of applications that ask for none, or 0 if the user may not see the queue.
    pub(crate) async fn default_priority(&self, queue: &str) -> Result<i64, Error> {
        match self.get("scheduler").await {
            Err(Error::Protocol(_) | Error::Refused { .. }) => Ok(0),
            scheduler => Ok(queue::default_priority(&scheduler?, queue)),
        }
    }

    /// Submits an application unless its id is in use. The scheduler may still reject it.
    pub(crate) async fn submit(&self, context: &Value) -> Result<(), Error> {
        self.call(Method::POST, "apps", &context.to_string()).await.map(drop)
    }

    /// Starts to kill an application.
    pub(crate) async fn kill(&self, id: ApplicationId, reason: &str) -> Result<(), Error> {
        let body = json!({"state": "KILLED", "diagnostics": reason}).to_string();
        let answer = self.call(Method::PUT, &format!("apps/{id}/state"), &body).await;
        answer.map(drop).map_err(|error| or_unknown(error, id))
    }

    /// Returns the live containers and every attempt's ApplicationMaster, with their nodes' web addresses.
    pub(crate) async fn containers(&self, id: ApplicationId) -> Result<BTreeMap<ContainerId, String>, Error> {
        let attempts = self.get(&format!("apps/{id}/appattempts")).await?;
        let attempts = items(&attempts["appAttempts"]["appAttempt"]);
        let Some(last) = attempts.iter().max_by_key(|attempt| number(&attempt["id"])) else {
            return Ok(BTreeMap::new());
        };
        let live =
            self.get(&format!("apps/{id}/appattempts/{}/containers", text(&last["appAttemptId"]))).await?;
        let live = items(&live.get("containers").unwrap_or(&live)["container"]);
        let place =
            |item: &Value| Some((text(&item["containerId"]).parse().ok()?, text(&item["nodeHttpAddress"])));
        Ok(attempts.iter().chain(live).filter_map(place).collect())
    }

    async fn get(&self, path: &str) -> Result<Value, Error> {
        self.call(Method::GET, path, "").await
    }

    async fn call(&self, method: Method, path: &str, json: &str) -> Result<Value, Error> {
        self.servers.call(method, path, self.do_as.as_deref(), json).await
    }
}

impl fmt::Debug for ResourceManager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.servers.urls.iter().map(url::Url::as_str)).finish()
    }
}

fn or_unknown(error: Error, id: ApplicationId) -> Error {
    match error {
        Error::Refused { status: StatusCode::NOT_FOUND, .. } => Error::UnknownApplication(id),
        other => other,
    }
}
