//! The REST API: Flink's paths and JSON formats, plus routes for SQL scripts, schedules, tokens and the
//! quorum. Every operation is served with and without the `/v1` prefix.
//!
//! `routes::ROUTES` lists the operations. Both the router and `/openapi.json` are generated from it. `serve`
//! accepts connections. A request then passes through `access`, `leader` and `limits` to its handler.

mod error;
mod ids;
mod parameters;
mod leader;
pub(crate) mod routes;
pub(crate) mod limits;
pub mod serve;
mod openapi;
mod cluster;
mod job_manager;
mod jobs;
mod job_list;
mod outcome;
mod metrics;
mod aggregated;
mod accumulators;
mod checkpoints;
mod checkpoint_details;
mod savepoints;
mod rescale;
pub(crate) mod disposal;
mod vertices;
mod subtasks;
mod workers;
mod artifacts;
mod artifact_runs;
mod sql;
mod prometheus;
mod tokens;
mod schedules;
mod quorum;
mod internal;
mod opening;
mod access;
mod worker_session;

use std::sync::Arc;

use axum::{
    Router,
    extract::{DefaultBodyLimit, Request},
    http::StatusCode,
    middleware,
    routing::{MethodFilter, MethodRouter, get, on},
};
use thalweg_graph::Options;
use thalweg_rpc::Trust;
use tokio_util::sync::CancellationToken;

use self::{
    access::Needs,
    disposal::Disposals,
    error::ApiError,
    limits::Times,
    routes::{Answer, Member, ROUTES, Route},
};
use crate::{
    access::{Access, Role},
    artifact_store::ArtifactStore,
    audit::AuditLog,
    checkpoint_storage::CheckpointStorage,
    clock::Timestamp,
    dispatcher::DispatcherHandle,
    log_ring::LogRing,
    planner::Planner,
    quorum::QuorumMember,
    worker_gateway::WorkerGateway,
};

/// The state shared by all REST handlers. Cheap to clone.
#[derive(Clone)]
pub struct Api {
    pub dispatcher: DispatcherHandle,
    /// `None` for a standalone JobManager.
    pub quorum: Option<QuorumMember>,
    /// The cluster secret and TLS settings.
    pub trust: Trust,
    /// Authenticates callers of the public routes.
    pub access: Arc<Access>,
    /// `None` unless `security.audit.path` is set.
    pub audit: Option<Arc<AuditLog>>,
    /// Takes over connections that are upgraded to worker sessions.
    pub gateway: WorkerGateway,
    pub options: Arc<Options>,
    /// Plans scripts without running them, to show a plan or validate a schedule.
    pub planner: Arc<dyn Planner>,
    /// Checks savepoint paths and deletes savepoints.
    pub storage: Arc<dyn CheckpointStorage>,
    pub disposals: Disposals,
    pub artifacts: Arc<ArtifactStore>,
    /// The recent log lines that `/jobmanager/log` serves.
    pub log: LogRing,
    /// The clock that schedules use.
    pub wall_clock: fn() -> Timestamp,
    /// Cancelling it shuts the JobManager down.
    pub stop: CancellationToken,
}

/// Builds the router of the control port: the public API, `/metrics` and the `/internal` routes.
pub fn routes(api: Api, times: Times) -> Router {
    let mut public = Router::new();
    for route in ROUTES {
        public = public.route(route.path, handler(route, &api, times));
    }
    let metrics = Needs { method: "get", path: "/metrics", role: Role::Read };
    let measured =
        get(prometheus::serve).route_layer(middleware::from_fn_with_state(api.clone(), leader::only));
    Router::new()
        .merge(public.clone())
        .nest("/v1", public)
        .route(metrics.path, guarded(measured, &api, metrics))
        .merge(internal::calls(&api, times))
        .method_not_allowed_fallback(wrong_method)
        .fallback(unknown_path)
        // Each route enforces its own body limit.
        .layer(DefaultBodyLimit::disable())
        .with_state(api)
}

/// Wraps a route's handler in its middleware. From the outside in: access check, leader check, limits.
fn handler(route: &'static Route, api: &Api, times: Times) -> MethodRouter<Api> {
    let handler = match route.answer {
        Answer::By(handler) => handler(),
        Answer::Refusal(why) => on(filter(route.method), async move || ApiError::unsupported(route, why)),
    };
    let mut handler =
        handler.route_layer(middleware::from_fn_with_state(Arc::new((route, times)), limits::hold));
    if route.by == Member::Leader {
        handler = handler.route_layer(middleware::from_fn_with_state(api.clone(), leader::only));
    }
    let Route { method, path, role, .. } = *route;
    guarded(handler, api, Needs { method, path, role })
}

fn guarded(handler: MethodRouter<Api>, api: &Api, needs: Needs) -> MethodRouter<Api> {
    handler.route_layer(middleware::from_fn_with_state((api.clone(), Arc::new(needs)), access::check))
}

fn filter(method: &str) -> MethodFilter {
    match method {
        "get" => MethodFilter::GET,
        "put" => MethodFilter::PUT,
        "post" => MethodFilter::POST,
        "patch" => MethodFilter::PATCH,
        _ => MethodFilter::DELETE,
    }
}

async fn unknown_path(request: Request) -> ApiError {
    let text = format!("there is nothing at `{}`; `/v1/openapi.json` lists what is", request.uri().path());
    ApiError::new(StatusCode::NOT_FOUND, "unknown-path", text)
}

async fn wrong_method(request: Request) -> ApiError {
    let text = format!("`{}` does not take {}", request.uri().path(), request.method());
    ApiError::new(StatusCode::METHOD_NOT_ALLOWED, "wrong-method", text)
}
