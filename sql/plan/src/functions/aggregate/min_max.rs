//! `MIN` and `MAX`. They are DataFusion's, but for groups of floats: its accumulator starts at the largest
//! finite number, which hides an infinity, and lets any value replace a NaN.
//!
//! They do not declare themselves monotonic. DataFusion would take a running one for sorted with NULLs last,
//! and a moving one for sorted in the wrong direction.

use std::sync::Arc;

use arrow::datatypes::{ArrowNativeTypeOp as _, ArrowPrimitiveType, DataType, Float32Type, Float64Type};
use datafusion::{
    common::{Result, ScalarValue},
    functions_aggregate::min_max::{max_udaf, min_udaf},
    logical_expr::{
        Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, ReversedUDAF, Signature,
        StatisticsArgs, function::AccumulatorArgs, utils::AggregateOrderSensitivity,
    },
};
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::prim_op::PrimitiveGroupsAccumulator;

/// Returns the aggregate `MIN`.
pub fn min() -> Arc<AggregateUDF> {
    Arc::new(AggregateUDF::new_from_impl(MinMax(min_udaf())))
}

/// Returns the aggregate `MAX`.
pub fn max() -> Arc<AggregateUDF> {
    Arc::new(AggregateUDF::new_from_impl(MinMax(max_udaf())))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct MinMax(Arc<AggregateUDF>);

impl AggregateUDFImpl for MinMax {
    fn create_groups_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn GroupsAccumulator>> {
        // All bits set is the first value in the total order, and its negation the last.
        let is_max = self.name() == "max";
        Ok(match args.return_type() {
            DataType::Float32 => in_total_order::<Float32Type>(is_max, f32::from_bits(!0)),
            DataType::Float64 => in_total_order::<Float64Type>(is_max, f64::from_bits(!0)),
            _ => self.0.create_groups_accumulator(args)?,
        })
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        self.0.coerce_types(given)
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        self.0.return_type(arguments)
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        self.0.accumulator(args)
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        self.0.groups_accumulator_supported(args)
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        self.0.create_sliding_accumulator(args)
    }

    fn is_descending(&self) -> Option<bool> {
        self.0.is_descending()
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        self.0.order_sensitivity()
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }

    fn value_from_stats(&self, statistics: &StatisticsArgs) -> Option<ScalarValue> {
        self.0.value_from_stats(statistics)
    }
}

fn in_total_order<T: ArrowPrimitiveType + Send>(
    is_max: bool,
    first: T::Native,
) -> Box<dyn GroupsAccumulator> {
    let keep = move |best: &mut T::Native, value: T::Native| {
        if value.is_gt(*best) == is_max {
            *best = value;
        }
    };
    let start = if is_max { first } else { first.neg_wrapping() };
    Box::new(PrimitiveGroupsAccumulator::<T, _>::new(&T::DATA_TYPE, keep).with_starting_value(start))
}
