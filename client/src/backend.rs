//! The interface between a client and the place where its jobs run: this process (`embedded`) or a cluster
//! (`remote`).

use std::sync::Arc;

use anyhow::{Result, bail};
use async_trait::async_trait;
use futures::stream::BoxStream;
use thalweg_graph::{JobId, JobStatus, checkpoint::AfterBarrier};
use thalweg_scheduler::{JobProgress, diagnosis::Diagnosis, view::VertexEventTime};
use thalweg_sql::{Session, Statement};

use crate::rows::Rows;

/// A job's progress updates. The stream ends when the job does.
pub type ProgressStream = BoxStream<'static, Result<Arc<JobProgress>>>;

/// Turns a client's statements into running jobs.
#[async_trait]
pub trait Backend: Send + Sync {
    /// Starts a statement's job. Returns `None` if there is nothing to run, as for
    /// `CREATE TABLE IF NOT EXISTS ... AS` on an existing table.
    async fn start(&mut self, session: &mut Session, statement: &Statement) -> Result<Option<JobId>>;

    /// Records a statement that changed the session, so that a cluster can replay it.
    fn remember(&mut self, statement: &Statement);

    /// Returns a handle for watching and controlling jobs.
    fn jobs(&self) -> Arc<dyn Jobs>;
}

/// One entry of a job list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobLine {
    pub job: JobId,
    pub name: String,
    pub status: JobStatus,
    /// Submission time in milliseconds since the Unix epoch.
    pub start_ms: i64,
}

/// Watches and controls submitted jobs.
#[async_trait]
pub trait Jobs: Send + Sync {
    /// Lists all jobs that the JobManager knows, newest first.
    async fn list(&self) -> Result<Vec<JobLine>>;

    /// Streams a job's progress until it ends.
    async fn watch(&self, job: JobId) -> Result<ProgressStream>;

    /// Waits for a query to finish and opens its result.
    async fn result(&self, job: JobId) -> Result<Rows>;

    /// Opens the result of a running query, without a read timeout. Dropping the result cancels the query.
    async fn live_result(&self, job: JobId) -> Result<Rows>;

    /// Returns each vertex's watermark and what holds it back.
    async fn event_time(&self, job: JobId) -> Result<Vec<VertexEventTime>>;

    /// Explains why a job waits, restarts, is slow or late, or has failed. A backend may not be able to.
    async fn why(&self, job: JobId) -> Result<Diagnosis> {
        bail!("this backend cannot explain job `{job}`")
    }

    /// Returns a planned job's `table.local-time-zone`, which its script or its cluster may have set.
    #[doc(hidden)]
    async fn time_zone(&self, _job: JobId) -> Option<String> {
        None
    }

    /// Returns the warnings that a cluster has logged about a job's result.
    #[doc(hidden)]
    async fn warnings(&self, _job: JobId) -> Vec<String> {
        Vec::new()
    }

    /// Requests cancellation without waiting for the job to end.
    async fn cancel(&self, job: JobId) -> Result<()>;

    /// Stops a streaming job with a savepoint in its configured directory. Returns the completed savepoint's
    /// path.
    async fn stop_with_savepoint(&self, job: JobId, drain: bool) -> Result<String>;

    /// Takes a savepoint below `target`, or else in the job's configured directory, and returns its path. A
    /// backend may not be able to.
    #[doc(hidden)]
    async fn savepoint(&self, job: JobId, _target: Option<String>, _then: AfterBarrier) -> Result<String> {
        bail!("this backend cannot take a savepoint of job `{job}`")
    }
}
