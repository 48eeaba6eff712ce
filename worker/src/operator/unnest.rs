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
    /// A batch with more output, and where that starts.
    pending: Option<(RecordBatch, (usize, usize))>,
}

impl Unnest {
    /// Creates the operator, whose rows have `schema`.
    pub fn new(plan: SubPlan, schema: SchemaRef) -> Self {
        Self { unnesting: Unnesting::of(plan.plan().as_ref()), plan, schema, pending: None }
    }
}

impl Operator for Unnest {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let plan = self.plan.plan();
        if self.unnesting.is_none() {
            return self.plan.run(plan, vec![vec![batch]])?.into_iter().try_for_each(|rows| next.rows(rows));
        }
        self.pending = Some((with_schema(&batch, &plan.children()[0].schema())?, (0, 0)));
        self.emit_more(next)
    }

    fn has_more(&self) -> bool {
        self.pending.is_some()
    }

    fn emit_more(&mut self, next: &mut Next<'_>) -> Result<()> {
        let (Some(unnesting), Some((batch, start))) = (&self.unnesting, self.pending.take()) else {
            return Ok(());
        };
        let Some((rows, rest)) = unnesting.expand_from(&batch, BATCH_ROWS, start).next() else {
            return Ok(());
        };
        self.pending = (rest.0 < batch.num_rows()).then_some((batch, rest));
        next.rows(with_schema(&rows?, &self.schema)?)
    }
}
