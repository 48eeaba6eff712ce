//! One-off HTTP requests to a JobManager's control port, each on a new authenticated connection.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Method, Request, StatusCode, header};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_util::rt::TokioIo;

use crate::{
    LEADER_PATH,
    security::Security,
    upgrade::{Error, authority},
};

const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// An HTTP response whose body has been read completely.
#[derive(Debug, Clone)]
pub struct BufferedResponse {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl BufferedResponse {
    /// Returns the target `host:port` if the response is a 307 redirect.
    pub fn elsewhere(&self) -> Option<String> {
        let sends = self.status == StatusCode::TEMPORARY_REDIRECT;
        sends.then(|| authority(self.headers.get(header::LOCATION))).flatten()
    }
}

/// Sends a request to the JobManager at `address` (`host:port`), authenticated as a cluster process. Must be
/// called inside a tokio runtime.
pub async fn call(
    address: &str,
    security: &Security,
    method: Method,
    path: &str,
    body: Bytes,
) -> Result<BufferedResponse, Error> {
    let http_error = |source| Error::http(address, source);
    let calling = async {
        let stream = security.connect(address).await;
        let stream = stream.map_err(|source| Error::Connect { address: address.to_owned(), source })?;
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(http_error)?;
        tokio::spawn(connection);
        let request = Request::builder().method(method).uri(path).header(header::HOST, address);
        let request = request.header(header::CONTENT_TYPE, "application/json").body(Full::new(body));
        let request = request.map_err(|_| Error::Path { path: path.to_owned() })?;
        let (head, body) = sender.send_request(request).await.map_err(http_error)?.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
        let body = body.map_err(|_| Error::Answer { address: address.to_owned() })?.to_bytes();
        Ok(BufferedResponse { status: head.status, headers: head.headers, body })
    };
    let answer = tokio::time::timeout(CALL_TIMEOUT, calling).await;
    answer.unwrap_or_else(|_| Err(Error::Timeout { address: address.to_owned() }))
}

/// Asks a JobManager for the newest term that it knows and the address of that term's leader. Returns `None`
/// if it knows no leader or is not part of a quorum.
pub async fn leader(address: &str, security: &Security) -> Result<Option<(u64, String)>, Error> {
    let answer = call(address, security, Method::GET, LEADER_PATH, Bytes::new()).await?;
    if answer.status != StatusCode::OK {
        return Ok(None);
    }
    let text = String::from_utf8_lossy(&answer.body);
    let known = text.trim().split_once(' ');
    Ok(known.and_then(|(term, leader)| Some((term.parse().ok()?, leader.to_owned()))))
}
