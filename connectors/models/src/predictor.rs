//! The trait of the models that `ML_PREDICT` runs in the worker, and the columns that a model declares.

use arrow::{
    array::{ArrayRef, RecordBatch},
    datatypes::{DataType, Schema},
};
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::{
    model,
    sql_type::{self, SqlType},
};

/// A model that is ready to predict.
pub trait Predictor: Send {
    /// Returns the model's output columns, with a value for each row. May block.
    fn predict(&mut self, inputs: &RecordBatch) -> Result<Vec<ArrayRef>>;
}

/// Returns the input columns and the output columns that a model declares.
pub fn declared_columns(descriptor: &TableDescriptor) -> Result<(Schema, Schema)> {
    let (inputs, outputs) = model::columns(descriptor);
    let schema = |columns| sql_type::schema(columns).map_err(|error| Error::Invalid(error.message));
    Ok((schema(inputs)?, schema(outputs)?))
}

/// Returns the SQL name of a type, for an error.
pub fn type_name(data_type: &DataType) -> String {
    SqlType::from_arrow(data_type).map_or_else(|_| data_type.to_string(), |sql_type| sql_type.to_string())
}
