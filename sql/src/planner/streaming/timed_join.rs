//! Plans window joins and interval joins. The watermark expires their rows, so their state is bounded.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::{
    common::JoinType,
    logical_expr::{Expr, Join, LogicalPlan},
    physical_plan::PhysicalExpr,
};
use thalweg_graph::{VertexOutput, exchange::Partitioning};
use thalweg_plan::{
    exec::codec,
    panes::WindowBound,
    stream::{IntervalJoinSpec, TwoInputKind, WindowJoinSpec},
};

use super::{
    GraphBuilder,
    interval::Interval,
    stream::Stream,
    translate::Translator,
    vertex::{StreamVertex, VertexInput, encode_columns},
    within_windows::placeholder,
};
use crate::error::PlanError;

/// The inputs of a two-input vertex.
pub(super) struct JoinInputs {
    pub left: Stream,
    pub right: Stream,
    /// For the left and the right input.
    pub partitionings: [Partitioning; 2],
    pub parallelism: u32,
}

/// The pieces that window joins and interval joins share.
struct JoinParts {
    /// The encoded DataFusion join over placeholder inputs.
    plan: Bytes,
    left_keys: Vec<Arc<dyn PhysicalExpr>>,
    right_keys: Vec<Arc<dyn PhysicalExpr>>,
    columns: Bytes,
    display: String,
}

impl Translator<'_> {
    /// Returns whether both inputs are append-only and are joined on `window_start` and `window_end`.
    pub(super) fn is_window_join(join: &Join, left: &Stream, right: &Stream) -> bool {
        let equal = |wanted: WindowBound| {
            let is_match = |(a, b): &(Expr, Expr)| {
                left.window_column(a) == Some(wanted) && right.window_column(b) == Some(wanted)
            };
            join.on.iter().any(is_match)
        };
        !left.updating && !right.updating && equal(WindowBound::Start) && equal(WindowBound::End)
    }

    /// `checked` is the part of the join's filter that the plan must check.
    async fn join_parts(
        &self,
        join: &Join,
        checked: Option<Expr>,
        left: &Stream,
        right: &Stream,
    ) -> Result<JoinParts, PlanError> {
        let all = LogicalPlan::Join(Join {
            left: placeholder(join.left.schema()),
            right: placeholder(join.right.schema()),
            filter: checked,
            ..join.clone()
        });
        let plan = self.embedded_plan(&all).await?;
        let (left_on, right_on): (Vec<Expr>, Vec<Expr>) = join.on.iter().cloned().unzip();
        let on: Vec<String> = join.on.iter().map(|(left, right)| format!("{left} = {right}")).collect();
        let filter = join.filter.as_ref().map(|filter| format!(", filter={filter}")).unwrap_or_default();
        Ok(JoinParts {
            plan: codec::encode(&plan)?,
            left_keys: self.physical_all(&left_on, left)?,
            right_keys: self.physical_all(&right_on, right)?,
            columns: encode_columns(join.schema.inner())?,
            display: format!("{}, on=[{}]{filter}", join.join_type, on.join(", ")),
        })
    }

    /// Partitions both inputs by their join keys.
    fn partition_inputs(
        &self,
        left: Stream,
        right: Stream,
        join_parts: &JoinParts,
    ) -> Result<JoinInputs, PlanError> {
        let (left_to, parallelism) = self.key_partitioning(&join_parts.left_keys)?;
        let (right_to, _) = self.key_partitioning(&join_parts.right_keys)?;
        Ok(JoinInputs { left, right, partitionings: [left_to, right_to], parallelism })
    }

    /// Plans a join that runs once per window, when the watermark closes it.
    pub(super) async fn window_join(
        &mut self,
        join: &Join,
        left: Stream,
        right: Stream,
    ) -> Result<Stream, PlanError> {
        let join_parts = self.join_parts(join, join.filter.clone(), &left, &right).await?;
        let spec = WindowJoinSpec {
            plan: join_parts.plan.clone(),
            left: self.windowed_rows(&left, &join_parts.left_keys)?,
            right: self.windowed_rows(&right, &join_parts.right_keys)?,
            columns: join_parts.columns.clone(),
        };
        let window_columns = match join.join_type {
            JoinType::Inner => left.window_columns.iter().chain(&right.window_columns).cloned().collect(),
            JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => {
                left.window_columns.clone()
            }
            JoinType::Right | JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => {
                right.window_columns.clone()
            }
            // Either side's window columns can be NULL.
            JoinType::Full => Vec::new(),
        };
        let display = format!("WindowJoin: {}", join_parts.display);
        let inputs = self.partition_inputs(left, right, &join_parts)?;
        let vertex = self.graph.add_two_input_vertex(
            &inputs,
            "WindowJoin",
            display,
            TwoInputKind::WindowJoin(Box::new(spec)),
        )?;
        Ok(Stream { window_columns, ..Stream::new(vertex, Arc::clone(&join.schema)) }.with_window_rowtime())
    }

    /// Plans an inner or outer join of rows whose time difference is within the bounds of `interval`.
    pub(super) async fn interval_join(
        &mut self,
        join: &Join,
        left: Stream,
        right: Stream,
        interval: Interval,
    ) -> Result<Stream, PlanError> {
        let filter = interval.remaining_filter(join, &left, &right);
        let join_parts = self.join_parts(join, filter, &left, &right).await?;
        let (lower_ms, upper_ms) = (interval.lower_ms, interval.upper_ms);
        let spec = IntervalJoinSpec {
            plan: join_parts.plan.clone(),
            left: self.timed_rows(&left, &interval.left, &join_parts.left_keys)?,
            right: self.timed_rows(&right, &interval.right, &join_parts.right_keys)?,
            lower_ms,
            upper_ms,
            columns: join_parts.columns.clone(),
        };
        let mut rowtimes = Vec::new();
        let mut proctimes = Vec::new();
        let mut joined_proctimes = Vec::new();
        for (side, time, preserving) in
            [(&left, &interval.left, JoinType::Left), (&right, &interval.right, JoinType::Right)]
        {
            // The times of a padded side can be NULL.
            if [JoinType::Inner, preserving].contains(&join.join_type) {
                rowtimes.extend(side.is_rowtime(time).then(|| time.clone()));
            }
            match join.join_type {
                JoinType::Inner => proctimes.extend_from_slice(&side.proctimes),
                _ => joined_proctimes.extend(side.proctimes.iter().chain(&side.joined_proctimes).cloned()),
            }
        }
        let display = format!("IntervalJoin: {lower_ms} to {upper_ms} ms, {}", join_parts.display);
        let inputs = self.partition_inputs(left, right, &join_parts)?;
        let vertex = self.graph.add_two_input_vertex(
            &inputs,
            "IntervalJoin",
            display,
            TwoInputKind::IntervalJoin(Box::new(spec)),
        )?;
        Ok(Stream { rowtimes, proctimes, joined_proctimes, ..Stream::new(vertex, Arc::clone(&join.schema)) })
    }
}

impl GraphBuilder {
    /// Adds a vertex that starts with a two-input operator, and returns its index.
    pub(super) fn add_two_input_vertex(
        &mut self,
        inputs: &JoinInputs,
        name: &str,
        display: String,
        kind: TwoInputKind,
    ) -> Result<usize, PlanError> {
        let target = self.vertices.len();
        let [left, right] = &inputs.partitionings;
        let columns = |side: &Stream| -> Result<_, PlanError> { Ok(side.columns()?.inner().clone()) };
        let left = (self.edge(&inputs.left, target, left.clone()), columns(&inputs.left)?);
        let right = (self.edge(&inputs.right, target, right.clone()), columns(&inputs.right)?);
        self.vertices.push(StreamVertex {
            parallelism: inputs.parallelism,
            input: VertexInput::TwoInput {
                inputs: [left, right],
                name: name.to_owned(),
                display,
                kind,
                meaning: Default::default(),
            },
            chain: Vec::new(),
            updating: false,
            late: None,
            output: VertexOutput::Edges,
        });
        Ok(target)
    }
}
