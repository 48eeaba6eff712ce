//! Commits, rolls back or aborts a job's output: the JobManager's half of the two-phase commit.
//!
//! Every operation is idempotent, because a new leader repeats it after a failover.

use thalweg_graph::{
    JobId,
    table::{Committable, SinkDescriptor},
};

pub use crate::writer::CommitOutcome;
use crate::{builtin::BuiltinConnectors, error::Result, filesystem, kafka, mutation::MutationSink};

/// Commits the output of the finished attempts at the end of a job.
pub async fn commit(
    connectors: &BuiltinConnectors,
    job: JobId,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    if let Some(mutation) = MutationSink::of(sink) {
        return mutation.commit(connectors, job, committables).await;
    }
    match sink.table.connector() {
        "filesystem" => {
            filesystem::sink::commit::commit(connectors.file_systems(), job, sink, committables).await
        }
        "kafka" | "upsert-kafka" => {
            kafka::sink::commit(&connectors.keyring().revealed_sink(sink)?, committables).await
        }
        _ => Ok(CommitOutcome::default()),
    }
}

/// Commits the output that writers prepared for a checkpoint. The writers keep running, so their other staged
/// output is left alone.
pub async fn commit_checkpoint(
    connectors: &BuiltinConnectors,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    match sink.table.connector() {
        "filesystem" => {
            filesystem::sink::commit::commit_checkpoint(connectors.file_systems(), sink, committables).await
        }
        "kafka" | "upsert-kafka" => {
            kafka::sink::commit(&connectors.keyring().revealed_sink(sink)?, committables).await
        }
        _ => Ok(CommitOutcome::default()),
    }
}

/// Rolls back a [`commit_checkpoint`]. Returns `false` if the sink cannot do that, as with Kafka.
pub async fn withdraw(
    connectors: &BuiltinConnectors,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<bool> {
    if sink.table.connector() != "filesystem" {
        return Ok(false);
    }
    filesystem::sink::commit::withdraw(connectors.file_systems(), sink, committables).await?;
    Ok(true)
}

/// Discards all uncommitted output that the job's attempts wrote to the sink.
pub async fn abort(connectors: &BuiltinConnectors, job: JobId, sink: &SinkDescriptor) -> Result<()> {
    if let Some(mutation) = MutationSink::of(sink) {
        return mutation.abort(connectors, job).await;
    }
    match sink.table.connector() {
        "filesystem" => filesystem::sink::commit::abort(connectors.file_systems(), job, sink).await,
        "kafka" | "upsert-kafka" => kafka::sink::abort(job, &connectors.keyring().revealed_sink(sink)?).await,
        _ => Ok(()),
    }
}
