//! The part of a connector that reads rows.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use datafusion::{
    catalog::TableProvider,
    datasource::physical_plan::FileScanConfig,
    execution::{SendableRecordBatchStream, runtime_env::RuntimeEnv},
};
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::{
    changelog_mode::ChangelogMode,
    connect::{ChangeLogId, without_change_log},
};

use crate::{
    environment::Environment,
    error::{Error, Result},
    guarantees::SourceGuarantees,
    source::{OpenChangeLog, OpenReader, OpenScan, SourceReader},
};

/// Plans and opens the scans and streaming readers of tables.
#[async_trait]
pub trait TableSource: Send + Sync {
    /// Declares what a job gets that reads the table.
    fn source_guarantees(&self, table: &TableDescriptor) -> SourceGuarantees;

    /// Returns whether the table ends. A table with invalid options counts as bounded, so that binding gets
    /// to report them.
    fn is_bounded(&self, _table: &TableDescriptor) -> bool {
        true
    }

    /// Returns the table's changelog mode as a source.
    fn source_changes(&self, _table: &TableDescriptor) -> Result<ChangelogMode> {
        Ok(ChangelogMode::Append)
    }

    /// Describes a source whose rows are generated.
    fn generator(&self) -> GeneratedRows {
        GeneratedRows::default()
    }

    /// Adjusts the options of a table that a stream reads with a watermark.
    fn adapt_to_watermark(&self, _table: &mut TableDescriptor) {}

    /// Returns the table with options that fix one snapshot, and with the columns of that snapshot: the one at
    /// `time_ms`, else the one that its options select, else the current one. Returns `None` if the connector
    /// has no snapshots.
    ///
    /// Called for time travel, for a bounded table with a hint, and for the target of row changes.
    async fn pin_snapshot(
        &self,
        _env: &Environment,
        _table: &TableDescriptor,
        _time_ms: Option<i64>,
    ) -> Result<Option<TableDescriptor>> {
        Ok(None)
    }

    /// Creates the provider that plans the table's scans and splits. `schema` lists the readable columns.
    async fn table_provider(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        schema: SchemaRef,
    ) -> Result<Arc<dyn TableProvider>>;

    /// Reads the splits that the provider planned, to their end.
    fn open_scan(&self, env: &Environment, request: OpenScan<'_>) -> Result<SendableRecordBatchStream>;

    /// Restores what the encoding of a plan drops from one of DataFusion's own file scans. Such a scan names no
    /// table, so every connector is called, and passes on a scan that it did not plan.
    fn prepare_file_scan(
        &self,
        scan: FileScanConfig,
        _runtime: &RuntimeEnv,
    ) -> datafusion::error::Result<FileScanConfig> {
        Ok(scan)
    }

    /// Opens one subtask's reader for a streaming job. With `None`, the task runs the table's scan instead.
    async fn open_reader(
        &self,
        _env: &Environment,
        _request: OpenReader<'_>,
    ) -> Result<Option<Box<dyn SourceReader>>> {
        Ok(None)
    }

    /// Returns the log that the table's changes come from, if one reader serves all of a job's tables in it.
    fn change_log(&self, _table: &TableDescriptor) -> Option<ChangeLogId> {
        None
    }

    /// Describes the tables of that log that `sync_database` reads for `table`.
    async fn synced_tables(
        &self,
        _env: &Environment,
        table: &TableDescriptor,
    ) -> Result<Vec<TableDescriptor>> {
        Err(Error::Unsupported(without_change_log(table)))
    }

    /// Checks the server's settings and the user's rights, and changes nothing.
    async fn check_change_log(&self, _env: &Environment, table: &TableDescriptor) -> Result<()> {
        Err(Error::Unsupported(without_change_log(table)))
    }

    /// Opens the log's reader, in place of [`open_reader`](Self::open_reader).
    fn open_change_log(
        &self,
        _env: &Environment,
        _request: OpenChangeLog<'_>,
    ) -> Result<Box<dyn SourceReader>> {
        Err(Error::Internal("the connector has no change log".to_owned()))
    }
}

/// What the planner may assume about generated rows. The default is for stored rows.
#[derive(Debug, Clone, Copy, Default)]
pub struct GeneratedRows {
    /// Whether only an option makes the table end.
    pub is_endless_by_default: bool,
    /// The columns whose filters a legacy plan runs before watermark generation.
    pub legacy_pushdown_columns: &'static [&'static str],
}

pub(crate) fn write_only(table: &TableDescriptor) -> Error {
    Error::Unsupported(format!("connector `{}` can be written but not read", table.connector()))
}
