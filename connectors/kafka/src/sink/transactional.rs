//! The exactly-once Kafka sink writer. Its rows become visible when their checkpoint is committed.

use std::sync::Arc;

use arrow::array::RecordBatch;
use async_trait::async_trait;
use thalweg_connector_core::{
    committable,
    error::Result,
    writer::{SinkOutcome, SinkWriter},
};
use thalweg_graph::{CheckpointId, table::Committable};

use super::{
    producer::{Destination, Identity, Partitioner, Producer},
    records::RecordEncoder,
    slow_start::SlowStart,
    transactions::{NumberedProducer, Transactions},
};

/// The transaction that is currently receiving rows.
struct ActiveTransaction {
    transaction: NumberedProducer,
    producer: Producer,
    rows: u64,
    bytes: u64,
}

/// Writes one transaction per checkpoint, starting it lazily at the first row.
pub struct TransactionalWriter {
    transactions: Transactions,
    encoder: RecordEncoder,
    partitioner: Partitioner,
    destination: Arc<Destination>,
    open: Option<ActiveTransaction>,
    slow_start: Option<SlowStart>,
    bytes_written: u64,
}

impl TransactionalWriter {
    /// Creates a writer with no open transaction.
    pub fn new(
        transactions: Transactions,
        encoder: RecordEncoder,
        partitioner: Partitioner,
        destination: Arc<Destination>,
        slow_start: Option<SlowStart>,
    ) -> Self {
        Self { transactions, encoder, partitioner, destination, open: None, slow_start, bytes_written: 0 }
    }

    async fn begin(&mut self) -> Result<ActiveTransaction> {
        let transaction = self.transactions.begin().await?;
        let identity = Identity::of_transaction(&transaction.producer);
        let producer = Producer::start(Arc::clone(&self.destination), identity);
        Ok(ActiveTransaction { transaction, producer, rows: 0, bytes: 0 })
    }

    /// Pre-commits: flushes the open transaction and returns its committable.
    ///
    /// The transaction stays in `self.open` until the flush succeeds, so that `abort` finds it after an error
    /// or a cancellation.
    async fn pre_commit(&mut self) -> Result<Option<Committable>> {
        let Some(open) = &self.open else { return Ok(None) };
        let sample = open.producer.flush().await?;
        let Some(open) = self.open.take() else { return Ok(None) };
        let mut transaction = self.transactions.prepared(open.transaction, sample);
        transaction.rows = open.rows;
        transaction.bytes = open.bytes;
        committable::encode(&transaction).map(Some)
    }
}

#[async_trait]
impl SinkWriter for TransactionalWriter {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        let records = self.encoder.encode(&batch)?;
        if records.is_empty() {
            return Ok(());
        }
        let open = match self.open.take() {
            Some(open) => open,
            None => self.begin().await?,
        };
        let open = self.open.insert(open);
        let rows = records.len() as u64;
        let bytes = open.producer.send(records, &mut self.partitioner).await?;
        open.rows += rows;
        open.bytes += bytes;
        self.bytes_written += bytes;
        if let Some(slow_start) = &mut self.slow_start {
            slow_start.written(batch.num_rows(), open.producer.flush()).await?;
        }
        Ok(())
    }

    async fn prepare(&mut self, _checkpoint: CheckpointId) -> Result<Option<Committable>> {
        self.pre_commit().await
    }

    async fn finish(mut self: Box<Self>) -> Result<SinkOutcome> {
        let committable = self.pre_commit().await?;
        Ok(SinkOutcome { committable, bytes_written: self.bytes_written })
    }

    async fn abort(mut self: Box<Self>) {
        let Some(open) = self.open.take() else { return };
        open.producer.discard().await;
        let producer = open.transaction.producer;
        if let Err(error) = producer.abort().await {
            let transaction = producer.transactional_id();
            tracing::warn!(transaction, %error, "could not abort a transaction; the next attempt or its timeout will");
        }
    }
}
