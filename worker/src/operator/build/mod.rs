//! Builds a vertex's operator chain from the operator specs in the job graph.
//!
//! A "pair" is a two-input operator. Specs carry plans and expressions in serialized form, and a spec's
//! `columns` is a serialized plan of which only the schema is used. On a new operator, `keep_on_disk` enables
//! spilling, `forget_after` sets the state TTL, and `set_late_output` sets the side output for late rows.

mod joins;
mod retractions;
mod windows;

use std::{cell::RefCell, collections::BTreeMap, sync::Arc, time::Duration};

use arrow::{
    compute::SortOptions,
    datatypes::{DataType, SchemaRef},
};
use bytes::Bytes;
use datafusion::{
    error::{DataFusionError, Result},
    execution::{
        TaskContext,
        memory_pool::{MemoryConsumer, MemoryReservation},
    },
    physical_expr::PhysicalExpr,
    physical_plan::ExecutionPlan,
};
use thalweg_connector_core::lookup::PartialCache;
use thalweg_graph::options::StateBackend;
use thalweg_plan::{
    exec::codec,
    functions::zone::Zone,
    program::ProgramSpec,
    stream::{
        GroupPhase, OperatorKind, OperatorSpec, SortKey, TimedRows, TwoInputKind,
        changelog::{is_updating, with_weight, without_weight},
    },
};
use tokio::sync::{Notify, watch};

use self::windows::first_panes;
use crate::{
    counters::TaskCounters,
    evaluate::sort_order::SortOrder,
    late_rows::{LateOutput, LateRows},
    library::CalledFunction,
    match_recognize::Recognizer,
    operator::{
        assign_windows::AssignWindows,
        calc::Calc,
        chain::Chain,
        changelog::AddWeights,
        changelog_normalize::ChangelogNormalize,
        clock_time::{LocalTime, ProcessingTime, ShiftWatermarks},
        current_watermark::CurrentWatermark,
        expand::{self, Expand},
        final_result::FinalResult,
        group_aggregate::{GroupAggregate, InputKind, LocalGroupAggregate},
        lookup_join::{channels::LookupChannels, table::LookupTable},
        match_recognize::MatchRecognize,
        sub_plan::SubPlan,
        table_function::TableFunction,
        top_n::{TopN, TopNPlan},
        traits::Operator,
        unnest::Unnest,
        watermarks::{MaxAhead, Watermarks, interval::WatermarkInterval},
        window_aggregate::Kernel,
        within_windows::WithinWindows,
    },
    state::{event_time_buffer::EventTimeBuffer, key_group::KeyGroup, local_disk::LocalDisk, ttl::StateTtl},
    wall_clock::now_ms,
};

type Plan = Arc<dyn ExecutionPlan>;

/// The task's settings and resources from which operator chains are built.
pub struct BuildContext<'a> {
    /// Provides the function registry and the memory pool.
    pub context: &'a TaskContext,
    /// The minimum interval between two watermarks of a source.
    pub watermark_interval: Duration,
    /// The job's number of key groups.
    pub key_groups: u16,
    /// A key group that this subtask owns. Unkeyed state is stored under it, so that exactly one subtask
    /// restores it after rescaling.
    pub own_key_group: KeyGroup,
    pub counters: &'a Arc<TaskCounters>,
    pub state_backend: StateBackend,
    /// `table.exec.state.ttl`; zero keeps state forever.
    pub state_ttl: Duration,
    /// Whether late rows go to `table.exec.late-rows.table`.
    pub keeps_late: bool,
    pub lookups: &'a Lookups,
    pub registered: &'a dyn RegisteredOperators,
    /// Swaps nodes of a sub-plan for batch operators.
    pub lower: fn(Plan) -> Result<Plan>,
}

/// Creates the operators that are not built in.
pub trait RegisteredOperators {
    /// Creates an operator of a program, whose output has `schema`.
    fn create(
        &self,
        spec: &ProgramSpec,
        schema: &SchemaRef,
        task: &BuildContext<'_>,
    ) -> Result<Box<dyn Operator>>;
}

/// The tables of a chain's lookup joins, by operator uid.
#[derive(Default)]
pub struct Lookups {
    /// Tables that are fully cached in memory.
    pub whole: BTreeMap<String, watch::Receiver<Arc<LookupTable>>>,
    /// Tables that are queried by key, with their cache settings. Building an operator removes its entry.
    pub by_key: RefCell<BTreeMap<String, (LookupChannels, Option<PartialCache>)>>,
    /// Notified when a lookup by key has a response.
    pub response_ready: Arc<Notify>,
}

/// Describes the two-input operator at the head of a chain.
pub struct PairSpec<'a> {
    /// Identifies the operator's state in checkpoints.
    pub uid: &'a str,
    /// The display name, as `EXPLAIN` shows it.
    pub name: &'a str,
    pub kind: &'a TwoInputKind,
    /// The schemas of the left and right inputs.
    pub inputs: [SchemaRef; 2],
}

impl BuildContext<'_> {
    /// Builds a chain of one-input operators that reads rows of schema `input`.
    pub fn chain(&self, specs: &[OperatorSpec], input: SchemaRef) -> Result<Chain> {
        self.extend(self.empty_chain(input), specs)
    }

    /// Builds a chain that starts with a two-input operator, followed by `specs`.
    pub fn pair_chain(&self, pair: &PairSpec<'_>, specs: &[OperatorSpec]) -> Result<Chain> {
        let (mut operator, schema) = self.pair(pair)?;
        let mut chain = self.empty_chain(schema);
        if let Some(output) = &chain.late
            && pair.kind.leaves_out_late_rows()
        {
            let ahead_ms = i64::from(matches!(pair.kind, TwoInputKind::WindowJoin(_)));
            operator.set_late_output(self.late_rows(pair.name, ahead_ms, output));
        }
        chain.pair = Some((pair.uid.to_owned(), operator));
        self.extend(chain, specs)
    }

    fn empty_chain(&self, schema: SchemaRef) -> Chain {
        let late = self.keeps_late.then(LateOutput::default);
        Chain::new(schema, late)
    }

    /// Creates an operator's late-row output. `ahead_ms` is 1 for window operators: they track progress by
    /// window end, and watermark `w` fires the windows that end at `w + 1`.
    fn late_rows(&self, name: &str, ahead_ms: i64, output: &LateOutput) -> LateRows {
        LateRows { operator: name.to_owned(), ahead_ms, zone: self.zone(), output: output.clone() }
    }

    fn extend(&self, mut chain: Chain, specs: &[OperatorSpec]) -> Result<Chain> {
        for (at, spec) in specs.iter().enumerate() {
            let (mut operator, schema) = self.operator(spec, &specs[at + 1..], &chain.schema)?;
            if let Some(output) = &chain.late
                && spec.kind.leaves_out_late_rows()
            {
                let by_windows = matches!(
                    spec.kind,
                    OperatorKind::WindowAggregate(_)
                        | OperatorKind::WithinWindows(_)
                        | OperatorKind::NetWindowChanges { .. }
                );
                operator.set_late_output(self.late_rows(&spec.name, i64::from(by_windows), output));
            }
            chain.push(spec.uid.clone(), operator);
            chain.schema = schema;
        }
        Ok(chain)
    }

    /// Decodes a DataFusion plan and its output schema.
    fn sub_plan(&self, plan: &[u8], columns: &[u8]) -> Result<(SubPlan, SchemaRef)> {
        let schema = codec::decode(columns, self.context)?.schema();
        let plan = (self.lower)(codec::decode(plan, self.context)?)?;
        Ok((SubPlan::new(plan, self.context, Arc::clone(&schema))?, schema))
    }

    fn event_time_buffer(&self, rows: &TimedRows, input: &SchemaRef, table: u16) -> Result<EventTimeBuffer> {
        let keys = self.expressions(&rows.keys, input)?;
        Ok(EventTimeBuffer::new(rows.time as usize, keys, table, self.key_groups))
    }

    /// Returns the state TTL, if any. A `STATE_TTL` hint (`hint_ms`) overrides the job's option.
    fn expiry(&self, hint_ms: Option<u64>) -> Option<StateTtl> {
        StateTtl::after(hint_ms.map_or(self.state_ttl, Duration::from_millis))
    }

    fn expressions(&self, encoded: &[Bytes], columns: &SchemaRef) -> Result<Vec<Arc<dyn PhysicalExpr>>> {
        encoded.iter().map(|encoded| codec::decode_expr(encoded, columns, self.context)).collect()
    }

    fn sort_order(&self, keys: &[SortKey], columns: &SchemaRef) -> Result<SortOrder> {
        let part = |key: &SortKey| {
            let expression = codec::decode_expr(&key.expression, columns, self.context)?;
            let options = SortOptions { descending: key.descending, nulls_first: key.nulls_first };
            Ok((expression, options))
        };
        Ok(SortOrder::new(keys.iter().map(part).collect::<Result<_>>()?))
    }

    fn operator(
        &self,
        spec: &OperatorSpec,
        later: &[OperatorSpec],
        input: &SchemaRef,
    ) -> Result<(Box<dyn Operator>, SchemaRef)> {
        Ok(match &spec.kind {
            OperatorKind::Calc { plan } => {
                let plan = codec::decode(plan, self.context)?;
                (Box::new(Calc::of(&plan)?), plan.schema())
            }
            OperatorKind::Watermarks { expression, options }
            | OperatorKind::WatermarksWithinBatches { expression, options } => {
                let expression = codec::decode_expr(expression, input, self.context)?;
                let ahead = match options.max_ahead_ms {
                    Some(max_ms) => Some(self.max_ahead(max_ms, &expression.data_type(input)?)),
                    None => None,
                };
                let counters = Arc::clone(self.counters);
                let interval =
                    WatermarkInterval { length: self.watermark_interval, panes: first_panes(later) };
                let mut operator = Watermarks::new(expression, interval, ahead, counters);
                operator.splits_batches = matches!(spec.kind, OperatorKind::WatermarksWithinBatches { .. });
                (Box::new(operator), Arc::clone(input))
            }
            OperatorKind::Expand { plans } => {
                let plans = plans.iter().map(|plan| codec::decode(plan, self.context));
                let plans = plans.collect::<Result<Vec<_>>>()?;
                let schema = expand::schema(&plans).unwrap_or_else(|| Arc::clone(input));
                let calcs = plans.iter().map(Calc::of).collect::<Result<_>>()?;
                (Box::new(Expand { calcs, schema: Arc::clone(&schema) }), schema)
            }
            OperatorKind::ProcessingTime { column, every_ms, offset_ms } => {
                let operator = ProcessingTime::new(*column as usize, *every_ms, *offset_ms, self.zone());
                (Box::new(operator), Arc::clone(input))
            }
            OperatorKind::ShiftWatermarks { by_ms } => {
                (Box::new(ShiftWatermarks { by_ms: *by_ms }), Arc::clone(input))
            }
            OperatorKind::LocalTime => {
                (Box::new(LocalTime { zone: self.zone(), told: None }), Arc::clone(input))
            }
            OperatorKind::AssignWindows { time, windows, bounds, columns } => {
                let schema = codec::decode(columns, self.context)?.schema();
                let operator = AssignWindows {
                    time: *time as usize,
                    windows: *windows,
                    bounds: bounds.clone(),
                    schema: Arc::clone(&schema),
                    pending: None,
                };
                (Box::new(operator), schema)
            }
            OperatorKind::WindowAggregate(aggregate) => self.window_aggregate(&spec.name, aggregate)?,
            OperatorKind::SessionAggregate(aggregate) => self.session_aggregate(&spec.name, aggregate)?,
            OperatorKind::AssignSessions(sessions) => self.assign_sessions(&spec.name, sessions, input)?,
            OperatorKind::OverAggregate(over) => self.over(&spec.name, over, input)?,
            OperatorKind::WithinWindows(within) => {
                let (plan, schema) = self.sub_plan(&within.plan, &within.columns)?;
                let rows = self.event_time_buffer(&within.rows, input, 0)?;
                let memory = self.memory(&spec.name);
                let mut operator = WithinWindows::new(plan, rows, Arc::clone(input), memory);
                self.disk()?.iter().for_each(|disk| operator.keep_on_disk(disk));
                (Box::new(operator), schema)
            }
            OperatorKind::NetWindowChanges { rows, identity } => {
                let identity = identity.iter().map(|column| *column as usize).collect();
                let (rows, memory) = (self.event_time_buffer(rows, input, 0)?, self.memory(&spec.name));
                let mut operator = WithinWindows::netting(identity, rows, Arc::clone(input), memory);
                self.disk()?.iter().for_each(|disk| operator.keep_on_disk(disk));
                (Box::new(operator), without_weight(input))
            }
            OperatorKind::OverByArrival(over) => self.over_by_arrival(&spec.name, over, input)?,
            OperatorKind::CurrentWatermark { column } => {
                (Box::new(CurrentWatermark::new(*column as usize)), Arc::clone(input))
            }
            OperatorKind::MatchRetractions { keys, identity, columns } => {
                self.match_retractions(&spec.name, keys, identity, columns, input)?
            }
            OperatorKind::MatchKnownRetractions { keys } => {
                (self.match_known_retractions(&spec.name, keys, input)?, Arc::clone(input))
            }
            OperatorKind::SinkUpsertMaterializer { keys, identity } => {
                (self.upsert_materializer(&spec.name, keys, identity, input)?, Arc::clone(input))
            }
            OperatorKind::AddWeights => {
                let schema = with_weight(input);
                (Box::new(AddWeights { schema: Arc::clone(&schema) }), schema)
            }
            OperatorKind::GroupAggregate(aggregate) => {
                let kernel = Kernel::of(&codec::decode(&aggregate.plan, self.context)?)?;
                let schema = codec::decode(&aggregate.columns, self.context)?.schema();
                let (columns, memory) = (Arc::clone(&schema), self.memory(&spec.name));
                let arriving = match aggregate.phase {
                    GroupPhase::Single => InputKind::Rows { updating: is_updating(input) },
                    GroupPhase::Gathered { updating } => InputKind::Rows { updating },
                    GroupPhase::Global { updating } => InputKind::Partials { updating },
                    GroupPhase::Local(mini_batch) => {
                        let operator = LocalGroupAggregate::new(kernel, mini_batch, columns, memory)?;
                        return Ok((Box::new(operator), schema));
                    }
                };
                let mut operator = GroupAggregate::new(kernel, arriving, columns, self.key_groups, memory)?;
                if let Some(expiry) = self.expiry(aggregate.state_ttl_ms) {
                    operator.forget_after(expiry);
                }
                self.enable_spilling(&spec.name, |disk| operator.keep_on_disk(disk))?;
                (Box::new(operator), schema)
            }
            OperatorKind::TopN(top_n) => {
                let schema = codec::decode(&top_n.columns, self.context)?.schema();
                let plan = TopNPlan {
                    partition_by: self.expressions(&top_n.partition_by, input)?,
                    order_by: self.sort_order(&top_n.order_by, input)?,
                    skip: to_usize(top_n.skip),
                    fetch: to_usize(top_n.fetch),
                    with_rank: top_n.with_rank,
                    schema: Arc::clone(&schema),
                };
                let mut operator = TopN::new(plan, input, self.key_groups, self.memory(&spec.name))?;
                if let Some(expiry) =
                    StateTtl::after(self.state_ttl).filter(|_| !top_n.partition_by.is_empty())
                {
                    operator.forget_after(expiry);
                }
                self.enable_spilling(&spec.name, |disk| operator.keep_on_disk(disk))?;
                (Box::new(operator), schema)
            }
            OperatorKind::ChangelogNormalize { keys, each } => {
                let keys = keys.iter().map(|key| *key as usize).collect();
                let memory = self.memory(&spec.name);
                let mut operator = ChangelogNormalize::new(keys, *each, input, self.key_groups, memory)?;
                self.enable_spilling(&spec.name, |disk| operator.keep_on_disk(disk))?;
                (Box::new(operator), Arc::clone(input))
            }
            OperatorKind::Unnest { plan, columns } => {
                let (plan, schema) = self.sub_plan(plan, columns)?;
                (Box::new(Unnest::new(plan, Arc::clone(&schema))), schema)
            }
            OperatorKind::OverPartitions(over) => self.over_partitions(&spec.name, over, input)?,
            OperatorKind::Program { spec, columns } => {
                let schema = codec::decode(columns, self.context)?.schema();
                (self.registered.create(spec, &schema, self)?, schema)
            }
            OperatorKind::TableFunction { call, columns } => {
                let schema = codec::decode(columns, self.context)?.schema();
                let called = CalledFunction::new(call, input, Arc::clone(&schema), self.context)?;
                (Box::new(TableFunction::new(called, self.own_key_group, self.memory(&spec.name))), schema)
            }
            OperatorKind::MatchRecognize { spec: matches, columns } => {
                let schema = codec::decode(columns, self.context)?.schema();
                let recognizer = Recognizer::new(matches, input, Arc::clone(&schema), self.context)?;
                let (disk, memory) = (self.disk()?, self.memory(&spec.name));
                (
                    Box::new(MatchRecognize::new(
                        recognizer,
                        matches.uses_clock,
                        self.key_groups,
                        disk,
                        memory,
                    )),
                    schema,
                )
            }
            OperatorKind::LookupJoin(join) => self.lookup_join(spec, join, input)?,
            OperatorKind::FinalResult(result) => {
                let schema = codec::decode(&result.columns, self.context)?.schema();
                let operator = FinalResult::new(
                    self.sort_order(&result.order_by, input)?,
                    to_usize(result.skip),
                    result.fetch.map_or(usize::MAX, to_usize),
                    input,
                    Arc::clone(&schema),
                    self.key_groups,
                    self.memory(&spec.name),
                )?;
                (Box::new(operator), schema)
            }
        })
    }

    /// Builds the `scan.watermark.max-ahead` check. Timestamps without a zone are compared with the session's
    /// local time.
    fn max_ahead(&self, max_ms: i64, data_type: &DataType) -> MaxAhead {
        let zone = match data_type {
            DataType::Timestamp(_, None) => self.zone(),
            _ => Zone::UTC,
        };
        MaxAhead { max_ms, now_ms: Box::new(move || zone.local_ms(now_ms())) }
    }

    /// Enables spilling if the state backend allows it. `enable` returns whether the operator can spill.
    fn enable_spilling(&self, operator: &str, enable: impl FnOnce(&LocalDisk) -> Result<bool>) -> Result<()> {
        if let Some(disk) = self.disk()?
            && !enable(&disk)?
            && self.state_backend == StateBackend::Lsm
        {
            tracing::info!(operator, "the operator cannot spill its state and keeps it in memory");
        }
        Ok(())
    }

    /// Returns the disk to spill state to, or `None` with the memory backend.
    pub(crate) fn disk(&self) -> Result<Option<LocalDisk>> {
        if self.state_backend == StateBackend::Memory {
            return Ok(None);
        }
        let dirs = self.context.runtime_env().disk_manager.temp_dir_paths();
        let dir = dirs.first().ok_or_else(|| {
            DataFusionError::ResourcesExhausted(
                "the state backend has no temporary directory; check `io.tmp.dirs`".to_owned(),
            )
        })?;
        let disk = LocalDisk::new(dir, self.context.memory_pool(), self.counters);
        Ok(Some(if self.state_backend == StateBackend::Auto { disk.last_resort() } else { disk }))
    }

    fn zone(&self) -> Zone {
        Zone::of_session(self.context.session_config().options())
    }

    pub(crate) fn memory(&self, name: &str) -> MemoryReservation {
        MemoryConsumer::new(name).register(self.context.memory_pool())
    }
}

fn to_usize(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}
