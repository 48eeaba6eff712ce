//! Applies the staging tables of a mutation, or discards them. An early return closes the connection, which
//! rolls the transaction back.

use thalweg_connector_core::{
    committable,
    error::{Error, Result},
    writer::CommitOutcome,
};
use thalweg_graph::{
    JobId,
    table::{Committable, TableDescriptor},
};
use thalweg_plan::{mutation::Mutation, sql_type};
use tokio_postgres::error::SqlState;

use super::staged::Staged;
use crate::{
    options::JdbcOptions,
    relation::{Relation, has_row_id, quoted},
    session::Session,
};

/// What errors say that the commit tried to do.
const ACTION: &str = "change";

/// Changes the table, unless an earlier call has. Fails if a row is no longer as the job read it.
pub async fn commit(
    table: &TableDescriptor,
    mutation: Mutation,
    job: JobId,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    let staged = committables.iter().map(committable::decode).collect::<Result<Vec<Staged>>>()?;
    let Some(first) = staged.first() else { return Ok(CommitOutcome::default()) };
    let outcome =
        CommitOutcome { rows: staged.iter().map(|staged| staged.rows).sum(), ..CommitOutcome::default() };
    let options = JdbcOptions::of(table)?;
    let session = Session::open(&options).await?;
    let failed = |error| session.failed(ACTION, error);
    // The lock waits for a commit that a former leader still has under way.
    match session.client.batch_execute(&format!("BEGIN; LOCK TABLE {}", quoted(&first.table))).await {
        Err(error) if error.code() == Some(&SqlState::UNDEFINED_TABLE) => return Ok(outcome),
        locked => locked.map_err(failed)?,
    }
    let relation = Relation::of(&session, &options).await?;
    let statement =
        statement(mutation, &relation, &assignments(table, &relation, &first.assigned)?, &staged)?;
    let changed = session.client.execute(&statement, &[]).await.map_err(failed)?;
    if changed != outcome.rows {
        return Err(Error::Invalid(format!(
            "only {changed} of {} rows of table `{}` could be changed, so none was: another transaction \
             changed the others meanwhile, or a trigger or policy skips them; run the statement again",
            outcome.rows, options.table
        )));
    }
    drop_staging(&session, job).await.map_err(failed)?;
    session.client.batch_execute("COMMIT").await.map_err(failed)?;
    Ok(outcome)
}

/// Drops the job's staging tables.
pub async fn abort(table: &TableDescriptor, job: JobId) -> Result<()> {
    let session = Session::open(&JdbcOptions::of(table)?).await?;
    drop_staging(&session, job).await.map_err(|error| session.failed("drop the staging tables of", error))
}

fn statement(
    mutation: Mutation,
    relation: &Relation,
    assignments: &str,
    staged: &[Staged],
) -> Result<String> {
    let tables: Vec<_> = staged.iter().map(|staged| format!("TABLE {}", quoted(&staged.table))).collect();
    let rows = format!("({}) AS r WHERE {}", tables.join(" UNION ALL "), has_row_id("t", "r.c0"));
    let name = &relation.name;
    match mutation {
        Mutation::Truncate => Ok(format!("TRUNCATE {name}")),
        Mutation::Delete => Ok(format!("DELETE FROM {name} AS t USING {rows}")),
        Mutation::Update => Ok(format!("UPDATE {name} AS t SET {assignments} FROM {rows}")),
        Mutation::AddPartitions => Err(Error::Internal("connector `jdbc` has no partitions".to_owned())),
    }
}

fn assignments(table: &TableDescriptor, relation: &Relation, assigned: &[String]) -> Result<String> {
    let schema = sql_type::schema(&table.columns).map_err(|error| Error::Invalid(error.message))?;
    let assignment = |(name, position): (&String, usize)| {
        let field = schema.field_with_name(name).map_err(|error| Error::Rows(error.into()))?;
        Ok(format!("{} = {}", relation.quoted(name)?, relation.written(field, &format!("r.c{position}"))?))
    };
    Ok(assigned.iter().zip(1..).map(assignment).collect::<Result<Vec<_>>>()?.join(", "))
}

/// Finds the tables by name, to include those of attempts that finished but were run again.
async fn drop_staging(session: &Session, job: JobId) -> Result<(), tokio_postgres::Error> {
    let find = "SELECT oid::regclass::text FROM pg_catalog.pg_class WHERE relkind = 'r' AND starts_with(relname, $1)";
    for row in session.client.query(find, &[&Staged::prefix(job)]).await? {
        let name: String = row.try_get(0)?;
        session.client.batch_execute(&format!("DROP TABLE IF EXISTS {name}")).await?;
    }
    Ok(())
}
