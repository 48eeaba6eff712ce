//! Lets workers clean up the files of a job that has ended.
//!
//! This covers files written after the JobManager's own cleanup, and jobs that had no JobManager left to
//! clean up.

use thalweg_graph::{Attempt, table::SinkDescriptor};

use crate::{
    builtin::BuiltinConnectors, checkpoint_storage, error::Result, filesystem, mutation::MutationSink,
};

/// Deletes a job's checkpoint directory, unless it holds a completed checkpoint.
///
/// Returns `true` if the directory was kept. The caller must then also keep the job's staged output.
pub async fn remove_state(connectors: &BuiltinConnectors, folder: &str) -> Result<bool> {
    let is_kept = checkpoint_storage::has_checkpoints(connectors.file_systems(), folder).await?;
    if !is_kept {
        checkpoint_storage::remove_folder(connectors.file_systems(), folder).await?;
    }
    Ok(is_kept)
}

/// Deletes the files that an attempt staged for a sink.
pub async fn remove_staged(
    connectors: &BuiltinConnectors,
    sink: &SinkDescriptor,
    attempt: Attempt,
) -> Result<()> {
    match sink.table.connector() {
        // The writers of a mutation stage no files.
        "filesystem" if MutationSink::of(sink).is_none() => {
            filesystem::sink::leftovers::remove(connectors.file_systems(), sink, attempt).await
        }
        // A Kafka writer aborts its own transaction when it stops.
        _ => Ok(()),
    }
}
