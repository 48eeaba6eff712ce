//! The queue between one producer and one consumer on a pipelined edge. It is bounded in bytes, and carries
//! the consumer's row credit back to the producer.
//!
//! The underlying channel is unbounded. Instead, each item holds a share of the queue's `ByteBudget` and of
//! the worker's memory pool, and releases both wherever it is dropped.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use arrow::array::RecordBatch;
use datafusion::execution::memory_pool::MemoryReservation;
use tokio::sync::{mpsc, watch};

use super::{
    budget::{BudgetShare, ByteBudget, Closed},
    credit::RowCredit,
    event::Signal,
};
use crate::counters::Stopwatch;

/// The queue space charged for a signal (a watermark, idle marker or barrier).
const SIGNAL_BYTES: usize = 64;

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
    sent_rows: AtomicU64,
    credit: watch::Receiver<Option<RowCredit>>,
}

/// The consumer's end of a queue.
pub struct QueueReader {
    items: mpsc::UnboundedReceiver<Item>,
    budget: Arc<ByteBudget>,
    credit: watch::Sender<Option<RowCredit>>,
}

/// Creates a queue that holds up to `capacity_bytes`, or a single larger batch. Queued bytes are charged to
/// the pool of `memory`.
pub fn queue(capacity_bytes: usize, memory: &MemoryReservation) -> (QueueWriter, QueueReader) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let budget = ByteBudget::new(capacity_bytes);
    let (granting, credit) = watch::channel(None);
    let writer = QueueWriter {
        items: sender,
        budget: Arc::clone(&budget),
        memory: memory.new_empty(),
        sent_rows: AtomicU64::new(0),
        credit,
    };
    (writer, QueueReader { items: receiver, budget, credit: granting })
}

impl QueueWriter {
    /// Enqueues a batch of size `bytes`, waiting for space if necessary. The waiting time is added to
    /// `backpressure`.
    pub async fn push(&self, batch: RecordBatch, bytes: usize, backpressure: &Stopwatch) -> Demand {
        self.sent_rows.fetch_add(batch.num_rows() as u64, Relaxed);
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

    /// Returns the consumer's latest credit, if it has granted one.
    pub fn credit(&self) -> Option<RowCredit> {
        *self.credit.borrow()
    }

    /// Returns all rows sent, and the rows that the consumer takes in one batch. One that is gone sets no
    /// limit.
    pub fn sent_and_batch_rows(&self, first: RowCredit) -> (u64, u64) {
        let credit =
            if self.items.is_closed() { RowCredit::UNLIMITED } else { self.credit().unwrap_or(first) };
        (self.sent_rows.load(Relaxed), credit.batch_rows)
    }

    /// Waits until the consumer has room for more rows, or is gone. `first` applies until it grants a credit.
    pub async fn wait_for_room(&self, first: RowCredit, backpressure: &Stopwatch) {
        let sent_rows = self.sent_rows.load(Relaxed);
        let has_room = move |credit: &Option<RowCredit>| credit.unwrap_or(first).has_room(sent_rows);
        if !has_room(&self.credit()) {
            let _waiting = backpressure.start();
            let _ = self.credit.clone().wait_for(has_room).await;
        }
    }

    /// Returns the queued bytes at which the producer waits.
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
    /// Returns the next item, or `None` if the writer was dropped.
    pub async fn next(&mut self) -> Option<Item> {
        self.items.recv().await
    }

    /// Returns where the consumer's credits go. The producer stops waiting for them once all clones are
    /// dropped.
    pub fn credits(&self) -> &watch::Sender<Option<RowCredit>> {
        &self.credit
    }
}

impl Drop for QueueReader {
    fn drop(&mut self) {
        self.budget.close();
    }
}

#[cfg(test)]
mod tests {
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
