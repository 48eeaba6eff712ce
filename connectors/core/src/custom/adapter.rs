//! Implements the internal traits for a user's connector.

use std::{collections::BTreeMap, sync::Arc};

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
    connect::{LookupKind, Partition},
    external_catalog::ExternalCatalog,
    mutation::{Granularity, Mutation},
};

use crate::{
    condition::{Found, IsKnown, TopicProgress},
    connector::{
        Capabilities, Committer, Connector, GeneratedRows, Mutator, TableCatalog, TableLookup, TableSink,
        TableSource, UndoableCommit,
    },
    environment::Environment,
    error::Result,
    guarantees::{SinkGuarantees, SourceGuarantees},
    lookup::KeyedSource,
    options::{DeclaredOptions, TableOptions},
    source::{OpenReader, OpenScan, SourceReader},
    writer::{CommitOutcome, OpenWriter, SinkWriter},
};

/// Has every capability, because the public trait's defaults refuse what a connector lacks.
#[derive(Debug)]
pub struct Adapter(pub &'static dyn super::Connector);

impl Connector for Adapter {
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            catalog: Some(self),
            source: Some(self),
            lookup: Some(self),
            sink: Some(self),
            committer: Some(self),
            mutator: Some(self),
        }
    }

    fn options(&self, given: TableOptions<'_>, columns: &[String]) -> DeclaredOptions {
        self.0.options(given, columns)
    }

    fn validate(&self, env: &Environment, table: &TableDescriptor) -> Result<()> {
        self.0.validate(env, table)
    }

    fn has_metadata_columns(&self) -> bool {
        self.0.has_metadata_columns()
    }
}

#[async_trait]
impl TableCatalog for Adapter {
    fn can_infer_schema(&self, table: &TableDescriptor) -> bool {
        self.0.can_infer_schema(table)
    }

    async fn infer_schema(&self, env: &Environment, table: &TableDescriptor) -> Result<Schema> {
        self.0.infer_schema(env, table).await
    }

    async fn infer_primary_key(&self, env: &Environment, table: &TableDescriptor) -> Result<Vec<String>> {
        self.0.infer_primary_key(env, table).await
    }

    async fn discover(&self, env: &Environment, table: &mut TableDescriptor) -> Result<Schema> {
        self.0.discover(env, table).await
    }

    fn open_catalog(
        &self,
        env: &Environment,
        options: &BTreeMap<String, String>,
    ) -> Result<Option<Arc<dyn ExternalCatalog>>> {
        self.0.open_catalog(env, options)
    }

    fn has_default_catalog(&self) -> bool {
        self.0.has_default_catalog()
    }

    async fn drop_created_table(&self, env: &Environment, table: &TableDescriptor) -> Result<()> {
        self.0.drop_created_table(env, table).await
    }

    async fn partitions(&self, env: &Environment, table: &TableDescriptor) -> Result<Vec<Partition>> {
        self.0.partitions(env, table).await
    }

    async fn complete_partitions(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        wanted: &[(&str, &str)],
        is_known: IsKnown<'_>,
    ) -> Result<Vec<Found>> {
        self.0.complete_partitions(env, table, wanted, is_known).await
    }

    async fn topic_progress(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        time_ms: i64,
    ) -> Result<TopicProgress> {
        self.0.topic_progress(env, table, time_ms).await
    }
}

#[async_trait]
impl TableSource for Adapter {
    fn source_guarantees(&self, table: &TableDescriptor) -> SourceGuarantees {
        self.0.source_guarantees(table)
    }

    fn is_bounded(&self, table: &TableDescriptor) -> bool {
        self.0.is_bounded(table)
    }

    fn source_changes(&self, table: &TableDescriptor) -> Result<ChangelogMode> {
        self.0.source_changes(table)
    }

    fn generator(&self) -> GeneratedRows {
        GeneratedRows {
            is_endless_by_default: self.0.is_generator(),
            legacy_pushdown_columns: self.0.steady_columns(),
        }
    }

    fn adapt_to_watermark(&self, table: &mut TableDescriptor) {
        self.0.adapt_to_watermark(table)
    }

    async fn pin_snapshot(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        time_ms: Option<i64>,
    ) -> Result<Option<TableDescriptor>> {
        self.0.pin_snapshot(env, table, time_ms).await
    }

    async fn table_provider(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        schema: SchemaRef,
    ) -> Result<Arc<dyn TableProvider>> {
        self.0.table_provider(env, table, schema).await
    }

    fn open_scan(&self, env: &Environment, request: OpenScan<'_>) -> Result<SendableRecordBatchStream> {
        self.0.open_scan(env, request)
    }

    fn prepare_file_scan(
        &self,
        scan: FileScanConfig,
        runtime: &RuntimeEnv,
    ) -> datafusion::error::Result<FileScanConfig> {
        self.0.prepare_file_scan(scan, runtime)
    }

    async fn open_reader(
        &self,
        env: &Environment,
        request: OpenReader<'_>,
    ) -> Result<Option<Box<dyn SourceReader>>> {
        self.0.open_reader(env, request).await
    }
}

impl TableLookup for Adapter {
    fn lookup(&self, table: &TableDescriptor) -> Result<Option<LookupKind>> {
        self.0.lookup(table)
    }

    fn open_keyed_lookup(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        columns: SchemaRef,
        key: Schema,
    ) -> Result<Arc<dyn KeyedSource>> {
        self.0.open_keyed_lookup(env, table, columns, key)
    }
}

#[async_trait]
impl TableSink for Adapter {
    fn sink_guarantees(&self, sink: &SinkDescriptor) -> SinkGuarantees {
        self.0.sink_guarantees(sink)
    }

    fn validate_sink(&self, env: &Environment, sink: &SinkDescriptor, schema: &Schema) -> Result<()> {
        self.0.validate_sink(env, sink, schema)
    }

    fn sink_changes(&self, table: &TableDescriptor) -> Result<ChangelogMode> {
        self.0.sink_changes(table)
    }

    fn refuses_overflow(&self) -> bool {
        self.0.refuses_overflow()
    }

    fn adapt_to_session(&self, table: &mut TableDescriptor, session: &ConfigOptions) {
        self.0.adapt_to_session(table, session)
    }

    async fn open_writer(&self, env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
        self.0.open_writer(env, request).await
    }

    fn written(&self, rows: u64, committables: &[Committable]) -> Result<Written> {
        self.0.written(rows, committables)
    }
}

#[async_trait]
impl Committer for Adapter {
    async fn commit_checkpoint(
        &self,
        env: &Environment,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<CommitOutcome> {
        self.0.commit_checkpoint(env, sink, committables).await
    }

    async fn check_staged(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        committables: &[Committable],
    ) -> Result<()> {
        self.0.check_staged(env, table, committables).await
    }

    fn records_commit_in_staged_output(&self) -> bool {
        self.0.records_commit_in_staged_output()
    }

    async fn begin_commit(
        &self,
        env: &Environment,
        job: JobId,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<Option<Box<dyn UndoableCommit>>> {
        self.0.begin_commit(env, job, sink, committables).await
    }

    async fn undo_commit(&self, env: &Environment, job: JobId, sink: &SinkDescriptor) -> Result<()> {
        self.0.undo_commit(env, job, sink).await
    }

    async fn commit(
        &self,
        env: &Environment,
        job: JobId,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<CommitOutcome> {
        self.0.commit(env, job, sink, committables).await
    }

    async fn roll_back(
        &self,
        env: &Environment,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<bool> {
        self.0.roll_back(env, sink, committables).await
    }

    async fn abort(&self, env: &Environment, job: JobId, sink: &SinkDescriptor) -> Result<()> {
        self.0.abort(env, job, sink).await
    }

    async fn remove_staged(&self, env: &Environment, sink: &SinkDescriptor, attempt: Attempt) -> Result<()> {
        self.0.remove_staged(env, sink, attempt).await
    }
}

#[async_trait]
impl Mutator for Adapter {
    fn granularity(&self) -> Option<Granularity> {
        self.0.granularity()
    }

    async fn open_mutation(
        &self,
        env: &Environment,
        job: JobId,
        table: &TableDescriptor,
        mutation: Mutation,
        schema: &SchemaRef,
    ) -> Result<Box<dyn SinkWriter>> {
        self.0.open_mutation(env, job, table, mutation, schema).await
    }

    async fn commit_mutation(
        &self,
        env: &Environment,
        job: JobId,
        table: &TableDescriptor,
        mutation: Mutation,
        staged: &[Committable],
    ) -> Result<CommitOutcome> {
        self.0.commit_mutation(env, job, table, mutation, staged).await
    }

    async fn abort_mutation(&self, env: &Environment, job: JobId, table: &TableDescriptor) -> Result<()> {
        self.0.abort_mutation(env, job, table).await
    }
}
