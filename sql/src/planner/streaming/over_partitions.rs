//! Plans the general case of `OVER`: any function, any order and updating input. A new row can change results
//! that were already emitted for its partition.
//!
//! The exception is an event-time `OVER`: one over append-only input, ordered by event time, that reads no
//! following rows. Its results never change.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::DataType,
    common::{Column, ScalarValue},
    logical_expr::{
        Expr, Window, WindowFrame, WindowFrameBound, WindowFrameUnits, WindowFunctionDefinition,
        expr::WindowFunction,
    },
};
use thalweg_plan::{
    bare_expr::unaliased,
    exec::codec,
    functions::window::{FrameFunction, LAG_BY_ROW},
    stream::{EventTimeOver, OperatorKind, OverPartitionsSpec},
};

use super::{
    arrival::Ties,
    stream::Stream,
    translate::Translator,
    vertex::encode_columns,
    within_windows::{common_keys, partition_by},
};
use crate::error::PlanError;

impl Translator<'_> {
    /// Plans an operator that recomputes a partition whenever its rows change.
    pub(super) async fn over_partitions(
        &mut self,
        window: &Window,
        input: Stream,
    ) -> Result<Stream, PlanError> {
        let plan = self.window_plan(window, &input, Ties::of_window(window, &input)).await?;
        let partitions: Vec<&[Expr]> = window.window_expr.iter().filter_map(partition_by).collect();
        let keys = self.physical_all(&common_keys(&partitions), &input)?;
        let encoded = keys.iter().map(codec::encode_expr).collect::<datafusion::error::Result<_>>();
        let event_time = event_time(window, &input, &partitions);
        let vertex = self.key_by(&input, &keys)?;
        let mut stream = Stream::new(vertex, Arc::clone(&window.schema));
        stream.proctimes = input.proctimes.clone();
        let event_time = match event_time {
            Some((time, history)) => {
                stream.rowtimes = vec![time.clone()];
                stream.window_columns = input.window_columns.clone();
                Some(EventTimeOver { time: self.position(&input, &time)?, history })
            }
            None => {
                stream.updating = true;
                None
            }
        };
        let columns = stream.columns().and_then(|columns| encode_columns(columns.inner()));
        let spec =
            OverPartitionsSpec { plan: codec::encode(&plan)?, keys: encoded?, event_time, columns: columns? };
        let exprs: Vec<String> = window.window_expr.iter().map(ToString::to_string).collect();
        let display = format!("OverPartitions: [{}]", exprs.join(", "));
        let kind = OperatorKind::OverPartitions(Box::new(spec));
        self.graph.vertices[vertex].push("OverPartitions", display, kind);
        Ok(stream)
    }
}

/// Checks whether a row's result is final once the watermark passes it, which makes the output append-only.
/// If so, returns the event time column and the number of preceding rows to retain (`None` for all).
fn event_time(window: &Window, input: &Stream, partitions: &[&[Expr]]) -> Option<(Column, Option<u64>)> {
    if input.updating {
        return None;
    }
    let mut settles: Option<(Column, Option<u64>)> = None;
    for expr in &window.window_expr {
        let Expr::WindowFunction(function) = unaliased(expr) else { return None };
        let first = function.params.order_by.first().filter(|sort| sort.asc)?;
        let Expr::Column(time) = &first.expr else { return None };
        let rows = preceding_rows(function)?;
        settles = match settles {
            None if input.is_rowtime(time) => Some((time.clone(), rows)),
            Some((known, before)) if known == *time => {
                Some((known, before.zip(rows).map(|(before, rows)| before.max(rows))))
            }
            _ => return None,
        };
    }
    let (time, rows) = settles?;
    let is_one_partition = partitions.windows(2).all(|pair| pair[0] == pair[1]);
    Some((time, rows.filter(|_| is_one_partition)))
}

/// Returns the number of preceding rows that the function reads: `Some(None)` if there is no limit, and
/// `None` if it may also read following rows.
fn preceding_rows(function: &WindowFunction) -> Option<Option<u64>> {
    let frame = &function.params.window_frame;
    match &function.fun {
        WindowFunctionDefinition::AggregateUDF(_) => frame_preceding_rows(frame),
        WindowFunctionDefinition::WindowUDF(udf) => match udf.name() {
            "row_number" | "rank" | "dense_rank" | "lag_skipping_nulls" => Some(None),
            "first_value"
            | "last_value"
            | "nth_value"
            | "nth_value_skipping_nulls"
            | "first_value_skipping_nulls"
            | "last_value_skipping_nulls" => frame_preceding_rows(frame),
            "lag" | LAG_BY_ROW => lag_offset(&function.params.args).map(Some),
            _ if FrameFunction::of(udf).is_some() => frame_preceding_rows(frame),
            _ => None,
        },
    }
}

fn frame_preceding_rows(frame: &WindowFrame) -> Option<Option<u64>> {
    if frame.end_bound != WindowFrameBound::CurrentRow {
        return None;
    }
    Some(match (&frame.units, &frame.start_bound) {
        (WindowFrameUnits::Rows, WindowFrameBound::CurrentRow) => Some(0),
        (WindowFrameUnits::Rows, WindowFrameBound::Preceding(ScalarValue::UInt64(rows))) => *rows,
        _ => None,
    })
}

/// Returns the offset among the arguments of `LAG`, if it is a constant that looks back.
pub(super) fn lag_offset(arguments: &[Expr]) -> Option<u64> {
    let Some(offset) = arguments.get(1) else { return Some(1) };
    match unaliased(offset).as_literal()?.cast_to(&DataType::Int64).ok()? {
        ScalarValue::Int64(offset) => u64::try_from(offset?).ok(),
        _ => None,
    }
}
