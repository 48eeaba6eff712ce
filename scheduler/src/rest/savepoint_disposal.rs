//! Savepoint disposal, an asynchronous operation that the client triggers and then polls.

use std::time::Duration;

use axum::{Json, body::Bytes, extract::State, http::StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use thalweg_graph::{Failure, FailureKind, JobId};

use super::{
    api::Api, disposal::IN_PROGRESS_MAX, error::ApiError, ids::ClusterTriggerPath, parameters, savepoints,
};

/// Timeout of one disposal.
const TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct DisposalBody {
    savepoint_path: String,
}

pub async fn trigger(State(api): State<Api>, body: Bytes) -> Result<Json<Value>, ApiError> {
    let DisposalBody { savepoint_path: path } = parameters::body(&body)?;
    savepoints::check_path(&api, &path)?;
    let trigger = JobId(rand::random()).to_string();
    if !api.disposals.begin(&trigger) {
        let text = format!("{IN_PROGRESS_MAX} savepoints are being removed: retry when one has finished");
        return Err(ApiError::new(StatusCode::TOO_MANY_REQUESTS, "too-many-disposals", text));
    }
    let asked = trigger.clone();
    tokio::spawn(async move {
        let removing = tokio::time::timeout(TIMEOUT, api.storage.dispose(&path));
        let outcome = removing.await.unwrap_or_else(|_| {
            let text = format!("the storage has not removed it within {} s", TIMEOUT.as_secs());
            Err(Failure::new(FailureKind::Unreachable, text))
        });
        match &outcome {
            Ok(()) => tracing::info!(path, "removed a savepoint"),
            Err(error) => tracing::warn!(path, %error, "a savepoint was not removed"),
        }
        api.disposals.end(&asked, outcome);
    });
    Ok(Json(json!({ "request-id": trigger })))
}

pub async fn status(
    State(api): State<Api>,
    ClusterTriggerPath(trigger): ClusterTriggerPath,
) -> Result<Json<Value>, ApiError> {
    let Some(outcome) = api.disposals.get(&trigger) else {
        let text = format!("no savepoint disposal has the trigger id `{trigger}`");
        return Err(ApiError::new(StatusCode::NOT_FOUND, "unknown-trigger", text));
    };
    Ok(Json(match outcome {
        None => json!({ "status": { "id": "IN_PROGRESS" }, "operation": null }),
        Some(Ok(())) => json!({ "status": { "id": "COMPLETED" }, "operation": {} }),
        Some(Err(why)) => json!({
            "status": { "id": "COMPLETED" },
            "operation": { "failure-cause": { "class": why.kind.code(), "stack-trace": why.message } },
        }),
    }))
}
