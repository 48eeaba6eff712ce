//! `GET /containers`, and the internal route on which a container system's processes call each other.

use axum::{
    Json,
    extract::{Extension, Path, Request, State},
    http::StatusCode,
    response::{IntoResponse as _, Response},
};

use super::{
    api::Api,
    error::ApiError,
    limits::{self, Times},
};
use crate::dispatcher::ContainerOverview;

/// Size limit of a call, which carries a few tokens at most.
const CALL_BYTES_MAX: usize = 1 << 20;

pub async fn list(State(api): State<Api>) -> Result<Json<ContainerOverview>, ApiError> {
    Ok(Json(api.dispatcher.containers().await?))
}

pub async fn call(
    State(api): State<Api>,
    Extension(times): Extension<Times>,
    Path(call): Path<String>,
    request: Request,
) -> Result<Response, ApiError> {
    let body = limits::read(request.into_body(), CALL_BYTES_MAX, times.body).await?;
    let answer = match api.dispatcher.container_system.get() {
        Some(system) => system.answer(&call, body).await,
        None => Err("this JobManager manages no containers".to_owned()),
    };
    Ok(answer.map_err(|why| (StatusCode::SERVICE_UNAVAILABLE, why)).into_response())
}
