//! A hash table of groups with their accumulators.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, BooleanArray, RecordBatch, RecordBatchOptions},
    datatypes::{Schema, SchemaRef},
};
use datafusion::{
    error::Result,
    execution::memory_pool::MemoryReservation,
    logical_expr::{EmitTo, GroupsAccumulator},
    physical_expr::{PhysicalExprRef, aggregate::AggregateFunctionExpr, expressions::Column},
    physical_plan::{
        ExecutionPlan as _,
        aggregates::{AggregateExec, AggregateInputMode, AggregateMode, aggregate_expressions},
    },
};

use super::{accumulators, group_keys::GroupKeys};
use crate::{
    batch::{keys, run::Run},
    expressions,
};

/// What to group by and what to compute.
#[derive(Clone)]
pub struct Aggregation {
    pub keys: Vec<PhysicalExprRef>,
    key_schema: SchemaRef,
    pub calls: Vec<Call>,
    /// Whether the input rows are states of groups, and not plain rows.
    pub merges: bool,
    /// The keys, followed by the state of each call.
    pub state_schema: SchemaRef,
    pub output_schema: SchemaRef,
}

/// An aggregate function, and how its arguments or its state are read from the input.
#[derive(Clone)]
pub struct Call {
    pub function: Arc<AggregateFunctionExpr>,
    pub arguments: Vec<PhysicalExprRef>,
    filter: Option<PhysicalExprRef>,
}

impl Aggregation {
    /// Describes a node. For one with grouping sets, only the aggregations derived from this can run.
    pub fn of(node: &AggregateExec) -> Result<Self> {
        let (input, functions) = (node.input().schema(), node.aggr_expr());
        let keys = node.group_expr().input_exprs().into_iter().map(|key| expressions::lower(key, &input));
        let keys = keys.collect::<Result<Vec<_>>>()?;
        let key_schema = node.group_expr().group_schema(&input)?;
        let merges = node.mode().input_mode() == AggregateInputMode::Partial;
        let arguments = aggregate_expressions(functions, node.mode(), node.group_expr().num_group_exprs())?;
        let calls = functions.iter().zip(arguments).enumerate().map(|(index, (function, arguments))| {
            let filter = node.filter_expr().get(index).cloned().flatten().filter(|_| !merges);
            Call { function: Arc::clone(function), arguments, filter }
        });
        let state_schema = match node.mode() {
            AggregateMode::Partial | AggregateMode::PartialReduce => node.schema(),
            _ if merges => input,
            _ => {
                let mut fields = key_schema.fields().to_vec();
                for function in functions {
                    fields.extend(function.state_fields()?);
                }
                Arc::new(Schema::new(fields))
            }
        };
        let calls = calls.collect();
        Ok(Self { keys, key_schema, calls, merges, state_schema, output_schema: node.schema() })
    }

    /// Returns whether a group's state grows with its rows.
    pub fn collects(&self) -> bool {
        self.calls.iter().any(|call| accumulators::collects(&call.function))
    }

    /// Returns the aggregation that only finds the groups.
    pub fn without_calls(&self) -> Self {
        Self { calls: Vec::new(), ..self.clone() }
    }

    /// Returns the aggregation of the same input by the keys at these positions.
    pub fn by_some_keys(&self, keys: &[usize]) -> Result<Self> {
        let states = self.key_schema.fields().len()..self.state_schema.fields().len();
        let columns: Vec<_> = keys.iter().copied().chain(states).collect();
        Ok(Self {
            keys: keys.iter().map(|key| Arc::clone(&self.keys[*key])).collect(),
            key_schema: Arc::new(self.key_schema.project(keys)?),
            state_schema: Arc::new(self.state_schema.project(&columns)?),
            ..self.clone()
        })
    }

    /// Returns the aggregation that gives the same result from the states of this one.
    pub fn merging(&self) -> Result<Self> {
        let functions: Vec<_> = self.calls.iter().map(|call| Arc::clone(&call.function)).collect();
        let keys = self.key_schema.fields().len();
        let arguments = aggregate_expressions(&functions, &AggregateMode::Final, keys)?;
        let call = |(function, arguments)| Call { function, arguments, filter: None };
        let key = |index| Arc::new(Column::new(self.state_schema.field(index).name(), index)) as _;
        Ok(Self {
            keys: (0..keys).map(key).collect(),
            calls: functions.into_iter().zip(arguments).map(call).collect(),
            merges: true,
            ..self.clone()
        })
    }
}

impl Call {
    fn inputs(&self, batch: &RecordBatch) -> Result<(Vec<ArrayRef>, Option<BooleanArray>)> {
        let filter = keys::columns(self.filter.as_slice(), batch)?.pop();
        Ok((keys::columns(&self.arguments, batch)?, filter.map(|filter| filter.as_boolean().clone())))
    }
}

/// The groups of the rows added so far.
pub struct Groups<'a> {
    aggregation: &'a Aggregation,
    /// `None` without `GROUP BY`.
    keys: Option<GroupKeys>,
    accumulators: Vec<Box<dyn GroupsAccumulator>>,
    /// The group of each row of the last batch. Groups are numbered in the order of their first rows.
    pub last_batch: Vec<usize>,
    pub rows: usize,
    pub reservation: MemoryReservation,
}

impl<'a> Groups<'a> {
    /// Creates an empty table.
    pub fn new(aggregation: &'a Aggregation, run: &Run) -> Result<Self> {
        let accumulators = aggregation.calls.iter().map(|call| accumulators::create(&call.function));
        let keys =
            (!aggregation.keys.is_empty()).then(|| GroupKeys::new(Arc::clone(&aggregation.key_schema)));
        Ok(Self {
            aggregation,
            keys: keys.transpose()?,
            accumulators: accumulators.collect::<Result<_>>()?,
            last_batch: Vec::new(),
            rows: 0,
            reservation: run.reserve(),
        })
    }

    /// Returns the number of groups.
    pub fn count(&self) -> usize {
        self.keys.as_ref().map_or(self.rows.min(1), GroupKeys::count)
    }

    /// Returns the size of the table.
    pub fn bytes(&self) -> usize {
        self.keys.as_ref().map_or(0, GroupKeys::bytes)
            + self.accumulators.iter().map(|accumulator| accumulator.size()).sum::<usize>()
    }

    /// Adds rows to their groups.
    pub fn add(&mut self, batch: &RecordBatch) -> Result<()> {
        match &mut self.keys {
            Some(keys) => {
                keys.intern(&keys::columns(&self.aggregation.keys, batch)?, &mut self.last_batch)?
            }
            None => self.last_batch.resize(batch.num_rows(), 0),
        }
        self.rows += batch.num_rows();
        let (groups, count) = (&self.last_batch, self.count());
        for (call, accumulator) in self.aggregation.calls.iter().zip(&mut self.accumulators) {
            let (arguments, filter) = call.inputs(batch)?;
            match self.aggregation.merges {
                true => accumulator.merge_batch(&arguments, groups, count)?,
                false => accumulator.update_batch(&arguments, groups, filter.as_ref(), count)?,
            }
        }
        Ok(())
    }

    /// Reserves the table's memory, and returns whether it may stay.
    pub fn fits(&self, run: &Run) -> bool {
        self.reservation.resize(self.bytes());
        run.may_keep(self.reservation.size())
    }

    /// Turns each row into the state of a group of its own. The table is not changed.
    pub fn states_of_rows(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        let mut columns = keys::columns(&self.aggregation.keys, batch)?;
        for (call, accumulator) in self.aggregation.calls.iter().zip(&self.accumulators) {
            let (arguments, filter) = call.inputs(batch)?;
            columns.extend(match self.aggregation.merges {
                true => arguments,
                false => accumulator.convert_to_state(&arguments, filter.as_ref())?,
            });
        }
        Ok(RecordBatch::try_new(Arc::clone(&self.aggregation.state_schema), columns)?)
    }

    /// Returns the state of each group, with the reservation that covers it.
    pub fn into_states(self) -> Result<(RecordBatch, MemoryReservation)> {
        let schema = &self.aggregation.state_schema;
        self.emit(schema, |accumulator| accumulator.state(EmitTo::All))
    }

    /// Returns the result of each group, with the reservation that covers it.
    pub fn into_results(self) -> Result<(RecordBatch, MemoryReservation)> {
        let schema = &self.aggregation.output_schema;
        if self.keys.is_none() && self.rows == 0 {
            let results =
                self.aggregation.calls.iter().map(|call| accumulators::result_of_no_rows(&call.function));
            return Ok((
                RecordBatch::try_new(Arc::clone(schema), results.collect::<Result<_>>()?)?,
                self.reservation,
            ));
        }
        self.emit(schema, |accumulator| Ok(vec![accumulator.evaluate(EmitTo::All)?]))
    }

    fn emit(
        self,
        schema: &SchemaRef,
        values: impl Fn(&mut dyn GroupsAccumulator) -> Result<Vec<ArrayRef>>,
    ) -> Result<(RecordBatch, MemoryReservation)> {
        if self.count() == 0 {
            return Ok((RecordBatch::new_empty(Arc::clone(schema)), self.reservation));
        }
        let options = RecordBatchOptions::new().with_row_count(Some(self.count()));
        let mut columns = self.keys.map_or(Ok(Vec::new()), GroupKeys::into_columns)?;
        for mut accumulator in self.accumulators {
            columns.extend(values(accumulator.as_mut())?);
        }
        let batch = RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)?;
        self.reservation.resize(batch.get_array_memory_size());
        Ok((batch, self.reservation))
    }
}
