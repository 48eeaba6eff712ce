//! Lets `OVER` order by any type. The default frame is a `RANGE`, which DataFusion rejects for times, bytes,
//! intervals and rows even if it has no offset. It finds no peers among arrays. Frames with offsets get the
//! sort key that `range_offsets` chooses.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::{
    common::{
        Result,
        config::ConfigOptions,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{
        Expr, ExprSchemable as _, LogicalPlan, Projection, WindowFrame, WindowFrameBound, WindowFrameUnits,
        expr::WindowFunctionParams, expr_rewriter::NamePreserver,
    },
    optimizer::{AnalyzerRule, analyzer::type_coercion::TypeCoercion},
};

use super::range_offsets::{count_days, exact_key, lacks_unit, legacy_key, written};
use crate::{
    bare_expr::unaliased,
    tree::{LogicalTree as _, Tree as _},
};

/// Rewrites the `RANGE` frames that type coercion would reject, so it must run before that.
#[derive(Debug)]
pub struct RangeFrames {
    /// Whether `table.exec.legacy-plan` applies.
    pub is_legacy: bool,
}

impl AnalyzerRule for RangeFrames {
    fn name(&self) -> &str {
        "range_frames"
    }

    fn analyze(&self, plan: LogicalPlan, config: &ConfigOptions) -> Result<LogicalPlan> {
        plan.rewrite_plans_up(|node| rewrite(node, config, self.is_legacy)).data()
    }
}

fn rewrite(plan: LogicalPlan, config: &ConfigOptions, is_legacy: bool) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Window(window) = &plan else { return Ok(Transformed::no(plan)) };
    let calls = window.window_expr.iter().filter_map(|expr| match unaliased(expr) {
        Expr::WindowFunction(call) => Some(&call.params),
        _ => None,
    });
    let ranges: Vec<_> = calls.filter(|call| call.window_frame.units == WindowFrameUnits::Range).collect();
    let Some(with_offset) = ranges.iter().find(|call| written(&call.window_frame).next().is_some()) else {
        let mut keys = ranges.iter().filter_map(|call| call.order_by.first());
        let is_rejected =
            keys.any(|key| key.expr.get_type(window.input.schema()).is_ok_and(|it| lacks_ranges(&it)));
        return if is_rejected { change_calls(plan, count_peer_groups) } else { Ok(Transformed::no(plan)) };
    };
    let Some(key) = with_offset.order_by.first().map(|sort| sort.expr.clone()) else {
        return Ok(Transformed::no(plan));
    };
    let offsets: Vec<&str> = ranges.iter().flat_map(|call| written(&call.window_frame)).collect();
    let (exact, counts_days) = if is_legacy {
        (legacy_key(&key, &key.get_type(window.input.schema())?, &offsets), false)
    } else {
        let key_type = coerced_type(&key, &window.input, config)?;
        let counts_days = key_type.is_temporal() && offsets.iter().copied().any(lacks_unit);
        (exact_key(&key, &key_type, &offsets)?, counts_days)
    };
    if exact == key && !counts_days {
        return Ok(Transformed::no(plan));
    }
    change_calls(plan, |call| {
        // The calls of one node must keep equal sort keys, so those without offsets change too.
        call.order_by.iter_mut().filter(|sort| sort.expr == key).for_each(|sort| sort.expr = exact.clone());
        if counts_days {
            count_days(&mut call.window_frame);
        }
    })
}

/// Before coercion, a `CASE` or a union has the type of its first branch.
fn coerced_type(key: &Expr, input: &Arc<LogicalPlan>, config: &ConfigOptions) -> Result<DataType> {
    let keys = LogicalPlan::Projection(Projection::try_new(vec![key.clone()], Arc::clone(input))?);
    Ok(TypeCoercion::new().analyze(keys, config)?.schema().field(0).data_type().clone())
}

/// Returns whether a bound of the frame is neither `UNBOUNDED` nor `CURRENT ROW`.
pub fn has_offset(frame: &WindowFrame) -> bool {
    [&frame.start_bound, &frame.end_bound]
        .into_iter()
        .any(|bound| !bound.is_unbounded() && *bound != WindowFrameBound::CurrentRow)
}

fn lacks_ranges(data_type: &DataType) -> bool {
    use DataType::*;
    data_type.is_binary()
        || matches!(
            data_type,
            Time32(_) | Time64(_) | Duration(_) | Interval(_) | Struct(_) | List(_) | Map(..)
        )
}

/// Without offsets, `GROUPS` means the same as `RANGE`.
fn count_peer_groups(call: &mut WindowFunctionParams) {
    let frame = call.window_frame.clone();
    if frame.units == WindowFrameUnits::Range {
        call.window_frame =
            WindowFrame::new_bounds(WindowFrameUnits::Groups, frame.start_bound, frame.end_bound);
    }
}

fn change_calls(
    plan: LogicalPlan,
    change: impl Fn(&mut WindowFunctionParams),
) -> Result<Transformed<LogicalPlan>> {
    let names = NamePreserver::new(&plan);
    plan.rewrite_expressions(|expr| {
        let name = names.save(&expr);
        let changed = expr.transform_up(|expr| match expr {
            Expr::WindowFunction(mut call) => {
                change(&mut call.params);
                Ok(Transformed::yes(Expr::WindowFunction(call)))
            }
            other => Ok(Transformed::no(other)),
        })?;
        Ok(changed.update_data(|expr| name.restore(expr)))
    })
}
