//! Commits, rolls back or aborts a job's output: the JobManager's half of the two-phase commit.
//!
//! Every operation is idempotent, because a new leader repeats it after a failover.

use thalweg_graph::{
    JobId,
    table::{Committable, SinkDescriptor},
};
use thalweg_plan::mutation::Mutation;

pub use crate::writer::CommitOutcome;
use crate::{error::Result, registry::ConnectorRegistry};

/// Commits the output of the finished attempts at the end of a job.
pub async fn commit(
    connectors: &ConnectorRegistry,
    job: JobId,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    let (connector, env) = (connectors.of(&sink.table)?, &connectors.env);
    match Mutation::of(sink) {
        Some((mutation, table)) => connector.commit_mutation(env, job, &table, mutation, committables).await,
        None => connector.commit(env, job, sink, committables).await,
    }
}

/// Commits the output that writers prepared for a checkpoint. The writers keep running, so their other staged
/// output is left alone.
pub async fn commit_checkpoint(
    connectors: &ConnectorRegistry,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    connectors.of(&sink.table)?.commit_checkpoint(&connectors.env, sink, committables).await
}

/// Rolls back a [`commit_checkpoint`]. Returns `false` if the sink cannot do that, as with Kafka.
pub async fn roll_back(
    connectors: &ConnectorRegistry,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<bool> {
    connectors.of(&sink.table)?.roll_back(&connectors.env, sink, committables).await
}

/// Discards all uncommitted output that the job's attempts wrote to the sink.
pub async fn abort(connectors: &ConnectorRegistry, job: JobId, sink: &SinkDescriptor) -> Result<()> {
    let (connector, env) = (connectors.of(&sink.table)?, &connectors.env);
    match Mutation::of(sink) {
        Some((_, table)) => connector.abort_mutation(env, job, &table).await,
        None => connector.abort(env, job, sink).await,
    }
}
