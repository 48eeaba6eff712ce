//! Evaluates filters on the columns that are constant within a file or a partition.

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::{
    catalog::Session,
    common::{DFSchema, ScalarValue, cast::as_boolean_array},
    datasource::listing::helpers::expr_applicable_for_cols,
    error::DataFusionError,
    logical_expr::{Expr, utils::conjunction},
};
use thalweg_connector_core::error::Result;
use thalweg_plan::short_circuit::{as_condition, short_circuit};

/// Returns whether a filter reads only these columns, and always gives the same result for them.
pub fn is_on_columns(filter: &Expr, columns: &[String]) -> bool {
    !columns.is_empty()
        && expr_applicable_for_cols(&Vec::from_iter(columns.iter().map(String::as_str)), filter)
}

/// Returns whether each row of `values` passes those of the filters that read only the columns of `schema`.
pub fn passing(
    session: &dyn Session,
    schema: &SchemaRef,
    values: &[&[ScalarValue]],
    filters: &[Expr],
) -> Result<Vec<bool>> {
    let names: Vec<String> = schema.fields().iter().map(|field| field.name().clone()).collect();
    let filter = conjunction(filters.iter().filter(|filter| is_on_columns(filter, &names)).cloned());
    let Some(filter) = filter.filter(|_| !values.is_empty()) else { return Ok(vec![true; values.len()]) };
    let filter = session.create_physical_expr(filter, &DFSchema::try_from(Arc::clone(schema))?)?;
    let filter = as_condition(&short_circuit(filter, schema)?);
    let column = |index: usize| ScalarValue::iter_to_array(values.iter().map(|row| row[index].clone()));
    let columns = (0..names.len()).map(column).collect::<Result<_, _>>()?;
    let constants = RecordBatch::try_new(Arc::clone(schema), columns).map_err(DataFusionError::from)?;
    let passed = filter.evaluate(&constants)?.into_array(values.len())?;
    Ok(as_boolean_array(&passed)?.iter().map(|passed| passed == Some(true)).collect())
}
