//! Estimates from statistics: the size of a plan's output and the number of values in a column's range.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::{DataType, Schema},
    common::ScalarValue,
    physical_plan::{
        ExecutionPlan,
        statistics::{StatisticsArgs, StatisticsContext},
    },
};

/// Assumed size of one string or nested value.
const VARIABLE_WIDTH_BYTES: u64 = 24;

/// Estimates the total size of the plan's output. Returns `None` if there are no statistics.
pub fn estimated_bytes(plan: &Arc<dyn ExecutionPlan>) -> Option<u64> {
    let statistics = StatisticsContext::new().compute(plan.as_ref(), &StatisticsArgs::new()).ok()?;
    let rows = statistics.num_rows.get_value().map(|rows| *rows as u64);
    let by_rows = rows.map(|rows| rows.saturating_mul(row_bytes(&plan.schema())));
    by_rows.or_else(|| statistics.total_byte_size.get_value().map(|bytes| *bytes as u64))
}

/// Returns the number of values in `min..=max`, or `None` unless both are integers or dates.
pub(crate) fn value_range(min: &ScalarValue, max: &ScalarValue) -> Option<f64> {
    Some(integer(max)? - integer(min)? + 1.0)
}

/// Returns an integer, or the day of a date.
pub(crate) fn integer(value: &ScalarValue) -> Option<f64> {
    Some(match value {
        ScalarValue::Int8(value) => f64::from((*value)?),
        ScalarValue::Int16(value) => f64::from((*value)?),
        ScalarValue::Int32(value) | ScalarValue::Date32(value) => f64::from((*value)?),
        ScalarValue::Int64(value) => (*value)? as f64,
        ScalarValue::UInt32(value) => f64::from((*value)?),
        ScalarValue::UInt64(value) => (*value)? as f64,
        _ => return None,
    })
}

fn row_bytes(schema: &Schema) -> u64 {
    schema.fields().iter().map(|field| column_bytes(field.data_type())).sum()
}

fn column_bytes(data_type: &DataType) -> u64 {
    match data_type {
        DataType::Boolean => 1,
        other => other.primitive_width().map_or(VARIABLE_WIDTH_BYTES, |width| width as u64),
    }
}
