//! Scalar functions that refer to the time and order of a stream. Most are markers that the planner replaces.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, Int64Array},
    compute::cast,
    datatypes::{DataType, TimeUnit},
};
use datafusion::{
    common::{Result, plan_err},
    logical_expr::Expr,
};

use crate::functions::{
    argument::{Call, Kind},
    builtin::Builtin,
    syntax::{FRAME_EXCLUSION, FRAME_FROM_LAST, FRAME_SORT_KEY},
};

/// The name of the function that reads an operator's watermark.
pub const CURRENT_WATERMARK: &str = "current_watermark";
/// The name of the function that leaves a table's watermarks to its connector.
pub const SOURCE_WATERMARK: &str = "source_watermark";
/// The name of the function that [`arrival`] calls.
pub const ARRIVAL: &str = "arrival";
/// The name of `group_window(column, function, time, intervals..)`, which stands for a window column until
/// the binder has added the window.
pub const GROUP_WINDOW: &str = "group_window";

const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Millisecond, None);

/// Returns the functions of this module.
pub fn functions() -> Vec<Builtin> {
    vec![
        Builtin::new(
            CURRENT_WATERMARK,
            "CURRENT_WATERMARK(rowtime)",
            "The watermark when the row is processed, or NULL if there is none yet. Only in streaming jobs.",
            |_| {
                plan_err!(
                    "`CURRENT_WATERMARK` works only in a streaming job, in `SELECT`, `WHERE` or an \
                     aggregation: select it in a subquery of a table with a `WATERMARK`"
                )
            },
        )
        .takes(&[Kind::Any])
        .returns_by(|types| Ok(types.first().cloned().unwrap_or(TIMESTAMP)))
        .volatile(),
        Builtin::new(
            SOURCE_WATERMARK,
            "SOURCE_WATERMARK()",
            "In `WATERMARK FOR`, the connector's own watermarks. No built-in connector has any.",
            |_| plan_err!("`SOURCE_WATERMARK()` is only allowed as the expression of `WATERMARK FOR`"),
        )
        .returns(TIMESTAMP)
        .volatile(),
        Builtin::internal(GROUP_WINDOW, |_| plan_err!("a group window must be in `GROUP BY`"))
            .takes_many(&[Kind::Any])
            .returns(TIMESTAMP),
        arrival_function(),
        on_first_day_function(),
        frame_marker(FRAME_EXCLUSION),
        frame_marker(FRAME_FROM_LAST),
        frame_marker(FRAME_SORT_KEY),
    ]
}

fn frame_marker(name: &'static str) -> Builtin {
    Builtin::internal(name, |_| plan_err!("this `OVER` call cannot have `EXCLUDE` or its own `ORDER BY`"))
        .takes_checked(|given| Ok(given.to_vec()))
}

/// Returns a call that numbers the rows of a batch. As the last sort key of rows that are sorted in one
/// batch, it breaks ties by order of arrival.
pub fn arrival() -> Expr {
    arrival_function().into_udf().call(Vec::new())
}

fn arrival_function() -> Builtin {
    Builtin::internal(ARRIVAL, |call| Ok(Arc::new(Int64Array::from_iter_values(0..call.rows as i64))))
        .returns(DataType::Int64)
        .volatile()
}

/// Returns a call that converts a `TIME` to a timestamp on 1970-01-01.
pub(super) fn on_first_day(time: Expr) -> Expr {
    on_first_day_function().into_udf().call(vec![time])
}

fn on_first_day_function() -> Builtin {
    fn kernel(call: &Call) -> Result<ArrayRef> {
        let times = cast(&call.column(0)?, &DataType::Time64(TimeUnit::Nanosecond))?;
        Ok(cast(&cast(&times, &DataType::Int64)?, call.return_type)?)
    }
    let timestamp = DataType::Timestamp(TimeUnit::Nanosecond, None);
    Builtin::internal("on_first_day", kernel).takes(&[Kind::Any]).returns(timestamp)
}
