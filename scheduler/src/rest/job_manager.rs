//! The `/jobmanager` routes, which describe this process: options, environment, log, threads and metrics.

use axum::{
    Json,
    extract::{Query, State, rejection::QueryRejection},
    http::{StatusCode, header},
    response::{IntoResponse as _, Response},
};
use serde_json::{Value, json};

use super::{
    api::Api,
    error::ApiError,
    ids::{JobPath, LogPath},
    jobs::masked_options,
    metrics::{self, MetricsQuery},
    parameters,
};

/// The name of the only log, which is the in-memory ring of recent lines.
const LOG: &str = "jobmanager.log";

pub async fn config(State(api): State<Api>) -> Json<Value> {
    Json(masked_options(&api.options).map(|(key, value)| json!({ "key": key, "value": value })).collect())
}

pub async fn config_of_job(state: State<Api>, JobPath(job): JobPath) -> Result<Json<Value>, ApiError> {
    state.dispatcher.job(job).await?;
    Ok(config(state).await)
}

/// Describes the process. Flink's JVM fields are empty. Arguments are omitted because they may hold secrets.
pub async fn environment() -> Json<Value> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Json(json!({
        "jvm": null,
        "classpath": [],
        "process": {
            "version": env!("CARGO_PKG_VERSION"),
            "build": thalweg_graph::BUILD_ID,
            "os": std::env::consts::OS,
            "arch": std::env::consts::ARCH,
            "pid": std::process::id(),
            "cores": cores,
        },
    }))
}

pub async fn environment_of_job(
    State(api): State<Api>,
    JobPath(job): JobPath,
) -> Result<Json<Value>, ApiError> {
    api.dispatcher.job(job).await?;
    Ok(environment().await)
}

pub async fn logs(State(api): State<Api>) -> Json<Value> {
    let changed = api.log.changed().map_or(0, |at| at.0);
    Json(json!({ "logs": [{ "name": LOG, "size": api.log.size(), "mtime": changed }] }))
}

pub async fn log(State(api): State<Api>) -> Response {
    ([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], api.log.contents()).into_response()
}

pub async fn log_file(state: State<Api>, LogPath(name): LogPath) -> Result<Response, ApiError> {
    if name != LOG {
        let text = format!("there is no log `{name}`: `/jobmanager/logs` lists the available ones");
        return Err(ApiError::new(StatusCode::NOT_FOUND, "unknown-log", text));
    }
    Ok(log(state).await)
}

pub async fn metrics(
    State(api): State<Api>,
    query: Result<Query<MetricsQuery>, QueryRejection>,
) -> Result<Json<Value>, ApiError> {
    let selection = parameters::query(query)?;
    let overview = api.dispatcher.overview().await?;
    let samples = [
        ("numRegisteredTaskManagers", overview.workers),
        ("numRunningJobs", overview.jobs_running),
        ("taskSlotsTotal", overview.slots_total),
        ("taskSlotsAvailable", overview.slots_free),
    ];
    let samples = samples.into_iter().map(|(name, value)| (name.to_owned(), f64::from(value)));
    Ok(metrics::respond(samples, &selection))
}

/// Lists the threads and their states from `/proc`. Unlike a JVM, the process cannot dump its own stacks.
pub async fn threads() -> Result<Json<Value>, ApiError> {
    let read = tokio::task::spawn_blocking(read_threads).await;
    match read {
        Ok(Ok(threads)) => Ok(Json(json!({ "threadInfos": threads }))),
        Ok(Err(error)) => Err(no_threads(&error.to_string())),
        Err(error) => Err(no_threads(&error.to_string())),
    }
}

fn no_threads(why: &str) -> ApiError {
    let text = format!("this system does not list its threads below `/proc/self/task`: {why}");
    ApiError::new(StatusCode::NOT_IMPLEMENTED, "unsupported", text)
}

fn read_threads() -> std::io::Result<Vec<Value>> {
    let mut threads = Vec::new();
    for entry in std::fs::read_dir("/proc/self/task")? {
        let folder = entry?.path();
        // Skips a thread that has exited since the listing.
        let Ok(status) = std::fs::read_to_string(folder.join("status")) else { continue };
        let value = |key: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(':'));
            line.unwrap_or_default().trim()
        };
        let (name, id) = (value("Name"), value("Pid"));
        let text = format!(
            "\"{name}\" Id={id} {}\n\tvoluntary switches: {}, others: {}\n",
            value("State"),
            value("voluntary_ctxt_switches"),
            value("nonvoluntary_ctxt_switches")
        );
        threads.push(json!({ "threadName": name, "stringifiedThreadInfo": text }));
    }
    Ok(threads)
}
