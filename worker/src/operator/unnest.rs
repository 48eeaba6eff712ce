//! `UNNEST`: repeats each row for every element of an array or map column.

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::error::Result;

use super::{
    sub_plan::SubPlan,
    traits::{Next, Operator},
};
use crate::{unnest::Unnesting, with_schema::with_schema};

const BATCH_ROWS: usize = 8192;

/// Computes an unnest plan for each batch.
pub struct Unnest {
    plan: SubPlan,
    /// `None` if only DataFusion can run the plan.
    unnesting: Option<Unnesting>,
    schema: SchemaRef,
}

impl Unnest {
    /// Creates the operator, whose rows have `schema`.
    pub fn new(plan: SubPlan, schema: SchemaRef) -> Self {
        Self { unnesting: Unnesting::of(plan.plan().as_ref()), plan, schema }
    }
}

impl Operator for Unnest {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let plan = self.plan.plan();
        let Some(unnesting) = &self.unnesting else {
            return self.plan.run(plan, vec![vec![batch]])?.into_iter().try_for_each(|rows| next.rows(rows));
        };
        let batch = with_schema(&batch, &plan.children()[0].schema())?;
        unnesting
            .expand(&batch, BATCH_ROWS)
            .try_for_each(|rows| next.rows(with_schema(&rows?, &self.schema)?))
    }
}
