//! The planner's interface to connectors: option validation, schema inference, table providers and block
//! locations.
//!
//! `thalweg-connectors` implements it. A session is given an implementation, so this crate does no
//! I/O itself.

use std::{collections::BTreeMap, fmt::Debug, sync::Arc, time::Duration};

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::{
    catalog::TableProvider,
    common::ScalarValue,
    execution::{SessionState, runtime_env::RuntimeEnv},
    logical_expr::Expr,
};
use thalweg_graph::{
    Options, SqlError,
    checkpoint::Manifest,
    function::{Code, Description},
    sql_error::SqlErrorCode,
    table::{Column, SinkDescriptor, TableDescriptor},
};

use crate::{
    changelog_mode::ChangelogMode,
    external_catalog::ExternalCatalog,
    guarantees::{SinkGuarantees, SourceGuarantees},
    locality::BlockHosts,
    mutation::Granularity,
    step::PathStatus,
};

/// The option of a CSV or JSON table whose columns were inferred from a sample of its rows.
pub const INFERRED_COLUMNS: &str = "scan.inferred-columns";

/// A byte range within one file.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct FileRange {
    /// Includes scheme and authority: `hdfs://nn/warehouse/t/part-0.parquet`.
    pub url: String,
    pub start: u64,
    /// The end offset, exclusive.
    pub end: u64,
}

/// An existing partition of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partition {
    /// The path below the table, such as `day=1/hour=2`. It is the partition's id in a mutation.
    pub name: String,
    /// One value per partition column, of that column's type. Empty if the connector knows only the name.
    pub values: Vec<ScalarValue>,
}

/// How a lookup join reads its table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LookupKind {
    /// Each subtask caches the whole table.
    Whole,
    /// The external system is queried for the keys of incoming rows.
    ByKey,
}

/// Identifies the log of a database. Tables with equal ids are read by one source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeLogId {
    /// The name of the source, which must not change with the server's address or with the set of tables.
    pub name: String,
    /// Whatever else the tables must have in common, without secrets.
    pub connection: String,
}

/// The option of the sink whose commit drops the replication slot with this name.
pub const DROPPED_SLOT: &str = "$dropped-slot";

/// Everything that the planner needs from connectors and external systems.
#[async_trait]
pub trait Connectors: Debug + Send + Sync {
    /// Validates a table's `WITH` options: the connector and format exist, and each option is known and has a
    /// legal value. The error for an unknown option suggests the closest name.
    fn validate(&self, table: &TableDescriptor) -> Result<(), SqlError>;

    /// Returns whether the table is bounded. Only a streaming job can read an unbounded table.
    fn is_bounded(&self, table: &TableDescriptor) -> bool;

    /// Returns what a job gets that reads the table, or `None` if it cannot be read.
    fn source_guarantees(&self, _table: &TableDescriptor) -> Option<SourceGuarantees> {
        None
    }

    /// Returns the log that the table's changes come from, if one source reads it for several tables.
    fn change_log(&self, _table: &TableDescriptor) -> Option<ChangeLogId> {
        None
    }

    /// Describes each table in the database that a table of a [`change_log`](Self::change_log) matches, with all
    /// columns. Each has its name there, and fails as a source when the database's schema changes.
    async fn synced_tables(&self, table: &TableDescriptor) -> Result<Vec<TableDescriptor>, SqlError> {
        Err(SqlError::new(SqlErrorCode::Unsupported, without_change_log(table)))
    }

    /// Checks that the server's settings and the user's rights allow reading the table's log. Changes nothing.
    async fn check_change_log(&self, table: &TableDescriptor) -> Result<(), SqlError> {
        Err(SqlError::new(SqlErrorCode::Unsupported, without_change_log(table)))
    }

    /// Returns whether a number that is too large for a DECIMAL column fails the job despite `on-data-loss`.
    fn refuses_overflow(&self, _table: &TableDescriptor) -> bool {
        false
    }

    /// Returns whether the table generates its rows. An option bounds such a table, which is easy to overlook.
    fn is_generator(&self, _table: &TableDescriptor) -> bool {
        false
    }

    /// Returns how long a sink that does not stage its output may buffer rows between checkpoints.
    fn flush_delay(&self, _table: &TableDescriptor) -> Duration {
        Duration::ZERO
    }

    /// Returns the columns whose filters a legacy plan runs before watermark generation.
    fn legacy_pushdown_columns(&self, _table: &TableDescriptor) -> &'static [&'static str] {
        &[]
    }

    /// Adjusts the options of a table that a stream reads with a watermark.
    fn adapt_to_watermark(&self, _table: &mut TableDescriptor) {}

    /// Returns whether the options name data from which columns can be inferred. Any other table without
    /// columns can only be a base for `LIKE`.
    fn can_infer_columns(&self, _table: &TableDescriptor) -> bool {
        true
    }

    /// Infers the columns, including partition columns, from the files of a table that was declared without
    /// any.
    async fn infer_columns(&self, table: &TableDescriptor) -> Result<Vec<Column>, SqlError>;

    /// Returns the primary key of a table whose columns were inferred. It is empty if the table has none.
    async fn infer_primary_key(&self, _table: &TableDescriptor) -> Result<Vec<String>, SqlError> {
        Ok(Vec::new())
    }

    /// Validates the options of `CREATE CATALOG` and opens the catalog, without connecting. Returns `None` if
    /// no connector has the catalog's `type`.
    fn open_catalog(
        &self,
        _options: &BTreeMap<String, String>,
    ) -> Result<Option<Arc<dyn ExternalCatalog>>, SqlError> {
        Ok(None)
    }

    /// Returns a local directory that is deleted when the connectors are dropped, if they have one.
    fn scratch_dir(&self) -> Result<Option<String>, SqlError> {
        Ok(None)
    }

    /// Returns the types of the catalogs that every session has. Each is named after its type.
    fn default_catalogs(&self) -> Vec<&'static str> {
        Vec::new()
    }

    /// Returns the table with options that fix one snapshot, and with the columns of that snapshot. Returns
    /// `None` if the table has no snapshots. Without `time_ms`, the table's options select the snapshot.
    async fn pin_snapshot(
        &self,
        _table: &TableDescriptor,
        _time_ms: Option<i64>,
    ) -> Result<Option<TableDescriptor>, SqlError> {
        Ok(None)
    }

    /// Completes a table that has no columns from its data. A `filesystem` table gains the columns, the
    /// partition keys, and the format with its options. The options that it has are kept.
    async fn discover(&self, table: TableDescriptor) -> Result<TableDescriptor, SqlError> {
        Ok(TableDescriptor { columns: self.infer_columns(&table).await?, ..table })
    }

    /// Reads the manifest of a checkpoint or savepoint. `url` names the manifest or its directory.
    async fn checkpoint(&self, url: &str) -> Result<Manifest, SqlError>;

    /// Returns what is at a path or glob.
    async fn path_status(&self, _path: &str) -> Result<PathStatus, SqlError> {
        Err(SqlError::new(SqlErrorCode::Unsupported, "this process has no file systems"))
    }

    /// Returns a local directory that is removed when the process ends.
    fn temporary_dir(&self) -> Result<String, SqlError> {
        Err(SqlError::new(SqlErrorCode::Unsupported, "this process has no temporary directory"))
    }

    /// Starts the code of the function `name`, and asks it for its kind and its types.
    async fn describe_function(&self, name: &str, _: &Code, _: &Options) -> Result<Description, SqlError> {
        Err(cannot_describe(name))
    }

    /// Creates the provider through which DataFusion scans the table. `schema` lists the readable columns.
    async fn table_provider(
        &self,
        table: &TableDescriptor,
        schema: SchemaRef,
        state: &SessionState,
    ) -> Result<Arc<dyn TableProvider>, SqlError>;

    /// Checks that the table supports the requested write for rows of `schema`.
    fn validate_sink(&self, sink: &SinkDescriptor, schema: &Schema) -> Result<(), SqlError>;

    /// Returns the table's changelog mode as a source. Unless that is append-only, rows carry weights (see
    /// [`crate::stream::changelog`]).
    fn source_changes(&self, _table: &TableDescriptor) -> Result<ChangelogMode, SqlError> {
        Ok(ChangelogMode::Append)
    }

    /// Returns how a lookup join reads the table, or an error if the connector does not support lookups.
    fn lookup(&self, table: &TableDescriptor) -> Result<LookupKind, SqlError> {
        Err(cannot_look_up(table))
    }

    /// Returns the changelog mode that the sink accepts.
    fn sink_changes(&self, _sink: &SinkDescriptor) -> Result<ChangelogMode, SqlError> {
        Ok(ChangelogMode::Append)
    }

    /// Returns what a job gets that writes to the sink, or `None` if it cannot be written.
    fn sink_guarantees(&self, _sink: &SinkDescriptor) -> Option<SinkGuarantees> {
        None
    }

    /// Adds to the sink's `table` what its commit needs to find conflicts with rows that are changed by position.
    /// `statement` is `delete`, `update` or `merge`, and has read only rows that pass all `filters`.
    async fn prepare_row_changes(
        &self,
        _table: &mut TableDescriptor,
        _statement: &str,
        _filters: &[Expr],
    ) -> Result<(), SqlError> {
        Ok(())
    }

    /// Returns what `DELETE` and other mutations can change in the table, or `None` if it supports none.
    fn granularity(&self, _table: &TableDescriptor) -> Option<Granularity> {
        None
    }

    /// Lists the partitions of a table, sorted by name.
    async fn partitions(&self, table: &TableDescriptor) -> Result<Vec<Partition>, SqlError> {
        Err(SqlError::new(SqlErrorCode::Unsupported, without_partitions(table)))
    }

    /// Returns, for each range, the hosts that store it locally. A list is empty if there is no locality
    /// information, so this never fails planning.
    async fn locate(&self, ranges: &[FileRange]) -> Vec<Vec<String>>;

    /// Like [`locate`](Self::locate), but returns the blocks of each range's file, sorted by offset.
    /// By default a range counts as one block.
    async fn locate_blocks(&self, ranges: &[FileRange]) -> Vec<Vec<BlockHosts>> {
        let hosts = self.locate(ranges).await;
        let located = ranges.iter().zip(hosts);
        located.map(|(range, hosts)| vec![BlockHosts { start: range.start, end: range.end, hosts }]).collect()
    }

    /// Returns the runtime whose object store registry opens the supported file systems.
    fn runtime_env(&self) -> Arc<RuntimeEnv>;
}

/// Returns the error for a `CREATE FUNCTION` in a process that has no language runtimes.
pub fn cannot_describe(name: &str) -> SqlError {
    SqlError::new(SqlErrorCode::Unsupported, format!("function `{name}` cannot be loaded in this process"))
}

/// Returns the error for a lookup join on a connector that does not support lookups.
pub fn cannot_look_up(table: &TableDescriptor) -> SqlError {
    let message = format!(
        "`{}` cannot be looked up `FOR SYSTEM_TIME AS OF` processing time: connector `{}` does not support \
         lookups (files and databases do); join with it as of event time, or without `FOR SYSTEM_TIME AS OF`",
        table.path,
        table.connector()
    );
    SqlError::new(SqlErrorCode::Unsupported, message)
}

/// Returns the message for a table whose connector cannot list partitions.
pub fn without_partitions(table: &TableDescriptor) -> String {
    format!(
        "`{}` has connector `{}`, which does not store rows by partition (`filesystem` does)",
        table.path,
        table.connector()
    )
}

/// Returns the message for a table that is not read from a database's log.
pub fn without_change_log(table: &TableDescriptor) -> String {
    format!("`{}` has connector `{}`, and not `mysql-cdc` or `postgres-cdc`", table.path, table.connector())
}
