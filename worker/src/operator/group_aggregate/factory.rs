//! Chooses the accumulator implementation for an aggregate function.

use std::sync::Arc;

use arrow::{
    array::downcast_primitive,
    datatypes::{DataType, Decimal128Type, Float64Type, Int64Type, Schema},
};
use datafusion::{error::Result, physical_expr::aggregate::AggregateFunctionExpr};
use thalweg_plan::functions::user::ExternalFunction;

use super::{
    accumulators::Accumulators,
    by_group::ByGroup,
    count::Count,
    distinct::Distinct,
    entries::{DiskLookup, Entries},
    extreme::MinMax,
    extreme_text::TextMinMax,
    first_last::RetractableFirstLast,
    float_sum::FloatSum,
    ordered::RetractableMinMax,
    replayed::ReplayedAggregate,
    sum::Sum,
    user::UserAggregate,
};
use crate::operator::window_aggregate::Kernel;

/// Which rows an aggregation's input can retract.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retractions {
    None,
    /// Those that the accumulators have seen.
    OfOwnRows,
    /// Also those of earlier mini-batches.
    OfAnyRows,
}

/// Creates the accumulators of each of the kernel's aggregates.
pub fn create_accumulators(kernel: &Kernel, retractions: Retractions) -> Result<Vec<Box<dyn Accumulators>>> {
    let functions = kernel.functions().iter().enumerate();
    functions
        .map(|(at, function)| {
            create(function, &kernel.argument_types(at)?, at, kernel.key_schema(), retractions)
        })
        .collect()
}

fn create(
    function: &Arc<AggregateFunctionExpr>,
    types: &[DataType],
    at: usize,
    keys: &Schema,
    retractions: Retractions,
) -> Result<Box<dyn Accumulators>> {
    let updating = retractions != Retractions::None;
    if ExternalFunction::of_aggregate(function.fun())
        .is_some_and(|user| !function.is_distinct() && (!updating || user.description.can_retract))
    {
        return Ok(Box::new(UserAggregate::new(function)?));
    }
    // State table 0 holds the groups.
    let entries = |lookup| Entries::new(at as u16 + 1, keys, types, lookup);
    let name = function.fun().name();
    if let ("first_value" | "last_value", [data_type]) = (name, types)
        && updating
        && function.order_bys().is_empty()
        && (data_type.is_primitive() || data_type.is_string() || *data_type == DataType::Boolean)
    {
        return Ok(Box::new(RetractableFirstLast::new(function, data_type)?));
    }
    let columnar: Option<Box<dyn Accumulators>> = match (name, types.first()) {
        ("count", _) => Some(Box::new(Count::default())),
        ("sum", Some(DataType::Int64)) => Some(Box::new(Sum::<Int64Type>::new(DataType::Int64))),
        ("sum", Some(DataType::Float64)) if updating => {
            Some(Box::new(FloatSum::new(retractions == Retractions::OfOwnRows)))
        }
        ("sum", Some(DataType::Float64)) => Some(Box::new(Sum::<Float64Type>::new(DataType::Float64))),
        ("sum", Some(DataType::Decimal128(..))) => {
            Some(Box::new(Sum::<Decimal128Type>::new(function.field().data_type().clone())))
        }
        ("min" | "max", Some(data_type)) if updating => Some(Box::new(RetractableMinMax::new(
            entries(DiskLookup::ByValueOrGroup)?,
            data_type.clone(),
            name == "max",
        )?)),
        ("min" | "max", Some(data_type)) => extreme(data_type, name == "max"),
        _ => None,
    };
    match columnar {
        // `DISTINCT` makes no difference to `MIN` and `MAX`.
        Some(columnar) if function.is_distinct() && name != "min" && name != "max" => {
            Ok(Box::new(Distinct { entries: entries(DiskLookup::ByValue)?, inner: columnar }))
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
