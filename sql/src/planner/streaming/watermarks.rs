//! Plans the operators that generate, convert and read watermarks.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::Field,
    common::{Column, ScalarValue, tree_node::Transformed},
    logical_expr::{Expr, ExprSchemable as _, ident, lit},
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::{
    bare_expr::{unaliased, uncast},
    exec::codec,
    functions::window::time_attributes::{CURRENT_WATERMARK, SOURCE_WATERMARK},
    stream::{OperatorKind, WatermarkNode},
    tree::Tree as _,
};

use super::{GraphBuilder, stream::Stream, translate::Translator, vertex::ChainEntry};
use crate::{
    error::PlanError,
    window::{LOCAL_TIME, WindowKind, WindowTableFunction},
};

/// Clock ticks per gap for processing-time sessions. A session is emitted up to one tick late.
const CLOCK_TICKS_IN_GAP: i64 = 10;

impl Translator<'_> {
    /// Adds the operator for a table's `WATERMARK` clause.
    pub(super) fn watermark(&mut self, input: Stream, node: &WatermarkNode) -> Result<Stream, PlanError> {
        if matches!(uncast(&node.expression), Expr::ScalarFunction(call) if call.name() == SOURCE_WATERMARK) {
            let message = format!(
                "the watermark of `{0}` is `SOURCE_WATERMARK()`, but the table's connector has no watermarks \
                 of its own: declare one such as `WATERMARK FOR {0} AS {0} - INTERVAL '5' SECOND`",
                node.time.name
            );
            return Err(PlanError::new(SqlErrorCode::Unsupported, message).about(&node.time.name));
        }
        let mut input = self.assign_windows(input)?;
        let expression = self.physical(&node.expression, &input.schema)?;
        let kind = OperatorKind::Watermarks {
            expression: codec::encode_expr(&expression)?,
            options: node.options.clone(),
        };
        let display = format!("Watermarks: {} AS {expression}", node.time.name);
        self.graph.vertices[input.vertex].push("WatermarkAssigner", display, kind);
        input.rowtimes.push(node.time.clone());
        Ok(input)
    }

    /// Adds the operator that produces suitable watermarks for the windows: from the clock for processing
    /// time, or shifted to the session's time zone for TIMESTAMP_LTZ.
    pub(super) fn add_window_watermarks(
        &mut self,
        mut input: Stream,
        function: &WindowTableFunction,
    ) -> Result<Stream, PlanError> {
        if input.is_joined_proctime(&function.time) {
            input.proctimes.append(&mut input.joined_proctimes);
        }
        if input.is_proctime(&function.time) {
            return self.stamp_with_clock(input, function);
        }
        if function.time.name != LOCAL_TIME || !input.is_rowtime(&function.time) {
            return Ok(input);
        }
        self.graph.vertices[input.vertex].push("LocalTime", "LocalTime".to_owned(), OperatorKind::LocalTime);
        Ok(input.with_rowtime(&function.time))
    }

    /// Turns processing time into event time. A retraction gets the time of its row, and so its windows.
    fn stamp_with_clock(
        &mut self,
        mut input: Stream,
        function: &WindowTableFunction,
    ) -> Result<Stream, PlanError> {
        let keys = input.updating.then(|| self.row_identity(&input)).transpose()?;
        if let Some(keys) = &keys {
            input.vertex = self.key_by(&input, keys)?;
        }
        let (every_ms, offset_ms) = match &function.kind {
            WindowKind::Fixed(panes) => (panes.pane_ms(), panes.offset_ms),
            WindowKind::Session { gap_ms, .. } => ((gap_ms / CLOCK_TICKS_IN_GAP).max(1), 0),
        };
        let column = self.position(&input, &function.time)?;
        let kind = OperatorKind::ProcessingTime { column, every_ms, offset_ms };
        let display = format!("ProcessingTime: every {every_ms} ms");
        self.graph.vertices[input.vertex].push("ProcessingTime", display, kind);
        if let Some(keys) = &keys {
            self.match_retractions(&input, keys, &[])?;
        }
        Ok(input.with_rowtime(&function.time))
    }

    /// Makes `time` the stream's event time if it is event time plus a constant.
    pub(super) fn adopt_shifted_time(&mut self, input: Stream, time: &Column) -> Stream {
        let Some(by_ms) = input.shift_ms(time).filter(|_| !input.is_rowtime(time)) else { return input };
        let (display, kind) =
            (format!("ShiftWatermarks: by {by_ms} ms"), OperatorKind::ShiftWatermarks { by_ms });
        self.graph.vertices[input.vertex].push("ShiftWatermarks", display, kind);
        Stream { window_columns: Vec::new(), ..input }.with_rowtime(time)
    }

    /// Replaces each call of `CURRENT_WATERMARK` in `exprs` with a column that it appends to the stream.
    pub(super) fn read_watermark<'e>(
        &mut self,
        mut input: Stream,
        exprs: impl IntoIterator<Item = &'e mut Expr>,
    ) -> Result<Stream, PlanError> {
        let name = |at: usize| format!("__watermark_{at}");
        let mut times = Vec::new();
        for expr in exprs {
            let replaced = std::mem::take(expr).transform_up(|expr| match expr {
                Expr::ScalarFunction(call) if call.name() == CURRENT_WATERMARK => {
                    let column = ident(name(times.len()));
                    times.extend(call.args);
                    Ok(Transformed::yes(column))
                }
                other => Ok(Transformed::no(other)),
            });
            *expr = replaced?.data;
        }
        input = self.assign_windows_if_used(input, &times)?;
        for (at, time) in times.iter().enumerate() {
            input = self.append_watermark(input, time, &name(at))?;
        }
        Ok(input)
    }

    fn append_watermark(&mut self, input: Stream, time: &Expr, name: &str) -> Result<Stream, PlanError> {
        if !unaliased(time).try_as_col().is_some_and(|column| input.is_rowtime(column)) {
            let message = format!(
                "`CURRENT_WATERMARK` needs an event time column, but `{time}` is not one: name the column of \
                 a `WATERMARK FOR` clause"
            );
            return Err(PlanError::new(SqlErrorCode::Invalid, message).about("CURRENT_WATERMARK"));
        }
        self.graph.emit_watermarks_within_batches(input.vertex);
        let field = Field::new(name, time.get_type(&input.schema)?, true);
        let kind = OperatorKind::CurrentWatermark { column: input.schema.fields().len() as u32 };
        let mut columns = input.forwarded();
        columns.push((lit(ScalarValue::try_from(field.data_type())?), (None, Arc::new(field))));
        let output = self.project(input, columns)?;
        self.graph.vertices[output.vertex].push(
            "CurrentWatermark",
            format!("CurrentWatermark: {time}"),
            kind,
        );
        Ok(output)
    }
}

impl GraphBuilder {
    /// Makes all sources that feed `vertex` advance their watermarks between the rows of a batch.
    fn emit_watermarks_within_batches(&mut self, vertex: usize) {
        for entry in &mut self.vertices[vertex].chain {
            if let ChainEntry::Operator { spec, .. } = entry
                && let OperatorKind::Watermarks { expression, options } = spec.kind.clone()
            {
                spec.kind = OperatorKind::WatermarksWithinBatches { expression, options };
            }
        }
        let inputs = self.edges.iter().filter(|edge| edge.target.index() == vertex);
        for source in inputs.map(|edge| edge.source.index()).collect::<Vec<_>>() {
            self.emit_watermarks_within_batches(source);
        }
    }
}
