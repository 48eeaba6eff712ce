//! The `/jobmanager` routes, which describe this process: options, environment, log, threads and metrics.

use axum::{
    Json,
    extract::{Query, State, rejection::QueryRejection},
    http::{StatusCode, header},
    response::{IntoResponse as _, Response},
};
use schemars::JsonSchema;
use serde::Serialize;

use super::{
    api::Api,
    bodies::EmptyList,
    error::ApiError,
    ids::{JobPath, LogPath},
    jobs::masked_options,
    metrics::{self, Measurements, MetricsQuery},
    parameters,
};

/// The name of the only log, which is the in-memory ring of recent lines.
const LOG: &str = "jobmanager.log";

/// The options, with secret values masked.
#[derive(Serialize, JsonSchema)]
pub struct JobManagerConfig(Vec<ConfigEntry>);

#[derive(Serialize, JsonSchema)]
struct ConfigEntry {
    key: String,
    value: String,
}

pub async fn config(State(api): State<Api>) -> Json<JobManagerConfig> {
    Json(JobManagerConfig(
        masked_options(&api.options).map(|(key, value)| ConfigEntry { key, value }).collect(),
    ))
}

pub async fn config_of_job(
    state: State<Api>,
    JobPath(job): JobPath,
) -> Result<Json<JobManagerConfig>, ApiError> {
    state.dispatcher.job(job).await?;
    Ok(config(state).await)
}

/// Describes the process. Flink's JVM fields are empty. Arguments are omitted because they may hold secrets.
#[derive(Serialize, JsonSchema)]
pub struct Environment {
    jvm: (),
    classpath: EmptyList,
    process: Process,
}

#[derive(Serialize, JsonSchema)]
struct Process {
    version: &'static str,
    build: &'static str,
    /// The newest protocol version of the programs that the cluster runs.
    #[serde(rename = "programProtocol")]
    program_protocol: u32,
    os: &'static str,
    arch: &'static str,
    pid: u32,
    cores: usize,
}

pub async fn environment() -> Json<Environment> {
    let process = Process {
        version: env!("CARGO_PKG_VERSION"),
        build: thalweg_graph::BUILD_ID,
        program_protocol: thalweg_graph::program_protocol::VERSION,
        os: std::env::consts::OS,
        arch: std::env::consts::ARCH,
        pid: std::process::id(),
        cores: std::thread::available_parallelism().map_or(1, usize::from),
    };
    Json(Environment { jvm: (), classpath: [], process })
}

pub async fn environment_of_job(
    State(api): State<Api>,
    JobPath(job): JobPath,
) -> Result<Json<Environment>, ApiError> {
    api.dispatcher.job(job).await?;
    Ok(environment().await)
}

#[derive(Serialize, JsonSchema)]
pub struct Logs {
    logs: Vec<LogFile>,
}

#[derive(Serialize, JsonSchema)]
struct LogFile {
    name: &'static str,
    /// In bytes.
    size: usize,
    /// When the last line was written, in milliseconds since the Unix epoch.
    mtime: u64,
}

pub async fn logs(State(api): State<Api>) -> Json<Logs> {
    let mtime = api.log.changed().map_or(0, |at| at.0);
    Json(Logs { logs: vec![LogFile { name: LOG, size: api.log.size(), mtime }] })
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
) -> Result<Json<Measurements>, ApiError> {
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

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Threads {
    thread_infos: Vec<Thread>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Thread {
    thread_name: String,
    stringified_thread_info: String,
}

/// Lists the threads and their states from `/proc`. Unlike a JVM, the process cannot dump its own stacks.
pub async fn threads() -> Result<Json<Threads>, ApiError> {
    let read = tokio::task::spawn_blocking(read_threads).await;
    match read {
        Ok(Ok(thread_infos)) => Ok(Json(Threads { thread_infos })),
        Ok(Err(error)) => Err(no_threads(&error.to_string())),
        Err(error) => Err(no_threads(&error.to_string())),
    }
}

fn no_threads(why: &str) -> ApiError {
    let text = format!("this system does not list its threads below `/proc/self/task`: {why}");
    ApiError::new(StatusCode::NOT_IMPLEMENTED, "unsupported", text)
}

fn read_threads() -> std::io::Result<Vec<Thread>> {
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
        threads.push(Thread { thread_name: name.to_owned(), stringified_thread_info: text });
    }
    Ok(threads)
}
