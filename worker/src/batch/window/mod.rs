//! Ranks, running sums and running counts over sorted rows, a batch at a time. DataFusion computes each row's
//! frame by itself, and keeps all other window functions.

mod boundaries;
mod running;

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::{
    error::Result,
    execution::async_try_stream,
    physical_expr::PhysicalExprRef,
    physical_plan::{ExecutionPlan as _, InputOrderMode, windows::BoundedWindowAggExec},
};
use futures::{StreamExt as _, TryStreamExt as _};

use self::{
    boundaries::Boundaries,
    running::{Column, Running},
};
use super::{
    node::{BatchOperator, Plan, open},
    run::{Batches, Output, Run},
};

/// Appends a column for each call to its input.
#[derive(Clone)]
pub struct Window {
    partition_by: Vec<PhysicalExprRef>,
    order_by: Vec<PhysicalExprRef>,
    calls: Vec<Running>,
    schema: SchemaRef,
}

/// A batch whose rows from `open_from` on may have more peers, which their frames would include.
struct Waiting {
    batch: RecordBatch,
    columns: Vec<Column>,
    open_from: usize,
}

impl Window {
    /// Returns `None` unless all calls are computed here, over the same keys.
    pub fn of(node: &BoundedWindowAggExec) -> Option<Self> {
        let (first, input) = (node.window_expr().first()?, node.input().schema());
        let calls = node.window_expr().iter().map(|call| {
            let has_same_keys =
                call.partition_by() == first.partition_by() && call.order_by() == first.order_by();
            Running::of(call.as_ref(), &input).filter(|_| has_same_keys)
        });
        let calls = calls.collect::<Option<_>>()?;
        let partition_by = first.partition_by().to_vec();
        let order_by: Vec<_> = first.order_by().iter().map(|key| Arc::clone(&key.expr)).collect();
        let mut types = partition_by.iter().chain(&order_by).map(|key| key.data_type(&input));
        let applies = node.input_order_mode == InputOrderMode::Sorted
            && types.all(|key| key.is_ok_and(|key| !key.is_floating() && !key.is_nested() && !key.is_null()));
        applies.then(|| Self { partition_by, order_by, calls, schema: node.schema() })
    }

    async fn compute(mut self, mut input: Batches, run: Run, output: &mut Output) -> Result<()> {
        let (mut partitions, mut orders) =
            (Boundaries::new(&self.partition_by), Boundaries::new(&self.order_by));
        let (mut waiting, waits) = (Vec::<Waiting>::new(), self.calls.iter().any(Running::includes_peers));
        while let Some(batch) = input.try_next().await? {
            if batch.num_rows() == 0 {
                continue;
            }
            let busy = run.busy();
            let partitions = partitions.starts(&batch)?;
            let peers = &partitions | &orders.starts(&batch)?;
            let columns = self.calls.iter_mut().map(|call| call.compute(&batch, &partitions, &peers));
            let columns = columns.collect::<Result<Vec<_>>>()?;
            drop(busy);
            let open_from = (0..peers.len()).rfind(|row| peers.value(*row));
            if open_from.is_some() {
                self.emit(&mut waiting, Some(&columns).filter(|_| !peers.value(0)), output).await?;
            }
            waiting.push(Waiting { batch, columns, open_from: open_from.unwrap_or(0) });
            if !waits {
                self.emit(&mut waiting, None, output).await?;
            }
        }
        self.emit(&mut waiting, None, output).await
    }

    /// Emits the waiting batches. Their last peers end with them, or with the first rows of `next`.
    async fn emit(
        &self,
        waiting: &mut Vec<Waiting>,
        next: Option<&Vec<Column>>,
        output: &mut Output,
    ) -> Result<()> {
        let Some(last) = waiting.last() else { return Ok(()) };
        let (source, row) = next.map_or((&last.columns, last.batch.num_rows() - 1), |next| (next, 0));
        let finals: Vec<_> = source.iter().map(|column| column.get(row)).collect();
        for Waiting { batch, columns, open_from } in waiting.drain(..) {
            let mut arrays = batch.columns().to_vec();
            for ((mut column, call), value) in columns.into_iter().zip(&self.calls).zip(&finals) {
                if call.includes_peers() {
                    column.fill_from(open_from, *value);
                }
                arrays.push(column.into_array(self.schema.field(arrays.len()).data_type()));
            }
            output.emit(RecordBatch::try_new(Arc::clone(&self.schema), arrays)?).await;
        }
        Ok(())
    }
}

impl BatchOperator for Window {
    fn name(&self) -> &'static str {
        "Window"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let (window, input) = (self.clone(), open(&inputs[0], &run)?);
        Ok(async_try_stream(|mut output| async move { window.compute(input, run, &mut output).await })
            .boxed())
    }
}
