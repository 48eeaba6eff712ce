//! Ranks, counts and sums over sorted rows, a batch at a time. DataFusion computes each row's frame by itself,
//! and keeps all other window functions.

mod boundaries;
mod running;
mod calls;
mod backlog;
mod contenders;
mod top_rows;

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, RecordBatchOptions},
    datatypes::{Schema, SchemaRef},
};
use datafusion::{
    error::Result,
    execution::async_try_stream,
    physical_expr::PhysicalExprRef,
    physical_plan::{
        InputOrderMode,
        windows::{BoundedWindowAggExec, WindowAggExec},
    },
};
use futures::{StreamExt as _, TryStreamExt as _};

pub use self::top_rows::TopRows;
use self::{
    backlog::Backlog,
    boundaries::Boundaries,
    calls::Calls,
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
    /// The input columns, and those of the calls that do not wait for the last peer.
    backlog_schema: SchemaRef,
}

/// A batch whose rows from `open_from` on may have more peers, which their frames would include.
struct Waiting {
    batch: RecordBatch,
    columns: Vec<Column>,
    open_from: usize,
    /// The later batches that have only such peers.
    backlog: Backlog,
}

impl Window {
    /// Returns `None` unless the node is a window over sorted rows whose calls are all computed here.
    pub fn of(node: &Plan) -> Option<Self> {
        let calls = match node.downcast_ref::<BoundedWindowAggExec>() {
            Some(bounded) if bounded.input_order_mode == InputOrderMode::Sorted => bounded.window_expr(),
            _ => node.downcast_ref::<WindowAggExec>()?.window_expr(),
        };
        let (input, schema) = (node.children()[0].schema(), node.schema());
        let Calls { partition_by, order_by, calls, has_plain_order } = Calls::of(calls, &input)?;
        let (passed, results) = schema.fields().split_at(input.fields().len());
        let ready = results.iter().zip(&calls).filter(|(_, call)| !call.includes_peers());
        let fields: Vec<_> = passed.iter().chain(ready.map(|(field, _)| field)).cloned().collect();
        let order_by = order_by.into_iter().map(|key| key.expr).collect();
        let backlog_schema = Arc::new(Schema::new(fields));
        has_plain_order.then_some(Self { partition_by, order_by, calls, schema, backlog_schema })
    }

    async fn compute(mut self, mut input: Batches, run: Run, output: &mut Output) -> Result<()> {
        let (mut partitions, mut orders) =
            (Boundaries::new(&self.partition_by), Boundaries::new(&self.order_by));
        let (mut waiting, waits) = (None::<Waiting>, self.calls.iter().any(Running::includes_peers));
        while let Some(batch) = input.try_next().await? {
            if batch.num_rows() == 0 {
                continue;
            }
            let busy = run.busy();
            let partitions = partitions.starts(&batch)?;
            let peers = &partitions | &orders.starts(&batch)?;
            if let Some(waiting) = &mut waiting
                && peers.count_set_bits() == 0
            {
                waiting.backlog.push(&self.add_peers(&batch)?, &run)?;
                continue;
            }
            let before = self.last_values();
            let columns = self.calls.iter_mut().map(|call| call.compute(&batch, &partitions, &peers));
            let columns = columns.collect::<Result<Vec<_>>>()?;
            drop(busy);
            if !waits {
                output.emit(self.with_columns(&batch, columns)?).await;
                continue;
            }
            let finals =
                if peers.value(0) { before } else { columns.iter().map(|column| column.get(0)).collect() };
            self.emit(waiting, &finals, output).await?;
            let open_from = (0..peers.len()).rfind(|row| peers.value(*row)).unwrap_or(0);
            waiting = Some(Waiting {
                batch,
                columns,
                open_from,
                backlog: Backlog::new(&self.backlog_schema, &run),
            });
        }
        drop(input);
        self.emit(waiting, &self.last_values(), output).await
    }

    fn last_values(&self) -> Vec<Option<i128>> {
        self.calls.iter().map(Running::last).collect()
    }

    /// Adds a batch whose rows are all peers of the last one, and returns it for the backlog.
    fn add_peers(&mut self, batch: &RecordBatch) -> Result<RecordBatch> {
        let mut arrays = batch.columns().to_vec();
        for call in &mut self.calls {
            if let Some(column) = call.add_peers(batch)? {
                arrays.push(column.into_array(self.backlog_schema.field(arrays.len()).data_type()));
            }
        }
        // `COUNT(*)` needs no input column.
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        Ok(RecordBatch::try_new_with_options(Arc::clone(&self.backlog_schema), arrays, &options)?)
    }

    /// Emits the waiting rows, given each call's value for their last peer.
    async fn emit(
        &self,
        waiting: Option<Waiting>,
        finals: &[Option<i128>],
        output: &mut Output,
    ) -> Result<()> {
        let Some(Waiting { batch, mut columns, open_from, backlog }) = waiting else { return Ok(()) };
        let open = || (0..self.calls.len()).filter(|call| self.calls[*call].includes_peers());
        open().for_each(|call| columns[call].fill_from(open_from, finals[call]));
        output.emit(self.with_columns(&batch, columns)?).await;
        let (first_result, mut backlog) = (batch.num_columns(), backlog.into_stream());
        while let Some(batch) = backlog.try_next().await? {
            let (_, mut arrays, rows) = batch.into_parts();
            for call in open() {
                let data_type = self.schema.field(first_result + call).data_type();
                arrays
                    .insert(first_result + call, Column::repeated(finals[call], rows).into_array(data_type));
            }
            output.emit(RecordBatch::try_new(Arc::clone(&self.schema), arrays)?).await;
        }
        Ok(())
    }

    fn with_columns(&self, batch: &RecordBatch, columns: Vec<Column>) -> Result<RecordBatch> {
        let mut arrays = batch.columns().to_vec();
        for column in columns {
            arrays.push(column.into_array(self.schema.field(arrays.len()).data_type()));
        }
        Ok(RecordBatch::try_new(Arc::clone(&self.schema), arrays)?)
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
