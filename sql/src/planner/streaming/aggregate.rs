//! Chooses the operator for a streaming aggregation, and plans window aggregations. A parallel window
//! aggregation runs in a local and a global phase.
//!
//! Windows are pending if a window table function has declared them but no operator has assigned them to rows
//! yet. The aggregation then assigns them itself, by pane (Flink's slice), without copying rows.

use std::{collections::BTreeSet, sync::Arc};

use datafusion::{
    arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit},
    common::{Column, DFSchema, Result, ScalarValue},
    logical_expr::{Aggregate, Expr, physical_planning_context::PhysicalPlanningContext},
    physical_expr::{
        aggregate::{AggregateFunctionExpr, LoweredAggregate, LoweredAggregateBuilder},
        expressions::Column as PhysicalColumn,
    },
    physical_plan::{
        ExecutionPlan, PhysicalExpr,
        aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy},
    },
};
use thalweg_plan::{
    bare_expr::unaliased,
    exec::codec,
    panes::{Panes, WindowBound, WindowShape},
    stream::{OperatorKind, OutputColumn, Phase, WindowAggregateSpec},
};

use super::{
    GraphBuilder,
    stream::{PendingKind, PendingWindows, QualifiedField, Stream, column_of, fields_of},
    translate::{Translator, internal},
    vertex::{columns_plan, encode_columns},
};
use crate::error::PlanError;

/// The physical pieces of a window or session aggregation.
pub(super) struct AggregateParts {
    /// An `AggregateExec` that carries the keys, aggregate calls and filters.
    pub plan: Arc<dyn ExecutionPlan>,
    /// The source of each output column.
    pub output: Vec<OutputColumn>,
    /// The schema between the local and the global phase: keys, pane, accumulator states.
    states: SchemaRef,
    /// The grouping keys as columns of `states`.
    keys: Vec<Arc<dyn PhysicalExpr>>,
    /// The grouping keys as expressions over the input rows.
    pub row_keys: Vec<Arc<dyn PhysicalExpr>>,
    pub key_names: Vec<String>,
}

/// Name of the `window_time` column that is added if the query does not select one.
const HIDDEN_WINDOW_TIME: &str = "__window_time";

impl PendingWindows {
    /// Returns whether the aggregation can assign the windows itself. It must group by `window_start` and
    /// `window_end` and use the window columns in no other expression. For sessions, its other keys must be
    /// exactly the partition keys.
    fn can_fuse_with(&self, aggregate: &Aggregate, input: &Stream) -> bool {
        let groups = &aggregate.group_expr;
        let has = |wanted| groups.iter().any(|expr| self.bound(expr) == Some(wanted));
        let mut all = groups.iter().chain(&aggregate.aggr_expr);
        if !has(WindowBound::Start)
            || !has(WindowBound::End)
            || all.any(|expr| self.bound(expr).is_none() && self.is_used_by(expr))
        {
            return false;
        }
        let PendingKind::Session { keys, .. } = &self.windows else { return true };
        let position = |column: &Column| input.schema.maybe_index_of_column(column);
        let wanted: BTreeSet<_> = keys.iter().map(position).collect();
        let others = groups.iter().filter(|expr| self.bound(expr).is_none());
        let grouped = others.map(|expr| match unaliased(expr) {
            Expr::Column(column) => position(column),
            _ => None,
        });
        grouped.collect::<BTreeSet<_>>() == wanted
    }
}

/// Returns the output stream of a window aggregation that runs in `vertex`.
pub(super) fn output_stream(
    input: &Stream,
    aggregate: &Aggregate,
    pending: &PendingWindows,
    vertex: usize,
) -> Stream {
    let fields = fields_of(&aggregate.schema);
    let bound = |expr: &Expr| pending.bound(expr).or_else(|| input.window_column(expr));
    let window_columns = aggregate.group_expr.iter().zip(&fields);
    let window_columns: Vec<_> =
        window_columns.filter_map(|(expr, field)| Some((column_of(field), bound(expr)?))).collect();
    Stream { window_columns, ..Stream::new(vertex, Arc::clone(&aggregate.schema)) }.with_window_rowtime()
}

impl Translator<'_> {
    /// Plans a window aggregation if the query groups by a window, and an updating group aggregation
    /// otherwise.
    pub(super) fn aggregate(&mut self, input: Stream, aggregate: &Aggregate) -> Result<Stream, PlanError> {
        // Only with `table.exec.legacy-volatile-keys` are volatile operands not columns yet.
        let mut aggregate = aggregate.clone();
        let mut exprs: Vec<_> = aggregate.group_expr.iter_mut().chain(&mut aggregate.aggr_expr).collect();
        let input = self.store_volatile(input, &aggregate.input, exprs.iter_mut().map(|expr| &mut **expr))?;
        let input = self.read_watermark(input, exprs)?;
        let aggregate = &aggregate;
        let (input, aggregate) = match &aggregate.group_expr[..] {
            [Expr::GroupingSet(set)] => {
                let (input, plain) = self.expand_grouping_sets(input, aggregate, set)?;
                (input, &plain.clone())
            }
            _ => (input, aggregate),
        };
        let input = match &input.pending {
            _ if input.updating => self.net_window_changes(input, aggregate)?,
            Some(pending) if !pending.can_fuse_with(aggregate, &input) => self.assign_windows(input)?,
            _ => input,
        };
        match input.pending.clone() {
            Some(pending) => match pending.windows {
                PendingKind::Fixed(panes) => self.window_aggregate(input, aggregate, &pending, panes),
                PendingKind::Session { gap_ms, .. } => {
                    self.session_aggregate(input, aggregate, &pending, gap_ms)
                }
            },
            None if input.is_keyed_by_window(&aggregate.group_expr) => {
                let (input, windows) = self.reuse_assigned_windows(input)?;
                let (pending, panes) = windows;
                self.window_aggregate(input, aggregate, &pending, panes)
            }
            None => self.group_aggregate(input, aggregate),
        }
    }

    /// Prepares rows that already have a window for another window aggregation. They are assigned to 1 ms
    /// tumbling windows on `window_time`, which end when the real windows end. `window_start` becomes an
    /// ordinary key.
    fn reuse_assigned_windows(
        &mut self,
        input: Stream,
    ) -> Result<(Stream, (PendingWindows, Panes)), PlanError> {
        let mut input = self.with_window_time(input)?;
        let columns = input.window_columns.iter().filter(|(_, bound)| *bound != WindowBound::Start);
        let field = |column: &Column| -> Result<QualifiedField, PlanError> {
            let (qualifier, field) = input.schema.qualified_field(self.position(&input, column)? as usize);
            Ok((qualifier.cloned(), Arc::clone(field)))
        };
        let columns =
            columns.map(|(column, bound)| Ok((field(column)?, *bound))).collect::<Result<_, PlanError>>()?;
        let time = input.window_columns.iter().find(|(_, bound)| *bound == WindowBound::Time);
        let (time, _) = time.ok_or_else(|| internal("a window has no time"))?.clone();
        let panes = Panes { shape: WindowShape::Tumble { size_ms: 1 }, offset_ms: 0 };
        input.rowtimes.clear();
        Ok((input, (PendingWindows { windows: PendingKind::Fixed(panes), time, columns }, panes)))
    }

    /// Adds a `window_time` column (`window_end` minus 1 ms) if the stream has none.
    fn with_window_time(&mut self, input: Stream) -> Result<Stream, PlanError> {
        if input.window_columns.iter().any(|(_, bound)| *bound == WindowBound::Time) {
            return Ok(input);
        }
        let end = input.window_columns.iter().find(|(_, bound)| *bound == WindowBound::End);
        let (end, _) = end.ok_or_else(|| internal("a window has no end"))?.clone();
        let mut exprs = input.forwarded();
        let millisecond = Expr::Literal(ScalarValue::new_interval_dt(0, 1), None);
        let field = Field::new(HIDDEN_WINDOW_TIME, DataType::Timestamp(TimeUnit::Millisecond, None), true);
        let field = (None, Arc::new(field));
        let time = column_of(&field);
        exprs.push((Expr::Column(end) - millisecond, field));
        let mut made = self.project(input, exprs)?;
        made.window_columns.push((time, WindowBound::Time));
        Ok(made)
    }

    fn window_aggregate(
        &mut self,
        input: Stream,
        aggregate: &Aggregate,
        pending: &PendingWindows,
        windows: Panes,
    ) -> Result<Stream, PlanError> {
        let time = self.position(&input, &pending.time)?;
        let parts = self.parts(&input, aggregate, pending)?;
        let spec = |phase, output, columns: &SchemaRef| -> Result<OperatorKind> {
            Ok(OperatorKind::WindowAggregate(Box::new(WindowAggregateSpec {
                plan: codec::encode(&parts.plan)?,
                windows,
                phase,
                output,
                columns: encode_columns(columns)?,
            })))
        };
        let results = aggregate.schema.inner();
        let shape = match input.pending {
            Some(_) => format!("{windows}, keys=[{}]", parts.key_names.join(", ")),
            None => format!("windows of the rows, keys=[{}]", parts.key_names.join(", ")),
        };
        let single = |graph: &mut GraphBuilder, vertex: usize| -> Result<(), PlanError> {
            let kind = spec(Phase::Single { time }, parts.output.clone(), results);
            let display = format!("WindowAggregate: {shape}");
            graph.vertices[vertex].push("WindowAggregate", display, kind?);
            Ok(())
        };
        let vertex = if self.parallelism == 1 && self.graph.vertices[input.vertex].parallelism == 1 {
            single(self.graph, input.vertex)?;
            input.vertex
        } else if self.reports_late_rows {
            // Use a single phase. A local phase emits accumulators, from which late rows cannot be recovered.
            let keys = self.key_partitioning(&parts.row_keys)?;
            let vertex = self.graph.exchange(&input, keys.0, keys.1)?;
            single(self.graph, vertex)?;
            vertex
        } else {
            let kind = spec(Phase::Local { time }, Vec::new(), &parts.states)?;
            let display = format!("LocalWindowAggregate: {shape}");
            self.graph.vertices[input.vertex].push("LocalWindowAggregate", display, kind);
            let (partitioning, parallelism) = self.key_partitioning(&parts.keys)?;
            let states = DFSchema::try_from(Arc::clone(&parts.states))?;
            let local = Stream::new(input.vertex, Arc::new(states));
            let vertex = self.graph.exchange(&local, partitioning, parallelism)?;
            let kind = spec(Phase::Global, parts.output.clone(), results)?;
            let display = format!("GlobalWindowAggregate: {shape}");
            self.graph.vertices[vertex].push("GlobalWindowAggregate", display, kind);
            vertex
        };
        Ok(output_stream(&input, aggregate, pending, vertex))
    }

    /// Converts the keys and aggregate calls to physical form. Window columns do not count as keys.
    pub(super) fn parts(
        &self,
        input: &Stream,
        aggregate: &Aggregate,
        pending: &PendingWindows,
    ) -> Result<AggregateParts, PlanError> {
        let mut output = Vec::new();
        let mut keys = Vec::new();
        let mut states = Vec::new();
        for (expr, field) in aggregate.group_expr.iter().zip(aggregate.schema.fields()) {
            if let Some(bound) = pending.bound(expr) {
                output.push(OutputColumn::Bound(bound));
                continue;
            }
            output.push(OutputColumn::Key(keys.len() as u32));
            states.push(field.as_ref().clone().with_name(format!("key{}", keys.len())));
            keys.push((self.physical(expr, &input.schema)?, field.name().clone()));
        }
        states.push(Field::new("pane", DataType::Int64, false));
        let rows = input.schema.inner();
        let mut aggregates = Vec::new();
        let mut filters = Vec::new();
        for expr in &aggregate.aggr_expr {
            let (properties, context) = (self.state.execution_props(), PhysicalPlanningContext::default());
            let made = LoweredAggregateBuilder::new(expr, &input.schema, rows, properties, &context).build();
            let LoweredAggregate { aggregate: function, filter, .. } = made?;
            output.push(OutputColumn::Aggregate(aggregates.len() as u32));
            states.extend(state_fields(&function, states.len())?);
            aggregates.push(function);
            filters.push(filter);
        }
        let key_columns = (0..keys.len())
            .map(|at| Arc::new(PhysicalColumn::new(states[at].name(), at)) as Arc<dyn PhysicalExpr>)
            .collect();
        let key_names = keys.iter().map(|(_, name)| name.clone()).collect();
        let row_keys = keys.iter().map(|(key, _)| Arc::clone(key)).collect();
        let plan = AggregateExec::try_new(
            AggregateMode::Single,
            PhysicalGroupBy::new_single(keys),
            aggregates,
            filters,
            columns_plan(rows),
            Arc::clone(rows),
        );
        let plan = Arc::new(plan?);
        Ok(AggregateParts {
            plan,
            output,
            states: Arc::new(Schema::new(states)),
            keys: key_columns,
            row_keys,
            key_names,
        })
    }
}

/// Returns an aggregate's state columns, numbered from `first` to keep their names unique.
fn state_fields(function: &AggregateFunctionExpr, first: usize) -> Result<Vec<Field>> {
    let fields = function.state_fields()?.into_iter().enumerate();
    Ok(fields.map(|(at, field)| field.as_ref().clone().with_name(format!("state{}", first + at))).collect())
}
