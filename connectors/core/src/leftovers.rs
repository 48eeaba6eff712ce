//! Lets workers clean up the files of a job that has ended.
//!
//! This covers files written after the JobManager's own cleanup, and jobs that had no JobManager left to
//! clean up.

use thalweg_graph::{Attempt, table::SinkDescriptor};
use thalweg_plan::mutation::Mutation;

use crate::{checkpoint_storage, error::Result, registry::ConnectorRegistry};

/// Deletes a job's checkpoint directory, unless it holds a completed checkpoint.
///
/// Returns `true` if the directory was kept. The caller must then also keep the job's staged output.
pub async fn remove_state(connectors: &ConnectorRegistry, folder: &str) -> Result<bool> {
    let is_kept = checkpoint_storage::has_checkpoints(connectors.file_systems(), folder).await?;
    if !is_kept {
        checkpoint_storage::remove_folder(connectors.file_systems(), folder).await?;
    }
    Ok(is_kept)
}

/// Deletes the files that an attempt staged for a sink.
pub async fn remove_staged(
    connectors: &ConnectorRegistry,
    sink: &SinkDescriptor,
    attempt: Attempt,
) -> Result<()> {
    // The writers of a mutation stage no files.
    if Mutation::of(sink).is_some() {
        return Ok(());
    }
    connectors.committer(&sink.table)?.remove_staged(&connectors.env, sink, attempt).await
}
