//! Implements [`Connector`] for the indexes of Elasticsearch and OpenSearch.

use std::{sync::Arc, time::Duration};

use arrow::{array::LargeStringArray, datatypes::Schema};
use async_trait::async_trait;
use datafusion::config::ConfigOptions;
use thalweg_connector_core::{
    Connector, Environment,
    connector::{Capabilities, RowRouter, TableSink},
    error::{Error, Result},
    guarantees::SinkGuarantees,
    options::{DeclaredOptions, TableOptions},
    writer::{OpenWriter, SinkWriter},
};
use thalweg_formats::options::{session_zone, with_session_zone};
use thalweg_graph::table::{SinkDescriptor, TableDescriptor};
use thalweg_plan::changelog_mode::ChangelogMode;

use crate::{
    options::{self, SinkOptions},
    writer::DocumentWriter,
};

/// The connectors `elasticsearch-*` and `opensearch*`. Their servers have the same bulk API, except that
/// Elasticsearch 6 needs a document type.
#[derive(Debug)]
pub struct ElasticsearchConnector;

impl Connector for ElasticsearchConnector {
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities { sink: Some(self), ..Capabilities::default() }
    }

    fn options(&self, given: TableOptions<'_>, _columns: &[String]) -> DeclaredOptions {
        DeclaredOptions::of(&[&options::declared(given.text("connector").unwrap_or_default())])
    }

    fn validate(&self, env: &Environment, table: &TableDescriptor) -> Result<()> {
        SinkOptions::of(env, table).map(drop)
    }
}

#[async_trait]
impl TableSink for ElasticsearchConnector {
    fn sink_guarantees(&self, _sink: &SinkDescriptor) -> SinkGuarantees {
        SinkGuarantees::IMMEDIATE
    }

    fn flush_delay(&self, table: &TableDescriptor) -> Duration {
        options::flush(table).delay()
    }

    fn validate_sink(&self, _env: &Environment, sink: &SinkDescriptor, _schema: &Schema) -> Result<()> {
        if sink.overwrite {
            return Err(Error::Unsupported(format!(
                "connector `{}` cannot overwrite an index; use INSERT INTO with a new index, and move an alias to it",
                sink.table.connector()
            )));
        }
        Ok(())
    }

    fn row_router(&self, table: &TableDescriptor) -> Result<Option<RowRouter>> {
        let index = options::index(table)?;
        if index.column().is_none_or(|name| table.primary_key.contains(name)) {
            return Ok(None);
        }
        let zone = session_zone(TableOptions(&table.options));
        Ok(Some(Box::new(move |rows| Ok(Arc::new(LargeStringArray::from(index.names(rows, zone)?))))))
    }

    /// An update could not find its document in an index that is named by the clock.
    fn sink_changes(&self, table: &TableDescriptor) -> Result<ChangelogMode> {
        let upserts = !table.primary_key.is_empty() && !options::index(table)?.uses_clock();
        Ok(if upserts { ChangelogMode::Upsert } else { ChangelogMode::Append })
    }

    fn adapt_to_session(&self, table: &mut TableDescriptor, session: &ConfigOptions) {
        *table = with_session_zone(table, session);
    }

    async fn open_writer(&self, env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
        Ok(Box::new(DocumentWriter::open(env, &request)?))
    }
}
