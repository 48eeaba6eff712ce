//! The `nexmark` connector: a columnar generator of online auction events.
//!
//! Proportions, fields and options match the public Nexmark generator (Apache Beam's, and its Flink port),
//! but the values differ. Each value depends only on the seed and the event number, so the rows are the same
//! in every run and at every parallelism, and a streaming job can resume at any event.
//!
//! It generates only the fields that a query reads, and only the event kinds that pass its `event_type`
//! filter.

mod auction;
mod bid;
mod columns;
mod events;
mod kind;
mod options;
mod person;
mod rows;
mod run;
mod strings;
mod table;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use datafusion::{catalog::TableProvider, execution::SendableRecordBatchStream};
use thalweg_connector_core::{
    Connector, Environment,
    connector::{Capabilities, GeneratedRows, TableSource},
    error::{Error, Result},
    guarantees::SourceGuarantees,
    options::{DeclaredOptions, TableOptions},
    provider::Provider,
    source::{OpenReader, OpenScan, SourceReader},
};
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::{exec::ConnectorScan, sql_type};

use self::{
    columns::{Column, EVENT_TYPE},
    options::{NexmarkOptions, OPTIONS},
    rows::NexmarkRows,
    table::{NexmarkTable, WantedKinds},
};
use crate::numbered::{self, NumberedReader};

/// The `nexmark` connector.
#[derive(Debug)]
pub struct NexmarkConnector;

impl Connector for NexmarkConnector {
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities { source: Some(self), ..Capabilities::default() }
    }

    fn options(&self, _given: TableOptions<'_>, _columns: &[String]) -> DeclaredOptions {
        DeclaredOptions::of(&[OPTIONS])
    }

    fn validate(&self, _env: &Environment, table: &TableDescriptor) -> Result<()> {
        let options = NexmarkOptions::of(table)?;
        let schema = sql_type::schema(&table.columns).map_err(|error| Error::Invalid(error.message))?;
        columns::columns(&schema, options.only).map(drop)
    }
}

#[async_trait]
impl TableSource for NexmarkConnector {
    fn source_guarantees(&self, _table: &TableDescriptor) -> SourceGuarantees {
        SourceGuarantees::EXACT
    }

    fn is_bounded(&self, table: &TableDescriptor) -> bool {
        NexmarkOptions::of(table).ok().is_none_or(|options| options.is_bounded())
    }

    fn generator(&self) -> GeneratedRows {
        GeneratedRows { is_endless_by_default: true, legacy_pushdown_columns: &[EVENT_TYPE] }
    }

    async fn table_provider(
        &self,
        _env: &Environment,
        table: &TableDescriptor,
        schema: SchemaRef,
    ) -> Result<Arc<dyn TableProvider>> {
        Ok(Arc::new(Provider(NexmarkTable::new(table.clone(), schema)?)))
    }

    fn open_scan(&self, _env: &Environment, request: OpenScan<'_>) -> Result<SendableRecordBatchStream> {
        let OpenScan { scan, splits, schema, context, .. } = request;
        let (options, rows) = rows(scan, &schema)?;
        numbered::batches(scan, splits, schema, context, options.numbering, rows)
    }

    async fn open_reader(
        &self,
        _env: &Environment,
        request: OpenReader<'_>,
    ) -> Result<Option<Box<dyn SourceReader>>> {
        let (options, rows) = rows(request.scan, &request.schema)?;
        Ok(Some(Box::new(NumberedReader::open(&request, options.numbering, rows)?)))
    }
}

/// Builds the row generator for the fields and event kinds that the scan needs.
fn rows(scan: &ConnectorScan, as_schema: &SchemaRef) -> Result<(NexmarkOptions, NexmarkRows)> {
    let options = NexmarkOptions::of(&scan.table)?;
    let mut columns = columns::columns(as_schema, options.only)?;
    for (column, read) in columns.iter_mut().zip(&scan.read_fields) {
        if let (Column::Row(_, fields), Some(read)) = (column, read) {
            fields.iter_mut().for_each(|field| field.is_read = read.iter().any(|name| name == field.name));
        }
    }
    let WantedKinds(kinds) = WantedKinds::decode(&scan.taken);
    let rows = NexmarkRows::new(options.clone(), columns, kinds, as_schema.clone());
    Ok((options, rows))
}
