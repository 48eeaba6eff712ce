//! Applies staged rows to their table in one transaction. An early return closes the connection, which rolls
//! the transaction back.
//!
//! The transaction of an `INSERT` has no DDL, because DDL commits in MySQL and Oracle. Staging tables are
//! dropped only after the quorum has forgotten their committables. Earlier releases left no record of a job's
//! last commit, so if all markers of such a commit are gone, its rows count as committed.

use arrow::datatypes::Schema;
use futures::future::BoxFuture;
use thalweg_connector_core::{
    committable,
    error::{Error, Result},
    guarantees::ON_DATA_LOSS,
    writer::CommitOutcome,
};
use thalweg_graph::{
    FailureKind,
    table::{Committable, SinkDescriptor, TableDescriptor},
};
use thalweg_plan::mutation::Mutation;

use super::{
    commit_log,
    overwrite::Overwrite,
    staging::{self, Staged, UpsertMethod},
};
use crate::{
    driver::{Connection, DriverError, DriverResult, ErrorKind},
    options::{JdbcOptions, RESET_AUTO_INCREMENT},
    relation::{Relation, declared},
    schema::Target,
};

/// What errors say that the commit tried to do.
const ACTION: &str = "change table";

/// What a transaction commits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Checkpoint,
    /// The end of a job. A crash empties an unlogged table, so its commit is recorded by a new name instead
    /// of a row.
    Job {
        clears: bool,
        is_unlogged: bool,
    },
}

/// Commits the rows of a checkpoint. The writers go on using their staging tables.
pub async fn checkpoint(
    options: &JdbcOptions,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    let all = decoded(committables)?;
    if let Some(commit) = Commit::begin(options, &all, Scope::Checkpoint).await? {
        if let Some(incomplete) = commit.find_incomplete().await? {
            require_record(options, &*commit.connection, &commit.relation, incomplete).await?;
        }
        commit.write(sink).await.map_err(|error| stuck(error, &commit.staged))?;
        commit.run(commit.staged.iter().flat_map(|staged| staged.removals()).collect()).await?;
        commit.end().await?;
    }
    Ok(outcome(&all))
}

/// Fails if a marker is gone before the commit at the end of a job, while it is certain that nothing changed.
pub async fn check_staged(options: &JdbcOptions, committables: &[Committable]) -> Result<()> {
    let all = decoded(committables)?;
    let Some(first) = all.first() else { return Ok(()) };
    let (connection, relation) = Relation::open(options, ACTION).await?;
    let (prefix, failed) = (staging::sink_prefix(&first.table), options.failed(ACTION));
    let tables = staging::find(&*connection, relation.dialect, &prefix).await.map_err(failed)?;
    for staged in &all {
        let has_marker = tables.contains(&staged.table)
            && has_part(&*connection, &staged.table, staged.marker).await.map_err(failed)?;
        // A checkpoint may have committed the last rows of a subtask.
        if !has_marker
            && !commit_log::contains(&*connection, relation.dialect, staged).await.map_err(failed)?
        {
            return Err(rows_lost(staged, &relation));
        }
    }
    Ok(())
}

/// Commits the rows at the end of a job. The staging tables stay, as the record of the commit.
pub async fn last(
    options: &JdbcOptions,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    let all = decoded(committables)?;
    let scope = Scope::Job { clears: sink.overwrite, is_unlogged: false };
    if let Some(commit) = Commit::begin(options, &all, scope).await? {
        if let Some(incomplete) = commit.find_incomplete().await? {
            return Err(rows_lost(incomplete, &commit.relation));
        }
        if sink.overwrite {
            commit.check_complete(&all)?;
        }
        commit.write(sink).await?;
        commit.end().await?;
    }
    Ok(outcome(&all))
}

/// Commits a mutation. Fails if a row is no longer as the job read it.
pub async fn mutation(
    options: &JdbcOptions,
    table: &TableDescriptor,
    mutation: Mutation,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    let all = decoded(committables)?;
    let is_unlogged = options.database.dialect.has_unlogged_tables();
    let scope = Scope::Job { clears: mutation == Mutation::Truncate, is_unlogged };
    let resets = mutation == Mutation::Truncate && options.resets_auto_increment;
    if resets {
        // A missing privilege must fail the statement before the rows are deleted.
        reset_auto_increment(options).await?;
    }
    if let Some(commit) = Commit::begin(options, &all, scope).await? {
        commit.check_complete(&all)?;
        match mutation {
            Mutation::Truncate => {
                commit.overwrite().await?.refuse_cascade().await.map_err(options.failed(ACTION))?;
                commit.run(commit.relation.dialect.truncate(&commit.relation.table.sql)).await?
            }
            Mutation::Delete | Mutation::Update => commit.mutate(table, outcome(&all).rows).await?,
            Mutation::AddPartitions => {
                return Err(Error::Internal("connector `jdbc` has no partitions".to_owned()));
            }
        }
        commit.end().await?;
    }
    if resets {
        reset_auto_increment(options).await?;
    }
    Ok(outcome(&all))
}

/// May be repeated, because the counter stays above the numbers in the table.
async fn reset_auto_increment(options: &JdbcOptions) -> Result<()> {
    let (connection, relation) = Relation::open(options, ACTION).await?;
    let Some(statement) = relation.dialect.reset_auto_increment(&relation.table.sql) else {
        return Err(Error::InvalidOption(format!("option `{RESET_AUTO_INCREMENT}` is for MySQL: remove it")));
    };
    connection.execute(&statement).await.map_err(options.failed("reset AUTO_INCREMENT of table"))?;
    Ok(())
}

/// An open transaction that has deleted the markers of `staged`.
struct Commit<'a> {
    options: &'a JdbcOptions,
    connection: Box<dyn Connection>,
    relation: Relation,
    scope: Scope,
    /// Not empty, once `begin` has returned.
    staged: Vec<&'a Staged>,
}

impl<'a> Commit<'a> {
    /// Returns `None` if all committables have been committed before. Deleting a marker waits for a commit
    /// that a former leader still has under way.
    async fn begin(options: &'a JdbcOptions, all: &'a [Staged], scope: Scope) -> Result<Option<Self>> {
        let Some(first) = all.first() else { return Ok(None) };
        let (connection, relation) = Relation::open(options, ACTION).await?;
        let (prefix, failed) = (staging::sink_prefix(&first.table), options.failed(ACTION));
        let tables = staging::find(&*connection, relation.dialect, &prefix).await.map_err(failed)?;
        let (present, missing): (Vec<_>, Vec<_>) = all.iter().partition(|one| tables.contains(&one.table));
        let (clears, is_unlogged) = match scope {
            Scope::Job { clears, is_unlogged } => (clears, is_unlogged),
            Scope::Checkpoint => {
                // Writers create it too, but a restored job commits before they start.
                commit_log::create(&*connection, relation.dialect).await.map_err(failed)?;
                for one in &missing {
                    require_record(options, &*connection, &relation, one).await?;
                }
                (false, false)
            }
        };
        let begun = if clears { connection.begin_to_clear().await } else { connection.begin().await };
        begun.map_err(failed)?;
        let mut staged = Vec::new();
        for one in present {
            let deletion = async {
                // Waiting for the marker's row would deadlock with the former leader's `ALTER TABLE`.
                if is_unlogged {
                    connection.execute(&format!("LOCK TABLE {}", one.table)).await?;
                }
                connection.execute(&format!("DELETE FROM {} WHERE part = {}", one.table, one.marker)).await
            };
            match deletion.await {
                Ok(0) if is_unlogged => return Err(rows_lost(one, &relation)),
                Ok(0) if scope == Scope::Checkpoint => {
                    require_record(options, &*connection, &relation, one).await?
                }
                Ok(0) => {}
                Ok(_) => staged.push(one),
                // The former leader has just finished. The retry will find the table renamed.
                Err(error) if error.kind == ErrorKind::NoTable => {
                    return Err(failed(DriverError { kind: ErrorKind::Transient, ..error }));
                }
                Err(error) => return Err(failed(error)),
            }
        }
        let commit = Self { options, connection, relation, scope, staged };
        if scope != Scope::Checkpoint {
            for one in all.iter().filter(|one| !commit.staged.contains(one)) {
                commit.require_committed(one, &tables).await?;
            }
        }
        Ok(Some(commit).filter(|commit| !commit.staged.is_empty()))
    }

    /// Fails unless `staged`, whose marker is gone at the end of its job, was committed before. `tables` are the
    /// sink's staging tables.
    async fn require_committed(&self, staged: &Staged, tables: &[String]) -> Result<()> {
        let connection = &*self.connection;
        let failed = self.options.failed(ACTION);
        // One transaction deletes all markers, so any marker that was left rules out an earlier commit.
        let may_be_repeated = self.staged.is_empty();
        let is_committed = tables.contains(&staged.committed_name())
            || (tables.contains(&staged.table)
                && has_part(connection, &staged.table, -staged.marker).await.map_err(failed)?)
            || commit_log::contains(connection, self.relation.dialect, staged).await.map_err(failed)?;
        match (is_committed, may_be_repeated) {
            (true, _) => Ok(()),
            (false, false) => Err(rows_lost(staged, &self.relation)),
            // Earlier releases left no trace of a commit, so a refusal would hit their upgrade.
            (false, true) if staged.is_of_earlier_release() => {
                self.options.loss.possible(format!(
                    "assuming that an earlier release has committed the rows of staging table `{}`, which are \
                     gone; check whether {} has them",
                    staged.table,
                    self.relation.described()
                ));
                Ok(())
            }
            (false, true) => Err(Error::Invalid(format!(
                "staging table `{}` was dropped or has lost rows during the commit; check whether {} has the \
                 changes, and if not, run the statement again",
                staged.table,
                self.relation.described()
            ))),
        }
    }

    /// Fails unless all committables are still to be committed, as they must be if they are committed at
    /// once.
    fn check_complete(&self, all: &[Staged]) -> Result<()> {
        match all.iter().find(|staged| !self.staged.contains(staged)) {
            None => Ok(()),
            Some(lost) => Err(rows_lost(lost, &self.relation)),
        }
    }

    /// Finds a committable that has lost a flush, as in an asynchronous replica that has taken over.
    async fn find_incomplete(&self) -> Result<Option<&Staged>> {
        for staged in &self.staged {
            let mut rows = 0;
            for query in staged.counts() {
                let found =
                    self.connection.query(&query).await.map_err(self.options.failed(ACTION))?.concat();
                rows += found.iter().flatten().filter_map(|count| count.parse::<u64>().ok()).sum::<u64>();
            }
            if rows != staged.rows {
                return Ok(Some(staged));
            }
        }
        Ok(None)
    }

    /// Writes the staged rows. Keys that survive are deleted only if the table refuses to update them, and
    /// no other table would change.
    async fn write(&self, sink: &SinkDescriptor) -> Result<()> {
        let failed = self.options.failed(ACTION);
        let mut target = self.target(&sink.table, &self.staged[0].columns, &sink.table.primary_key)?;
        if !sink.overwrite {
            return self.insert(&target).await.map_err(failed);
        }
        let overwrite = self.overwrite().await?;
        overwrite.warn_of_unchecked_view().await.map_err(failed)?;
        if overwrite.constraints.forbid_upserts(&target) {
            target.key.clear();
        }
        let keyed = overwrite.merge_target(&target).await.map_err(failed)?;
        let has_key = !sink.table.primary_key.is_empty() || keyed.is_some();
        let replace = async {
            if has_key {
                overwrite.report_reset(&target, true).await?;
            }
            overwrite.delete_all().await?;
            self.insert(&target).await
        };
        let Some(keyed) = keyed else { return replace.await.map_err(failed) };
        let merge = async {
            self.connection.execute(&self.relation.dialect.lock(&keyed.table)).await?;
            // Deleting first frees unique values, but rows that stay may still refer to those that go.
            if overwrite.constraints.is_self_referencing() {
                overwrite
                    .update(&keyed, &self.staged, Box::pin(self.apply(&keyed, UpsertMethod::Update)))
                    .await?;
                overwrite.delete_others(&keyed, &self.staged).await?;
            } else {
                overwrite.delete_others(&keyed, &self.staged).await?;
                overwrite
                    .update(&keyed, &self.staged, Box::pin(self.apply(&keyed, UpsertMethod::Update)))
                    .await?;
            }
            overwrite.refuse_duplicate_keys(&keyed).await?;
            if target.key.is_empty() { overwrite.refuse_merged_rows(&self.staged).await } else { Ok(()) }
        };
        self.with_fallback(Box::pin(merge), Box::pin(replace)).await.map_err(failed)
    }

    async fn overwrite(&self) -> Result<Overwrite<'_>> {
        Overwrite::new(&*self.connection, &self.relation, &self.options.loss)
            .await
            .map_err(self.options.failed(ACTION))
    }

    async fn insert(&self, target: &Target) -> DriverResult<()> {
        let has_deletes = self.staged.iter().any(|staged| staged.has_deletes);
        let is_ordered = self.staged.iter().any(|staged| staged.is_ordered);
        let update = self.apply(target, UpsertMethod::Update);
        if !has_deletes && !is_ordered {
            return update.await;
        }
        let reinsert = async {
            if has_deletes {
                let overwrite = Overwrite::new(&*self.connection, &self.relation, &self.options.loss).await?;
                overwrite.refuse_cascade().await?;
                overwrite.report_reset(target, false).await?;
            }
            self.apply(target, UpsertMethod::Reinsert).await
        };
        self.with_fallback(Box::pin(update), Box::pin(reinsert)).await
    }

    /// Runs `fallback` if the table refuses `first`. If it refuses both, returns the first error, and the
    /// second too if the user can opt out of it.
    async fn with_fallback(
        &self,
        first: BoxFuture<'_, DriverResult<()>>,
        fallback: BoxFuture<'_, DriverResult<()>>,
    ) -> DriverResult<()> {
        self.connection.execute("SAVEPOINT thalweg_rows").await?;
        let refusal = match first.await {
            Err(error) if error.kind != ErrorKind::Transient => error,
            outcome => return outcome,
        };
        if self.connection.execute("ROLLBACK TO SAVEPOINT thalweg_rows").await.is_err() {
            return Err(refusal);
        }
        fallback.await.map_err(|error| match error.kind {
            ErrorKind::Transient => error,
            _ if error.message.contains(ON_DATA_LOSS) && !refusal.message.contains(ON_DATA_LOSS) => {
                DriverError::new(refusal.kind, format!("{refusal}; {error}"))
            }
            _ => refusal,
        })
    }

    async fn apply(&self, target: &Target, method: UpsertMethod) -> DriverResult<()> {
        for staged in Staged::joined(&self.staged) {
            for statement in staged.statements(self.relation.dialect, target, method) {
                self.connection.execute(&statement).await?;
            }
        }
        Ok(())
    }

    async fn mutate(&self, table: &TableDescriptor, rows: u64) -> Result<()> {
        let assigned = self.target(table, self.staged[0].columns.get(1..).unwrap_or_default(), &[])?.columns;
        let mut queries = Vec::new();
        for staged in &self.staged {
            queries.extend(staged.parts.iter().map(|parts| staged.rows(*parts)));
        }
        let Relation { table, dialect, written } = &self.relation;
        let statement = dialect.mutate_staged(table, &assigned, &queries.join(" UNION ALL "))?;
        let changed = self.connection.execute(&statement).await.map_err(self.options.failed(ACTION))?;
        if changed != rows {
            return Err(Error::Invalid(format!(
                "only {changed} of {rows} rows of table `{written}` could be changed, so none was: another \
                 transaction changed the others meanwhile, or a trigger or policy skips them; run the statement \
                 again"
            )));
        }
        Ok(())
    }

    fn target(&self, table: &TableDescriptor, columns: &[String], key: &[String]) -> Result<Target> {
        let positions = |schema: &Schema, names: &[String]| {
            let positions = names.iter().map(|name| schema.index_of(name));
            positions.collect::<Result<Vec<_>, _>>().map_err(|error| Error::Rows(error.into()))
        };
        let declared = declared(table)?;
        let schema = declared.project(&positions(&declared, columns)?);
        let schema = schema.map_err(|error| Error::Rows(error.into()))?;
        self.relation.target(&schema, positions(&schema, key)?)
    }

    async fn run(&self, statements: Vec<String>) -> Result<()> {
        for statement in statements {
            self.connection.execute(&statement).await.map_err(self.options.failed(ACTION))?;
        }
        Ok(())
    }

    /// Records the commit, and ends the transaction.
    async fn end(self) -> Result<()> {
        for staged @ Staged { table, marker, .. } in &self.staged {
            let record = match self.scope {
                Scope::Checkpoint => commit_log::record(staged).to_vec(),
                Scope::Job { is_unlogged: true, .. } => {
                    vec![format!("ALTER TABLE {table} RENAME TO {}", staged.committed_name())]
                }
                Scope::Job { .. } => vec![format!("INSERT INTO {table} (part) VALUES ({})", -marker)],
            };
            self.run(record).await?;
        }
        self.connection.commit().await.map_err(self.options.failed(ACTION))
    }
}

async fn has_part(connection: &dyn Connection, table: &str, part: i64) -> DriverResult<bool> {
    Ok(!connection.query(&format!("SELECT part FROM {table} WHERE part = {part}")).await?.is_empty())
}

fn rows_lost(staged: &Staged, relation: &Relation) -> Error {
    Error::Invalid(format!(
        "staging table `{}` was dropped or has lost rows, so {} was not changed; run the statement again",
        staged.table,
        relation.described()
    ))
}

/// Fails unless a checkpoint's rows, which are not all in their staging table, were committed before.
async fn require_record(
    options: &JdbcOptions,
    connection: &dyn Connection,
    relation: &Relation,
    staged: &Staged,
) -> Result<()> {
    if commit_log::contains(connection, relation.dialect, staged).await.map_err(options.failed(ACTION))? {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "staging table `{}` was dropped or has lost rows before their commit to {}; restore an earlier \
         checkpoint or savepoint, or to go on without the rows, run this in the database and restore the job: {}",
        staged.table,
        relation.described(),
        commit_log::waiver(staged)
    )))
}

fn decoded(committables: &[Committable]) -> Result<Vec<Staged>> {
    committables.iter().map(committable::decode).collect()
}

fn outcome(all: &[Staged]) -> CommitOutcome {
    CommitOutcome { rows: all.iter().map(|staged| staged.rows).sum(), ..CommitOutcome::default() }
}

/// Says how to get past rows that the table refuses, since each restore of the checkpoint commits them again.
fn stuck(error: Error, staged: &[&Staged]) -> Error {
    match staged.first() {
        Some(first) if error.kind() == FailureKind::Deterministic => error.with_advice(&format!(
            "if the checkpoint is retained, correct the table or the rows in the staging tables `{}*`, and \
             restore the job",
            staging::sink_prefix(&first.table)
        )),
        _ => error,
    }
}
