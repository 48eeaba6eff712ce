//! Typed access to event-time columns.

use arrow::{
    array::{Array, ArrayRef, AsArray as _, TimestampMillisecondArray},
    datatypes::TimestampMillisecondType,
};
use datafusion::error::{DataFusionError, Result};

/// Downcasts a column to millisecond timestamps, or fails if it has another type.
pub fn times(column: &ArrayRef) -> Result<&TimestampMillisecondArray> {
    column.as_primitive_opt::<TimestampMillisecondType>().ok_or_else(|| {
        let data_type = column.data_type();
        DataFusionError::Plan(format!("event time must be TIMESTAMP(3) or TIMESTAMP_LTZ(3), not {data_type}"))
    })
}
