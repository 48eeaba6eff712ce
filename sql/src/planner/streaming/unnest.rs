//! Plans `UNNEST`, which repeats a row for each element of an array or map.

use std::sync::Arc;

use datafusion::{
    common::Column,
    logical_expr::{LogicalPlan, Unnest},
};
use thalweg_plan::{
    exec::codec,
    stream::{OperatorKind, changelog::weight_field},
};

use super::{
    stream::{Stream, fields_of, schema_of},
    translate::Translator,
    vertex::encode_columns,
    within_windows::placeholder,
};
use crate::error::PlanError;

impl Translator<'_> {
    /// Adds the stateless operator. It copies the weight column, which marks inserts and retractions, so
    /// retracting a row retracts all its elements.
    pub(super) async fn unnest(&mut self, unnest: &Unnest) -> Result<Stream, PlanError> {
        let input = self.translate(&unnest.input).await?;
        let mut fields = fields_of(unnest.input.schema());
        if input.updating {
            fields.push((None, Arc::new(weight_field())));
        }
        let rows = placeholder(&schema_of(fields)?);
        let over = Unnest::try_new(rows, unnest.exec_columns.clone(), unnest.options.clone());
        let over = LogicalPlan::Unnest(over?);
        let plan = self.embedded_plan(&over).await?;
        let kept = |column: &Column| {
            let is_item = unnest.exec_columns.iter().any(|item| item.name == column.name);
            !is_item && unnest.schema.has_column(column)
        };
        let rowtimes = input.rowtimes.iter().filter(|time| kept(time)).cloned().collect();
        let window_columns =
            input.window_columns.iter().filter(|(window_column, _)| kept(window_column)).cloned().collect();
        let proctimes = input.proctimes.iter().filter(|clock| kept(clock)).cloned().collect();
        let (vertex, updating) = (input.vertex, input.updating);
        let stream = Stream {
            updating,
            rowtimes,
            window_columns,
            proctimes,
            ..Stream::new(vertex, Arc::clone(&unnest.schema))
        };
        let kind = OperatorKind::Unnest {
            plan: codec::encode(&plan)?,
            columns: stream.columns().and_then(|columns| encode_columns(columns.inner()))?,
        };
        let items: Vec<&str> = unnest.exec_columns.iter().map(|column| column.name.as_str()).collect();
        let display = format!("Unnest: [{}]", items.join(", "));
        self.graph.vertices[vertex].push("Unnest", display, kind);
        Ok(stream)
    }
}
