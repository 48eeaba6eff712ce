//! Evaluates the key expressions of keyed operators.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use datafusion::{error::Result, physical_expr::PhysicalExpr};
use thalweg_plan::canonical_floats::Canonical;

/// Evaluates `keys` on `rows`, returning one column per expression. Equal floats get equal bits.
pub fn evaluated(keys: &[Arc<dyn PhysicalExpr>], rows: &RecordBatch) -> Result<Vec<ArrayRef>> {
    keys.iter().map(|key| Canonical::Key.column(&key.evaluate(rows)?.into_array(rows.num_rows())?)).collect()
}
