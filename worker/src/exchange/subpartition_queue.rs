//! The queue between one producer and one consumer on a pipelined edge. It is bounded in bytes, and the bound
//! shrinks for a slow consumer.
//!
//! The underlying channel is unbounded. Instead, each item holds a share of the queue's `ByteBudget` and of
//! the worker's memory pool, and releases both wherever it is dropped.

use std::{sync::Arc, time::Instant};

use arrow::array::RecordBatch;
use datafusion::execution::memory_pool::MemoryReservation;
use tokio::sync::mpsc;

use super::{
    budget::{BudgetShare, ByteBudget, Closed},
    event::Signal,
    throughput::ThroughputEstimator,
};
use crate::counters::Stopwatch;

/// The queue space charged for a signal (a watermark, idle marker or barrier).
const SIGNAL_BYTES: usize = 64;
/// The capacity never shrinks below this, however slow the consumer is.
const CAPACITY_BYTES_MIN: usize = 4 << 10;

/// A queued batch with its size and its reservation.
pub struct QueuedBatch {
    pub batch: RecordBatch,
    pub bytes: usize,
    /// Released when a local consumer takes the batch or it has been written to a connection.
    pub held: QueueReservation,
}

/// A reservation of queue space and pool memory, released on drop.
pub struct QueueReservation {
    _budget: BudgetShare,
    _memory: MemoryReservation,
}

/// An entry in a queue. Nothing follows `End` or `Failed`. If a queue closes without either, its producer was
/// lost.
pub enum Item {
    Batch(QueuedBatch),
    Signal(Signal, QueueReservation),
    /// The producer has finished.
    End,
    /// The producer failed with this message.
    Failed(String),
}

/// Whether the consumer is still reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Demand {
    Wanted,
    /// The consumer has failed or needs no more rows, as after a `LIMIT`.
    Over,
}

/// The producer's end of a queue.
pub struct QueueWriter {
    items: mpsc::UnboundedSender<Item>,
    budget: Arc<ByteBudget>,
    memory: MemoryReservation,
}

/// The consumer's end of a queue.
pub struct QueueReader {
    items: mpsc::UnboundedReceiver<Item>,
    budget: Arc<ByteBudget>,
    capacity_bytes: usize,
    throughput: ThroughputEstimator,
}

/// Creates a queue that holds up to `capacity_bytes`, or a single larger batch. Queued bytes are charged to
/// the pool of `memory`.
pub fn queue(capacity_bytes: usize, memory: &MemoryReservation) -> (QueueWriter, QueueReader) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let budget = ByteBudget::new(capacity_bytes);
    let writer = QueueWriter { items: sender, budget: Arc::clone(&budget), memory: memory.new_empty() };
    (
        writer,
        QueueReader { items: receiver, budget, capacity_bytes, throughput: ThroughputEstimator::default() },
    )
}

impl QueueWriter {
    /// Enqueues a batch of size `bytes`, waiting for space if necessary. The waiting time is added to
    /// `backpressure`.
    pub async fn push(&self, batch: RecordBatch, bytes: usize, backpressure: &Stopwatch) -> Demand {
        self.put(bytes, backpressure, |held| Item::Batch(QueuedBatch { batch, bytes, held })).await
    }

    /// Enqueues a signal, which takes up space and waits like a small batch.
    pub async fn signal(&self, signal: Signal, backpressure: &Stopwatch) -> Demand {
        self.put(SIGNAL_BYTES, backpressure, |held| Item::Signal(signal, held)).await
    }

    async fn put(
        &self,
        bytes: usize,
        backpressure: &Stopwatch,
        item: impl FnOnce(QueueReservation) -> Item,
    ) -> Demand {
        let budget = match self.budget.try_take(bytes) {
            Ok(Some(budget)) => Ok(budget),
            Ok(None) => {
                let _waiting = backpressure.start();
                self.budget.take(bytes).await
            }
            Err(Closed) => Err(Closed),
        };
        let Ok(budget) = budget else { return Demand::Over };
        let memory = self.memory.new_empty();
        // Grow unconditionally: the queue's capacity is the limit. The pool is charged only so that operators
        // leave room.
        memory.grow(bytes);
        match self.items.send(item(QueueReservation { _budget: budget, _memory: memory })) {
            Ok(()) => Demand::Wanted,
            Err(_) => Demand::Over,
        }
    }

    /// Returns the queue's current capacity.
    pub fn limit_bytes(&self) -> usize {
        self.budget.limit()
    }

    /// Returns whether the consumer's end still exists.
    pub fn demand(&self) -> Demand {
        if self.items.is_closed() { Demand::Over } else { Demand::Wanted }
    }

    /// Signals that all rows have been written.
    pub fn end(&self) {
        // The consumer may already be gone.
        let _ = self.items.send(Item::End);
    }

    /// Signals that the producer has failed.
    pub fn fail(&self, why: String) {
        let _ = self.items.send(Item::Failed(why));
    }
}

impl QueueReader {
    /// Returns the next item, or `None` if the writer was dropped. Also adapts the capacity to the consumer's
    /// throughput.
    pub async fn next(&mut self) -> Option<Item> {
        self.throughput.asked(Instant::now());
        let item = self.items.recv().await?;
        let bytes = if let Item::Batch(queued) = &item { queued.bytes } else { 0 };
        self.throughput.handed_out(bytes, Instant::now());
        let min_bytes = CAPACITY_BYTES_MIN.min(self.capacity_bytes);
        self.budget.set_limit(self.throughput.limit(min_bytes..=self.capacity_bytes));
        Some(item)
    }
}

impl Drop for QueueReader {
    fn drop(&mut self) {
        self.budget.close();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use arrow::array::{ArrayRef, Int64Array};
    use datafusion::execution::memory_pool::{GreedyMemoryPool, MemoryConsumer, MemoryPool};
    use futures::poll;

    use super::*;

    fn pool() -> (Arc<dyn MemoryPool>, MemoryReservation) {
        let pool: Arc<dyn MemoryPool> = Arc::new(GreedyMemoryPool::new(1 << 20));
        let reservation = MemoryConsumer::new("queue").register(&pool);
        (pool, reservation)
    }

    fn batch() -> RecordBatch {
        RecordBatch::try_from_iter([("n", Arc::new(Int64Array::from(vec![1; 10])) as ArrayRef)]).unwrap()
    }

    #[tokio::test]
    async fn a_slow_consumer_stops_its_producer_at_the_bound() {
        let (pool, reservation) = pool();
        let backpressure = Stopwatch::default();
        let (writer, mut reader) = queue(200, &reservation);
        assert_eq!(writer.push(batch(), 80, &backpressure).await, Demand::Wanted);
        assert_eq!(writer.push(batch(), 80, &backpressure).await, Demand::Wanted);
        let mut third = Box::pin(writer.push(batch(), 80, &backpressure));
        assert!(poll!(third.as_mut()).is_pending());
        assert_eq!(pool.reserved(), 160);
        assert!(matches!(reader.next().await, Some(Item::Batch(_))));
        assert_eq!(third.await, Demand::Wanted);
        writer.end();
        assert!(matches!(reader.next().await, Some(Item::Batch(_))));
        assert!(matches!(reader.next().await, Some(Item::Batch(_))));
        assert_eq!(pool.reserved(), 0);
        assert!(matches!(reader.next().await, Some(Item::End)));
    }

    #[tokio::test]
    async fn the_capacity_shrinks_for_a_slow_consumer() {
        let (_pool, reservation) = pool();
        let backpressure = Stopwatch::default();
        let (writer, mut reader) = queue(1 << 20, &reservation);
        writer.push(batch(), 100, &backpressure).await;
        assert!(matches!(reader.next().await, Some(Item::Batch(_))));
        // Pretend that the consumer spent a second on 100 bytes.
        let second_ago = Instant::now().checked_sub(Duration::from_secs(1)).unwrap();
        reader.throughput.handed_out(100, second_ago);
        writer.push(batch(), 100, &backpressure).await;
        assert!(matches!(reader.next().await, Some(Item::Batch(_))));
        writer.push(batch(), CAPACITY_BYTES_MIN, &backpressure).await;
        let mut next = Box::pin(writer.push(batch(), 100, &backpressure));
        assert!(poll!(next.as_mut()).is_pending());
        assert!(matches!(reader.next().await, Some(Item::Batch(_))));
        assert_eq!(next.await, Demand::Wanted);
    }

    #[tokio::test]
    async fn a_batch_above_the_bound_passes_alone() {
        let (_pool, reservation) = pool();
        let backpressure = Stopwatch::default();
        let (writer, mut reader) = queue(100, &reservation);
        assert_eq!(writer.push(batch(), 5_000, &backpressure).await, Demand::Wanted);
        assert!(poll!(Box::pin(writer.push(batch(), 1, &backpressure))).is_pending());
        assert!(matches!(reader.next().await, Some(Item::Batch(_))));
        assert_eq!(writer.push(batch(), 1, &backpressure).await, Demand::Wanted);
    }

    #[tokio::test]
    async fn a_consumer_that_leaves_frees_its_producer_and_the_memory() {
        let (pool, reservation) = pool();
        let backpressure = Stopwatch::default();
        let (writer, reader) = queue(100, &reservation);
        writer.push(batch(), 100, &backpressure).await;
        let mut waiting = Box::pin(writer.push(batch(), 100, &backpressure));
        assert!(poll!(waiting.as_mut()).is_pending());
        drop(reader);
        assert_eq!(waiting.await, Demand::Over);
        assert_eq!(writer.demand(), Demand::Over);
        assert_eq!(pool.reserved(), 0);
    }
}
