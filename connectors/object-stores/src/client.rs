//! Sends one HTTP request, once, and gives up when the server stays silent.
//!
//! `object_store`'s own client limits a request's total time, which fails large transfers on slow links. And
//! where it runs on another runtime, it reads a response into memory however slowly the caller consumes it.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use http::{HeaderValue, Method, header::CONTENT_LENGTH};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use object_store::client::{
    HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpResponseBody,
};
use reqwest::Proxy;
use thalweg_connector_core::error::Result;
use thalweg_net::{
    http::{Proxies, USER_AGENT, client_builder},
    tls,
};
use tokio::{runtime::Handle, time::timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    failure::{Failure, Refusal},
    request_kind::RequestKind,
    settings::{Setting, Settings},
};

/// A response of up to this size is read whole by the runtime that drives its socket, which saves waking the
/// caller's thread for each chunk. A larger object is streamed.
const BUFFERED_BYTES_MAX: u64 = 16 << 20;
/// An upload must send this much within each timeout.
const SLICE_BYTES: usize = 256 << 10;
/// A server may be silent while it copies an object or joins its parts.
const SLOW_REQUEST_FACTOR: u32 = 10;

/// How to reach a server.
#[derive(Clone)]
pub struct ClientSettings {
    /// The PEM file of further certificate authorities.
    pub ca_file: Option<Setting>,
    /// Replaces the proxies that the environment names.
    pub proxy: Option<Proxy>,
    /// How long the server may be silent.
    pub timeout: Duration,
    /// How long to repeat a request after its first failure.
    pub retry_timeout: Duration,
    pub io_runtime: Option<Handle>,
}

impl ClientSettings {
    pub fn read(settings: &Settings) -> Result<Self> {
        let defaults = settings.process.timeouts;
        let timeout = settings.parse::<Duration>("connection.timeout")?.unwrap_or(defaults.call);
        Ok(Self {
            ca_file: settings.get("ca-file"),
            proxy: None,
            // As in Hadoop, 0 means no limit.
            timeout: if timeout.is_zero() { Duration::from_secs(u32::MAX.into()) } else { timeout },
            retry_timeout: settings.parse("retry-timeout")?.unwrap_or(defaults.total),
            io_runtime: settings.process.io_runtime.clone(),
        })
    }
}

#[derive(Debug, Clone)]
pub struct Client {
    http: reqwest::Client,
    timeout: Duration,
    io_runtime: Option<Handle>,
}

impl Client {
    /// Creates a client. Without `uses_tls`, it saves the time to load the system's certificate authorities.
    pub fn new(settings: &ClientSettings, uses_tls: bool) -> Result<Self> {
        let mut authorities = if uses_tls { tls::system_authorities() } else { Vec::new() };
        if let Some(file) = &settings.ca_file {
            let further = tls::pem_authorities(&std::fs::read(&file.value).unwrap_or_default());
            if further.is_empty() {
                return Err(file.invalid("a readable file with certificates in PEM"));
            }
            authorities.extend(further);
        }
        let proxies = settings.proxy.clone().map_or(Proxies::Environment, Proxies::Given);
        let http = client_builder(tls::trusting(authorities), proxies)
            .user_agent(USER_AGENT)
            .build()
            .map_err(thalweg_net::Error::Http)?;
        Ok(Self { http, timeout: settings.timeout, io_runtime: settings.io_runtime.clone() })
    }

    /// Returns a response that reports no error.
    pub async fn send(&self, kind: RequestKind, request: HttpRequest) -> Result<HttpResponse, Failure> {
        let exchange = self.clone().exchange(kind, request);
        let Some(runtime) = &self.io_runtime else { return exchange.await };
        // A connection belongs to the runtime that opened it, and is pooled beyond this call.
        let ended = AbortOnDropHandle::new(runtime.spawn(exchange)).await;
        ended.unwrap_or_else(|error| Err(Failure::Connection(error.to_string())))
    }

    async fn exchange(self, kind: RequestKind, request: HttpRequest) -> Result<HttpResponse, Failure> {
        let is_slow = matches!(kind, RequestKind::Copy | RequestKind::CompleteUpload);
        let limit = if is_slow { self.timeout * SLOW_REQUEST_FACTOR } else { self.timeout };
        let mut response = self.start(request, limit).await?;
        let (status, headers) = (response.status(), response.headers().clone());
        let bytes = response.content_length();
        let body = if kind == RequestKind::Get
            && status.is_success()
            && bytes.is_none_or(|bytes| bytes > BUFFERED_BYTES_MAX)
        {
            streamed(response, limit)
        } else {
            let mut body = Vec::with_capacity(bytes.unwrap_or(0).min(BUFFERED_BYTES_MAX) as usize);
            while let Some(chunk) = next_chunk(&mut response, limit).await? {
                body.extend_from_slice(&chunk);
            }
            if let Some(refusal) = Refusal::of(kind, status, &headers, &body) {
                return Err(Failure::Refused(refusal.into()));
            }
            body.into()
        };
        let mut response = HttpResponse::new(body);
        (*response.status_mut(), *response.headers_mut()) = (status, headers);
        Ok(response)
    }

    async fn start(&self, request: HttpRequest, limit: Duration) -> Result<reqwest::Response, Failure> {
        let (mut parts, body) = request.into_parts();
        if matches!(parts.method, Method::PUT | Method::POST) {
            parts.headers.insert(CONTENT_LENGTH, HeaderValue::from(body.content_length()));
        }
        let has_sent = Arc::new(AtomicBool::new(false));
        let request = self.http.request(parts.method, parts.uri.to_string()).headers(parts.headers);
        let mut sending = pin!(request.body(with_progress_flag(body, Arc::clone(&has_sent))).send());
        loop {
            match timeout(limit, &mut sending).await {
                Ok(response) => return Ok(response?),
                Err(_) if has_sent.swap(false, Ordering::Relaxed) => {}
                Err(_) => return Err(timed_out(limit)),
            }
        }
    }
}

/// Returns the same bytes, uncopied, and sets `has_sent` whenever the connection takes a slice of them.
fn with_progress_flag(body: HttpRequestBody, has_sent: Arc<AtomicBool>) -> reqwest::Body {
    if let Some(bytes) = body.as_bytes() {
        return bytes.clone().into();
    }
    let slices = |bytes: Bytes| {
        let starts = (0..bytes.len()).step_by(SLICE_BYTES);
        stream::iter(starts.map(move |start| Ok(bytes.slice(start..bytes.len().min(start + SLICE_BYTES)))))
    };
    let slices = body.into_data_stream().map_ok(slices).try_flatten();
    reqwest::Body::wrap_stream(
        slices.inspect(move |_: &Result<_, HttpError>| has_sent.store(true, Ordering::Relaxed)),
    )
}

/// After an error, `object_store` asks for the rest of the range.
fn streamed(response: reqwest::Response, limit: Duration) -> HttpResponseBody {
    let frames = stream::try_unfold(response, move |mut response| async move {
        let chunk = next_chunk(&mut response, limit).await;
        let chunk = chunk.map_err(|failure| HttpError::new(HttpErrorKind::Interrupted, failure))?;
        Ok(chunk.map(|chunk| (Frame::data(chunk), response)))
    });
    HttpResponseBody::new(StreamBody::new(frames))
}

async fn next_chunk(response: &mut reqwest::Response, limit: Duration) -> Result<Option<Bytes>, Failure> {
    Ok(timeout(limit, response.chunk()).await.map_err(|_| timed_out(limit))??)
}

fn timed_out(limit: Duration) -> Failure {
    Failure::Connection(format!("no answer for {} s", limit.as_secs_f64()))
}
