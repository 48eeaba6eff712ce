//! Implements the scheduler's `Committer` with the connectors, which the scheduler does not depend on.

use std::sync::Arc;

use async_trait::async_trait;
use thalweg_connectors::{ConnectorRegistry, commit};
use thalweg_graph::{
    Failure, FailureKind, JobId,
    table::{Committable, SinkDescriptor, SinkOutput},
};
use thalweg_scheduler::{Committer, catalogs::CatalogAccess};
use tracing::{Instrument as _, Span};

use crate::catalog::store_definition;

/// Commits, rolls back and aborts the output of sinks.
pub struct TableCommitter {
    connectors: Arc<ConnectorRegistry>,
}

impl TableCommitter {
    /// Creates a committer that accesses tables through `connectors`.
    pub fn new(connectors: Arc<ConnectorRegistry>) -> Self {
        Self { connectors }
    }
}

#[async_trait]
impl Committer for TableCommitter {
    fn for_owner(&self, owner: &str) -> Option<Arc<dyn Committer>> {
        Some(Arc::new(Self::new(self.connectors.for_owner(Some(owner)))))
    }

    async fn check_staged(&self, outputs: &[SinkOutput]) -> Result<(), Failure> {
        for SinkOutput { sink, committables } in outputs {
            let checked = commit::check_staged(&self.connectors, sink, committables).await;
            checked.map_err(|error| failure("cannot commit the output", sink, &error))?;
        }
        Ok(())
    }

    async fn commit(
        &self,
        job: JobId,
        outputs: &[SinkOutput],
        catalogs: Arc<dyn CatalogAccess>,
    ) -> Result<(), Failure> {
        let committed = commit::commit_all(&self.connectors, job, outputs)
            .instrument(span(job))
            .await
            .map_err(|failed| failure("cannot commit the output", failed.sink, &failed.error))?;
        // Last, because the rows can still be undone and the definition cannot.
        for SinkOutput { sink, .. } in outputs {
            let stored = store_definition(sink, catalogs.clone(), self.connectors.keyring().clone()).await;
            stored.map_err(|error| {
                let message = format!("cannot store the definition of `{}`: {error}", sink.table.path);
                Failure::new(FailureKind::CommitFailed, message)
            })?;
        }
        for (sink, outcome) in &committed.outcomes {
            let (files, rows, bytes) = (outcome.files, outcome.rows, outcome.bytes);
            tracing::info!(%job, table = %sink.table.path, files, rows, bytes, "committed");
        }
        committed.clean_up().await;
        Ok(())
    }

    fn records_commit_in_staged_output(&self, sink: &SinkDescriptor) -> bool {
        commit::is_recorded_in_staged_output(&self.connectors, sink)
    }

    async fn undo(&self, job: JobId, sink: &SinkDescriptor) -> Result<(), Failure> {
        let undone = commit::undo(&self.connectors, job, sink).instrument(span(job)).await;
        undone.map_err(|error| failure("cannot undo the commit", sink, &error))
    }

    async fn commit_checkpoint(
        &self,
        job: JobId,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<(), Failure> {
        let outcome = commit::commit_checkpoint(&self.connectors, sink, committables)
            .instrument(span(job))
            .await
            .map_err(|error| failure("cannot commit the output", sink, &error))?;
        let (files, rows, bytes) = (outcome.files, outcome.rows, outcome.bytes);
        tracing::debug!(%job, table = %sink.table.path, files, rows, bytes, "committed with a checkpoint");
        Ok(())
    }

    async fn roll_back(&self, sink: &SinkDescriptor, committables: &[Committable]) -> Result<bool, Failure> {
        let withdrawn = commit::roll_back(&self.connectors, sink, committables).await;
        withdrawn.map_err(|error| failure("cannot roll back the output", sink, &error))
    }

    async fn abort(&self, job: JobId, sink: &SinkDescriptor) -> Result<(), Failure> {
        let aborted = commit::abort(&self.connectors, job, sink).instrument(span(job)).await;
        aborted.map_err(|error| failure("cannot remove the staged output", sink, &error))
    }

    async fn drop_created_table(&self, sink: &SinkDescriptor) -> Result<(), Failure> {
        let dropped = commit::drop_created_table(&self.connectors, sink).await;
        dropped.map_err(|error| failure("cannot undo the creation", sink, &error))
    }
}

/// Lets the job's client find the warnings of a commit.
fn span(job: JobId) -> Span {
    tracing::warn_span!("commit", %job)
}

fn failure(what: &str, sink: &SinkDescriptor, error: &thalweg_connectors::Error) -> Failure {
    let kind = match error.kind() {
        kind @ (FailureKind::Io | FailureKind::Unreachable) => kind,
        _ => FailureKind::CommitFailed,
    };
    Failure::new(kind, format!("{what} of `{}`: {}", sink.table.path, error.chain()))
}
