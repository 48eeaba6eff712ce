//! Follows a table without partitions as a watched directory of the `filesystem` connector.

use std::time::Duration;

use thalweg_connector_core::{Environment, error::Result, guarantees::LossPolicy};
use thalweg_graph::table::TableDescriptor;
use thalweg_metastore::Metastore;

use crate::{
    avro, definition::TableDefinition, error::refusal, options::START_OFFSET, padding::PaddedColumns,
    sink::filesystem_table,
};

/// Returns the `filesystem` table that watches the table's directory, if that connector reads the same rows.
pub async fn watched_directory(
    env: &Environment,
    metastore: &Metastore,
    table: &TableDescriptor,
    interval: Duration,
) -> Result<TableDescriptor> {
    let definition = TableDefinition::fetch(metastore, table).await?;
    definition.readable_encoding()?;
    avro::check_schema(env, &definition.table).await?;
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
    LossPolicy::of(table).possible(
        "the stream reads every new file, so a compaction would repeat rows; partition the table if it is compacted",
    );
    let mut directory = filesystem_table(table);
    let interval = format!("{} ms", interval.as_millis().max(1));
    directory.options.insert("source.monitor-interval".to_owned(), interval);
    Ok(directory)
}
