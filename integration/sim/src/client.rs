//! The simulated REST client. It submits scripts with idempotency keys and retries until they are accepted.
//! After the faults have stopped, it fetches the final status of each job.

use std::time::Duration;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use http::{Method, Request, header};
use http_body_util::{BodyExt as _, Full};
use hyper_util::rt::TokioIo;
use rand::{RngExt as _, rngs::StdRng};
use serde_json::{Value, json};
use thalweg_graph::JobId;
use tokio::time::Instant;
use turmoil::net::TcpStream;

use crate::{
    event::{Event, JobOperation},
    hosts,
    world::World,
};

const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long checkpoints may remain after all jobs have ended.
const REMOVAL_MAX: Duration = Duration::from_secs(15);
const PAUSE_MS_MAX: u64 = 300;
/// Attempts to cancel, stop or rescale a job before giving up.
const TRIES: usize = 20;

/// A script that the client submits during a run.
#[derive(Debug, Clone)]
pub struct Submission {
    /// The idempotency key of the request.
    pub key: String,
    pub script: String,
    /// Delay from the start of the run.
    pub after: Duration,
    /// Whether two clients send it concurrently, with the same key.
    pub twice: bool,
    /// Operations on the script's first job, each with its delay after the previous step.
    pub operations: Vec<(Duration, JobOperation)>,
}

/// Makes the submissions, waits for every job to end, and checks that their checkpoints are removed.
pub async fn run(world: World, submissions: Vec<Submission>) -> turmoil::Result {
    let following = submissions.into_iter().map(|submission| follow(world.clone(), submission));
    futures::future::join_all(following).await;
    let ended = Instant::now();
    let left =
        || world.manifests(|kept| kept.keys().find(|url| url.starts_with(hosts::CHECKPOINTS)).cloned());
    while let Some(left) = left() {
        if ended.elapsed() > REMOVAL_MAX {
            world.report_violation(
                "checkpoints are removed when their job ends",
                format!("`{left}` is left behind"),
            );
            break;
        }
        tokio::time::sleep(Duration::from_millis(PAUSE_MS_MAX)).await;
    }
    Ok(())
}

async fn follow(world: World, submission: Submission) {
    let Submission { key, script, after, twice, operations } = submission;
    tokio::time::sleep(after).await;
    let mut client = Client::new(world.generator(&key));
    let submit = || async {
        let mut client = Client { random: world.generator(&format!("{key} again")), member: 2 };
        client.submit(&world, &key, &script).await
    };
    let jobs = match twice {
        false => client.submit(&world, &key, &script).await,
        true => futures::join!(client.submit(&world, &key, &script), submit()).0,
    };
    if let Some(job) = jobs.first() {
        for (after, operation) in operations {
            tokio::time::sleep(after).await;
            world.record(Event::OperationRequested { job: *job, operation });
            if client.request_operation(*job, operation).await {
                world.record(Event::OperationGranted { job: *job, operation });
            }
        }
    }
    while !world.is_healed() {
        client.pause().await;
    }
    for job in jobs {
        let status = client.final_status(job).await;
        world.record(Event::FinalStatus { job, status });
    }
}

pub(crate) struct Client {
    random: StdRng,
    /// The JobManager that gets the next request.
    member: u64,
}

impl Client {
    /// Creates a client that starts with member 1.
    pub(crate) fn new(random: StdRng) -> Self {
        Self { random, member: 1 }
    }

    /// Sleeps for a short random time before a retry.
    pub(crate) async fn pause(&mut self) {
        let pause = self.random.random_range(20..PAUSE_MS_MAX);
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }

    /// Submits a script, retrying until it is accepted.
    async fn submit(&mut self, world: &World, key: &str, script: &str) -> Vec<JobId> {
        let body = json!({ "script": script, "idempotencyKey": key }).to_string();
        loop {
            if let Ok((202, response)) = self.call(Method::POST, "/v1/sql/jobs", &body).await {
                let jobs: Vec<JobId> = jobs(&response);
                world.record(Event::Accepted { key: key.to_owned(), jobs: jobs.clone() });
                return jobs;
            }
            self.pause().await;
        }
    }

    /// Requests an operation on a job, with retries. Returns whether it was accepted.
    async fn request_operation(&mut self, job: JobId, operation: JobOperation) -> bool {
        for _ in 0..TRIES {
            let response = match operation {
                JobOperation::Cancel => {
                    self.call(Method::PATCH, &format!("/v1/jobs/{job}?mode=cancel"), "").await
                }
                JobOperation::Stop => {
                    let body = json!({ "targetDirectory": "sim:///savepoints" }).to_string();
                    self.call(Method::POST, &format!("/v1/jobs/{job}/stop"), &body).await
                }
                JobOperation::Rescale(parallelism) => self.rescale(job, parallelism).await,
            };
            match response {
                Ok((200..300, _)) => return true,
                // 409 means that the job is not running yet, or has ended.
                Ok((409 | 500.., _)) | Err(_) => self.pause().await,
                Ok(_) => return false,
            }
        }
        false
    }

    async fn rescale(&mut self, job: JobId, parallelism: u32) -> anyhow::Result<(u16, Value)> {
        let path = format!("/v1/jobs/{job}/resource-requirements");
        let (status, mut wanted) = self.call(Method::GET, &path, "").await?;
        if status != 200 {
            return Ok((status, wanted));
        }
        for vertex in wanted.as_object_mut().into_iter().flat_map(|vertices| vertices.values_mut()) {
            vertex["parallelism"]["upperBound"] = parallelism.into();
        }
        self.call(Method::PUT, &path, &wanted.to_string()).await
    }

    /// Waits for a job to end and returns its final status, or `None` if the cluster does not know the job.
    pub(crate) async fn final_status(&mut self, job: JobId) -> Option<String> {
        loop {
            match self.call(Method::GET, &format!("/v1/jobs/{job}/status"), "").await {
                Ok((200, response)) => {
                    let status = response["status"].as_str().unwrap_or_default();
                    if status == "FAILED" {
                        let details = self.call(Method::GET, &format!("/v1/jobs/{job}"), "").await;
                        let Ok((200, details)) = details else { continue };
                        if details["failure"].to_string().contains("leaders were lost while they planned") {
                            return Some("FAILED WITH ITS LEADERS".to_owned());
                        }
                    }
                    if matches!(status, "FINISHED" | "FAILED" | "CANCELED") {
                        return Some(status.to_owned());
                    }
                }
                Ok((404, _)) => return None,
                Ok(_) | Err(_) => {}
            }
            self.pause().await;
        }
    }

    /// Sends one request. After a redirect the next request goes to the leader, and after a failure to a
    /// random member.
    pub(crate) async fn call(
        &mut self,
        method: Method,
        path: &str,
        body: &str,
    ) -> anyhow::Result<(u16, Value)> {
        let asked = hosts::address(self.member);
        let called = tokio::time::timeout(CALL_TIMEOUT, call(&asked, method, path, body)).await;
        let next = self.random.random_range(1..=hosts::MEMBERS);
        match called {
            Ok(Ok(Response { status: 307, location: Some(member), .. })) => {
                self.member = member;
                bail!("redirected to the leader")
            }
            Ok(Ok(Response { status, body, .. })) => {
                if status >= 500 {
                    self.member = next;
                }
                Ok((status, body))
            }
            Ok(Err(error)) => {
                self.member = next;
                Err(error)
            }
            Err(_) => {
                self.member = next;
                bail!("the request timed out")
            }
        }
    }
}

fn jobs(response: &Value) -> Vec<JobId> {
    let each = response["jobs"].as_array().into_iter().flatten();
    each.filter_map(|job| job["jobid"].as_str()?.parse().ok()).collect()
}

struct Response {
    status: u16,
    location: Option<u64>,
    body: Value,
}

async fn call(address: &str, method: Method, path: &str, body: &str) -> anyhow::Result<Response> {
    let stream = TcpStream::connect(address).await?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let connection = tokio::spawn(connection);
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header(header::HOST, address)
        .body(Full::new(Bytes::from(body.to_owned())))?;
    let response = sender.send_request(request).await?;
    let status = response.status().as_u16();
    let location = response.headers().get(header::LOCATION).and_then(|location| {
        let uri: http::Uri = location.to_str().ok()?.parse().ok()?;
        Some(hosts::member_at(uri.authority()?.as_str())).filter(|member| *member > 0)
    });
    let body = response.into_body().collect().await.context("cannot read the response body")?.to_bytes();
    connection.abort();
    Ok(Response { status, location, body: serde_json::from_slice(&body).unwrap_or(Value::Null) })
}
