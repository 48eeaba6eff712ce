//! Rolls back the committed output of a corrupt checkpoint. The job restores from the previous checkpoint and
//! produces those rows again, so they would otherwise appear twice.

use std::sync::Arc;

use thalweg_graph::{Failure, JobId, checkpoint::CompletedCheckpoint, table::SinkOutput};
use tokio::sync::mpsc;

use super::{
    commit::{catch_panic, report, retry},
    input::Input,
};
use crate::{checkpoint_storage::CheckpointStorage, committer::Committer};

/// Runs the rollback in the background. Reports `Input::OutputRolledBack` even if it fails.
pub(super) fn spawn(
    job: JobId,
    damaged: CompletedCheckpoint,
    committer: Arc<dyn Committer>,
    storage: Arc<dyn CheckpointStorage>,
    inbox: mpsc::WeakSender<Input>,
) {
    tokio::spawn(async move {
        let url = damaged.manifest.clone();
        let rollback = async move { roll_back(job, &url, &*committer, &*storage).await };
        if let Err(failure) = catch_panic("rolling back the output of a checkpoint", rollback).await {
            let manifest = &damaged.manifest;
            tracing::warn!(%job, manifest, %failure, "cannot roll back the output of a corrupt checkpoint; its rows will be duplicated");
        }
        report(&inbox, Input::OutputRolledBack(job, damaged)).await;
    });
}

/// Rolls back the committables in the manifest, which is often intact even if the state files are not.
async fn roll_back(
    job: JobId,
    url: &str,
    committer: &dyn Committer,
    storage: &dyn CheckpointStorage,
) -> Result<(), Failure> {
    let manifest = retry(job, "manifest", || storage.read(url)).await?;
    for SinkOutput { sink, committables } in &manifest.sinks {
        if committables.is_empty() {
            continue;
        }
        if !retry(job, "rollback", || committer.roll_back(sink, committables)).await? {
            let (table, connector) = (&sink.table.path, sink.table.connector());
            tracing::warn!(%job, %table, connector, "this sink cannot roll back committed rows; they will be duplicated");
        }
    }
    Ok(())
}
