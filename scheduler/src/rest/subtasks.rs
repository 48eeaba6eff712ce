//! Routes for individual subtasks: their current attempts and their timestamps.

use axum::{Json, extract::State, http::StatusCode};
use serde_json::{Map, Value, json};
use thalweg_graph::{JobId, VertexId};

use super::{
    api::Api,
    error::ApiError,
    ids::{AttemptPath, SubtaskPath, VertexPath},
    jobs::{duration, end_time, metrics},
};
use crate::{clock::Timestamp, view::SubtaskDetails};

/// Flink's placeholder for the location of a subtask that is not deployed.
pub const UNASSIGNED: &str = "(unassigned)";

/// Returns the host part of a subtask's endpoint.
pub fn host(subtask: &SubtaskDetails) -> &str {
    let endpoint = subtask.endpoint.as_deref().unwrap_or(UNASSIGNED);
    endpoint.rsplit_once(':').map_or(endpoint, |(host, _)| host)
}

/// Renders a subtask's current attempt in Flink's JSON format.
pub fn subtask_json(subtask: &SubtaskDetails, now: Timestamp) -> Value {
    json!({
        "subtask": subtask.index,
        "status": subtask.state,
        "attempt": subtask.attempt,
        "host": host(subtask),
        "endpoint": subtask.endpoint.as_deref().unwrap_or(UNASSIGNED),
        "start-time": end_time(subtask.started),
        "start_time": end_time(subtask.started),
        "end-time": end_time(subtask.ended),
        "duration": duration(subtask.started, subtask.ended, now),
        "metrics": metrics(&subtask.metrics, subtask.ended.is_some()),
        "taskmanager-id": subtask.worker.as_ref().map_or(UNASSIGNED, |worker| &worker.0),
    })
}

/// Looks up a subtask, failing with 404 if `index` is out of range.
pub async fn find(api: &Api, job: JobId, vertex: VertexId, index: u32) -> Result<SubtaskDetails, ApiError> {
    let (_, mut subtasks) = api.dispatcher.vertex(job, vertex).await?;
    let count = subtasks.len();
    if index as usize >= count {
        let text = format!("the vertex has no subtask {index}: it has {count}");
        return Err(ApiError::new(StatusCode::NOT_FOUND, "unknown-subtask", text));
    }
    Ok(subtasks.swap_remove(index as usize))
}

/// Looks up an attempt. Only the current one is kept, so any other `number` is a 404.
pub async fn find_attempt(
    api: &Api,
    job: JobId,
    vertex: VertexId,
    index: u32,
    number: u32,
) -> Result<SubtaskDetails, ApiError> {
    let subtask = find(api, job, vertex, index).await?;
    if subtask.attempt != number {
        let text = format!(
            "attempt {number} of the subtask is not kept: the current one is {}; earlier failures are listed at \
             `/jobs/{job}/exceptions`",
            subtask.attempt
        );
        return Err(ApiError::new(StatusCode::NOT_FOUND, "unknown-attempt", text));
    }
    Ok(subtask)
}

pub async fn current(
    State(api): State<Api>,
    SubtaskPath(job, vertex, index): SubtaskPath,
) -> Result<Json<Value>, ApiError> {
    Ok(Json(subtask_json(&find(&api, job, vertex, index).await?, Timestamp::wall())))
}

pub async fn attempt(State(api): State<Api>, path: AttemptPath) -> Result<Json<Value>, ApiError> {
    let AttemptPath(job, vertex, index, number) = path;
    Ok(Json(subtask_json(&find_attempt(&api, job, vertex, index, number).await?, Timestamp::wall())))
}

pub async fn times(
    State(api): State<Api>,
    VertexPath(job, vertex): VertexPath,
) -> Result<Json<Value>, ApiError> {
    let ((vertex, subtasks), now) = (api.dispatcher.vertex(job, vertex).await?, Timestamp::wall());
    let entries = subtasks.iter().map(|subtask| {
        json!({
            "subtask": subtask.index,
            "host": host(subtask),
            "endpoint": subtask.endpoint.as_deref().unwrap_or(UNASSIGNED),
            "duration": duration(subtask.started, subtask.ended, now),
            "timestamps": timestamps(subtask),
        })
    });
    Ok(Json(json!({
        "id": vertex.id.to_string(),
        "name": vertex.name,
        "now": now.0,
        "subtasks": entries.collect::<Vec<_>>(),
    })))
}

/// Returns the times of `DEPLOYING` and the final state. Other transitions are not recorded.
fn timestamps(subtask: &SubtaskDetails) -> Map<String, Value> {
    let started = subtask.started.map(|at| ("DEPLOYING".to_owned(), at.0.into()));
    let ended = subtask.ended.map(|at| (subtask.state.to_string(), at.0.into()));
    started.into_iter().chain(ended).collect()
}
