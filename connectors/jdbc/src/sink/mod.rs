//! The at-least-once `jdbc` sink. It inserts rows, or upserts and deletes them if the table has a primary
//! key.
//!
//! A task calls `writer`, which passes rows to `buffer`. Each flush compacts them in `changes` and runs the
//! statements in `target`.

pub(super) mod target;
mod changes;
mod buffer;
mod writer;

use arrow::datatypes::{DataType, Schema};
use thalweg_connector_core::{
    error::{Error, Result},
    writer::SinkWriter,
};
use thalweg_graph::table::SinkDescriptor;

use crate::{options::JdbcOptions, types};

/// Checks that rows of `schema` can be written to the table.
pub fn validate(sink: &SinkDescriptor, schema: &Schema) -> Result<()> {
    JdbcOptions::of(&sink.table)?;
    if sink.overwrite {
        return Err(Error::Unsupported(
            "connector `jdbc` cannot overwrite: use INSERT INTO, and empty the table in the database first"
                .to_owned(),
        ));
    }
    let list = schema.fields().iter().find(|field| matches!(field.data_type(), DataType::List(_)));
    match list {
        None => Ok(()),
        Some(field) => Err(Error::Unsupported(format!(
            "column `{}` is {}, which connector `jdbc` can read but not write",
            field.name(),
            types::sql_name(field.data_type())
        ))),
    }
}

/// Opens a writer. It connects at once, so that schema errors show before any row is written.
pub async fn open(sink: &SinkDescriptor, schema: &Schema) -> Result<Box<dyn SinkWriter>> {
    Ok(Box::new(writer::JdbcWriter::open(sink, schema).await?))
}
