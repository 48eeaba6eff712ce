//! Carries runtime filters across exchanges (docs/internals/decisions/0043).
//!
//! For each hash join whose probe rows come from another vertex, the producer of the build side gets one more
//! edge. It broadcasts the keys to the earliest vertex that can drop probe rows by them.
//!
//! The keys are those that enter the join's vertex, so another join within it does not reduce them.
//! Duplicates count towards the limit. A producer stops just after the limit, which tells a consumer that
//! keys may be missing.

use std::{collections::BTreeMap, iter::successors, sync::Arc};

use datafusion::{
    arrow::datatypes::DataType,
    common::{
        JoinType, NullEquality, Result,
        stats::Precision,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    physical_plan::{
        ExecutionPlan, ExecutionPlanProperties as _, Partitioning as Distribution,
        aggregates::AggregateExec,
        coalesce_partitions::CoalescePartitionsExec,
        execution_plan::replace_children_if_necessary,
        filter::FilterExec,
        joins::{HashJoinExec, PartitionMode},
        repartition::RepartitionExec,
        statistics::{StatisticsArgs, StatisticsContext},
    },
};
use thalweg_graph::{
    EdgeId, JobEdge, VertexId,
    exchange::{ExchangeKind, Partitioning},
};
use thalweg_plan::{
    exec::{
        ExchangeSourceExec,
        key_filter::{JoinKeys, KeyFilterExec, column_index, trace},
    },
    tree::Tree as _,
};

use super::fragmenter::{DraftEdge, Fragmenter, Need};

type Plan = Arc<dyn ExecutionPlan>;

/// The keys that one task takes for one join. This is the default size of a broadcast build side.
const TASK_BYTES_MAX: u64 = 16 << 20;
/// In a small pool, they take no more than this fraction.
const POOL_DIVISOR: u64 = 32;
/// The keys that all tasks together take for one join, so that a wide job does not flood the network.
const VERTEX_BYTES_MAX: u64 = 512 << 20;

/// An edge that carries keys, with the edges that lead from its two ends to the join.
pub(super) struct KeyEdge {
    id: EdgeId,
    build: EdgeId,
    probe: Vec<EdgeId>,
}

/// Where the key columns of one side of a join come from.
struct Origin {
    vertex: VertexId,
    /// In the vertex's output.
    columns: Vec<usize>,
    /// From the join down to the vertex.
    edges: Vec<EdgeId>,
    is_below_aggregate: bool,
}

/// Puts an exchange above each build side that is filtered after its last one, as by a `HAVING`. Its keys are
/// then those that pass the filter. The rows are already partitioned, so each stays in its partition.
pub(super) fn separate_filtered_build_sides(plan: Plan) -> Result<Plan> {
    plan.transform_up(|node| {
        let Some(join) = dropping_probe_rows(&node).filter(|join| gains_from_own_vertex(join)) else {
            return Ok(Transformed::no(node));
        };
        let build =
            RepartitionExec::try_new(Arc::clone(join.left()), join.left().output_partitioning().clone())?;
        let children = vec![Arc::new(build) as Plan, Arc::clone(join.right())];
        replace_children_if_necessary(node, children).map(Transformed::yes)
    })
    .data()
}

fn gains_from_own_vertex(join: &HashJoinExec) -> bool {
    let Distribution::Hash(hashed, 2..) = join.left().output_partitioning() else { return false };
    let is_exchange = |node: &&Plan| node.is::<RepartitionExec>() || node.is::<CoalescePartitionsExec>();
    let gains = |(build, probe): (usize, usize)| {
        lineage(join.left(), build).take_while(|node| !is_exchange(node)).any(|node| node.is::<FilterExec>())
            && lineage(join.right(), probe).any(|node| is_exchange(&node))
    };
    *join.partition_mode() == PartitionMode::Partitioned
        && hashed.iter().eq(join.on().iter().map(|(build, _)| build))
        && sendable_keys(join).into_iter().any(gains)
}

/// Returns `node` and the nodes below it that a column is copied from.
fn lineage(node: &Plan, column: usize) -> impl Iterator<Item = &Plan> {
    let steps = successors(Some((node, vec![column])), |(node, columns): &(&Plan, Vec<usize>)| {
        trace(node, columns).map(|(input, below)| (node.children()[input], below))
    });
    steps.map(|(node, _)| node)
}

/// Adds the edges, and a [`KeyFilterExec`] to each vertex that they lead to. Workers have `pool_bytes` each.
pub(super) fn add(job: &mut Fragmenter, pool_bytes: u64) -> Result<Vec<KeyEdge>> {
    let (mut added, mut filters) = (Vec::new(), BTreeMap::<VertexId, Vec<JoinKeys>>::new());
    for join in joins(job)? {
        let join = join.downcast_ref::<HashJoinExec>().expect("only hash joins are collected");
        let Some((build, probe)) = best_origins(job, join) else { continue };
        let share = VERTEX_BYTES_MAX / job.subtasks(probe.vertex).max(1) as u64;
        let bytes_max = TASK_BYTES_MAX.min(pool_bytes / POOL_DIVISOR).min(share) as u32;
        if !filters.contains_key(&build.vertex) && has_too_many_keys(job, &build, bytes_max) {
            continue;
        }
        let id = EdgeId(job.edges.len() as u32);
        job.edges.push(DraftEdge {
            source: build.vertex,
            target: probe.vertex,
            partitioning: Partitioning::Keys { columns: build.columns, bytes_max },
            need: Need::Any,
        });
        filters.entry(probe.vertex).or_default().push(JoinKeys {
            edge: id,
            columns: probe.columns,
            nulls_match: join.null_equality() == NullEquality::NullEqualsNull,
            is_below_aggregate: probe.is_below_aggregate,
            bytes_max,
        });
        added.push(KeyEdge { id, build: build.edges[0], probe: probe.edges });
    }
    for (vertex, keys) in filters {
        let plan = &mut job.vertices[vertex.index()].plan;
        *plan = Arc::new(KeyFilterExec::try_new(Arc::clone(plan), keys)?);
    }
    Ok(added)
}

/// Makes the build side's edges blocking if any edge to the join is. The join then starts after the probe
/// side has ended, and that needs the keys of a complete build side.
pub(super) fn settle_kinds(keys: &[KeyEdge], edges: &mut [JobEdge]) {
    let blocks = |edges: &[JobEdge], edge: &EdgeId| edges[edge.index()].kind == ExchangeKind::Blocking;
    while let Some(unsettled) = keys.iter().find(|keys| {
        let own = [keys.id, keys.build];
        own.iter().chain(&keys.probe).any(|edge| blocks(edges, edge))
            && !own.iter().all(|edge| blocks(edges, edge))
    }) {
        for edge in [unsettled.id, unsettled.build] {
            edges[edge.index()].kind = ExchangeKind::Blocking;
        }
    }
}

/// Returns the joins that drop probe rows without a match. Each comes before those below it, whose build
/// sides it may filter.
fn joins(job: &Fragmenter) -> Result<Vec<Plan>> {
    let mut joins = Vec::new();
    for vertex in job.vertices.iter().rev() {
        vertex.plan.apply(|node| {
            joins.extend(dropping_probe_rows(node).map(|_| Arc::clone(node)));
            Ok(TreeNodeRecursion::Continue)
        })?;
    }
    Ok(joins)
}

fn dropping_probe_rows(node: &Plan) -> Option<&HashJoinExec> {
    use JoinType::{Inner, Left, LeftAnti, LeftMark, LeftSemi, RightSemi};
    let join = node.downcast_ref::<HashJoinExec>().filter(|join| !join.null_aware)?;
    matches!(join.join_type(), Inner | Left | LeftSemi | LeftAnti | LeftMark | RightSemi).then_some(join)
}

/// Returns the build and probe column of each key. Keys that are computed or nested are left out: the others
/// alone only let more rows pass.
fn sendable_keys(join: &HashJoinExec) -> Vec<(usize, usize)> {
    let (left, right) = (join.left().schema(), join.right().schema());
    let pairs = join.on().iter().filter_map(|(build, probe)| column_index(build).zip(column_index(probe)));
    let pairs = pairs.filter(|(build, probe)| {
        let data_type = left.field(*build).data_type();
        data_type == right.field(*probe).data_type() && can_be_sent(data_type)
    });
    pairs.collect()
}

/// Returns the origins of the whole key, or of one column if that gets further down the probe side.
fn best_origins(job: &Fragmenter, join: &HashJoinExec) -> Option<(Origin, Origin)> {
    let whole = sendable_keys(join);
    // The last of equals wins.
    let keys = whole.rchunks(1).chain([&whole[..]]).filter(|key| !key.is_empty());
    keys.filter_map(|key| origins(job, join, key)).max_by_key(|(_, probe)| probe.edges.len())
}

/// Returns the nearest producer of the build columns of `key`, and the furthest of its probe columns.
fn origins(job: &Fragmenter, join: &HashJoinExec, key: &[(usize, usize)]) -> Option<(Origin, Origin)> {
    let (build, probe): (Vec<_>, Vec<_>) = key.iter().copied().unzip();
    let build = origin(job, join.left(), build)?;
    let is_filterable = |origin: &Origin| {
        let edge = &job.edges[origin.edges[0].index()];
        // Vertices are in topological order, which the new edge must follow.
        edge.partitioning != Partitioning::Broadcast
            && !job.is_shared(edge.source)
            && build.vertex < edge.source
    };
    let mut probe = origin(job, join.right(), probe).filter(is_filterable)?;
    while let Some(further) =
        origin(job, &job.vertices[probe.vertex.index()].plan, probe.columns.clone()).filter(is_filterable)
    {
        let edges = [probe.edges, further.edges].concat();
        let is_below_aggregate = probe.is_below_aggregate || further.is_below_aggregate;
        probe = Origin { edges, is_below_aggregate, ..further };
    }
    Some((build, probe))
}

/// Follows columns down a fragment to the vertex that sends them. The rows that a check reads come from a
/// sink, which is left alone.
fn origin(job: &Fragmenter, mut node: &Plan, mut columns: Vec<usize>) -> Option<Origin> {
    let mut is_below_aggregate = false;
    while let Some((input, below)) = trace(node, &columns) {
        is_below_aggregate |= node.is::<AggregateExec>();
        (node, columns) = (node.children()[input], below);
    }
    let edge = node.downcast_ref::<ExchangeSourceExec>()?.edge;
    let vertex = job.edges[edge.index()].source;
    let origin = Origin { vertex, columns, edges: vec![edge], is_below_aggregate };
    (!job.vertices[vertex.index()].is_tapped).then_some(origin)
}

fn can_be_sent(data_type: &DataType) -> bool {
    data_type.is_primitive() || matches!(data_type, DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View)
}

/// Estimates after a filter or a join are often far too high, so only an exact count says no.
fn has_too_many_keys(job: &Fragmenter, build: &Origin, bytes_max: u32) -> bool {
    let plan = &job.vertices[build.vertex.index()].plan;
    let schema = plan.schema();
    let width = |column: &usize| schema.field(*column).data_type().primitive_width().unwrap_or(1);
    let row_bytes: usize = build.columns.iter().map(width).sum();
    let statistics = StatisticsContext::new().compute(plan.as_ref(), &StatisticsArgs::new());
    statistics.is_ok_and(
        |statistics| matches!(statistics.num_rows, Precision::Exact(rows) if rows > bytes_max as usize / row_bytes),
    )
}
