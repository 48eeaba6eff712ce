//! Opens a worker session on a JobManager's control port with an HTTP/1.1 upgrade.

use std::time::Duration;

use http::{Request, StatusCode, header};
use http_body_util::{BodyExt as _, Empty};
use hyper_util::rt::TokioIo;

use crate::{
    Session, ToLeader, ToWorker, WORKER_SESSION_PATH, WORKER_SESSION_PROTOCOL,
    security::{self, Security},
    tls,
};

/// The largest error response body that is read.
const REFUSAL_BYTES_MAX: usize = 4096;
/// Covers both connecting and the upgrade.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// A failure to open a session or to complete a request. Addresses are `host:port`.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot connect to the JobManager at `{address}`")]
    Connect { address: String, source: security::Error },
    #[error("the JobManager at `{address}` did not answer within {} s", OPEN_TIMEOUT.as_secs())]
    Timeout { address: String },
    #[error("the connection to the JobManager at `{address}` broke")]
    Http { address: String, source: hyper::Error },
    /// The JobManager redirected to the leader.
    #[error("the JobManager at `{address}` does not lead; the one at `{leader}` does")]
    Elsewhere { address: String, leader: String },
    /// The response body was too long or truncated.
    #[error("the answer of the JobManager at `{address}` cannot be read")]
    Answer { address: String },
    #[error("`{path}` is not a valid request path")]
    Path { path: String },
    /// The server responded with something other than an upgrade or a redirect.
    #[error("the server at `{address}` refused the worker session with status {status}: {body}")]
    Refused { address: String, status: StatusCode, body: String },
}

impl Error {
    /// Wraps a hyper error, and reports it as a TLS failure if that is the underlying cause.
    pub(crate) fn http(address: &str, source: hyper::Error) -> Self {
        let address = address.to_owned();
        match tls::TlsFailure::in_chain(&source) {
            Some(failed) => Error::Connect { address, source: failed.into() },
            None => Error::Http { address, source },
        }
    }

    /// Returns whether authentication failed in either direction, in which case a retry will fail too.
    pub fn is_refusal(&self) -> bool {
        match self {
            Error::Connect { source, .. } => source.is_refusal(),
            Error::Refused { status, .. } => *status == StatusCode::UNAUTHORIZED,
            _ => false,
        }
    }
}

/// Connects to `address` (`host:port`) and opens a worker session. Must be called inside a tokio runtime.
pub async fn connect(address: &str, security: &Security) -> Result<Session<ToLeader, ToWorker>, Error> {
    match tokio::time::timeout(OPEN_TIMEOUT, open(address, security)).await {
        Ok(result) => result,
        Err(_) => Err(Error::Timeout { address: address.to_owned() }),
    }
}

async fn open(address: &str, security: &Security) -> Result<Session<ToLeader, ToWorker>, Error> {
    let http_error = |source| Error::http(address, source);
    let stream = security
        .connect(address)
        .await
        .map_err(|source| Error::Connect { address: address.to_owned(), source })?;
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(http_error)?;
    tokio::spawn(connection.with_upgrades());
    let request = Request::get(WORKER_SESSION_PATH)
        .header(header::HOST, address)
        .header(header::CONNECTION, "upgrade")
        .header(header::UPGRADE, WORKER_SESSION_PROTOCOL)
        .body(Empty::<bytes::Bytes>::new())
        .expect("a request of constant parts and a host is well-formed");
    let response = sender.send_request(request).await.map_err(http_error)?;
    if response.status() == StatusCode::TEMPORARY_REDIRECT
        && let Some(leader) = authority(response.headers().get(header::LOCATION))
    {
        return Err(Error::Elsewhere { address: address.to_owned(), leader });
    }
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        let status = response.status();
        let body = http_body_util::Limited::new(response.into_body(), REFUSAL_BYTES_MAX).collect().await;
        let body = body.map(|body| body.to_bytes()).unwrap_or_default();
        let body = String::from_utf8_lossy(&body).into_owned();
        return Err(Error::Refused { address: address.to_owned(), status, body });
    }
    let upgraded = hyper::upgrade::on(response).await.map_err(http_error)?;
    Ok(Session::over(TokioIo::new(upgraded)))
}

/// Extracts `host:port` from a `Location` header.
pub(crate) fn authority(location: Option<&http::HeaderValue>) -> Option<String> {
    let uri: http::Uri = location?.to_str().ok()?.parse().ok()?;
    uri.authority().map(ToString::to_string)
}
