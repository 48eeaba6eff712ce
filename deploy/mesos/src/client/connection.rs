//! One HTTP/1.1 connection to one master. It carries one request at a time, so requests keep their order.

use std::{net::IpAddr, time::Duration};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, header};
use http_body_util::{BodyExt as _, Full};
use hyper::{body::Incoming, client::conn::http1};
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    task::AbortHandle,
    time::timeout,
};
use tokio_rustls::TlsConnector;

use super::{
    address::Address,
    error::{ServerFailure, excerpt},
    refusal::{RequestContext, not_mesos},
    tls,
};
use crate::protocol::{Encoding, FrameworkId};

pub(super) const STREAM_ID: &str = "Mesos-Stream-Id";
/// A refusal is a sentence. What a proxy sends beyond this is not read.
const REFUSAL_BYTES_MAX: usize = 16 << 10;

/// What all connections of a client have in common.
#[derive(Clone)]
pub(super) struct Transport {
    pub encoding: Encoding,
    pub authorization: Option<HeaderValue>,
    pub tls: Option<TlsConnector>,
    /// For a server to accept a connection. Short, because the next one in a list waits for it.
    pub connect_timeout: Duration,
    /// For an answer to begin, and for a short one to end.
    pub answer_timeout: Duration,
}

/// Closed when dropped, even while a response is still coming.
pub(super) struct Connection {
    pub master: Address,
    pub local_ip: IpAddr,
    pub transport: Transport,
    sender: http1::SendRequest<Full<Bytes>>,
    io: AbortHandle,
}

impl Connection {
    pub async fn open(master: &Address, transport: &Transport) -> Result<Self, ServerFailure> {
        let opening = async {
            let stream =
                TcpStream::connect((master.host.as_str(), master.port)).await.map_err(ServerFailure::io)?;
            stream.set_nodelay(true).map_err(ServerFailure::io)?;
            let local_ip = stream.local_addr().map_err(ServerFailure::io)?.ip();
            let (sender, io) = match &transport.tls {
                None => speak_http(stream).await?,
                Some(connector) => speak_http(tls::secure(connector, master, stream).await?).await?,
            };
            Ok(Self { master: master.clone(), local_ip, transport: transport.clone(), sender, io })
        };
        within(transport.connect_timeout, opening).await
    }

    /// Says whether the connection can take another request. The master or a proxy may have closed it.
    pub async fn is_usable(&mut self) -> bool {
        matches!(timeout(self.transport.answer_timeout, self.sender.ready()).await, Ok(Ok(())))
    }

    /// Sends a request, and returns when the head of its response has come.
    pub async fn post(
        &mut self,
        path: &'static str,
        stream_id: Option<&HeaderValue>,
        body: Bytes,
    ) -> Result<Response<Incoming>, ServerFailure> {
        let media_type = self.transport.encoding.media_type();
        let mut request = Request::post(path)
            .header(header::HOST, self.master.to_string())
            .header(header::CONTENT_TYPE, media_type)
            .header(header::ACCEPT, media_type);
        if let Some(authorization) = &self.transport.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        if let Some(stream_id) = stream_id {
            request = request.header(STREAM_ID, stream_id);
        }
        let request = request.body(Full::new(body)).map_err(ServerFailure::io)?;
        match timeout(self.transport.answer_timeout, self.sender.send_request(request)).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) if error.is_parse() => Err(ServerFailure::Unusable(format!(
                "`{}` does not answer in HTTP; check `mesos.master`, and set `mesos.ssl.enabled` if the masters \
                 use TLS",
                self.master
            ))),
            // This is also how a master with TLS turns plain HTTP away.
            Ok(Err(error)) if self.transport.tls.is_none() && stream_id.is_none() && !error.is_user() => Err(
                ServerFailure::Unavailable("it hangs up (if it uses TLS, set `mesos.ssl.enabled`)".into()),
            ),
            Ok(Err(error)) => Err(ServerFailure::io(error)),
            Err(_) => Err(ServerFailure::silent()),
        }
    }

    /// Returns the encoding of a response's body. It is trusted over the one that was asked for.
    pub fn encoding_of(&self, response: &Response<Incoming>) -> Result<Encoding, ServerFailure> {
        let named = response.headers().get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let named = named.unwrap_or_default();
        Encoding::of_media_type(named)
            .ok_or_else(|| self.not_mesos(&format!("it answers with the content type `{}`", excerpt(named))))
    }

    /// Reads the start of a body, for a message. What does not come in time is left out.
    pub async fn text_of(&self, response: Response<Incoming>) -> String {
        let (mut body, mut text) = (response.into_body(), Vec::new());
        let reading = async {
            while text.len() < REFUSAL_BYTES_MAX
                && let Ok(Some(chunk)) = next_chunk(&mut body).await
            {
                text.extend_from_slice(&chunk);
            }
        };
        timeout(self.transport.answer_timeout, reading).await.ok();
        String::from_utf8_lossy(&text).into()
    }

    /// Describes a request on this connection, in order to explain its refusal.
    pub fn asked(&self, what: &'static str, framework: Option<&FrameworkId>) -> RequestContext {
        let has_credential = self.transport.authorization.is_some();
        RequestContext {
            master: self.master.to_string(),
            what,
            framework: framework.cloned(),
            has_credential,
        }
    }

    pub fn not_mesos(&self, evidence: &str) -> ServerFailure {
        not_mesos(&self.master.to_string(), evidence)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.io.abort();
    }
}

/// Returns the next part of a body, or `None` at its end. Cancelling it loses nothing.
pub(super) async fn next_chunk(body: &mut Incoming) -> Result<Option<Bytes>, ServerFailure> {
    let frame = body.frame().await.transpose().map_err(ServerFailure::io)?;
    Ok(frame.and_then(|frame| frame.into_data().ok()))
}

pub(super) async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, ServerFailure>>,
) -> Result<T, ServerFailure> {
    timeout(limit, work).await.unwrap_or_else(|_| Err(ServerFailure::silent()))
}

async fn speak_http(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
) -> Result<(http1::SendRequest<Full<Bytes>>, AbortHandle), ServerFailure> {
    let mut builder = http1::Builder::new();
    let handshake = builder.title_case_headers(true).handshake(TokioIo::new(stream));
    let (sender, connection) = handshake.await.map_err(ServerFailure::io)?;
    Ok((sender, tokio::spawn(connection).abort_handle()))
}
