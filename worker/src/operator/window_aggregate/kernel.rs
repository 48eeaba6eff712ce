//! The expressions of an aggregation, shared by the window, session and group aggregation operators.
//!
//! A pane (Flink's slice) is a time span that no window boundary divides, identified by its start.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, BooleanArray, RecordBatch},
    compute::{filter_record_batch, prep_null_mask_filter},
    datatypes::{DataType, Field, Schema, SchemaRef},
};
use datafusion::{
    error::{DataFusionError, Result},
    logical_expr::GroupsAccumulator,
    physical_expr::{GroupsAccumulatorAdapter, PhysicalExpr, aggregate::AggregateFunctionExpr},
    physical_plan::{
        ExecutionPlan,
        aggregates::{AggregateExec, AggregateMode, aggregate_expressions},
    },
};
use thalweg_plan::short_circuit::short_circuit;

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
            keys: self.keys.iter().map(evaluate).collect::<Result<_>>()?,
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
    if function.groups_accumulator_supported() {
        return function.create_groups_accumulator();
    }
    let function = Arc::clone(function);
    Ok(Box::new(GroupsAccumulatorAdapter::new(move || function.create_accumulator())))
}

/// Splits a batch by pane, in ascending order of pane start. Skips rows for which `pane_of` returns `None`.
pub fn by_pane(
    batch: RecordBatch,
    pane_of: impl Fn(usize) -> Option<i64>,
) -> Result<Vec<(i64, RecordBatch)>> {
    let panes: Vec<Option<i64>> = (0..batch.num_rows()).map(pane_of).collect();
    let mut distinct: Vec<i64> = Vec::new();
    for pane in panes.iter().flatten() {
        // Consecutive rows are usually in the same pane, so check the last one first.
        if distinct.last() != Some(pane) && !distinct.contains(pane) {
            distinct.push(*pane);
        }
    }
    if let [only] = distinct[..]
        && panes.iter().all(Option::is_some)
    {
        return Ok(vec![(only, batch)]);
    }
    distinct.sort_unstable();
    let part = |pane: i64| {
        let mask: BooleanArray = panes.iter().map(|at| Some(*at == Some(pane))).collect();
        Ok((pane, filter_record_batch(&batch, &mask)?))
    };
    distinct.into_iter().map(part).collect()
}
