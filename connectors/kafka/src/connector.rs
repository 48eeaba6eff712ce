//! Implements [`Connector`] for `kafka` and `upsert-kafka` tables.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::{
    catalog::TableProvider, common::config::ConfigOptions, execution::SendableRecordBatchStream,
};
use thalweg_connector_core::{
    Connector, Environment,
    condition::TopicProgress,
    connector::{Capabilities, Committer, TableCatalog, TableSink, TableSource},
    error::{Error, Result},
    guarantees::{SinkGuarantees, SourceGuarantees},
    options::{COMMON_OPTIONS, DeclaredOptions, TableOptions},
    source::{OpenReader, OpenScan, SourceReader},
    writer::{CommitOutcome, OpenWriter, SinkWriter},
};
use thalweg_formats::options::with_session_zone;
use thalweg_graph::{
    JobId,
    table::{Committable, SinkDescriptor, TableDescriptor},
};
use thalweg_plan::changelog_mode::ChangelogMode;
use tokio::task::spawn_blocking;

use crate::{
    access::check_access,
    columns::RecordSchemas,
    format::Format,
    inference, metadata,
    options::{self, Guarantee, KafkaOptions},
    progress::progress,
    reader, sink,
    table::{self, KafkaTable},
};

/// The `kafka` and `upsert-kafka` connectors. They differ only in their options.
#[derive(Debug)]
pub struct KafkaConnector;

impl Connector for KafkaConnector {
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            catalog: Some(self),
            source: Some(self),
            sink: Some(self),
            committer: Some(self),
            ..Capabilities::default()
        }
    }

    fn options(&self, given: TableOptions<'_>, _columns: &[String]) -> DeclaredOptions {
        let general = options::general(given.text("connector").unwrap_or_default());
        let mut declared = DeclaredOptions::of(&[&general, COMMON_OPTIONS]);
        for prefix in ["", "key.", "value."] {
            let name = format!("{prefix}format");
            if !declared.0.contains_key(&name) {
                continue;
            }
            declared.list_values(&name, Format::NAMES);
            if let Some(format) = given.text(&name).and_then(|name| Format::parse(name).ok()) {
                declared.add(prefix, format.options());
            }
        }
        declared
    }

    fn validate(&self, env: &Environment, table: &TableDescriptor) -> Result<()> {
        let options = KafkaOptions::of(table)?;
        metadata::check(table)?;
        RecordSchemas::of(table, &options)?;
        check_access(env, table)
    }

    fn has_metadata_columns(&self) -> bool {
        true
    }
}

#[async_trait]
impl TableCatalog for KafkaConnector {
    fn can_infer_schema(&self, table: &TableDescriptor) -> bool {
        inference::is_possible(table)
    }

    async fn infer_schema(&self, env: &Environment, table: &TableDescriptor) -> Result<Schema> {
        let table = env.keyring.revealed(table)?;
        check_access(env, &table)?;
        inference::infer_schema(&table).await
    }

    async fn topic_progress(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        time_ms: i64,
    ) -> Result<TopicProgress> {
        let env = env.clone();
        let table = table.clone();
        // Both steps read local files, which blocks for as long as a mount hangs.
        let revealed = spawn_blocking(move || {
            let table = env.keyring.revealed(&table)?.into_owned();
            check_access(&env, &table).map(|()| table)
        });
        let table = revealed.await.map_err(|error| Error::Internal(error.to_string()))??;
        progress(&table, time_ms).await
    }
}

#[async_trait]
impl TableSource for KafkaConnector {
    fn source_guarantees(&self, _table: &TableDescriptor) -> SourceGuarantees {
        SourceGuarantees::EXACT
    }

    fn is_bounded(&self, table: &TableDescriptor) -> bool {
        KafkaOptions::of(table).ok().is_none_or(|options| options.bounded.is_some())
    }

    fn source_changes(&self, table: &TableDescriptor) -> Result<ChangelogMode> {
        let options = KafkaOptions::of(table)?;
        Ok(match options.value.format.is_changelog() {
            true => ChangelogMode::All,
            false if options.is_upsert() => ChangelogMode::Upsert,
            false => ChangelogMode::Append,
        })
    }

    async fn table_provider(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        schema: SchemaRef,
    ) -> Result<Arc<dyn TableProvider>> {
        Ok(Arc::new(KafkaTable::new(table.clone(), schema, env.clone())?))
    }

    fn open_scan(&self, env: &Environment, request: OpenScan<'_>) -> Result<SendableRecordBatchStream> {
        let scan = env.keyring.revealed_scan(request.scan)?;
        check_access(env, &scan.table)?;
        table::open(&scan, request.splits, request.schema, request.context)
    }

    async fn open_reader(
        &self,
        env: &Environment,
        request: OpenReader<'_>,
    ) -> Result<Option<Box<dyn SourceReader>>> {
        let scan = env.keyring.revealed_scan(request.scan)?;
        check_access(env, &scan.table)?;
        reader::open_reader(OpenReader { scan: &scan, ..request }).await.map(Some)
    }
}

#[async_trait]
impl TableSink for KafkaConnector {
    fn sink_guarantees(&self, sink: &SinkDescriptor) -> SinkGuarantees {
        match KafkaOptions::of(&sink.table).is_ok_and(|options| options.guarantee == Guarantee::ExactlyOnce) {
            true => SinkGuarantees::STAGED,
            false => SinkGuarantees::IMMEDIATE,
        }
    }

    fn validate_sink(&self, _env: &Environment, sink: &SinkDescriptor, schema: &Schema) -> Result<()> {
        sink::validate(sink, schema)
    }

    fn sink_changes(&self, table: &TableDescriptor) -> Result<ChangelogMode> {
        self.source_changes(table)
    }

    fn adapt_to_session(&self, table: &mut TableDescriptor, session: &ConfigOptions) {
        // A record's timestamp may be declared as TIMESTAMP.
        *table = with_session_zone(table, session);
    }

    async fn open_writer(&self, env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
        sink::open(&revealed_sink(env, request.sink)?, &request.schema, request.attempt, request.partition)
            .await
    }
}

#[async_trait]
impl Committer for KafkaConnector {
    async fn commit_checkpoint(
        &self,
        env: &Environment,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<CommitOutcome> {
        sink::commit(&revealed_sink(env, sink)?, committables).await
    }

    async fn abort(&self, env: &Environment, job: JobId, sink: &SinkDescriptor) -> Result<()> {
        sink::abort(job, &revealed_sink(env, sink)?).await
    }
}

/// Decrypts the sink's secrets, and checks the files and servers that the table names.
fn revealed_sink(env: &Environment, sink: &SinkDescriptor) -> Result<SinkDescriptor> {
    let sink = env.keyring.revealed_sink(sink)?;
    check_access(env, &sink.table).map(|()| sink)
}
