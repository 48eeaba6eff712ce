//! The checks that the scheduler API and the operator API share, in the master's order (`master/http.cpp`).

use axum::{
    body::Bytes,
    http::{HeaderName, Method, StatusCode, header, request::Parts},
    response::{AppendHeaders, IntoResponse, Response},
};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde_json::Value;

use crate::{cluster::Cluster, wire::Encoding};

pub struct Request {
    /// The index of the master that was asked.
    pub master: usize,
    pub parts: Parts,
    pub body: Bytes,
}

/// Any answer but the one that was hoped for.
pub struct Refusal {
    status: StatusCode,
    header: Option<(HeaderName, String)>,
    text: String,
}

impl Refusal {
    pub fn new(status: StatusCode, text: impl Into<String>) -> Self {
        Self { status, header: None, text: text.into() }
    }

    pub fn bad_request(text: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, text)
    }

    fn with(self, name: HeaderName, value: impl Into<String>) -> Self {
        Self { header: Some((name, value.into())), ..self }
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        (self.status, AppendHeaders(self.header), self.text).into_response()
    }
}

impl Request {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.parts.headers.get(name)?.to_str().ok()
    }

    /// Returns the principal, if the master asks for one.
    pub fn authenticate(&self, cluster: &Cluster, realm: &str) -> Result<Option<String>, Refusal> {
        if cluster.flags.credentials.is_empty() {
            return Ok(None);
        }
        let principal = || {
            let encoded = self.header("authorization")?.strip_prefix("Basic ")?;
            let credential = String::from_utf8(BASE64_STANDARD.decode(encoded).ok()?).ok()?;
            let [principal, _] = credential.split(':').collect::<Vec<_>>()[..] else { return None };
            cluster.flags.credentials.contains(&credential).then(|| principal.to_owned())
        };
        let challenge = format!("Basic realm=\"{realm}\"");
        principal()
            .map(Some)
            .ok_or(Refusal::new(StatusCode::UNAUTHORIZED, "").with(header::WWW_AUTHENTICATE, challenge))
    }

    /// Reads the body as `message`, if this master leads.
    pub fn read(&self, cluster: &Cluster, message: &str) -> Result<Value, Refusal> {
        if cluster.election.leader() != Some(self.master) {
            return Err(Self::redirect(
                cluster,
                self.parts.uri.path_and_query().map_or("", |path| path.as_str()),
            ));
        }
        if !cluster.election.has_recovered() {
            return Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "Master has not finished recovery"));
        }
        let method = &self.parts.method;
        if method != Method::POST {
            let text =
                format!("405 Method Not Allowed. Expecting one of {{ 'POST' }}, but received '{method}'.");
            return Err(Refusal::new(StatusCode::METHOD_NOT_ALLOWED, text).with(header::ALLOW, "POST"));
        }
        let media_type = self.header("content-type");
        let media_type = media_type.ok_or(Refusal::bad_request("Expecting 'Content-Type' to be present"))?;
        let encoding = Encoding::ALL.into_iter().find(|encoding| encoding.media_type() == media_type);
        let text = "Expecting 'Content-Type' of application/json or application/x-protobuf";
        let encoding = encoding.ok_or(Refusal::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, text))?;
        encoding.decode(message, &self.body).map_err(Refusal::bad_request)
    }

    /// Chooses the encoding of the answer by `Accept`.
    pub fn negotiate(&self) -> Result<Encoding, Refusal> {
        let accept = self.header("accept").unwrap_or("*/*").replace(' ', "");
        let is_allowed = |encoding: &Encoding| {
            let find = |name| accept.split(',').find(|range| range.split(';').next() == Some(name));
            let range = [encoding.media_type(), "application/*", "*/*"].into_iter().find_map(find);
            range.is_some_and(|range| range.split_once(";q=").is_none_or(|(_, q)| q.parse() != Ok(0.0)))
        };
        let text = "Expecting 'Accept' to allow 'application/x-protobuf' or 'application/json'";
        Encoding::ALL.into_iter().find(is_allowed).ok_or(Refusal::new(StatusCode::NOT_ACCEPTABLE, text))
    }

    /// Points to `path` on the leader, by a URL without a scheme.
    pub fn redirect(cluster: &Cluster, path: &str) -> Refusal {
        match cluster.election.leader().map(|leader| cluster.election.masters[leader]) {
            Some(leader) => Refusal::new(StatusCode::TEMPORARY_REDIRECT, "")
                .with(header::LOCATION, format!("//{leader}{path}")),
            None => Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "No leader elected"),
        }
    }
}
