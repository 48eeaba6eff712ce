//! A filter whose later conditions see only the rows that pass the earlier ones.

use std::sync::Arc;

use arrow::{array::RecordBatch, compute::filter_record_batch, datatypes::SchemaRef};
use datafusion::{
    error::Result,
    physical_expr::PhysicalExprRef,
    physical_plan::{ExecutionPlan as _, filter::FilterExec},
};
use futures::StreamExt as _;
use thalweg_plan::fallible::may_fail;

use super::{
    node::{BatchOperator, Plan, coalesced, open},
    run::{Batches, Run},
};
use crate::{evaluate::predicate::mask, expressions::lower};

/// Keeps the rows for which the predicate is true.
#[derive(Clone)]
pub struct Filter {
    predicate: PhysicalExprRef,
    columns: Vec<usize>,
    schema: SchemaRef,
    fetch: Option<usize>,
}

impl Filter {
    /// Returns `None` if no row can make the predicate fail.
    pub fn of(node: &FilterExec) -> Result<Option<Self>> {
        let input = node.input().schema();
        if !may_fail(node.predicate(), &input) {
            return Ok(None);
        }
        let columns = match node.projection() {
            Some(kept) => kept.to_vec(),
            None => (0..input.fields().len()).collect(),
        };
        let predicate = lower(Arc::clone(node.predicate()), &input)?;
        Ok(Some(Self { predicate, columns, schema: node.schema(), fetch: node.fetch() }))
    }
}

impl BatchOperator for Filter {
    fn name(&self) -> &'static str {
        "Filter"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let Self { predicate, columns, schema, fetch } = self.clone();
        let filtering = run.clone();
        let keep = move |batch: Result<RecordBatch>| -> Result<RecordBatch> {
            let batch = batch?;
            let _busy = filtering.busy();
            Ok(filter_record_batch(&batch.project(&columns)?, &mask(&predicate, &batch)?)?)
        };
        Ok(coalesced(open(&inputs[0], &run)?.map(keep).boxed(), schema, fetch, &run))
    }
}
