//! Plans `ORDER BY` a time attribute, the only full sort that need not wait for the end of the input.

use std::sync::Arc;

use datafusion::{
    common::Column,
    logical_expr::{LogicalPlan, Sort, SortExpr},
    physical_expr::PhysicalExpr,
};
use thalweg_plan::{
    bare_expr::unaliased,
    exec::codec,
    stream::{EventTimeOver, OperatorKind, OverPartitionsSpec},
};

use super::{
    arrival::Ties, result::display, stream::Stream, translate::Translator, vertex::encode_columns,
    within_windows::placeholder,
};
use crate::error::PlanError;

impl Translator<'_> {
    /// Sorts all rows in one subtask. Returns `None` unless the input is insert-only and the first key is an
    /// ascending time attribute.
    pub(super) async fn temporal_sort(
        &mut self,
        input: Stream,
        order_by: &[SortExpr],
    ) -> Result<Option<Stream>, PlanError> {
        let Some(first) = order_by.first().filter(|first| first.asc && !input.updating) else {
            return Ok(None);
        };
        let input = self.graph.single_subtask(input)?;
        if input.reads_clock(&first.expr) {
            return Ok(Some(input));
        }
        let Some(time) = unaliased(&first.expr).try_as_col().filter(|time| input.is_rowtime(time)) else {
            return Ok(None);
        };
        self.sort_by_event_time(input, time, order_by, &[]).await.map(Some)
    }

    /// Sorts the rows of each subtask by `order_by`, which starts with `time`. The input must be partitioned
    /// by `keys`.
    pub(super) async fn sort_by_event_time(
        &mut self,
        input: Stream,
        time: &Column,
        order_by: &[SortExpr],
        keys: &[Arc<dyn PhysicalExpr>],
    ) -> Result<Stream, PlanError> {
        let expr = [order_by, &[Ties::OldestFirst.sort_key()]].concat();
        let sort = LogicalPlan::Sort(Sort { expr, input: placeholder(&input.schema), fetch: None });
        // This is an `OVER` by event time that has no functions, and so needs no earlier rows.
        let spec = OverPartitionsSpec {
            plan: codec::encode(&self.embedded_plan(&sort).await?)?,
            keys: keys.iter().map(codec::encode_expr).collect::<Result<_, _>>()?,
            event_time: Some(EventTimeOver { time: self.position(&input, time)?, history: Some(0) }),
            columns: encode_columns(input.schema.inner())?,
        };
        let display = format!("TemporalSort: orderBy=[{}]", display(order_by));
        self.graph.vertices[input.vertex].push(
            "TemporalSort",
            display,
            OperatorKind::OverPartitions(Box::new(spec)),
        );
        Ok(input.with_rowtime(time))
    }
}
