//! Implements [`Connector`] for `delta` tables.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::{catalog::TableProvider, config::ConfigOptions, execution::SendableRecordBatchStream};
use delta_kernel::Snapshot;
use thalweg_connector_core::{
    Connector, Environment,
    connector::{Capabilities, Committer, TableCatalog, TableLookup, TableSink, TableSource},
    error::{Error, Result},
    guarantees::{Resume, SinkGuarantees, SourceGuarantees},
    lookup::{FULL_CACHE_OPTIONS, FullCache},
    options::{COMMON_OPTIONS, DeclaredOptions, TableOptions},
    provider::Provider,
    source::OpenScan,
    storage::Location,
    writer::{CommitOutcome, OpenWriter, SinkWriter},
};
use thalweg_files::file_list;
use thalweg_formats::options::with_session_zone;
use thalweg_graph::{
    table::{Column, Committable, SinkDescriptor, TableDescriptor},
    task::Written,
};
use thalweg_plan::{
    connect::{LookupKind, Partition},
    sql_type,
};

use crate::{
    commit,
    committable::NewFiles,
    deletion_vectors::DeletionVectors,
    log,
    options::{AsOf, DeltaOptions, OPTIONS, PINNED_VERSION},
    schema::TableSchema,
    table::DeltaTable,
    writer::DeltaWriter,
};

/// The `delta` connector.
#[derive(Debug)]
pub struct DeltaConnector;

impl Connector for DeltaConnector {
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
        DeclaredOptions::of(&[OPTIONS, FULL_CACHE_OPTIONS, COMMON_OPTIONS])
    }

    fn validate(&self, env: &Environment, table: &TableDescriptor) -> Result<()> {
        env.check_path(&DeltaOptions::of(table)?.path)
    }
}

#[async_trait]
impl TableCatalog for DeltaConnector {
    fn can_infer_schema(&self, table: &TableDescriptor) -> bool {
        table.options.contains_key("path")
    }

    async fn infer_schema(&self, env: &Environment, table: &TableDescriptor) -> Result<Schema> {
        self.discover(env, &mut table.clone()).await
    }

    async fn discover(&self, env: &Environment, table: &mut TableDescriptor) -> Result<Schema> {
        let (options, location) = locate(env, table)?;
        let snapshot = log::snapshot(&location, options.read_as_of()).await?;
        let schema = TableSchema::of(&location.url(), &snapshot)?;
        for column in schema.unsupported() {
            let (name, data_type) = (&column.name, &column.data_type);
            tracing::warn!(
                "column `{name}` is left out of table {}: SQL has no type `{data_type}`",
                table.path
            );
        }
        table.partition_keys = schema.partition_keys();
        Ok(Arc::unwrap_or_clone(schema.logical))
    }

    async fn partitions(&self, _: &Environment, table: &TableDescriptor) -> Result<Vec<Partition>> {
        Err(Error::Unsupported(format!(
            "the partitions of the Delta table `{}` cannot be listed; select their columns with DISTINCT",
            table.path
        )))
    }
}

#[async_trait]
impl TableSource for DeltaConnector {
    fn source_guarantees(&self, table: &TableDescriptor) -> SourceGuarantees {
        // A restore plans the job again, and so finds the latest version.
        let is_fixed = DeltaOptions::of(table).is_ok_and(|options| options.as_of != AsOf::Latest);
        let resume = if is_fixed { Resume::Exact } else { Resume::ByFile };
        SourceGuarantees { resume, ..SourceGuarantees::EXACT }
    }

    async fn pin_snapshot(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        time_ms: Option<i64>,
    ) -> Result<Option<TableDescriptor>> {
        let (options, location) = locate(env, table)?;
        let mut pinned = table.clone();
        // An insert may be about to create the table, and a scan reports that it is missing.
        let Some(latest) = log::latest(&location).await? else { return Ok(Some(pinned)) };
        let as_of = time_ms.map_or(Ok(options.read_as_of()), |time_ms| options.as_of_time(time_ms))?;
        let snapshot = log::travel(&location, latest.clone(), as_of).await?;
        pinned.options.insert(PINNED_VERSION.to_owned(), snapshot.version().to_string());
        // Only inferred columns follow the snapshot. Columns that the user has declared differently stay.
        if table.columns == columns(&location, &latest)? {
            pinned.columns = columns(&location, &snapshot)?;
            pinned.partition_keys.retain(|key| pinned.columns.iter().any(|column| column.name == *key));
        }
        Ok(Some(pinned))
    }

    async fn table_provider(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        schema: SchemaRef,
    ) -> Result<Arc<dyn TableProvider>> {
        Ok(Arc::new(Provider(DeltaTable::open(env, table, schema).await?)))
    }

    fn open_scan(&self, env: &Environment, request: OpenScan<'_>) -> Result<SendableRecordBatchStream> {
        let (file_systems, table) = (Arc::clone(&env.file_systems), locate(env, &request.scan.table)?.1);
        file_list::open_scan(env, request, Some(Arc::new(DeletionVectors { file_systems, table })))
    }
}

impl TableLookup for DeltaConnector {
    fn lookup(&self, table: &TableDescriptor) -> Result<Option<LookupKind>> {
        FullCache::of(table).map(|_| Some(LookupKind::Whole))
    }
}

#[async_trait]
impl TableSink for DeltaConnector {
    fn sink_guarantees(&self, _sink: &SinkDescriptor) -> SinkGuarantees {
        SinkGuarantees::ATOMIC.with_concurrent_attempts()
    }

    fn validate_sink(&self, _env: &Environment, sink: &SinkDescriptor, _schema: &Schema) -> Result<()> {
        DeltaOptions::of(&sink.table)?.check_writable()
    }

    fn adapt_to_session(&self, table: &mut TableDescriptor, session: &ConfigOptions) {
        *table = with_session_zone(table, session);
    }

    async fn open_writer(&self, env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
        Ok(Box::new(DeltaWriter::open(env, request).await?))
    }

    fn written(&self, rows: u64, committables: &[Committable]) -> Result<Written> {
        let CommitOutcome { files, bytes, .. } = NewFiles::outcome(&NewFiles::decode_all(committables)?);
        Ok(Written { rows, files, bytes })
    }
}

#[async_trait]
impl Committer for DeltaConnector {
    async fn commit_checkpoint(
        &self,
        env: &Environment,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<CommitOutcome> {
        let new = NewFiles::decode_all(committables)?;
        let outcome = NewFiles::outcome(&new);
        commit::commit(&locate(env, &sink.table)?.1, sink, new).await.map(|()| outcome)
    }
}

fn locate(env: &Environment, table: &TableDescriptor) -> Result<(DeltaOptions, Location)> {
    let options = DeltaOptions::of(table)?;
    let location = env.file_systems.locate(&options.path)?;
    Ok((options, location))
}

fn columns(table: &Location, snapshot: &Snapshot) -> Result<Vec<Column>> {
    sql_type::columns(&TableSchema::of(&table.url(), snapshot)?.logical)
        .map_err(|error| Error::Invalid(error.message))
}
