//! The controller's calls to the REST API of its own JobManager.
//!
//! Redirects are not followed: a controller whose JobManager no longer leads must change nothing.

use bytes::Bytes;
use http::{Method, StatusCode};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use thalweg_deploy::system::Setup;
use thalweg_graph::{JobId, JobStatus, RuntimeMode, failure::chain, options};
use thalweg_rpc::{Security, call::call};

use super::{
    resource::Submission,
    step::{Action, ActionResult, Job, Savepoint},
};

/// Ends a failure's message with advice for the command line, which the controller follows by itself.
const RESUME_ADVICE: &str = ". To go on from where the job stopped";

/// The JobManager has not decided on a request, so it is to be sent again.
#[derive(Debug, thiserror::Error)]
#[error("the JobManager does not take requests: {0}")]
pub(super) struct Unavailable(String);

/// The JobManager has decided against a request.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Refusal {
    errors: Vec<String>,
    code: String,
    line: Option<u64>,
}

/// A client that logs in with the cluster secret.
pub(super) struct JobManager {
    address: String,
    security: Security,
}

/// A line of `/jobs/overview`.
#[derive(Debug, Deserialize)]
pub(super) struct Listed {
    pub jid: JobId,
    pub name: String,
    pub state: JobStatus,
}

#[derive(Deserialize)]
struct List<T> {
    jobs: Vec<T>,
}

impl JobManager {
    /// Creates a client of the JobManager that this runs in.
    pub fn new(setup: &Setup, security: Security) -> Self {
        // A new pod's name does not resolve at first, and DNS would remember the miss for the workers too. A
        // certificate is only valid for the name, though.
        let listens_everywhere =
            setup.options.get(&options::REST_BIND_ADDRESS).is_ok_and(|host| host == "0.0.0.0");
        let address = match setup.options.get(&options::REST_PORT) {
            Ok(port @ 1..) if listens_everywhere && security.tls.is_none() => format!("127.0.0.1:{port}"),
            _ => setup.address.clone(),
        };
        Self { address, security }
    }

    /// Returns the jobs that have not ended, newest first.
    pub async fn open_jobs(&self) -> Result<Vec<Listed>, Unavailable> {
        let list: Option<List<Listed>> = self.get("/jobs/overview").await?;
        Ok(list.into_iter().flat_map(|list| list.jobs).filter(|job| !job.state.is_terminal()).collect())
    }

    /// Returns the jobs of a run, or none if the cluster does not know how far the run has come.
    pub async fn jobs(&self, ids: &[JobId]) -> Result<Vec<Job>, Unavailable> {
        let mut jobs = Vec::new();
        for id in ids {
            match self.job(*id).await? {
                Some(job) => jobs.push(job),
                // An earlier job of the script is forgotten in time, while the last may run for ever.
                None if Some(id) != ids.last() => {}
                None => return Ok(Vec::new()),
            }
        }
        if jobs.iter().all(|job| job.status.is_terminal()) {
            for job in &mut jobs {
                let found = self.get::<Value>(&format!("/jobs/{}/restore-point", job.id)).await?;
                let Some(found) = found else { return Ok(Vec::new()) };
                job.restore_point = found["location"].as_str().map(str::to_owned);
            }
        }
        Ok(jobs)
    }

    async fn job(&self, id: JobId) -> Result<Option<Job>, Unavailable> {
        #[derive(Deserialize)]
        struct Details {
            state: JobStatus,
            #[serde(rename = "job-type")]
            mode: Option<RuntimeMode>,
            waiting: Option<String>,
            failure: Value,
        }
        Ok(self.get(&format!("/jobs/{id}")).await?.map(|details: Details| Job {
            id,
            status: details.state,
            is_stream: details.mode == Some(RuntimeMode::Streaming),
            waiting: details.waiting,
            failure: details.failure["message"].as_str().map(without_advice),
            restore_point: None,
        }))
    }

    /// Returns what has become of the request with this trigger id.
    pub async fn savepoint(&self, job: JobId, trigger: &str) -> Result<Savepoint, Unavailable> {
        let found = self.get::<Value>(&format!("/jobs/{job}/savepoints/{trigger}")).await?;
        let Some(found) = found else { return Ok(Savepoint::NotRequested) };
        let failure = found["operation"]["failure-cause"]["stack-trace"].as_str();
        Ok(failure.map_or(Savepoint::Requested, |why| Savepoint::Failed(why.to_owned())))
    }

    /// Sends the request for an action.
    pub async fn perform(&self, action: &Action) -> Result<ActionResult, Unavailable> {
        match action {
            Action::Check(submission) => self.check(submission).await,
            Action::Submit { submission, name, key } => self.submit(submission, name, key).await,
            Action::Stop { job, trigger, directory } => {
                let body = json!({ "triggerId": trigger, "targetDirectory": directory });
                let answer =
                    self.send::<Value>(Method::POST, &format!("/jobs/{job}/stop"), Some(body)).await?;
                Ok(answer.map(|_| Vec::new()).map_err(Refusal::into_text))
            }
            Action::Cancel(job) => {
                let answer = self.send::<Value>(Method::PATCH, &format!("/jobs/{job}"), None).await?;
                Ok(answer.map(|_| Vec::new()).map_err(Refusal::into_text))
            }
        }
    }

    async fn check(&self, submission: &Submission) -> Result<ActionResult, Unavailable> {
        #[derive(Deserialize)]
        struct Counts {
            jobs: u64,
            queries: u64,
        }
        Ok(match self.send(Method::POST, "/sql/check", Some(json!(submission))).await? {
            Ok(Counts { jobs: 0, .. }) => Err("the script starts no job; add an INSERT".to_owned()),
            Ok(Counts { queries: 0, .. }) => Ok(Vec::new()),
            Ok(_) => Err("nobody reads the rows of the script's query; write them with INSERT".to_owned()),
            Err(refusal) => Err(refusal.into_text()),
        })
    }

    async fn submit(
        &self,
        submission: &Submission,
        name: &str,
        key: &str,
    ) -> Result<ActionResult, Unavailable> {
        #[derive(Deserialize)]
        struct Accepted {
            jobid: JobId,
        }
        let mut body = json!(submission);
        (body["name"], body["idempotencyKey"]) = (name.into(), key.into());
        let answer = self.send::<List<Accepted>>(Method::POST, "/sql/jobs", Some(body)).await?;
        Ok(answer.map(|list| list.jobs.iter().map(|job| job.jobid).collect()).map_err(Refusal::into_text))
    }

    /// Returns `None` if there is no such job or trigger.
    async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, Unavailable> {
        match self.send(Method::GET, path, None).await? {
            Ok(found) => Ok(Some(found)),
            Err(refusal) if ["unknown-job", "unknown-trigger"].contains(&refusal.code.as_str()) => Ok(None),
            Err(refusal) => Err(Unavailable(refusal.into_text())),
        }
    }

    async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<Result<T, Refusal>, Unavailable> {
        let body: Bytes = body.map(|body| body.to_string()).unwrap_or_default().into();
        let answer = call(&self.address, &self.security, method, &format!("/v1{path}"), body).await;
        let answer = answer.map_err(|error| Unavailable(chain(&error)))?;
        if answer.status.is_success() {
            let parsed = serde_json::from_slice(&answer.body);
            return parsed.map(Ok).map_err(|error| Unavailable(format!("`{path}`: {error}")));
        }
        let refusal: Refusal = serde_json::from_slice(&answer.body).unwrap_or_default();
        let may_pass = [StatusCode::UNAUTHORIZED, StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS];
        match answer.status.is_client_error() && !may_pass.contains(&answer.status) {
            true => Ok(Err(refusal)),
            false => Err(Unavailable(format!("{} ({})", refusal.into_text(), answer.status))),
        }
    }
}

impl Refusal {
    fn into_text(self) -> String {
        let text = self.errors.join("; ");
        self.line.map_or(text.clone(), |line| format!("line {line}: {text}"))
    }
}

fn without_advice(message: &str) -> String {
    message.rsplit_once(RESUME_ADVICE).map_or(message, |(reason, _)| reason).to_owned()
}
