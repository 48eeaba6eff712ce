//! Builds the plan of a window table function from its arguments.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::{DataType, TimeUnit},
    common::{Column, ExprSchema as _, Result, ScalarValue},
    logical_expr::{Expr, Extension, LogicalPlan, LogicalPlanBuilder, simplify::SimplifyContext},
    optimizer::simplify_expressions::ExprSimplifier,
};
use thalweg_plan::functions::conversion::cast_expr;

use super::{LOCAL_TIME, WINDOW_COLUMNS, WindowKind, WindowTableFunction};

const DAY_MS: i64 = 24 * 60 * 60 * 1000;

/// Returns the columns of `input` without their qualifiers, followed by the window columns.
pub fn with_windows(input: LogicalPlan, time: Column, kind: WindowKind) -> Result<LogicalPlan> {
    let needs_cast = matches!(
        input.schema().field_from_column(&time)?.data_type(),
        DataType::Timestamp(TimeUnit::Millisecond, Some(_))
            | DataType::Timestamp(TimeUnit::Microsecond | TimeUnit::Nanosecond, _)
    );
    if !needs_cast {
        return node(input, time, kind);
    }
    // Windows over a TIMESTAMP_LTZ column use local time in the session's time zone. A finer time is
    // rounded down to milliseconds.
    let own = input.schema().iter().map(|column| Expr::Column(column.into()));
    let names: Vec<String> = input.schema().fields().iter().map(|field| field.name().clone()).collect();
    let stored = input.schema().field_from_column(&time)?.data_type().clone();
    let local = cast_expr(Expr::Column(time), &stored, &DataType::Timestamp(TimeUnit::Millisecond, None))?;
    let with_local: Vec<Expr> = own.chain([local.alias(LOCAL_TIME)]).collect();
    let with_local = LogicalPlanBuilder::from(input).project(with_local)?.build()?;
    let windowed = node(with_local, Column::new_unqualified(LOCAL_TIME), kind)?;
    let kept = names.iter().map(String::as_str).chain(WINDOW_COLUMNS);
    let kept = kept.map(|name| Expr::Column(Column::new_unqualified(name)));
    LogicalPlanBuilder::from(windowed).project(kept)?.build()
}

fn node(input: LogicalPlan, time: Column, kind: WindowKind) -> Result<LogicalPlan> {
    let node = WindowTableFunction::try_new(input, time, kind)?;
    Ok(LogicalPlan::Extension(Extension { node: Arc::new(node) }))
}

/// Evaluates a constant interval of days or less to milliseconds. Returns `None` for any other expression.
pub fn interval_ms(expr: &Expr) -> Result<Option<i64>> {
    if expr.any_column_refs() {
        return Ok(None);
    }
    let simplifier = ExprSimplifier::new(SimplifyContext::builder().build());
    Ok(match simplifier.simplify(expr.clone())?.as_literal() {
        Some(ScalarValue::IntervalDayTime(Some(interval))) => {
            Some(i64::from(interval.days) * DAY_MS + i64::from(interval.milliseconds))
        }
        Some(ScalarValue::IntervalMonthDayNano(Some(interval))) if interval.months == 0 => {
            Some(i64::from(interval.days) * DAY_MS + interval.nanoseconds / 1_000_000)
        }
        Some(ScalarValue::DurationMillisecond(ms)) => *ms,
        _ => None,
    })
}
