//! Signs, sends, logs and repeats the requests that `object_store` builds.
//!
//! `object_store`'s own retries reuse the first signature, so they cannot follow new credentials or another
//! region. They also cover neither conditional writes nor a listing that breaks off.

use std::{
    fmt::{self, Debug},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use http::{HeaderValue, Method, header::RANGE};
use object_store::{
    BackoffConfig, ClientOptions, RetryConfig,
    client::{HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService},
};
use thalweg_connector_core::{error::Result, outage};
use thalweg_net::Backoff;
use tokio::time::{Instant, sleep};

use crate::{
    client::{Client, ClientSettings},
    failure::{Failure, Refusal},
    request_kind::RequestKind,
};

const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// Enough to correct both the region and the credentials.
const CORRECTIONS_MAX: u32 = 2;
/// How often the download of one range may break off.
const RESUMPTIONS_MAX: usize = 100;

/// Completes a store's requests just before each try.
#[async_trait]
pub trait Signer: Send + Sync {
    async fn sign(&self, kind: RequestKind, request: &mut HttpRequest) -> Result<(), Failure>;

    /// Learns from a refusal, and returns whether the request may succeed if it is signed again.
    async fn correct(&self, _refusal: &Refusal) -> bool {
        false
    }
}

/// The way to one bucket, or to the service that issues its credentials.
#[derive(Clone)]
pub struct Transport {
    client: Client,
    /// The root of the bucket, or `None` for a service that issues credentials.
    root: Option<Arc<str>>,
    signer: Option<Arc<dyn Signer>>,
    pub retry_timeout: Duration,
    repeated_starts: Arc<AtomicU64>,
}

impl Transport {
    /// Creates the transport of a bucket. Without a signer, requests are sent as they are.
    pub fn to_bucket(
        root: &str,
        endpoint: &str,
        settings: &ClientSettings,
        signer: Option<Arc<dyn Signer>>,
    ) -> Result<Self> {
        let client = Client::new(settings, endpoint.starts_with("https:"))?;
        Ok(Self { root: Some(root.into()), signer, ..Self::over(client, settings) })
    }

    /// Creates a transport that fails with [`Failure::Credentials`] or [`Failure::TokenServiceUnavailable`].
    pub fn to_credentials(settings: &ClientSettings) -> Result<Self> {
        Ok(Self::over(Client::new(settings, true)?, settings))
    }

    fn over(client: Client, settings: &ClientSettings) -> Self {
        let retry_timeout = settings.retry_timeout;
        Self { client, root: None, signer: None, retry_timeout, repeated_starts: Arc::default() }
    }

    /// Returns the configuration of `object_store`'s retries. Only the resumption of a download uses it, because
    /// the transport's errors have a kind that is never retried.
    pub fn resumptions() -> RetryConfig {
        let backoff = BackoffConfig { init_backoff: BACKOFF_MIN, max_backoff: BACKOFF_MAX, base: 2.0 };
        RetryConfig { backoff, max_retries: RESUMPTIONS_MAX, retry_timeout: Duration::MAX }
    }

    /// Returns how often a request that starts an upload was repeated. The first try may have started one too.
    pub fn repeated_starts(&self) -> u64 {
        self.repeated_starts.load(Ordering::Relaxed)
    }

    /// Repeats a request until it succeeds, is refused for good, or has failed for the whole retry timeout.
    pub async fn send(&self, request: HttpRequest) -> Result<HttpResponse, Failure> {
        let Some(root) = &self.root else {
            let host = request.uri().authority().map(ToString::to_string).unwrap_or_default();
            let sent = self.repeat(&host, RequestKind::Credentials, &request).await;
            return sent.map_err(|failure| match failure.is_transient() {
                true => Failure::TokenServiceUnavailable { host, reason: failure.to_string() },
                false => Failure::Credentials(format!("the request to `{host}` failed: {failure}")),
            });
        };
        self.repeat(root, RequestKind::of(&request), &request).await
    }

    async fn repeat(
        &self,
        service: &str,
        kind: RequestKind,
        request: &HttpRequest,
    ) -> Result<HttpResponse, Failure> {
        let mut since_failure = None;
        let mut corrections = 0;
        loop {
            let failure = match self.try_once(kind, request.clone()).await {
                Ok(response) => return Ok(response),
                Err(failure) if kind == RequestKind::Head => self.explain_head(failure, request).await,
                Err(failure) => failure,
            };
            if let (Some(refusal), Some(signer)) = (failure.refusal(), &self.signer)
                && corrections < CORRECTIONS_MAX
                && signer.correct(refusal).await
            {
                corrections += 1;
                continue;
            }
            let backoff = since_failure.get_or_insert_with(|| {
                Backoff::new(BACKOFF_MIN, BACKOFF_MAX).with_jitter(0.5).with_timeout(self.retry_timeout)
            });
            let left = backoff.time_left();
            if !failure.is_transient() || left.is_zero() {
                return Err(failure);
            }
            // Single failures are normal, such as that of a pooled connection that the server has closed.
            if backoff.delay() > 2 * BACKOFF_MIN {
                outage::warn(format!("`{service}`"), &failure, left);
            }
            if kind == RequestKind::StartUpload {
                self.repeated_starts.fetch_add(1, Ordering::Relaxed);
            }
            let asked = failure.refusal().and_then(|refusal| refusal.retry_after).unwrap_or_default();
            sleep(backoff.next_delay().max(asked).min(left)).await;
        }
    }

    /// The response to `HEAD` has no body, so the reason for a refusal takes a `GET`.
    async fn explain_head(&self, failure: Failure, head: &HttpRequest) -> Failure {
        let is_unexplained =
            |refusal: &&Refusal| refusal.code.is_empty() && matches!(refusal.status.as_u16(), 400 | 403);
        let Some(status) = failure.refusal().filter(is_unexplained).map(|refusal| refusal.status) else {
            return failure;
        };
        let mut get = head.clone();
        *get.method_mut() = Method::GET;
        get.headers_mut().insert(RANGE, HeaderValue::from_static("bytes=0-0"));
        match self.try_once(RequestKind::Get, get).await {
            Err(explained @ Failure::TokenServiceUnavailable { .. }) => explained,
            Err(explained)
                if explained.is_transient()
                    || explained.refusal().is_some_and(|explained| explained.status == status) =>
            {
                explained
            }
            _ => failure,
        }
    }

    async fn try_once(&self, kind: RequestKind, mut request: HttpRequest) -> Result<HttpResponse, Failure> {
        if let Some(signer) = &self.signer {
            signer.sign(kind, &mut request).await?;
        }
        let (uri, range, start) =
            (request.uri().clone(), request.headers().get(RANGE).cloned(), Instant::now());
        let sent = self.client.send(kind, request).await;
        // The query may hold a signature.
        tracing::debug!(
            kind = %kind.name(),
            host = %uri.host().unwrap_or_default(),
            path = %uri.path(),
            range = range.as_ref().and_then(|range| range.to_str().ok()),
            failure = sent.as_ref().err().map(ToString::to_string),
            ms = start.elapsed().as_millis() as u64,
            "request",
        );
        sent
    }
}

impl Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Transport").field(&self.root).finish()
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        self.send(request).await.map_err(|failure| HttpError::new(HttpErrorKind::Unknown, failure))
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}
