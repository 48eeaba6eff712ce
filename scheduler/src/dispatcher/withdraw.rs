//! Rolls back the committed output of a corrupt checkpoint. The job restores from the previous checkpoint and
//! produces those rows again, so they would otherwise appear twice.

use std::sync::Arc;

use thalweg_graph::{Failure, JobId, checkpoint::CompletedCheckpoint, table::SinkOutput};
use tokio::sync::mpsc;

use super::{
    commit::{answer, guarded, retry},
    input::Input,
};
use crate::{checkpoint_storage::CheckpointStorage, committer::Committer};

/// Runs the rollback in the background. Reports `Input::OutputWithdrawn` even if it fails.
pub(super) fn spawn(
    job: JobId,
    damaged: CompletedCheckpoint,
    committer: Arc<dyn Committer>,
    storage: Arc<dyn CheckpointStorage>,
    inbox: mpsc::WeakSender<Input>,
) {
    tokio::spawn(async move {
        let url = damaged.manifest.clone();
        let withdrawing = async move { withdraw(job, &url, &*committer, &*storage).await };
        if let Err(failure) = guarded("withdrawing the output of a checkpoint", withdrawing).await {
            let manifest = &damaged.manifest;
            tracing::warn!(%job, manifest, %failure, "what a damaged checkpoint has made visible stays, and is written once more");
        }
        answer(&inbox, Input::OutputWithdrawn(job, damaged)).await;
    });
}

/// Rolls back the committables in the manifest, which is often intact even if the state files are not.
async fn withdraw(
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
        if !retry(job, "withdrawal", || committer.withdraw(sink, committables)).await? {
            let (table, connector) = (&sink.table.path, sink.table.connector());
            tracing::warn!(%job, %table, connector, "rows cannot be taken back from there, and are written once more");
        }
    }
    Ok(())
}
