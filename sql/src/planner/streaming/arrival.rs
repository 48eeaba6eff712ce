//! The order of rows in a stream. All rows of a batch have the same processing time, and many rows may have
//! the same event time, so their order of arrival must break the ties.

use std::sync::Arc;

use datafusion::{
    arrow::compute::SortOptions,
    common::{
        DFSchema, ScalarValue,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{
        Expr, LogicalPlan, SortExpr, Window, WindowFrame, WindowFrameBound, WindowFrameUnits,
        WindowFunctionDefinition, expr::WindowFunction,
    },
    physical_expr::PhysicalSortExpr,
    physical_plan::{ExecutionPlan, sorts::sort::SortExec},
};
use thalweg_plan::{
    bare_expr::unaliased,
    functions::window::{FrameFunction, has_offset, rank_without_peers, time_attributes::arrival},
    tree::Tree as _,
};

use super::{stream::Stream, translate::Translator, within_windows::placeholder};
use crate::error::PlanError;

/// Which of the rows with equal sort keys comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ties {
    OldestFirst,
    NewestFirst,
}

impl Ties {
    /// Returns `NewestFirst` if the order ends with descending processing time.
    pub fn of(order_by: &[SortExpr], input: &Stream) -> Self {
        match order_by.last() {
            Some(last) if !last.asc && input.reads_clock(&last.expr) => Ties::NewestFirst,
            _ => Ties::OldestFirst,
        }
    }

    /// Returns the ties of a window's functions, which share one order.
    pub fn of_window(window: &Window, input: &Stream) -> Self {
        calls(window).next().map_or(Ties::OldestFirst, |call| Self::of(&call.params.order_by, input))
    }

    /// Returns the sort key that breaks the ties.
    pub fn sort_key(self) -> SortExpr {
        arrival().sort(self == Ties::OldestFirst, false)
    }
}

impl Translator<'_> {
    /// Creates the plan that computes a window's functions over rows that are given in order of arrival.
    pub(super) async fn window_plan(
        &self,
        window: &Window,
        input: &Stream,
        ties: Ties,
    ) -> Result<Arc<dyn ExecutionPlan>, PlanError> {
        let plan = self
            .plan_of_calls(window, calls(window).map(|call| without_peers(call, input)).collect())
            .await?;
        let options = SortOptions { descending: ties == Ties::NewestFirst, nulls_first: false };
        let last_key = PhysicalSortExpr::new(self.physical(&arrival(), &DFSchema::empty())?, options);
        // Only the sort gets the key. In the functions' own order, it would leave a row without peers.
        let stable = plan.transform_up(|node| {
            let Some(sort) = node.downcast_ref::<SortExec>() else { return Ok(Transformed::no(node)) };
            let mut keys = sort.expr().clone();
            keys.push(last_key.clone());
            Ok(Transformed::yes(Arc::new(SortExec::new(keys, Arc::clone(sort.input()))) as _))
        });
        Ok(stable.data()?)
    }

    /// Creates the plan of `window` with `calls` in place of its own.
    pub(super) async fn plan_of_calls(
        &self,
        window: &Window,
        calls: Vec<WindowFunction>,
    ) -> Result<Arc<dyn ExecutionPlan>, PlanError> {
        let results = &window.schema.fields()[window.input.schema().fields().len()..];
        let exprs = calls.into_iter().zip(results).map(|(call, field)| Expr::from(call).alias(field.name()));
        let window = Window::try_new(exprs.collect(), placeholder(window.input.schema()))?;
        self.embedded_plan(&LogicalPlan::Window(window)).await
    }
}

/// Iterates over the function calls of a window.
pub(super) fn calls(window: &Window) -> impl Iterator<Item = &WindowFunction> {
    window.window_expr.iter().filter_map(|expr| match unaliased(expr) {
        Expr::WindowFunction(call) => Some(call.as_ref()),
        _ => None,
    })
}

/// Rewrites a call that is ordered by processing time, in which no two rows are peers.
pub(super) fn without_peers(call: &WindowFunction, input: &Stream) -> WindowFunction {
    let mut call = call.clone();
    if !call.params.order_by.last().is_some_and(|last| input.reads_clock(&last.expr)) {
        return call;
    }
    if let Some(rank) = rank_without_peers(call.fun.name()) {
        call.fun = WindowFunctionDefinition::WindowUDF(rank);
    }
    if let WindowFunctionDefinition::WindowUDF(function) = &call.fun
        && let Some(changed) = FrameFunction::of(function).map(FrameFunction::without_peers)
    {
        call.fun = WindowFunctionDefinition::WindowUDF(changed);
    }
    let frame = &mut call.params.window_frame;
    if !has_offset(frame) {
        let in_rows = |bound: &WindowFrameBound| match bound {
            WindowFrameBound::Preceding(_) => WindowFrameBound::Preceding(ScalarValue::UInt64(None)),
            WindowFrameBound::CurrentRow => WindowFrameBound::CurrentRow,
            WindowFrameBound::Following(_) => WindowFrameBound::Following(ScalarValue::UInt64(None)),
        };
        *frame = WindowFrame::new_bounds(
            WindowFrameUnits::Rows,
            in_rows(&frame.start_bound),
            in_rows(&frame.end_bound),
        );
    }
    call
}
