//! Implements [`Connector`] for `flume` tables.

use std::{net::SocketAddr, sync::Arc};

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::{catalog::TableProvider, execution::SendableRecordBatchStream};
use thalweg_connector_core::{
    Connector, Environment,
    connector::{Capabilities, TableSink, TableSource, refuse_overwrite},
    error::{Error, Result},
    guarantees::{Resume, SinkGuarantees, SourceGuarantees},
    options::{COMMON_OPTIONS, DeclaredOptions, TableOptions},
    source::{OpenReader, OpenScan, SourceReader},
    writer::{OpenWriter, SinkWriter},
};
use thalweg_formats::record::{self, RecordFormat};
use thalweg_graph::table::{SinkDescriptor, TableDescriptor};
use thalweg_plan::changelog_mode::ChangelogMode;

use crate::{
    headers,
    options::{FILE_OPTIONS, FlumeOptions, OPTIONS, SinkOptions, SourceOptions, body_schema},
    sink::FlumeWriter,
    source::{FlumeReader, FlumeTable},
};

/// The `flume` connector.
#[derive(Debug)]
pub struct FlumeConnector;

impl Connector for FlumeConnector {
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities { source: Some(self), sink: Some(self), ..Capabilities::default() }
    }

    fn options(&self, given: TableOptions<'_>, _columns: &[String]) -> DeclaredOptions {
        let format = given.text("format").and_then(|name| RecordFormat::parse(name).ok());
        let mut declared =
            DeclaredOptions::of(&[OPTIONS, COMMON_OPTIONS, format.map_or(&[], record::options_of)]);
        declared.list_values("format", RecordFormat::NAMES);
        declared
    }

    fn validate(&self, env: &Environment, table: &TableDescriptor) -> Result<()> {
        let format = FlumeOptions::of(table)?.format;
        headers::check(table)?;
        record::check(format, TableOptions(&table.options), &body_schema(table)?)?;
        check_files(env, table)
    }

    fn has_metadata_columns(&self) -> bool {
        true
    }
}

#[async_trait]
impl TableSource for FlumeConnector {
    fn source_guarantees(&self, _table: &TableDescriptor) -> SourceGuarantees {
        SourceGuarantees { can_replay: false, resume: Resume::AtLeastOnce, ..SourceGuarantees::EXACT }
    }

    fn is_bounded(&self, table: &TableDescriptor) -> bool {
        FlumeOptions::of(table).is_err()
    }

    fn source_changes(&self, table: &TableDescriptor) -> Result<ChangelogMode> {
        Ok(if FlumeOptions::of(table)?.format.is_changelog() {
            ChangelogMode::All
        } else {
            ChangelogMode::Append
        })
    }

    async fn table_provider(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        schema: SchemaRef,
    ) -> Result<Arc<dyn TableProvider>> {
        check_listener(env, table)?;
        Ok(Arc::new(FlumeTable::new(table.clone(), schema)?))
    }

    fn open_scan(&self, _env: &Environment, request: OpenScan<'_>) -> Result<SendableRecordBatchStream> {
        Err(Error::Unsupported(format!(
            "table {} never ends, so a batch job cannot read it; set `execution.runtime-mode` to `streaming`",
            request.scan.table.path
        )))
    }

    async fn open_reader(
        &self,
        env: &Environment,
        request: OpenReader<'_>,
    ) -> Result<Option<Box<dyn SourceReader>>> {
        check_files(env, &request.scan.table)?;
        check_listener(env, &request.scan.table)?;
        let scan = env.keyring.revealed_scan(request.scan)?;
        Ok(Some(Box::new(FlumeReader::open(OpenReader { scan: &scan, ..request }).await?)))
    }
}

#[async_trait]
impl TableSink for FlumeConnector {
    fn sink_guarantees(&self, _sink: &SinkDescriptor) -> SinkGuarantees {
        SinkGuarantees::IMMEDIATE
    }

    fn validate_sink(&self, env: &Environment, sink: &SinkDescriptor, _schema: &Schema) -> Result<()> {
        check_agent(env, &sink.table)?;
        refuse_overwrite(sink)
    }

    fn sink_changes(&self, table: &TableDescriptor) -> Result<ChangelogMode> {
        self.source_changes(table)
    }

    async fn open_writer(&self, env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
        check_files(env, &request.sink.table)?;
        check_agent(env, &request.sink.table)?;
        let sink = env.keyring.revealed_sink(request.sink)?;
        Ok(Box::new(FlumeWriter::open(&OpenWriter { sink: &sink, ..request })?))
    }
}

/// Fails if a sink's options are not valid, or if jobs may not connect to its agent.
fn check_agent(env: &Environment, table: &TableDescriptor) -> Result<()> {
    env.check_host(&SinkOptions::of(table, &FlumeOptions::of(table)?.ports)?.address())
}

/// Fails if a source's options are not valid, or if jobs may not listen on its addresses.
fn check_listener(env: &Environment, table: &TableDescriptor) -> Result<()> {
    let options = FlumeOptions::of(table)?;
    let bind = SourceOptions::of(table, options.format)?.bind;
    let mut addresses = options.ports.iter().map(|port| SocketAddr::new(bind, *port).to_string());
    addresses.try_for_each(|address| {
        env.check_host(&address)
            .map_err(|why| Error::InvalidOption(format!("jobs may not listen on `{address}`, because {why}")))
    })
}

/// Fails if the table names a local file that jobs may not read.
fn check_files(env: &Environment, table: &TableDescriptor) -> Result<()> {
    let mut files = FILE_OPTIONS.iter().filter_map(|name| table.options.get(*name));
    files.try_for_each(|file| env.file_systems.check_file(file))
}
