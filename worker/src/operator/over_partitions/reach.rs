//! Finds the rows of a sorted partition whose results a change can affect.

use std::{ops::Range, sync::Arc};

use arrow::datatypes::{DataType, Schema};
use datafusion::{
    common::ScalarValue,
    logical_expr::{WindowFrameBound, WindowFrameUnits},
    physical_expr::{PhysicalSortExpr, ScalarFunctionExpr, expressions::Literal, window::WindowExpr},
    physical_expr_common::physical_expr::is_volatile,
    physical_plan::{ExecutionPlan, projection::ProjectionExec, sorts::sort::SortExec},
};
use thalweg_plan::functions::window::{FrameFunction, LAG_BY_ROW, LEAD_BY_ROW, time_attributes::ARRIVAL};

use super::partitions::Partitions;
use crate::{
    evaluate::sort_order::SortOrder,
    operator::over::{window_exprs, window_function},
};

const UNBOUNDED: usize = usize::MAX;

/// How many rows the functions read around a row and its peers. The default has no order, so that a whole
/// partition is one group of peers.
#[derive(Default)]
pub struct FrameReach {
    order: Vec<PhysicalSortExpr>,
    preceding: usize,
    following: usize,
    /// The output columns that are ranks, each with whether it is `DENSE_RANK`.
    pub(super) ranks: Vec<(usize, bool)>,
}

/// Positions in a partition. Neither range splits a group of peers.
pub struct RecomputedRange {
    /// The rows whose results may change.
    pub affected: Range<usize>,
    /// Those rows and the rows that their functions read.
    pub read: Range<usize>,
}

impl FrameReach {
    /// Analyses a window plan that is not lowered. Returns `None` if whole partitions must be recomputed.
    pub fn of(plan: &Arc<dyn ExecutionPlan>, key_columns: usize, input: &Schema) -> Option<Self> {
        let calls = window_exprs(plan)?;
        let child = plan.children().pop()?;
        let sort = child.downcast_ref::<SortExec>()?;
        let is_stable = sort.expr().last()?.expr.downcast_ref::<ScalarFunctionExpr>()?.name() == ARRIVAL;
        let order = calls.first()?.order_by();
        if !is_stable
            || sort.input().is::<ProjectionExec>()
            || sort.schema().fields().len() != input.fields().len()
            || order.iter().any(|key| is_volatile(&key.expr))
            || calls.iter().any(|call| call.order_by() != order || call.partition_by().len() != key_columns)
        {
            return None;
        }
        let mut reach = Self { order: order.to_vec(), ..Self::default() };
        for (column, call) in (input.fields().len()..).zip(calls) {
            let (preceding, following) = match window_function(call).map(|function| function.fun().name()) {
                // Ranks continue from a row before the change.
                Some(name @ ("row_number" | "rank" | "dense_rank")) => {
                    reach.ranks.push((column, name == "dense_rank"));
                    (1, 0)
                }
                _ => rows_read(call)?,
            };
            reach.preceding = reach.preceding.max(preceding);
            reach.following = reach.following.max(following);
        }
        let is_partial = reach.preceding.min(reach.following) < UNBOUNDED;
        (is_partial && reach.order().converter(input).is_ok()).then_some(reach)
    }

    pub(super) fn order(&self) -> SortOrder {
        SortOrder::new(self.order.iter().map(|key| (Arc::clone(&key.expr), key.options)).collect())
    }

    /// Adds a change among the rows `peers` of `list` to `spans`. Changes must be added in sort order.
    pub(super) fn add(
        &self,
        spans: &mut Vec<RecomputedRange>,
        rows: &Partitions,
        list: &[u32],
        peers: &Range<usize>,
    ) {
        let widen = |range: &Range<usize>, before: usize, after: usize| {
            let start = range.start.saturating_sub(before);
            let end = range.end.saturating_add(after).min(list.len());
            if start == end {
                return start..end;
            }
            let peers_at = |at: usize| rows.peers(list, rows.sort_key(list[at]));
            peers_at(start).start..peers_at(end - 1).end
        };
        if spans.last().is_some_and(|last| last.affected.end == list.len()) {
            return;
        }
        let after = if self.ranks.is_empty() { self.preceding } else { UNBOUNDED };
        let affected = widen(peers, self.following, after);
        let read = widen(&affected, self.preceding, self.following);
        match spans.last_mut() {
            Some(last) if read.start <= last.read.end => {
                last.affected.end = affected.end;
                last.read.end = read.end;
            }
            _ => spans.push(RecomputedRange { affected, read }),
        }
    }
}

/// Returns how many preceding and following rows a call reads, if that is known.
fn rows_read(call: &Arc<dyn WindowExpr>) -> Option<(usize, usize)> {
    if let Some(function) = window_function(call) {
        let name = function.fun().name();
        if matches!(name, "lag" | "lead" | LAG_BY_ROW | LEAD_BY_ROW) {
            let Some(offset) = function.args().get(1) else { return Some((1, 1)) };
            let offset = offset.downcast_ref::<Literal>()?.value().cast_to(&DataType::Int64).ok()?;
            let rows = usize::try_from(i64::try_from(offset).ok()?.unsigned_abs()).ok()?;
            // A negative offset or a reversed order changes the direction.
            return Some((rows, rows));
        }
        let name = name.trim_end_matches("_skipping_nulls");
        if !matches!(name, "first_value" | "last_value" | "nth_value") {
            FrameFunction::of(function.fun())?;
        }
    }
    let frame = call.get_window_frame();
    let rows = |offset: &ScalarValue| match (frame.units, offset) {
        (WindowFrameUnits::Rows, ScalarValue::UInt64(Some(rows))) => *rows as usize,
        _ => UNBOUNDED,
    };
    Some((
        if let WindowFrameBound::Preceding(offset) = &frame.start_bound { rows(offset) } else { 0 },
        if let WindowFrameBound::Following(offset) = &frame.end_bound { rows(offset) } else { 0 },
    ))
}
