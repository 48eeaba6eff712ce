//! Applies batch join hints such as `SELECT /*+ BROADCAST(t) */ ... FROM a JOIN t ON ...`.
//!
//! A hint applies to the nearest join above the relation that it names. A hint that the join cannot follow is
//! logged and ignored.

use std::sync::Arc;

use datafusion::{
    arrow::{compute::SortOptions, datatypes::Schema},
    common::{
        JoinSide, JoinType, NullEquality, Result,
        tree_node::{Transformed, TransformedResult},
    },
    config::ConfigOptions,
    logical_expr::Operator,
    physical_expr::{
        PhysicalExpr,
        expressions::{BinaryExpr, Column},
    },
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        ExecutionPlan,
        filter::FilterExec,
        joins::{HashJoinExec, NestedLoopJoinExec, PartitionMode, SortMergeJoinExec, utils::JoinFilter},
        projection::ProjectionExec,
    },
};

use super::{guards::hide_properties, unmatched_build_rows::emits_unmatched_build_rows};
use crate::{
    hinted::{HintedExec, JoinStrategy, JoinStrategyHint},
    tree::Tree as _,
};

type Plan = Arc<dyn ExecutionPlan>;

/// Applies join hints and removes their marker nodes. Runs after join ordering.
#[derive(Debug)]
pub struct JoinHints;

impl PhysicalOptimizerRule for JoinHints {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        if !plan.exists(|node| Ok(node.downcast_ref::<HintedExec>().is_some()))? {
            return Ok(plan);
        }
        let plan = plan.transform_up(|node| match apply_hints(&node)? {
            Some(joined) => Ok(Transformed::yes(joined)),
            None => Ok(Transformed::no(node)),
        });
        let without = plan?.data.transform_up(|node| match node.downcast_ref::<HintedExec>() {
            Some(hinted) => Ok(Transformed::yes(Arc::clone(&hinted.input))),
            None => Ok(Transformed::no(node)),
        });
        without.data()
    }

    fn name(&self) -> &str {
        "join_hints"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// Rewrites a join according to its first applicable hint. Returns `None` if the node stays unchanged.
fn apply_hints(node: &Plan) -> Result<Option<Plan>> {
    let [left, right] = node.children()[..] else { return Ok(None) };
    let mut hints = Vec::new();
    for (side, input) in [(JoinSide::Left, left), (JoinSide::Right, right)] {
        hints.extend(hints_of(input).into_iter().map(|hint| (hint.place, side, hint.strategy)));
    }
    hints.sort_by_key(|(place, ..)| *place);
    for (_, side, strategy) in &hints {
        if let Some(join) = node.downcast_ref::<HashJoinExec>()
            && let Some(joined) = apply_to_hash_join(join, *side, *strategy)?
        {
            return Ok(Some(joined));
        }
        if node.downcast_ref::<NestedLoopJoinExec>().is_some() && *strategy == JoinStrategy::NestLoop {
            return Ok(None);
        }
    }
    if let Some((.., strategy)) = hints.first() {
        tracing::warn!(?strategy, "ignoring the join hint: this join does not support the strategy");
    }
    Ok(None)
}

/// Collects the hints on one side of a join, looking through projections and filters.
fn hints_of(side: &Plan) -> Vec<JoinStrategyHint> {
    let hinted = side.downcast_ref::<HintedExec>();
    let passes =
        side.downcast_ref::<ProjectionExec>().is_some() || side.downcast_ref::<FilterExec>().is_some();
    let below = match side.children()[..] {
        [input] if hinted.is_some() || passes => hints_of(input),
        _ => Vec::new(),
    };
    hinted.map(|hinted| hinted.hint).into_iter().chain(below).collect()
}

fn apply_to_hash_join(join: &HashJoinExec, side: JoinSide, strategy: JoinStrategy) -> Result<Option<Plan>> {
    // The hinted relation becomes the build side, which is the left one.
    let swap = side == JoinSide::Right;
    let join_type = if swap { join.join_type().swap() } else { *join.join_type() };
    let can_swap = !swap || join.join_type().supports_swap() && !join.null_aware;
    Ok(match strategy {
        // A null-aware anti join depends on all rows of the other side, which a merge does not see at once.
        // DataFusion's merge ignores a condition that reads no column.
        JoinStrategy::ShuffleMerge
            if !join.null_aware && join.filter().is_none_or(|filter| !filter.column_indices().is_empty()) =>
        {
            Some(sort_merge(join)?)
        }
        JoinStrategy::ShuffleHash if can_swap => {
            Some(with_build_side(join, swap, PartitionMode::Partitioned)?)
        }
        // With a broadcast build side, no single subtask knows which build rows are unmatched.
        JoinStrategy::Broadcast if can_swap && !emits_unmatched_build_rows(join_type) => {
            Some(with_build_side(join, swap, PartitionMode::CollectLeft)?)
        }
        JoinStrategy::NestLoop if can_swap && !emits_unmatched_build_rows(join_type) => {
            let compared = nested_loop(join)?;
            Some(if swap { compared.swap_inputs()? } else { Arc::new(compared) })
        }
        _ => None,
    })
}

/// Builds a sort-merge join with the same condition and output as `join`.
fn sort_merge(join: &HashJoinExec) -> Result<Plan> {
    let mut merged: Plan = Arc::new(SortMergeJoinExec::try_new(
        Arc::clone(join.left()),
        Arc::clone(join.right()),
        join.on().to_vec(),
        join.filter().map(left_columns_first).transpose()?,
        *join.join_type(),
        vec![SortOptions::default(); join.on().len()],
        join.null_equality(),
    )?);
    // DataFusion pushes a projection below a merge without renumbering the columns of the join's condition,
    // and as if the output had the columns of both inputs.
    let has_both_inputs =
        matches!(join.join_type(), JoinType::Inner | JoinType::Left | JoinType::Right | JoinType::Full);
    if join.filter().is_some() || !has_both_inputs {
        merged = hide_properties(merged)?;
    }
    let Some(kept) = &join.projection else { return Ok(merged) };
    let schema = merged.schema();
    let columns = kept.iter().map(|position| {
        let name = schema.field(*position).name();
        (Arc::new(Column::new(name, *position)) as _, name.clone())
    });
    Ok(Arc::new(ProjectionExec::try_new(columns.collect::<Vec<_>>(), merged)?))
}

/// DataFusion's merge gives a condition the left input's columns first, whichever order the condition has.
fn left_columns_first(filter: &JoinFilter) -> Result<JoinFilter> {
    let columns = filter.column_indices();
    let mut order: Vec<usize> = (0..columns.len()).collect();
    order.sort_by_key(|at| columns[*at].side != JoinSide::Left);
    let condition =
        remap_columns(filter.expression(), |old| order.iter().position(|at| *at == old).unwrap_or(old))?;
    let columns = order.iter().map(|at| columns[*at].clone()).collect();
    Ok(JoinFilter::new(condition, columns, Arc::new(filter.schema().project(&order)?)))
}

fn with_build_side(join: &HashJoinExec, swap: bool, mode: PartitionMode) -> Result<Plan> {
    match swap {
        true => join.swap_inputs(mode),
        false => Ok(Arc::new(join.builder().with_partition_mode(mode).build()?)),
    }
}

/// Converts a hash join to an equivalent nested loop join.
fn nested_loop(join: &HashJoinExec) -> Result<NestedLoopJoinExec> {
    let (left, right) = (join.left().schema(), join.right().schema());
    let width = left.fields().len();
    let fields: Vec<_> = left.fields().iter().chain(right.fields()).cloned().collect();
    let operator = match join.null_equality() {
        NullEquality::NullEqualsNothing => Operator::Eq,
        NullEquality::NullEqualsNull => Operator::IsNotDistinctFrom,
    };
    let mut conditions: Vec<Arc<dyn PhysicalExpr>> = Vec::with_capacity(join.on().len() + 1);
    for (left, right) in join.on() {
        let right = remap_columns(right, |at| at + width)?;
        conditions.push(Arc::new(BinaryExpr::new(Arc::clone(left), operator, right)));
    }
    if let Some(filter) = join.filter() {
        let indices: Vec<usize> = filter
            .column_indices()
            .iter()
            .map(|column| if column.side == JoinSide::Right { column.index + width } else { column.index })
            .collect();
        conditions.push(remap_columns(filter.expression(), |at| indices.get(at).copied().unwrap_or(at))?);
    }
    let all = conditions
        .into_iter()
        .reduce(|one, other| Arc::new(BinaryExpr::new(one, Operator::And, other)) as Arc<dyn PhysicalExpr>);
    let columns = JoinFilter::build_column_indices((0..width).collect(), (0..right.fields().len()).collect());
    let filter = all.map(|all| JoinFilter::new(all, columns, Arc::new(Schema::new(fields))));
    let projection = join.projection.as_deref().map(<[usize]>::to_vec);
    let (left, right) = (Arc::clone(join.left()), Arc::clone(join.right()));
    NestedLoopJoinExec::try_new(left, right, filter, join.join_type(), projection)
}

/// Maps each column index in `expr` through `to`.
fn remap_columns(expr: &Arc<dyn PhysicalExpr>, to: impl Fn(usize) -> usize) -> Result<Arc<dyn PhysicalExpr>> {
    let remapped = Arc::clone(expr).transform_up(|expr| match expr.downcast_ref::<Column>() {
        Some(column) => Ok(Transformed::yes(Arc::new(Column::new(column.name(), to(column.index()))) as _)),
        None => Ok(Transformed::no(expr)),
    });
    remapped.data()
}
