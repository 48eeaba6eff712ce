//! `/jobs/{jobid}/logs`: the log lines about a job from all JobManagers and workers, in the order of time.
//!
//! Every process that is there is asked, because a new leader does not know where earlier attempts ran.

use std::{collections::BTreeSet, time::Duration};

use axum::{Json, extract::State, http::Method};
use bytes::Bytes;
use futures::future::join_all;
use thalweg_graph::{JobId, failure::chain};
use thalweg_rpc::{JobLog, call::call};
use thalweg_scheduler_core::{
    log_ring::{self, LogGap, LogLine, MergedLog},
    log_warnings::{self, JobWarnings},
    view::JobDetails,
};
use tokio::time::timeout;

use super::{api::Api, error::ApiError, ids::JobPath};

/// How long each process has to answer. They are all asked at once.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// Shorter, because clients ask for the warnings before they show a result.
const WARNINGS_TIMEOUT: Duration = Duration::from_millis(800);

/// A process's label, and its lines or the reason why there are none.
type ProcessLog = (String, Result<JobLog, String>);

pub async fn merged(State(api): State<Api>, JobPath(job): JobPath) -> Result<Json<MergedLog>, ApiError> {
    let details = api.dispatcher.job(job).await?;
    let (job_managers, workers) = tokio::join!(of_job_managers(&api, job), of_workers(&api, &details));
    let mut merged = MergedLog::default();
    for (process, answer) in job_managers.into_iter().chain(workers?) {
        let log = match answer {
            Ok(log) => log,
            Err(why) => {
                merged.gaps.push(LogGap { process, reason: format!("{why}; look at its log on its host") });
                continue;
            }
        };
        if log.dropped_before_ms.is_some_and(|before_ms| before_ms > details.summary.submitted.0) {
            let reason =
                "the log in its memory begins after the job did; look at its log on its host".to_owned();
            merged.gaps.push(LogGap { process: process.clone(), reason });
        }
        let line = |(time, text): (u64, String)| LogLine { process: process.clone(), time, text };
        merged.lines.extend(log.events.into_iter().map(line));
    }
    // A text starts with its time in microseconds, which decides among the events of one millisecond.
    merged.lines.sort_by(|one, two| (one.time, &one.text).cmp(&(two.time, &two.text)));
    Ok(Json(merged))
}

/// Reads only the logs of the leader and of the job's own workers.
pub async fn warnings(State(api): State<Api>, JobPath(job): JobPath) -> Result<Json<JobWarnings>, ApiError> {
    let details = api.dispatcher.job(job).await?;
    let logs = api.gateway.logs();
    let answers =
        join_all(details.workers.iter().map(|worker| logs.read(worker, job, WARNINGS_TIMEOUT))).await;
    let events = answers.into_iter().flatten().flat_map(|log| log.events);
    let of_workers: String = events.map(|(_, text)| text + "\n").collect();
    let id = job.to_string();
    let own = String::from_utf8_lossy(&api.log.contents()).into_owned();
    // A worker may have ended, or may run in the leader's process.
    let of_tasks = format!("{}{of_workers}{own}", logs.warnings());
    let mut tasks = log_warnings::in_span(&of_tasks, "task", &id);
    tasks.extend(log_warnings::in_span(&own, "commit", &id));
    Ok(Json(JobWarnings { planning: log_warnings::in_span(&own, "planning", &id), tasks }))
}

async fn of_job_managers(api: &Api, job: JobId) -> Vec<ProcessLog> {
    let seen = api.quorum.as_ref().map(|quorum| quorum.leadership().borrow().clone()).unwrap_or_default();
    let own = seen.leader.as_ref().filter(|_| seen.members.len() > 1);
    let label = own.map_or("jobmanager".to_owned(), |address| format!("jobmanager {address}"));
    let others = seen.members.iter().filter(|address| own.is_some_and(|own| own != *address));
    let others = others
        .map(|address| async move { (format!("jobmanager {address}"), of_member(api, address, job).await) });
    let mut answers = join_all(others).await;
    // A JobManager that was restarted has lost the lines of its earlier process.
    let mut log = api.log.about(job);
    log.dropped_before_ms = log.dropped_before_ms.or(api.log.started().map(|at| at.0));
    answers.push((label, Ok(log)));
    answers
}

async fn of_member(api: &Api, address: &str, job: JobId) -> Result<JobLog, String> {
    let calling = call(address, &api.security, Method::GET, "/v1/jobmanager/log", Bytes::new());
    match timeout(ANSWER_TIMEOUT, calling).await {
        Ok(Ok(answer)) if answer.status.is_success() => Ok(log_ring::about(&answer.body, job)),
        Ok(Ok(answer)) => Err(format!("it answered with status {}", answer.status)),
        Ok(Err(error)) => Err(chain(&error)),
        Err(_) => Err(format!("it did not answer within {} s", ANSWER_TIMEOUT.as_secs())),
    }
}

/// Returns the answers of the workers that are known to have run the job, or that have lines about it.
async fn of_workers(api: &Api, details: &JobDetails) -> Result<Vec<ProcessLog>, ApiError> {
    let registered = api.dispatcher.workers().await?.into_iter().map(|worker| worker.worker);
    let workers: BTreeSet<_> = registered.chain(details.workers.iter().cloned()).collect();
    let answers = workers.iter().map(|worker| async move {
        let answer = api.gateway.logs().read(worker, details.summary.job, ANSWER_TIMEOUT).await;
        let has_lines = answer.as_ref().is_ok_and(|log| !log.events.is_empty());
        (has_lines || details.workers.contains(worker))
            .then(|| (format!("worker {worker}"), answer.map_err(|why| why.to_string())))
    });
    Ok(join_all(answers).await.into_iter().flatten().collect())
}
