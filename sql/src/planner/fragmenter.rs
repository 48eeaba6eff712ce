//! Splits a batch physical plan into job vertices wherever rows move between partitions.
//!
//! | plan node | edge | a consumer subtask reads |
//! |---|---|---|
//! | hash repartition | hash | its own subpartition of every producer |
//! | coalesce to one partition | single | all rows |
//! | sort-preserving merge | single | each producer separately, merged in order |
//! | collected build side of a join | broadcast | all rows |
//! | union input with fewer partitions | round robin | its own subpartition of every producer |
//! | the inserted rows in a check | forward | what the sink's subtask of the same index writes |
//! | a shared query | forward | what its subtask of the same index has stored |
//! | a static input of a recursion | broadcast | all rows |
//! | an iteration or a recursion | forward, and feedback | the result of the subtask of the same index |
//!
//! A vertex has one subtask per partition of its fragment, and partition `i` of a source always belongs to
//! subtask `i`. Identical producers, such as a view that is read twice, share one vertex.
//!
//! A fragment is the part of the physical plan that one vertex runs.

use std::{collections::HashMap, sync::Arc};

use bytes::Bytes;
use datafusion::{
    common::{
        Result, internal_err,
        tree_node::{Transformed, TransformedResult},
    },
    physical_expr::{EquivalenceProperties, Partitioning as Distribution},
    physical_plan::{
        ExecutionPlan, ExecutionPlanProperties,
        coalesce_partitions::CoalescePartitionsExec,
        execution_plan::replace_children_if_necessary,
        joins::{CrossJoinExec, HashJoinExec, NestedLoopJoinExec, PartitionMode},
        limit::{GlobalLimitExec, LocalLimitExec},
        repartition::RepartitionExec,
        sorts::{sort::SortExec, sort_preserving_merge::SortPreservingMergeExec},
        union::UnionExec,
    },
};
use thalweg_graph::{EdgeId, VertexId, VertexOutput, exchange::Partitioning};
use thalweg_plan::{
    estimate::estimated_bytes,
    exec::{ExchangeSourceExec, InsertedRowsVertex, PartitionwiseUnionExec, codec},
    fingerprint::fingerprint,
    program::ProgramExec,
    recursion::RecursionExec,
    rules::emits_unmatched_build_rows,
    table_function::TableFunctionExec,
    target::Target,
    tree::Tree as _,
};

/// Collects the vertices and edges of a batch job, before splits are assigned and fragments are encoded.
pub(super) struct Fragmenter {
    /// Whether plans are split. In one process, each is a single vertex with one subtask.
    splits: bool,
    /// In topological order, producers first.
    pub vertices: Vec<DraftVertex>,
    /// Indexed by edge id.
    pub edges: Vec<DraftEdge>,
    /// Reusable producers by their plan's fingerprint.
    producers: HashMap<Bytes, VertexId>,
}

/// A vertex whose fragment is not encoded yet.
pub(super) struct DraftVertex {
    pub plan: Arc<dyn ExecutionPlan>,
    pub output: VertexOutput,
    /// Estimated size of the output.
    pub bytes: Option<u64>,
    /// Whether checks read what it writes, or it computes a shared query. Its readers must then run again
    /// whenever it does, however alike its runs are expected to be.
    pub is_tapped: bool,
}

/// An edge whose exchange kind is not chosen yet.
pub(super) struct DraftEdge {
    pub source: VertexId,
    pub target: VertexId,
    pub partitioning: Partitioning,
    pub need: Need,
}

/// What an edge asks of its exchange kind.
#[derive(Clone, Copy)]
pub(super) enum Need {
    Any,
    Blocking,
    /// Pipelined whatever its size, if the job can have such exchanges.
    RatherPipelined,
    Feedback,
}

/// The input edges of the vertex under construction.
#[derive(Default)]
struct Inputs(Vec<EdgeId>);

impl Fragmenter {
    /// Starts a job that runs on `target`.
    pub fn new(target: Target) -> Self {
        let splits = matches!(target, Target::Cluster { .. });
        Self { splits, vertices: Vec::new(), edges: Vec::new(), producers: HashMap::new() }
    }

    /// Adds the vertices of a plan. Returns the last, which writes to `output`.
    pub fn add_root(&mut self, plan: &Arc<dyn ExecutionPlan>, output: VertexOutput) -> Result<VertexId> {
        if self.splits {
            return self.add_vertex(&coalesce_probe_sides(Arc::clone(plan))?, output);
        }
        let mut inputs = Inputs::default();
        let whole = Arc::clone(plan).transform_up(|node| {
            Ok(self.tap(&node, &mut inputs).map_or(Transformed::no(node), Transformed::yes))
        });
        Ok(self.push(whole.data()?, output, estimated_bytes(plan), inputs))
    }

    /// Adds a last vertex. `plan` is given a reader of all rows of each producer, once those have finished.
    pub fn add_gatherer(
        &mut self,
        producers: &[VertexId],
        plan: impl FnOnce(Vec<Arc<dyn ExecutionPlan>>) -> Result<Arc<dyn ExecutionPlan>>,
    ) -> Result<()> {
        let mut inputs = Inputs::default();
        let mut readers = Vec::new();
        for &producer in producers {
            let edge = self.edge(producer, Partitioning::Single, Need::Blocking, &mut inputs);
            let columns = unordered(&self.vertices[producer.index()].plan);
            readers.push(source(edge, false, columns, Distribution::UnknownPartitioning(1)));
        }
        self.push(plan(readers)?, VertexOutput::Edges, None, inputs);
        Ok(())
    }

    /// Returns the number of subtasks that a vertex will have.
    pub fn subtasks(&self, vertex: VertexId) -> usize {
        if self.splits { partitions(&self.vertices[vertex.index()].plan) } else { 1 }
    }

    fn add_vertex(&mut self, plan: &Arc<dyn ExecutionPlan>, output: VertexOutput) -> Result<VertexId> {
        let mut inputs = Inputs::default();
        let fragment = self.fragment(plan, &mut inputs)?;
        Ok(self.push(fragment, output, estimated_bytes(plan), inputs))
    }

    fn push(
        &mut self,
        plan: Arc<dyn ExecutionPlan>,
        output: VertexOutput,
        bytes: Option<u64>,
        inputs: Inputs,
    ) -> VertexId {
        let id = VertexId(self.vertices.len() as u32);
        for edge in inputs.0 {
            self.edges[edge.index()].target = id;
        }
        self.vertices.push(DraftVertex { plan, output, bytes, is_tapped: false });
        id
    }

    fn edge(
        &mut self,
        source: VertexId,
        partitioning: Partitioning,
        need: Need,
        inputs: &mut Inputs,
    ) -> EdgeId {
        let id = EdgeId(self.edges.len() as u32);
        // `target` is a placeholder. The consumer gets its id after all its inputs, in `push`.
        self.edges.push(DraftEdge { source, target: source, partitioning, need });
        inputs.0.push(id);
        id
    }

    /// If `node` scans a shared query or a check's inserted rows, gives it an edge from their vertex.
    fn tap(&mut self, node: &Arc<dyn ExecutionPlan>, inputs: &mut Inputs) -> Option<Arc<dyn ExecutionPlan>> {
        let scan = node.downcast_ref::<ExchangeSourceExec>()?;
        let sink = InsertedRowsVertex::sink_of(scan);
        self.vertices[sink.index()].is_tapped = true;
        Some(Arc::new(scan.with_edge(self.edge(sink, Partitioning::Forward, Need::Blocking, inputs))))
    }

    /// Moves `producer` into its own vertex and returns a new edge from it.
    fn exchange(
        &mut self,
        producer: &Arc<dyn ExecutionPlan>,
        partitioning: Partitioning,
        inputs: &mut Inputs,
    ) -> Result<EdgeId> {
        let source = self.producer(producer)?;
        Ok(self.edge(source, partitioning, Need::Any, inputs))
    }

    /// Returns a vertex that computes `plan`, reusing an identical one if possible.
    fn producer(&mut self, plan: &Arc<dyn ExecutionPlan>) -> Result<VertexId> {
        let Some(fingerprint) = fingerprint(plan)? else {
            return self.add_vertex(plan, VertexOutput::Edges);
        };
        if let Some(known) = self.producers.get(&fingerprint) {
            return Ok(*known);
        }
        let vertex = self.add_vertex(plan, VertexOutput::Edges)?;
        self.producers.insert(fingerprint, vertex);
        Ok(vertex)
    }

    /// Returns whether the vertex sends its rows over more than one edge. Edges that carry keys do not count,
    /// because their consumers read them first.
    pub fn is_shared(&self, vertex: VertexId) -> bool {
        let has_rows = |edge: &&DraftEdge| !matches!(edge.partitioning, Partitioning::Keys { .. });
        self.edges.iter().filter(|edge| edge.source == vertex).filter(has_rows).nth(1).is_some()
    }

    /// Returns the part of the plan that runs in the same vertex as `node`, with exchanges replaced by
    /// `ExchangeSourceExec`.
    fn fragment(
        &mut self,
        node: &Arc<dyn ExecutionPlan>,
        inputs: &mut Inputs,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        if let Some(tap) = self.tap(node, inputs) {
            return Ok(tap);
        }
        if let Some(repartition) = node.downcast_ref::<RepartitionExec>() {
            return self.repartition(node, repartition, inputs);
        }
        if let Some(coalesce) = node.downcast_ref::<CoalescePartitionsExec>() {
            return self.coalesce(coalesce, inputs);
        }
        if let Some(merge) = node.downcast_ref::<SortPreservingMergeExec>() {
            return self.merge(node, merge, inputs);
        }
        if let Some(function) = TableFunctionExec::iteration(node) {
            return self.iteration(node, inputs, |mut own| {
                let call = Arc::clone(&function.call);
                Ok(Arc::new(TableFunctionExec::new(call, own.swap_remove(0), None, node.schema())))
            });
        }
        if let Some(recursion) = node.downcast_ref::<RecursionExec>() {
            return self.iteration(node, inputs, |own| {
                Ok(Arc::new(RecursionExec::try_new(Arc::clone(&recursion.spec), own, None, &node.schema())?))
            });
        }
        if let Some(build) = collected_build_side(node) {
            return self.collect_join(node, &Arc::clone(build), inputs);
        }
        if node.downcast_ref::<PartitionwiseUnionExec>().is_some() {
            return self.union(node, inputs);
        }
        if node.downcast_ref::<UnionExec>().is_some() && partitions(node) > 1 {
            return internal_err!("a parallel `UnionExec` was not replaced before the plan was split");
        }
        let children = node.children().into_iter().map(|child| self.fragment(child, inputs));
        let children = children.collect::<Result<Vec<_>>>()?;
        replace_children_if_necessary(Arc::clone(node), children)
    }

    fn repartition(
        &mut self,
        node: &Arc<dyn ExecutionPlan>,
        repartition: &RepartitionExec,
        inputs: &mut Inputs,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let input = repartition.input();
        if partitions(input) == 1 && partitions(node) == 1 {
            return self.fragment(input, inputs);
        }
        let partitioning = match repartition.partitioning() {
            Distribution::Hash(expressions, _) => Partitioning::Hash {
                expressions: expressions.iter().map(codec::encode_expr).collect::<Result<_>>()?,
                display: expressions.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
            },
            Distribution::RoundRobinBatch(_) | Distribution::UnknownPartitioning(_) => {
                Partitioning::RoundRobin
            }
            Distribution::Range(_) => return internal_err!("rows cannot be exchanged by ranges"),
        };
        let edge = self.exchange(input, partitioning, inputs)?;
        let properties = node.properties();
        let mut equivalences = properties.eq_properties.clone();
        let ordering = properties.output_ordering().cloned();
        equivalences.clear_orderings();
        let source = source(edge, false, equivalences, properties.partitioning.clone());
        // An order-preserving merge would force all producers to keep pace with each other, so sort again
        // instead.
        Ok(match ordering {
            Some(ordering) => Arc::new(SortExec::new(ordering, source).with_preserve_partitioning(true)),
            None => source,
        })
    }

    fn coalesce(
        &mut self,
        coalesce: &CoalescePartitionsExec,
        inputs: &mut Inputs,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let input = coalesce.input();
        let gathered = if partitions(input) == 1 {
            self.fragment(input, inputs)?
        } else {
            let limited: Arc<dyn ExecutionPlan> = match coalesce.fetch() {
                Some(fetch) => Arc::new(LocalLimitExec::new(Arc::clone(input), fetch)),
                None => Arc::clone(input),
            };
            let edge = self.exchange(&limited, Partitioning::Single, inputs)?;
            let equivalences = unordered(input);
            source(edge, false, equivalences, Distribution::UnknownPartitioning(1))
        };
        Ok(match coalesce.fetch() {
            Some(fetch) => Arc::new(GlobalLimitExec::new(gathered, 0, Some(fetch))),
            None => gathered,
        })
    }

    fn merge(
        &mut self,
        node: &Arc<dyn ExecutionPlan>,
        merge: &SortPreservingMergeExec,
        inputs: &mut Inputs,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let input = merge.input();
        let count = partitions(input);
        let merged = if count == 1 {
            self.fragment(input, inputs)?
        } else {
            let edge = self.exchange(input, Partitioning::Single, inputs)?;
            let equivalences = input.equivalence_properties().clone();
            source(edge, true, equivalences, Distribution::UnknownPartitioning(count))
        };
        replace_children_if_necessary(Arc::clone(node), vec![merged])
    }

    /// Broadcasts the build side of a join, unless the probe side has only one partition.
    fn collect_join(
        &mut self,
        node: &Arc<dyn ExecutionPlan>,
        build: &Arc<dyn ExecutionPlan>,
        inputs: &mut Inputs,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let probe = Arc::clone(node.children()[1]);
        let build = if partitions(&probe) == 1 {
            self.fragment(build, inputs)?
        } else {
            self.broadcast(build, inputs)?
        };
        let probe = self.fragment(&probe, inputs)?;
        replace_children_if_necessary(Arc::clone(node), vec![build, probe])
    }

    /// Returns a reader from which each subtask gets all rows of `plan`.
    fn broadcast(
        &mut self,
        plan: &Arc<dyn ExecutionPlan>,
        inputs: &mut Inputs,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let producer = match plan.downcast_ref::<CoalescePartitionsExec>() {
            Some(coalesce) if coalesce.fetch().is_none() => coalesce.input(),
            _ => plan,
        };
        let edge = self.exchange(producer, Partitioning::Broadcast, inputs)?;
        Ok(source(edge, false, unordered(plan), Distribution::UnknownPartitioning(1)))
    }

    /// Gives an iteration a vertex of its own, whose subtasks all run at once. They wait for each other, so
    /// none may also wait for a producer or a consumer: all other edges of the vertex are blocking.
    ///
    /// The subtasks divide the node's first input, and each reads all of the others. `rebuild` creates the
    /// node with one subtask for each partition of its new first input.
    fn iteration(
        &mut self,
        node: &Arc<dyn ExecutionPlan>,
        inputs: &mut Inputs,
        rebuild: impl FnOnce(Vec<Arc<dyn ExecutionPlan>>) -> Result<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let (count, mut own) = (partitions(node), Inputs::default());
        let mut children = Vec::new();
        for (index, child) in node.children().into_iter().enumerate() {
            children.push(if index > 0 {
                self.broadcast(child, &mut own)?
            } else if partitions(child) == count {
                self.fragment(child, &mut own)?
            } else {
                let edge = self.exchange(child, Partitioning::RoundRobin, &mut own)?;
                source(edge, false, unordered(child), Distribution::UnknownPartitioning(count))
            });
        }
        own.0.iter().for_each(|edge| self.edges[edge.index()].need = Need::Blocking);
        let vertex = self.push(rebuild(children)?, VertexOutput::Edges, None, own);
        self.edge(vertex, Partitioning::RoundRobin, Need::Feedback, &mut Inputs::default());
        let edge = self.edge(vertex, Partitioning::Forward, Need::Blocking, inputs);
        Ok(source(edge, false, unordered(node), node.output_partitioning().clone()))
    }

    /// Rebalances union inputs that have fewer partitions than the union, unless they contain no exchange.
    fn union(
        &mut self,
        node: &Arc<dyn ExecutionPlan>,
        inputs: &mut Inputs,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let count = partitions(node);
        let mut children = Vec::new();
        for child in node.children() {
            if partitions(child) == count || !has_exchanges(child)? {
                children.push(self.fragment(child, inputs)?);
                continue;
            }
            let edge = self.exchange(child, Partitioning::RoundRobin, inputs)?;
            children.push(source(edge, false, unordered(child), Distribution::UnknownPartitioning(count)));
        }
        replace_children_if_necessary(Arc::clone(node), children)
    }
}

fn source(
    edge: EdgeId,
    per_producer: bool,
    equivalences: EquivalenceProperties,
    partitioning: Distribution,
) -> Arc<dyn ExecutionPlan> {
    Arc::new(ExchangeSourceExec::new(edge, per_producer, equivalences, partitioning))
}

fn partitions(plan: &Arc<dyn ExecutionPlan>) -> usize {
    plan.output_partitioning().partition_count()
}

fn unordered(plan: &Arc<dyn ExecutionPlan>) -> EquivalenceProperties {
    let mut equivalences = plan.equivalence_properties().clone();
    equivalences.clear_orderings();
    if partitions(plan) > 1 {
        equivalences.clear_per_partition_constants();
    }
    equivalences
}

/// Returns the input that all partitions of `node` share: a join's build side, or a program's broadcast.
fn collected_build_side(node: &Arc<dyn ExecutionPlan>) -> Option<&Arc<dyn ExecutionPlan>> {
    if let Some(program) = node.downcast_ref::<ProgramExec>() {
        return program.broadcast();
    }
    if let Some(join) = node.downcast_ref::<HashJoinExec>() {
        return (*join.partition_mode() == PartitionMode::CollectLeft).then(|| join.left());
    }
    if let Some(join) = node.downcast_ref::<NestedLoopJoinExec>() {
        return Some(join.left());
    }
    node.downcast_ref::<CrossJoinExec>().map(CrossJoinExec::left)
}

fn has_exchanges(plan: &Arc<dyn ExecutionPlan>) -> Result<bool> {
    plan.exists(|node| {
        Ok(node.downcast_ref::<RepartitionExec>().is_some()
            || node.downcast_ref::<CoalescePartitionsExec>().is_some()
            || node.downcast_ref::<SortPreservingMergeExec>().is_some()
            || TableFunctionExec::iteration(node).is_some()
            || node.is::<RecursionExec>()
            || node.is::<ExchangeSourceExec>()
            || collected_build_side(node).is_some())
    })
}

/// Merges the probe side into one partition if a join shares its build side and emits unmatched build rows.
/// Otherwise each subtask would emit build rows that only another subtask matched.
fn coalesce_probe_sides(plan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        let unmatched = if let Some(join) = node.downcast_ref::<HashJoinExec>() {
            *join.partition_mode() == PartitionMode::CollectLeft
                && emits_unmatched_build_rows(*join.join_type())
        } else if let Some(join) = node.downcast_ref::<NestedLoopJoinExec>() {
            emits_unmatched_build_rows(*join.join_type())
        } else {
            false
        };
        if !unmatched || partitions(node.children()[1]) == 1 {
            return Ok(Transformed::no(node));
        }
        let (build, probe) = (Arc::clone(node.children()[0]), Arc::clone(node.children()[1]));
        let probe: Arc<dyn ExecutionPlan> = match probe.output_ordering().cloned() {
            Some(ordering) => Arc::new(SortPreservingMergeExec::new(ordering, probe)),
            None => Arc::new(CoalescePartitionsExec::new(probe)),
        };
        let partitioning = node.output_partitioning().clone();
        let join = replace_children_if_necessary(node, vec![build, probe])?;
        Ok(Transformed::yes(match partitioning {
            Distribution::Hash(..) => Arc::new(RepartitionExec::try_new(join, partitioning)?),
            _ => join,
        }))
    })
    .data()
}
