//! Sends one request for a chat completion or for embeddings, with its retries.

use std::{sync::Arc, time::Duration};

use chrono::{DateTime, Utc};
use reqwest::{Response, StatusCode, header::HeaderMap};
use serde_json::{Value, json};
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::{
    FailureKind,
    secret::{MASK, masked_urls},
};
use thalweg_net::{
    Backoff,
    http::{Proxies, client_builder},
    tls,
};
use tokio::time::{Instant, sleep_until, timeout};

use super::{
    rate_limit::RateLimit,
    response::{Output, chat_completion, embeddings},
    settings::{EndpointKind, Settings},
};

/// The wait before a retry doubles from the first to the longest, unless the server names one.
const FIRST_DELAY: Duration = Duration::from_millis(500);
const DELAY_MAX: Duration = Duration::from_secs(8);
const RESPONSE_BYTES_MAX: usize = 256 << 20;
/// How much of a server's message an error quotes.
const MESSAGE_CHARS_MAX: usize = 300;

struct AttemptError {
    reason: String,
    is_transient: bool,
    retry_after: Option<Duration>,
}

impl AttemptError {
    fn new(is_transient: bool, reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), is_transient, retry_after: None }
    }
}

impl From<reqwest::Error> for AttemptError {
    fn from(error: reqwest::Error) -> Self {
        Self::new(!error.is_builder(), Error::external(FailureKind::Io, error.without_url()).chain())
    }
}

#[derive(Debug, thiserror::Error)]
#[error("model `{model}`: the request to `{endpoint}` has failed{retried}: {reason}")]
struct RequestFailed {
    model: String,
    endpoint: String,
    retried: String,
    reason: String,
}

pub struct Client {
    pub settings: Settings,
    http: reqwest::Client,
    rate_limit: Arc<RateLimit>,
}

impl Client {
    pub fn new(settings: Settings) -> Result<Self> {
        if settings.api_key.as_deref().is_some_and(|key| key.contains(['\r', '\n'])) {
            return Err(Error::InvalidOption(format!(
                "the `api-key` of model `{}` has a line break; remove the line break",
                settings.name
            )));
        }
        let tls = tls::trusting_system(settings.endpoint.scheme() == "https");
        let http = client_builder(tls, Proxies::unless_loopback(&[&settings.endpoint]));
        let http = http.build().map_err(thalweg_net::Error::Http)?;
        let key = format!("{} {}", settings.name, settings.endpoint);
        Ok(Self { rate_limit: RateLimit::shared(key, settings.requests_per_minute), settings, http })
    }

    /// Returns an output for each text.
    pub async fn request_with_retries(&self, texts: &[String]) -> Result<Vec<Output>> {
        let (settings, body) = (&self.settings, self.body(texts));
        let mut retries = 0;
        let mut backoff = Backoff::new(FIRST_DELAY, DELAY_MAX);
        let mut time_left = settings.timeout;
        // The last attempt gets only the time that is left, so its timeout must not hide the server's error.
        let mut earlier_reason = String::new();
        let failure = loop {
            // Waiting for the rate limit is no sign of trouble, so it does not count towards the timeout.
            self.rate_limit.wait().await;
            let (start, attempt_timeout) = (Instant::now(), settings.request_timeout.min(time_left));
            let failure = match timeout(attempt_timeout, self.send(&body, texts)).await {
                Ok(Ok(outputs)) => return Ok(outputs),
                Ok(Err(failure)) => {
                    earlier_reason = format!("; an earlier attempt failed with {}", failure.reason);
                    failure
                }
                Err(_) => {
                    let advice = "raise `request-timeout` or `timeout`";
                    AttemptError::new(
                        true,
                        format!("no response within {attempt_timeout:.1?}; {advice}{earlier_reason}"),
                    )
                }
            };
            let wait = failure.retry_after.unwrap_or(backoff.next_delay());
            time_left = time_left.saturating_sub(start.elapsed()).saturating_sub(wait);
            if !failure.is_transient || retries == settings.retries || time_left.is_zero() {
                break failure;
            }
            tracing::warn!(
                model = settings.name,
                reason = failure.reason,
                ?wait,
                "a request has failed; retrying"
            );
            let end = Instant::now() + wait;
            if failure.retry_after.is_some() {
                self.rate_limit.pause(end);
            }
            sleep_until(end).await;
            retries += 1;
        };
        if settings.ignores_errors {
            tracing::warn!(
                model = settings.name,
                reason = failure.reason,
                "a request has failed; its rows get NULL"
            );
            return Ok(vec![Output::Missing; texts.len()]);
        }
        let failed = RequestFailed {
            model: settings.name.clone(),
            endpoint: masked_urls(settings.endpoint.as_str()).into_owned(),
            retried: if retries > 0 { format!(" {} times", retries + 1) } else { String::new() },
            reason: failure.reason,
        };
        Err(Error::external(
            if failure.is_transient { FailureKind::Unreachable } else { FailureKind::Deterministic },
            failed,
        ))
    }

    fn body(&self, texts: &[String]) -> Value {
        let mut body = Value::Object(self.settings.fields.clone());
        match self.settings.endpoint_kind {
            EndpointKind::Chat => {
                let system = json!({ "role": "system", "content": self.settings.system_prompt });
                body["messages"] = json!([system, { "role": "user", "content": texts.concat() }]);
            }
            EndpointKind::Embeddings => body["input"] = json!(texts),
        }
        body
    }

    async fn send(&self, body: &Value, texts: &[String]) -> Result<Vec<Output>, AttemptError> {
        let request = self.http.post(self.settings.endpoint.clone()).json(body);
        let response = self
            .settings
            .api_key
            .iter()
            .fold(request, |request, key| request.bearer_auth(key))
            .send()
            .await?;
        let (status, retry_after) = (response.status(), retry_after(response.headers()));
        let body = read_body(response).await?;
        // OpenAI has no embedding for an empty text, but other servers do.
        if self.settings.endpoint_kind == EndpointKind::Embeddings
            && matches!(status.as_u16(), 400 | 413 | 422)
            && texts.iter().all(String::is_empty)
        {
            tracing::warn!(model = self.settings.name, "the server refuses empty texts; their rows get NULL");
            return Ok(vec![Output::Missing; texts.len()]);
        }
        if !status.is_success() {
            return Err(AttemptError { retry_after, ..self.status_error(status, &body) });
        }
        let outputs = match self.settings.endpoint_kind {
            EndpointKind::Chat => chat_completion(&body, &self.settings).map(|output| vec![output]),
            EndpointKind::Embeddings => embeddings(&body, texts.len()),
        };
        outputs.map_err(|why| AttemptError::new(false, self.redact(&why)))
    }

    fn status_error(&self, status: StatusCode, body: &[u8]) -> AttemptError {
        let (text, json) =
            (String::from_utf8_lossy(body), serde_json::from_slice::<Value>(body).unwrap_or_default());
        // An empty account is reported with the status of a rate limit.
        let is_transient = (status.is_server_error() || matches!(status.as_u16(), 408 | 409 | 429))
            && json["error"]["code"] != "insufficient_quota";
        AttemptError::new(
            is_transient,
            format!("{status}: {}", self.redact(json["error"]["message"].as_str().unwrap_or(&text))),
        )
    }

    /// Shortens a server's message for an error or a log, and masks the API key, which the server may echo.
    fn redact(&self, text: &str) -> String {
        let key = self.settings.api_key.as_deref().filter(|key| !key.is_empty());
        let text = key.map_or_else(|| text.to_owned(), |key| text.replace(key, MASK));
        text.chars().map(|next| if next.is_control() { ' ' } else { next }).take(MESSAGE_CHARS_MAX).collect()
    }
}

async fn read_body(mut response: Response) -> Result<Vec<u8>, AttemptError> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
            return Err(AttemptError::new(false, "the response is larger than 256 MiB; lower `batch-size`"));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

/// Reads `retry-after-ms`, or `Retry-After` as seconds or as a date.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = |name: &str| headers.get(name)?.to_str().ok();
    let number = |name: &str, per_second: f64| {
        Duration::try_from_secs_f64(text(name)?.parse::<f64>().ok()? / per_second).ok()
    };
    let date =
        || (DateTime::parse_from_rfc2822(text("retry-after")?).ok()?.to_utc() - Utc::now()).to_std().ok();
    number("retry-after-ms", 1000.0).or_else(|| number("retry-after", 1.0)).or_else(date)
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    use super::*;

    fn settings(port: u16) -> Settings {
        Settings {
            name: "chat".to_owned(),
            endpoint: reqwest::Url::parse(&format!("http://127.0.0.1:{port}/chat/completions")).unwrap(),
            endpoint_kind: EndpointKind::Chat,
            api_key: None,
            system_prompt: String::new(),
            fields: serde_json::Map::new(),
            texts_per_request: 1,
            concurrency: 1,
            requests_per_minute: None,
            request_timeout: Duration::from_secs(60),
            timeout: Duration::from_secs(2),
            retries: 100,
            ignores_errors: false,
        }
    }

    #[tokio::test]
    async fn a_retry_that_times_out_keeps_the_error_of_the_server() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = Client::new(settings(listener.local_addr().unwrap().port())).unwrap();
        let respond_once = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            socket.read_u8().await.unwrap();
            let response =
                "HTTP/1.1 503 Service Unavailable\r\nretry-after: 0\r\ncontent-length: 4\r\n\r\nbusy";
            socket.write_all(response.as_bytes()).await.unwrap();
            socket
        };
        let texts = ["hi".to_owned()];
        let (outputs, _socket) = tokio::join!(client.request_with_retries(&texts), respond_once);
        let error = outputs.err().unwrap().chain();
        assert!(error.contains("no response within"), "{error}");
        assert!(error.contains("503 Service Unavailable: busy"), "{error}");
    }

    #[test]
    fn an_api_key_with_a_line_break_is_refused() {
        let error = Client::new(Settings { api_key: Some("key\n".to_owned()), ..settings(0) }).err().unwrap();
        assert!(error.to_string().contains("has a line break"), "{error}");
    }
}
