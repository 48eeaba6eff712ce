//! Builds the results of statements that need no job, such as `SHOW` and `DESCRIBE`.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, RecordBatch, StringArray},
    datatypes::{DataType, Field, Schema, SchemaRef},
};
use thalweg_graph::{SqlError, sql_error::SqlErrorCode};

use super::Outcome;

/// A builder for a result of nullable string columns.
#[derive(Debug)]
pub struct Rows {
    names: Vec<&'static str>,
    columns: Vec<Vec<Option<String>>>,
}

impl Rows {
    /// Creates an empty result with these column names.
    pub fn new(names: &[&'static str]) -> Self {
        Self { names: names.to_vec(), columns: vec![Vec::new(); names.len()] }
    }

    /// Creates a result with a single column.
    pub fn of(name: &'static str, values: impl IntoIterator<Item = String>) -> Self {
        Self { names: vec![name], columns: vec![values.into_iter().map(Some).collect()] }
    }

    /// Appends a row, which must have one value per column.
    pub fn push<const N: usize>(&mut self, row: [Option<String>; N]) {
        for (column, value) in self.columns.iter_mut().zip(row) {
            column.push(value);
        }
    }

    /// Removes the last column.
    pub fn drop_last(&mut self) {
        self.names.pop();
        self.columns.pop();
    }

    /// Converts the rows to an [`Outcome::Rows`].
    pub fn outcome(self) -> Result<Outcome, SqlError> {
        let (schema, batches) = self.batches()?;
        Ok(Outcome::Rows { schema, batches })
    }

    /// Converts the rows to an Arrow schema and batches.
    pub fn batches(self) -> Result<(SchemaRef, Vec<RecordBatch>), SqlError> {
        let fields: Vec<Field> =
            self.names.iter().map(|name| Field::new(*name, DataType::Utf8, true)).collect();
        let schema = Arc::new(Schema::new(fields));
        let arrays = self.columns.into_iter().map(|column| Arc::new(StringArray::from(column)) as ArrayRef);
        let batch = RecordBatch::try_new(Arc::clone(&schema), arrays.collect())
            .map_err(|error| SqlError::new(SqlErrorCode::Internal, error.to_string()))?;
        Ok((schema, vec![batch]))
    }
}
