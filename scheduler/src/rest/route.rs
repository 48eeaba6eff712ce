//! The description of one REST operation. `routes` holds the table of all of them.

use axum::routing::MethodRouter;

use super::api::Api;
use crate::access::Role;

/// The size limit of a request body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyLimit {
    /// The body is buffered, up to this many bytes.
    Bytes(usize),
    /// The body is streamed to the handler, which enforces the limit for its kind of file.
    Upload,
}

/// How a route is served.
pub enum Responder {
    /// By the handler that this function builds.
    Handler(fn() -> MethodRouter<Api>),
    /// With 501, for a Flink operation that is not implemented. The string gives the reason and an
    /// alternative.
    Unsupported(&'static str),
}

/// Which members of a quorum serve a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServedBy {
    /// Only the leader. Followers redirect to it.
    Leader,
    /// Every member, without a redirect.
    AnyMember,
}

/// One REST operation, with everything needed to serve and document it.
pub struct Route {
    /// The HTTP method, in lower case.
    pub method: &'static str,
    /// The path template, such as `/jobs/{jobid}`.
    pub path: &'static str,
    /// One sentence for the OpenAPI document.
    pub summary: &'static str,
    /// The accepted query parameters. Any other is rejected.
    pub parameters: &'static [&'static str],
    /// The HTTP status on success.
    pub status: u16,
    /// The name of the request's schema in `schemas.json`. Empty if the route takes no body.
    pub body: &'static str,
    pub body_max: BodyLimit,
    /// The name of the response's schema. Empty if the response is not JSON.
    pub schema: &'static str,
    /// The media type of a successful response.
    pub media: &'static str,
    pub responder: Responder,
    pub served_by: ServedBy,
    /// The lowest role that may call the route.
    pub role: Role,
}
