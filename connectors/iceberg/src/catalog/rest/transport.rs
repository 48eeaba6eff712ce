//! Sends one HTTP request, once, and turns a failure into an error that shows no secret.

use std::time::Duration;

use bytes::Bytes;
use reqwest::Request;
use serde::de::DeserializeOwned;
use serde_json::Value;
use thalweg_connector_core::error::{Error, Result};
use thalweg_net::{
    http::{Proxies, USER_AGENT, client_builder},
    tls,
};
use url::Url;

use super::error::RestError;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const MESSAGE_CHARACTERS_MAX: usize = 500;

/// An HTTP client that follows no redirect and keeps no connection.
pub struct Transport(reqwest::Client);

/// The body of a successful answer.
pub struct ResponseBody {
    request: String,
    body: Bytes,
}

impl ResponseBody {
    /// Decodes the body as JSON.
    pub fn parse<T: DeserializeOwned>(self) -> Result<T, RestError> {
        let Self { request, body } = self;
        serde_json::from_slice(&body).map_err(|error| RestError::Malformed { request, source: error.into() })
    }
}

impl Transport {
    /// Creates a client for requests to these servers.
    pub fn new(servers: &[&Url]) -> Result<Self> {
        let tls = tls::trusting_system(servers.iter().any(|url| url.scheme() == "https"));
        let builder = client_builder(tls, Proxies::unless_loopback(servers))
            .user_agent(USER_AGENT)
            // A connection belongs to the runtime that opened it, and several runtimes share this client.
            .pool_max_idle_per_host(0)
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(REQUEST_TIMEOUT);
        Ok(Self(builder.build().map_err(thalweg_net::Error::Http)?))
    }

    /// Fails unless the status is a success.
    pub async fn send(&self, request: Request) -> Result<ResponseBody, RestError> {
        let name = format!("{} {}", request.method(), &request.url()[..url::Position::AfterPath]);
        let exchange = async {
            let response = self.0.execute(request).await?;
            Ok::<_, reqwest::Error>((response.status(), response.bytes().await?))
        };
        match exchange.await {
            Ok((status, body)) if status.is_success() => Ok(ResponseBody { request: name, body }),
            Ok((status, body)) => Err(RestError::Refused { request: name, status, message: message(&body) }),
            Err(error) => Err(RestError::NoAnswer { request: name, source: error.without_url().into() }),
        }
    }
}

/// Finds the text in an error of the catalog, of an OAuth server or of AWS.
fn message(body: &[u8]) -> String {
    let json: Value = serde_json::from_slice(body).unwrap_or_default();
    let texts = [&json["error"]["message"], &json["error_description"], &json["error"], &json["message"]];
    let text = texts.into_iter().find_map(Value::as_str).unwrap_or("no reason given");
    text.lines().next().unwrap_or_default().chars().take(MESSAGE_CHARACTERS_MAX).collect()
}

/// Parses an option's value as the URL of a server.
pub fn parse_url(option: &str, text: &str) -> Result<Url> {
    let is_plain = |url: &Url| matches!(url.scheme(), "http" | "https") && !url.authority().contains('@');
    Url::parse(text.trim()).ok().filter(is_plain).ok_or_else(|| {
        Error::InvalidOption(format!(
            "option `{option}` must be an `http://` or `https://` URL without a user"
        ))
    })
}
