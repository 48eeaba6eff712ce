//! The calls of a window node, if all are computed here and over the same keys.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema};
use datafusion::{
    common::ScalarValue,
    error::Result,
    physical_expr::{
        PhysicalExprRef, PhysicalSortExpr,
        aggregate::AggregateFunctionExpr,
        expressions::Literal,
        window::{PlainAggregateWindowExpr, SlidingAggregateWindowExpr, StandardWindowExpr, WindowExpr},
    },
    physical_plan::windows::WindowUDFExpr,
};
use thalweg_plan::functions::window::{FrameCall, FrameFunction, LAG_BY_ROW, LEAD_BY_ROW};

use super::{
    aggregate, backlog::SharedReservation, bound::Bound, kernel::Kernel, nth_value::NthValue,
    ranking::Ranking, shift::Shift, whole_frame::WholeFrame,
};
use crate::expressions;

/// Calls with their `PARTITION BY` and `ORDER BY`.
#[derive(Clone)]
pub struct Calls {
    pub partition_by: Vec<PhysicalExprRef>,
    pub order_by: Vec<PhysicalSortExpr>,
    pub calls: Vec<Call>,
}

/// One function over one frame.
#[derive(Clone)]
pub struct Call {
    pub function: Function,
    pub arguments: Vec<PhysicalExprRef>,
    /// The start and the end.
    pub frame: [Bound; 2],
}

/// What a call computes.
#[derive(Clone)]
pub enum Function {
    Ranking(Ranking),
    NthValue(NthValue),
    Shift {
        looks_back: bool,
    },
    WholeFrame(FrameCall),
    /// With the types of the arguments.
    Aggregate(AggregateFunctionExpr, Vec<DataType>),
}

impl Calls {
    /// Returns `None` for other calls.
    pub fn of(calls: &[Arc<dyn WindowExpr>], input: &Schema) -> Option<Self> {
        let (partition_by, order_by) = (calls.first()?.partition_by(), calls.first()?.order_by());
        let calls = calls.iter().map(|call| {
            let has_same_keys = call.partition_by() == partition_by && call.order_by() == order_by;
            Call::of(call.as_ref(), input).filter(|_| has_same_keys)
        });
        let calls = calls.collect::<Option<_>>()?;
        Some(Self { partition_by: partition_by.to_vec(), order_by: order_by.to_vec(), calls })
    }
}

impl Call {
    /// Returns the kernel for one run.
    pub fn kernel(&self, memory: &SharedReservation) -> Result<Box<dyn Kernel>> {
        match &self.function {
            Function::Ranking(ranking) => Ok(Box::new(*ranking)),
            Function::NthValue(wanted) => Ok(wanted.kernel(self.frame[0] != Bound::PartitionStart, memory)),
            Function::Shift { looks_back } => Ok(Box::new(Shift::new(*looks_back, memory))),
            Function::WholeFrame(call) => Ok(Box::new(WholeFrame::new(call.clone(), memory))),
            Function::Aggregate(aggregate, arguments) => {
                aggregate::kernel(aggregate, arguments, self.frame.each_ref(), memory)
            }
        }
    }

    fn of(call: &dyn WindowExpr, input: &Schema) -> Option<Self> {
        let lower = |argument| expressions::lower(argument, input).ok();
        let arguments: Vec<_> = call.expressions().into_iter().map(lower).collect::<Option<_>>()?;
        let types =
            call.expressions().iter().map(|it| it.data_type(input).ok()).collect::<Option<Vec<_>>>()?;
        let (any, result) = (call.as_any(), call.field().ok()?.data_type().clone());
        if let Some(standard) = any.downcast_ref::<StandardWindowExpr>() {
            let function = standard.get_standard_func_expr().as_any().downcast_ref::<WindowUDFExpr>()?;
            if let Some(ranking) = ranking(function, &result) {
                let end = if ranking.counts_all_rows() { Bound::PartitionEnd } else { Bound::PartitionStart };
                let (function, frame) = (Function::Ranking(ranking), [Bound::PartitionStart, end]);
                return Some(Self { function, arguments: Vec::new(), frame });
            }
            if let name @ (LAG_BY_ROW | LEAD_BY_ROW) = function.fun().name() {
                let function = Function::Shift { looks_back: name == LAG_BY_ROW };
                return Some(Self {
                    function,
                    arguments,
                    frame: [Bound::PartitionStart, Bound::PartitionEnd],
                });
            }
            if let Some(whole) = FrameFunction::of(function.fun()) {
                let function = Function::WholeFrame(whole.call(function.args(), &types).ok()?);
                return Some(Self { function, arguments, frame: Bound::of_frame(call, input)? });
            }
            let (wanted, frame) =
                nth_value(call, function, &result, input).filter(|_| types.first() == Some(&result))?;
            return Some(Self {
                function: Function::NthValue(wanted),
                arguments: arguments[..1].to_vec(),
                frame,
            });
        }
        // The planner has turned any `FILTER` into a `CASE` in the first argument.
        let aggregate = match any.downcast_ref::<PlainAggregateWindowExpr>() {
            Some(plain) => plain.get_aggregate_expr(),
            None => any.downcast_ref::<SlidingAggregateWindowExpr>()?.get_aggregate_expr(),
        };
        let (function, frame) =
            (Function::Aggregate(aggregate.clone(), types), Bound::of_frame(call, input)?);
        (!arguments.is_empty()).then_some(Self { function, arguments, frame })
    }
}

fn ranking(function: &WindowUDFExpr, result: &DataType) -> Option<Ranking> {
    Some(match (function.fun().name(), result) {
        ("row_number", DataType::Int64) => Ranking::RowNumber,
        ("rank", DataType::Int64) => Ranking::Rank,
        ("dense_rank", DataType::Int64) => Ranking::DenseRank(0),
        ("percent_rank", DataType::Float64) => Ranking::PercentRank,
        ("cume_dist", DataType::Float64) => Ranking::CumeDist,
        ("ntile", DataType::Int64) => {
            Ranking::Ntile(usize::try_from(integer(function.args().first()?)?).ok().filter(|it| *it > 0)?)
        }
        _ => return None,
    })
}

/// The planner gives each call that skips NULLs a function with a name of its own.
fn nth_value(
    call: &dyn WindowExpr,
    function: &WindowUDFExpr,
    result: &DataType,
    input: &Schema,
) -> Option<(NthValue, [Bound; 2])> {
    let full_name = function.fun().name();
    let name = full_name.trim_end_matches("_skipping_nulls");
    // An offset of 0 reads the current row, also if its value is NULL.
    let skips_nulls = name != full_name && function.args().get(1).and_then(integer) != Some(0);
    let (from_end, distance, frame) = match name {
        "first_value" | "last_value" => (name == "last_value", 0, Bound::of_frame(call, input)?),
        "nth_value" => {
            let position = usize::try_from(integer(function.args().get(1)?)?).ok()?;
            (false, position.checked_sub(1)?, Bound::of_frame(call, input)?)
        }
        "lag" | "lead" => {
            let offset = function.args().get(1).map_or(Some(1), integer)?;
            let (looks_back, rows) = ((name == "lag") == (offset > 0), offset.checked_abs()?);
            let frame = match (rows, looks_back) {
                (0, _) => [Bound::Rows(0), Bound::Rows(1)],
                (_, true) => [Bound::PartitionStart, Bound::Rows(0)],
                (_, false) if skips_nulls => [Bound::Rows(1), Bound::PartitionEnd],
                (_, false) => [Bound::Rows(1), Bound::Rows(rows.saturating_add(1))],
            };
            (looks_back, rows.unsigned_abs().saturating_sub(1), frame)
        }
        _ => return None,
    };
    let default = match function.args().get(2).map_or(Some(&ScalarValue::Null), literal)? {
        ScalarValue::Null => ScalarValue::try_from(result),
        given => given.cast_to(result),
    };
    Some((NthValue { from_end, distance, skips_nulls, default: default.ok()?.to_array().ok()? }, frame))
}

fn literal(argument: &PhysicalExprRef) -> Option<&ScalarValue> {
    argument.downcast_ref::<Literal>().map(Literal::value)
}

fn integer(argument: &PhysicalExprRef) -> Option<isize> {
    i64::try_from(literal(argument)?.cast_to(&DataType::Int64).ok()?).ok()?.try_into().ok()
}
