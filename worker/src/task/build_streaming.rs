//! Builds a streaming task from its descriptor: creates the operator chain, restores its state, and opens its
//! source or input edges.
//!
//! The fragment is the planner's description of the chain and its input (`ChainInput`). The manifest is the
//! metadata of the checkpoint to restore. `TaskError` is the error type: the task failed or was cancelled.

use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use arrow::datatypes::{Schema, SchemaRef};
use datafusion::{
    error::DataFusionError,
    execution::TaskContext,
    physical_plan::{ExecutionPlan, ExecutionPlanProperties as _, coop::CooperativeExec},
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use thalweg_connector_core::{
    ConnectorRegistry, checkpoint_storage,
    guarantees::{LossPolicy, Resume},
    sink::StreamSink,
    source::{LoggedTable, OpenChangeLog, OpenReader, SourceReader, SplitPosition, Subtask},
};
use thalweg_graph::{
    CheckpointId, EdgeId, FailureKind, TaskDescriptor,
    checkpoint::{Barrier, Manifest, SubtaskSnapshot},
    fetch_interval,
    options::{self, Key, Value},
    task::TaskSplits,
};
use thalweg_plan::{
    connect::Connectors as _,
    exec::{
        ConnectorSourceExec, codec, own_partition, put_splits,
        splits::{Scan, for_each_scan},
    },
    stream::{
        ChainInput, OperatorKind, OperatorSpec, StreamFragment, TwoInputKind, WatermarkOptions,
        changelog::with_weight, watermark::IDLE_TIMEOUT,
    },
};
use tokio::sync::{mpsc, watch};
use xxhash_rust::xxh3::xxh3_64;

use super::{
    checkpointing::Checkpointing,
    ended::TaskError,
    idleness_announcer::IdlenessAnnouncer,
    input::{
        Alignment, EdgeInput, FileCheck, PlanReader, PlannedSplit, ProducerStreams, SourceInput,
        TableWatermark, TaskInput, Timing, check_ranges, start_together,
    },
    lookups,
    streaming::StreamingTask,
};
use crate::{
    batch::lower_frame_offsets,
    counters::TaskCounters,
    exchange::{
        credit::RowWindow,
        event::{Event, Signal},
        input_gate::InputGates,
    },
    leader::Leader,
    operator::{
        Chain,
        build::{BuildContext, Lookups, PairSpec},
        traits::Side,
    },
    program::Programs,
    state::{
        key_group,
        store::{self, SnapshotStore},
    },
    upsert::UpsertRecovery,
};

type Plan = Arc<dyn ExecutionPlan>;

/// Everything needed to build a [`StreamingTask`].
pub struct StreamingParts<'a> {
    pub descriptor: &'a TaskDescriptor,
    /// The job's functions, settings and memory pool, plus the extensions through which scans reach the
    /// connectors.
    pub context: Arc<TaskContext>,
    pub gates: Arc<InputGates>,
    pub connectors: &'a Arc<ConnectorRegistry>,
    /// Receives the checkpoint acknowledgements.
    pub leader: Arc<Leader>,
    /// Barriers to inject at the source.
    pub barriers: mpsc::Receiver<Barrier>,
    /// Notices of completed checkpoints.
    pub completed: mpsc::Receiver<CheckpointId>,
    /// The highest watermark that watermark alignment allows.
    pub allowed: watch::Receiver<i64>,
    /// The leader's replies to a [`TableWatermark`].
    pub table_watermark: watch::Receiver<(Option<i64>, Option<i64>)>,
    /// Receives the task's final snapshot.
    pub last: Arc<OnceLock<SubtaskSnapshot>>,
}

impl StreamingParts<'_> {
    /// Builds the task, and restores its state if the descriptor names a checkpoint.
    pub async fn build(self) -> Result<StreamingTask, TaskError> {
        let fragment = StreamFragment::decode(&self.descriptor.fragment.plan).map_err(|error| {
            TaskError::failed(
                FailureKind::PlanRejected,
                format!("cannot decode the task's operators: {error}"),
            )
        })?;
        let manifest = self.manifest().await?;
        let groups = self.option(&options::MAX_PARALLELISM)?;
        let groups = manifest.as_ref().map_or(groups as u16, |manifest| manifest.key_groups);
        let lookups = lookups::open(&fragment.chain, self.connectors, &self.context).await;
        let lookups = lookups.map_err(TaskError::from)?;
        let programs = Programs::find(&fragment.chain, self.connectors.user_code()).await?;
        let mut chain = self.chain(&fragment, groups, &lookups, &programs)?;
        let mut store = self.store();
        // The uids of operators that had finished before the checkpoint. They are dropped from the chain.
        let over = match &manifest {
            Some(manifest) => chain.without_finished(|uid| has_finished(manifest, &fragment, uid)),
            None => BTreeSet::new(),
        };
        if let Some(manifest) = &manifest {
            let start = Instant::now();
            let subtask = self.subtask();
            let own = key_group::of_subtask(subtask.index, groups, subtask.parallelism);
            chain.own_key_groups(own.clone());
            let wanted = chain.uids().map(str::to_owned).collect();
            let in_parts = chain.uids_in_parts().map(str::to_owned).collect();
            let restore_part = |uid: &str, part| chain.restore_part(uid, part);
            let restoring = store.restore(manifest, &own, &wanted, &in_parts, restore_part);
            let mut restored = restoring.await.map_err(cannot_restore)?;
            let applied = chain.restore(|uid| restored.remove(uid).unwrap_or_default());
            applied.map_err(|error| TaskError::rejected(&error))?;
            let (attempt, took_ms) = (self.descriptor.attempt, start.elapsed().as_millis() as u64);
            tracing::info!(%attempt, checkpoint = %manifest.checkpoint, took_ms, "restored the task's state");
        }
        let all_finished = chain.uids().next().is_none();
        let sink = fragment.sink.as_ref().map(|uid| self.sink(uid, manifest.as_ref())).transpose()?;
        let (connectors, context) = (Arc::clone(self.connectors), Arc::clone(&self.context));
        let recovery = UpsertRecovery::of_task(
            self.descriptor,
            &fragment,
            chain.schema(),
            manifest.as_ref(),
            &connectors,
            &context,
            &self.leader,
        )
        .await?;
        let checkpointing = Checkpointing::new(
            self.descriptor.attempt,
            Arc::clone(&self.leader),
            store,
            self.completed,
            Arc::clone(&self.last),
        );
        let opener =
            InputOpener { descriptor: self.descriptor, context: self.context, connectors: &connectors };
        let mut table_edges = Vec::new();
        let input = match &fragment.input {
            ChainInput::ChangeLog { uid, tables } => {
                let restored = manifest.as_ref().map(|manifest| positions(manifest, uid));
                let counters = Arc::clone(&self.gates.counters);
                let scans = tables.iter().map(|(_, scan)| opener.logged_table(scan));
                let scans = scans.collect::<Result<Vec<_>, _>>()?;
                let schemas = scans.iter().map(|table| with_weight(&table.schema));
                table_edges.extend(tables.iter().map(|(edge, _)| *edge).zip(schemas));
                TaskInput::Source(opener.change_log(
                    uid,
                    scans,
                    restored.as_deref(),
                    self.barriers,
                    counters,
                )?)
            }
            ChainInput::Source { uid, plan, .. } => {
                let restored = manifest.as_ref().map(|manifest| positions(manifest, uid));
                let counters = Arc::clone(&self.gates.counters);
                let source = opener
                    .source(uid, plan, restored.as_deref(), !over.is_empty(), self.barriers, counters)
                    .await?;
                let attempt = self.descriptor.attempt;
                let watermarks = watermark_options(&fragment.chain);
                let table_watermark = watermarks
                    .map(|_| TableWatermark::new(attempt, Arc::clone(&self.leader), self.table_watermark));
                let alignment = watermarks
                    .and_then(|options| options.alignment.clone())
                    .map(|spec| Alignment::new(spec, attempt, self.leader, self.allowed));
                TaskInput::Source(source.aligned(alignment).with_table_watermark(table_watermark))
            }
            ChainInput::Edges { edges, columns } => {
                let producers = opener.producers(&self.gates, Side::Left, edges, columns)?;
                TaskInput::Edges(EdgeInput::new(producers))
            }
            ChainInput::TwoInput { left, right, kind, .. } => {
                let left = opener.producers(&self.gates, Side::Left, &left.edges, &left.columns)?;
                let right = opener.producers(&self.gates, Side::Right, &right.edges, &right.columns)?;
                TaskInput::Edges(EdgeInput::new(opener.both_sides(kind, left, right)))
            }
        };
        let subtask = self.descriptor.attempt.subtask;
        let parts = match &fragment.input {
            ChainInput::ChangeLog { tables, .. } => 0..tables.len() as u32,
            ChainInput::Source { .. } => subtask.index..subtask.index + 1,
            ChainInput::Edges { .. } | ChainInput::TwoInput { .. } => 0..0,
        };
        Ok(StreamingTask {
            announcers: parts.map(|part| IdlenessAnnouncer::new(subtask.vertex, part)).collect(),
            first_rows: first_rows(self.descriptor, &context),
            input,
            chain,
            response_ready: lookups.response_ready,
            spill_requested: Arc::default(),
            context,
            checkpointing,
            at_end: !over.is_empty() && all_finished,
            over,
            late_told: None,
            late: fragment.late,
            table_edges,
            sink,
            recovery,
        })
    }

    async fn manifest(&self) -> Result<Option<Manifest>, TaskError> {
        let restored = self.descriptor.checkpoints.as_ref().and_then(|folder| folder.restored.as_ref());
        let Some(url) = restored else { return Ok(None) };
        let read = checkpoint_storage::read(self.connectors.file_systems(), url).await;
        read.map(Some)
            .map_err(|error| TaskError::failed(checkpoint_storage::failure_kind(&error), error.chain()))
    }

    fn store(&self) -> SnapshotStore {
        let folder =
            self.descriptor.checkpoints.as_ref().map_or(String::new(), |folder| folder.folder.clone());
        SnapshotStore::new(Arc::clone(self.connectors.file_systems()), folder, self.descriptor.attempt)
    }

    /// Builds the sink's settings. Each previous subtask's sink state goes to exactly one new subtask: its
    /// old index modulo the new parallelism.
    fn sink(&self, uid: &str, manifest: Option<&Manifest>) -> Result<StreamSink, TaskError> {
        let interval: Duration = self.option(&options::CHECKPOINT_INTERVAL)?;
        let folder = self.descriptor.checkpoints.as_ref().map(|folder| folder.folder.clone());
        let checkpoints = folder.filter(|folder| !interval.is_zero() && !folder.is_empty());
        let subtask = self.subtask();
        let subtasks = manifest.into_iter().flat_map(|manifest| &manifest.subtasks);
        let own = subtasks.filter(|(id, _)| id.index % subtask.parallelism.max(1) == subtask.index);
        let kept = own.filter_map(|(_, subtask)| subtask.sink.clone()).filter(|sink| sink.uid == uid);
        Ok(StreamSink { uid: uid.to_owned(), checkpoints, restored: kept.collect() })
    }

    fn chain(
        &self,
        fragment: &StreamFragment,
        key_groups: u16,
        lookups: &Lookups,
        registered: &Programs,
    ) -> Result<Chain, TaskError> {
        let watermark_interval = self.option(&options::WATERMARK_INTERVAL)?;
        let counters = &self.gates.counters;
        let state_backend = self.option(&options::STATE_BACKEND)?;
        let state_ttl = self.option(&options::STATE_TTL)?;
        let context = &self.context;
        let subtask = self.subtask();
        let building = BuildContext {
            context,
            watermark_interval,
            key_groups,
            own_key_group: key_group::of_subtask(subtask.index, key_groups, subtask.parallelism).start,
            counters,
            state_backend,
            state_ttl,
            keeps_late: fragment.late.is_some(),
            lookups,
            registered,
            lower: lower_frame_offsets,
        };
        let schema = |columns: &[u8]| Ok(codec::decode(columns, &self.context)?.schema());
        let chain = match &fragment.input {
            ChainInput::Source { plan, updating, .. } => schema(plan).and_then(|columns| {
                let columns = if *updating { with_weight(&columns) } else { columns };
                building.chain(&fragment.chain, columns)
            }),
            ChainInput::ChangeLog { .. } => building.chain(&[], Arc::new(Schema::empty())),
            ChainInput::Edges { columns, .. } => {
                schema(columns).and_then(|columns| building.chain(&fragment.chain, columns))
            }
            ChainInput::TwoInput { left, right, uid, name, kind } => {
                schema(&left.columns).and_then(|left| Ok([left, schema(&right.columns)?])).and_then(
                    |inputs| building.pair_chain(&PairSpec { uid, name, kind, inputs }, &fragment.chain),
                )
            }
        };
        chain.map_err(|error: DataFusionError| match error {
            // A program's process may fail to start for a reason that passes.
            DataFusionError::External(ref cause) if cause.is::<thalweg_connector_core::Error>() => {
                error.into()
            }
            _ => TaskError::rejected(&error),
        })
    }

    fn subtask(&self) -> Subtask {
        subtask(self.descriptor)
    }

    fn option<T: Value>(&self, key: &Key<T>) -> Result<T, TaskError> {
        option(self.descriptor, key)
    }
}

/// Keeps producers from holding the watermark back. A stream of rules has few rows, or no event time at all.
fn always_idle(producers: ProducerStreams) -> ProducerStreams {
    let is_kept = |event: &Event| {
        std::future::ready(!matches!(event, Event::Signal(Signal::Watermark(_) | Signal::Announcement(_))))
    };
    let idle = || stream::iter([Ok(Event::Signal(Signal::Idle))]);
    producers
        .into_iter()
        .map(|(side, events)| (side, idle().chain(events.try_filter(is_kept)).boxed()))
        .collect()
}

fn takes_checkpoints(descriptor: &TaskDescriptor) -> bool {
    option(descriptor, &options::CHECKPOINT_INTERVAL).is_ok_and(|interval| !interval.is_zero())
}

/// Returns the size of the first batches. No task knows yet how slow a row is, so a job with checkpoints
/// tries one.
fn first_rows(descriptor: &TaskDescriptor, context: &TaskContext) -> usize {
    if takes_checkpoints(descriptor) { 1 } else { context.session_config().batch_size() }
}

fn subtask(descriptor: &TaskDescriptor) -> Subtask {
    Subtask { index: descriptor.attempt.subtask.index, parallelism: descriptor.parallelism }
}

fn option<T: Value>(descriptor: &TaskDescriptor, key: &Key<T>) -> Result<T, TaskError> {
    let value = descriptor.options.get(key);
    value.map_err(|error| TaskError::failed(FailureKind::PlanRejected, error.to_string()))
}

fn cannot_restore(error: store::Error) -> TaskError {
    if let store::Error::Refused(error) = &error {
        return TaskError::rejected(error);
    }
    let why = crate::exchange::partition_store::chain(&error);
    TaskError::failed(FailureKind::StateLost, format!("the state of the checkpoint cannot be read: {why}"))
}

/// Returns the source table's watermark settings, if it has a watermark.
fn watermark_options(chain: &[OperatorSpec]) -> Option<&WatermarkOptions> {
    chain.iter().find_map(|operator| match &operator.kind {
        OperatorKind::Watermarks { options, .. } | OperatorKind::WatermarksWithinBatches { options, .. } => {
            Some(options)
        }
        _ => None,
    })
}

/// Collects the split positions of source `uid` from all subtasks in the manifest.
fn positions(manifest: &Manifest, uid: &str) -> Vec<SplitPosition> {
    let sources = manifest.subtasks.iter().filter_map(|(_, subtask)| subtask.source.as_ref());
    let positions = sources.filter(|source| source.uid == uid).flat_map(|source| &source.positions);
    positions.map(|at| SplitPosition { split: at.split.clone(), position: at.position.clone() }).collect()
}

/// Opens a streaming task's source or input edges.
struct InputOpener<'a> {
    descriptor: &'a TaskDescriptor,
    context: Arc<TaskContext>,
    connectors: &'a Arc<ConnectorRegistry>,
}

impl InputOpener<'_> {
    fn both_sides(
        &self,
        kind: &TwoInputKind,
        mut producers: ProducerStreams,
        right: ProducerStreams,
    ) -> ProducerStreams {
        producers.extend(if *kind == TwoInputKind::Broadcast { always_idle(right) } else { right });
        match kind {
            TwoInputKind::Join(_) | TwoInputKind::IntervalJoin(_) if takes_checkpoints(self.descriptor) => {
                start_together(producers)
            }
            _ => producers,
        }
    }

    async fn source(
        self,
        uid: &str,
        plan: &[u8],
        restored: Option<&[SplitPosition]>,
        has_finished: bool,
        barriers: mpsc::Receiver<Barrier>,
        counters: Arc<TaskCounters>,
    ) -> Result<SourceInput, TaskError> {
        let rejected = |error: DataFusionError| TaskError::rejected(&error);
        let plan = codec::decode(plan, &self.context).map_err(rejected)?;
        let timing = self.timing(self.idle_timeout(&plan)?)?;
        let batch_rows = timing.batch_rows();
        if let Some(reader) = self.connector_reader(&plan, batch_rows, restored).await? {
            return self.start(uid, reader, timing, barriers, counters);
        }
        let splits = self.planned_splits(&plan).map_err(rejected)?;
        // A finished source reads nothing more, however its files are divided.
        if !has_finished && let Some(restored) = restored {
            check_ranges(splits.iter().map(|split| split.name.as_str()), restored)?;
        }
        let policy = self.policy_unless_exact(&plan).map_err(rejected)?;
        let whole = put_splits(plan, &self.descriptor.splits).map_err(rejected)?;
        let files = FileCheck::of(&whole, self.descriptor)?.filter(|_| !has_finished);
        let reader = PlanReader::new(splits, batch_rows, Arc::clone(&self.context), restored, policy, files)?;
        let plan = Some((whole, self.context));
        Ok(SourceInput::new(uid.to_owned(), Box::new(reader), barriers, timing, plan, counters))
    }

    fn logged_table(&self, scan: &[u8]) -> Result<LoggedTable, TaskError> {
        let plan = codec::decode(scan, &self.context).map_err(|error| TaskError::rejected(&error))?;
        let Some(source) = connector_source(&plan) else {
            return Err(TaskError::failed(FailureKind::PlanRejected, "a table of a log has no scan"));
        };
        Ok(LoggedTable {
            scan: source.scan.clone(),
            schema: plan.schema(),
            idle_timeout: self.idle_timeout(&plan)?,
        })
    }

    fn change_log(
        &self,
        uid: &str,
        tables: Vec<LoggedTable>,
        restored: Option<&[SplitPosition]>,
        barriers: mpsc::Receiver<Barrier>,
        counters: Arc<TaskCounters>,
    ) -> Result<SourceInput, TaskError> {
        // The reader is asked before a table becomes idle, and knows each table's own timeout.
        let timing = self.timing(tables.iter().filter_map(|table| table.idle_timeout).min())?;
        let job = self.descriptor.attempt.job;
        let metrics = watch::Sender::default();
        counters.change_log.get_or_init(|| metrics.subscribe());
        let request = OpenChangeLog { job, tables, batch_rows: timing.batch_rows(), restored, metrics };
        self.start(uid, self.connectors.open_change_log(request)?, timing, barriers, counters)
    }

    fn start(
        &self,
        uid: &str,
        mut reader: Box<dyn SourceReader>,
        timing: Timing,
        barriers: mpsc::Receiver<Barrier>,
        counters: Arc<TaskCounters>,
    ) -> Result<SourceInput, TaskError> {
        let interval: Duration = option(self.descriptor, &options::CHECKPOINT_INTERVAL)?;
        reader.start((!interval.is_zero()).then_some(interval))?;
        let fetch_interval =
            fetch_interval::of(&self.descriptor.options, self.descriptor.attempt.subtask.vertex)
                .map_err(|error| TaskError::failed(FailureKind::PlanRejected, error.to_string()))?;
        let source = SourceInput::new(uid.to_owned(), reader, barriers, timing, None, counters);
        Ok(source.with_fetch_interval(fetch_interval))
    }

    fn idle_timeout(&self, plan: &Plan) -> Result<Option<Duration>, TaskError> {
        let mut idle: Duration = option(self.descriptor, &options::SOURCE_IDLE_TIMEOUT)?;
        for_each_scan(plan, &mut |scan| {
            if let Scan::Connector(source) = scan
                && let Some(text) = source.scan.table.options.get(IDLE_TIMEOUT)
            {
                idle = Duration::parse(text).unwrap_or(idle);
            }
            Ok(())
        })
        .map_err(|error| TaskError::rejected(&error))?;
        Ok((!idle.is_zero()).then_some(idle))
    }

    fn timing(&self, idle_timeout: Option<Duration>) -> Result<Timing, TaskError> {
        let rate = option(self.descriptor, &options::SOURCE_RATE)?;
        Ok(Timing {
            idle_timeout,
            rows_per_second: (rate > 0).then_some(rate),
            full_rows: self.context.session_config().batch_size(),
        })
    }

    /// Returns the loss policy of the scanned table, unless its splits always have the same rows.
    fn policy_unless_exact(&self, plan: &Plan) -> Result<Option<LossPolicy>, DataFusionError> {
        let mut policy = None;
        for_each_scan(plan, &mut |scan| {
            if let Scan::Connector(source) = scan
                && let Some(declared) = self.connectors.source_guarantees(&source.scan.table)
                && !matches!(declared.resume, Resume::Exact | Resume::ByFile)
            {
                policy = Some(LossPolicy::of(&source.scan.table));
            }
            Ok(())
        })?;
        Ok(policy)
    }

    /// Opens the connector's own streaming reader, if it has one and the plan is just a scan.
    async fn connector_reader(
        &self,
        plan: &Plan,
        batch_rows: usize,
        restored: Option<&[SplitPosition]>,
    ) -> Result<Option<Box<dyn SourceReader>>, TaskError> {
        let Some(source) = connector_source(plan) else { return Ok(None) };
        let own = self.descriptor.attempt.subtask.index;
        let assigned = self.descriptor.splits.iter().flat_map(|scan| &scan.partitions);
        let assigned = assigned
            .filter(|(partition, _)| *partition == own)
            .flat_map(|(_, splits)| splits.iter().cloned());
        let splits: Vec<_> = assigned.collect();
        let request = OpenReader {
            scan: &source.scan,
            schema: plan.schema(),
            batch_rows,
            subtask: subtask(self.descriptor),
            splits: &splits,
            restored,
        };
        Ok(self.connectors.open_reader(request).await?)
    }

    /// Returns one plan per split assigned to this subtask. If the source has no splits, the subtask's
    /// partition counts as one.
    fn planned_splits(&self, plan: &Plan) -> Result<Vec<PlannedSplit>, DataFusionError> {
        let own = self.descriptor.attempt.subtask.index;
        let count = plan.output_partitioning().partition_count();
        if own as usize >= count {
            return Err(DataFusionError::Plan(format!(
                "the scan has {count} partitions, so there is none for subtask {own}"
            )));
        }
        let mut planned = Vec::new();
        for scan in &self.descriptor.splits {
            let assigned = scan.partitions.iter().filter(|(partition, _)| *partition == own);
            for split in assigned.flat_map(|(_, splits)| splits) {
                let single_split =
                    TaskSplits { scan: scan.scan, partitions: vec![(own, vec![split.clone()])] };
                let plan = put_splits(Arc::clone(plan), &[single_split])?;
                planned.push(planned_split(
                    split.display.clone(),
                    xxh3_64(&split.descriptor),
                    plan,
                    own as usize,
                )?);
            }
        }
        if self.descriptor.splits.is_empty() {
            planned.push(planned_split(format!("rows {own}"), 0, Arc::clone(plan), own as usize)?);
        }
        Ok(planned)
    }

    fn producers(
        &self,
        gates: &InputGates,
        side: Side,
        edges: &[EdgeId],
        columns: &[u8],
    ) -> Result<ProducerStreams, TaskError> {
        let schema: SchemaRef =
            codec::decode(columns, &self.context).map_err(|error| TaskError::rejected(&error))?.schema();
        let window = Some(RowWindow::default());
        let mut producers = Vec::new();
        for edge in edges {
            producers.extend(gates.events(*edge, &schema, window)?.into_iter().map(|events| (side, events)));
        }
        Ok(producers)
    }
}

/// Returns the scan if the plan has nothing else.
fn connector_source(plan: &Plan) -> Option<&ConnectorSourceExec> {
    plan.downcast_ref::<CooperativeExec>().map_or(plan, |cooperative| cooperative.input()).downcast_ref()
}

fn has_finished(manifest: &Manifest, fragment: &StreamFragment, uid: &str) -> bool {
    let source = match &fragment.input {
        ChainInput::Source { uid, .. } => Some(uid.as_str()),
        _ => None,
    };
    let is_stateless =
        fragment.chain.iter().any(|operator| operator.uid == uid && !operator.kind.has_state());
    manifest.has_finished(uid, !is_stateless, source)
}

fn planned_split(
    name: String,
    version: u64,
    plan: Plan,
    partition: usize,
) -> Result<PlannedSplit, DataFusionError> {
    Ok(match own_partition(&plan, partition)? {
        Some(plan) => PlannedSplit { name, version, plan, partition: 0 },
        None => PlannedSplit { name, version, plan, partition },
    })
}
