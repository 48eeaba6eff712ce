//! Lets `OVER` order by any type. The default frame is a `RANGE`, which DataFusion rejects for times, bytes,
//! intervals and rows even if it has no offset. It finds no peers among arrays, and takes an offset
//! that is too large for the type of an integer key as `UNBOUNDED`.

use arrow::datatypes::DataType;
use datafusion::{
    common::{
        Result, ScalarValue,
        config::ConfigOptions,
        plan_err,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{
        Expr, ExprSchemable as _, LogicalPlan, WindowFrame, WindowFrameBound, WindowFrameUnits, cast,
        expr::WindowFunctionParams, expr_rewriter::NamePreserver,
    },
    optimizer::AnalyzerRule,
};

use super::time_attributes::on_first_day;
use crate::{
    bare_expr::unaliased,
    tree::{LogicalTree as _, Tree as _},
};

/// Rewrites the `RANGE` frames that type coercion would reject, so it must run before that.
#[derive(Debug)]
pub struct RangeFrames;

impl AnalyzerRule for RangeFrames {
    fn name(&self) -> &str {
        "range_frames"
    }

    fn analyze(&self, plan: LogicalPlan, _config: &ConfigOptions) -> Result<LogicalPlan> {
        plan.rewrite_plans_up(rewrite).data()
    }
}

fn rewrite(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Window(window) = &plan else { return Ok(Transformed::no(plan)) };
    let calls = window.window_expr.iter().filter_map(|expr| match unaliased(expr) {
        Expr::WindowFunction(call) => Some(&call.params),
        _ => None,
    });
    let mut ranges = calls.filter(|call| call.window_frame.units == WindowFrameUnits::Range);
    let mut keys = ranges.clone().filter_map(|call| call.order_by.first());
    let unsupported = keys.find_map(|key| {
        let data_type = key.expr.get_type(window.input.schema()).ok()?;
        let is_too_narrow = ranges.clone().any(|call| exceeds(&call.window_frame, &data_type));
        (lacks_ranges(&data_type) || is_too_narrow).then(|| (key.expr.clone(), data_type))
    });
    let Some((key, data_type)) = unsupported else { return Ok(Transformed::no(plan)) };
    let has_offsets = ranges.any(|call| has_offset(&call.window_frame));
    match (has_offsets, data_type) {
        (false, _) => change_calls(plan, count_peer_groups),
        // The calls of one node must keep equal sort keys, so those without offsets change too.
        (true, DataType::Time32(_) | DataType::Time64(_)) => change_calls(plan, |call| {
            let keys = call.order_by.iter_mut().filter(|sort| sort.expr == key);
            keys.for_each(|sort| sort.expr = on_first_day(key.clone()));
        }),
        (true, DataType::Int8 | DataType::Int16 | DataType::Int32) => change_calls(plan, |call| {
            let keys = call.order_by.iter_mut().filter(|sort| sort.expr == key);
            keys.for_each(|sort| sort.expr = cast(key.clone(), DataType::Int64));
        }),
        (true, _) => plan_err!(
            "a `RANGE` frame with an offset must be ordered by a number or a time, which `{key}` is not: \
             use a `ROWS` frame"
        ),
    }
}

/// Returns whether a bound of the frame is neither `UNBOUNDED` nor `CURRENT ROW`.
pub fn has_offset(frame: &WindowFrame) -> bool {
    [&frame.start_bound, &frame.end_bound]
        .into_iter()
        .any(|bound| !bound.is_unbounded() && *bound != WindowFrameBound::CurrentRow)
}

/// Returns whether an offset, which is still text, is an integer that a key of this type cannot hold.
fn exceeds(frame: &WindowFrame, key: &DataType) -> bool {
    let max = match key {
        DataType::Int8 => i8::MAX.into(),
        DataType::Int16 => i16::MAX.into(),
        DataType::Int32 => i32::MAX.into(),
        _ => return false,
    };
    [&frame.start_bound, &frame.end_bound].into_iter().any(|bound| match bound {
        WindowFrameBound::Preceding(ScalarValue::Utf8(Some(offset)))
        | WindowFrameBound::Following(ScalarValue::Utf8(Some(offset))) => {
            offset.parse().is_ok_and(|offset: i64| offset > max)
        }
        _ => false,
    })
}

fn lacks_ranges(data_type: &DataType) -> bool {
    use DataType::*;
    data_type.is_binary()
        || matches!(data_type, Time32(_) | Time64(_) | Duration(_) | Interval(_) | Struct(_) | List(_))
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
