//! Plans `OVER` functions that are ordered by event time.

use std::sync::Arc;

use datafusion::logical_expr::{
    Expr, Window, WindowFrameUnits, WindowFunctionDefinition, expr::WindowFunction,
};
use thalweg_plan::{
    exec::codec,
    stream::{OperatorKind, OverAggregateSpec},
};

use super::{
    arrival::calls,
    over_by_arrival::{as_aggregate, is_incremental},
    stream::Stream,
    translate::{Translator, internal},
    vertex::encode_columns,
};
use crate::error::PlanError;

impl Translator<'_> {
    /// Plans an `OverAggregate` if all functions qualify and share one partitioning. Otherwise falls back to
    /// `over_partitions`.
    pub(super) async fn over(&mut self, window: &Window, input: Stream) -> Result<Stream, PlanError> {
        if !self.legacy_state
            && let Some(stream) = self.over_by_arrival(window, &input).await?
        {
            return Ok(stream);
        }
        let running: Vec<_> =
            calls(window).filter_map(|call| running_call(call, &input, self.legacy_operators)).collect();
        let Some(first) = calls(window).next().map(|call| &call.params) else {
            return self.over_partitions(window, input).await;
        };
        let is_shared = calls(window).all(|call| {
            call.params.partition_by == first.partition_by
                && call.params.order_by.get(1..) == first.order_by.get(1..)
        });
        if running.len() < window.window_expr.len() || !is_shared {
            return self.over_partitions(window, input).await;
        }
        let Some(time) = first.order_by.first().and_then(|sort| sort.expr.try_as_col()) else {
            return Err(internal("`OVER` lost its time column"));
        };
        let plan = self.plan_of_calls(window, running).await?;
        let keys = self.physical_all(&first.partition_by, &input)?;
        let encoded = keys.iter().map(codec::encode_expr).collect::<datafusion::error::Result<_>>();
        let spec = OverAggregateSpec {
            plan: codec::encode(&plan)?,
            time: self.position(&input, time)?,
            keys: encoded?,
            columns: encode_columns(window.schema.inner())?,
        };
        let vertex = self.key_by(&input, &keys)?;
        let exprs: Vec<String> = window.window_expr.iter().map(ToString::to_string).collect();
        let display = format!("OverAggregate: [{}]", exprs.join(", "));
        self.graph.vertices[vertex].push(
            "OverAggregate",
            display,
            OperatorKind::OverAggregate(Box::new(spec)),
        );
        let (rowtimes, window_columns) = (vec![time.clone()], input.window_columns);
        Ok(Stream {
            rowtimes,
            window_columns,
            proctimes: input.proctimes,
            ..Stream::new(vertex, Arc::clone(&window.schema))
        })
    }
}

/// Returns the call as a rank, or as an aggregate over a frame that ends at the current row, if it is ordered by
/// the event time of append-only input. Its result is final once the watermark passes the row.
fn running_call(call: &WindowFunction, input: &Stream, is_legacy: bool) -> Option<WindowFunction> {
    let params = &call.params;
    let (time, tie_breakers) = params.order_by.split_first()?;
    let by_time = time.asc && matches!(&time.expr, Expr::Column(column) if input.is_rowtime(column));
    if !by_time || input.updating || tie_breakers.iter().any(|key| input.reads_clock(&key.expr)) {
        return None;
    }
    let is_aggregate = matches!(call.fun, WindowFunctionDefinition::AggregateUDF(_));
    if is_aggregate && tie_breakers.is_empty() && params.filter.is_none() && !params.distinct {
        return is_incremental(&params.window_frame).then(|| call.clone());
    }
    if is_legacy {
        return None;
    }
    if !is_aggregate && matches!(call.fun.name(), "rank" | "dense_rank") {
        return Some(call.clone());
    }
    // Rows leave a `RANGE` frame by their time alone.
    as_aggregate(call.clone(), input, false).filter(|call| {
        let frame = &call.params.window_frame;
        tie_breakers.is_empty() || frame.units == WindowFrameUnits::Rows || frame.start_bound.is_unbounded()
    })
}
