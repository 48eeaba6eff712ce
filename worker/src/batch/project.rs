//! Puts our own [kernels](crate::expressions) into projections and the arguments of aggregates.

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, RecordBatchOptions},
    datatypes::Schema,
};
use datafusion::{
    error::Result,
    physical_expr::PhysicalExprRef,
    physical_plan::{aggregates::AggregateExec, projection::ProjectionExec},
};
use futures::StreamExt as _;

use super::{
    keys,
    node::{BatchOperator, OperatorExec, Plan, open},
    run::{Batches, Run},
};
use crate::expressions::lower;

/// Like [`lower`] for several expressions. Returns `None` if none changes.
fn lower_all(expressions: &[PhysicalExprRef], input: &Schema) -> Result<Option<Vec<PhysicalExprRef>>> {
    let lowered = expressions.iter().map(|expression| lower(Arc::clone(expression), input));
    let lowered = lowered.collect::<Result<Vec<_>>>()?;
    Ok(lowered.iter().zip(expressions).any(|(new, old)| !Arc::ptr_eq(new, old)).then_some(lowered))
}

/// Returns a node that computes the projection faster, if there is one.
pub fn lower_projection(projection: &ProjectionExec, node: &Plan) -> Result<Option<Plan>> {
    let (input, columns) = (projection.input(), projection.projection_expr().expr_iter().collect::<Vec<_>>());
    let columns = lower_all(&columns, &input.schema())?;
    let project = |columns| Project { columns, schema: node.schema() };
    Ok(columns.map(|columns| OperatorExec::plan(project(columns), vec![Arc::clone(input)], node)))
}

/// Returns the aggregate with lowered arguments, if that changes it.
pub fn lower_arguments(aggregate: &AggregateExec) -> Result<Option<AggregateExec>> {
    let (mut functions, mut has_changed) = (aggregate.aggr_expr().to_vec(), false);
    for function in functions.iter_mut().filter(|function| function.order_bys().is_empty()) {
        let arguments = lower_all(&function.expressions(), &aggregate.input_schema())?;
        if let Some(lowered) =
            arguments.and_then(|arguments| function.with_new_expressions(arguments, Vec::new()))
        {
            (*function, has_changed) = (Arc::new(lowered), true);
        }
    }
    Ok(has_changed.then(|| aggregate.with_new_aggr_exprs(functions)))
}

/// A projection whose expressions DataFusion does not know, and so could not derive an order from.
#[derive(Clone)]
struct Project {
    columns: Vec<PhysicalExprRef>,
    schema: Arc<Schema>,
}

impl BatchOperator for Project {
    fn name(&self) -> &'static str {
        "Project"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let (input, Self { columns, schema }) = (open(&inputs[0], &run)?, self.clone());
        let project = move |batch: Result<RecordBatch>| {
            let (batch, _busy) = (batch?, run.busy());
            let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
            Ok(RecordBatch::try_new_with_options(
                Arc::clone(&schema),
                keys::columns(&columns, &batch)?,
                &options,
            )?)
        };
        Ok(input.map(project).boxed())
    }
}
