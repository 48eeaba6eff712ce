//! Collects a producer's rows and sorts them by subpartition, as Flink's sort shuffle does.
//!
//! With thousands of subpartitions, one batch has only a few rows for each. A buffer for each subpartition
//! would spend more time on a call than on its rows, and together the buffers would take too much memory.

use arrow::{
    array::{RecordBatch, UInt32Array},
    compute::{concat_batches, take_record_batch},
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};

use super::partitioner::{PartitionedBatch, Partitioner};
use crate::own_bytes::{batch_bytes, compacted};

/// The memory that sorting needs for each row: its hash, and its number twice.
const SORT_BYTES_PER_ROW: usize = 16;

/// The rows that have not been partitioned yet.
pub struct SortBuffer {
    batches: Vec<RecordBatch>,
    bytes_max: usize,
    memory: MemoryReservation,
}

/// Rows in the order of their subpartitions. Within one, they keep their order of arrival.
pub struct SortedRows {
    pub batch: RecordBatch,
    /// Each subpartition that has rows, with their number.
    pub counts: Vec<(usize, usize)>,
}

impl SortBuffer {
    /// Creates a buffer that is full at `bytes_max`. Sorting briefly takes as much again.
    pub fn new(bytes_max: usize, memory: MemoryReservation) -> Self {
        Self { batches: Vec::new(), bytes_max, memory }
    }

    /// Adds a batch, and returns whether the buffer is now full.
    pub fn push(&mut self, batch: &RecordBatch) -> Result<bool> {
        if batch.num_rows() > 0 {
            self.memory.grow(batch_bytes(batch) + batch.num_rows() * SORT_BYTES_PER_ROW);
            self.batches.push(compacted(batch)?);
        }
        Ok(self.memory.size() >= self.bytes_max)
    }

    /// Empties the buffer, and returns its rows if it had any.
    pub fn sort(&mut self, partitioner: &mut Partitioner) -> Result<Option<SortedRows>> {
        let Some(schema) = self.batches.first().map(RecordBatch::schema) else { return Ok(None) };
        let all = concat_batches(&schema, &std::mem::take(&mut self.batches))?;
        let PartitionedBatch { batch, parts } = partitioner.deal(all)?;
        let (mut order, mut counts) = (Vec::with_capacity(batch.num_rows()), Vec::with_capacity(parts.len()));
        for (subpartition, rows) in parts {
            counts.push((subpartition, rows.as_ref().map_or(batch.num_rows(), UInt32Array::len)));
            order.extend(rows.iter().flat_map(UInt32Array::values).copied());
        }
        let batch =
            if order.is_empty() { batch } else { take_record_batch(&batch, &UInt32Array::from(order))? };
        self.memory.free();
        Ok(Some(SortedRows { batch, counts }))
    }
}
