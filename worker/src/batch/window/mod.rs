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
mod shift;
mod whole_frame;
mod moving;
mod states;
mod aggregate;
mod calls;
mod evaluator;
mod contenders;
mod top_rows;

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::{
    common::tree_node::{Transformed, TransformedResult as _},
    error::Result,
    execution::async_try_stream,
    physical_plan::{
        InputOrderMode,
        windows::{BoundedWindowAggExec, WindowAggExec},
    },
};
use futures::{StreamExt as _, TryStreamExt as _};
use thalweg_plan::tree::Tree as _;

pub use self::top_rows::TopRows;
use self::{bound::Bound, calls::Calls, evaluator::Evaluator};
use super::{
    node::{BatchOperator, OperatorExec, Plan, open},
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

/// Replaces the windows with a `RANGE` or `GROUPS` offset in the plan of a streaming operator. DataFusion misplaces
/// a bound that overflows, and one in months at the end of a month.
pub fn lower_frame_offsets(plan: Plan) -> Result<Plan> {
    let has_offset = |window: &Window| {
        window.calls.calls.iter().flat_map(|call| &call.frame).any(|bound| matches!(bound, Bound::Range(_)))
    };
    let lowered = plan.transform_up(|node| {
        let Some(window) = Window::of(&node).filter(has_offset) else { return Ok(Transformed::no(node)) };
        Ok(Transformed::yes(OperatorExec::plan(window, vec![Arc::clone(node.children()[0])], &node)))
    });
    lowered.data()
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
