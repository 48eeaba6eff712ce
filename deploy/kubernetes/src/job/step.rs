//! What a decision is made from, and what it asks the JobManager to do.

use thalweg_graph::{JobId, JobStatus};

use super::resource::Submission;

/// What the JobManager reports about a resource.
#[derive(Debug, Clone, Default)]
pub(super) struct ObservedState {
    /// The jobs of an open run, in their order. Empty if the cluster does not know them.
    pub jobs: Vec<Job>,
    /// The present attempt to stop the run.
    pub savepoint: Savepoint,
    /// Whether a deleted resource of the same name still has a job, which may write the same tables.
    pub has_predecessor: bool,
    /// Seconds since the Unix epoch.
    pub now: i64,
}

/// One job of a run.
#[derive(Debug, Clone)]
pub(super) struct Job {
    pub id: JobId,
    pub status: JobStatus,
    pub is_stream: bool,
    pub waiting: Option<String>,
    pub failure: Option<String>,
    /// Where another job would go on from. Known only once all jobs of the run have ended.
    pub restore_point: Option<String>,
}

/// The outcome of a request to stop with a savepoint.
#[derive(Debug, Clone, Default)]
pub(super) enum Savepoint {
    #[default]
    NotRequested,
    /// In progress or complete. Either way the job will end.
    Requested,
    Failed(String),
}

/// A request to the JobManager.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Action {
    Check(Submission),
    Submit { submission: Submission, name: String, key: String },
    Stop { job: JobId, trigger: String, directory: Option<String> },
    Cancel(JobId),
}

/// The jobs that an action has started, or why the JobManager has refused it.
pub(super) type ActionResult = Result<Vec<JobId>, String>;
