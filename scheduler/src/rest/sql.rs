//! The `/sql/jobs` routes, which submit scripts and fetch query results.

use axum::{
    Json,
    body::{Body, Bytes},
    extract::{Extension, Query, State, rejection::QueryRejection},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse as _, Response},
};
use serde::Deserialize;
use serde_json::{Value, json};
use thalweg_graph::{JobId, SqlError, options, sql_error::SqlErrorCode, table::Column};
use tokio::time::Instant;

use super::{access::StartedJobs, api::Api, error::ApiError, ids::JobPath, parameters};
use crate::{
    blocking::run_blocking,
    dispatcher::{Error, ScriptRequest},
    planner::{ScriptStatement, verify_checks},
    result_store::page::Page,
};

/// The media type of an Arrow IPC stream, the format in which results are stored.
const ARROW_STREAM: &str = "application/vnd.apache.arrow.stream";

pub async fn submit(
    State(api): State<Api>,
    body: Bytes,
) -> Result<(StatusCode, Extension<StartedJobs>, Json<Value>), ApiError> {
    let request: ScriptRequest = parameters::body(&body)?;
    let accepted = api.dispatcher.submit_script(request).await?;
    Ok((StatusCode::ACCEPTED, Extension(StartedJobs::of(&accepted)), Json(json!(accepted))))
}

pub async fn check(State(api): State<Api>, body: Bytes) -> Result<Json<Value>, ApiError> {
    let request: ScriptRequest = parameters::body(&body)?;
    let jobs = jobs_of(&api, request, None).await?;
    let queries = jobs.iter().filter(|job| job.is_query).count();
    Ok(Json(json!({ "jobs": jobs.len(), "queries": queries })))
}

/// Validates a request as a submission would, and returns the statements that start a job. Once
/// `checks_until` has passed, the script's `CHECK`s are not bound.
pub(super) async fn jobs_of(
    api: &Api,
    request: ScriptRequest,
    checks_until: Option<Instant>,
) -> Result<Vec<ScriptStatement>, Error> {
    request.check_lengths()?;
    let options = request.session_options(&api.options)?;
    let (queues, queue) = (api.options.get(&options::JOB_QUEUES)?, options.get(&options::JOB_QUEUE)?);
    if !queues.has(&queue) {
        return Err(Error::UnknownQueue { queue, known: queues.to_string() });
    }
    let (planner, slots) = (api.planner.clone(), api.dispatcher.overview().await?.slots_total);
    let opening = run_blocking(move || planner.open(&request.script, &options, slots));
    let script = opening.await.unwrap_or_else(|error| {
        Err(SqlError::new(SqlErrorCode::Internal, format!("the script could not be parsed: {error}")))
    })?;
    let jobs = script.statements().iter().filter(|statement| statement.makes_job).cloned().collect();
    if script.needs_verification() && checks_until.is_none_or(|until| Instant::now() < until) {
        verify_checks(script, api.dispatcher.rehearsal()).await?;
    }
    Ok(jobs)
}

#[derive(Deserialize)]
pub struct ResultQuery {
    token: Option<u64>,
    format: Option<Format>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Format {
    Json,
    Arrow,
}

/// Returns a JSON page of a query's result, or the whole result as an Arrow IPC stream. Waits for a bounded
/// query to finish. The rows of an unbounded query are returned as they arrive.
pub async fn result(
    State(api): State<Api>,
    JobPath(job): JobPath,
    query: Result<Query<ResultQuery>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let ResultQuery { token, format } = parameters::query(query)?;
    let accept = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
    let wants_arrow = match format {
        Some(format) => format == Format::Arrow,
        None => accept.contains(ARROW_STREAM),
    };
    if wants_arrow {
        let bytes = api.dispatcher.result(job).await?;
        return Ok(([(header::CONTENT_TYPE, ARROW_STREAM)], Body::from_stream(bytes)).into_response());
    }
    let token = token.unwrap_or(0);
    let page = api.dispatcher.result_page(job, token).await?;
    let details = api.dispatcher.job(job).await?;
    let body = page_body(job, token, &page, details.result_columns.as_deref());
    Ok(([(header::CONTENT_TYPE, "application/json")], body).into_response())
}

/// Builds the response as a string, because the page's rows are already serialized.
fn page_body(job: JobId, token: u64, page: &Page, columns: Option<&[Column]>) -> String {
    let columns: Vec<Value> = match columns {
        Some(columns) => columns.iter().map(|c| column(&c.name, &c.data_type, c.nullable)).collect(),
        None => {
            let fields = page.schema.fields().iter();
            fields.map(|f| column(f.name(), &f.data_type().to_string(), f.is_nullable())).collect()
        }
    };
    // An unbounded query returns an empty page if no rows arrived in time. The client then requests the same
    // page number (`token`) again.
    let next = if page.rows == "[]" { token } else { token + 1 };
    let (result_type, next) = match page.has_next {
        true => ("PAYLOAD", json!(format!("/v1/sql/jobs/{job}/result?token={next}"))),
        false => ("EOS", Value::Null),
    };
    let (columns, rows) = (Value::Array(columns), &page.rows);
    format!(
        r#"{{"jobID":"{job}","resultType":"{result_type}","isQueryResult":true,"resultKind":"SUCCESS_WITH_CONTENT","columns":{columns},"data":{rows},"nextResultUri":{next}}}"#
    )
}

fn column(name: &str, data_type: &str, nullable: bool) -> Value {
    json!({ "name": name, "logicalType": { "type": data_type, "nullable": nullable }, "comment": null })
}
