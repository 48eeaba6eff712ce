//! Routes for one vertex of a job, with its subtasks listed individually or grouped by worker.

use std::collections::BTreeMap;

use axum::{Json, extract::State};
use serde_json::{Value, json};
use thalweg_graph::TaskMetrics;

use super::{
    api::Api,
    error::ApiError,
    ids::VertexPath,
    jobs::{counts, duration, end_time, metrics},
    subtasks::{self, UNASSIGNED, host},
};
use crate::{
    clock::Timestamp,
    view::{SubtaskDetails, TaskCounts, VertexDetails},
};

pub async fn details(
    State(api): State<Api>,
    VertexPath(job, vertex): VertexPath,
) -> Result<Json<Value>, ApiError> {
    let ((vertex, subtasks), now) = (api.dispatcher.vertex(job, vertex).await?, Timestamp::wall());
    let subtasks: Vec<Value> = subtasks.iter().map(|subtask| subtasks::subtask_json(subtask, now)).collect();
    Ok(Json(json!({
        "id": vertex.id.to_string(),
        "name": vertex.name,
        "parallelism": vertex.parallelism,
        "maxParallelism": vertex.parallelism,
        "now": now.0,
        "subtasks": subtasks,
    })))
}

/// Serves Flink's `jm-operator-metrics`. There are none, so this only checks that the vertex exists.
pub async fn metrics_at_job_manager(
    State(api): State<Api>,
    VertexPath(job, vertex): VertexPath,
) -> Result<Json<Value>, ApiError> {
    api.dispatcher.vertex(job, vertex).await?;
    Ok(Json(json!([])))
}

pub async fn by_worker(
    State(api): State<Api>,
    VertexPath(job, vertex): VertexPath,
) -> Result<Json<Value>, ApiError> {
    let ((vertex, subtasks), now) = (api.dispatcher.vertex(job, vertex).await?, Timestamp::wall());
    let mut workers = BTreeMap::<&str, Vec<&SubtaskDetails>>::new();
    for subtask in &subtasks {
        let worker = subtask.worker.as_ref().map_or(UNASSIGNED, |worker| &worker.0);
        workers.entry(worker).or_default().push(subtask);
    }
    let entries = workers.iter().map(|(worker, subtasks)| worker_json(worker, subtasks, now));
    Ok(Json(json!({
        "id": vertex.id.to_string(),
        "name": vertex.name,
        "now": now.0,
        "taskmanagers": entries.collect::<Vec<_>>(),
    })))
}

fn worker_json(worker: &str, subtasks: &[&SubtaskDetails], now: Timestamp) -> Value {
    let combined = combined(subtasks);
    let status_counts = counts(&combined.tasks);
    json!({
        "taskmanager-id": worker,
        "host": subtasks.first().map_or(UNASSIGNED, |subtask| host(subtask)),
        "endpoint": subtasks.first().and_then(|subtask| subtask.endpoint.as_deref()).unwrap_or(UNASSIGNED),
        "status": combined.state(),
        "start-time": end_time(combined.started),
        "end-time": end_time(combined.ended),
        "duration": duration(combined.started, combined.ended, now),
        "metrics": metrics(&combined.metrics, combined.ended.is_some()),
        "status-counts": status_counts,
    })
}

/// Aggregates some subtasks as if they were a whole vertex. The id and name are placeholders.
fn combined(subtasks: &[&SubtaskDetails]) -> VertexDetails {
    let (mut tasks, mut metrics) = (TaskCounts::default(), TaskMetrics::default());
    for subtask in subtasks {
        tasks.add(subtask.state);
        metrics.add(&subtask.metrics);
    }
    let have_ended = subtasks.iter().all(|subtask| subtask.ended.is_some());
    VertexDetails {
        id: thalweg_graph::VertexId(0),
        name: String::new(),
        parallelism: subtasks.len() as u32,
        tasks,
        started: subtasks.iter().filter_map(|subtask| subtask.started).min(),
        ended: subtasks.iter().filter_map(|subtask| subtask.ended).max().filter(|_| have_ended),
        metrics,
    }
}
