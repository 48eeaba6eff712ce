//! The client side of the Raft RPCs. Each is an HTTP POST to another member's control port.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use bytes::Bytes;
use http::{Method, Request, StatusCode, header};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_util::{client::legacy::Client, rt::TokioExecutor};
use openraft::{
    BasicNode,
    error::{InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, Unreachable},
    network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory},
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
        VoteRequest, VoteResponse,
    },
};
use serde::{Serialize, de::DeserializeOwned};
use thalweg_rpc::trust::{self, Connector, Trust};

use super::{
    election::PreVote,
    encoding::{self, Format},
    types::TypeConfig,
};

const RESPONSE_BYTES_MAX: usize = 1 << 20;
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Delay before retrying an unreachable member.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The path prefix of the RPCs. The next segment names the RPC, as in `/internal/quorum/vote`.
pub const CALL_PATH: &str = "/internal/quorum";

/// Why an RPC failed.
#[derive(Debug, thiserror::Error)]
enum CallError {
    #[error("cannot reach {address}")]
    Connect { address: String, source: hyper_util::client::legacy::Error },
    #[error("{address} did not answer within {} ms", timeout.as_millis())]
    Timeout { address: String, timeout: Duration },
    #[error("{address} answered {status}: {text}")]
    Status { address: String, status: StatusCode, text: String },
    #[error("the answer of {address} cannot be read")]
    Body { address: String, source: Box<dyn std::error::Error + Send + Sync> },
    #[error("invalid request or response: {0}")]
    Encoding(#[from] encoding::Error),
}

impl CallError {
    /// Returns the reason if this is an authentication failure, in either direction.
    fn refusal(&self) -> Option<String> {
        match self {
            CallError::Connect { source, .. } => {
                let mut causes =
                    std::iter::successors(std::error::Error::source(source), |cause| cause.source());
                let refusal = causes.find_map(|cause| cause.downcast_ref::<trust::Error>())?;
                refusal.is_refusal().then(|| refusal.to_string())
            }
            CallError::Status { status: StatusCode::UNAUTHORIZED, text, .. } => Some(text.clone()),
            _ => None,
        }
    }
}

/// Creates the RPC clients for other members. They share one connection pool.
#[derive(Clone)]
pub struct Calls {
    client: Client<Connector, Full<Bytes>>,
}

impl Calls {
    /// Creates the pool. Connections are opened on first use and authenticated with `trust`.
    pub fn new(trust: Trust) -> Self {
        let connector = Connector { trust, timeout: CONNECT_TIMEOUT };
        Self { client: Client::builder(TokioExecutor::new()).build(connector) }
    }
}

impl Calls {
    /// Returns a client for the member `target`.
    pub fn peer(&self, target: u64, node: &BasicNode) -> Peer {
        Peer {
            client: self.client.clone(),
            target,
            address: node.addr.clone(),
            auth_failed: AtomicBool::new(false),
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Calls {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> Peer {
        self.peer(target, node)
    }
}

/// The RPC client for one other member.
pub struct Peer {
    client: Client<Connector, Full<Bytes>>,
    target: u64,
    address: String,
    /// Whether the last RPC failed authentication.
    auth_failed: AtomicBool,
}

type Rpc<E> = RPCError<u64, BasicNode, RaftError<u64, E>>;

impl Peer {
    /// Sends a pre-vote request. No response counts as a denial.
    pub async fn would_vote(&self, message: &PreVote, timeout: Duration) -> bool {
        match self.post("would-vote", Format::Plain, message, timeout).await {
            Ok(response) => response,
            // The peer runs a build without pre-vote. Let the real election decide.
            Err(CallError::Status { status: StatusCode::NOT_FOUND, .. }) => true,
            Err(error) => {
                tracing::debug!(%error, "a pre-vote request failed");
                false
            }
        }
    }

    async fn call<Q: Serialize, A: DeserializeOwned, E>(
        &self,
        call: &str,
        format: Format,
        message: &Q,
        timeout: Duration,
    ) -> Result<A, Rpc<E>>
    where
        E: std::error::Error + DeserializeOwned,
        RaftError<u64, E>: DeserializeOwned,
    {
        let called = self.post(call, format, message, timeout).await;
        self.log_auth_failure(called.as_ref().err());
        let response: Result<A, RaftError<u64, E>> = called.map_err(|error| match error {
            CallError::Connect { .. } => RPCError::Unreachable(Unreachable::new(&error)),
            error => RPCError::Network(NetworkError::new(&error)),
        })?;
        response.map_err(|error| RPCError::RemoteError(RemoteError::new(self.target, error)))
    }

    /// Logs only the first of a series of authentication failures, because RPCs are frequent.
    fn log_auth_failure(&self, error: Option<&CallError>) {
        let why = error.and_then(CallError::refusal);
        let already_logged = self.auth_failed.swap(why.is_some(), Relaxed);
        if let Some(why) = why.filter(|_| !already_logged) {
            tracing::warn!(
                member = self.target,
                address = self.address,
                why,
                "authentication with a quorum member failed"
            );
        }
    }

    async fn post<A: DeserializeOwned>(
        &self,
        call: &str,
        format: Format,
        message: &impl Serialize,
        timeout: Duration,
    ) -> Result<A, CallError> {
        let address = || self.address.clone();
        let request = Request::builder()
            .method(Method::POST)
            .uri(format!("http://{}{CALL_PATH}/{call}", self.address))
            .header(header::CONTENT_TYPE, "application/octet-stream")
            .body(Full::new(Bytes::from(encoding::encode_as(format, message)?)))
            .map_err(|source| CallError::Body { address: address(), source: Box::new(source) })?;
        let calling = async {
            let response = self.client.request(request).await;
            let response = response.map_err(|source| CallError::Connect { address: address(), source })?;
            let status = response.status();
            let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await;
            let body = body.map_err(|source| CallError::Body { address: address(), source })?.to_bytes();
            match status {
                StatusCode::OK => Ok(encoding::decode(&body)?),
                status => {
                    let text = String::from_utf8_lossy(&body).chars().take(200).collect();
                    Err(CallError::Status { address: address(), status, text })
                }
            }
        };
        let response = tokio::time::timeout(timeout, calling).await;
        response.unwrap_or_else(|_| Err(CallError::Timeout { address: address(), timeout }))
    }
}

impl RaftNetwork<TypeConfig> for Peer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, Rpc<openraft::error::Infallible>> {
        self.call("append", Format::of_entries(&request.entries), &request, option.hard_ttl()).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, Rpc<InstallSnapshotError>> {
        // The snapshot inside has a version of its own.
        self.call("snapshot", Format::Plain, &request, option.hard_ttl()).await
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        option: RPCOption,
    ) -> Result<VoteResponse<u64>, Rpc<openraft::error::Infallible>> {
        self.call("vote", Format::Plain, &request, option.hard_ttl()).await
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(RETRY_DELAY))
    }
}
