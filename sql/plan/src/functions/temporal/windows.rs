//! Internal scalar functions that assign timestamps to windows, for `TUMBLE`, `HOP` and `CUMULATE` over
//! bounded tables. Each takes `(timestamp, shape, slide_or_step_ms, size_ms, offset_ms)`.

use std::sync::Arc;

use arrow::{
    array::{
        Array, ArrayRef, AsArray as _, ListBuilder, TimestampMillisecondArray, TimestampMillisecondBuilder,
    },
    datatypes::TimestampMillisecondType,
};
use datafusion::common::{Result, exec_datafusion_err};

use crate::{
    functions::argument::Call,
    panes::{Panes, WindowShape},
};

/// Reads the window definition from the constant arguments after the first.
fn panes(call: &Call) -> Result<Panes> {
    let missing = || exec_datafusion_err!("expected a window shape and three numbers as arguments");
    let shape = call.text(1)?.get(0).ok_or_else(missing)?;
    let number = |at| -> Result<i64> { call.integers(at)?.get(0).ok_or_else(missing) };
    let (first_ms, second_ms, offset_ms) = (number(2)?, number(3)?, number(4)?);
    let shape = match shape {
        "tumble" => WindowShape::Tumble { size_ms: second_ms },
        "hop" => WindowShape::Hop { slide_ms: first_ms, size_ms: second_ms },
        "cumulate" => WindowShape::Cumulate { step_ms: first_ms, max_size_ms: second_ms },
        other => return Err(exec_datafusion_err!("there is no window shape `{other}`")),
    };
    Ok(Panes { shape, offset_ms })
}

/// Maps each timestamp to the end of the last window that contains it.
pub fn last_end(call: &Call) -> Result<ArrayRef> {
    let panes = panes(call)?;
    map_times(call, |time| panes.last_window_end(panes.pane_start(time)))
}

/// Maps each window end to the start of that window.
pub fn start(call: &Call) -> Result<ArrayRef> {
    let panes = panes(call)?;
    map_times(call, |end| Some(panes.window_start(end)))
}

/// Maps each window end to `window_time`, the last millisecond of that window.
pub fn time(call: &Call) -> Result<ArrayRef> {
    map_times(call, |end| end.checked_sub(1))
}

/// Maps each timestamp to an array with the ends of all windows that contain it.
pub fn ends(call: &Call) -> Result<ArrayRef> {
    let panes = panes(call)?;
    let column = call.column(0)?;
    let times = times(&column)?;
    let mut lists = ListBuilder::new(TimestampMillisecondBuilder::new());
    for row in 0..times.len() {
        if times.is_valid(row) {
            panes
                .window_ends(panes.pane_start(times.value(row)))
                .for_each(|end| lists.values().append_value(end));
        }
        lists.append(times.is_valid(row));
    }
    Ok(Arc::new(lists.finish()))
}

fn map_times(call: &Call, value: impl Fn(i64) -> Option<i64>) -> Result<ArrayRef> {
    let column = call.column(0)?;
    let values: TimestampMillisecondArray = times(&column)?.iter().map(|time| value(time?)).collect();
    Ok(Arc::new(values))
}

fn times(column: &ArrayRef) -> Result<&TimestampMillisecondArray> {
    let times = column.as_primitive_opt::<TimestampMillisecondType>();
    times.ok_or_else(|| exec_datafusion_err!("windows need times of type TIMESTAMP(3)"))
}
