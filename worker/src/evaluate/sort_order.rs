//! Evaluates the `ORDER BY` keys of Top-N and of a query's final result.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, RecordBatch},
    compute::{SortColumn, SortOptions},
    row::{RowConverter, Rows, SortField},
};
use datafusion::{
    error::Result,
    physical_expr::{PhysicalExpr, ScalarFunctionExpr},
};
use thalweg_plan::{canonical_floats::Canonical, functions::window::time_attributes::ARRIVAL};

/// A list of sort expressions with their directions, most significant first.
pub struct SortOrder {
    parts: Vec<(Arc<dyn PhysicalExpr>, SortOptions)>,
}

impl SortOrder {
    /// Creates an order from `parts`, which may be empty.
    pub fn new(parts: Vec<(Arc<dyn PhysicalExpr>, SortOptions)>) -> Self {
        Self { parts }
    }

    /// Removes a last key `arrival() DESC`, which only orders rows in one batch. Returns whether it did.
    pub fn take_newest_first(&mut self) -> bool {
        self.parts.pop_if(|(key, options)| is_newest_first(key, *options)).is_some()
    }

    /// Returns whether there are no sort keys, so that all rows tie.
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Creates a converter to byte strings that compare in this order, or `None` for an empty order.
    pub fn converter(&self, schema: &arrow::datatypes::Schema) -> Result<Option<RowConverter>> {
        if self.is_empty() {
            return Ok(None);
        }
        let field = |(expr, options): &(Arc<dyn PhysicalExpr>, SortOptions)| {
            Ok(SortField::new_with_options(expr.data_type(schema)?, *options))
        };
        Ok(Some(RowConverter::new(self.parts.iter().map(field).collect::<Result<_>>()?)?))
    }

    /// Encodes the sort key of each row with the result of [`Self::converter`].
    pub fn keys(&self, converter: &mut Option<RowConverter>, rows: &RecordBatch) -> Result<Option<Rows>> {
        let Some(converter) = converter else { return Ok(None) };
        let columns: Vec<ArrayRef> = self.columns(rows)?.into_iter().map(|column| column.values).collect();
        Ok(Some(converter.convert_columns(&columns)?))
    }

    /// Evaluates the sort keys in the form that Arrow's `lexsort` takes.
    pub fn columns(&self, rows: &RecordBatch) -> Result<Vec<SortColumn>> {
        let column = |(expr, options): &(Arc<dyn PhysicalExpr>, SortOptions)| {
            let values = Canonical::Key.column(&expr.evaluate(rows)?.into_array(rows.num_rows())?)?;
            Ok(SortColumn { values, options: Some(*options) })
        };
        self.parts.iter().map(column).collect()
    }
}

/// Returns whether a sort key is `arrival() DESC`.
pub fn is_newest_first(key: &Arc<dyn PhysicalExpr>, options: SortOptions) -> bool {
    options.descending && key.downcast_ref::<ScalarFunctionExpr>().is_some_and(|call| call.name() == ARRIVAL)
}
