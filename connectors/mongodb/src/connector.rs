//! Implements [`Connector`] for `mongodb` tables.

use std::{sync::Arc, time::Duration};

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::{catalog::TableProvider, execution::SendableRecordBatchStream};
use futures::{TryStreamExt as _, stream};
use thalweg_connector_core::{
    Connector, Environment,
    connector::{Capabilities, Committer, TableCatalog, TableLookup, TableSink, TableSource, UndoableCommit},
    error::Result,
    guarantees::{Resume, SinkGuarantees, SourceGuarantees},
    lookup::{KEYED_OPTIONS, KeyedSource, by_key_or_whole},
    options::{DeclaredOptions, TableOptions},
    source::{OpenReader, OpenScan, SourceReader},
    writer::{CommitOutcome, OpenWriter, SinkWriter},
};
use thalweg_database::table::{provider, read_splits};
use thalweg_graph::{
    Attempt, JobId,
    source::Split,
    table::{Committable, SinkDescriptor, TableDescriptor},
};
use thalweg_plan::{changelog_mode::ChangelogMode, connect::LookupKind};

use crate::{
    collection::{Collection, check_access},
    cursor::{Cursor, IdRange, Query},
    infer,
    lookup::Lookup,
    options::{MongoDbOptions, OPTIONS},
    planner::Planner,
    reader::RangeReader,
    sink::{
        self,
        staging::{self, FinalCommit},
    },
    types,
};

/// The `mongodb` connector.
#[derive(Debug)]
pub struct MongoDbConnector;

impl Connector for MongoDbConnector {
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            catalog: Some(self),
            source: Some(self),
            lookup: Some(self),
            sink: Some(self),
            committer: Some(self),
            ..Capabilities::default()
        }
    }

    fn options(&self, _given: TableOptions<'_>, _columns: &[String]) -> DeclaredOptions {
        DeclaredOptions::of(&[OPTIONS, KEYED_OPTIONS])
    }

    fn validate(&self, env: &Environment, table: &TableDescriptor) -> Result<()> {
        check_access(env, &MongoDbOptions::of(table)?)?;
        types::check(table)
    }
}

#[async_trait]
impl TableCatalog for MongoDbConnector {
    fn can_infer_schema(&self, _table: &TableDescriptor) -> bool {
        true
    }

    async fn infer_schema(&self, env: &Environment, table: &TableDescriptor) -> Result<Schema> {
        infer::schema(&Collection::of(env, table)?).await
    }

    async fn discover(&self, env: &Environment, table: &mut TableDescriptor) -> Result<Schema> {
        let collection = Collection::of(env, table)?;
        let schema = infer::schema(&collection).await?;
        infer::stored_types(&collection, &schema).await?.add_to(&mut table.options);
        Ok(schema)
    }

    async fn infer_primary_key(&self, env: &Environment, table: &TableDescriptor) -> Result<Vec<String>> {
        let description = Collection::of(env, table)?.describe().await?;
        Ok(description.has_id_index.then(|| "_id".to_owned()).into_iter().collect())
    }
}

#[async_trait]
impl TableSource for MongoDbConnector {
    fn source_guarantees(&self, table: &TableDescriptor) -> SourceGuarantees {
        let is_single = MongoDbOptions::of(table).is_ok_and(|options| options.splitting.is_none());
        // Only the server knows whether it has snapshots, and for how long.
        SourceGuarantees::changing(if is_single { Resume::ByCount } else { Resume::ByKey })
    }

    async fn table_provider(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        schema: SchemaRef,
    ) -> Result<Arc<dyn TableProvider>> {
        Ok(provider(table, schema, Planner(env.clone())))
    }

    fn open_scan(&self, env: &Environment, request: OpenScan<'_>) -> Result<SendableRecordBatchStream> {
        let collection = Arc::new(Collection::of(env, &request.scan.table)?);
        let (query, schema) = (Arc::new(Query::decode(&request.scan.taken)?), Arc::clone(&request.schema));
        let limit = request.scan.limit.and_then(|limit| i64::try_from(limit.max(1)).ok());
        Ok(read_splits(&request, move |split: Split| {
            let batches = IdRange::decode(&split.descriptor).map(|range| {
                let mut cursor = Cursor::new(&collection, &query, range, &schema);
                cursor.options.limit = limit;
                cursor.batches().map_ok(|(batch, _)| batch)
            });
            stream::iter([batches]).try_flatten()
        }))
    }

    async fn open_reader(
        &self,
        env: &Environment,
        request: OpenReader<'_>,
    ) -> Result<Option<Box<dyn SourceReader>>> {
        let query = Query::decode(&request.scan.taken)?;
        if !query.is_ordered {
            return Ok(None);
        }
        Ok(Some(Box::new(RangeReader::new(Collection::of(env, &request.scan.table)?, query, &request)?)))
    }
}

impl TableLookup for MongoDbConnector {
    fn lookup(&self, table: &TableDescriptor) -> Result<Option<LookupKind>> {
        by_key_or_whole(table).map(Some)
    }

    fn open_keyed_lookup(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        columns: SchemaRef,
        key: Schema,
    ) -> Result<Arc<dyn KeyedSource>> {
        Ok(Arc::new(Lookup::new(Collection::of(env, table)?, columns, key)?))
    }
}

#[async_trait]
impl TableSink for MongoDbConnector {
    fn sink_guarantees(&self, sink: &SinkDescriptor) -> SinkGuarantees {
        match MongoDbOptions::of(&sink.table).is_ok_and(|options| options.is_exactly_once) {
            true => SinkGuarantees::STAGED,
            false => SinkGuarantees::IMMEDIATE,
        }
    }

    fn flush_delay(&self, table: &TableDescriptor) -> Duration {
        MongoDbOptions::of(table).map_or(Duration::ZERO, |options| options.flush.delay())
    }

    fn validate_sink(&self, _env: &Environment, sink: &SinkDescriptor, schema: &Schema) -> Result<()> {
        sink::validate(sink, schema)
    }

    fn sink_changes(&self, table: &TableDescriptor) -> Result<ChangelogMode> {
        Ok(if table.primary_key.is_empty() { ChangelogMode::Append } else { ChangelogMode::Upsert })
    }

    async fn open_writer(&self, env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
        sink::open(Collection::of(env, &request.sink.table)?, &request).await
    }
}

#[async_trait]
impl Committer for MongoDbConnector {
    async fn commit_checkpoint(
        &self,
        env: &Environment,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<CommitOutcome> {
        if committables.is_empty() {
            return Ok(CommitOutcome::default());
        }
        staging::commit_checkpoint(&Collection::of(env, &sink.table)?, committables).await
    }

    async fn begin_commit(
        &self,
        env: &Environment,
        job: JobId,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<Option<Box<dyn UndoableCommit>>> {
        if !self.sink_guarantees(sink).is_staged() {
            return Ok(None);
        }
        Ok(Some(Box::new(FinalCommit::new(Collection::of(env, &sink.table)?, job, committables)?)))
    }

    async fn abort(&self, env: &Environment, job: JobId, sink: &SinkDescriptor) -> Result<()> {
        if !self.sink_guarantees(sink).is_staged() {
            return Ok(());
        }
        staging::drop_all(&Collection::of(env, &sink.table)?, job).await
    }

    async fn remove_staged(&self, env: &Environment, sink: &SinkDescriptor, attempt: Attempt) -> Result<()> {
        if !self.sink_guarantees(sink).is_staged() {
            return Ok(());
        }
        staging::drop_all(&Collection::of(env, &sink.table)?, attempt).await
    }
}
