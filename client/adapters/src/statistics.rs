//! The steps of `ANALYZE TABLE` that a client and a JobManager share: the counting query, and storing its
//! result.

use arrow::{
    array::{AsArray as _, RecordBatch},
    datatypes::Int64Type,
};
use thalweg_graph::{SqlError, sql_error::SqlErrorCode};
use thalweg_sql::{Session, Statement, session::Analysis};

use crate::job_id;

/// Returns the query that counts the table.
pub fn query(analysis: &Analysis) -> Result<Statement, SqlError> {
    parse_one(&analysis.query())
}

/// Returns a copy of the session in which the query is a batch job, and so restores no savepoint.
pub async fn batch_session(session: &Session) -> Result<Session, SqlError> {
    let mut session = session.clone();
    session.execute(&parse_one("SET 'execution.runtime-mode' = 'BATCH'")?, job_id::random()).await?;
    Ok(session)
}

/// Reads the query's result. In streaming mode that may be a changelog, which ends with the final counts.
pub fn counts(batches: &[RecordBatch]) -> Vec<i64> {
    let columns =
        batches.iter().rfind(|batch| batch.num_rows() > 0).into_iter().flat_map(RecordBatch::columns);
    columns.filter_map(|column| column.as_primitive_opt::<Int64Type>()?.values().last().copied()).collect()
}

/// Stores the counts if they cover the whole table, and returns the statement that did so.
pub async fn store(
    session: &mut Session,
    analysis: &Analysis,
    counts: &[i64],
) -> Result<Option<Statement>, SqlError> {
    let Some(store) = analysis.store(counts) else { return Ok(None) };
    let store = parse_one(&store)?;
    session.execute(&store, job_id::random()).await?;
    Ok(Some(store))
}

fn parse_one(statement: &str) -> Result<Statement, SqlError> {
    Session::parse(statement)?
        .pop()
        .ok_or_else(|| SqlError::new(SqlErrorCode::Internal, "the statement is empty"))
}
