//! Predicts with a version of a model that was trained here.

use arrow::{
    array::{ArrayRef, RecordBatch},
    datatypes::{Field, Schema},
};
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::table::TableDescriptor;
use thalweg_ml::Model;
use thalweg_plan::model::is_same_kind;

use crate::predictor::{Predictor, declared_columns, type_name};

/// Reads a version, and checks that it has the columns that `descriptor` declares.
pub fn load(descriptor: &TableDescriptor, json: &str) -> Result<Model> {
    let model = Model::from_json(json).map_err(invalid)?;
    let (inputs, outputs) = declared_columns(descriptor)?;
    check("INPUT", &inputs, &model.input_columns())?;
    check("OUTPUT", &outputs, &model.output_columns())?;
    Ok(model)
}

/// Names count, because a retraining with the features in another order would silently swap them.
fn check(clause: &str, declared: &Schema, trained: &[Field]) -> Result<()> {
    let declared: Vec<Field> = declared.fields().iter().map(|field| field.as_ref().clone()).collect();
    let fits = |(one, other): (&Field, &Field)| {
        one.name() == other.name() && is_same_kind(one.data_type(), other.data_type())
    };
    if declared.len() == trained.len() && declared.iter().zip(trained).all(fits) {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "it was trained with {clause} ({}), but is declared with {clause} ({}); declare it again, with \
         only its `path`",
        list(trained),
        list(&declared)
    )))
}

fn list(fields: &[Field]) -> String {
    let column = |field: &Field| format!("{} {}", field.name(), type_name(field.data_type()));
    fields.iter().map(column).collect::<Vec<_>>().join(", ")
}

impl Predictor for Model {
    fn predict(&mut self, inputs: &RecordBatch) -> Result<Vec<ArrayRef>> {
        Model::predict(self, inputs.columns(), inputs.num_rows()).map_err(invalid)
    }
}

fn invalid(error: thalweg_library::Error) -> Error {
    Error::Invalid(error.to_string())
}
