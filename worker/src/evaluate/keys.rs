//! Evaluates the key expressions of keyed operators.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use datafusion::{error::Result, physical_expr::PhysicalExpr};

/// Evaluates `keys` on `rows`, returning one column per expression.
pub fn evaluated(keys: &[Arc<dyn PhysicalExpr>], rows: &RecordBatch) -> Result<Vec<ArrayRef>> {
    keys.iter().map(|key| key.evaluate(rows)?.into_array(rows.num_rows())).collect()
}
