//! Chooses the kind of a streaming join, and plans regular joins. A regular join keeps both inputs in state,
//! because any row may find a match later.

use std::sync::Arc;

use datafusion::{
    common::{JoinType, NullEquality},
    logical_expr::{
        ExprSchemable as _, Filter, Join, LogicalPlan, Projection,
        utils::{conjunction, split_conjunction},
    },
    physical_expr::PhysicalExpr,
};
use thalweg_graph::{VertexOutput, checkpoint::Aspects};
use thalweg_plan::{
    exec::codec,
    stream::{JoinKind, JoinSpec, TwoInputKind},
};

use super::{
    interval::Interval,
    stream::{Stream, format_ttl},
    translate::{Translator, internal, unsupported},
    version_side::VersionSide,
    vertex::{StreamVertex, VertexInput, encode_columns},
    volatile::AS_COLUMN,
};
use crate::{error::PlanError, planner::volatile_operands::is_volatile};

impl Translator<'_> {
    /// Plans a join. A regular join's output is append-only if both inputs are and it never emits unmatched
    /// rows.
    pub(super) async fn join(&mut self, join: &Join) -> Result<Stream, PlanError> {
        if let Some(inner) = semi_as_of_as_inner(join)? {
            return self.translate_lazily(&inner).await;
        }
        if let Some(joined) = self.as_of_join(join).await? {
            return Ok(joined);
        }
        let left = self.translate(&join.left).await?;
        let right = self.translate(&join.right).await?;
        if Self::is_window_join(join, &left, &right) {
            return self.window_join(join, left, right).await;
        }
        // As in Flink, semi and anti joins are never interval joins.
        if (join.join_type == JoinType::Inner || (join.join_type.is_outer() && !self.legacy_operators))
            && let Some(interval) = Interval::of(join, &left, &right)
        {
            return self.interval_join(join, left, right, interval).await;
        }
        let is_updating = left.updating || right.updating;
        let conditions = join.filter.iter().flat_map(split_conjunction).cloned();
        let (volatile, stable): (Vec<_>, Vec<_>) = conditions.partition(is_volatile);
        if is_updating
            && self.stores_volatile
            && join.join_type == JoinType::Inner
            && let Some(volatile) = conjunction(volatile)
        {
            // A filter stores its values for each joined row.
            let join = Join { filter: conjunction(stable), ..join.clone() };
            let joined = self.regular_join(&join, &left, &right)?;
            let join = LogicalPlan::Join(join);
            self.describe_state(&join)?;
            return self.filter(joined, &Filter::try_new(volatile, Arc::new(join))?);
        }
        self.regular_join(join, &left, &right)
    }

    fn regular_join(&mut self, join: &Join, left: &Stream, right: &Stream) -> Result<Stream, PlanError> {
        self.refuse_volatile(left.updating || right.updating, &join.filter, "a join's condition", AS_COLUMN)?;
        let kind = kind(join)?;
        let mut left_keys = Vec::with_capacity(join.on.len());
        let mut right_keys = Vec::with_capacity(join.on.len());
        for (left_key, right_key) in &join.on {
            left_keys.push(self.physical(left_key, &left.schema)?);
            right_keys.push(self.physical(right_key, &right.schema)?);
        }
        let mut filter = None;
        if let Some(condition) = &join.filter {
            let both = left.schema.join(&right.schema)?;
            filter = Some(self.physical(condition, &both)?);
        }
        // `takes_back`: the join emits unmatched rows, and retracts them when a match arrives.
        let updating = left.updating || right.updating || kind.takes_back();
        let vertex = self.graph.vertices.len();
        // With `table.exec.legacy-volatile-keys`, an exchange and the join would compute different keys.
        let is_keyed = !join.on.iter().any(|(left, right)| is_volatile(left) || is_volatile(right));
        let (left_partitioning, parallelism) =
            self.key_partitioning(if is_keyed { &left_keys } else { &[] })?;
        let (right_partitioning, _) = self.key_partitioning(if is_keyed { &right_keys } else { &[] })?;
        let schema = Arc::clone(&join.schema);
        let clocks =
            [left, right].into_iter().flat_map(|side| side.proctimes.iter().chain(&side.joined_proctimes));
        let joined_proctimes = clocks.filter(|clock| schema.has_column(clock)).cloned().collect();
        let stream = Stream { updating, joined_proctimes, ..Stream::new(vertex, schema) };
        let mut on = Vec::with_capacity(left_keys.len());
        for (left_key, right_key) in left_keys.iter().zip(&right_keys) {
            on.push(format!("{left_key} = {right_key}"));
        }
        let condition = filter.as_ref().map_or(String::new(), |filter| format!(", filter=[{filter}]"));
        let state_ttl_ms = [left.state_ttl_ms, right.state_ttl_ms];
        let kept = match state_ttl_ms {
            [None, None] => String::new(),
            ttls => format!(", stateTtl=[{}]", ttls.map(format_ttl).join(", ")),
        };
        let display = format!("Join: type=[{}], on=[{}]{condition}{kept}", join.join_type, on.join(", "));
        let spec = || -> datafusion::error::Result<JoinSpec> {
            let encode = |keys: &[Arc<dyn PhysicalExpr>]| -> datafusion::error::Result<Vec<_>> {
                keys.iter().map(codec::encode_expr).collect()
            };
            Ok(JoinSpec {
                kind,
                left_keys: encode(&left_keys)?,
                right_keys: encode(&right_keys)?,
                nulls_equal: join.null_equality == NullEquality::NullEqualsNull,
                filter: filter.as_ref().map(codec::encode_expr).transpose()?,
                state_ttl_ms,
                columns: encode_columns(stream.columns()?.inner())?,
            })
        };
        let spec = spec()?;
        let columns = |side: &Stream| side.columns().map(|columns| Arc::clone(columns.inner()));
        let inputs = [
            (self.graph.edge(left, vertex, left_partitioning), columns(left)?),
            (self.graph.edge(right, vertex, right_partitioning), columns(right)?),
        ];
        let kind = TwoInputKind::Join(Box::new(spec));
        self.graph.vertices.push(StreamVertex {
            parallelism,
            input: VertexInput::TwoInput {
                inputs,
                name: "Join".to_owned(),
                display,
                kind,
                meaning: Aspects::new(),
            },
            chain: Vec::new(),
            updating: false,
            late: None,
            output: VertexOutput::Edges,
        });
        Ok(stream)
    }
}

/// The optimizer makes an inner join a semi join where both give the same result. Lookup and temporal joins
/// have no such form, so this turns them back.
fn semi_as_of_as_inner(join: &Join) -> Result<Option<LogicalPlan>, PlanError> {
    let is_semi = matches!(join.join_type, JoinType::LeftSemi | JoinType::RightSemi);
    if !is_semi || VersionSide::of(&join.right)?.is_none() {
        return Ok(None);
    }
    let inner = LogicalPlan::Join(Join { join_type: JoinType::Inner, ..join.clone() }).recompute_schema()?;
    Ok(Some(LogicalPlan::Projection(Projection::new_from_schema(Arc::new(inner), Arc::clone(&join.schema)))))
}

fn kind(join: &Join) -> Result<JoinKind, PlanError> {
    if join.null_aware {
        for (left, right) in &join.on {
            let nullable = left
                .nullable(join.left.schema())
                .and_then(|left| Ok(left || right.nullable(join.right.schema())?));
            if nullable? {
                return Err(unsupported(
                    "`NOT IN` of values that may be NULL in streaming mode (write `NOT EXISTS`, or declare \
                     the columns NOT NULL)",
                ));
            }
        }
    }
    Ok(match join.join_type {
        JoinType::Inner => JoinKind::Inner,
        JoinType::Left => JoinKind::Left,
        JoinType::Right => JoinKind::Right,
        JoinType::Full => JoinKind::Full,
        JoinType::LeftSemi => JoinKind::LeftSemi,
        JoinType::LeftAnti => JoinKind::LeftAnti,
        JoinType::RightSemi => JoinKind::RightSemi,
        JoinType::RightAnti => JoinKind::RightAnti,
        JoinType::LeftMark => JoinKind::LeftMark,
        // Only the batch optimizer swaps the sides of a mark join.
        JoinType::RightMark => return Err(internal("unexpected right mark join in a streaming plan")),
    })
}
