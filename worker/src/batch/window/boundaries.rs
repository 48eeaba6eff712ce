//! Finds the rows of a sorted stream whose key differs from that of the row before.

use arrow::{
    array::{ArrayRef, BooleanBufferBuilder, RecordBatch},
    buffer::BooleanBuffer,
};
use datafusion::{error::Result, physical_expr::PhysicalExprRef};

use crate::batch::keys;

/// Remembers the last key, so that batches may end anywhere.
pub struct Boundaries {
    keys: Vec<PhysicalExprRef>,
    last: Option<Vec<ArrayRef>>,
}

impl Boundaries {
    /// Starts before the first row, which always has a new key.
    pub fn new(keys: &[PhysicalExprRef]) -> Self {
        Self { keys: keys.to_vec(), last: None }
    }

    /// Returns for each row of the next batch, which must have some, whether its key is new.
    pub fn starts(&mut self, batch: &RecordBatch) -> Result<BooleanBuffer> {
        let (columns, others) = (keys::columns(&self.keys, batch)?, batch.num_rows() - 1);
        let (mut first_is_new, mut are_same) = (self.last.is_none(), BooleanBuffer::new_set(others));
        for (index, column) in columns.iter().enumerate() {
            are_same = &are_same & keys::same(&column.slice(0, others), &column.slice(1, others))?.values();
            if let Some(last) = &self.last {
                first_is_new |= !keys::same(&last[index], &column.slice(0, 1))?.value(0);
            }
        }
        self.last = Some(columns.iter().map(|column| column.slice(others, 1)).collect());
        let mut starts = BooleanBufferBuilder::new(batch.num_rows());
        starts.append(first_is_new);
        starts.append_buffer(&!&are_same);
        Ok(starts.finish())
    }
}
