//! Chooses the accumulator implementation for an aggregate function.

use std::sync::Arc;

use arrow::{
    array::downcast_primitive,
    datatypes::{DataType, Decimal128Type, Float64Type, Int64Type, Schema},
};
use datafusion::{error::Result, physical_expr::aggregate::AggregateFunctionExpr};

use super::{
    accumulators::Accumulators, by_group::ByGroup, count::Count, distinct::Distinct, entries::Entries,
    extreme::MinMax, extreme_text::TextMinMax, ordered::RetractableMinMax, replayed::ReplayedAggregate,
    sum::Sum,
};

/// Creates the accumulators for the operator's aggregate at index `at`. `types` are the argument types, and
/// `updating` is true if the input has retractions.
pub fn create_accumulators(
    function: &Arc<AggregateFunctionExpr>,
    types: &[DataType],
    at: usize,
    keys: &Schema,
    updating: bool,
) -> Result<Box<dyn Accumulators>> {
    // State table 0 holds the groups.
    let entries = || Entries::new(at as u16 + 1, keys, types);
    let name = function.fun().name();
    let columnar: Option<Box<dyn Accumulators>> = match (name, types.first()) {
        ("count", _) => Some(Box::new(Count::default())),
        ("sum", Some(DataType::Int64)) => Some(Box::new(Sum::<Int64Type>::new(DataType::Int64, updating))),
        ("sum", Some(DataType::Float64)) => {
            Some(Box::new(Sum::<Float64Type>::new(DataType::Float64, updating)))
        }
        ("sum", Some(DataType::Decimal128(..))) => {
            Some(Box::new(Sum::<Decimal128Type>::new(function.field().data_type().clone(), updating)))
        }
        ("min" | "max", Some(data_type)) if updating => {
            Some(Box::new(RetractableMinMax::new(entries()?, data_type.clone(), name == "max")?))
        }
        ("min" | "max", Some(data_type)) => extreme(data_type, name == "max"),
        _ => None,
    };
    match columnar {
        // `DISTINCT` makes no difference to `MIN` and `MAX`.
        Some(columnar) if function.is_distinct() && name != "min" && name != "max" => {
            Ok(Box::new(Distinct { entries: entries()?, inner: columnar }))
        }
        Some(columnar) => Ok(columnar),
        None if updating => Ok(Box::new(ReplayedAggregate::new(Arc::clone(function), types))),
        None => Ok(Box::new(ByGroup::new(Arc::clone(function))?)),
    }
}

fn extreme(data_type: &DataType, is_max: bool) -> Option<Box<dyn Accumulators>> {
    macro_rules! of {
        ($kind:ty) => {
            Some(Box::new(MinMax::<$kind>::new(data_type.clone(), is_max)))
        };
    }
    downcast_primitive! {
        data_type => (of),
        DataType::Utf8View => Some(Box::new(TextMinMax::new(is_max))),
        _ => None
    }
}
