//! The description of one REST operation. The router and the OpenAPI document are built from tables of
//! operations, such as the one in `routes`.

use std::sync::Arc;

use axum::{
    handler::Handler,
    routing::{MethodFilter, MethodRouter, on},
};
use schemars::{JsonSchema, SchemaGenerator};
use thalweg_scheduler_core::access::Role;

use super::{
    api::Api,
    error::ErrorBody,
    signature::{SchemaFn, Signature},
};

/// Default body limit, in bytes.
const DEFAULT_BODY_BYTES: usize = 64 << 10;

/// The size limit of a request body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyLimit {
    /// The body is buffered, up to this many bytes.
    Bytes(usize),
    /// The body is streamed to the handler, which enforces the limit for its kind of file.
    Upload,
    /// The body is streamed to the handler, which limits its size and may take any time, as for gRPC.
    Stream,
}

/// Wraps a route outside all its middleware.
pub type OuterLayer = Arc<dyn Fn(MethodRouter<Api>) -> MethodRouter<Api> + Send + Sync>;

/// How a route is served.
#[derive(Clone)]
pub enum Responder {
    Handler(MethodRouter<Api>),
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
#[derive(Clone)]
pub struct Route {
    /// The HTTP method, in lower case.
    pub method: &'static str,
    /// The path template, such as `/jobs/{jobid}`.
    pub path: &'static str,
    /// Describes the operation, its limits and its differences from Flink, for OpenAPI and the manual.
    pub summary: &'static str,
    /// The accepted query parameters. Any other is rejected.
    pub parameters: &'static [&'static str],
    /// The HTTP status on success.
    pub status: u16,
    /// The schema of the request. `None` if the route takes no body.
    pub body: Option<SchemaFn>,
    pub body_max: BodyLimit,
    /// The schema of a successful response. `None` if the response is not JSON.
    pub schema: Option<SchemaFn>,
    /// The media type of a successful response.
    pub media: &'static str,
    pub responder: Responder,
    pub served_by: ServedBy,
    /// The lowest role that may call the route.
    pub role: Role,
    /// The prefixes besides `/v1` under which the route is served, such as `/v2`.
    pub later_versions: &'static [&'static str],
    /// Adapts credentials and errors for a protocol that has its own.
    pub outer_layer: Option<OuterLayer>,
}

/// Declares an operation that the leader serves to every role, with status 200 and no query parameters. The
/// schemas of the request and the response come from the handler's signature.
pub fn route<H, T: 'static, Arguments>(
    method: &'static str,
    path: &'static str,
    summary: &'static str,
    handler: H,
) -> Route
where
    H: Handler<T, Api> + Signature<Arguments>,
{
    let responder = Responder::Handler(on(filter(method), handler));
    Route { body: H::REQUEST, schema: H::RESPONSE, ..Route::new(method, path, summary, responder) }
}

/// Declares a Flink operation that is not implemented and returns 501. The explanation is not sensitive, so
/// the lowest role is enough.
pub fn unsupported(method: &'static str, path: &'static str, why: &'static str) -> Route {
    let summary = "Unsupported Flink operation. The error names an alternative.";
    Route::new(method, path, summary, Responder::Unsupported(why)).status(501).returns::<ErrorBody>()
}

impl Route {
    fn new(method: &'static str, path: &'static str, summary: &'static str, responder: Responder) -> Self {
        Self {
            method,
            path,
            summary,
            parameters: &[],
            status: 200,
            body: None,
            body_max: BodyLimit::Bytes(DEFAULT_BODY_BYTES),
            schema: None,
            media: "application/json",
            responder,
            served_by: ServedBy::Leader,
            role: Role::Read,
            later_versions: &[],
            outer_layer: None,
        }
    }

    /// Names the query parameters that the route accepts. Any other is rejected.
    pub fn parameters(self, parameters: &'static [&'static str]) -> Self {
        Self { parameters, ..self }
    }

    /// Gives the status of a success, which is otherwise 200.
    pub fn status(self, status: u16) -> Self {
        Self { status, ..self }
    }

    /// Replaces the default limit on the request's body.
    pub fn body_max(self, body_max: BodyLimit) -> Self {
        Self { body_max, ..self }
    }

    /// Gives the media type of a response that is not JSON.
    pub fn media(self, media: &'static str) -> Self {
        Self { media, ..self }
    }

    /// Gives the response's schema for a handler that returns a plain `Response`.
    pub fn returns<T: JsonSchema>(self) -> Self {
        Self { schema: Some(SchemaGenerator::subschema_for::<T>), ..self }
    }

    /// Requires the `submit` role, for routes that start or stop jobs or return their rows.
    pub fn needs_submit(self) -> Self {
        Self { role: Role::Submit, ..self }
    }

    /// Requires the `admin` role, for routes that manage the cluster or its tokens.
    pub fn needs_admin(self) -> Self {
        Self { role: Role::Admin, ..self }
    }

    /// Lets every member serve a route whose response describes that member or is the same on all.
    pub fn on_any_member(self) -> Self {
        Self { served_by: ServedBy::AnyMember, ..self }
    }
}

pub(super) fn filter(method: &str) -> MethodFilter {
    match method {
        "get" => MethodFilter::GET,
        "put" => MethodFilter::PUT,
        "post" => MethodFilter::POST,
        "patch" => MethodFilter::PATCH,
        _ => MethodFilter::DELETE,
    }
}
