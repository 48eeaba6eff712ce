//! The Kafka sink writer for the `at-least-once` and `none` guarantees.

use arrow::array::RecordBatch;
use async_trait::async_trait;
use thalweg_connector_core::{
    error::Result,
    writer::{SinkOutcome, SinkWriter},
};
use thalweg_graph::{CheckpointId, table::Committable};

use super::{
    producer::{Partitioner, Producer},
    records::RecordEncoder,
    slow_start::SlowStart,
};

/// Writes without transactions, so rows are visible as soon as the broker has them.
pub struct PlainWriter {
    pub producer: Producer,
    pub encoder: RecordEncoder,
    pub partitioner: Partitioner,
    /// Whether a checkpoint waits for acknowledgements. If not, a failure may lose rows.
    pub flush_on_checkpoint: bool,
    pub slow_start: Option<SlowStart>,
    pub bytes_written: u64,
}

#[async_trait]
impl SinkWriter for PlainWriter {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        let records = self.encoder.encode(&batch)?;
        self.bytes_written += self.producer.send(records, &mut self.partitioner).await?;
        if let Some(slow_start) = &mut self.slow_start {
            slow_start.written(batch.num_rows(), self.producer.flush()).await?;
        }
        Ok(())
    }

    async fn prepare(&mut self, _checkpoint: CheckpointId) -> Result<Option<Committable>> {
        if self.flush_on_checkpoint {
            self.producer.flush().await?;
        }
        Ok(None)
    }

    async fn finish(self: Box<Self>) -> Result<SinkOutcome> {
        self.producer.flush().await?;
        Ok(SinkOutcome { committable: None, bytes_written: self.bytes_written })
    }

    async fn abort(self: Box<Self>) {}
}
