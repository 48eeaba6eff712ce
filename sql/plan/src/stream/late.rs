//! The schema of reported late rows, and the logical node that produces all late rows of a job.

use std::{cmp::Ordering, fmt, sync::Arc};

use datafusion::{
    arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit},
    common::{DFSchema, DFSchemaRef, Result, internal_err},
    logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore},
};

/// Returns the schema of a late row: the operator that dropped it, its event time, the watermark at that
/// moment, and its columns as a JSON object.
pub fn late_columns() -> SchemaRef {
    let time = DataType::Timestamp(TimeUnit::Millisecond, None);
    Arc::new(Schema::new(vec![
        Field::new("operator", DataType::Utf8, false),
        Field::new("event_time", time.clone(), false),
        Field::new("watermark", time, true),
        Field::new("content", DataType::Utf8, false),
    ]))
}

/// A leaf that produces the late rows of all operators in a job. It is the source of the insert into the late
/// rows table.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LateRowsNode {
    schema: DFSchemaRef,
}

impl LateRowsNode {
    /// Creates the node with the schema of [`late_columns`].
    pub fn try_new() -> Result<Self> {
        Ok(Self { schema: Arc::new(DFSchema::try_from(late_columns())?) })
    }
}

/// All instances are equal.
impl PartialOrd for LateRowsNode {
    fn partial_cmp(&self, _: &Self) -> Option<Ordering> {
        Some(Ordering::Equal)
    }
}

impl UserDefinedLogicalNodeCore for LateRowsNode {
    fn name(&self) -> &str {
        "LateRows"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        Vec::new()
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LateRows")
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        if !exprs.is_empty() || !inputs.is_empty() {
            return internal_err!("the late rows node must have no inputs or expressions");
        }
        Ok(self.clone())
    }
}
