//! Stateless filters and projections, like Flink's `Calc`.

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, RecordBatchOptions},
    compute::filter_record_batch,
    datatypes::SchemaRef,
};
use datafusion::{
    common::tree_node::{Transformed, TransformedResult as _, TreeNode as _},
    error::{DataFusionError, Result},
    physical_expr::{PhysicalExpr, expressions::Column, utils::collect_columns},
    physical_plan::{ExecutionPlan, empty::EmptyExec, filter::FilterExec, projection::ProjectionExec},
};

use super::{
    link::{Next, Operator},
    predicate::mask,
};

/// Applies a sequence of filters and projections to each batch.
pub struct Calc {
    steps: Vec<Step>,
}

enum Step {
    /// Keeps the rows for which the predicate is true. Only `used_columns`, which the following projection
    /// reads, are copied.
    Filter {
        predicate: Arc<dyn PhysicalExpr>,
        used_columns: Option<Vec<usize>>,
    },
    Project {
        exprs: Vec<Arc<dyn PhysicalExpr>>,
        schema: SchemaRef,
    },
}

impl Calc {
    /// Collects the steps of a plan that consists of filters and projections over an `EmptyExec`.
    pub fn of(plan: &Arc<dyn ExecutionPlan>) -> Result<Self> {
        let mut steps = Vec::new();
        collect(plan, &mut steps)?;
        for at in 1..steps.len() {
            let (before, rest) = steps.split_at_mut(at);
            if let (Some(Step::Filter { used_columns, .. }), Step::Project { exprs, .. }) =
                (before.last_mut(), &mut rest[0])
            {
                *used_columns = Some(narrow(exprs)?);
            }
        }
        Ok(Self { steps })
    }
}

fn collect(plan: &Arc<dyn ExecutionPlan>, steps: &mut Vec<Step>) -> Result<()> {
    if let Some(filter) = plan.downcast_ref::<FilterExec>() {
        collect(filter.input(), steps)?;
        steps.push(Step::Filter { predicate: Arc::clone(filter.predicate()), used_columns: None });
        return Ok(());
    }
    if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        collect(projection.input(), steps)?;
        let exprs = projection.expr().iter().map(|column| Arc::clone(&column.expr)).collect();
        steps.push(Step::Project { exprs, schema: projection.schema() });
        return Ok(());
    }
    match plan.is::<EmptyExec>() {
        true => Ok(()),
        false => Err(DataFusionError::Plan(format!("operator {} is not supported in a calc", plan.name()))),
    }
}

/// Returns the columns that `exprs` read, and rewrites `exprs` to index into that list.
fn narrow(exprs: &mut [Arc<dyn PhysicalExpr>]) -> Result<Vec<usize>> {
    let mut used_columns: Vec<usize> =
        exprs.iter().flat_map(collect_columns).map(|column| column.index()).collect();
    used_columns.sort_unstable();
    used_columns.dedup();
    for expr in exprs {
        *expr = Arc::clone(expr)
            .transform(|node| {
                let Some(column) = node.downcast_ref::<Column>() else { return Ok(Transformed::no(node)) };
                let index = used_columns.binary_search(&column.index()).unwrap_or_default();
                Ok(Transformed::yes(Arc::new(Column::new(column.name(), index)) as _))
            })
            .data()?;
    }
    Ok(used_columns)
}

impl Calc {
    /// Runs all steps on a batch. Returns `None` if a filter rejects every row.
    pub fn apply(&self, mut batch: RecordBatch) -> Result<Option<RecordBatch>> {
        for step in &self.steps {
            batch = match step {
                Step::Filter { predicate, used_columns } => {
                    let mask = mask(predicate, &batch)?;
                    let batch = match used_columns {
                        Some(used_columns) => batch.project(used_columns)?,
                        None => batch,
                    };
                    match mask.true_count() {
                        0 => return Ok(None),
                        all if all == batch.num_rows() => batch,
                        _ => filter_record_batch(&batch, &mask)?,
                    }
                }
                Step::Project { exprs, schema } => {
                    let rows = batch.num_rows();
                    let columns = exprs.iter().map(|expr| expr.evaluate(&batch)?.into_array(rows));
                    let columns = columns.collect::<Result<Vec<_>>>()?;
                    let options = RecordBatchOptions::new().with_row_count(Some(rows));
                    RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)?
                }
            };
        }
        Ok(Some(batch))
    }
}

impl Operator for Calc {
    fn rows(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        match self.apply(batch)? {
            Some(batch) => next.rows(batch),
            None => Ok(()),
        }
    }
}
