//! What the client and the leaders of an application must agree on about its script.

use std::time::Duration;

use anyhow::Result;
use thalweg_deploy::application::{FinalStatus, Outcome};
use thalweg_scheduler::ScriptRequest;

use crate::client::JobError;

/// How long an application outlives a job that was cancelled or has a savepoint. `thalweg cancel` or
/// `thalweg stop` may be waiting to hear how it ended.
pub const STOP_LINGER: Duration = Duration::from_secs(2);

/// Returns the request that the client and every leader submit. The first one starts the script, and the
/// others learn its jobs.
///
/// The key only matches an identical request, so this has no options. They are the cluster's instead.
pub fn request(key: &str, text: &str) -> ScriptRequest {
    ScriptRequest {
        script: text.to_owned(),
        idempotency_key: Some(key.to_owned()),
        ..ScriptRequest::default()
    }
}

/// Returns what to tell the container system about a script that ended with `result`.
pub fn outcome(result: &Result<()>) -> Outcome {
    let Err(error) = result else {
        return Outcome { status: FinalStatus::Succeeded, diagnostics: String::new() };
    };
    let status = match error.downcast_ref() {
        Some(JobError::Canceled(_)) => FinalStatus::Killed,
        _ => FinalStatus::Failed,
    };
    Outcome { status, diagnostics: format!("{error:#}") }
}

/// Returns what to tell the container system when a user stops the cluster. That is how a session is
/// meant to end, but it cuts a script short.
pub fn outcome_of_stop(has_script: bool) -> Outcome {
    let status = if has_script { FinalStatus::Killed } else { FinalStatus::Succeeded };
    Outcome { status, diagnostics: "stopped by a user".to_owned() }
}

#[cfg(test)]
mod tests {
    use thalweg_graph::{Failure, FailureKind, JobId, JobStatus};

    use super::*;
    use crate::client::ended;

    #[test]
    fn the_final_status_follows_the_jobs() {
        let of = |status, failure| outcome(&ended(JobId(1), status, failure));
        assert_eq!(of(JobStatus::Finished, None).status, FinalStatus::Succeeded);
        assert_eq!(of(JobStatus::Canceled, None).status, FinalStatus::Killed);
        let failed = of(JobStatus::Failed, Some(Failure::new(FailureKind::Io, "disk is full")));
        assert_eq!(failed.status, FinalStatus::Failed);
        assert!(failed.diagnostics.contains("disk is full"));
    }
}
