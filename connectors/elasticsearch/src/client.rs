//! Sends one bulk request over HTTP, to the first node that accepts a connection.

use std::time::{Duration, Instant};

use reqwest::{Url, header::CONTENT_TYPE};
use thalweg_connector_core::error::Result;
use thalweg_net::{
    error::root_cause,
    http::{Proxies, USER_AGENT, client_builder},
    tls::{self, Trust},
};

use crate::{
    options::{FINGERPRINT, SinkOptions},
    response::{BulkResponse, ErrorScope, ItemResult, ServerError},
};

/// Far above the errors of a full request, each of which may quote a value.
const RESPONSE_BYTES_MAX: usize = 256 << 20;

/// Why a request has no results. The texts end with what to do.
pub enum RequestError {
    /// The body exceeds the limit of the server or of a proxy.
    TooLarge(ServerError),
    Temporary {
        reason: String,
        /// Whether the server may have run the request.
        is_in_doubt: bool,
    },
    /// The node has kept the connection open for `socket.timeout` without an answer.
    Stalled,
    Permanent(String),
}

/// The connections to one cluster.
pub struct BulkClient {
    http: reqwest::Client,
    endpoints: Vec<Url>,
    /// The index of the node that gets the next request.
    current: usize,
    login: Option<(String, String)>,
    request_timeout: Duration,
}

impl BulkClient {
    /// Creates the client without connecting. Writers with different `partition`s start at different nodes.
    pub fn new(options: &SinkOptions, partition: u32) -> Result<Self> {
        let tls = match &options.fingerprint {
            Some(fingerprint) => fingerprint.client_config(),
            None if options.allows_insecure => tls::client_config(Trust::Any, None, None)?,
            None => tls::trusting_system(options.endpoints.iter().any(|url| url.scheme() == "https")),
        };
        let builder = client_builder(tls, Proxies::None)
            .user_agent(USER_AGENT)
            .connect_timeout(options.connect_timeout)
            .timeout(options.request_timeout)
            // Below the idle timeouts of usual load balancers, so that a request meets no closed connection.
            .pool_idle_timeout(Duration::from_secs(30));
        Ok(Self {
            http: builder.build().map_err(thalweg_net::Error::Http)?,
            endpoints: options.endpoints.clone(),
            current: partition as usize % options.endpoints.len(),
            login: options.login.clone(),
            request_timeout: options.request_timeout,
        })
    }

    /// Names the cluster's nodes for a message.
    pub fn hosts(&self) -> String {
        Vec::from_iter(self.endpoints.iter().map(|url| url.origin().ascii_serialization())).join(";")
    }

    /// Returns the result of each of the body's `operations`, in their order.
    pub async fn send(&mut self, body: &[u8], operations: usize) -> Result<Vec<ItemResult>, RequestError> {
        let mut nodes_left = self.endpoints.len();
        let (status, answer) = loop {
            let start = Instant::now();
            let outcome = self.post(body).await;
            // A node that fails may stay down, so the next request goes to another.
            if !matches!(outcome, Ok((..500, _))) {
                self.current = (self.current + 1) % self.endpoints.len();
            }
            nodes_left -= 1;
            match outcome {
                Ok(answered) => break answered,
                Err(error) if error.is_connect() && nodes_left > 0 => {}
                // The kernel's timeout for a host that is gone comes earlier.
                Err(error) if !error.is_connect() && start.elapsed() >= self.request_timeout => {
                    return Err(RequestError::Stalled);
                }
                Err(error) => return Err(transport_error(&error)),
            }
        };
        if status != 200 {
            let error = ServerError::of_request(status, &answer);
            return Err(match error.scope() {
                _ if status == 413 => RequestError::TooLarge(error),
                ErrorScope::Temporary => RequestError::Temporary {
                    reason: error.to_string(),
                    is_in_doubt: matches!(status, 500 | 502 | 504),
                },
                ErrorScope::Document | ErrorScope::Index => RequestError::Permanent(error.to_string()),
            });
        }
        let items =
            serde_json::from_slice::<BulkResponse>(&answer).map_or(Vec::new(), |response| response.items);
        let results: Vec<_> = items.into_iter().flat_map(|item| item.into_values()).collect();
        if results.len() != operations {
            return Err(RequestError::Permanent(
                "the answer is not that of a bulk request; check the options `hosts` and `connection.path-prefix`"
                    .to_owned(),
            ));
        }
        Ok(results)
    }

    async fn post(&self, body: &[u8]) -> reqwest::Result<(u16, Vec<u8>)> {
        let mut request = self.http.post(self.endpoints[self.current].clone());
        if let Some((user, password)) = &self.login {
            request = request.basic_auth(user, Some(password));
        }
        let mut response =
            request.header(CONTENT_TYPE, "application/x-ndjson").body(body.to_vec()).send().await?;
        let mut answer = Vec::new();
        while answer.len() <= RESPONSE_BYTES_MAX
            && let Some(chunk) = response.chunk().await?
        {
            answer.extend_from_slice(&chunk);
        }
        Ok((response.status().as_u16(), answer))
    }
}

fn transport_error(error: &reqwest::Error) -> RequestError {
    let cause = root_cause(error);
    match cause.downcast_ref::<rustls::Error>() {
        Some(rustls::Error::InvalidCertificate(_)) => RequestError::Permanent(format!(
            "{cause}; ask the administrator for the authority's certificate, and name it in `SSL_CERT_FILE` or give \
             its digest as `{FINGERPRINT}`"
        )),
        Some(_) if error.is_connect() => {
            RequestError::Permanent(format!("TLS has failed: {cause}; check whether `hosts` needs `http://`"))
        }
        _ => RequestError::Temporary {
            reason: format!(
                "{cause}; check that the cluster is running, and whether `hosts` needs `https://`"
            ),
            is_in_doubt: !error.is_connect(),
        },
    }
}
