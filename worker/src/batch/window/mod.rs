//! Window functions over sorted rows, a batch at a time. DataFusion's nodes work row by row, and cannot spill.
//!
//! A batch waits until the rows of its frames have arrived. Its frames then become two arrays of row numbers,
//! from which a kernel computes each call. Only the waiting batches and the arguments that frames still
//! reach are kept, and both can spill.

mod backlog;
mod boundaries;
mod range;
mod bound;
mod kernel;
mod ranking;
mod nth_value;
mod moving;
mod states;
mod aggregate;
mod calls;
mod evaluator;
mod contenders;
mod top_rows;

use arrow::datatypes::SchemaRef;
use datafusion::{
    error::Result,
    execution::async_try_stream,
    physical_plan::{
        InputOrderMode,
        windows::{BoundedWindowAggExec, WindowAggExec},
    },
};
use futures::{StreamExt as _, TryStreamExt as _};

pub use self::top_rows::TopRows;
use self::{calls::Calls, evaluator::Evaluator};
use super::{
    node::{BatchOperator, Plan, open},
    run::{Batches, Output, Run},
};

/// Appends a column for each call to its input.
pub struct Window {
    calls: Calls,
    schema: SchemaRef,
}

impl Window {
    /// Returns `None` unless the node is a window over sorted rows whose calls are all computed here.
    pub fn of(node: &Plan) -> Option<Self> {
        let calls = match node.downcast_ref::<BoundedWindowAggExec>() {
            Some(bounded) if bounded.input_order_mode == InputOrderMode::Sorted => bounded.window_expr(),
            _ => node.downcast_ref::<WindowAggExec>()?.window_expr(),
        };
        Some(Self { calls: Calls::of(calls, &node.children()[0].schema())?, schema: node.schema() })
    }
}

impl BatchOperator for Window {
    fn name(&self) -> &'static str {
        "Window"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let (mut input, mut evaluator) =
            (open(&inputs[0], &run)?, Evaluator::new(&self.calls, &self.schema, run)?);
        let batches = async_try_stream(|mut output| async move {
            while let Some(batch) = input.try_next().await? {
                evaluator.push(&batch)?;
                emit_ready(&mut evaluator, &mut output).await?;
            }
            drop(input);
            evaluator.finish();
            emit_ready(&mut evaluator, &mut output).await
        });
        Ok(batches.boxed())
    }
}

async fn emit_ready(evaluator: &mut Evaluator, output: &mut Output) -> Result<()> {
    while let Some(batch) = evaluator.pop()? {
        output.emit(batch).await;
        // Nothing here waits, so the task would otherwise never notice that it is cancelled.
        tokio::task::consume_budget().await;
    }
    Ok(())
}
