//! Plans the operators that generate, convert and read watermarks.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::Field,
    common::{
        ScalarValue,
        tree_node::{Transformed, TreeNode as _},
    },
    logical_expr::{Expr, ExprSchemable as _, ident, lit},
};
use thalweg_graph::sql_error::SqlErrorCode;

use super::{stream::Stream, translate::Translator};
use crate::{
    bare_expr::{unaliased, uncast},
    error::PlanError,
    exec::codec,
    functions::window::time_attributes::{CURRENT_WATERMARK, SOURCE_WATERMARK},
    stream::{OperatorKind, WatermarkNode},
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
        let is_proctime = input.is_proctime(&function.time);
        if !is_proctime && (function.time.name != LOCAL_TIME || !input.is_rowtime(&function.time)) {
            return Ok(input);
        }
        let column = self.position(&input, &function.time)?;
        let vertex = &mut self.graph.vertices[input.vertex];
        if is_proctime {
            let (every_ms, offset_ms) = match &function.kind {
                WindowKind::Fixed(panes) => (panes.pane_ms(), panes.offset_ms),
                WindowKind::Session { gap_ms, .. } => ((gap_ms / CLOCK_TICKS_IN_GAP).max(1), 0),
            };
            let kind = OperatorKind::ProcessingTime { column, every_ms, offset_ms };
            vertex.push("ProcessingTime", format!("ProcessingTime: every {every_ms} ms"), kind);
        } else {
            vertex.push("LocalTime", "LocalTime".to_owned(), OperatorKind::LocalTime);
        }
        // The new watermarks do not apply to any other time column.
        input.rowtimes = vec![function.time.clone()];
        Ok(input)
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
