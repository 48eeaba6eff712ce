//! Why a request failed, and whether another try may succeed.
//!
//! A [`Failure`] travels up through `object_store` as the cause of its error. It never holds a URL or a whole
//! response, because those may contain signatures and tokens.

use std::{error::Error as StdError, fmt, iter, time::Duration};

use chrono::{DateTime, Utc};
use http::{HeaderMap, StatusCode};
use serde_json::Value;

use crate::request_kind::RequestKind;

/// The codes that ask for another try, although their status does not.
const TRANSIENT_CODES: [&str; 11] = [
    "InternalError",
    "SlowDown",
    "ServerBusy",
    "OperationTimedOut",
    "RequestTimeout",
    "ConditionalRequestConflict",
    "OperationAborted",
    "PendingCopyOperation",
    "IDPCommunicationError",
    "Throttling",
    "temporarily_unavailable",
];
const WRONG_REGION_CODES: [&str; 3] =
    ["PermanentRedirect", "AuthorizationHeaderMalformed", "IllegalLocationConstraintException"];
const EXPIRED_CODES: [&str; 2] = ["ExpiredToken", "TokenRefreshRequired"];
const WRONG_CREDENTIALS_CODES: [&str; 6] = [
    "InvalidAccessKeyId",
    "SignatureDoesNotMatch",
    "InvalidToken",
    "InvalidTokenId",
    "AuthenticationFailed",
    "InvalidAuthenticationInfo",
];

#[derive(Debug, Clone, thiserror::Error)]
pub enum Failure {
    #[error("{0}")]
    Refused(Box<Refusal>),
    /// The connection failed, broke or stayed silent.
    #[error("{0}")]
    Connection(String),
    /// The server's certificate is not trusted, or the server does not speak TLS.
    #[error("{0}")]
    Tls(String),
    /// The source of the credentials is set up wrongly, or refuses to issue them.
    #[error("{0}")]
    Credentials(String),
    /// The service that issues credentials was unavailable for the whole retry timeout. The request is not
    /// repeated any further, but the job may restart.
    #[error("the request to `{host}` failed: {reason}")]
    TokenServiceUnavailable { host: String, reason: String },
}

impl Failure {
    /// Finds the failure behind an error of `object_store`.
    pub fn behind(error: &object_store::Error) -> Option<&Failure> {
        causes(error).find_map(|cause| cause.downcast_ref())
    }

    /// Converts the error of one of `object_store`'s credential providers.
    pub fn of_provider(error: object_store::Error) -> Self {
        Failure::behind(&error).cloned().unwrap_or_else(|| Failure::Credentials(root_cause(&error)))
    }

    pub fn refusal(&self) -> Option<&Refusal> {
        match self {
            Failure::Refused(refusal) => Some(refusal),
            _ => None,
        }
    }

    pub fn is_transient(&self) -> bool {
        match self {
            Failure::Refused(refusal) => {
                matches!(refusal.status.as_u16(), 408 | 429 | 500 | 502..=504)
                    || TRANSIENT_CODES.contains(&refusal.code.as_str())
            }
            Failure::Connection(_) => true,
            Failure::Tls(_) | Failure::Credentials(_) | Failure::TokenServiceUnavailable { .. } => false,
        }
    }
}

impl From<reqwest::Error> for Failure {
    fn from(error: reqwest::Error) -> Self {
        let reason = root_cause(&error.without_url());
        // rustls's error is boxed inside I/O errors, which leave it out of the chain of causes.
        match reason.contains("invalid peer certificate") || reason.contains("received corrupt message") {
            true => Failure::Tls(reason),
            false => Failure::Connection(reason),
        }
    }
}

/// Returns the text of the innermost cause.
pub fn root_cause(error: &(dyn StdError + 'static)) -> String {
    causes(error).last().unwrap_or(error).to_string()
}

fn causes<'a>(error: &'a (dyn StdError + 'static)) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    iter::successors(Some(error), |error| (*error).source())
}

/// A response that reports an error.
#[derive(Debug, Clone, Default)]
pub struct Refusal {
    pub status: StatusCode,
    /// Such as `NoSuchKey`. It is empty if the response has none.
    pub code: String,
    pub message: String,
    /// The bucket's region, if the request was meant for another.
    pub region: Option<String>,
    /// How far this host's clock is ahead of the server's.
    pub skew_seconds: i64,
    pub retry_after: Option<Duration>,
}

impl Refusal {
    /// Returns the error that a response reports, if any.
    pub fn of(kind: RequestKind, status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Option<Self> {
        let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        if status.is_success() {
            return Self::despite_success(kind, header("x-ms-copy-status"), body);
        }
        let body = String::from_utf8_lossy(body);
        // OAuth's errors are in JSON.
        let json = serde_json::from_str::<Value>(&body).unwrap_or_default();
        let code = header("x-ms-error-code").or(element(&body, "Code")).or(json["error"].as_str());
        let message = element(&body, "Message").or(json["error_description"].as_str());
        // Every store names what is missing. A bare 404 is a proxy's, whose backend is down.
        let is_from_proxy = status == StatusCode::NOT_FOUND
            && code.is_none()
            && !matches!(kind, RequestKind::Head | RequestKind::Credentials);
        let (status, message) = match is_from_proxy {
            true => (StatusCode::SERVICE_UNAVAILABLE, Some("404 without an error code of the store")),
            false => (status, message),
        };
        let mut refusal = Self::new(status, code.unwrap_or_default(), message.unwrap_or_default());
        if status == StatusCode::MOVED_PERMANENTLY || WRONG_REGION_CODES.contains(&refusal.code.as_str()) {
            let region = header("x-amz-bucket-region").or(element(&body, "Region"));
            refusal.region = region.filter(|region| is_region(region)).map(str::to_owned);
        }
        let detail = element(&body, "AuthenticationErrorDetail").unwrap_or_default();
        if detail.contains("specified time frame") || detail.contains("expir") {
            refusal.code = EXPIRED_CODES[0].to_owned();
        }
        let date = header("date").and_then(|date| DateTime::parse_from_rfc2822(date).ok());
        refusal.skew_seconds = date.map_or(0, |date| Utc::now().timestamp() - date.timestamp());
        refusal.retry_after =
            header("retry-after").and_then(|text| text.parse().ok()).map(Duration::from_secs);
        Some(refusal)
    }

    /// S3 sends the status before it copies or completes, a batch has a result for each key, and Azure may copy
    /// in the background.
    fn despite_success(kind: RequestKind, copy_status: Option<&str>, body: &[u8]) -> Option<Self> {
        match (kind, copy_status) {
            (RequestKind::Head, Some("pending")) => Some(Self::new(
                StatusCode::CONFLICT,
                "PendingCopyOperation",
                "the blob is still being copied",
            )),
            (RequestKind::Head, Some("failed" | "aborted")) => {
                Some(Self::new(StatusCode::NOT_FOUND, "CopyFailed", "the copy to this blob has failed"))
            }
            (RequestKind::Copy | RequestKind::CompleteUpload | RequestKind::Delete, _) => {
                String::from_utf8_lossy(body).split("<Error>").skip(1).find_map(|error| {
                    let status = match element(error, "Code")? {
                        "NoSuchKey" | "BlobNotFound" if kind == RequestKind::Delete => return None,
                        "AccessDenied" | "AuthorizationPermissionMismatch" => StatusCode::FORBIDDEN,
                        _ => StatusCode::BAD_REQUEST,
                    };
                    Some(Self::new(
                        status,
                        element(error, "Code")?,
                        element(error, "Message").unwrap_or_default(),
                    ))
                })
            }
            _ => None,
        }
    }

    fn new(status: StatusCode, code: &str, message: &str) -> Self {
        // Azure adds lines with the request's id and time.
        let message = message.trim().lines().next().unwrap_or_default().trim().trim_end_matches('.');
        let entities = [("&#39;", "'"), ("&apos;", "'"), ("&#34;", "\""), ("&quot;", "\""), ("&amp;", "&")];
        let message = entities.iter().fold(message.to_owned(), |text, (from, to)| text.replace(from, to));
        Self { status, code: code.to_owned(), message, ..Self::default() }
    }

    pub fn has_expired_credentials(&self) -> bool {
        EXPIRED_CODES.contains(&self.code.as_str())
    }

    pub fn has_wrong_credentials(&self) -> bool {
        self.status == StatusCode::UNAUTHORIZED || WRONG_CREDENTIALS_CODES.contains(&self.code.as_str())
    }

    pub fn is_missing_bucket(&self) -> bool {
        matches!(self.code.as_str(), "NoSuchBucket" | "ContainerNotFound")
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.code.as_str(), self.message.as_str()) {
            ("", _) => write!(f, "HTTP status {}", self.status),
            (code, "") => f.write_str(code),
            (code, message) => write!(f, "{code}: {message}"),
        }
    }
}

/// Returns whether a text can be the name of a region. Regions become part of host names and headers.
pub fn is_region(text: &str) -> bool {
    !text.is_empty()
        && text.chars().all(|character| character.is_ascii_alphanumeric() || "-_".contains(character))
}

/// Error responses may be cut off, or be parts of a batch, so an XML parser does not do.
fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    xml.split_once(&format!("<{name}>"))?.1.split('<').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(kind: RequestKind, status: u16, header: (&'static str, &str), body: &str) -> Option<Failure> {
        let headers = HeaderMap::from_iter([(header.0.parse().unwrap(), header.1.parse().unwrap())]);
        let refusal = Refusal::of(kind, StatusCode::from_u16(status).unwrap(), &headers, body.as_bytes());
        refusal.map(|refusal| Failure::Refused(refusal.into()))
    }

    #[test]
    fn the_404_of_a_proxy_does_not_mean_that_an_object_is_missing() {
        let is_transient = |kind, body| refusal(kind, 404, ("server", "any"), body).unwrap().is_transient();
        assert!(is_transient(RequestKind::List, "404 page not found"));
        assert!(!is_transient(RequestKind::Get, "<Error><Code>NoSuchKey</Code></Error>"));
        assert!(!is_transient(RequestKind::Head, ""));
    }

    #[test]
    fn an_error_within_a_successful_response_is_found() {
        let of = |kind, code: &str| {
            let body = format!("<Result><Error><Key>a</Key><Code>{code}</Code></Error></Result>");
            refusal(kind, 200, ("server", "S3"), &body).map(|failure| failure.is_transient())
        };
        assert_eq!(of(RequestKind::CompleteUpload, "InternalError"), Some(true));
        assert_eq!(of(RequestKind::CompleteUpload, "EntityTooSmall"), Some(false));
        assert_eq!(of(RequestKind::Copy, "NoSuchKey"), Some(false));
        assert_eq!(of(RequestKind::Delete, "SlowDown"), Some(true));
        assert_eq!(of(RequestKind::Delete, "AccessDenied"), Some(false));
        assert_eq!(of(RequestKind::Delete, "NoSuchKey"), None);
        assert_eq!(of(RequestKind::Get, "InternalError"), None);
    }

    #[test]
    fn a_blob_is_waited_for_while_azure_copies_to_it() {
        let of = |status| refusal(RequestKind::Head, 200, ("x-ms-copy-status", status), "");
        assert!(of("pending").unwrap().is_transient());
        assert_eq!(of("failed").unwrap().refusal().unwrap().status, StatusCode::NOT_FOUND);
        assert!(of("success").is_none());
    }

    #[test]
    fn only_the_code_and_the_message_are_kept() {
        let body = "<Error><Code>ExpiredToken</Code><Message>It&#39;s old.\nRequestId:1</Message>\
                    <Token-0>hunter2</Token-0></Error>";
        let failure = refusal(RequestKind::Get, 400, ("server", "S3"), body).unwrap();
        assert_eq!(failure.to_string(), "ExpiredToken: It's old");
        assert!(!format!("{failure:?}").contains("hunter2"));
    }
}
