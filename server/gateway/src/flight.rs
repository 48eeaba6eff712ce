//! Arrow Flight SQL, as gRPC on the control port.
//!
//! Every command that has rows becomes an operation of the caller's session, and its ticket names both.

mod status;
mod quoting;
mod connection;
mod results;
mod server_info;
mod catalog;
mod input_types;
mod placeholders;
mod statements;
mod parameters;
mod prepared;
mod ingest;
mod session_options;
mod service;

use std::sync::Arc;

use arrow_flight::flight_service_server::FlightServiceServer;
use axum::{
    Extension,
    body::Body,
    extract::Request,
    http::{HeaderMap, HeaderValue, header},
    middleware::{self, Next},
    response::Response,
};
use base64::{Engine as _, prelude::BASE64_STANDARD_NO_PAD};
use thalweg_scheduler::{
    access::Caller,
    rest::{
        Attachments,
        route::{BodyLimit, OuterLayer, Route, route},
    },
};
use tower::ServiceExt as _;

use self::{connection::Connection, service::Service};
use crate::{error::Error, sessions::Sessions};

/// The largest message that a client may send, such as one batch to ingest.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// With this header set to `true`, strings are sent as the views in which they are stored.
const STRING_VIEWS: &str = "thalweg-string-views";

pub fn grpc_route(sessions: &Arc<Sessions>) -> Route {
    let sessions = sessions.clone();
    let layer: OuterLayer = Arc::new(move |handler| {
        handler.route_layer(Extension(sessions.clone())).route_layer(middleware::from_fn(as_grpc))
    });
    let route =
        route("post", "/arrow.flight.protocol.FlightService/{method}", "Serves Arrow Flight SQL.", call);
    let route = route.media("application/grpc").body_max(BodyLimit::Stream).needs_submit();
    Route { outer_layer: Some(layer), ..route }
}

async fn call(
    Extension(sessions): Extension<Arc<Sessions>>,
    Extension(caller): Extension<Caller>,
    Extension(of_connection): Extension<Attachments>,
    request: Request,
) -> Response {
    let owner_options = sessions.owner_options(&caller.who).await;
    let connection = Connection::new(sessions, caller.who, owner_options, &of_connection, request.headers());
    let keeps_views = request.headers().get(STRING_VIEWS).is_some_and(|value| value == "true");
    let service = Arc::new(Service { connection, keeps_views });
    let server = FlightServiceServer::from_arc(service.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let Ok(mut response) = server.oneshot(request).await;
    response.headers_mut().extend(service.connection.new_cookie().map(|cookie| (header::SET_COOKIE, cookie)));
    response.map(Body::new)
}

/// Takes a password as the token, and writes the refusals of the other middleware as gRPC statuses.
async fn as_grpc(mut request: Request, next: Next) -> Response {
    match password(request.headers()).as_deref() {
        // A tool may insist on a user, even where no token is needed.
        Some("") => drop(request.headers_mut().remove(header::AUTHORIZATION)),
        Some(token) if let Ok(bearer) = HeaderValue::from_str(&format!("Bearer {token}")) => {
            request.headers_mut().insert(header::AUTHORIZATION, bearer);
        }
        _ => {}
    }
    let mut response = next.run(request).await;
    match response.extensions_mut().remove::<Error>() {
        Some(error) => status::of(error).into_http(),
        None => response,
    }
}

fn password(headers: &HeaderMap) -> Option<String> {
    let encoded = headers.get(header::AUTHORIZATION)?.to_str().ok()?.strip_prefix("Basic ")?;
    // Go's client sends no padding.
    let decoded = BASE64_STANDARD_NO_PAD.decode(encoded.trim_end_matches('=')).ok()?;
    Some(String::from_utf8(decoded).ok()?.split_once(':')?.1.to_owned())
}
