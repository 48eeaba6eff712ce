//! The command line's REST client. It finds the leader, follows redirects and retries idempotent requests.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Context as _, Result, anyhow, bail};
use async_trait::async_trait;
use http::{Method, StatusCode, Uri, header};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use thalweg_graph::{
    JobId, JobStatus, Options, SqlError,
    checkpoint::AfterBarrier,
    failure::chain,
    options,
    sql_error::{Position, SqlErrorCode},
};
use thalweg_rpc::{Network, Security, Tcp, Tls, security};
use thalweg_scheduler::{
    MemberAddress, QuorumStatus, ScriptRequest,
    diagnosis::Diagnosis,
    log_ring::MergedLog,
    log_warnings::JobWarnings,
    view::{Ownership, VertexEventTime},
};

use super::{
    credentials::Credentials,
    events,
    http::{self as calls, Http, Response, Streamed},
    job_managers::{Ended, JobManagers, Registry},
    liveness,
};
use crate::{
    backend::{JobLine, Jobs, ProgressStream},
    rows::Rows,
};

/// Limits the wait for the headers and for each chunk of the body, not the whole request.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// A JobManager gives a request two minutes, and says so itself. To run an uploaded program, it first copies and
/// starts the executable.
const ARTIFACT_TIMEOUT: Duration = Duration::from_secs(130);

/// A JobManager gives an upload ten minutes, and says so itself.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(660);

/// A JobManager asks for a login without waiting for anything.
const CHALLENGE_TIMEOUT: Duration = Duration::from_secs(3);

/// How often a pending savepoint is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Maximum number of consecutive redirects.
pub(super) const REDIRECTS_MAX: usize = 5;

/// A REST client for one JobManager or a quorum. Followers redirect it to the leader.
#[derive(Clone)]
pub struct Rest {
    job_managers: Arc<JobManagers>,
    http: Http,
    credentials: Arc<Credentials>,
    /// Whether the token comes from the container system, so that the cluster is sure to accept it in time.
    has_cluster_token: bool,
    /// The idempotency key of the latest submission, until it is accepted or refused.
    unanswered: Arc<Mutex<Option<String>>>,
}

/// The response of `GET /jobs/overview`.
#[derive(Deserialize)]
struct Overview {
    jobs: Vec<JobBody>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct JobBody {
    jid: JobId,
    name: String,
    state: JobStatus,
    start_time: i64,
    owner: Option<String>,
    queue: Option<String>,
}

#[derive(Deserialize)]
struct Accepted {
    jobs: Vec<ScriptJob>,
}

/// One job of a submitted script.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ScriptJob {
    pub jobid: JobId,
    /// Whether the job returns rows.
    #[serde(alias = "is_query")]
    pub is_query: bool,
}

/// An error response. Flink has only `errors`; the other fields are extensions.
#[derive(Default, Deserialize)]
struct ErrorBody {
    #[serde(default)]
    errors: Vec<String>,
    code: Option<String>,
    line: Option<u64>,
    column: Option<u64>,
    schedule: Option<String>,
    field: Option<String>,
}

/// A JobManager's refusal of anything but a SQL script.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub struct Refusal {
    pub code: Option<String>,
    text: String,
}

/// The context of an error that is about one of several schedules in a request.
#[derive(Debug, thiserror::Error)]
#[error("schedule `{schedule}`")]
pub struct ErrorLocation {
    pub schedule: String,
    /// The field at fault, such as `cron` or `when[1]`.
    pub field: Option<String>,
    /// The line of the script.
    pub line: Option<u64>,
}

impl Rest {
    /// Creates a client for comma-separated `host:port` addresses, without connecting.
    pub fn new(addresses: &str, options: &Options) -> Result<Rest> {
        Rest::with(JobManagers::fixed(addresses), None, options, Arc::new(Tcp))
    }

    /// Creates a client that follows a cluster's JobManagers as its container system replaces them.
    /// Without the cluster's own token, it logs in like any other client.
    #[doc(hidden)]
    pub fn following(
        registry: Arc<dyn Registry>,
        addresses: &[String],
        cluster_token: Option<&str>,
        options: &Options,
        network: Arc<dyn Network>,
    ) -> Result<Rest> {
        Rest::with(JobManagers::following(registry, addresses), cluster_token, options, network)
    }

    fn with(
        job_managers: JobManagers,
        cluster_token: Option<&str>,
        options: &Options,
        network: Arc<dyn Network>,
    ) -> Result<Rest> {
        let token = match cluster_token {
            Some(token) => Some(token.to_owned()),
            None => token(options)?,
        };
        // Skip the cluster secret: a client with a token may not be able to read its file.
        let http = Http::new(Security { secret: None, tls: Tls::from_options(options)?, network });
        Ok(Rest {
            job_managers: Arc::new(job_managers),
            http,
            credentials: Arc::new(Credentials::new(token)),
            has_cluster_token: cluster_token.is_some(),
            unanswered: Arc::default(),
        })
    }

    /// Returns the addresses of the known JobManagers.
    #[doc(hidden)]
    pub fn job_managers(&self) -> Vec<String> {
        self.job_managers.all()
    }

    /// Sends a request to any path under `/v1` and returns the JSON response.
    pub async fn ask(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Value> {
        let response = self.send(method, path, body).await?;
        self.body(response).await
    }

    /// Returns the owner and the queue of each job.
    pub async fn ownerships(&self) -> Result<Vec<(JobId, Ownership)>> {
        let jobs = self.get::<Overview>("/jobs/overview").await?.jobs.into_iter();
        Ok(jobs.map(|job| (job.jid, Ownership { owner: job.owner, queue: job.queue })).collect())
    }

    /// Returns what a job waits for, if it waits.
    pub async fn wait_reason(&self, job: JobId) -> Result<Option<String>> {
        let details: Value = self.get(&format!("/jobs/{job}")).await?;
        Ok(details["waiting"].as_str().map(str::to_owned))
    }

    /// Returns the quorum's status as seen by the first JobManager that responds.
    pub async fn quorum(&self) -> Result<QuorumStatus> {
        self.get("/quorum").await
    }

    /// Adds a member to the quorum.
    pub async fn add_member(&self, member: &MemberAddress) -> Result<QuorumStatus> {
        let response = self.send(Method::POST, "/quorum/members", Some(&json!(member))).await?;
        self.body(response).await
    }

    /// Removes a member from the quorum.
    pub async fn remove_member(&self, member: u64) -> Result<QuorumStatus> {
        let response = self.send(Method::DELETE, &format!("/quorum/members/{member}"), None).await?;
        self.body(response).await
    }

    /// Returns the cluster's total number of slots.
    pub async fn slots(&self) -> Result<u32> {
        let overview: Value = self.get("/overview").await?;
        let slots =
            overview["slots-total"].as_u64().context("the JobManager's overview has no `slots-total`")?;
        Ok(u32::try_from(slots)?)
    }

    /// Submits a script and returns its jobs in statement order.
    pub async fn submit(
        &self,
        script: &str,
        name: Option<&str>,
        options: &Options,
        parallelism: Option<u32>,
    ) -> Result<Vec<ScriptJob>> {
        self.submit_with_prefix("", script, name, options, parallelism).await
    }

    /// Like [`Self::submit`], for a client that stays to read the rows. Its queries end if it dies.
    #[doc(hidden)]
    pub async fn submit_attached(
        &self,
        script: &str,
        name: Option<&str>,
        options: &Options,
        parallelism: Option<u32>,
    ) -> Result<Vec<ScriptJob>> {
        self.submit_with_prefix(ScriptRequest::ATTACHED_KEY_PREFIX, script, name, options, parallelism).await
    }

    async fn submit_with_prefix(
        &self,
        key_prefix: &str,
        script: &str,
        name: Option<&str>,
        options: &Options,
        parallelism: Option<u32>,
    ) -> Result<Vec<ScriptJob>> {
        // Never send `security.*` options or the token as job options.
        let mut configuration = options.of_jobs();
        if self.job_managers.are_in_containers() {
            configuration.0.retain(|name, value| overrides_session(name, value));
        }
        let request = ScriptRequest {
            script: script.to_owned(),
            name: name.map(str::to_owned),
            configuration,
            parallelism,
            idempotency_key: Some(format!("{key_prefix}{}", thalweg_adapters::job_id::random())),
            ..ScriptRequest::default()
        };
        self.unanswered.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&request.idempotency_key);
        let accepted = self.submit_request(&request).await;
        if accepted
            .as_ref()
            .err()
            .is_none_or(|error| error.is::<SqlError>() || error.is::<Refusal>() || error.is::<Ended>())
        {
            self.take_unanswered();
        }
        accepted
    }

    /// Takes the idempotency key of a submission that was dropped or got no answer. Its jobs may exist.
    #[doc(hidden)]
    pub fn take_unanswered(&self) -> Option<String> {
        self.unanswered.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Returns the jobs of a key from [`Self::take_unanswered`], if the cluster has recorded them.
    #[doc(hidden)]
    pub async fn jobs_of_key(&self, key: &str) -> Result<Vec<ScriptJob>> {
        Ok(self.get::<Accepted>(&format!("/sql/jobs?idempotencyKey={key}")).await?.jobs)
    }

    /// Submits a request as it is. It must have an idempotency key, which makes retries safe.
    #[doc(hidden)]
    pub async fn submit_request(&self, request: &ScriptRequest) -> Result<Vec<ScriptJob>> {
        let response = self.send(Method::POST, "/sql/jobs", Some(&json!(request))).await?;
        Ok(self.body::<Accepted>(response).await?.jobs)
    }

    /// Returns the share of a job's HDFS input that was read on a host that stores it, if it has such input.
    #[doc(hidden)]
    pub async fn local_input_share(&self, job: JobId) -> Result<Option<f64>> {
        let metrics: Value = self.get(&format!("/jobs/{job}/metrics?get=localInputShare")).await?;
        Ok(metrics[0]["value"].as_str().and_then(|share| share.parse().ok()))
    }

    /// Returns the log lines about a job from all processes of the cluster.
    pub async fn job_log(&self, job: JobId) -> Result<MergedLog> {
        self.get(&format!("/jobs/{job}/logs")).await
    }

    /// Returns no warnings if the cluster is too old or does not answer, since a result must not depend on them.
    async fn job_warnings(&self, job: JobId) -> JobWarnings {
        const TIMEOUT: Duration = Duration::from_secs(1);
        match tokio::time::timeout(TIMEOUT, self.get::<JobWarnings>(&format!("/jobs/{job}/warnings"))).await {
            Ok(Ok(warnings)) => warnings,
            _ => JobWarnings::default(),
        }
    }

    /// Returns whether a savepoint is among a job's recent checkpoints.
    #[doc(hidden)]
    pub async fn has_savepoint(&self, job: JobId) -> Result<bool> {
        Ok(self.get::<Value>(&format!("/jobs/{job}/checkpoints")).await?["latest"]["savepoint"].is_object())
    }

    /// Triggers a savepoint or checkpoint, waits for it, and returns its directory. `route` is `savepoints`,
    /// `stop` or `checkpoints`.
    pub async fn trigger(&self, job: JobId, route: &str, body: &Value) -> Result<String> {
        let response = self.send(Method::POST, &format!("/jobs/{job}/{route}"), Some(body)).await?;
        let asked: Value = self.body(response).await?;
        let trigger = asked["request-id"].as_str().context("the JobManager gave no `request-id`")?;
        loop {
            let status: Value = self.get(&format!("/jobs/{job}/savepoints/{trigger}")).await?;
            if status["status"]["id"] == "COMPLETED" {
                let operation = &status["operation"];
                if let Some(folder) = operation["location"].as_str() {
                    return Ok(folder.to_owned());
                }
                let why = operation["failure-cause"]["stack-trace"].as_str().unwrap_or("it was aborted");
                return Err(anyhow!("{why}"));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Sets the parallelism of every vertex of a streaming job.
    pub async fn rescale(&self, job: JobId, parallelism: u32) -> Result<()> {
        let path = format!("/jobs/{job}/resource-requirements");
        let mut wanted: BTreeMap<String, Value> = self.get(&path).await?;
        for vertex in wanted.values_mut() {
            *vertex = json!({ "parallelism": { "lowerBound": 1, "upperBound": parallelism } });
        }
        let response = self.send(Method::PUT, &path, Some(&json!(wanted))).await?;
        self.body::<Value>(response).await.map(drop)
    }

    /// Opens a stream of server-sent events.
    pub(super) async fn event_stream(&self, path: &str) -> Result<Response> {
        self.send(Method::GET, path, None).await
    }

    /// Posts a streamed body to the leader at `address`. A stream cannot be sent again, so this makes one attempt.
    /// The request that found the leader has also shown whether it asks for a Kerberos ticket.
    pub(super) async fn post_streamed(&self, address: &str, path: &str, body: Streamed) -> Result<Value> {
        let path = format!("/v1{path}");
        let authorization = self.authorization(address).await?;
        let response = self.http.post(address, &path, authorization.as_deref(), body, UPLOAD_TIMEOUT).await;
        let response = response.map_err(|error| self.unreachable(&error))?;
        if response.status.is_success() {
            return self.body(response).await;
        }
        Err(parse_error(response.status.as_u16(), &response.bytes().await.unwrap_or_default()))
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        let response = self.send(Method::GET, path, None).await?;
        self.body(response).await
    }

    async fn body<T: DeserializeOwned>(&self, response: Response) -> Result<T> {
        let path = response.path.clone();
        let bytes = response.bytes().await.with_context(|| self.broken())?;
        serde_json::from_slice(&bytes).with_context(|| {
            format!("`{}{path}` sent an unexpected response; it may run another version", self.address())
        })
    }

    async fn rows(&self, job: JobId, read_timeout: Option<Duration>) -> Result<Rows> {
        let path = format!("/sql/jobs/{job}/result?format=arrow");
        let response = self.send_within(read_timeout, Method::GET, &path, None).await?;
        Rows::open(response.bytes_stream()).await
    }

    async fn send(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Response> {
        self.send_within(Some(read_timeout(&method, path)), method, path, body).await
    }

    async fn send_within(
        &self,
        read_timeout: Option<Duration>,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Response> {
        // Only idempotent requests are retried after a lost response.
        let is_idempotent = method != Method::POST || path == "/sql/jobs" || path.starts_with("/schedules");
        let mut search = self.job_managers.search();
        let mut leader = None;
        let mut redirects = 0;
        loop {
            let address = leader.take().unwrap_or_else(|| self.address());
            let path = format!("/v1{path}");
            let authorization = self.authorization(&address).await?;
            let calling =
                self.http.call(method.clone(), &address, &path, authorization.as_deref(), body, read_timeout);
            // A live result has no timeout, and can be opened only once.
            let may_repeat = is_idempotent && read_timeout.is_some();
            let members = self.job_managers.all();
            let watching = liveness::unless_hung(&self.http, &address, &members, may_repeat, calling);
            let Some(outcome) = Box::pin(watching).await else {
                search
                    .advance(anyhow!("cannot reach the JobManager at `{address}`: it does not answer"))
                    .await?;
                redirects = 0;
                continue;
            };
            if authorization.is_none() {
                let asks_for_ticket =
                    outcome.as_ref().is_ok_and(|response| self.credentials.note_challenge(&response.headers));
                // A server that refuses a large body may close the connection before its answer is read.
                let broke = matches!(&outcome, Err(calls::Error::Call(error)) if !error.is_connect());
                if asks_for_ticket || broke && body.is_some() && self.asks_for_ticket(&address).await {
                    leader = Some(address);
                    continue;
                }
            }
            let problem = match outcome {
                Ok(response) if response.status.is_success() => {
                    self.job_managers.served_by(address);
                    return Ok(response);
                }
                Ok(response) => {
                    let status = response.status;
                    leader = redirect_target(&response).filter(|_| redirects < REDIRECTS_MAX);
                    if leader.is_some() {
                        redirects += 1;
                        continue;
                    }
                    let body = response.bytes().await.unwrap_or_default();
                    let body: ErrorBody = serde_json::from_slice(&body).unwrap_or_default();
                    let is_leader = !self.calls_for_search(body.code.as_deref());
                    let problem = to_error(status.as_u16(), body);
                    if is_leader {
                        return Err(problem);
                    }
                    problem
                }
                Err(error) if error.is_connect() || is_idempotent => self.unreachable(&error),
                Err(error) => return Err(self.unreachable(&error)),
            };
            search.advance(problem).await?;
            redirects = 0;
        }
    }

    async fn authorization(&self, address: &str) -> Result<Option<String>> {
        self.credentials.header(address).await.map_err(|error| {
            let text = format!("the JobManager at `{address}` needs a token or a Kerberos login: {error}");
            Refusal { code: Some("no-token".to_owned()), text }.into()
        })
    }

    async fn asks_for_ticket(&self, address: &str) -> bool {
        let asking =
            self.http.call(Method::GET, address, "/v1/overview", None, None, Some(CHALLENGE_TIMEOUT));
        asking.await.is_ok_and(|response| self.credentials.note_challenge(&response.headers))
    }

    /// Returns whether an error code means that the leader is elsewhere or not ready yet.
    fn calls_for_search(&self, code: Option<&str>) -> bool {
        match code {
            Some("no-leader" | "not-leader" | "stopping") => true,
            // The application is starting, or another one has taken over a dead member's port.
            Some("unknown-token") => self.has_cluster_token,
            _ => false,
        }
    }

    fn address(&self) -> String {
        self.job_managers.first()
    }

    fn unreachable(&self, error: &calls::Error) -> anyhow::Error {
        let mut causes = std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source());
        let security = causes.clone().find_map(|cause| cause.downcast_ref::<security::Error>());
        let cause = match security {
            Some(security) if security.is_refusal() => chain(security),
            // hyper's own message is generic; the root cause says what happened.
            _ => causes.by_ref().last().map(ToString::to_string).unwrap_or_default(),
        };
        anyhow!("cannot reach the JobManager at `{}`: {cause}", self.address())
    }

    fn broken(&self) -> String {
        format!("the connection to the JobManager at `{}` broke", self.address())
    }
}

fn read_timeout(method: &Method, path: &str) -> Duration {
    if method == Method::POST && path.starts_with("/jars/") { ARTIFACT_TIMEOUT } else { READ_TIMEOUT }
}

/// Returns whether a client's option applies to its jobs on a session in containers. The configuration
/// also describes its own disks and ports, and the applications that it would start.
fn overrides_session(name: &str, value: &str) -> bool {
    const OF_PROCESSES: [&str; 11] = [
        "containerized.",
        "external-resource",
        "flink.",
        "high-availability.",
        "io.tmp.",
        "jobmanager.",
        "kubernetes.",
        "mesos.",
        "rest.",
        "taskmanager.",
        "yarn.",
    ];
    let is_unset = name == options::PARALLELISM_DEFAULT.name && value == "0";
    !is_unset && !OF_PROCESSES.iter().any(|prefix| name.starts_with(prefix))
}

/// Reads the token from `rest.token`, or else from `rest.token-file`.
pub(super) fn token(options: &Options) -> Result<Option<String>> {
    let given = options.get(&options::REST_TOKEN)?;
    let path = options.get(&options::REST_TOKEN_FILE)?;
    let text = match (given.is_empty(), path.is_empty()) {
        (false, _) => given,
        (true, false) => {
            std::fs::read_to_string(&path).with_context(|| format!("cannot read the token from `{path}`"))?
        }
        (true, true) => return Ok(None),
    };
    let token = text.trim();
    // A malformed token would otherwise fail later with an obscure error.
    if token.is_empty() || !token.chars().all(|c| c.is_ascii_graphic()) {
        bail!("the token is malformed: expected a line of letters and digits");
    }
    Ok(Some(token.to_owned()))
}

/// Returns the `host:port` that a response redirects to.
fn redirect_target(response: &Response) -> Option<String> {
    let location: Uri = response.headers.get(header::LOCATION)?.to_str().ok()?.parse().ok()?;
    let is_redirect = response.status == StatusCode::TEMPORARY_REDIRECT;
    is_redirect.then(|| location.authority().map(ToString::to_string)).flatten()
}

/// Converts a raw error response into an error.
pub(super) fn parse_error(status: u16, body: &[u8]) -> anyhow::Error {
    to_error(status, serde_json::from_slice(body).unwrap_or_default())
}

#[async_trait]
impl Jobs for Rest {
    async fn list(&self) -> Result<Vec<JobLine>> {
        let jobs = self.get::<Overview>("/jobs/overview").await?.jobs.into_iter();
        let line = |job: JobBody| JobLine {
            job: job.jid,
            name: job.name,
            status: job.state,
            start_ms: job.start_time,
        };
        Ok(jobs.map(line).collect())
    }

    async fn watch(&self, job: JobId) -> Result<ProgressStream> {
        events::watch(self.clone(), job).await
    }

    async fn result(&self, job: JobId) -> Result<Rows> {
        self.rows(job, Some(READ_TIMEOUT)).await
    }

    async fn live_result(&self, job: JobId) -> Result<Rows> {
        // No read timeout: a query may be quiet for a long time, and the progress stream detects a dead
        // JobManager.
        self.rows(job, None).await
    }

    async fn event_time(&self, job: JobId) -> Result<Vec<VertexEventTime>> {
        #[derive(Deserialize)]
        struct EventTime {
            vertices: Vec<VertexEventTime>,
        }
        Ok(self.get::<EventTime>(&format!("/jobs/{job}/event-time")).await?.vertices)
    }

    async fn why(&self, job: JobId) -> Result<Diagnosis> {
        self.get(&format!("/jobs/{job}/why")).await
    }

    async fn warnings(&self, job: JobId) -> Vec<String> {
        let JobWarnings { planning, tasks } = self.job_warnings(job).await;
        [planning, tasks].concat()
    }

    async fn time_zone(&self, job: JobId) -> Option<String> {
        // The request for the rows, which follows, reports a cluster that is out of reach.
        let config: Value = self.get(&format!("/jobs/{job}/config")).await.ok()?;
        config["execution-config"]["user-config"][options::LOCAL_TIME_ZONE.name].as_str().map(str::to_owned)
    }

    async fn cancel(&self, job: JobId) -> Result<()> {
        self.send(Method::PATCH, &format!("/jobs/{job}?mode=cancel"), None).await?;
        Ok(())
    }

    async fn stop_with_savepoint(&self, job: JobId, drain: bool) -> Result<String> {
        self.trigger(job, "stop", &json!({ "drain": drain })).await
    }

    async fn savepoint(&self, job: JobId, target: Option<String>, then: AfterBarrier) -> Result<String> {
        if then == AfterBarrier::GoOn {
            return self.trigger(job, "savepoints", &json!({ "target-directory": target })).await;
        }
        let body = json!({ "targetDirectory": target, "drain": then == AfterBarrier::Drain });
        self.trigger(job, "stop", &body).await
    }
}

/// Converts an error response. A SQL error keeps its position, so that it can be shown with a caret.
fn to_error(status: u16, body: ErrorBody) -> anyhow::Error {
    let text = match body.errors.is_empty() {
        true => format!("the JobManager answered with status {status}"),
        false => body.errors.join("; "),
    };
    let error: anyhow::Error = match body.code.as_deref().and_then(|code| code.strip_prefix("sql-")) {
        None => Refusal { code: body.code, text }.into(),
        Some(code) => {
            let code = serde_json::from_value(json!(code)).unwrap_or(SqlErrorCode::Invalid);
            let position = body.line.zip(body.column).map(|(line, column)| Position { line, column });
            SqlError { code, message: text, position }.into()
        }
    };
    match body.schedule {
        Some(schedule) => error.context(ErrorLocation { schedule, field: body.field, line: body.line }),
        None => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_only_overrides_the_job_options_of_a_yarn_session() {
        assert!(overrides_session("parallelism.default", "2"));
        assert!(!overrides_session("parallelism.default", "0"));
        assert!(!overrides_session("io.tmp.dirs", "/scratch"));
    }

    #[test]
    fn the_run_of_an_artifact_is_awaited_for_as_long_as_the_job_manager_works_on_it() {
        let times = thalweg_scheduler::rest::Times::default();
        assert!(read_timeout(&Method::POST, "/jars/1_alerts/run") > times.answer);
        assert!(UPLOAD_TIMEOUT > times.upload);
        assert_eq!(read_timeout(&Method::GET, "/jars"), READ_TIMEOUT);
    }

    #[test]
    fn sql_errors_keep_their_position() {
        let body = r#"{"errors":["unknown table `t`"],"code":"sql-unknown-table","line":2,"column":15}"#;
        let error = to_error(400, serde_json::from_str(body).unwrap());
        let sql = error.downcast_ref::<SqlError>().unwrap();
        assert_eq!(sql.code, SqlErrorCode::UnknownTable);
        assert_eq!(sql.position, Some(Position { line: 2, column: 15 }));
        assert_eq!(
            to_error(500, ErrorBody::default()).to_string(),
            "the JobManager answered with status 500"
        );
    }
}
