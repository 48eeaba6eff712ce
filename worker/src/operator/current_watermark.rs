//! `CURRENT_WATERMARK`: makes the watermark readable as a column.

use std::sync::Arc;

use arrow::array::{RecordBatch, TimestampMillisecondArray};
use datafusion::error::Result;

use super::traits::{Next, Operator};
use crate::watermark::Watermark;

/// Overwrites a column of NULLs with the last watermark, once there is one.
pub struct CurrentWatermark {
    column: usize,
    watermark: Option<Watermark>,
}

impl CurrentWatermark {
    /// Creates the operator for the column with this index.
    pub fn new(column: usize) -> Self {
        Self { column, watermark: None }
    }
}

impl Operator for CurrentWatermark {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let Some(Watermark(ms)) = self.watermark else { return next.rows(batch) };
        let (schema, mut columns, rows) = batch.into_parts();
        let data_type = schema.field(self.column).data_type().clone();
        columns[self.column] =
            Arc::new(TimestampMillisecondArray::from_value(ms, rows).with_data_type(data_type));
        next.rows(RecordBatch::try_new(schema, columns)?)
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        self.watermark = Some(watermark);
        next.watermark(watermark)
    }
}
