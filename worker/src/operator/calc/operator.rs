//! The `Calc` operator.

use std::sync::Arc;

use arrow::array::RecordBatch;
use datafusion::{
    error::{DataFusionError, Result},
    physical_plan::{ExecutionPlan, empty::EmptyExec, filter::FilterExec, projection::ProjectionExec},
};

use super::{
    narrow::narrow,
    share::share,
    step::{Projection, Step},
};
use crate::operator::traits::{Next, Operator};

/// Applies a sequence of filters and projections to each batch.
pub struct Calc {
    pub(super) steps: Vec<Step>,
}

impl Calc {
    /// Collects the steps of a plan that consists of filters and projections over an `EmptyExec`.
    pub fn of(plan: &Arc<dyn ExecutionPlan>) -> Result<Self> {
        let mut steps = narrow(share(steps(plan)?)?)?;
        steps.iter_mut().try_for_each(Step::lower)?;
        Ok(Self { steps })
    }

    /// Runs all steps on a batch. Returns `None` if a filter rejects every row.
    pub fn apply(&self, mut batch: RecordBatch) -> Result<Option<RecordBatch>> {
        for step in &self.steps {
            let Some(rows) = step.apply(&batch)? else { return Ok(None) };
            batch = rows;
        }
        Ok(Some(batch))
    }
}

fn steps(plan: &Arc<dyn ExecutionPlan>) -> Result<Vec<Step>> {
    let (input, step) = if let Some(filter) = plan.downcast_ref::<FilterExec>() {
        let kept = Projection::identity(filter.input().schema());
        (filter.input(), Step::Filter { predicate: Arc::clone(filter.predicate()), kept })
    } else if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        let (input, exprs) = (projection.input(), projection.projection_expr().expr_iter().collect());
        (input, Step::Project(Projection { input: input.schema(), exprs, schema: plan.schema() }))
    } else if plan.is::<EmptyExec>() {
        return Ok(Vec::new());
    } else {
        return Err(DataFusionError::Plan(format!("operator {} is not supported in a calc", plan.name())));
    };
    let mut steps = steps(input)?;
    steps.push(step);
    Ok(steps)
}

impl Operator for Calc {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        match self.apply(batch)? {
            Some(batch) => next.rows(batch),
            None => Ok(()),
        }
    }
}
