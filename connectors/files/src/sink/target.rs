//! Validates and resolves a `filesystem` table as the target of an INSERT, during planning and again in each
//! task.

use std::{fmt::Debug, sync::Arc};

use arrow::{
    array::RecordBatch,
    datatypes::{Field, Schema, SchemaRef},
};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
    storage::{Location, glob::is_glob, registry::FileSystems},
};
use thalweg_formats::{FileFormat, csv, encode};
use thalweg_graph::table::SinkDescriptor;
use thalweg_plan::sql_type;

use crate::{options::FilesystemOptions, partition};

/// A validated sink with its parsed options and resolved path.
#[derive(Debug)]
pub struct Target {
    pub sink: SinkDescriptor,
    pub options: FilesystemOptions,
    /// The table's root directory.
    pub location: Location,
    /// The input columns, with the table's types.
    pub row_schema: SchemaRef,
    pub conventions: Option<Box<dyn TableConventions>>,
}

/// How the system that owns a table stores values and names partitions, where it differs from this sink.
pub trait TableConventions: Debug + Send + Sync {
    /// Returns the rows as they are stored, with the same schema.
    fn stored_rows(&self, batch: RecordBatch) -> Result<RecordBatch>;

    /// Returns the directory of the partition that this sink calls `folder`.
    fn folder(&self, folder: &str) -> String;
}

impl Target {
    /// Checks that rows with the given schema can be written to the sink, and resolves its path.
    pub fn of(file_systems: &FileSystems, sink: &SinkDescriptor, arriving: &Schema) -> Result<Self> {
        let options = FilesystemOptions::of(&sink.table)?;
        if is_glob(&options.path) {
            return Err(Error::InvalidOption(format!(
                "the path `{}` is a pattern; a sink table needs a single directory",
                options.path
            )));
        }
        let table = sql_type::schema(&sink.table.columns).map_err(|error| Error::Invalid(error.message))?;
        let table = Arc::new(table);
        let (_, in_files) = partition::positions(&table, &sink.table.partition_keys)?;
        if in_files.is_empty() {
            return Err(Error::Invalid(format!(
                "table `{}` is partitioned by all its columns; leave at least one for the files",
                sink.table.path
            )));
        }
        for key in sink.static_partition.keys() {
            if !sink.table.partition_keys.contains(key) {
                return Err(Error::Invalid(format!(
                    "table `{}` is not partitioned by `{key}`",
                    sink.table.path
                )));
            }
        }
        let row_schema = row_schema(sink, &table, arriving)?;
        if options.format == FileFormat::Csv {
            csv::check_columns(&row_schema)?;
            csv::check_writable(TableOptions(&sink.table.options))?;
        } else if !matches!(options.format, FileFormat::Parquet | FileFormat::Json) {
            // An encoder checks its options and columns.
            let stored = table.project(&in_files).map_err(|error| Error::Rows(error.into()))?;
            encode::encoder(options.format, TableOptions(&sink.table.options), &Arc::new(stored))?;
        }
        let location = file_systems.locate(&options.path)?;
        Ok(Self { sink: sink.clone(), options, location, row_schema, conventions: None })
    }
}

/// Returns the table columns that the input provides, by position: either all of them, or all except those in
/// the PARTITION clause.
fn row_schema(sink: &SinkDescriptor, table: &SchemaRef, arriving: &Schema) -> Result<SchemaRef> {
    if arriving.fields().len() == table.fields().len() {
        return Ok(Arc::clone(table));
    }
    let dynamic = table.fields().iter().filter(|field| !sink.static_partition.contains_key(field.name()));
    let dynamic: Vec<Arc<Field>> = dynamic.cloned().collect();
    if arriving.fields().len() == dynamic.len() {
        return Ok(Arc::new(Schema::new(dynamic)));
    }
    Err(Error::Invalid(format!(
        "table `{}` expects {} columns but the rows have {}",
        sink.table.path,
        dynamic.len(),
        arriving.fields().len()
    )))
}
