//! The `jdbc` sink, and the writers of `DELETE`, `UPDATE` and `TRUNCATE TABLE`.
//!
//! At least once, the `writer` flushes into the table. Exactly once, for an overwrite and for a mutation, it
//! flushes into a `staging` table, and the JobManager's `commit` moves the rows in one transaction.

mod constraints;
pub mod create;
mod staging;
mod reset_keys;
mod overwrite;
mod writer;
mod commit_log;
pub mod commit;

use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::table::{SinkDescriptor, TableDescriptor};

pub use self::{
    staging::{attempt_prefix, job_prefix, remove},
    writer::{open, open_mutation},
};
use crate::options::{QUERY, is_exactly_once};

/// Returns whether the sink's rows pass through staging tables.
pub fn is_staged(sink: &SinkDescriptor) -> bool {
    sink.overwrite || is_exactly_once(&sink.table)
}

/// Fails if the table is the result of a query.
pub fn refuse_query(table: &TableDescriptor) -> Result<()> {
    if !table.options.contains_key(QUERY) {
        return Ok(());
    }
    Err(Error::Unsupported(format!(
        "table {} has `{QUERY}`, so it can only be read: write to a table with `table-name`",
        table.path
    )))
}

/// Checks that the statement can write to the table.
pub fn validate(sink: &SinkDescriptor) -> Result<()> {
    refuse_query(&sink.table)?;
    if sink.overwrite && !sink.table.partition_keys.is_empty() {
        return Err(Error::Unsupported(
            "connector `jdbc` overwrites whole tables, not partitions: declare the table without PARTITIONED \
             BY, or use DELETE and INSERT INTO"
                .to_owned(),
        ));
    }
    Ok(())
}
