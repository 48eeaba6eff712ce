//! Plans `OVER` functions that are partitioned by window, including window Top-N and window deduplication.
//!
//! They remain a DataFusion plan, which the worker runs over a window's rows once the watermark closes it.
//! The helpers for building such embedded plans are here too.

use std::sync::Arc;

use datafusion::{
    common::{Column, DFSchemaRef},
    execution::{SessionState, SessionStateBuilder},
    logical_expr::{EmptyRelation, Expr, LogicalPlan, Window},
    physical_optimizer::optimizer::PhysicalOptimizer,
    physical_plan::{ExecutionPlan, PhysicalExpr},
    physical_planner::{DefaultPhysicalPlanner, PhysicalPlanner as _},
};
use thalweg_plan::{
    bare_expr::unaliased,
    exec::codec,
    panes::WindowBound,
    rules::with_canonical_keys,
    stream::{OperatorKind, TimedRows, WithinWindowsSpec},
};

use super::{
    arrival::Ties,
    stream::Stream,
    translate::{Translator, internal},
    vertex::encode_columns,
};
use crate::error::PlanError;

/// The only physical rule that embedded plans use. It inserts the sorts that operators require.
const SORTING_RULE: &str = "EnsureRequirements";

impl Translator<'_> {
    /// Plans `OVER` functions per window if all are partitioned by window. Otherwise falls back to `over`.
    pub(super) async fn within_windows(
        &mut self,
        window: &Window,
        input: Stream,
        ties: Ties,
    ) -> Result<Stream, PlanError> {
        let partitions: Vec<&[Expr]> = window.window_expr.iter().filter_map(partition_by).collect();
        let all_known = partitions.len() == window.window_expr.len();
        if !all_known || !partitions.iter().all(|keys| input.is_keyed_by_window(*keys)) {
            return self.over(window, input).await;
        }
        let plan = self.window_plan(window, &input, ties).await?;
        let keys = self.physical_all(&common_keys(&partitions), &input)?;
        let spec = WithinWindowsSpec {
            plan: codec::encode(&plan)?,
            rows: self.windowed_rows(&input, &keys)?,
            columns: encode_columns(window.schema.inner())?,
        };
        let vertex = self.key_by(&input, &keys)?;
        let exprs: Vec<String> = window.window_expr.iter().map(ToString::to_string).collect();
        let display = format!("WithinWindows: [{}]", exprs.join(", "));
        let kind = OperatorKind::WithinWindows(Box::new(spec));
        self.graph.vertices[vertex].push("WithinWindows", display, kind);
        let window_columns = input.window_columns;
        Ok(Stream { window_columns, ..Stream::new(vertex, Arc::clone(&window.schema)) }.with_window_rowtime())
    }

    /// Describes a buffer that holds rows by `window_end` and key.
    pub(super) fn windowed_rows(
        &self,
        input: &Stream,
        keys: &[Arc<dyn PhysicalExpr>],
    ) -> Result<TimedRows, PlanError> {
        let end = input.window_columns.iter().find(|(_, bound)| *bound == WindowBound::End);
        let (end, _) = end.ok_or_else(|| internal("a window has no end"))?;
        self.timed_rows(input, end, keys)
    }

    /// Describes a buffer that holds rows by `time` and key.
    pub(super) fn timed_rows(
        &self,
        input: &Stream,
        time: &Column,
        keys: &[Arc<dyn PhysicalExpr>],
    ) -> Result<TimedRows, PlanError> {
        let keys = keys.iter().map(codec::encode_expr).collect::<datafusion::error::Result<_>>();
        Ok(TimedRows { time: self.position(input, time)?, keys: keys? })
    }

    /// Converts logical expressions to physical ones over the stream's schema.
    pub(super) fn physical_all(
        &self,
        exprs: &[Expr],
        input: &Stream,
    ) -> Result<Vec<Arc<dyn PhysicalExpr>>, PlanError> {
        exprs.iter().map(|expr| self.physical(expr, &input.schema)).collect()
    }

    /// Creates a single-partition physical plan for a subplan with placeholder inputs.
    pub(super) async fn embedded_plan(
        &self,
        part: &LogicalPlan,
    ) -> Result<Arc<dyn ExecutionPlan>, PlanError> {
        let state = single_threaded(self.state);
        let part = with_canonical_keys(part.clone())?;
        let plan = DefaultPhysicalPlanner::default().create_physical_plan(&part, &state).await;
        plan.map_err(PlanError::from)
    }
}

/// Returns a placeholder input, which the worker replaces with actual rows.
pub(super) fn placeholder(schema: &DFSchemaRef) -> Arc<LogicalPlan> {
    Arc::new(LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: false, schema: Arc::clone(schema) }))
}

/// Returns the `PARTITION BY` keys that all functions have in common. The stream is partitioned by these.
pub(super) fn common_keys(partitions: &[&[Expr]]) -> Vec<Expr> {
    let Some((first, others)) = partitions.split_first() else { return Vec::new() };
    first.iter().filter(|key| others.iter().all(|keys| keys.contains(key))).cloned().collect()
}

/// Returns the `PARTITION BY` keys if `expr` is a window function.
pub(super) fn partition_by(expr: &Expr) -> Option<&[Expr]> {
    match unaliased(expr) {
        Expr::WindowFunction(function) => Some(&function.params.partition_by),
        _ => None,
    }
}

fn single_threaded(state: &SessionState) -> SessionState {
    let rules = PhysicalOptimizer::new().rules.into_iter().filter(|rule| rule.name() == SORTING_RULE);
    SessionStateBuilder::new_from_existing(state.clone())
        .with_config(state.config().clone().with_target_partitions(1))
        .with_physical_optimizer_rules(rules.collect())
        .build()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rule_that_sorts_exists() {
        assert!(PhysicalOptimizer::new().rules.iter().any(|rule| rule.name() == SORTING_RULE));
    }
}
