//! Plans a streaming job.
//!
//! `optimize` applies the logical rules that are valid for unbounded input. `translate` then turns each plan
//! node into operators, starting a new vertex at each exchange. `vertex` encodes the operator chains for the
//! workers.

mod aggregate;
mod group_aggregate;
mod grouping_sets;
mod interval;
mod join;
mod late_rows;
mod lookup_join;
mod lookup_key;
mod normalize;
mod optimize;
mod over;
mod over_partitions;
mod result;
mod session;
mod shared;
mod stream;
mod tables;
mod temporal_join;
mod timed_join;
mod top_n;
mod translate;
mod unnest;
mod version_side;
mod vertex;
mod within;

use datafusion::execution::SessionState;
use thalweg_graph::{
    EdgeId, Fragment, JobEdge, JobVertex, RuntimeMode, VertexId, VertexOutput,
    exchange::{ExchangeKind, Partitioning},
};

pub(super) use self::group_aggregate::Gathering;
use self::{
    optimize::Optimization,
    shared::Shared,
    stream::Stream,
    translate::Translation,
    vertex::{StreamVertex, Uids, VertexHead},
};
use super::{Root, RootOutput, deal::Dealer};
use crate::{error::PlanError, versions::Asking};

/// The job graph under construction.
#[derive(Default)]
struct Draft {
    vertices: Vec<StreamVertex>,
    edges: Vec<JobEdge>,
}

/// The job-wide settings that affect planning.
pub(super) struct Shape {
    pub parallelism: u32,
    pub key_groups: u16,
    pub mini_batch: Option<Gathering>,
    /// Lookup settings for joins without a `LOOKUP` hint.
    pub asking: Asking,
    /// Whether periodic checkpointing is enabled.
    pub takes_checkpoints: bool,
    /// Whether consumers of a table share one scan even if their projections and filters differ.
    pub reuse_sources: bool,
}

/// Plans the vertices, in topological order, and the edges of a job. `late` is the insert into the late rows
/// table.
pub(super) async fn plan(
    roots: &[Root],
    late: Option<&Root>,
    state: &SessionState,
    dealer: &Dealer<'_>,
    Shape { parallelism, key_groups, mini_batch, asking, takes_checkpoints, reuse_sources }: Shape,
) -> Result<(Vec<JobVertex>, Vec<JobEdge>), PlanError> {
    let keeps_late = late.is_some();
    let mut draft = Draft::default();
    // Plan the late rows sink last, when all operators that drop late rows are known.
    let roots: Vec<&Root> = roots.iter().chain(late).collect();
    let optimization = Optimization { state, whole_rows: keeps_late, reuse_sources };
    let plans = optimization.of(roots.iter().map(|root| root.plan.clone()).collect()).await;
    let plans = plans?;
    let mut shared = Shared::among(&plans, state).await?;
    for (root, plan) in roots.into_iter().zip(&plans) {
        if late.is_some_and(|late| std::ptr::eq(late, root)) && !draft.leaves_out_late_rows() {
            continue;
        }
        let mut translation = Translation {
            state,
            parallelism,
            key_groups,
            mini_batch,
            asking,
            keeps_late,
            takes_checkpoints,
            connectors: dealer.connectors,
            shared: &mut shared,
            draft: &mut draft,
        };
        match &root.output {
            RootOutput::Sink(sink) => {
                let stream = translation.root(plan).await?;
                if sink.overwrite {
                    return Err(translate::overwrite(sink));
                }
                draft.vertices[stream.vertex].updating = stream.updating;
                result::check_sink(&stream, sink, dealer.connectors)?;
                draft.vertices[stream.vertex].output = VertexOutput::Sink(sink.clone());
            }
            RootOutput::Result { live: true, .. } => {
                let stream = translation.live_result(plan).await?;
                draft.vertices[stream.vertex].updating = stream.updating;
                draft.vertices[stream.vertex].output = VertexOutput::LiveResult;
            }
            RootOutput::Result { live: false, .. } => {
                let stream = translation.result(plan).await?;
                draft.vertices[stream.vertex].output = VertexOutput::Result;
            }
        }
    }
    let draft = draft.without_forwards();
    let mut vertices = Vec::with_capacity(draft.vertices.len());
    let mut uids = Uids::default();
    for (position, vertex) in draft.vertices.iter().enumerate() {
        vertices.push(job_vertex(position, vertex, &mut uids, dealer).await?);
    }
    Ok((vertices, draft.edges))
}

async fn job_vertex(
    position: usize,
    vertex: &StreamVertex,
    uids: &mut Uids,
    dealer: &Dealer<'_>,
) -> Result<JobVertex, PlanError> {
    let sources = match &vertex.head {
        VertexHead::Source { plan, .. } => dealer.deal(plan).await?,
        VertexHead::Edges { .. } | VertexHead::Pair { .. } => Vec::new(),
    };
    Ok(JobVertex {
        id: VertexId(position as u32),
        name: vertex.name(),
        parallelism: vertex.parallelism,
        fragment: Fragment {
            mode: RuntimeMode::Streaming,
            plan: vertex.fragment(uids)?.encode(),
            display: vertex.display(),
            partitions: vertex.parallelism,
        },
        sources,
        output: vertex.output.clone(),
        // All vertices of a streaming job restart together, so output from different attempts never mixes.
        deterministic: true,
        estimated_bytes: None,
    })
}

impl Draft {
    /// Adds a vertex that reads `stream` through a new edge, and returns its index.
    fn exchange(
        &mut self,
        stream: &Stream,
        partitioning: Partitioning,
        parallelism: u32,
    ) -> Result<usize, PlanError> {
        let target = self.vertices.len();
        let edge = self.edge(stream, target, partitioning);
        let columns = stream.columns()?;
        let head = VertexHead::Edges { edges: vec![edge], schema: columns.inner().clone() };
        self.vertices.push(StreamVertex {
            parallelism,
            head,
            chain: Vec::new(),
            updating: false,
            late: None,
            output: VertexOutput::Edges,
        });
        Ok(target)
    }

    fn edge(&mut self, stream: &Stream, target: usize, partitioning: Partitioning) -> EdgeId {
        let source = stream.vertex;
        self.vertices[source].updating = stream.updating;
        let id = EdgeId(self.edges.len() as u32);
        self.edges.push(JobEdge {
            id,
            source: VertexId(source as u32),
            target: VertexId(target as u32),
            partitioning,
            kind: ExchangeKind::Pipelined,
        });
        id
    }

    /// Sends all rows to a single subtask, unless the stream already has only one.
    fn gathered(&mut self, stream: Stream) -> Result<Stream, PlanError> {
        if self.vertices[stream.vertex].parallelism == 1 {
            return Ok(stream);
        }
        let vertex = self.exchange(&stream, Partitioning::Single, 1)?;
        Ok(Stream { vertex, ..stream })
    }
}
