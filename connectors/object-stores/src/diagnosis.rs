//! Turns the failure of a request into the error that a user reads: what failed, why, and what to change.

use std::time::Duration;

use http::StatusCode;
use thalweg_connector_core::error::Error;
use thalweg_graph::FailureKind;

use crate::failure::{Failure, Refusal, root_cause};

/// The stores accept 15 minutes, and the services that issue tokens 5.
const SKEW_SECONDS_MAX: u64 = 5 * 60;

#[derive(Debug, thiserror::Error)]
#[error("cannot {action} `{url}`: {reason}")]
struct Rejected {
    action: &'static str,
    url: String,
    reason: String,
}

/// What messages say about a bucket.
#[derive(Debug, Clone)]
pub struct Diagnosis {
    pub root: String,
    pub endpoint: String,
    /// The prefix of the options, such as `s3.`.
    pub prefix: &'static str,
    /// Where the credentials come from, such as "the profile `default`". `None` is anonymous access.
    pub credentials: Option<String>,
    pub retry_timeout: Duration,
}

impl Diagnosis {
    /// Describes an error of `object_store`. `action` is a verb such as `read`.
    pub fn of_error(&self, action: &'static str, path: &str, error: &object_store::Error) -> Error {
        use object_store::path::Error::{BadSegment, EmptySegment};
        let url = format!("{}{path}", self.root);
        match (Failure::behind(error), error) {
            (Some(failure), _) => self.of_failure(action, path, failure),
            (None, object_store::Error::NotFound { .. }) => Error::NotFound { path: url },
            (
                None,
                object_store::Error::InvalidPath { source: EmptySegment { path } | BadSegment { path, .. } },
            ) => {
                let reason = format!(
                    "the key `{}` has a control character, or a part that is empty, `.` or `..`; rename or delete \
                     the object",
                    path.escape_debug()
                );
                Error::external(FailureKind::Deterministic, Rejected { action, url, reason })
            }
            (None, _)
                if self.root.starts_with("gs:")
                    && ["non-partial response", "Content-Length"]
                        .iter()
                        .any(|text| root_cause(error).contains(text)) =>
            {
                let reason =
                    "the store ignores ranges, as it does for `Content-Encoding: gzip`; remove that \
                              metadata, and end the object's name in `.gz`"
                        .to_owned();
                Error::external(FailureKind::Deterministic, Rejected { action, url, reason })
            }
            (None, _) => {
                let source = format!("unexpected response from `{}`: {}", self.endpoint, root_cause(error));
                Error::Io { action, path: url, source: source.into() }
            }
        }
    }

    pub fn of_failure(&self, action: &'static str, path: &str, failure: &Failure) -> Error {
        let (url, prefix, endpoint) = (format!("{}{path}", self.root), self.prefix, &self.endpoint);
        let reason = match failure {
            Failure::Refused(refusal) if !failure.is_transient() => {
                return self.of_refusal(action, url, refusal);
            }
            Failure::Refused(_) | Failure::Connection(_) => {
                let advice = match failure {
                    Failure::Refused(_) => "lower the parallelism, or raise the store's `retry-timeout`",
                    _ => "check the endpoint and the network, or raise the store's `retry-timeout`",
                };
                let (service, seconds) = (endpoint.clone(), self.retry_timeout.as_secs());
                return Error::Unreachable {
                    service,
                    action,
                    path: url,
                    seconds,
                    advice,
                    source: failure.clone().into(),
                };
            }
            Failure::TokenServiceUnavailable { host, reason } => {
                return Error::Unreachable {
                    service: host.clone(),
                    action: "get the credentials for",
                    path: url,
                    seconds: self.retry_timeout.as_secs(),
                    advice: "check that service and the network, or raise the store's `retry-timeout`",
                    source: reason.clone().into(),
                };
            }
            Failure::Tls(reason) if reason.contains("certificate") => format!(
                "`{endpoint}` is not trusted ({reason}); set `{prefix}ca-file` to the certificate of its authority, \
                 and use a host name that the server's certificate has"
            ),
            Failure::Tls(_) => format!("`{endpoint}` does not speak TLS; begin the endpoint with `http://`"),
            Failure::Credentials(reason) => format!("cannot get {}: {reason}", self.credentials()),
        };
        Error::external(FailureKind::Deterministic, Rejected { action, url, reason })
    }

    fn of_refusal(&self, action: &'static str, url: String, refusal: &Refusal) -> Error {
        let Self { root, endpoint, prefix, .. } = self;
        let (credentials, status, source) = (self.credentials(), refusal.status, refusal.to_string().into());
        let is_about_access = refusal.has_wrong_credentials() || refusal.code == "RequestTimeTooSkewed";
        let reason = if refusal.is_missing_bucket() {
            format!(
                "`{endpoint}` has no bucket or container `{root}`; create it, or correct the name or the endpoint"
            )
        } else if status == StatusCode::NOT_FOUND {
            return Error::NotFound { path: url };
        } else if matches!(refusal.code.as_str(), "InvalidObjectState" | "BlobArchived") {
            format!(
                "the object is archived ({refusal}); restore it, or leave it out with a filter or a pattern"
            )
        } else if let Some(region) = &refusal.region {
            let name = root.trim_start_matches("s3://");
            format!(
                "the bucket is in the region `{region}`; set `{prefix}bucket.{name}.endpoint.region` to that"
            )
        } else if is_about_access && refusal.skew_seconds.unsigned_abs() > SKEW_SECONDS_MAX {
            let direction = if refusal.skew_seconds > 0 { "ahead of" } else { "behind" };
            let minutes = (refusal.skew_seconds.unsigned_abs() + 30) / 60;
            format!(
                "this host's clock is {minutes} min {direction} the store's; synchronise it, with NTP for example"
            )
        } else if refusal.has_expired_credentials() {
            format!(
                "{credentials} have expired; replace them, or use a source that renews them, such as a role"
            )
        } else if refusal.has_wrong_credentials() && self.credentials.is_some() {
            format!("`{endpoint}` rejects {credentials} ({refusal}); correct them")
        } else if matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            let user = match self.credentials {
                Some(_) => format!("the owner of {credentials}"),
                None => "an anonymous user".to_owned(),
            };
            let advice = "check the credentials, or ask the administrator for access";
            return Error::PermissionDenied { user, action, path: url, advice, source };
        } else if status == StatusCode::INSUFFICIENT_STORAGE || refusal.code.contains("QuotaExceeded") {
            return Error::QuotaExceeded { path: url, source };
        } else if status == StatusCode::NOT_IMPLEMENTED {
            format!(
                "`{endpoint}` lacks a feature ({refusal}); it needs conditional writes and multipart uploads"
            )
        } else if status.is_redirection() {
            format!("`{endpoint}` redirects to another server ({refusal}); correct the endpoint")
        } else {
            format!("`{endpoint}` refuses the request ({refusal})")
        };
        Error::external(FailureKind::Deterministic, Rejected { action, url, reason })
    }

    fn credentials(&self) -> String {
        format!("the credentials from {}", self.credentials.as_deref().unwrap_or("the URL"))
    }
}

/// Describes an error of one of `object_store`'s builders, which check credentials from `origin`.
pub fn unusable(origin: &str, error: &object_store::Error) -> Error {
    Error::InvalidOption(format!("cannot use {origin}: {}", root_cause(error)))
}
