//! Commits, rolls back or aborts a job's output: the JobManager's half of the two-phase commit.
//!
//! Every operation is idempotent, because a new leader repeats it after a failover.

use thalweg_graph::{
    JobId,
    table::{Committable, SinkDescriptor, SinkOutput},
};
use thalweg_plan::{mutation::Mutation, table_as::CREATED_TABLE};

pub use crate::writer::CommitOutcome;
use crate::{
    connector::UndoableCommit,
    error::{Error, Result},
    registry::ConnectorRegistry,
};

/// The error of one of a job's sinks.
#[derive(Debug)]
pub struct SinkError<'a> {
    pub sink: &'a SinkDescriptor,
    pub error: Error,
}

/// A job's visible output, which [`undo`] can take back until [`Committed::clean_up`].
pub struct Committed<'a> {
    job: JobId,
    undoable: Vec<(&'a SinkDescriptor, Box<dyn UndoableCommit>)>,
    pub outcomes: Vec<(&'a SinkDescriptor, CommitOutcome)>,
}

impl Committed<'_> {
    /// Ends the commit. Only logs a failure: the rows are visible, and running a failed statement again would
    /// double them.
    pub async fn clean_up(self) {
        for (sink, commit) in self.undoable {
            if let Err(error) = commit.clean_up().await {
                let (job, table) = (self.job, &sink.table.path);
                tracing::warn!(%job, %table, error = error.chain(), "hidden files of a commit are left behind");
            }
        }
    }
}

/// Fails if a sink's final output is gone. Call it only before the first [`commit_all`] of a job.
pub async fn check_staged(
    connectors: &ConnectorRegistry,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<()> {
    let table = Mutation::of(sink).map_or_else(|| sink.table.clone(), |(_, table)| table);
    connectors.committer(&table)?.check_staged(&connectors.env, &table, committables).await
}

/// Returns whether [`commit_all`] keeps the sink's staged output as its record, for [`abort`] to delete.
pub fn is_recorded_in_staged_output(connectors: &ConnectorRegistry, sink: &SinkDescriptor) -> bool {
    connectors.committer(&sink.table).is_ok_and(|connector| connector.records_commit_in_staged_output())
}

/// Commits the output of all sinks at the end of a job. After a failure, call it again or call [`undo`].
///
/// Sinks that cannot undo a commit, such as Kafka's, commit after the output of all others is in place.
pub async fn commit_all<'a>(
    connectors: &ConnectorRegistry,
    job: JobId,
    outputs: &'a [SinkOutput],
) -> Result<Committed<'a>, SinkError<'a>> {
    let tables: Vec<_> = outputs.iter().map(|output| output.sink.table.path.to_string()).collect();
    // Connectors lock tables. Jobs that take the locks in the same order cannot deadlock.
    let mut outputs: Vec<_> = outputs.iter().collect();
    outputs.sort_by_cached_key(|output| {
        let path = output.sink.table.options.get("path")?;
        connectors.env.file_systems.locate(path).ok().map(|location| location.url())
    });
    let of = |sink: &'a SinkDescriptor| move |error| SinkError { sink, error };
    let (mut undoable, mut others, mut outcomes) = (Vec::new(), Vec::new(), Vec::new());
    for SinkOutput { sink, committables } in outputs {
        let connector = connectors.committer(&sink.table).map_err(of(sink))?;
        let sink = &**sink;
        match connector.begin_commit(&connectors.env, job, sink, committables).await.map_err(of(sink))? {
            Some(commit) => undoable.push((sink, commit)),
            None => others.push((sink, committables)),
        }
    }
    for (sink, commit) in &undoable {
        outcomes.push((*sink, commit.apply().await.map_err(of(sink))?));
    }
    // From here on a failure may leave some tables changed, and running the statements again would double rows.
    let may_be_partial = tables.len() > 1 && others.iter().any(|(_, committables)| !committables.is_empty());
    let advice = &format!(
        "the job's sinks commit one by one, so first check each of `{}`, and repeat only the statements whose \
         rows are missing",
        tables.join("`, `")
    );
    let of =
        |sink| move |error: Error| of(sink)(if may_be_partial { error.with_advice(advice) } else { error });
    for (sink, committables) in others {
        outcomes.push((sink, commit_for_good(connectors, job, sink, committables).await.map_err(of(sink))?));
    }
    for (sink, commit) in &undoable {
        commit.confirm().await.map_err(of(sink))?;
    }
    Ok(Committed { job, undoable, outcomes })
}

async fn commit_for_good(
    connectors: &ConnectorRegistry,
    job: JobId,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    let env = &connectors.env;
    match Mutation::of(sink) {
        Some((mutation, table)) => {
            connectors.mutator(&table)?.commit_mutation(env, job, &table, mutation, committables).await
        }
        None => connectors.committer(&sink.table)?.commit(env, job, sink, committables).await,
    }
}

/// Commits the output of a job with a single sink, and cleans up.
pub async fn commit(
    connectors: &ConnectorRegistry,
    job: JobId,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    let outputs = [SinkOutput { sink: Box::new(sink.clone()), committables: committables.to_vec() }];
    let mut committed = commit_all(connectors, job, &outputs).await.map_err(|failed| failed.error)?;
    let outcome = committed.outcomes.pop().map(|(_, outcome)| outcome);
    committed.clean_up().await;
    Ok(outcome.unwrap_or_default())
}

/// Restores a sink's table as it was before a [`commit_all`] that has failed.
pub async fn undo(connectors: &ConnectorRegistry, job: JobId, sink: &SinkDescriptor) -> Result<()> {
    connectors.committer(&sink.table)?.undo_commit(&connectors.env, job, sink).await
}

/// Commits the output that writers prepared for a checkpoint. The writers keep running, so their other staged
/// output is left alone.
pub async fn commit_checkpoint(
    connectors: &ConnectorRegistry,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    connectors.committer(&sink.table)?.commit_checkpoint(&connectors.env, sink, committables).await
}

/// Rolls back a [`commit_checkpoint`]. Returns `false` if the sink cannot do that, as with Kafka.
pub async fn roll_back(
    connectors: &ConnectorRegistry,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<bool> {
    connectors.committer(&sink.table)?.roll_back(&connectors.env, sink, committables).await
}

/// Discards all uncommitted output that the job's attempts wrote to the sink.
pub async fn abort(connectors: &ConnectorRegistry, job: JobId, sink: &SinkDescriptor) -> Result<()> {
    let env = &connectors.env;
    match Mutation::of(sink) {
        Some((_, table)) => connectors.mutator(&table)?.abort_mutation(env, job, &table).await,
        None => connectors.committer(&sink.table)?.abort(env, job, sink).await,
    }
}

/// Drops the sink's table if it was created for a job that has not finished.
pub async fn drop_created_table(connectors: &ConnectorRegistry, sink: &SinkDescriptor) -> Result<()> {
    let mut table = sink.table.clone();
    match table.options.remove(CREATED_TABLE) {
        Some(_) => connectors.catalog(&table)?.drop_created_table(&connectors.env, &table).await,
        None => Ok(()),
    }
}
