//! Ingestion without a batch. ADBC then sends no message at all, so the table, the mode and the columns are
//! unknown. But pandas' `to_sql` has just looked the table up, and has dropped it if it is to be replaced.

use std::sync::Arc;

use arrow::array::{AsArray as _, RecordBatch};
use arrow_flight::sql::Command;
use thalweg_graph::{Options, options};
use thalweg_sql::catalog::Entry;

use super::{ingest::restore, quoting, statements};
use crate::{
    error::{Error, Result},
    runner::Request,
    session::Session,
};

/// Records whether the client has asked if a table exists, and `answer` has it.
pub fn note_lookup(session: &Session, command: Command, answer: &RecordBatch) {
    let Command::CommandGetTables(request) = command else { return };
    let names = answer.column_by_name("table_name").and_then(|names| names.as_string_opt::<i32>());
    *session.looked_up.lock() = request.table_name_filter_pattern.filter(|wanted| {
        !request.include_schema
            && names.is_some_and(|names| names.iter().any(|name| name == Some(wanted.as_str())))
    });
}

/// Appends nothing to the table that was looked up, or replaces it with an empty one of the same columns.
pub async fn ingest_nothing(session: &Arc<Session>) -> Result<()> {
    let dropped = session.take_dropped().await;
    let looked_up = session.looked_up.lock().take();
    let Some(name) = looked_up else {
        if let Some(dropped) = &dropped {
            restore(session, dropped).await?;
        }
        return Err(refusal());
    };
    let Some(dropped) = dropped.filter(|dropped| dropped.path.table == name) else { return Ok(()) };
    restore(session, &dropped).await?;
    let sql = session.latest();
    if !matches!(sql.catalogs().find(&dropped.path), Some(Entry::Table(table)) if table.warehouse_folder().is_some())
    {
        return Err(refusal());
    }
    let path = quoting::path(&dropped.path);
    let text = format!("CREATE OR REPLACE TABLE {path} AS SELECT * FROM {path} LIMIT 0");
    let options = Options::from_iter([(options::RUNTIME_MODE.name, "BATCH")]);
    statements::run(session, Request { options, ..statements::request(text) }).await.map(drop)
}

fn refusal() -> Error {
    let text = "the client has sent neither a name nor columns, as ADBC does for a table without rows: pass an \
                empty batch to `adbc_ingest`, such as `pyarrow.RecordBatch.from_pandas(frame)`";
    Error::bad_request("malformed-body", text)
}
