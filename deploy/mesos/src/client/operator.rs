//! Reads from the operator API. They need no subscription, so they do not disturb the cluster's leader.

use http::{Response, StatusCode};
use hyper::body::Incoming;

use super::{
    connection::{Connection, next_chunk, within},
    error::{Error, ServerFailure, excerpt},
    leader::Client,
};
use crate::protocol::{
    Agent, Frameworks, Tasks,
    operator::{self, Request, RequestType},
};

const PATH: &str = "/api/v1";
/// The master cannot filter, so a list covers the whole cluster.
const LIST_BYTES_MAX: usize = 256 << 20;
/// A list may take this many times as long as a short answer.
const LIST_TIMEOUT_FACTOR: u32 = 4;

impl Client {
    /// Lists the frameworks that the master knows.
    pub async fn frameworks(&self) -> Result<Frameworks, Error> {
        self.list(RequestType::GetFrameworks, "to list frameworks", |all| all.get_frameworks).await
    }

    /// Lists the tasks of all frameworks.
    pub async fn tasks(&self) -> Result<Tasks, Error> {
        self.list(RequestType::GetTasks, "to list tasks", |all| all.get_tasks).await
    }

    /// Lists the agents with their resources.
    pub async fn agents(&self) -> Result<Vec<Agent>, Error> {
        self.list(RequestType::GetAgents, "to list agents", |all| Some(all.get_agents?.agents)).await
    }

    async fn list<T>(
        &self,
        kind: RequestType,
        what: &'static str,
        part: fn(operator::Response) -> Option<T>,
    ) -> Result<T, Error> {
        let body = self.transport.encoding.encode(&Request { kind });
        let read = |connection: Connection, response: Response<Incoming>| async move {
            if response.status() != StatusCode::OK {
                let (status, text) = (response.status(), connection.text_of(response).await);
                return Err(connection.asked(what, None).answered(status, &text));
            }
            let encoding = connection.encoding_of(&response)?;
            let limit = connection.transport.answer_timeout * LIST_TIMEOUT_FACTOR;
            let body = within(limit, whole(response.into_body())).await?;
            let all = encoding.decode(&body).map_err(|error| {
                ServerFailure::Unavailable(format!("its answer cannot be read ({})", excerpt(&error.0)))
            })?;
            // An absent list is not an empty one, which would mean that the cluster does not exist.
            part(all).ok_or_else(|| connection.not_mesos(&format!("its answer to {kind} has no such list")))
        };
        self.ask_leader(PATH, body, read).await
    }
}

async fn whole(mut body: Incoming) -> Result<Vec<u8>, ServerFailure> {
    let mut bytes = Vec::new();
    while let Some(chunk) = next_chunk(&mut body).await? {
        if bytes.len() + chunk.len() > LIST_BYTES_MAX {
            return Err(ServerFailure::Unavailable(format!(
                "its answer exceeds {} MiB",
                LIST_BYTES_MAX >> 20
            )));
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}
