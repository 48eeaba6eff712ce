//! The sink. It inserts documents, or upserts and deletes them by `_id` if the table has a primary key.
//!
//! The shared buffer flushes into `target`, which has `statements` encode the rows and `command` send them.
//! With `exactly-once`, the documents go to a collection of `staging` first.

mod command;
mod ids;
mod merge;
mod statements;
mod keys;
pub mod staging;
mod target;

use arrow::datatypes::{DataType, Schema};
use thalweg_connector_core::{
    error::{Error, Result},
    writer::{OpenWriter, SinkWriter},
};
use thalweg_database::buffer::{BufferedWriter, written_columns};
use thalweg_graph::table::SinkDescriptor;
use thalweg_plan::inferred_columns::is_listed;

use self::{staging::Staging, target::Target};
use crate::{collection::Collection, options::MongoDbOptions};

/// Checks that the table can be written as the statement asks.
pub fn validate(sink: &SinkDescriptor, schema: &Schema) -> Result<()> {
    let (table, options) = (&sink.table, MongoDbOptions::of(&sink.table)?);
    let is_array = |name: &String| {
        schema.field_with_name(name).is_ok_and(|field| matches!(field.data_type(), DataType::List(_)))
    };
    let problem = if sink.overwrite {
        "cannot be overwritten: use INSERT INTO, which upserts by the primary key as Flink's INSERT OVERWRITE does"
    } else if table
        .columns
        .iter()
        .position(|column| column.name == "_id")
        .is_some_and(|at| is_listed(table, at))
        && table.primary_key != ["_id"]
    {
        "has a column `_id` that is not its primary key: declare PRIMARY KEY (_id) NOT ENFORCED, or rename the column"
    } else if table.primary_key.iter().any(is_array) {
        "has an ARRAY in its primary key, which MongoDB does not allow in `_id`"
    } else if options.is_exactly_once && !table.primary_key.is_empty() {
        "has a primary key, so rows that are written again change nothing: remove `sink.delivery-guarantee`"
    } else {
        return Ok(());
    };
    Err(Error::Unsupported(format!("table {} {problem}", table.path)))
}

/// Opens a writer. It connects at once, so that a wrong address or login shows before any row is computed.
pub async fn open(collection: Collection, request: &OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
    let (table, flush) = (&request.sink.table, collection.options.flush);
    let (columns, key) = written_columns(table, &request.schema)?;
    let mut staging = None;
    if collection.options.is_exactly_once {
        if request.stream.is_some() && request.attempt.number > 0 {
            staging::drop_earlier(&collection, request.attempt).await?;
        }
        staging = Some(Staging::create(&collection, request.attempt, request.partition).await?);
    }
    let listed = (0..columns.fields().len()).filter(|position| is_listed(table, *position)).collect();
    let target = Target::open(collection, key.clone(), table.partition_keys.clone(), listed, staging).await?;
    if key.iter().any(|column| columns.field(*column).data_type().is_string()) {
        target.warn_of_collation().await;
    }
    Ok(BufferedWriter::start(table, (columns, key), flush, target))
}
