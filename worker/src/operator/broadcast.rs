//! The head of a chain whose first operator belongs to a program and has a broadcast input.

use arrow::array::RecordBatch;
use datafusion::error::Result;

use super::traits::{Next, PairOperator, Side};
use crate::{
    state::{Restored, Snapshot},
    watermark::Watermark,
};

/// Passes both inputs on. The program's operator tells their batches apart by their columns.
pub struct PassBoth;

impl PairOperator for PassBoth {
    fn process_batch(&mut self, _side: Side, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        next.rows(batch)
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        next.watermark(watermark)
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        Ok(Snapshot::default())
    }

    fn restore(&mut self, _restored: Restored) -> Result<()> {
        Ok(())
    }
}
