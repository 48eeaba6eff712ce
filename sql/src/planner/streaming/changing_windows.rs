//! Plans event-time windows over a changelog. A retraction falls into the same windows as the row that it
//! retracts, so when a window closes, its remaining rows can be aggregated like insert-only input.

use std::collections::BTreeSet;

use datafusion::logical_expr::{Aggregate, Expr};
use thalweg_plan::stream::OperatorKind;

use super::{
    stream::{Stream, schema_of},
    translate::Translator,
};
use crate::error::PlanError;

impl Translator<'_> {
    /// Assigns the pending windows of an updating stream.
    pub(super) fn assign_windows_to_changes(&mut self, input: Stream) -> Result<Stream, PlanError> {
        let weight_at = input.schema.fields().len();
        // The weight passes through the assignment as an ordinary column.
        let assigned = self.assign_windows(Stream { schema: input.columns()?, updating: false, ..input })?;
        // The window columns now follow the weight, which must be last.
        let mut columns = assigned.forwarded();
        let weight = columns.remove(weight_at);
        let schema = schema_of(columns.iter().map(|(_, field)| field.clone()).collect())?;
        columns.push(weight);
        Ok(Stream { schema, updating: true, ..self.project(assigned, columns)? })
    }

    /// Makes updating input insert-only if `aggregate` groups it by window.
    pub(super) fn net_window_changes(
        &mut self,
        input: Stream,
        aggregate: &Aggregate,
    ) -> Result<Stream, PlanError> {
        let input = self.assign_windows(input)?;
        let output = Stream { updating: false, ..input.clone() };
        if !output.is_keyed_by_window(&aggregate.group_expr) {
            return Ok(input);
        }
        // Other columns, such as a Kafka offset, may differ between a row and its retraction.
        let read = aggregate.group_expr.iter().chain(&aggregate.aggr_expr).flat_map(Expr::column_refs);
        let read = read.filter(|column| !input.is_proctime(column));
        let identity =
            read.map(|column| self.position(&input, column)).collect::<Result<BTreeSet<_>, _>>()?;
        let keys = self.physical_all(&aggregate.group_expr, &input)?;
        let rows = self.windowed_rows(&input, &keys)?;
        let vertex = self.key_by(&input, &keys)?;
        let kind = OperatorKind::NetWindowChanges { rows, identity: identity.into_iter().collect() };
        self.graph.vertices[vertex].push("NetWindowChanges", "NetWindowChanges".to_owned(), kind);
        Ok(Stream { vertex, ..output }.with_window_rowtime())
    }
}
