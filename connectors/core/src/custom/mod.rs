//! The public trait for users' connectors. It only gains methods with defaults, and an [`Adapter`] maps it to
//! the internal traits, which may change.

mod adapter;

use std::{collections::BTreeMap, fmt::Debug, sync::Arc};

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::{
    catalog::TableProvider,
    config::ConfigOptions,
    datasource::physical_plan::FileScanConfig,
    execution::{SendableRecordBatchStream, runtime_env::RuntimeEnv},
};
use thalweg_graph::{
    Attempt, JobId,
    table::{Committable, SinkDescriptor, TableDescriptor},
    task::Written,
};
use thalweg_plan::{
    changelog_mode::ChangelogMode,
    connect::{LookupKind, Partition, without_partitions},
    external_catalog::ExternalCatalog,
    mutation::{Granularity, Mutation},
};

pub use self::adapter::Adapter;
use crate::{
    condition::{Found, IsKnown, TopicProgress, no_partitions, no_topic},
    connector::{UndoableCommit, immutable, not_keyed, read_only, without_columns, write_only},
    environment::Environment,
    error::{Error, Result},
    guarantees::{Resume, SinkGuarantees, SourceGuarantees},
    lookup::KeyedSource,
    options::{DeclaredOptions, TableOptions},
    source::{OpenReader, OpenScan, SourceReader},
    writer::{CommitOutcome, OpenWriter, SinkWriter},
};

/// Connects tables to one kind of external system.
///
/// Only [`options`](Self::options) and [`validate`](Self::validate) are required. Every other method belongs
/// to a capability, and its default refuses the request or does nothing:
///
/// | Capability | Start with |
/// | --- | --- |
/// | Inference, catalog | [`infer_schema`](Self::infer_schema), [`open_catalog`](Self::open_catalog) |
/// | Batch scan | [`table_provider`](Self::table_provider), [`open_scan`](Self::open_scan) |
/// | Time travel | [`pin_snapshot`](Self::pin_snapshot) |
/// | Streaming source | [`is_bounded`](Self::is_bounded), [`open_reader`](Self::open_reader) |
/// | Changelog | [`source_changes`](Self::source_changes), [`sink_changes`](Self::sink_changes) |
/// | Lookup join | [`lookup`](Self::lookup) |
/// | Sink | [`validate_sink`](Self::validate_sink), [`open_writer`](Self::open_writer) |
/// | Two-phase commit | [`commit_checkpoint`](Self::commit_checkpoint), [`abort`](Self::abort) |
/// | Undoing a final commit | [`begin_commit`](Self::begin_commit), [`undo_commit`](Self::undo_commit) |
/// | `DELETE`, `UPDATE` | [`granularity`](Self::granularity) |
/// | Waiting for data | [`complete_partitions`](Self::complete_partitions), [`topic_progress`](Self::topic_progress) |
///
/// Rules:
///
/// - A connector has no state. Its methods run in different processes, and share only the table's descriptor,
///   splits and committables.
/// - Commits, rollbacks and aborts are idempotent, because a new leader repeats them after a failover.
/// - Checkpoints store committables and split positions, so a connector must decode what older builds wrote.
/// - A connector declares its own errors, and converts them with [`Error::external`].
#[async_trait]
pub trait Connector: Debug + Send + Sync {
    // Definition

    /// Declares the options of a table. They may depend on the `given` ones, such as the format, and may be
    /// named after the table's `columns`.
    fn options(&self, given: TableOptions<'_>, columns: &[String]) -> DeclaredOptions;

    /// Validates a table's options and columns without connecting, and checks the paths that it names against
    /// the allowlist.
    fn validate(&self, env: &Environment, table: &TableDescriptor) -> Result<()>;

    /// Returns whether tables may have `METADATA` columns, which [`validate`](Self::validate) then checks.
    fn has_metadata_columns(&self) -> bool {
        false
    }

    /// Returns whether the options name data from which columns can be inferred.
    fn can_infer_schema(&self, _table: &TableDescriptor) -> bool {
        false
    }

    /// Infers the columns, including partition columns, of a table that was declared without any.
    async fn infer_schema(&self, _env: &Environment, table: &TableDescriptor) -> Result<Schema> {
        Err(without_columns(table))
    }

    /// Returns the primary key of a table whose columns were inferred. It is empty if the table has none.
    async fn infer_primary_key(&self, _env: &Environment, _table: &TableDescriptor) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// Opens the catalog whose `type` is the connector's name, without connecting. `options` are those of
    /// `CREATE CATALOG`, with `type`. Returns `None` if the connector has no catalogs.
    fn open_catalog(
        &self,
        _env: &Environment,
        _options: &BTreeMap<String, String>,
    ) -> Result<Option<Arc<dyn ExternalCatalog>>> {
        Ok(None)
    }

    /// Returns whether every session has a catalog of this type, with the connector's name and no options.
    fn has_default_catalog(&self) -> bool {
        false
    }

    /// Drops the table of a `CREATE TABLE AS` in an external catalog, whose job has failed or was cancelled.
    /// Leaves a table that has rows, or that someone else has created under the same name.
    async fn drop_created_table(&self, _env: &Environment, _table: &TableDescriptor) -> Result<()> {
        Ok(())
    }

    /// Adds the partition keys and format options to a table that a query names by its path, or that a catalog
    /// has found without columns. Returns its columns.
    async fn discover(&self, env: &Environment, table: &mut TableDescriptor) -> Result<Schema> {
        self.infer_schema(env, table).await
    }

    // Sources

    /// Returns whether the table ends. A table with invalid options counts as bounded, so that binding gets
    /// to report them.
    fn is_bounded(&self, _table: &TableDescriptor) -> bool {
        true
    }

    /// Returns whether a stream can read the rows before a completed checkpoint again. If not, its job retains
    /// the newest checkpoint, and never falls back to an older one.
    fn can_replay(&self, _table: &TableDescriptor) -> bool {
        true
    }

    /// Declares what a job gets that reads the table. The default promises the least.
    fn source_guarantees(&self, table: &TableDescriptor) -> SourceGuarantees {
        let resume = if self.is_bounded(table) { Resume::ByCount } else { Resume::AtLeastOnce };
        SourceGuarantees { can_replay: self.can_replay(table), ..SourceGuarantees::changing(resume) }
    }

    /// Returns whether the rows are generated, so that only an option makes the table end.
    fn is_generator(&self) -> bool {
        false
    }

    /// Returns the table's changelog mode as a source.
    fn source_changes(&self, _table: &TableDescriptor) -> Result<ChangelogMode> {
        Ok(ChangelogMode::Append)
    }

    /// Returns the columns in which every value keeps recurring in every split. Filters on these columns
    /// run before watermark generation only with `table.exec.legacy-operators`.
    fn steady_columns(&self) -> &'static [&'static str] {
        &[]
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
        _env: &Environment,
        table: &TableDescriptor,
        _schema: SchemaRef,
    ) -> Result<Arc<dyn TableProvider>> {
        Err(write_only(table))
    }

    /// Reads the splits that the provider planned, to their end.
    fn open_scan(&self, _env: &Environment, request: OpenScan<'_>) -> Result<SendableRecordBatchStream> {
        Err(write_only(&request.scan.table))
    }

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

    // Lookups

    /// Returns how a lookup join reads the table, or `None` if it cannot. [`LookupKind::Whole`] uses the scan.
    fn lookup(&self, _table: &TableDescriptor) -> Result<Option<LookupKind>> {
        Ok(None)
    }

    /// Opens a table with [`LookupKind::ByKey`], to fetch `columns` by `key`.
    fn open_keyed_lookup(
        &self,
        _env: &Environment,
        table: &TableDescriptor,
        _columns: SchemaRef,
        _key: Schema,
    ) -> Result<Arc<dyn KeyedSource>> {
        Err(not_keyed(table))
    }

    // Sinks

    /// Checks that a valid table supports the requested write for rows of `schema`.
    fn validate_sink(&self, _env: &Environment, sink: &SinkDescriptor, _schema: &Schema) -> Result<()> {
        Err(read_only(&sink.table))
    }

    /// Returns the changelog mode that the sink accepts.
    fn sink_changes(&self, _table: &TableDescriptor) -> Result<ChangelogMode> {
        Ok(ChangelogMode::Append)
    }

    /// Returns whether a number that is too large for a DECIMAL column fails the job despite `on-data-loss`.
    fn refuses_overflow(&self) -> bool {
        false
    }

    /// Returns whether nothing that a batch job writes is visible before the job's commit.
    fn stages_output(&self, _table: &TableDescriptor) -> bool {
        false
    }

    /// Returns whether two attempts of a batch subtask may write at once, of which either is committed. The
    /// output must be staged, and a new writer must leave that of an earlier attempt alone.
    fn supports_concurrent_attempts(&self, _table: &TableDescriptor) -> bool {
        false
    }

    /// Declares what a job gets that writes to the sink. The default follows the two methods above.
    fn sink_guarantees(&self, sink: &SinkDescriptor) -> SinkGuarantees {
        let base =
            if self.stages_output(&sink.table) { SinkGuarantees::STAGED } else { SinkGuarantees::IMMEDIATE };
        SinkGuarantees { allows_concurrent_attempts: self.supports_concurrent_attempts(&sink.table), ..base }
    }

    /// Adds the session's settings that writers need to the table's options.
    fn adapt_to_session(&self, _table: &mut TableDescriptor, _session: &ConfigOptions) {}

    /// Opens the writer for one plan partition of one attempt.
    async fn open_writer(&self, _env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
        Err(read_only(&request.sink.table))
    }

    /// Returns what a batch task has written, whose writers took `rows` and returned `committables`.
    fn written(&self, rows: u64, _committables: &[Committable]) -> Result<Written> {
        Ok(Written { rows, ..Written::default() })
    }

    // Commits

    /// Commits the output that writers prepared for a checkpoint. The writers keep running.
    async fn commit_checkpoint(
        &self,
        _env: &Environment,
        _sink: &SinkDescriptor,
        _committables: &[Committable],
    ) -> Result<CommitOutcome> {
        Ok(CommitOutcome::default())
    }

    /// Fails if the final output of an insert or a mutation is gone. It is called before the first try of the
    /// commit, after which missing output may have been committed.
    async fn check_staged(
        &self,
        _env: &Environment,
        _table: &TableDescriptor,
        _committables: &[Committable],
    ) -> Result<()> {
        Ok(())
    }

    /// Returns whether only the staged output shows that a final commit has happened. The commit must then
    /// keep that output. The abort deletes it later, when the commit can only be repeated without committables.
    fn records_commit_in_staged_output(&self) -> bool {
        false
    }

    /// Begins a final commit that can be undone, for an insert or a mutation. Checks all that can be checked,
    /// and makes nothing visible. With `None`, [`commit`](Self::commit) or
    /// [`commit_mutation`](Self::commit_mutation) is called instead.
    async fn begin_commit(
        &self,
        _env: &Environment,
        _job: JobId,
        _sink: &SinkDescriptor,
        _committables: &[Committable],
    ) -> Result<Option<Box<dyn UndoableCommit>>> {
        Ok(None)
    }

    /// Restores the table as it was before [`begin_commit`](Self::begin_commit). The job can then no longer
    /// commit to the table.
    async fn undo_commit(&self, _env: &Environment, _job: JobId, _sink: &SinkDescriptor) -> Result<()> {
        Ok(())
    }

    /// Commits the output of the finished attempts at the end of a job, for good.
    async fn commit(
        &self,
        env: &Environment,
        _job: JobId,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<CommitOutcome> {
        self.commit_checkpoint(env, sink, committables).await
    }

    /// Rolls back a [`commit_checkpoint`](Self::commit_checkpoint). Returns `false` if the system cannot. The
    /// job then fails instead of falling back to an older checkpoint.
    async fn roll_back(
        &self,
        _env: &Environment,
        _sink: &SinkDescriptor,
        _committables: &[Committable],
    ) -> Result<bool> {
        Ok(false)
    }

    /// Discards all uncommitted output of a job.
    async fn abort(&self, _env: &Environment, _job: JobId, _sink: &SinkDescriptor) -> Result<()> {
        Ok(())
    }

    /// Deletes what one attempt has staged. A worker calls it if no JobManager may be left to abort.
    async fn remove_staged(
        &self,
        _env: &Environment,
        _sink: &SinkDescriptor,
        _attempt: Attempt,
    ) -> Result<()> {
        Ok(())
    }

    // Mutations

    /// Returns what `DELETE` and other mutations can change, or `None` if the connector supports none.
    fn granularity(&self) -> Option<Granularity> {
        None
    }

    /// Lists the partitions of a table, sorted by name. [`Granularity::Partition`] needs their values.
    async fn partitions(&self, _env: &Environment, table: &TableDescriptor) -> Result<Vec<Partition>> {
        Err(Error::Unsupported(without_partitions(table)))
    }

    /// Opens a writer that stages a mutation's changes, which have `schema`.
    async fn open_mutation(
        &self,
        _env: &Environment,
        _job: JobId,
        table: &TableDescriptor,
        _mutation: Mutation,
        _schema: &SchemaRef,
    ) -> Result<Box<dyn SinkWriter>> {
        Err(immutable(table))
    }

    /// Applies the staged changes, unless an earlier call has.
    async fn commit_mutation(
        &self,
        _env: &Environment,
        _job: JobId,
        table: &TableDescriptor,
        _mutation: Mutation,
        _staged: &[Committable],
    ) -> Result<CommitOutcome> {
        Err(immutable(table))
    }

    /// Discards the staged changes.
    async fn abort_mutation(&self, _env: &Environment, _job: JobId, table: &TableDescriptor) -> Result<()> {
        Err(immutable(table))
    }

    // Conditions of scheduled runs

    /// Returns the complete partitions with the `wanted` keys and values. A value may have wildcards.
    async fn complete_partitions(
        &self,
        _env: &Environment,
        table: &TableDescriptor,
        _wanted: &[(&str, &str)],
        _is_known: IsKnown<'_>,
    ) -> Result<Vec<Found>> {
        Err(no_partitions(table))
    }

    /// Compares the timestamps of a table's records with `time_ms`.
    async fn topic_progress(
        &self,
        _env: &Environment,
        table: &TableDescriptor,
        _time_ms: i64,
    ) -> Result<TopicProgress> {
        Err(no_topic(table))
    }
}
