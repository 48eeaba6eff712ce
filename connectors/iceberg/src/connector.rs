//! The connector `iceberg`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::{catalog::TableProvider, execution::SendableRecordBatchStream, logical_expr::Expr};
use thalweg_connector_core::{
    Connector, Environment, committable,
    connector::{Capabilities, Committer, Mutator, TableCatalog, TableSink, TableSource},
    error::{Error, Result},
    guarantees::{LossPolicy, Resume, SinkGuarantees, SourceGuarantees},
    options::{DeclaredOptions, TableOptions},
    provider::Provider,
    source::{OpenReader, OpenScan, SourceReader},
    writer::{CommitOutcome, OpenWriter, SinkWriter},
};
use thalweg_graph::{
    JobId,
    table::{Committable, SinkDescriptor, TableDescriptor},
    task::Written,
};
use thalweg_plan::{
    changelog_mode::ChangelogMode,
    connect::Partition,
    external_catalog::ExternalCatalog,
    mutation::Granularity,
    row_changes::{FILE_KEY, POSITION_KEY},
};

use crate::{
    commit::{self, ReadRows, SinkCommittable},
    definition::describe,
    manifest::entry::FileContent,
    operation::Operation,
    options::{
        CONNECTION_OPTIONS, TABLE_OPTIONS, TABLE_UUID, TableName, check_table, incremental_option,
        snapshot_option,
    },
    pin::{HiddenOption, PinnedSnapshot},
    scan::{self, IcebergTable},
    sink,
    spec::sql_types::arrow_schema,
    sql_catalog::SqlCatalog,
    table::{Table, catalog_of},
};

/// Reads and writes Iceberg tables, and opens the catalogs of type `iceberg`.
#[derive(Debug)]
pub struct IcebergConnector;

impl Connector for IcebergConnector {
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            catalog: Some(self),
            source: Some(self),
            sink: Some(self),
            committer: Some(self),
            mutator: Some(self),
            ..Capabilities::default()
        }
    }

    fn options(&self, _given: TableOptions<'_>, _columns: &[String]) -> DeclaredOptions {
        DeclaredOptions::of(&[TABLE_OPTIONS, CONNECTION_OPTIONS])
    }

    fn validate(&self, env: &Environment, table: &TableDescriptor) -> Result<()> {
        let mut options = table.options.clone();
        options.remove(PinnedSnapshot::NAME);
        check_table(env, &options)?;
        TableName::of(table)?;
        let mut unused = vec![(FILE_KEY, "STRING"), (POSITION_KEY, "BIGINT")];
        for metadata in &table.metadata {
            let declared = (metadata.key.as_str(), metadata.column.data_type.as_str());
            if unused.extract_if(.., |known| *known == declared).count() == 0 {
                return Err(Error::Invalid(format!(
                    "column `{}` cannot be METADATA: an Iceberg table has one `_file` STRING and one `_pos` BIGINT",
                    metadata.column.name
                )));
            }
        }
        Ok(())
    }

    fn has_metadata_columns(&self) -> bool {
        true
    }
}

#[async_trait]
impl TableCatalog for IcebergConnector {
    fn can_infer_schema(&self, _table: &TableDescriptor) -> bool {
        true
    }

    async fn infer_schema(&self, env: &Environment, descriptor: &TableDescriptor) -> Result<Schema> {
        self.discover(env, &mut descriptor.clone()).await
    }

    async fn infer_primary_key(
        &self,
        env: &Environment,
        descriptor: &TableDescriptor,
    ) -> Result<Vec<String>> {
        Ok(Table::load(env, descriptor).await?.metadata().current_schema().primary_key())
    }

    async fn discover(&self, env: &Environment, descriptor: &mut TableDescriptor) -> Result<Schema> {
        let table = Table::load(env, descriptor).await?;
        let schema = PinnedSnapshot::select(&table, descriptor, None)?.schema(&table)?;
        *descriptor = describe(&table, schema, descriptor.clone())?.descriptor;
        arrow_schema(&schema.fields).map(Arc::unwrap_or_clone)
    }

    fn open_catalog(
        &self,
        env: &Environment,
        options: &BTreeMap<String, String>,
    ) -> Result<Option<Arc<dyn ExternalCatalog>>> {
        Ok(Some(Arc::new(SqlCatalog::new(env, options)?)))
    }

    async fn drop_created_table(&self, env: &Environment, descriptor: &TableDescriptor) -> Result<()> {
        let table =
            Table::find(env, descriptor).await?.filter(|_| descriptor.options.contains_key(TABLE_UUID));
        match table.filter(|table| table.metadata().snapshots.is_empty()) {
            Some(table) => catalog_of(env, descriptor)?.drop_table(&table.name).await.map(drop),
            None => Ok(()),
        }
    }

    async fn partitions(&self, env: &Environment, descriptor: &TableDescriptor) -> Result<Vec<Partition>> {
        let table = Table::load(env, descriptor).await?;
        let mut names = BTreeSet::new();
        let entries = table.all_entries(PinnedSnapshot::select(&table, descriptor, None)?.snapshot).await?;
        let data = entries.iter().map(|entry| &entry.file).filter(|file| file.content == FileContent::Data);
        for (spec_id, partition) in data.map(|file| (file.spec_id, &file.partition)).collect::<BTreeSet<_>>()
        {
            names.insert(table.metadata().spec(spec_id)?.folder(partition));
        }
        Ok(names
            .into_iter()
            .filter(|name| !name.is_empty())
            .map(|name| Partition { name, values: Vec::new() })
            .collect())
    }
}

#[async_trait]
impl TableSource for IcebergConnector {
    fn source_guarantees(&self, table: &TableDescriptor) -> SourceGuarantees {
        let resume = if incremental_option(table).is_some() { Resume::ByFile } else { Resume::Exact };
        SourceGuarantees { resume, ..SourceGuarantees::EXACT }
    }

    fn is_bounded(&self, table: &TableDescriptor) -> bool {
        !TableOptions(&table.options).is_set("streaming")
    }

    async fn pin_snapshot(
        &self,
        env: &Environment,
        descriptor: &TableDescriptor,
        time_ms: Option<i64>,
    ) -> Result<Option<TableDescriptor>> {
        if !self.is_bounded(descriptor) {
            return Err(Error::InvalidOption(
                "option `streaming` excludes time travel and changes to rows".to_owned(),
            ));
        }
        // A write creates a missing table, and a scan reports it.
        let Some(table) = Table::find(env, descriptor).await? else { return Ok(Some(descriptor.clone())) };
        let pin = PinnedSnapshot::select(&table, descriptor, time_ms)?;
        // A declared table keeps its columns.
        let mut pinned = match descriptor.options.contains_key(TABLE_UUID) {
            true => describe(&table, pin.schema(&table)?, descriptor.clone())?.descriptor,
            false => descriptor.clone(),
        };
        pin.set(&mut pinned);
        Ok(Some(pinned))
    }

    async fn table_provider(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        schema: SchemaRef,
    ) -> Result<Arc<dyn TableProvider>> {
        Ok(Arc::new(Provider(IcebergTable::load(env, table, schema).await?)))
    }

    fn open_scan(&self, env: &Environment, request: OpenScan<'_>) -> Result<SendableRecordBatchStream> {
        scan::open_scan(env, request)
    }

    async fn open_reader(
        &self,
        env: &Environment,
        request: OpenReader<'_>,
    ) -> Result<Option<Box<dyn SourceReader>>> {
        if incremental_option(&request.scan.table).is_some() {
            return Ok(None);
        }
        scan::open_reader(env, request).await.map(Some)
    }
}

#[async_trait]
impl TableSink for IcebergConnector {
    fn sink_guarantees(&self, _sink: &SinkDescriptor) -> SinkGuarantees {
        SinkGuarantees::ATOMIC.with_concurrent_attempts()
    }

    fn validate_sink(&self, _env: &Environment, sink: &SinkDescriptor, _schema: &Schema) -> Result<()> {
        match snapshot_option(&sink.table) {
            Some(name) => Err(Error::Unsupported(format!(
                "option `{name}` is only for reading; writes go to the main branch"
            ))),
            None => Ok(()),
        }
    }

    fn sink_changes(&self, table: &TableDescriptor) -> Result<ChangelogMode> {
        Ok(if table.primary_key.is_empty() { ChangelogMode::Append } else { ChangelogMode::Upsert })
    }

    async fn open_writer(&self, env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
        sink::open_writer(env, request).await
    }

    fn written(&self, rows: u64, committables: &[Committable]) -> Result<Written> {
        let outputs = outputs(committables)?;
        let (files, bytes) =
            (outputs.iter().map(|own| own.files).sum(), outputs.iter().map(|own| own.bytes).sum());
        Ok(Written { rows, files, bytes })
    }
}

#[async_trait]
impl Committer for IcebergConnector {
    async fn commit_checkpoint(
        &self,
        env: &Environment,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<CommitOutcome> {
        commit::commit(Table::load_for_commit(env, &sink.table).await?, sink, outputs(committables)?).await
    }

    async fn commit(
        &self,
        env: &Environment,
        job: JobId,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<CommitOutcome> {
        if let Operation::Expiry(expiry) = Operation::of(sink)? {
            return expiry.run(Table::load_for_commit(env, &sink.table).await?).await;
        }
        let outputs = outputs(committables)?;
        let Some(vertex) = outputs.first().map(|output| output.sink_id.vertex) else {
            return Ok(CommitOutcome::default());
        };
        let table = Table::load_for_commit(env, &sink.table).await?;
        let outcome = commit::commit(table.clone(), sink, outputs).await?;
        // What is left comes from attempts that have failed.
        if let Err(error) = commit::abort(&table, job, Some(vertex)).await {
            tracing::warn!(%job, table = %table.name, error = error.chain(), "staged output is left behind");
        }
        Ok(outcome)
    }

    async fn abort(&self, env: &Environment, job: JobId, sink: &SinkDescriptor) -> Result<()> {
        match Table::find(env, &sink.table).await? {
            Some(table) => commit::abort(&table, job, None).await,
            None => Ok(()),
        }
    }
}

#[async_trait]
impl Mutator for IcebergConnector {
    fn granularity(&self) -> Option<Granularity> {
        Some(Granularity::Position)
    }

    async fn prepare_row_changes(
        &self,
        env: &Environment,
        descriptor: &mut TableDescriptor,
        statement: &str,
        filters: &[Expr],
    ) -> Result<()> {
        let table = Table::load(env, descriptor).await?;
        let property = format!("write.{statement}.mode");
        if table.metadata().property::<String>(&property).as_deref() == Some("copy-on-write") {
            LossPolicy::of(descriptor).possible(format!(
                "`{property}` is `copy-on-write`, but the statement writes delete files; if a reader cannot \
                 apply those, call `rewrite_data_files` afterwards"
            ));
        }
        let read = ReadRows::new(&table, descriptor, statement, filters)?;
        read.set(descriptor);
        Ok(())
    }
}

fn outputs(committables: &[Committable]) -> Result<Vec<SinkCommittable>> {
    committables.iter().map(committable::decode).collect()
}
