//! Selects the fields of an Avro file that a scan reads, and converts them to the table's columns.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray, RecordBatch, RecordBatchOptions, new_null_array},
    datatypes::{DataType, FieldRef, Fields, Int64Type, Schema, SchemaRef},
    error::ArrowError,
};
use thalweg_connector_core::error::Result;

use super::{calendar::Calendar, header::Header};
use crate::schema;

/// The fields to decode from one file.
pub struct FieldSelection {
    /// Positions in the amended schema. There is at least one, to count the rows by.
    pub projection: Vec<usize>,
    /// The wanted columns and fields that the file lacks.
    pub missing: Vec<String>,
    /// For each wanted column, its index in `projection`.
    sources: Vec<Option<usize>>,
    wanted: SchemaRef,
    /// See [`Header::record_branch`].
    record_branch: Option<i64>,
}

impl FieldSelection {
    /// Finds the columns `wanted` of `table` among the fields `file`.
    pub fn of(url: &str, header: &Header, file: &Fields, table: &Schema, wanted: SchemaRef) -> Result<Self> {
        // Avro has fewer types than SQL (a `TINYINT` is written as `int`), so it is each value that must fit
        // its column, not the type.
        let untyped: Fields =
            file.iter().map(|field| schema::map_leaves(field, &|_| DataType::Null)).collect();
        let missing = schema::check_columns(url, &Schema::new(untyped), table, &wanted)?;
        let positions = schema::match_columns(file, table.fields());
        let added = usize::from(header.record_branch.is_some());
        let mut projection: Vec<usize> = (0..added).collect();
        let select = |column: &FieldRef| {
            projection.push(added + positions[table.fields().find(column.name())?.0]?);
            Some(projection.len() - 1)
        };
        let sources = wanted.fields().iter().map(select).collect();
        if projection.is_empty() {
            projection.push(0);
        }
        Ok(Self { projection, missing, sources, wanted, record_branch: header.record_branch })
    }

    /// Converts a batch of the projected fields to the wanted columns.
    pub fn convert(&self, batch: &RecordBatch, calendar: Calendar) -> Result<RecordBatch, ArrowError> {
        if let Some(record) = self.record_branch
            && batch.column(0).as_primitive::<Int64Type>().values().iter().any(|branch| *branch != record)
        {
            return Err(ArrowError::AvroError(
                "a row is not the first record of the file's union".to_owned(),
            ));
        }
        let leaf = |array: &ArrayRef, to: &DataType| calendar.read(array, to);
        let columns = self.wanted.fields().iter().zip(&self.sources).map(|(field, source)| match source {
            Some(index) => schema::convert(batch.column(*index), field.data_type(), &leaf),
            None => Ok(new_null_array(field.data_type(), batch.num_rows())),
        });
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        RecordBatch::try_new_with_options(
            Arc::clone(&self.wanted),
            columns.collect::<Result<_, _>>()?,
            &options,
        )
    }
}
