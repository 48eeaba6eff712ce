//! Plans aggregations without windows, which update each key's result as rows arrive. Includes mini-batch and
//! local-global aggregation.
//!
//! A row's weight replaces Flink's `RowKind`: 1 inserts it, -1 retracts it, and 2 inserts it twice.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::SchemaRef,
    common::DFSchema,
    logical_expr::{Aggregate, Expr, physical_planning_context::PhysicalPlanningContext},
    physical_expr::{
        PhysicalExpr,
        aggregate::{LoweredAggregate, LoweredAggregateBuilder},
        expressions::Column as PhysicalColumn,
    },
    physical_plan::{
        ExecutionPlan,
        aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy},
    },
};
use thalweg_graph::{
    Options,
    options::{self, AggPhaseStrategy, InvalidValue},
};
use thalweg_plan::{
    bare_expr::unaliased,
    exec::codec,
    functions::aggregate::PACKED_TUPLE,
    stream::{GroupAggregateSpec, GroupPhase, MiniBatch, OperatorKind, partial},
};

use super::{
    stream::{Stream, format_ttl},
    translate::Translator,
    vertex::{columns_plan, encode_columns},
};
use crate::error::PlanError;

/// The mini-batch settings of a job.
#[derive(Debug, Clone, Copy)]
pub struct MiniBatchOptions {
    pub mini_batch: MiniBatch,
    /// Whether to pre-aggregate before the keyed exchange (local-global) instead of after it.
    pub before_exchange: bool,
}

impl MiniBatchOptions {
    /// Reads the `table.exec.mini-batch.*` options. Returns `None` if mini-batching is off.
    pub fn of(options: &Options) -> Result<Option<Self>, InvalidValue> {
        if !options.get(&options::MINI_BATCH)? {
            return Ok(None);
        }
        let wait = options.get(&options::MINI_BATCH_LATENCY)?;
        let mini_batch = MiniBatch {
            wait_ms: u64::try_from(wait.as_millis()).unwrap_or(u64::MAX),
            rows: options.get(&options::MINI_BATCH_SIZE)?.max(1),
        };
        let before_exchange = options.get(&options::AGG_PHASE_STRATEGY)? != AggPhaseStrategy::OnePhase;
        Ok(Some(Self { mini_batch, before_exchange }))
    }
}

/// The parts of an aggregation that all its phases share.
struct Aggregation {
    plan: Arc<AggregateExec>,
    description: String,
    state_ttl_ms: Option<u64>,
}

impl Translator<'_> {
    /// Plans a group aggregation. Its output is updating, except for a plain `DISTINCT` over append-only
    /// input.
    pub(super) fn group_aggregate(
        &mut self,
        input: Stream,
        aggregate: &Aggregate,
    ) -> Result<Stream, PlanError> {
        let mut keys = Vec::with_capacity(aggregate.group_expr.len());
        for (expr, field) in aggregate.group_expr.iter().zip(aggregate.schema.fields()) {
            keys.push((self.physical(expr, &input.schema)?, field.name().clone()));
        }
        let rows = input.schema.inner();
        let mut aggregates = Vec::new();
        let mut filters = Vec::new();
        for expr in aggregate.aggr_expr.iter().map(unpacked) {
            let (properties, context) = (self.state.execution_props(), PhysicalPlanningContext::default());
            let made = LoweredAggregateBuilder::new(&expr, &input.schema, rows, properties, &context).build();
            let LoweredAggregate { aggregate: function, filter, .. } = made?;

            aggregates.push(function);
            filters.push(filter);
        }
        let key_exprs: Vec<Arc<dyn PhysicalExpr>> = keys.iter().map(|(expr, _)| Arc::clone(expr)).collect();
        let names: Vec<String> = keys.iter().map(|(_, name)| name.clone()).collect();
        let calls: Vec<String> = aggregates.iter().map(|function| function.name().to_owned()).collect();
        let plan = AggregateExec::try_new(
            AggregateMode::Single,
            PhysicalGroupBy::new_single(keys),
            aggregates,
            filters,
            columns_plan(rows),
            Arc::clone(rows),
        );
        let plan = Arc::new(plan?);
        let partial = match self.mini_batch {
            Some(_) => partial::columns(&plan, input.updating)?,
            None => None,
        };
        let mut description = format!("keys=[{}], calls=[{}]", names.join(", "), calls.join(", "));
        if input.state_ttl_ms.is_some() {
            description += &format!(", stateTtl=[{}]", format_ttl(input.state_ttl_ms));
        }
        let aggregation = Aggregation { plan, description, state_ttl_ms: input.state_ttl_ms };
        let (vertex, phase) = match (self.mini_batch, partial) {
            (Some(options), Some(partial)) => (
                self.add_local_phase(&input, &key_exprs, &aggregation, options, &partial)?,
                GroupPhase::Global { updating: input.updating },
            ),
            (Some(options), None) if partial::takes_weights(&aggregation.plan)? => {
                let vertex = self.add_row_merging(&input, &key_exprs, options)?;
                (vertex, GroupPhase::Gathered { updating: input.updating })
            }
            _ => (self.key_by(&input, &key_exprs)?, GroupPhase::Single),
        };
        let updating = input.updating || !aggregate.aggr_expr.is_empty();
        let stream = Stream { updating, ..Stream::new(vertex, Arc::clone(&aggregate.schema)) };
        let columns = stream.columns()?;
        self.push_group_aggregate(vertex, &aggregation, phase, columns.inner())?;
        Ok(stream)
    }

    /// Adds the local phase and the keyed exchange. Returns the vertex for the global phase.
    fn add_local_phase(
        &mut self,
        input: &Stream,
        keys: &[Arc<dyn PhysicalExpr>],
        aggregation: &Aggregation,
        MiniBatchOptions { mini_batch, before_exchange }: MiniBatchOptions,
        partial: &SchemaRef,
    ) -> Result<usize, PlanError> {
        let phase = GroupPhase::Local(mini_batch);
        let in_one = self.parallelism == 1 && self.graph.vertices[input.vertex].parallelism == 1;
        if in_one || !before_exchange {
            let vertex = self.key_by(input, keys)?;
            self.push_group_aggregate(vertex, aggregation, phase, partial)?;
            return Ok(vertex);
        }
        self.push_group_aggregate(input.vertex, aggregation, phase, partial)?;
        let keys = partial.fields().iter().take(keys.len()).enumerate();
        let keys: Vec<_> = keys
            .map(|(at, field)| Arc::new(PhysicalColumn::new(field.name(), at)) as Arc<dyn PhysicalExpr>)
            .collect();
        let columns = DFSchema::try_from(Arc::clone(partial))?;
        self.key_by(&Stream::new(input.vertex, Arc::new(columns)), &keys)
    }

    /// Plans mini-batching for aggregates that need individual values. The local phase only merges equal rows
    /// by summing their weights. Returns the vertex for the aggregation.
    fn add_row_merging(
        &mut self,
        input: &Stream,
        keys: &[Arc<dyn PhysicalExpr>],
        MiniBatchOptions { mini_batch, before_exchange }: MiniBatchOptions,
    ) -> Result<usize, PlanError> {
        let rows = input.schema.inner();
        let columns = rows.fields().iter().enumerate().map(|(at, field)| {
            (Arc::new(PhysicalColumn::new(field.name(), at)) as Arc<dyn PhysicalExpr>, field.name().clone())
        });
        let plan = AggregateExec::try_new(
            AggregateMode::Single,
            PhysicalGroupBy::new_single(columns.collect()),
            Vec::new(),
            Vec::new(),
            columns_plan(rows),
            Arc::clone(rows),
        );
        let plan = Arc::new(plan?);
        let merging = Aggregation { plan, description: "rows".to_owned(), state_ttl_ms: None };
        let weighted = Stream { updating: true, ..input.clone() };
        let columns = weighted.columns()?;
        let phase = GroupPhase::Local(mini_batch);
        if before_exchange {
            self.push_group_aggregate(input.vertex, &merging, phase, columns.inner())?;
            return self.key_by(&weighted, keys);
        }
        let vertex = self.key_by(input, keys)?;
        self.push_group_aggregate(vertex, &merging, phase, columns.inner())?;
        Ok(vertex)
    }

    fn push_group_aggregate(
        &mut self,
        vertex: usize,
        aggregation: &Aggregation,
        phase: GroupPhase,
        columns: &SchemaRef,
    ) -> Result<(), PlanError> {
        let name = match phase {
            GroupPhase::Single | GroupPhase::Gathered { .. } => "GroupAggregate",
            GroupPhase::Local(_) => "LocalGroupAggregate",
            GroupPhase::Global { .. } => "GlobalGroupAggregate",
        };
        let plan: Arc<dyn ExecutionPlan> = Arc::clone(&aggregation.plan) as _;
        let spec = || -> datafusion::error::Result<GroupAggregateSpec> {
            Ok(GroupAggregateSpec {
                plan: codec::encode(&plan)?,
                phase,
                state_ttl_ms: aggregation.state_ttl_ms,
                columns: encode_columns(columns)?,
            })
        };
        let kind = OperatorKind::GroupAggregate(Box::new(spec()?));
        self.graph.vertices[vertex].push(name, format!("{name}: {}", aggregation.description), kind);
        Ok(())
    }

    /// Partitions `input` by `keys` and returns the receiving vertex. At parallelism 1 no exchange is needed,
    /// and the input's own vertex is returned.
    pub(super) fn key_by(
        &mut self,
        input: &Stream,
        keys: &[Arc<dyn PhysicalExpr>],
    ) -> Result<usize, PlanError> {
        if self.parallelism == 1 && self.graph.vertices[input.vertex].parallelism == 1 {
            return Ok(input.vertex);
        }
        let (partitioning, parallelism) = self.key_partitioning(keys)?;
        self.graph.exchange(input, partitioning, parallelism)
    }
}

/// Gives `COUNT(DISTINCT a, b)` its arguments back. This operator counts tuples without packing them.
fn unpacked(call: &Expr) -> Expr {
    if let Expr::AggregateFunction(count) = unaliased(call)
        && let [argument] = &count.params.args[..]
        && let Expr::ScalarFunction(tuple) = unaliased(argument)
        && tuple.name() == PACKED_TUPLE
    {
        let mut count = count.clone();
        count.params.args.clone_from(&tuple.args);
        return Expr::AggregateFunction(count);
    }
    call.clone()
}
