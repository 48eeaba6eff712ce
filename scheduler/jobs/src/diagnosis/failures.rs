//! Rules for failures: those that end a job, those that restart it, and workers that are about to be lost.

use thalweg_graph::{Failure, FailureKind, JobId, JobStatus};
use thalweg_scheduler_core::view::FailureRecord;

use super::{
    facts::{Facts, Wait},
    finding::{Finding, RESTARTED, RESTARTING},
    words::{clause, count, span},
};
use crate::job_master::{NOT_ADOPTED, RUN_TIME_EXCEEDED, split_resume_advice};

/// For this long, a failure still explains why a job is behind.
const RECENT_MS: u64 = 10 * 60 * 1_000;

/// Explains a job that has failed.
pub(super) fn failed(facts: &Facts) -> Finding {
    let Some(failure) = &facts.job.failure else { return Finding::warning("failed", "The job has failed.") };
    let (reason, resume) = split_resume_advice(&failure.message);
    let remedy = remedy(facts.job.summary.job, failure);
    let advice = resume.map_or_else(|| remedy.clone(), |resume| format!("{remedy} {resume}."));
    Finding::warning("failed", format!("The job has failed: {}.", clause(reason))).advise(advice)
}

/// Explains a restart that is pending or recent.
pub(super) fn restart(facts: &Facts) -> Option<Finding> {
    let (job, last) = (&facts.job, facts.job.failures.last());
    let (code, what, record) = match facts.status() {
        JobStatus::Restarting => {
            let Some(record) = last.filter(|record| record.at >= job.summary.changed) else {
                let cause = "The job restarts to change its parallelism, or to leave a worker that will end.";
                return Some(Finding::note(RESTARTING, cause));
            };
            let what = match facts.wait {
                Some(Wait::Restart(at)) => format!("The job restarts in {}", span(at.since_ms(facts.now))),
                _ => "The job is restarting".to_owned(),
            };
            (RESTARTING, what, record)
        }
        JobStatus::Running => {
            let record = last.filter(|record| facts.now.since_ms(record.at) < RECENT_MS)?;
            let ago = span(facts.now.since_ms(record.at));
            (RESTARTED, format!("The job has restarted after a failure {ago} ago"), record)
        }
        _ => return None,
    };
    if record.failure.is_schema_change() {
        let cause = format!("The job follows its database's schema: {}.", clause(&record.failure.message));
        return Some(Finding::note(code, cause));
    }
    let cause = format!("{what} ({} so far): {}.", count(job.restarts.max(1), "restart"), describe(record));
    Some(Finding::warning(code, cause).advise(remedy(job.summary.job, &record.failure)))
}

fn describe(record: &FailureRecord) -> String {
    let message = clause(&record.failure.message);
    match &record.task {
        Some(task) => format!("task `{task}` failed: {message}"),
        None => message.to_owned(),
    }
}

fn remedy(job: JobId, failure: &Failure) -> String {
    let remedy = match failure.kind {
        _ if failure.is_local_disk() => "Free or repair the disk of that worker's `io.tmp.dirs`.",
        _ if failure.message.starts_with(RUN_TIME_EXCEEDED) => {
            "Submit it to a queue with a longer `run-time`."
        }
        FailureKind::Deterministic => {
            "A restart would fail again, so correct the data, the query or the user code."
        }
        FailureKind::PlanRejected => "Correct the statement or its options.",
        FailureKind::NoSlots => "Add workers, or lower `parallelism.default`.",
        FailureKind::Io if failure.message.contains(" of program `") => {
            "Correct the program or its input, or check the service that it calls."
        }
        FailureKind::Io | FailureKind::Unreachable | FailureKind::CommitFailed => {
            "Check the storage or service that the message names."
        }
        FailureKind::ResourceExhausted | FailureKind::OutOfMemory => {
            "Give the workers more memory or disk, or spread the job over more of them."
        }
        FailureKind::StateLost => "Start the job from an older checkpoint or a savepoint.",
        FailureKind::WorkerLost if failure.message.starts_with(NOT_ADOPTED) => {
            "The JobManagers' logs say why the leader changed, and whether a worker was lost too."
        }
        FailureKind::WorkerLost | FailureKind::FetchFailed { .. } => {
            "The worker's own log says why it ended or lost its connection."
        }
        // The exceptions, crashes and timeouts of user code have this kind too.
        FailureKind::Panic if !failure.message.contains("the task panicked") => {
            "Correct the function or the program that the message names, or its input."
        }
        FailureKind::Panic | FailureKind::Internal => {
            return format!("This is a bug in Thalweg: report it with the output of `thalweg logs {job}`.");
        }
    };
    remedy.to_owned()
}

/// Names the workers that have stopped answering but do not count as lost yet.
pub(super) fn silent_workers(facts: &Facts) -> Option<Finding> {
    let ((worker, silent_ms), others) = facts.silent_workers.split_first()?;
    let others = match others.len() {
        0 => String::new(),
        others => format!(", like {}", count(others as u64, "other")),
    };
    let silent = span(*silent_ms);
    let cause = format!("Worker `{worker}` has tasks of the job and has been silent for {silent}{others}.");
    let advice = "Check its process, its host and the network. It counts as lost after `heartbeat.timeout`.";
    Some(Finding::warning("worker-silent", cause).advise(advice))
}
