//! Implements [`Connector`] for HBase tables.

use std::{sync::Arc, time::Duration};

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::{catalog::TableProvider, execution::SendableRecordBatchStream};
use thalweg_connector_core::{
    Connector, Environment,
    connector::{Capabilities, TableCatalog, TableLookup, TableSink, TableSource},
    error::Result,
    guarantees::{Resume, SinkGuarantees, SourceGuarantees},
    lookup::{KeyedSource, by_key_or_whole},
    options::{DeclaredOptions, TableOptions},
    source::{OpenReader, OpenScan, SourceReader},
    writer::{OpenWriter, SinkWriter},
};
use thalweg_database::table::provider;
use thalweg_graph::table::{SinkDescriptor, TableDescriptor};
use thalweg_hadoop::conf::Conf;
use thalweg_plan::{changelog_mode::ChangelogMode, connect::LookupKind};

use crate::{
    inference, lookup::Lookup, options, reader::RangeReader, scan, shape::Shape, sink, table::Table,
};

/// The connector `hbase-2.2`, which Flink's later releases call `hbase-2.6`.
#[derive(Debug)]
pub struct HBaseConnector;

impl Connector for HBaseConnector {
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            catalog: Some(self),
            source: Some(self),
            lookup: Some(self),
            sink: Some(self),
            ..Capabilities::default()
        }
    }

    fn options(&self, given: TableOptions<'_>, _columns: &[String]) -> DeclaredOptions {
        options::declared(given)
    }

    fn validate(&self, env: &Environment, table: &TableDescriptor) -> Result<()> {
        options::checked_name(table)?;
        options::conf(env, table, &Conf::default())?;
        if table.columns.is_empty() { Ok(()) } else { Shape::of(table).map(drop) }
    }
}

#[async_trait]
impl TableCatalog for HBaseConnector {
    fn can_infer_schema(&self, table: &TableDescriptor) -> bool {
        table.options.contains_key("table-name")
    }

    async fn infer_schema(&self, env: &Environment, table: &TableDescriptor) -> Result<Schema> {
        inference::schema(&Table::open(env, table)?).await
    }

    async fn infer_primary_key(&self, _env: &Environment, _table: &TableDescriptor) -> Result<Vec<String>> {
        Ok(vec![inference::KEY.to_owned()])
    }
}

#[async_trait]
impl TableSource for HBaseConnector {
    fn source_guarantees(&self, _table: &TableDescriptor) -> SourceGuarantees {
        SourceGuarantees::changing(Resume::ByKey)
    }

    async fn table_provider(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        schema: SchemaRef,
    ) -> Result<Arc<dyn TableProvider>> {
        Ok(provider(table, schema, scan::Planner(env.clone())))
    }

    fn open_scan(&self, env: &Environment, request: OpenScan<'_>) -> Result<SendableRecordBatchStream> {
        scan::open(env, &request)
    }

    async fn open_reader(
        &self,
        env: &Environment,
        request: OpenReader<'_>,
    ) -> Result<Option<Box<dyn SourceReader>>> {
        Ok(Some(Box::new(RangeReader::new(env, &request)?)))
    }
}

impl TableLookup for HBaseConnector {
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
        Ok(Arc::new(Lookup::new(env, table, columns, &key)?))
    }
}

#[async_trait]
impl TableSink for HBaseConnector {
    fn sink_guarantees(&self, _sink: &SinkDescriptor) -> SinkGuarantees {
        SinkGuarantees::IMMEDIATE
    }

    fn flush_delay(&self, table: &TableDescriptor) -> Duration {
        options::flush(table).delay()
    }

    fn validate_sink(&self, _env: &Environment, sink: &SinkDescriptor, _schema: &Schema) -> Result<()> {
        sink::validate(sink)
    }

    /// The row key is the key even if the table declares no primary key.
    fn sink_changes(&self, _table: &TableDescriptor) -> Result<ChangelogMode> {
        Ok(ChangelogMode::Upsert)
    }

    async fn open_writer(&self, env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
        sink::open(env, request).await
    }
}
