//! Turns bound logical plans into a job graph.
//!
//! A batch job is optimized and planned by DataFusion, then split into vertices at its exchanges. A streaming
//! job is translated to this engine's own operators in `streaming`. In both, the sources' splits are then
//! assigned to subtasks.

mod fragmenter;
mod split_assigner;
mod checks;
mod claims;
mod determinism;
mod distinct_aggregates;
mod adaptivity;
mod growth;
mod joins;
mod key_edges;
mod linear_sums;
mod match_recognize;
mod moving_aggregates;
mod anti_joins;
mod name;
mod nested_pruning;
mod overwrites;
mod percentiles;
mod read_fields;
mod recursion;
mod shared_queries;
mod physical;
mod recovery;
mod replay;
mod retention;
mod stream_report;
mod streaming;
mod volatile_operands;

use std::{sync::Arc, time::Duration};

use datafusion::{
    execution::SessionState,
    logical_expr::LogicalPlan,
    physical_plan::{
        ExecutionPlan, ExecutionPlanProperties, coalesce_partitions::CoalescePartitionsExec, displayable,
        sorts::sort_preserving_merge::SortPreservingMergeExec,
    },
};
use thalweg_graph::{
    BUILD_ID, EdgeId, Fragment, JobEdge, JobGraph, JobId, JobVertex, Options, RuntimeMode, SqlError,
    VertexId, VertexOutput,
    adaptivity::Adaptivity,
    exchange::ExchangeKind,
    fetch_interval::{record_shuffles, record_sink_delay},
    options::{self, InvalidValue, MemorySize, ShuffleMode},
    sql_error::{Position, SqlErrorCode},
    table::{Column, SinkDescriptor, TableDescriptor},
};

pub(crate) use self::recovery::fitting_states;
pub(crate) use self::recovery::{restore, take_over};
use self::{
    checks::Checks,
    fragmenter::{DraftEdge, DraftVertex, Fragmenter, Need},
    physical::BatchPlanner,
    shared_queries::{SharedQueries, SharedViews},
    split_assigner::SplitAssigner,
};
pub use self::{
    recovery::{RestoreOutcome, restore_outcomes},
    stream_report::{changelog_modes, growing},
};
use crate::{bind::BoundOperator, error::PlanError};
use thalweg_plan::{
    check::Check,
    connect::Connectors,
    exec::{InsertedRowsVertex, codec},
    functions::declared::DeclaredTypes,
    locality::{BatchJob, CutAtBlocks},
    memory::pool_bytes,
    sql_type::result_types,
    target::Target,
    versions::AsyncLookup,
};

/// A statement or statement set to plan as one job.
pub struct PlanRequest<'a> {
    pub job: JobId,
    pub name: String,
    /// The SQL text of the job.
    pub statement: String,
    /// One root for each query or `INSERT`. The checks of an insert follow it.
    pub roots: Vec<Root>,
    /// The insert into the late rows table, if one is configured.
    pub late: Option<Root>,
    /// The operators of a program that the roots read, producers first.
    pub operators: Vec<BoundOperator>,
    pub mode: RuntimeMode,
    pub options: &'a Options,
    pub target: Target,
    pub connectors: &'a dyn Connectors,
    /// Must come from [`planning_state`](thalweg_plan::session_config::planning_state) for the same target.
    pub state: &'a SessionState,
}

/// One output of a job: a plan and its destination.
pub struct Root {
    /// Bound, but not yet optimized.
    pub plan: LogicalPlan,
    pub output: RootOutput,
}

/// The destination of a root's rows.
pub enum RootOutput {
    Sink(Box<SinkDescriptor>),
    /// The rows are returned to the client.
    Result {
        columns: Vec<Column>,
        /// Whether the client receives the changelog as it is produced, instead of the final result.
        live: bool,
    },
    /// The rows violate a check of the insert before this root, which starts at the position.
    Check(Box<Check>, Position),
}

/// Builds and validates the job graph. A streaming job that restores from a checkpoint is also fitted to its
/// state.
pub async fn plan_job(request: PlanRequest<'_>) -> Result<JobGraph, SqlError> {
    let mut graph = build_job_graph(&request).await.map_err(|error| error.sql)?;
    let checkpoint = request.options.get(&options::RECOVERY_PATH).unwrap_or_default();
    if request.mode == RuntimeMode::Streaming && !checkpoint.is_empty() {
        restore(&mut graph, &request.connectors.checkpoint(&checkpoint).await?)?;
    }
    Ok(graph)
}

/// Builds and validates the graph of a job that restores nothing. The error carries the offending name, from
/// which the caller finds its position in the statement.
pub(crate) async fn build_job_graph(request: &PlanRequest<'_>) -> Result<JobGraph, PlanError> {
    let inputs = request.operators.iter().flat_map(|operator| &operator.inputs);
    for plan in request.roots.iter().map(|root| &root.plan).chain(inputs) {
        if request.mode == RuntimeMode::Streaming {
            refuse_recursion(plan)?;
        }
        growth::check(plan)?;
        joins::check(plan)?;
    }
    let sinks: Vec<&SinkDescriptor> = request
        .roots
        .iter()
        .filter_map(|root| match &root.output {
            RootOutput::Sink(sink) => Some(&**sink),
            RootOutput::Result { .. } | RootOutput::Check(..) => None,
        })
        .collect();
    overwrites::check(&sinks, request.connectors)?;
    let (mut job_options, mut adaptivity) = (request.options.clone(), Vec::new());
    let mut slot_tables = Vec::new();
    let (vertices, edges, meanings) = match request.mode {
        RuntimeMode::Batch => {
            let (vertices, edges, allowed) = batch(request).await?;
            adaptivity = allowed;
            (vertices, edges, Vec::new())
        }
        RuntimeMode::Streaming => {
            let streaming::StreamPlan { vertices, edges, meanings, tables } = stream(request).await?;
            let cannot_replay = |table: &&TableDescriptor| {
                request.connectors.source_guarantees(table).is_some_and(|it| !it.can_replay)
            };
            let mut logs = Vec::new();
            let mut must_retain = request.roots.iter().any(|root| matches!(root.output, RootOutput::Sink(_)));
            for table in tables.iter().filter(cannot_replay) {
                match request.connectors.change_log(table) {
                    // The database still has the rows, so the checkpoint is not their only copy.
                    Some(log) if !logs.contains(&log) => {
                        logs.push(log);
                        slot_tables.push(table.clone());
                    }
                    None if std::mem::take(&mut must_retain) => {
                        retention::keep_newest_checkpoint(&mut job_options, table)?;
                    }
                    _ => {}
                }
            }
            replay::of(&tables, &sinks, request.connectors).record(&mut job_options);
            record_sink_delay(&mut job_options, sink_delay(&vertices, request.connectors));
            let inner = vertices.iter().filter(|vertex| vertex.output == VertexOutput::Edges);
            record_shuffles(&mut job_options, inner.map(|vertex| vertex.id).collect(), &edges);
            (vertices, edges, meanings)
        }
    };
    let result_columns = request.roots.iter().find_map(|root| match &root.output {
        RootOutput::Result { columns, .. } => Some(columns.clone()),
        RootOutput::Sink(_) | RootOutput::Check(..) => None,
    });
    let mut graph = JobGraph {
        job: request.job,
        name: request.name.clone(),
        build_id: BUILD_ID.to_owned(),
        mode: request.mode,
        vertices,
        edges,
        options: result_types::record(job_options, result_columns.as_deref().unwrap_or_default()),
        statement: request.statement.clone(),
        result_columns,
        slot_tables,
    };
    graph.set_adaptivity(&adaptivity);
    graph.set_tables_read(&DeclaredTypes::of(request.state).tables_read());
    graph.validate().map_err(|error| PlanError::new(SqlErrorCode::Internal, error.to_string()))?;
    if request.mode == RuntimeMode::Streaming {
        graph.set_state_meanings(&meanings);
        claims::assign(&mut graph, &claims::Stored::new())?;
    }
    Ok(graph)
}

/// Returns how long the promptest of a stream's outputs may keep rows from their readers between checkpoints.
fn sink_delay(vertices: &[JobVertex], connectors: &dyn Connectors) -> Duration {
    let delays = vertices.iter().map(|vertex| match &vertex.output {
        VertexOutput::LiveResult => Duration::ZERO,
        VertexOutput::Sink(sink) if !connectors.sink_guarantees(sink).is_some_and(|it| it.is_staged()) => {
            connectors.flush_delay(&sink.table)
        }
        VertexOutput::Sink(_) | VertexOutput::Result | VertexOutput::Edges => Duration::MAX,
    });
    delays.min().unwrap_or_default()
}

/// Plans a stream. The readers of a view may need different operators for it, such as a deduplication that only
/// inserts and a Top-N. Each then keeps its copy.
async fn stream(request: &PlanRequest<'_>) -> Result<streaming::StreamPlan, PlanError> {
    if thalweg_graph::job_graph::has_legacy_plan(request.options) {
        return Box::pin(stream_with(request, SharedViews::None)).await;
    }
    let reason = match Box::pin(stream_with(request, SharedViews::All)).await {
        Ok(plan) => return Ok(plan),
        Err(error) => error.sql.message,
    };
    let mut which = " with `OVER`";
    let mut plan = Box::pin(stream_with(request, SharedViews::WithoutOver)).await;
    if plan.is_err() {
        which = "";
        plan = Box::pin(stream_with(request, SharedViews::None)).await;
    }
    let plan = plan?;
    thalweg_plan::guarantees::warn(&format!(
        "views and `WITH` queries{which} are computed for each reader, whose rows may differ; sharing them \
         failed: {reason}"
    ));
    Ok(plan)
}

async fn stream_with(
    request: &PlanRequest<'_>,
    shared_views: SharedViews,
) -> Result<streaming::StreamPlan, PlanError> {
    let assigner = assigner(request)?;
    let parallelism = request.target.partitions() as u32;
    let interval = request.options.get(&options::CHECKPOINT_INTERVAL)?;
    let settings = streaming::JobSettings {
        parallelism,
        key_groups: key_groups(request.options, parallelism)?,
        mini_batch: streaming::MiniBatchOptions::of(request.options)?,
        async_lookup: AsyncLookup::of(request.options)?,
        takes_checkpoints: !interval.is_zero(),
        reuse_sources: request.options.get(&options::REUSE_SOURCE)?,
        shared_views,
    };
    let late = request.late.as_ref();
    streaming::plan(&request.roots, late, &request.operators, request.state, &assigner, settings).await
}

/// Returns the configured number of key groups, which must be at least the parallelism.
fn key_groups(given: &Options, parallelism: u32) -> Result<u16, PlanError> {
    let requested = given.get(&options::MAX_PARALLELISM)?;
    match u16::try_from(requested) {
        Ok(groups @ 1..=32_768) if u32::from(groups) >= parallelism => Ok(groups),
        _ => Err(PlanError::from(InvalidValue {
            key: options::MAX_PARALLELISM.name.to_owned(),
            value: requested.to_string(),
            expected: format!("a number from the parallelism, {parallelism}, to 32768"),
        })),
    }
}

/// Plans the vertices and edges of a batch job, and what the scheduler may change about each vertex.
async fn batch(
    request: &PlanRequest<'_>,
) -> Result<(Vec<JobVertex>, Vec<JobEdge>, Vec<Adaptivity>), PlanError> {
    let mut state = request.state.clone();
    state.config_mut().set_extension(Arc::new(BatchJob));
    if matches!(request.target, Target::Cluster { .. }) {
        state.config_mut().set_extension(Arc::new(CutAtBlocks));
    }
    let (mut fragmenter, mut checks) = (Fragmenter::new(request.target), Checks::default());
    let (mut plans, shared) = optimize_batch(request, &state)?;
    let mut inputs = plans.split_off(request.roots.len()).into_iter();
    let mut planner = BatchPlanner::new(shared);
    for operator in &request.operators {
        let own = inputs.by_ref().take(operator.inputs.len()).collect();
        planner.add_operator(operator, own, &state, &mut fragmenter).await?;
    }
    for (root, plan) in request.roots.iter().zip(plans) {
        let mut plan = planner.plan(plan, &state, &mut fragmenter).await;
        if matches!(request.target, Target::Cluster { .. })
            && request.options.get(&options::OPTIMIZER_ENABLED)?
        {
            plan = plan.and_then(key_edges::separate_filtered_build_sides);
        }
        match &root.output {
            RootOutput::Sink(sink) => {
                let sink = fragmenter.add_root(&plan?, VertexOutput::Sink(sink.clone()))?;
                state.config_mut().set_extension(Arc::new(InsertedRowsVertex {
                    sink,
                    subtasks: fragmenter.subtasks(sink),
                }));
            }
            RootOutput::Result { .. } => {
                fragmenter.add_root(&single_partition(plan?), VertexOutput::Result)?;
            }
            RootOutput::Check(check, position) => plan
                .and_then(|plan| checks.add(Check::clone(check), plan, &mut fragmenter))
                .map_err(|error| PlanError::from(error).in_check(&check.name, *position))?,
        }
    }
    checks.finish(&mut fragmenter)?;
    let mut key_edges = Vec::new();
    if request.options.get(&options::OPTIMIZER_ENABLED)? {
        let MemorySize(process_bytes) = request.options.get(&options::PROCESS_MEMORY)?;
        key_edges = key_edges::add(&mut fragmenter, pool_bytes(process_bytes))?;
    }
    let mut edges = edges(request, &fragmenter)?;
    let allowed = adaptivity::of(request, &fragmenter)?;
    let vertices = vertices(request, fragmenter.vertices).await?;
    adaptivity::block_splittable_joins(request, &allowed, &vertices, &mut edges)?;
    key_edges::settle_kinds(&key_edges, &mut edges);
    Ok((vertices, edges, allowed))
}

/// Returns the optimized roots followed by the operators' inputs, and the queries that they share.
fn optimize_batch(
    request: &PlanRequest<'_>,
    state: &SessionState,
) -> Result<(Vec<LogicalPlan>, SharedQueries), PlanError> {
    let inputs = request.operators.iter().flat_map(|operator| &operator.inputs);
    let bound = request.roots.iter().map(|root| &root.plan).chain(inputs).cloned().collect();
    let (bound, mut shared) = SharedQueries::extract(bound, RuntimeMode::Batch, SharedViews::All)?;
    let mut plans = Vec::with_capacity(bound.len());
    for (at, plan) in bound.into_iter().enumerate() {
        let plan = physical::optimized(plan, state).map_err(PlanError::from);
        plans.push(match request.roots.get(at).map(|root| &root.output) {
            Some(RootOutput::Check(check, position)) => {
                plan.map_err(|error| error.in_check(&check.name, *position))?
            }
            _ => plan?,
        });
    }
    shared.optimize(&plans, state, &|plan| physical::optimized(plan, state))?;
    Ok((plans, shared))
}

fn refuse_recursion(plan: &LogicalPlan) -> Result<(), PlanError> {
    let Some(name) = recursion::find(plan)? else { return Ok(()) };
    let message = format!(
        "the recursive query `{name}` cannot run in a streaming job: read only bounded tables, and set `{}` \
         to `BATCH`",
        options::RUNTIME_MODE.name
    );
    Err(PlanError::new(SqlErrorCode::Unsupported, message).about(name))
}

/// Merges the output into one partition, preserving its ordering if it has one.
fn single_partition(plan: Arc<dyn ExecutionPlan>) -> Arc<dyn ExecutionPlan> {
    if plan.output_partitioning().partition_count() == 1 {
        return plan;
    }
    match plan.output_ordering().cloned() {
        Some(ordering) => Arc::new(SortPreservingMergeExec::new(ordering, plan)),
        None => Arc::new(CoalescePartitionsExec::new(plan)),
    }
}

async fn vertices(request: &PlanRequest<'_>, drafts: Vec<DraftVertex>) -> Result<Vec<JobVertex>, PlanError> {
    let assigner = assigner(request)?;
    let distributed = assigner.distributed;
    let mut vertices = Vec::with_capacity(drafts.len());
    for (position, vertex) in drafts.into_iter().enumerate() {
        let partitions = vertex.plan.output_partitioning().partition_count() as u32;
        vertices.push(JobVertex {
            id: VertexId(position as u32),
            name: name::vertex_name(&vertex.plan, &vertex.output),
            parallelism: if distributed { partitions } else { 1 },
            fragment: Fragment {
                mode: RuntimeMode::Batch,
                plan: codec::encode(&vertex.plan)?,
                display: displayable(vertex.plan.as_ref()).indent(false).to_string(),
                partitions,
            },
            sources: assigner.assign_splits(&vertex.plan).await?,
            deterministic: !vertex.is_tapped && determinism::is_deterministic(&vertex.plan)?,
            output: vertex.output,
            estimated_bytes: vertex.bytes,
        });
    }
    Ok(vertices)
}

fn assigner<'a>(request: &PlanRequest<'a>) -> Result<SplitAssigner<'a>, PlanError> {
    let distributed = matches!(request.target, Target::Cluster { .. });
    let MemorySize(split_max_bytes) = request.options.get(&options::SPLIT_MAX_SIZE)?;
    let cuts_at_blocks = request.mode == RuntimeMode::Batch;
    Ok(SplitAssigner { connectors: request.connectors, split_max_bytes, distributed, cuts_at_blocks })
}

fn edges(request: &PlanRequest<'_>, fragmenter: &Fragmenter) -> Result<Vec<JobEdge>, PlanError> {
    let choice = ExchangeChoice::new(request, fragmenter)?;
    let edges = fragmenter.edges.iter().enumerate().map(|(position, edge)| JobEdge {
        id: EdgeId(position as u32),
        source: edge.source,
        target: edge.target,
        partitioning: edge.partitioning.clone(),
        kind: choice.kind(edge, fragmenter),
    });
    Ok(edges.collect())
}

/// Chooses between pipelined and blocking exchanges according to `execution.batch-shuffle-mode`.
enum ExchangeChoice {
    All(ExchangeKind),
    BlockingAbove(u64),
}

impl ExchangeChoice {
    fn new(request: &PlanRequest<'_>, fragmenter: &Fragmenter) -> Result<Self, PlanError> {
        let mode = request.options.choice::<ShuffleMode>()?;
        let MemorySize(threshold) = request.options.get(&options::PIPELINED_THRESHOLD)?;
        // Only a task without pipelined edges can get a second attempt.
        let speculates = request.options.get(&options::SPECULATIVE_EXECUTION)?;
        Ok(match mode {
            ShuffleMode::Pipelined => Self::All(ExchangeKind::Pipelined),
            ShuffleMode::Blocking => Self::All(ExchangeKind::Blocking),
            ShuffleMode::Automatic if speculates || too_wide(request.target, fragmenter) => {
                Self::All(ExchangeKind::Blocking)
            }
            ShuffleMode::Automatic => Self::BlockingAbove(threshold),
        })
    }

    fn kind(&self, edge: &DraftEdge, fragmenter: &Fragmenter) -> ExchangeKind {
        let bytes = fragmenter.vertices[edge.source.index()].bytes;
        match (edge.need, self) {
            (Need::Blocking, _) => ExchangeKind::Blocking,
            (Need::Feedback, _) => ExchangeKind::Pipelined,
            // One consumer of a shared producer may have to finish before another starts reading, so a
            // pipelined exchange could stall the producer.
            (Need::Any, _) if fragmenter.is_shared(edge.source) => ExchangeKind::Blocking,
            (_, Self::All(kind)) => *kind,
            (Need::Any, Self::BlockingAbove(threshold)) if bytes.is_some_and(|bytes| bytes > *threshold) => {
                ExchangeKind::Blocking
            }
            (_, Self::BlockingAbove(_)) => ExchangeKind::Pipelined,
        }
    }
}

/// Returns whether a vertex has more subtasks than there are slots. Pipelined exchanges need all subtasks to
/// run at once.
fn too_wide(target: Target, fragmenter: &Fragmenter) -> bool {
    let Target::Cluster { max_slots, .. } = target else { return false };
    let counts = fragmenter.vertices.iter().map(|vertex| vertex.plan.output_partitioning().partition_count());
    counts.max().unwrap_or(0) > max_slots.max(1) as usize
}
