//! Rolls back the committed output of a corrupt checkpoint. The job restores from the previous checkpoint and
//! produces those rows again, so they would otherwise appear twice.

use std::sync::Arc;

use thalweg_graph::{
    Failure, FailureKind, JobId,
    checkpoint::CompletedCheckpoint,
    table::{SinkOutput, TablePath},
};
use tokio::sync::mpsc;

use super::{
    commit::{catch_panic, report, retry},
    input::Input,
};
use crate::{checkpoint_storage::CheckpointStorage, committer::Committer};

/// Runs the rollback in the background and reports `Input::OutputRolledBack`. `output` is what was
/// committed since the checkpoint before, if the quorum knows that.
pub(super) fn spawn(
    job: JobId,
    damaged: CompletedCheckpoint,
    output: Option<Vec<SinkOutput>>,
    committer: Arc<dyn Committer>,
    storage: Arc<dyn CheckpointStorage>,
    inbox: mpsc::WeakSender<Input>,
) {
    tokio::spawn(async move {
        let url = damaged.manifest.clone();
        let rollback = async move {
            let output = match output {
                Some(output) => output,
                None => retry(job, "manifest", || storage.read(&url)).await?.sinks,
            };
            roll_back(job, &output, &*committer).await
        };
        let outcome = catch_panic("rolling back the output of a checkpoint", rollback).await;
        report(&inbox, Input::OutputRolledBack(job, damaged, outcome)).await;
    });
}

/// Returns the tables whose sinks cannot roll back. Tries all sinks even if one fails.
async fn roll_back(
    job: JobId,
    output: &[SinkOutput],
    committer: &dyn Committer,
) -> Result<Vec<TablePath>, Failure> {
    let (mut kept, mut failures) = (Vec::new(), Vec::new());
    for SinkOutput { sink, committables } in output.iter().filter(|output| !output.committables.is_empty()) {
        match retry(job, "rollback", || committer.roll_back(sink, committables)).await {
            Ok(true) => {}
            Ok(false) => {
                let (table, connector) = (&sink.table.path, sink.table.connector());
                tracing::warn!(%job, %table, connector, "this sink cannot roll back committed rows; they will be duplicated");
                kept.push(table.clone());
            }
            Err(failure) => failures.push(failure.message),
        }
    }
    if failures.is_empty() {
        Ok(kept)
    } else {
        Err(Failure::new(FailureKind::CommitFailed, failures.join("; ")))
    }
}
