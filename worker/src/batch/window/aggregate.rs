//! Chooses the state of an aggregate. One that has no state of its own here uses its DataFusion accumulator.

use std::{cmp::Ordering, ops::Range};

use arrow::{
    array::ArrayRef,
    datatypes::{DataType, Decimal128Type, Float64Type, Int64Type},
};
use datafusion::{
    common::ScalarValue, error::Result, logical_expr::Accumulator,
    physical_expr::aggregate::AggregateFunctionExpr,
};
use thalweg_plan::functions::aggregate::Moments;

use super::{
    backlog::SharedReservation,
    bound::Bound,
    kernel::Kernel,
    moving::{FrameState, Moving},
    range::widened,
    states::{Count, DistinctCount, ExactSum, MinMax, RunningFloatSum, SlidingFloats},
};

/// Returns the kernel of an aggregate with arguments of the given types.
pub fn kernel(
    aggregate: &AggregateFunctionExpr,
    arguments: &[DataType],
    [start, end]: [&Bound; 2],
    memory: &SharedReservation,
) -> Result<Box<dyn Kernel>> {
    use DataType::{Decimal128, Float64, Int64};
    let (name, field, slides) = (aggregate.fun().name(), aggregate.field(), *start != Bound::PartitionStart);
    let result = field.data_type();
    macro_rules! moving {
        ($state:expr) => {
            Moving::kernel($state, slides, result, memory)
        };
    }
    let beats = if name == "min" { Ordering::Less } else { Ordering::Greater };
    let is_plain = !aggregate.is_distinct();
    if let (Some(variance), [Float64], Float64) = (Moments::result_of(name), arguments, result)
        && is_plain
        && slides
    {
        return Ok(moving!(SlidingFloats::new(variance)));
    }
    Ok(match (name, arguments, widened(result)) {
        ("count", [_], Some(Int64)) if is_plain => moving!(Count::default()),
        ("count", [argument], Some(Int64)) if widened(argument) == Some(Int64) => {
            moving!(DistinctCount::default())
        }
        ("sum", [Int64], Some(Int64)) if is_plain => moving!(ExactSum::<Int64Type>::new()),
        ("sum", [Decimal128(..)], Some(Decimal128(..))) if is_plain => {
            moving!(ExactSum::<Decimal128Type>::new())
        }
        ("sum", [Float64], Some(Float64)) if is_plain && slides => moving!(SlidingFloats::<f64>::new(Some)),
        ("sum", [Float64], Some(Float64)) if is_plain => moving!(RunningFloatSum::default()),
        ("min" | "max", [_], Some(Int64)) => moving!(MinMax::<Int64Type>::new(beats, slides)),
        ("min" | "max", [_], Some(Float64)) => moving!(MinMax::<Float64Type>::new(beats, slides)),
        ("min" | "max", [_], Some(Decimal128(..))) => moving!(MinMax::<Decimal128Type>::new(beats, slides)),
        _ => {
            // The other accumulators of these would go through all distinct values for each result.
            let rereads = !is_plain && matches!(name, "sum" | "var_pop" | "var_samp");
            moving!(Accumulated::new(aggregate, slides || (rereads && *end != Bound::PartitionEnd))?)
        }
    })
}

struct Accumulated {
    aggregate: AggregateFunctionExpr,
    slides: bool,
    accumulator: Box<dyn Accumulator>,
    /// The result, until the frame changes.
    value: Option<ScalarValue>,
    /// Reused for each call of the accumulator.
    slices: Vec<ArrayRef>,
}

impl Accumulated {
    fn new(aggregate: &AggregateFunctionExpr, slides: bool) -> Result<Self> {
        let accumulator = accumulator(aggregate, slides)?;
        Ok(Self { aggregate: aggregate.clone(), slides, accumulator, value: None, slices: Vec::new() })
    }

    fn slice(&mut self, block: &[ArrayRef], rows: Range<usize>) {
        self.value = None;
        self.slices.clear();
        self.slices.extend(block.iter().map(|column| column.slice(rows.start, rows.len())));
    }
}

impl FrameState for Accumulated {
    type Block = Vec<ArrayRef>;
    type Value = ScalarValue;

    fn clear(&mut self) -> Result<()> {
        (self.accumulator, self.value) = (accumulator(&self.aggregate, self.slides)?, None);
        Ok(())
    }

    fn add(&mut self, block: &Self::Block, rows: Range<usize>) -> Result<()> {
        self.slice(block, rows);
        self.accumulator.update_batch(&self.slices)
    }

    fn remove(&mut self, block: &Self::Block, rows: Range<usize>) -> Result<()> {
        self.slice(block, rows);
        self.accumulator.retract_batch(&self.slices)
    }

    fn value(&mut self, is_empty: bool) -> Result<ScalarValue> {
        match &mut self.value {
            _ if is_empty => self.aggregate.default_value(self.aggregate.field().data_type()),
            Some(value) => Ok(value.clone()),
            unknown => Ok(unknown.insert(self.accumulator.evaluate()?).clone()),
        }
    }

    fn finish(values: Vec<ScalarValue>, _: &DataType) -> Result<ArrayRef> {
        ScalarValue::iter_to_array(values)
    }
}

fn accumulator(aggregate: &AggregateFunctionExpr, slides: bool) -> Result<Box<dyn Accumulator>> {
    if slides { aggregate.create_sliding_accumulator() } else { aggregate.create_accumulator() }
}
