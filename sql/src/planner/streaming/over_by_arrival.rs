//! Plans `OVER` functions that are ordered by processing time and only look back. A row's result is final as
//! soon as the row arrives.

use std::sync::Arc;

use datafusion::{
    common::ScalarValue,
    functions_aggregate::count::count_udaf,
    logical_expr::{
        ExprSchemable as _, Window, WindowFrame, WindowFrameBound, WindowFrameUnits,
        WindowFunctionDefinition,
        expr::{NullTreatment, WindowFunction},
        lit,
    },
};
use thalweg_plan::{
    exec::codec,
    functions::{
        aggregate::{FrameValue, shift_arguments},
        window::LAG_BY_ROW,
    },
    stream::{OperatorKind, OverByArrivalSpec},
};

use super::{
    arrival::{calls, without_peers},
    interval::milliseconds,
    over_partitions::lag_offset,
    stream::Stream,
    translate::Translator,
    vertex::encode_columns,
};
use crate::error::PlanError;

impl Translator<'_> {
    /// Plans an `OverByArrival`. Returns `None` unless all functions qualify and share one partitioning.
    pub(super) async fn over_by_arrival(
        &mut self,
        window: &Window,
        input: &Stream,
    ) -> Result<Option<Stream>, PlanError> {
        let Some(first) = calls(window).next().map(|call| &call.params) else { return Ok(None) };
        let [time] = &first.order_by[..] else { return Ok(None) };
        let is_shared = calls(window).all(|call| call.params.partition_by == first.partition_by);
        if input.updating || !is_shared || !time.asc || !input.reads_clock(&time.expr) {
            return Ok(None);
        }
        let aggregates =
            calls(window).map(|call| as_aggregate(without_peers(call, input), input, self.legacy_operators));
        let Some(aggregates) = aggregates.collect() else { return Ok(None) };
        let plan = self.plan_of_calls(window, aggregates).await?;

        let keys = self.physical_all(&first.partition_by, input)?;
        let vertex = self.key_by(input, &keys)?;
        let time = codec::encode_expr(&self.physical(&time.expr, &input.schema)?)?;
        let stream = Stream {
            rowtimes: input.rowtimes.clone(),
            proctimes: input.proctimes.clone(),
            ..Stream::new(vertex, Arc::clone(&window.schema))
        };
        let spec = OverByArrivalSpec {
            plan: codec::encode(&plan)?,
            keys: keys.iter().map(codec::encode_expr).collect::<Result<_, _>>()?,
            time,
            columns: encode_columns(window.schema.inner())?,
        };
        let exprs: Vec<String> = window.window_expr.iter().map(ToString::to_string).collect();
        let display = format!("OverByArrival: [{}]", exprs.join(", "));
        self.graph.vertices[vertex].push(
            "OverByArrival",
            display,
            OperatorKind::OverByArrival(Box::new(spec)),
        );
        Ok(Some(stream))
    }
}

/// Expresses a call as an aggregate over a frame that ends at the current row, if that is possible.
pub(super) fn as_aggregate(
    WindowFunction { fun, mut params }: WindowFunction,
    input: &Stream,
    is_legacy: bool,
) -> Option<WindowFunction> {
    // The condition has moved into the argument.
    params.filter.take_if(|filter| !is_legacy && **filter == lit(true));
    if fun.name().ends_with("_skipping_nulls") {
        params.null_treatment = Some(NullTreatment::IgnoreNulls);
    }
    let aggregate = match (fun.name(), &fun) {
        ("row_number", _) => {
            (params.args, params.window_frame) = (vec![lit(1_i64)], rows_preceding(None));
            count_udaf()
        }
        ("lag" | LAG_BY_ROW, _) => {
            params.window_frame = rows_preceding(Some(lag_offset(&params.args)?));
            params.args = shift_arguments(&params.args, &input.schema).ok()?;
            FrameValue::Lag.into_udaf()
        }
        ("lag_skipping_nulls", _) if !is_legacy && lag_offset(&params.args)? > 0 => {
            params.window_frame = rows_preceding(None);
            params.args = shift_arguments(&params.args, &input.schema).ok()?;
            let result = params.args[0].get_type(&input.schema).ok()?;
            (!result.is_nested() && !result.is_null()).then(|| FrameValue::Lag.into_udaf())?
        }
        ("first_value" | "first_value_skipping_nulls", _) => FrameValue::First.into_udaf(),
        ("last_value" | "last_value_skipping_nulls", _) => FrameValue::Last.into_udaf(),
        ("nth_value" | "nth_value_skipping_nulls", _) => FrameValue::Nth.into_udaf(),
        (_, WindowFunctionDefinition::AggregateUDF(aggregate)) => Arc::clone(aggregate),
        (_, WindowFunctionDefinition::WindowUDF(_)) => return None,
    };
    let fun = WindowFunctionDefinition::AggregateUDF(aggregate);
    (is_incremental(&params.window_frame) && params.filter.is_none())
        .then_some(WindowFunction { fun, params })
}

/// Returns whether the frame ends at the current row, and is unbounded or has a fixed length.
pub(super) fn is_incremental(frame: &WindowFrame) -> bool {
    let has_fixed_length = match (frame.units, &frame.start_bound) {
        (WindowFrameUnits::Range, WindowFrameBound::Preceding(length)) => {
            length.is_null() || milliseconds(length).is_some()
        }
        (units, _) => units != WindowFrameUnits::Groups,
    };
    has_fixed_length && frame.end_bound == WindowFrameBound::CurrentRow
}

fn rows_preceding(rows: Option<u64>) -> WindowFrame {
    let start = WindowFrameBound::Preceding(ScalarValue::UInt64(rows));
    WindowFrame::new_bounds(WindowFrameUnits::Rows, start, WindowFrameBound::CurrentRow)
}
