//! Decides how a table without partitions is followed: as one partition, or as a watched directory of the
//! `filesystem` connector, which does not recognise compactions.

use std::time::Duration;

use datafusion::catalog::Session;
use thalweg_connector_core::{error::Result, guarantees::LossPolicy, options::TableOptions};
use thalweg_formats::options::HIVE_ROW_TYPE;
use thalweg_graph::{Options, job_graph::has_legacy_plan, table::TableDescriptor};

use crate::{
    definition::TableDefinition,
    error::refusal,
    listing::row_type,
    options::{PARALLELISM, START_OFFSET},
    padding::PaddedColumns,
    sink::filesystem_table,
};

/// Returns the `filesystem` table that watches the table's directory, if several subtasks are to read it or the
/// job's state has that connector's positions.
pub fn watched_directory(
    definition: &TableDefinition,
    table: &TableDescriptor,
    session: &dyn Session,
    interval: Duration,
) -> Result<Option<TableDescriptor>> {
    let refuse = |reason: &str| Err(refusal("follow the unpartitioned", &definition.table, reason));
    if let Some(column) = PaddedColumns::of(table).names().next() {
        return refuse(&format!("column `{column}` has a `char`; change it to `varchar` in Hive"));
    }
    if table.options.contains_key(START_OFFSET) {
        return refuse(&format!("`{START_OFFSET}` names a partition; remove the option"));
    }
    if definition.is_positional() {
        return refuse("it matches columns by position; remove that property in Hive");
    }
    let is_parallel = TableOptions(&table.options).value::<u64>(PARALLELISM) > Some(1);
    if !is_parallel && !has_legacy_plan(&session.config().get_extension::<Options>().unwrap_or_default()) {
        return Ok(None);
    }
    LossPolicy::of(table).possible(
        "the stream reads every new file, so a compaction would repeat rows; if the table is compacted, start the \
         job without `scan.parallelism` and without its state",
    );
    let mut directory = filesystem_table(table);
    if table.columns.iter().any(|column| column.data_type.contains("CHAR(")) {
        directory.options.insert(HIVE_ROW_TYPE.name.to_owned(), row_type(table));
    }
    let interval = format!("{} ms", interval.as_millis().max(1));
    directory.options.insert("source.monitor-interval".to_owned(), interval);
    Ok(Some(directory))
}
