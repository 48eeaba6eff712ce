//! Runs `CREATE TABLE AS`, so that the session keeps the table of a bounded query only if its job finishes.

use anyhow::Result;
use thalweg_graph::JobId;
use thalweg_sql::{Session, Statement};

use super::{Client, Execution, JobError};

/// A `CREATE TABLE AS` whose job may still run.
pub(super) struct PendingTable {
    job: JobId,
    /// The session without the table.
    before: Session,
    /// The statements that declare the table to a cluster.
    replay: Vec<Statement>,
}

impl Client {
    pub(super) async fn create_table_as(&mut self, statement: &Statement) -> Result<Execution> {
        let mut draft = self.session.clone();
        let Some(job) = self.backend.start(&mut draft, statement).await? else {
            return Ok(Execution::Done(None));
        };
        let before = std::mem::replace(&mut self.session, draft);
        let replay = self.session.replay_of(statement)?;
        if self.session.is_bounded_table_as(statement) {
            self.pending_table = Some(PendingTable { job, before, replay });
        } else {
            replay.iter().for_each(|statement| self.backend.remember(statement));
        }
        Ok(Execution::Job { job, is_query: false })
    }

    /// Waits for the job of the previous statement's table, and takes the table back if the job has failed.
    pub(super) async fn settle_pending_table(&mut self) {
        let Some(PendingTable { job, .. }) = &self.pending_table else { return };
        // Any other error, such as a job that the cluster has forgotten, does not tell how the job has ended.
        let has_failed = self.wait(*job).await.is_err_and(|error| error.is::<JobError>());
        let Some(PendingTable { before, replay, .. }) = self.pending_table.take() else { return };
        if has_failed {
            self.session = before;
        } else {
            replay.iter().for_each(|statement| self.backend.remember(statement));
        }
    }
}
