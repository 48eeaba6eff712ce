//! Plans `OVER` aggregations that are ordered by event time.

use std::sync::Arc;

use datafusion::logical_expr::{Expr, Window, WindowFunctionDefinition, expr::WindowFunctionParams};
use thalweg_plan::{
    bare_expr::unaliased,
    exec::codec,
    stream::{OperatorKind, OverAggregateSpec},
};

use super::{
    arrival::calls,
    over_by_arrival::is_incremental,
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
        let params = window.window_expr.iter().map(|expr| aggregate_params(expr, &input));
        let Some(params) = params.collect::<Option<Vec<_>>>() else {
            return self.over_partitions(window, input).await;
        };
        let [first, others @ ..] = &params[..] else { return Err(internal("there is no window function")) };
        if others.iter().any(|params| params.partition_by != first.partition_by) {
            return self.over_partitions(window, input).await;
        }
        let Some(time) = first.order_by.first().and_then(|sort| sort.expr.try_as_col()) else {
            return Err(internal("`OVER` lost its time column"));
        };
        let plan = self.plan_of_calls(window, calls(window).cloned().collect()).await?;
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

/// Returns the parameters if `expr` is a plain aggregate over append-only input, ordered by event time, with
/// a frame that ends at the current row. Its result is final once the watermark passes the row.
fn aggregate_params<'e>(expr: &'e Expr, input: &Stream) -> Option<&'e WindowFunctionParams> {
    let Expr::WindowFunction(function) = unaliased(expr) else { return None };
    let params = &function.params;
    let by_time = match &params.order_by[..] {
        [sort] => sort.asc && matches!(&sort.expr, Expr::Column(column) if input.is_rowtime(column)),
        _ => false,
    };
    let is_known = by_time
        && !input.updating
        && matches!(function.fun, WindowFunctionDefinition::AggregateUDF(_))
        && params.filter.is_none()
        && !params.distinct
        && is_incremental(&params.window_frame);
    is_known.then_some(params)
}
