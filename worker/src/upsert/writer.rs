//! Wraps a sink's writer, so that it gets rows only while the worker has its lease, and only after their keys
//! are in the undo log.

use std::{mem, time::Instant};

use arrow::array::RecordBatch;
use thalweg_connector_core::{
    error::Result,
    lease::Lease,
    sink::{Prepared, SinkOutcome, SinkWriter},
    throughput::FlushLimit,
};
use thalweg_graph::checkpoint::Barrier;

use super::recovery::UpsertRecovery;
use crate::own_bytes::batch_bytes;

/// Rows wait for the buffer timeout or for this size, so that one file of the log covers many batches.
const BUFFER_BYTES_MAX: usize = 8 << 20;

/// With the default lease and without a recovery, it only passes calls on.
pub struct UpsertWriter {
    pub inner: Box<dyn SinkWriter>,
    lease: Lease,
    recovery: Option<Box<UpsertRecovery>>,
    buffer: Vec<RecordBatch>,
    buffer_bytes: usize,
    buffer_rows: usize,
    /// Keeps the buffer small if the sink is slow, since a barrier waits for it.
    limit: FlushLimit,
}

impl UpsertWriter {
    /// Wraps the connector's writer, and loads the undo log once the worker has its lease.
    pub async fn open(
        mut inner: Box<dyn SinkWriter>,
        lease: Lease,
        mut recovery: Option<Box<UpsertRecovery>>,
    ) -> Result<Self> {
        if let Some(recovery) = &mut recovery {
            lease.wait().await;
            recovery.restore(&mut *inner).await?;
        }
        Ok(Self {
            inner,
            lease,
            recovery,
            buffer: Vec::new(),
            buffer_bytes: 0,
            buffer_rows: 0,
            limit: FlushLimit::default(),
        })
    }

    /// Writes the rows, or buffers them until their keys are logged.
    pub async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        if self.recovery.is_none() {
            self.lease.wait().await;
            return self.inner.write(batch).await;
        }
        self.buffer_bytes += batch_bytes(&batch);
        self.buffer_rows += batch.num_rows();
        self.buffer.push(batch);
        if self.buffer_bytes >= BUFFER_BYTES_MAX || self.buffer_rows >= self.limit.rows() {
            self.flush().await?;
        }
        Ok(())
    }

    /// True if rows wait for a flush.
    pub fn has_buffered_rows(&self) -> bool {
        !self.buffer.is_empty()
    }

    /// Logs the buffered rows and passes them on.
    pub async fn flush(&mut self) -> Result<()> {
        self.lease.wait().await;
        let start = Instant::now();
        if let Some(recovery) = &mut self.recovery {
            recovery.log(&self.buffer).await?;
        }
        self.buffer_bytes = 0;
        for batch in mem::take(&mut self.buffer) {
            self.lease.wait().await;
            self.inner.write(batch).await?;
        }
        if self.buffer_rows > 0 {
            self.limit.record(mem::take(&mut self.buffer_rows), start.elapsed());
        }
        Ok(())
    }

    /// `completed` is the newest checkpoint that is known to be complete, or 0.
    pub async fn barrier(&mut self, barrier: &Barrier, completed: u64) -> Result<Prepared> {
        self.flush().await?;
        if let Some(recovery) = &mut self.recovery {
            recovery.barrier(barrier, completed, &mut *self.inner).await?;
        }
        self.inner.barrier(barrier).await
    }

    /// Writes the remaining rows, and ends the connector's writer.
    pub async fn finish(mut self) -> Result<SinkOutcome> {
        self.flush().await?;
        if let Some(recovery) = &mut self.recovery {
            recovery.repair(&mut *self.inner).await?;
        }
        self.inner.finish().await
    }
}
