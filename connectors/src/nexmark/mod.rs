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

use arrow::datatypes::SchemaRef;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use thalweg_graph::{source::Split, table::TableDescriptor};
use thalweg_plan::{exec::ConnectorScan, sql_type};

pub(crate) use self::options::OPTIONS;
use self::{columns::Column, table::WantedKinds};
pub use self::{columns::EVENT_TYPE, options::NexmarkOptions, rows::NexmarkRows, table::NexmarkTable};
use crate::{
    error::{Error, Result},
    numbered::{self, NumberedReader},
    source::{OpenReader, SourceReader},
};

/// Validates a table's options and columns.
pub fn check(table: &TableDescriptor) -> Result<()> {
    let options = NexmarkOptions::of(table)?;
    columns::columns(&schema(table)?, options.only).map(|_| ())
}

fn schema(table: &TableDescriptor) -> Result<arrow::datatypes::Schema> {
    sql_type::schema(&table.columns).map_err(|error| Error::Invalid(error.message))
}

/// Opens the given splits for a batch job. `schema` is the projected output schema.
pub fn open(
    scan: &ConnectorScan,
    splits: &[Split],
    schema: SchemaRef,
    context: &TaskContext,
) -> Result<SendableRecordBatchStream> {
    let (options, rows) = rows(scan, &schema)?;
    numbered::batches(scan, splits, schema, context, options.numbering, rows)
}

/// Opens one subtask's reader for a streaming job.
pub fn open_reader(request: OpenReader<'_>) -> Result<Box<dyn SourceReader>> {
    let (options, rows) = rows(request.scan, &request.schema)?;
    Ok(Box::new(NumberedReader::open(&request, options.numbering, rows)?))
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
