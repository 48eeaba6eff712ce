//! Sorts the rows that fit in memory.
//!
//! Rows are sorted in chunks as they arrive, while they are in the processor's cache. Gathering the final
//! order then reads each chunk from start to end, and needs no second copy of all rows.

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, UInt32Array},
    compute::{interleave_record_batch, take_record_batch},
    datatypes::SchemaRef,
};
use datafusion::{error::Result, execution::async_try_stream, physical_expr::LexOrdering};
use futures::StreamExt as _;

use super::order::sorted_rows;
use crate::{
    batch::{
        held::BufferedBatches,
        run::{Batches, Run},
    },
    own_bytes::compacted,
};

const CHUNK_BYTES_MAX: usize = 8 << 20;
/// A sorted batch of wide rows is cut to about this size.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// The memory for a row's encoded key, its offset and its entry in the sort.
const INDEX_BYTES_PER_ROW: usize = 48;

/// Sorted chunks, and the rows after them.
pub struct Chunks {
    ordering: LexOrdering,
    pending: BufferedBatches,
    sorted: BufferedBatches,
    run: Run,
}

impl Chunks {
    /// Starts with no rows.
    pub fn new(schema: &SchemaRef, ordering: &LexOrdering, run: &Run) -> Self {
        Self {
            ordering: ordering.clone(),
            pending: BufferedBatches::new(Arc::clone(schema), 0, run),
            sorted: BufferedBatches::new(Arc::clone(schema), INDEX_BYTES_PER_ROW, run),
            run: run.clone(),
        }
    }

    /// Adds a batch.
    pub fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        self.pending.push(batch)?;
        let is_chunk = self.pending.bytes() >= (self.run.room_bytes() / 4).min(CHUNK_BYTES_MAX);
        if is_chunk { self.sort_pending() } else { Ok(()) }
    }

    /// Returns the number of rows.
    pub fn rows(&self) -> usize {
        self.sorted.rows() + self.pending.rows()
    }

    /// Returns whether the rows must now be spilled.
    pub fn is_full(&self) -> bool {
        self.sorted.is_full(&self.run)
    }

    /// Returns the first `limit` rows in order.
    pub fn into_sorted(mut self, limit: usize) -> Batches {
        async_try_stream(move |mut output| async move {
            self.sort_pending()?;
            let (run, chunks) = (&self.run, self.sorted.batches());
            let busy = run.busy();
            let rows = sorted_rows(chunks, &self.ordering)?;
            drop(busy);
            let mut starts = vec![0];
            chunks.iter().for_each(|chunk| starts.push(starts[starts.len() - 1] + chunk.num_rows()));
            let locate = |row: &u32| {
                let chunk = starts.partition_point(|start| *start <= *row as usize) - 1;
                (chunk, *row as usize - starts[chunk])
            };
            let chunks: Vec<&RecordBatch> = chunks.iter().collect();
            for rows in rows[..limit.min(rows.len())].chunks(batch_rows(rows.len(), self.sorted.bytes(), run))
            {
                tokio::task::consume_budget().await;
                let busy = run.busy();
                let rows: Vec<(usize, usize)> = rows.iter().map(locate).collect();
                // Uncompacted, each batch would keep the strings of all rows alive.
                let batch = compacted(&interleave_record_batch(&chunks, &rows)?)?;
                drop(busy);
                output.emit(batch).await;
            }
            Ok(())
        })
        .boxed()
    }

    fn sort_pending(&mut self) -> Result<()> {
        let _busy = self.run.busy();
        let (chunk, _reservation) = self.pending.take().concat()?;
        let rows = sorted_rows(std::slice::from_ref(&chunk), &self.ordering)?;
        self.sorted.push(&take_record_batch(&chunk, &UInt32Array::from(rows))?)
    }
}

/// Returns the number of rows in a batch of sorted rows, if `rows` of them take `bytes`.
pub fn batch_rows(rows: usize, bytes: usize, run: &Run) -> usize {
    (BATCH_BYTES_MAX / (bytes / rows.max(1)).max(1)).clamp(1, run.batch_rows())
}
