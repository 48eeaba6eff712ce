//! The expressions of an aggregation, shared by the window, session and group aggregation operators.
//!
//! A pane (Flink's slice) is a time span that no window boundary divides, identified by its start.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, BooleanArray, RecordBatch, UInt32Array},
    buffer::NullBuffer,
    compute::{prep_null_mask_filter, take_record_batch},
    datatypes::{DataType, Field, Schema, SchemaRef},
};
use datafusion::{
    error::{DataFusionError, Result},
    logical_expr::GroupsAccumulator,
    physical_expr::{PhysicalExpr, aggregate::AggregateFunctionExpr},
    physical_plan::{
        ExecutionPlan,
        aggregates::{AggregateExec, AggregateMode, aggregate_expressions},
    },
};
use thalweg_plan::{panes::Panes, short_circuit::short_circuit};

use super::distinct::DistinctAccumulator;
use crate::accumulator_adapter;

/// The grouping keys, aggregate functions and `FILTER` clauses of an aggregation. It holds no state.
pub struct Kernel {
    row_schema: SchemaRef,
    keys: Vec<Arc<dyn PhysicalExpr>>,
    key_schema: SchemaRef,
    functions: Vec<Arc<AggregateFunctionExpr>>,
    arguments: Vec<Vec<Arc<dyn PhysicalExpr>>>,
    filters: Vec<Option<Arc<dyn PhysicalExpr>>>,
    /// The number of state columns of each aggregate.
    state_widths: Vec<usize>,
    /// The schema of partial aggregates: keys, pane start, then each aggregate's state.
    state_schema: SchemaRef,
}

/// A batch of rows or partial aggregates, in the form that accumulators take.
pub struct Input {
    pub keys: Vec<ArrayRef>,
    /// For each aggregate, its arguments or its state columns.
    pub values: Vec<Vec<ArrayRef>>,
    /// For each aggregate, the result of its `FILTER` clause. Always `None` for partial aggregates.
    pub filters: Vec<Option<BooleanArray>>,
    pub rows: usize,
}

impl Kernel {
    /// Extracts the kernel from a DataFusion `AggregateExec`.
    pub fn of(plan: &Arc<dyn ExecutionPlan>) -> Result<Self> {
        let aggregate = plan
            .downcast_ref::<AggregateExec>()
            .ok_or_else(|| DataFusionError::Plan(format!("{} is not an aggregation", plan.name())))?;
        let functions = aggregate.aggr_expr().to_vec();
        let groups = aggregate.group_expr();
        let rows = aggregate.input_schema();
        let mut fields = Vec::with_capacity(groups.expr().len());
        for (expr, name) in groups.expr() {
            fields.push(Field::new(name, expr.data_type(&rows)?, expr.nullable(&rows)?));
        }
        let mut states = fields.clone();
        states.push(Field::new("pane", DataType::Int64, false));
        let mut state_widths = Vec::with_capacity(functions.len());
        for function in &functions {
            let own = function.state_fields()?;
            state_widths.push(own.len());
            states.extend(own.iter().map(|field| field.as_ref().clone()));
        }
        let mut keys = groups.input_exprs();
        let mut arguments = aggregate_expressions(&functions, &AggregateMode::Single, 0)?;
        for expr in keys.iter_mut().chain(arguments.iter_mut().flatten()) {
            *expr = short_circuit(Arc::clone(expr), &rows)?;
        }
        Ok(Self {
            keys,
            key_schema: Arc::new(Schema::new(fields)),
            arguments,
            filters: aggregate.filter_expr().to_vec(),
            state_widths,
            functions,
            row_schema: rows,
            state_schema: Arc::new(Schema::new(states)),
        })
    }

    /// Returns a kernel with only the aggregates at `positions`, and its columns in this one's partial aggregates.
    pub(super) fn with_only(&self, positions: &[usize]) -> Result<(Self, Vec<usize>)> {
        let states = positions.iter().flat_map(|at| self.state_columns(*at));
        let columns: Vec<usize> = (0..=self.pane_column()).chain(states).collect();
        let kernel = Self {
            row_schema: Arc::clone(&self.row_schema),
            keys: self.keys.clone(),
            key_schema: Arc::clone(&self.key_schema),
            functions: positions.iter().map(|at| Arc::clone(&self.functions[*at])).collect(),
            arguments: positions.iter().map(|at| self.arguments[*at].clone()).collect(),
            filters: positions.iter().map(|at| self.filters[*at].clone()).collect(),
            state_widths: positions.iter().map(|at| self.state_widths[*at]).collect(),
            state_schema: Arc::new(self.state_schema.project(&columns)?),
        };
        Ok((kernel, columns))
    }

    /// Returns the columns of the aggregate at index `at` in partial aggregates.
    pub fn state_columns(&self, at: usize) -> Range<usize> {
        let first = self.pane_column() + 1 + self.state_widths[..at].iter().sum::<usize>();
        first..first + self.state_widths[at]
    }

    /// Returns the aggregate functions, in plan order.
    pub fn functions(&self) -> &[Arc<AggregateFunctionExpr>] {
        &self.functions
    }

    /// Returns whether a result depends on the order in which partial aggregates are merged.
    pub fn depends_on_order(&self) -> bool {
        const ORDERED: [&str; 5] =
            ["array_agg", "string_agg", "distinct_values", "first_value", "last_value"];
        self.functions.iter().any(|function| ORDERED.contains(&function.fun().name()))
    }

    /// Returns the argument types of the aggregate at index `at`.
    pub fn argument_types(&self, at: usize) -> Result<Vec<DataType>> {
        self.arguments[at].iter().map(|argument| argument.data_type(&self.row_schema)).collect()
    }

    /// Returns the schema of the grouping keys.
    pub fn key_schema(&self) -> &SchemaRef {
        &self.key_schema
    }

    /// Returns the schema of partial aggregates: keys, pane start, then each aggregate's state.
    pub fn state_schema(&self) -> &SchemaRef {
        &self.state_schema
    }

    /// Returns the index of the pane start in partial aggregates, which equals the number of keys.
    pub fn pane_column(&self) -> usize {
        self.keys.len()
    }

    /// Creates an empty accumulator for each aggregate.
    pub fn accumulators(&self) -> Result<Vec<Box<dyn GroupsAccumulator>>> {
        self.functions.iter().map(accumulator).collect()
    }

    /// Evaluates the keys on a batch of input rows.
    pub fn keys_of(&self, batch: &RecordBatch) -> Result<Vec<ArrayRef>> {
        self.keys.iter().map(|key| key.evaluate(batch)?.into_array(batch.num_rows())).collect()
    }

    /// Evaluates the keys, arguments and filters on a batch of input rows.
    pub fn rows(&self, batch: &RecordBatch) -> Result<Input> {
        let rows = batch.num_rows();
        let evaluate = |expr: &Arc<dyn PhysicalExpr>| expr.evaluate(batch)?.into_array(rows);
        let values = self.arguments.iter().map(|exprs| exprs.iter().map(evaluate).collect());
        let filters = self
            .filters
            .iter()
            .map(|filter| filter.as_ref().map(|expr| is_true(&evaluate(expr)?)).transpose());
        Ok(Input {
            keys: self.keys_of(batch)?,
            values: values.collect::<Result<_>>()?,
            filters: filters.collect::<Result<_>>()?,
            rows,
        })
    }

    /// Splits a batch of partial aggregates into its keys and each aggregate's state columns.
    pub fn states(&self, batch: &RecordBatch) -> Input {
        let mut at = self.keys.len() + 1;
        let values = self.state_widths.iter().map(|width| {
            at += width;
            batch.columns()[at - width..at].to_vec()
        });
        Input {
            keys: batch.columns()[..self.keys.len()].to_vec(),
            values: values.collect(),
            filters: vec![None; self.functions.len()],
            rows: batch.num_rows(),
        }
    }
}

fn is_true(values: &ArrayRef) -> Result<BooleanArray> {
    let values = values
        .as_boolean_opt()
        .ok_or_else(|| DataFusionError::Internal("a FILTER clause is not of type BOOLEAN".to_owned()))?;
    Ok(if values.null_count() > 0 { prep_null_mask_filter(values) } else { values.clone() })
}

fn accumulator(function: &Arc<AggregateFunctionExpr>) -> Result<Box<dyn GroupsAccumulator>> {
    if let Some(distinct) = DistinctAccumulator::of(function)? {
        return Ok(Box::new(distinct));
    }
    if function.groups_accumulator_supported() {
        return function.create_groups_accumulator();
    }
    accumulator_adapter::create(function)
}

/// Splits a batch by pane, in ascending order of pane start. Skips rows whose time is NULL.
pub fn by_pane(
    batch: &RecordBatch,
    times: &[i64],
    nulls: Option<&NullBuffer>,
    windows: &Panes,
) -> Result<Vec<(i64, RecordBatch)>> {
    let Some(first) = times.first() else { return Ok(Vec::new()) };
    let pane_ms = windows.pane_ms() as u64;
    let is_within = |start: i64, time: i64| (time.wrapping_sub(start) as u64) < pane_ms;
    let mut start = windows.pane_start(*first);
    // Without an early exit, the loop is vectorized.
    if times
        .iter()
        .fold(nulls.is_none_or(|nulls| nulls.null_count() == 0), |all, time| all & is_within(start, *time))
    {
        return Ok(vec![(start, batch.clone())]);
    }
    let mut rows = Vec::with_capacity(times.len());
    for row in (0..times.len()).filter(|row| nulls.is_none_or(|nulls| nulls.is_valid(*row))) {
        if !is_within(start, times[row]) {
            start = windows.pane_start(times[row]);
        }
        rows.push((start, row as u32));
    }
    rows.sort_by_key(|(start, _)| *start);
    let part = |rows: &[(i64, u32)]| {
        let indices = UInt32Array::from_iter_values(rows.iter().map(|(_, row)| *row));
        Ok((rows[0].0, take_record_batch(batch, &indices)?))
    };
    rows.chunk_by(|a, b| a.0 == b.0).map(part).collect()
}
