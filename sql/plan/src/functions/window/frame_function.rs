//! The window function that stands in a plan for a call that [`FrameRows`] computes.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::ArrayRef,
    compute::partition,
    datatypes::{DataType, Field, FieldRef, Schema},
};
use datafusion::{
    common::{Result, ScalarValue},
    logical_expr::{
        AggregateUDF, PartitionEvaluator, Signature, Volatility, WindowUDF, WindowUDFImpl,
        function::{PartitionEvaluatorArgs, WindowUDFFieldArgs},
    },
    physical_expr::{
        PhysicalExprRef,
        aggregate::AggregateExprBuilder,
        expressions::{Column, Literal},
    },
};

use super::frame_rows::{Exclusion, FrameCall, FrameClauses, FrameResult, FrameRows};

/// An aggregate, `FIRST_VALUE`, `LAST_VALUE` or `NTH_VALUE`, with its clauses.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct FrameFunction {
    /// The name of the function that the query calls.
    pub function: String,
    pub aggregate: Option<Arc<AggregateUDF>>,
    pub clauses: FrameClauses,
    /// Shows the clauses, because a restore compares calls by their text.
    name: String,
    signature: Signature,
}

impl FrameFunction {
    /// Returns the window function. It takes the arguments of `function`, followed by the sort keys.
    pub fn udwf(
        function: &str,
        aggregate: Option<Arc<AggregateUDF>>,
        clauses: FrameClauses,
    ) -> Arc<WindowUDF> {
        let mut words = vec![function, "of_frame"];
        words.extend(clauses.is_distinct.then_some("distinct"));
        words.extend(clauses.skips_nulls.then_some("ignore_nulls"));
        for &(descending, nulls_first) in &clauses.order {
            words.push(if descending { "desc" } else { "asc" });
            words.push(if nulls_first { "nulls_first" } else { "nulls_last" });
        }
        words.extend(match clauses.exclusion {
            Exclusion::NoOthers => None,
            Exclusion::CurrentRow => Some("exclude_current_row"),
            Exclusion::Group => Some("exclude_group"),
            Exclusion::Ties => Some("exclude_ties"),
        });
        Arc::new(WindowUDF::new_from_impl(Self {
            function: function.to_owned(),
            aggregate,
            clauses,
            name: words.join("_"),
            signature: Signature::variadic_any(Volatility::Immutable),
        }))
    }

    /// Downcasts a window function of DataFusion.
    pub fn of(function: &WindowUDF) -> Option<&Self> {
        function.inner().downcast_ref()
    }

    /// Returns what the function becomes in an order in which no two rows tie.
    pub fn without_peers(&self) -> Arc<WindowUDF> {
        let exclusion = match self.clauses.exclusion {
            Exclusion::NoOthers | Exclusion::Ties => Exclusion::NoOthers,
            Exclusion::CurrentRow | Exclusion::Group => Exclusion::CurrentRow,
        };
        Self::udwf(&self.function, self.aggregate.clone(), FrameClauses { exclusion, ..self.clauses.clone() })
    }

    /// Prepares a call, given its arguments and sort keys with their types.
    pub fn call(&self, arguments: &[PhysicalExprRef], types: &[DataType]) -> Result<FrameCall> {
        let clauses = self.clauses.clone();
        let Some(aggregate) = &self.aggregate else {
            return Ok(FrameCall {
                result: FrameResult::Value { from_end: self.function == "last_value" },
                clauses,
            });
        };
        let mut fields = Vec::new();
        let mut inputs: Vec<PhysicalExprRef> = Vec::new();
        for (index, argument) in arguments[..arguments.len() - clauses.order.len()].iter().enumerate() {
            let name = format!("argument{index}");
            // Some accumulators read their constants when they are created.
            let column: PhysicalExprRef = Arc::new(Column::new(&name, index));
            inputs.push(if argument.is::<Literal>() { Arc::clone(argument) } else { column });
            fields.push(Field::new(name, types[index].clone(), true));
        }
        let aggregate = AggregateExprBuilder::new(Arc::clone(aggregate), inputs)
            .schema(Arc::new(Schema::new(fields)))
            .alias(self.name.as_str())
            .with_distinct(clauses.is_distinct)
            .with_ignore_nulls(clauses.skips_nulls)
            .build()?;
        Ok(FrameCall { result: FrameResult::Aggregate(Arc::new(aggregate)), clauses })
    }
}

impl WindowUDFImpl for FrameFunction {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn partition_evaluator(&self, args: PartitionEvaluatorArgs) -> Result<Box<dyn PartitionEvaluator>> {
        let types: Vec<_> = args.input_fields().iter().map(|field| field.data_type().clone()).collect();
        let call = self.call(args.input_exprs(), &types)?;
        Ok(Box::new(Evaluator { call, width: types.len(), rows: None, peers: Vec::new(), next_row: 0 }))
    }

    fn field(&self, args: WindowUDFFieldArgs) -> Result<FieldRef> {
        let inputs = args.input_fields();
        Ok(Arc::new(match &self.aggregate {
            Some(aggregate) => {
                let result = aggregate.return_field(&inputs[..inputs.len() - self.clauses.order.len()])?;
                Field::new(args.name(), result.data_type().clone(), result.is_nullable())
            }
            None => Field::new(args.name(), inputs[0].data_type().clone(), true),
        }))
    }
}

/// Computes one whole partition. DataFusion calls it for each row in turn.
#[derive(Debug)]
struct Evaluator {
    call: FrameCall,
    /// The number of the call's own columns. The window's sort keys follow them.
    width: usize,
    rows: Option<FrameRows>,
    /// Empty if the window has no order, which makes all rows peers.
    peers: Vec<Range<usize>>,
    next_row: usize,
}

impl PartitionEvaluator for Evaluator {
    fn evaluate(&mut self, columns: &[ArrayRef], frame: &Range<usize>) -> Result<ScalarValue> {
        let (own, keys) = columns.split_at(self.width);
        let row = self.next_row;
        self.next_row += 1;
        if row == 0 && !keys.is_empty() {
            self.peers = partition(keys)?.ranges();
        }
        let peers = self.peers.get(self.peers.partition_point(|peers| peers.end <= row));
        let rows = match &mut self.rows {
            Some(rows) => rows,
            absent => absent.insert(FrameRows::new(&self.call, own)?),
        };
        rows.evaluate(row, peers.cloned().unwrap_or(0..usize::MAX), frame.clone())
    }

    fn uses_window_frame(&self) -> bool {
        true
    }
}
