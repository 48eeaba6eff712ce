//! The part of a connector that runs the JobManager's half of the two-phase commit.

use async_trait::async_trait;
use thalweg_graph::{
    Attempt, JobId,
    table::{Committable, SinkDescriptor, TableDescriptor},
};

use crate::{environment::Environment, error::Result, writer::CommitOutcome};

/// Commits or discards what writers have staged.
///
/// Every method is idempotent, because a new leader repeats it after a failover.
#[async_trait]
pub trait Committer: Send + Sync {
    /// Commits the output that writers prepared for a checkpoint. The writers keep running.
    async fn commit_checkpoint(
        &self,
        _env: &Environment,
        _sink: &SinkDescriptor,
        _committables: &[Committable],
    ) -> Result<CommitOutcome> {
        Ok(CommitOutcome::default())
    }

    /// Fails if the final output of an insert or a mutation is gone. It is called before the first try of the
    /// commit, after which missing output may have been committed.
    async fn check_staged(
        &self,
        _env: &Environment,
        _table: &TableDescriptor,
        _committables: &[Committable],
    ) -> Result<()> {
        Ok(())
    }

    /// Returns whether only the staged output shows that a final commit has happened. The commit must then
    /// keep that output. The abort deletes it later, when the commit can only be repeated without committables.
    fn records_commit_in_staged_output(&self) -> bool {
        false
    }

    /// Begins a final commit that can be undone, for an insert or a mutation. Checks all that can be checked,
    /// and makes nothing visible. With `None`, [`commit`](Self::commit) or
    /// [`commit_mutation`](super::Mutator::commit_mutation) is called instead.
    async fn begin_commit(
        &self,
        _env: &Environment,
        _job: JobId,
        _sink: &SinkDescriptor,
        _committables: &[Committable],
    ) -> Result<Option<Box<dyn UndoableCommit>>> {
        Ok(None)
    }

    /// Restores the table as it was before [`begin_commit`](Self::begin_commit). The job can then no longer
    /// commit to the table.
    async fn undo_commit(&self, _env: &Environment, _job: JobId, _sink: &SinkDescriptor) -> Result<()> {
        Ok(())
    }

    /// Commits the output of the finished attempts at the end of a job, for good.
    async fn commit(
        &self,
        env: &Environment,
        _job: JobId,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<CommitOutcome> {
        self.commit_checkpoint(env, sink, committables).await
    }

    /// Rolls back a [`commit_checkpoint`](Self::commit_checkpoint). Returns `false` if the system cannot. The
    /// job then fails instead of falling back to an older checkpoint.
    async fn roll_back(
        &self,
        _env: &Environment,
        _sink: &SinkDescriptor,
        _committables: &[Committable],
    ) -> Result<bool> {
        Ok(false)
    }

    /// Discards all uncommitted output of a job.
    async fn abort(&self, _env: &Environment, _job: JobId, _sink: &SinkDescriptor) -> Result<()> {
        Ok(())
    }

    /// Deletes what one attempt has staged. A worker calls it if no JobManager may be left to abort.
    async fn remove_staged(
        &self,
        _env: &Environment,
        _sink: &SinkDescriptor,
        _attempt: Attempt,
    ) -> Result<()> {
        Ok(())
    }
}

/// The final commit of one sink. Each step is taken for all sinks of the job before the next, and the commit
/// can be undone until its clean-up.
#[async_trait]
pub trait UndoableCommit: Send + Sync {
    /// Makes the output visible, and keeps what it replaces.
    async fn apply(&self) -> Result<CommitOutcome>;
    /// Announces the output as complete. From now on it stays if this process dies.
    async fn confirm(&self) -> Result<()>;
    /// Deletes what an undo would have needed.
    async fn clean_up(self: Box<Self>) -> Result<()>;
}
