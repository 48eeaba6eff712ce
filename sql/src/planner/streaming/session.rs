//! Plans session windows. An aggregation by session runs incrementally. Any other use buffers the rows until
//! their session closes.
//!
//! `PendingWindows` describes a `SESSION` call whose windows have not been assigned to rows yet.

use datafusion::{
    common::{Column, DFSchema},
    logical_expr::{Aggregate, Expr},
};
use thalweg_plan::{
    exec::codec,
    stream::{AssignSessionsSpec, OperatorKind, SessionAggregateSpec},
};

use super::{
    aggregate::output_stream,
    stream::{PendingWindows, Stream},
    translate::Translator,
    vertex::encode_columns,
};
use crate::error::PlanError;

impl Translator<'_> {
    /// Plans an aggregation that groups by the session window and exactly its partition keys.
    pub(super) fn session_aggregate(
        &mut self,
        input: Stream,
        aggregate: &Aggregate,
        pending: &PendingWindows,
        gap_ms: i64,
    ) -> Result<Stream, PlanError> {
        let parts = self.parts(&input, aggregate, pending)?;
        let spec = SessionAggregateSpec {
            plan: codec::encode(&parts.plan)?,
            gap_ms,
            time: self.position(&input, &pending.time)?,
            output: parts.output,
            columns: encode_columns(aggregate.schema.inner())?,
        };
        let vertex = self.key_by(&input, &parts.row_keys)?;
        let display = format!("SessionAggregate: gap={gap_ms} ms, keys=[{}]", parts.key_names.join(", "));
        let kind = OperatorKind::SessionAggregate(Box::new(spec));
        self.graph.vertices[vertex].push("SessionAggregate", display, kind);
        Ok(output_stream(&input, aggregate, pending, vertex))
    }

    /// Adds an operator that appends the session's window columns to each row, and returns its vertex.
    pub(super) fn assign_sessions(
        &mut self,
        input: &Stream,
        pending: &PendingWindows,
        gap_ms: i64,
        keys: &[Column],
        schema: &DFSchema,
    ) -> Result<usize, PlanError> {
        let positions = keys.iter().map(|key| self.position(input, key)).collect::<Result<_, _>>()?;
        let exprs = keys.iter().map(|key| self.physical(&Expr::Column(key.clone()), &input.schema));
        let exprs = exprs.collect::<Result<Vec<_>, _>>()?;
        let spec = AssignSessionsSpec {
            gap_ms,
            time: self.position(input, &pending.time)?,
            keys: positions,
            bounds: pending.columns.iter().map(|(_, bound)| *bound).collect(),
            columns: encode_columns(schema.inner())?,
        };
        let vertex = self.key_by(input, &exprs)?;
        let display = format!("WindowTableFunction: {}", pending.windows);
        let kind = OperatorKind::AssignSessions(Box::new(spec));
        self.graph.vertices[vertex].push("WindowTableFunction", display, kind);
        Ok(vertex)
    }
}
