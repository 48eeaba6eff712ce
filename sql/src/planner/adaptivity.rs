//! Decides what the scheduler may change about each vertex of a batch job while it runs.
//! docs/internals/decisions/0061 says why each of these changes keeps the rows right.

use std::sync::Arc;

use datafusion::{
    common::{JoinType, Result, tree_node::TreeNodeRecursion},
    logical_expr::{AggregateUDF, LogicalPlan},
    physical_expr::window::SlidingAggregateWindowExpr,
    physical_plan::{
        ExecutionPlan, WindowExpr,
        aggregates::{AggregateExec, AggregateMode},
        coop::CooperativeExec,
        filter::FilterExec,
        joins::{CrossJoinExec, HashJoinExec, NestedLoopJoinExec, SortMergeJoinExec},
        limit::LocalLimitExec,
        projection::ProjectionExec,
        sorts::sort::SortExec,
        unnest::UnnestExec,
        windows::{
            BoundedWindowAggExec, PlainAggregateWindowExpr, StandardWindowExpr, WindowAggExec, WindowUDFExpr,
        },
    },
};
use thalweg_graph::{
    EdgeId, JobEdge, JobVertex, VertexId, VertexOutput,
    adaptivity::Adaptivity,
    exchange::{ExchangeKind, Partitioning},
    options::{self, AdaptiveStrategy, MemorySize, ShuffleMode},
};
use thalweg_plan::{
    exec::{ExchangeSourceExec, PartitionwiseUnionExec, key_filter::KeyFilterExec},
    functions::{
        user::{ExternalFunction, calls_user_function},
        window::FrameFunction,
    },
    hinted::{HintedNode, RelationHint},
    program::ProgramExec,
    rules::emits_unmatched_build_rows,
    table_function::TableFunctionExec,
    tree::{LogicalTree as _, Tree as _},
};

use super::{PlanRequest, determinism::is_deterministic, fragmenter::Fragmenter};
use crate::error::PlanError;

type Plan = Arc<dyn ExecutionPlan>;

/// Returns what each vertex allows.
pub(super) fn of(request: &PlanRequest<'_>, job: &Fragmenter) -> Result<Vec<Adaptivity>, PlanError> {
    let optimizes = request.options.get(&options::OPTIMIZER_ENABLED)?;
    let merges = request.options.get(&options::AUTO_PARALLELISM)?;
    let speculates = request.options.get(&options::SPECULATIVE_EXECUTION)?;
    let mut changes_joins =
        optimizes && request.options.get(&options::ADAPTIVE_BROADCAST_JOIN)? == AdaptiveStrategy::Auto;
    for root in &request.roots {
        changes_joins &= !has_join_hint(&root.plan)?;
    }
    let mut list = Vec::new();
    for (id, vertex) in (0..).map(VertexId).zip(&job.vertices) {
        let runs_user_code = vertex.plan.exists(runs_user_code)?;
        let takes_two_attempts = match &vertex.output {
            VertexOutput::Edges => true,
            VertexOutput::Sink(sink) => {
                request.connectors.sink_guarantees(sink).is_some_and(|it| it.allows_concurrent_attempts)
            }
            VertexOutput::Result | VertexOutput::LiveResult => false,
        };
        let may_repeat = (takes_two_attempts || vertex.output.is_result()) && !runs_user_code;
        if job.subtasks(id) == 1 {
            list.push(Adaptivity { may_repeat, ..Adaptivity::default() });
            continue;
        }
        let is_assignable = is_assignable(job, id)?;
        let mut splittable = if is_assignable && optimizes { splittable(&vertex.plan)? } else { Vec::new() };
        let is_partitioned = |edge: &EdgeId| !job.edges[edge.index()].partitioning.is_broadcast();
        splittable.retain(is_partitioned);
        let has_join =
            vertex.plan.exists(|node| Ok(node.is::<HashJoinExec>() || node.is::<SortMergeJoinExec>()))?;
        list.push(Adaptivity {
            // The bytes say nothing about the time that a user's code takes.
            may_merge: merges && is_assignable && !runs_user_code,
            splittable: if has_join { splittable } else { Vec::new() },
            may_change_joins: changes_joins && has_join,
            may_speculate: speculates && takes_two_attempts && !runs_user_code,
            may_repeat,
        });
    }
    Ok(list)
}

/// In the shuffle mode `AUTOMATIC`, makes the inputs of a join blocking if it could have a skewed partition
/// to split. The sizes are not known before the producers have finished.
pub(super) fn block_splittable_joins(
    request: &PlanRequest<'_>,
    adaptivity: &[Adaptivity],
    vertices: &[JobVertex],
    edges: &mut [JobEdge],
) -> Result<(), PlanError> {
    if request.options.choice::<ShuffleMode>()? != ShuffleMode::Automatic
        || request.options.get(&options::SKEWED_JOIN)? == AdaptiveStrategy::None
    {
        return Ok(());
    }
    let MemorySize(threshold) = request.options.get(&options::SKEWED_THRESHOLD)?;
    // Without statistics, a vertex is taken to write as much as it reads.
    let mut bytes = Vec::<u64>::new();
    for vertex in vertices {
        let splits = vertex.sources.iter().flat_map(|source| source.partitions.iter().flatten());
        let inputs =
            edges.iter().filter(|edge| edge.target == vertex.id && !edge.partitioning.is_broadcast());
        let inputs = inputs.filter_map(|edge| bytes.get(edge.source.index()).copied());
        let read = splits.map(|split| split.size_bytes).chain(inputs).fold(0, u64::saturating_add);
        bytes.push(vertex.estimated_bytes.unwrap_or(read));
    }
    for (vertex, allowed) in vertices.iter().zip(adaptivity) {
        if allowed.splittable.iter().any(|edge| bytes[edges[edge.index()].source.index()] > threshold) {
            let inputs =
                edges.iter_mut().filter(|edge| edge.target == vertex.id && !edge.partitioning.is_broadcast());
            inputs.for_each(|edge| edge.kind = ExchangeKind::Blocking);
        }
    }
    Ok(())
}

/// Returns whether a subtask's rows depend only on the subpartitions that it is given, and no consumer counts
/// on which subtask has which keys.
fn is_assignable(job: &Fragmenter, id: VertexId) -> Result<bool> {
    let vertex = &job.vertices[id.index()];
    let uses_index = vertex.plan.exists(|node| {
        Ok(node.is::<ProgramExec>() || node.children().is_empty() && !node.is::<ExchangeSourceExec>())
    })?;
    // A check takes the inserted rows as they come.
    let keeps_partitions = job
        .edges
        .iter()
        .filter(|edge| edge.source == id)
        .any(|edge| edge.target == id || edge.partitioning == Partitioning::Forward && !vertex.is_tapped);
    Ok(!uses_index && !keeps_partitions)
}

/// Returns the edges below `node` whose rows it can take in any number of shares, each with all rows of its
/// other inputs, and give the same rows in sum.
fn splittable(node: &Plan) -> Result<Vec<EdgeId>> {
    if let Some(source) = node.downcast_ref::<ExchangeSourceExec>() {
        return Ok(vec![source.edge]);
    }
    let mut edges = Vec::new();
    match (&node.children()[..], join_type(node)) {
        ([input], _) if takes_any_rows(node) => edges = splittable(input)?,
        // A row that is emitted on its own, for having a match or none, must meet all rows of the other side.
        ([left, right], Some(join)) => {
            for (split, repeated, join) in [(left, right, join.swap()), (right, left, join)] {
                if !emits_unmatched_build_rows(join) && is_deterministic(repeated)? {
                    edges.extend(splittable(split)?);
                }
            }
        }
        _ => {}
    }
    Ok(edges)
}

/// Returns whether a node with one input needs no rows to be in the same subtask. A later vertex completes a
/// partial aggregate, and the sort or limit of a partition.
fn takes_any_rows(node: &Plan) -> bool {
    node.is::<ProjectionExec>()
        || node.is::<FilterExec>()
        || node.is::<KeyFilterExec>()
        || node.is::<UnnestExec>()
        || node.is::<CooperativeExec>()
        || node.is::<PartitionwiseUnionExec>()
        || node.is::<SortExec>()
        || node.is::<LocalLimitExec>()
        || node.downcast_ref::<AggregateExec>().is_some_and(|it| *it.mode() == AggregateMode::Partial)
}

fn join_type(node: &Plan) -> Option<JoinType> {
    if let Some(join) = node.downcast_ref::<HashJoinExec>() {
        return (!join.null_aware).then(|| *join.join_type());
    }
    (node.downcast_ref::<SortMergeJoinExec>().map(SortMergeJoinExec::join_type))
        .or_else(|| node.downcast_ref::<NestedLoopJoinExec>().map(|join| *join.join_type()))
        .or_else(|| node.is::<CrossJoinExec>().then_some(JoinType::Inner))
}

/// Returns whether the node runs a program, a model or a user's function, which may have side effects.
fn runs_user_code(node: &Plan) -> Result<bool> {
    let windows = (node.downcast_ref::<WindowAggExec>().map(WindowAggExec::window_expr))
        .or_else(|| node.downcast_ref::<BoundedWindowAggExec>().map(BoundedWindowAggExec::window_expr));
    let over_windows = windows.into_iter().flatten().filter_map(|window| aggregate_of(window.as_ref()));
    let calls =
        node.downcast_ref::<AggregateExec>().into_iter().flat_map(|it| it.aggr_expr()).map(|it| it.fun());
    let found = node.is::<ProgramExec>()
        || node.is::<TableFunctionExec>()
        || calls.chain(over_windows).any(|function| ExternalFunction::of_aggregate(function).is_some());
    Ok(found || calls_user_function(node)?)
}

fn aggregate_of(window: &dyn WindowExpr) -> Option<&AggregateUDF> {
    let window = window.as_any();
    if let Some(standard) = window.downcast_ref::<StandardWindowExpr>() {
        let function = standard.get_standard_func_expr().as_any().downcast_ref::<WindowUDFExpr>()?;
        return FrameFunction::of(function.fun())?.aggregate.as_deref();
    }
    let call = (window.downcast_ref().map(PlainAggregateWindowExpr::get_aggregate_expr))
        .or_else(|| window.downcast_ref().map(SlidingAggregateWindowExpr::get_aggregate_expr));
    call.map(|call| call.fun())
}

fn has_join_hint(plan: &LogicalPlan) -> Result<bool> {
    let mut found = false;
    plan.visit_plans(|node| {
        if let LogicalPlan::Extension(extension) = node {
            let hinted = extension.node.as_any().downcast_ref::<HintedNode>();
            found |= hinted.is_some_and(|hinted| matches!(hinted.hint, RelationHint::Join(_)));
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(found)
}
