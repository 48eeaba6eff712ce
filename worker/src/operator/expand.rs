//! Emits several projections of each row, as `GROUPING SETS`, `CUBE` and `ROLLUP` need.

use std::sync::Arc;

use arrow::{
    array::RecordBatch,
    datatypes::{Field, Schema, SchemaRef},
};
use datafusion::{error::Result, physical_plan::ExecutionPlan};

use super::{
    calc::Calc,
    traits::{Next, Operator},
};
use crate::with_schema::with_schema;

/// Runs every batch through each of several calcs and emits all results.
pub struct Expand {
    pub calcs: Vec<Calc>,
    /// The common output schema, as computed by [`schema`].
    pub schema: SchemaRef,
}

/// Returns the common schema of `plans`. A column is nullable if it is nullable in any plan.
pub fn schema(plans: &[Arc<dyn ExecutionPlan>]) -> Option<SchemaRef> {
    let schemas: Vec<SchemaRef> = plans.iter().map(|plan| plan.schema()).collect();
    let nullable = |(at, field): (usize, &Arc<Field>)| {
        let is_nullable = schemas.iter().any(|schema| schema.field(at).is_nullable());
        field.as_ref().clone().with_nullable(is_nullable)
    };
    let fields = schemas.first()?.fields().iter().enumerate().map(nullable);
    Some(Arc::new(Schema::new(fields.collect::<Vec<_>>())))
}

impl Operator for Expand {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        for calc in &mut self.calcs {
            if let Some(computed) = calc.apply(batch.clone())? {
                next.rows(with_schema(&computed, &self.schema)?)?;
            }
        }
        Ok(())
    }
}
