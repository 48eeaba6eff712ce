//! The sorted runs of a sort that does not fit in memory, and their merge.

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::{
    error::Result,
    execution::{
        SendableRecordBatchStream,
        memory_pool::{MemoryConsumer, MemoryPool, UnboundedMemoryPool},
    },
    physical_expr::LexOrdering,
    physical_plan::{
        metrics::{BaselineMetrics, ExecutionPlanMetricsSet},
        sorts::streaming_merge::StreamingMergeBuilder,
        stream::RecordBatchStreamAdapter,
    },
};
use futures::TryStreamExt as _;

use super::chunks::batch_rows;
use crate::{
    batch::{
        held::slices,
        run::{Output, Run},
        spill_file::{SpillFile, Spilled},
    },
    own_bytes::{batch_bytes, compacted},
};

/// The most runs that are merged at once. More runs take further passes.
const FAN_IN: usize = 64;
/// A run that is being merged holds its current block, that block's keys and the previous block.
const BLOCKS_PER_RUN: usize = 3;
const BLOCK_BYTES_MIN: usize = 32 << 10;
const BLOCK_BYTES_MAX: usize = 2 << 20;

/// Sorted runs on disk, in the order of their input.
pub struct Runs {
    schema: SchemaRef,
    file: Arc<SpillFile>,
    runs: Vec<Spilled>,
    block_bytes: usize,
    /// The number of all rows, and their size in memory.
    rows: usize,
    bytes: usize,
}

impl Runs {
    /// Starts a file with no runs.
    pub fn new(schema: &SchemaRef, run: &Run) -> Result<Self> {
        let block_bytes =
            (run.room_bytes() / (FAN_IN * BLOCKS_PER_RUN)).clamp(BLOCK_BYTES_MIN, BLOCK_BYTES_MAX);
        let file = SpillFile::create(Arc::clone(schema), run)?;
        Ok(Self { schema: Arc::clone(schema), file, runs: Vec::new(), block_bytes, rows: 0, bytes: 0 })
    }

    /// Writes a run.
    pub async fn add(
        &mut self,
        mut sorted: impl futures::Stream<Item = Result<RecordBatch>> + Unpin,
    ) -> Result<()> {
        let mut spilled = Spilled::new(&self.file);
        while let Some(batch) = sorted.try_next().await? {
            let bytes = batch_bytes(&batch);
            (self.rows, self.bytes) = (self.rows + batch.num_rows(), self.bytes + bytes);
            let rows = batch.num_rows().div_ceil(bytes / self.block_bytes + 1).max(1);
            slices(batch, rows).try_for_each(|block| spilled.append(&block))?;
        }
        self.runs.push(spilled);
        Ok(())
    }

    /// Emits the first `limit` rows of all runs in order.
    pub async fn merge(
        mut self,
        ordering: &LexOrdering,
        limit: usize,
        run: &Run,
        output: &mut Output,
    ) -> Result<()> {
        let run_bytes = self.block_bytes * BLOCKS_PER_RUN;
        let fan_in = (run.room_bytes() / run_bytes).clamp(2, FAN_IN);
        let reservation = run.reserve();
        reservation.grow(fan_in.min(self.runs.len()) * run_bytes);
        while self.runs.len() > fan_in {
            let mut longer = Self { block_bytes: self.block_bytes, ..Self::new(&self.schema, run)? };
            for runs in self.runs.chunks(fan_in) {
                longer.add(self.merged(runs, ordering, limit, run)?).await?;
            }
            self = longer;
        }
        let mut merged = self.merged(&self.runs, ordering, limit, run)?;
        while let Some(batch) = merged.try_next().await? {
            output.emit(compacted(&batch)?).await;
        }
        Ok(())
    }

    fn merged(
        &self,
        runs: &[Spilled],
        ordering: &LexOrdering,
        limit: usize,
        run: &Run,
    ) -> Result<SendableRecordBatchStream> {
        let read = |spilled: &Spilled| -> SendableRecordBatchStream {
            Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), spilled.read()))
        };
        // The caller has reserved the memory, so the merge must not fail for want of it.
        let reserved: Arc<dyn MemoryPool> = Arc::new(UnboundedMemoryPool::default());
        StreamingMergeBuilder::new()
            .with_streams(runs.iter().map(read).collect())
            .with_schema(Arc::clone(&self.schema))
            .with_expressions(ordering)
            .with_batch_size(batch_rows(self.rows, self.bytes, run))
            .with_fetch((limit < self.rows).then_some(limit))
            .with_round_robin_tie_breaker(false)
            .with_metrics(BaselineMetrics::new(&ExecutionPlanMetricsSet::new(), run.partition))
            .with_reservation(MemoryConsumer::new("merge").register(&reserved))
            .build()
    }
}
