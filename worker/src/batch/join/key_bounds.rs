//! The conditions by which a scan skips data that has none of a join's keys.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef},
    compute::concat,
    datatypes::{DataType, Schema},
};
use datafusion::{
    error::Result,
    functions_aggregate::min_max::{MaxAccumulator, MinAccumulator},
    logical_expr::{Accumulator, Operator},
    physical_expr::{
        PhysicalExprRef,
        expressions::{BinaryExpr, InListExpr, lit},
    },
};

/// A scan that looks keys up itself needs their list only for bounds and bloom filters, by which more keys than
/// this skip nothing. DataFusion walks the list several times for each file.
const LOOKED_UP_KEYS_LISTED_MAX: usize = 64;

/// Compares `key` with the range of the values in `columns` and, if they are few, with their list.
/// `listed_max` is `None` for a scan that looks keys up itself.
pub fn conditions(
    key: &PhysicalExprRef,
    schema: &Schema,
    columns: &[&ArrayRef],
    nulls_match: bool,
    listed_max: Option<usize>,
) -> Result<Vec<PhysicalExprRef>> {
    let rows: usize = columns.iter().map(|column| column.len()).sum();
    let nulls: usize = columns.iter().map(|column| column.logical_null_count()).sum();
    if rows == nulls || !has_bounds(columns[0].data_type()) || (nulls > 0 && nulls_match) {
        return Ok(Vec::new());
    }
    let data_type = columns[0].data_type();
    let mut conditions: Vec<PhysicalExprRef> = Vec::new();
    let bound = |mut bound: Box<dyn Accumulator>| {
        columns.iter().try_for_each(|column| bound.update_batch(std::slice::from_ref(column)))?;
        bound.evaluate()
    };
    let min = bound(Box::new(MinAccumulator::try_new(data_type)?))?;
    let max = bound(Box::new(MaxAccumulator::try_new(data_type)?))?;
    let fills_range =
        data_type.is_integer() && max.distance_u64(&min).is_some_and(|distance| distance < rows as u64);
    for (operator, bound) in [(Operator::GtEq, min), (Operator::LtEq, max)] {
        conditions.push(Arc::new(BinaryExpr::new(Arc::clone(key), operator, lit(bound))));
    }
    let is_listed = match listed_max {
        None => rows <= LOOKED_UP_KEYS_LISTED_MAX && !fills_range,
        Some(listed_max) => rows <= listed_max,
    };
    if is_listed {
        let list = concat(&columns.iter().map(|column| column.as_ref()).collect::<Vec<&dyn Array>>())?;
        conditions.push(Arc::new(InListExpr::try_new_from_array(Arc::clone(key), list, false, schema)?));
    }
    Ok(conditions)
}

/// Floats are left out, because file statistics ignore NaN.
fn has_bounds(data_type: &DataType) -> bool {
    use DataType::{Date32, Decimal128, LargeUtf8, Timestamp, Utf8, Utf8View};
    data_type.is_integer()
        || matches!(data_type, Date32 | Timestamp(..) | Decimal128(..) | Utf8 | LargeUtf8 | Utf8View)
}
