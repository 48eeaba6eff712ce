//! Chooses the accumulator of a call: ours where DataFusion's would allocate for each group.
//!
//! Ours have the states of DataFusion's, because the other phase of an aggregate may stay DataFusion's.

use std::sync::Arc;

use arrow::{
    array::ArrayRef,
    datatypes::{DataType, FieldRef},
};
use datafusion::{
    error::Result,
    functions_aggregate::bool_and_or::{bool_and_udaf, bool_or_udaf},
    logical_expr::GroupsAccumulator,
    physical_expr::{
        aggregate::{AggregateExprBuilder, AggregateFunctionExpr},
        expressions::{Literal, lit},
    },
};
use thalweg_plan::functions::aggregate::{PERCENTILES, PercentileRank};

use super::{
    array_agg::ArrayAgg,
    distinct::{Distinct, DistinctResult},
    end_value::{End, EndValue},
    sorted_array_agg::SortedArrayAgg,
    string_agg::StringAgg,
};
use crate::accumulator_adapter;

type Accumulator = Box<dyn GroupsAccumulator>;

/// Creates the accumulator for all groups.
pub fn create(call: &Arc<AggregateFunctionExpr>) -> Result<Accumulator> {
    if let Some(accumulator) = ours(call)? {
        return Ok(accumulator);
    }
    if call.groups_accumulator_supported() {
        return call.create_groups_accumulator();
    }
    accumulator_adapter::create(call)
}

/// Returns whether the state of the call holds the values of its rows.
pub fn collects(call: &AggregateFunctionExpr) -> bool {
    call.is_distinct()
        || ["array_agg", "distinct_values", "string_agg", PERCENTILES].contains(&call.fun().name())
        || PercentileRank::is_for(call.fun())
}

/// Returns the result for a group without rows, which an accumulator of many groups cannot have.
pub fn result_of_no_rows(call: &AggregateFunctionExpr) -> Result<ArrayRef> {
    call.create_accumulator()?.evaluate()?.to_array()
}

fn ours(call: &AggregateFunctionExpr) -> Result<Option<Accumulator>> {
    let (result, is_plain) = (call.field(), !call.is_distinct() && call.order_bys().is_empty());
    let end_value = |end, skips_nulls| boxed(EndValue::new(end, result.data_type(), skips_nulls));
    Ok(match (call.fun().name(), result.data_type()) {
        ("first_value", _) if is_plain => Some(end_value(End::First, call.ignore_nulls())),
        ("last_value", _) if is_plain => Some(end_value(End::Last, call.ignore_nulls())),
        ("min", DataType::Utf8View) => Some(end_value(End::MinString, true)),
        ("max", DataType::Utf8View) => Some(end_value(End::MaxString, true)),
        (name @ ("min" | "max"), DataType::Boolean) => {
            let function = if name == "min" { bool_and_udaf() } else { bool_or_udaf() };
            let call = AggregateExprBuilder::new(function, vec![lit(true)]).alias(name).build()?;
            Some(call.create_groups_accumulator()?)
        }
        ("count", _) if call.is_distinct() && call.expressions().len() == 1 => {
            distinct(call, true, DistinctResult::Count)?
        }
        ("distinct_values", _) => distinct(call, call.ignore_nulls(), DistinctResult::List)?,
        ("array_agg", _) => lists(call, call.ignore_nulls())?,
        _ if PercentileRank::is_for(call.fun()) => {
            let rank = PercentileRank::of(&call.expressions())?;
            lists(call, true)?.map(|lists| rank.in_lists(lists))
        }
        ("string_agg", _) => match separator(call) {
            Some(separator) if is_plain => Some(boxed(StringAgg::new(separator))),
            Some(separator) => lists(call, true)?.map(|lists| boxed(StringAgg::of_lists(lists, separator))),
            None => None,
        },
        _ => None,
    })
}

/// Returns an accumulator for the lists of a call's first argument, with its `DISTINCT` and `ORDER BY`.
fn lists(call: &AggregateFunctionExpr, skips_nulls: bool) -> Result<Option<Accumulator>> {
    let items = state_items(call)?;
    Ok(match (call.order_bys(), &items[..]) {
        ([], [item]) if !call.is_distinct() => Some(boxed(ArrayAgg::new(Arc::clone(item), skips_nulls))),
        _ if call.is_reversed() => None,
        ([key], [_]) if call.is_distinct() && call.expressions().first() == Some(&key.expr) => {
            distinct(call, skips_nulls, DistinctResult::SortedList(key.options))?
        }
        (keys, [item, key]) => match key.data_type() {
            DataType::Struct(fields) if fields.iter().all(|field| !field.data_type().is_nested()) => {
                let options = keys.iter().map(|key| key.options).collect();
                Some(boxed(SortedArrayAgg::new(Arc::clone(item), skips_nulls, fields.clone(), options)))
            }
            _ => None,
        },
        _ => None,
    })
}

fn distinct(
    call: &AggregateFunctionExpr,
    skips_nulls: bool,
    result: DistinctResult,
) -> Result<Option<Accumulator>> {
    let Some(item) = state_items(call)?.pop() else { return Ok(None) };
    Ok(Distinct::new(item, skips_nulls, result)?.map(boxed))
}

/// Returns the item of each list in the call's state.
pub fn state_items(call: &AggregateFunctionExpr) -> Result<Vec<FieldRef>> {
    let item = |field: &FieldRef| match field.data_type() {
        DataType::List(item) => Some(Arc::clone(item)),
        _ => None,
    };
    Ok(call.state_fields()?.iter().filter_map(item).collect())
}

fn separator(call: &AggregateFunctionExpr) -> Option<String> {
    let arguments = call.expressions();
    Some(arguments.get(1)?.downcast_ref::<Literal>()?.value().try_as_str()??.to_owned())
}

fn boxed(accumulator: impl GroupsAccumulator + 'static) -> Accumulator {
    Box::new(accumulator)
}
