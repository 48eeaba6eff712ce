//! A task's output on one edge. Rows are partitioned into lanes, coalesced into full batches, and written to
//! queues or a shuffle file.
//!
//! A lane is a subpartition, except that a broadcast has a single lane that feeds all subpartitions. The
//! rows for a shuffle file with many subpartitions are sorted instead.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::{
    error::{DataFusionError, Result},
    execution::{TaskContext, memory_pool::MemoryReservation},
};
use parking_lot::Mutex;
use thalweg_graph::{
    EdgeId,
    exchange::{ExchangeKind, Partitioning, ResultPartitionDescriptor},
};

use super::{
    Exchange,
    credit::RowCredit,
    event::Signal,
    lane::Lane,
    partitioner::{PartitionedBatch, Partitioner},
    shuffle_file::ShuffleWriter,
    sort_buffer::{SortBuffer, SortedRows},
    subpartition_queue::{Demand, QueueWriter, queue},
};
use crate::{counters::TaskCounters, own_bytes::batch_bytes};

/// The smallest target batch size, even if the buffers then exceed `BUFFERED_BYTES_MAX`.
const BATCH_ROWS_MIN: usize = 256;
/// The smallest slice into which a batch is split that exceeds its queue.
const PIECE_ROWS_MIN: usize = 1024;
/// The bytes that one writer may buffer for coalescing, across all lanes.
const BUFFERED_BYTES_MAX: usize = 16 << 20;
/// Up to this many subpartitions of a shuffle file have a lane each.
const UNSORTED_SUBPARTITIONS_MAX: usize = 128;
/// The limits on one queue's capacity, whatever the edge's total budget is.
const QUEUE_BYTES_MIN: usize = 256 << 10;
const QUEUE_BYTES_MAX: usize = 4 << 20;

/// The output of one attempt on one edge. A batch attempt may run several plan partitions (streams) at once,
/// each with its own writer.
pub struct ResultPartition {
    descriptor: ResultPartitionDescriptor,
    schema: SchemaRef,
    target: Target,
    exchange: Arc<Exchange>,
    counters: Arc<TaskCounters>,
    writers: AtomicUsize,
}

enum Target {
    Queues(Vec<QueueWriter>),
    File(Mutex<ShuffleWriter>),
}

impl ResultPartition {
    /// Creates the partition. Queues are registered for consumers at once, and a shuffle file only when it is
    /// finished.
    pub fn create(
        descriptor: &ResultPartitionDescriptor,
        schema: &SchemaRef,
        exchange: &Arc<Exchange>,
        counters: &Arc<TaskCounters>,
    ) -> Result<Self> {
        let subpartitions = descriptor.subpartitions.max(1) as usize;
        let broadcast = descriptor.partitioning.is_broadcast();
        let schema = match &descriptor.partitioning {
            Partitioning::Keys { columns, .. } => Arc::new(schema.project(columns)?),
            _ => Arc::clone(schema),
        };
        let target = match descriptor.kind {
            ExchangeKind::Pipelined => {
                let capacity =
                    (exchange.queued_bytes / subpartitions).clamp(QUEUE_BYTES_MIN, QUEUE_BYTES_MAX);
                let (writers, readers) =
                    (0..subpartitions).map(|_| queue(capacity, &exchange.memory)).unzip();
                exchange.store.register_queues(descriptor.id, readers, broadcast).map_err(external)?;
                Target::Queues(writers)
            }
            ExchangeKind::Blocking => {
                let lanes = if broadcast { 1 } else { subpartitions };
                let path = shuffle_path(exchange, descriptor);
                let writer = ShuffleWriter::create(path, Arc::clone(&schema), lanes).map_err(external)?;
                Target::File(Mutex::new(writer))
            }
        };
        Ok(Self {
            descriptor: descriptor.clone(),
            schema,
            target,
            exchange: Arc::clone(exchange),
            counters: Arc::clone(counters),
            writers: AtomicUsize::new(0),
        })
    }

    /// Returns the edge that this partition feeds.
    pub fn edge(&self) -> EdgeId {
        self.descriptor.id.edge
    }

    /// Creates a writer for one of the task's streams.
    pub fn writer(self: &Arc<Self>, context: &TaskContext) -> Result<PartitionWriter> {
        let ResultPartitionDescriptor { id, partitioning, subpartitions, .. } = &self.descriptor;
        let subpartitions = (*subpartitions).max(1) as usize;
        let lanes = match partitioning {
            Partitioning::Single | Partitioning::Broadcast | Partitioning::Keys { .. } => 1,
            Partitioning::Hash { .. }
            | Partitioning::KeyGroups { .. }
            | Partitioning::Forward
            | Partitioning::RoundRobin => subpartitions,
        };
        let subtask = id.producer.subtask.index as usize;
        let start = subtask + self.writers.fetch_add(1, Relaxed);
        let partitioner =
            Partitioner::new(partitioning, subpartitions, subtask, start, &self.schema, context)?;
        let is_hashed_to_file =
            matches!((partitioning, &self.target), (Partitioning::Hash { .. }, Target::File(_)));
        let sort_buffer = (is_hashed_to_file && lanes > UNSORTED_SUBPARTITIONS_MAX)
            .then(|| SortBuffer::new(self.exchange.queued_bytes, self.exchange.memory.new_empty()));
        Ok(PartitionWriter {
            partition: Arc::clone(self),
            partitioner,
            sort_buffer,
            lanes: Lanes::Unsized(lanes),
            batch_rows: context.session_config().batch_size().max(BATCH_ROWS_MIN),
            buffered: self.exchange.memory.new_empty(),
            first_credit: None,
        })
    }

    /// Completes the partition. All writers must have been flushed. For a shuffle file, returns the size that
    /// each lane's rows have in memory.
    pub fn finish(self) -> Result<Vec<u64>> {
        match self.target {
            Target::Queues(queues) => {
                queues.iter().for_each(QueueWriter::end);
                Ok(Vec::new())
            }
            Target::File(writer) => {
                let (file, sizes) = writer.into_inner().finish().map_err(external)?;
                let is_broadcast = self.descriptor.partitioning.is_broadcast();
                self.exchange
                    .store
                    .register_file(self.descriptor.id, file, is_broadcast)
                    .map_err(external)?;
                Ok(sizes)
            }
        }
    }

    /// Returns whether the partition is pipelined, so that running consumers notice if it fails.
    pub fn is_read_meanwhile(&self) -> bool {
        matches!(self.target, Target::Queues(_))
    }

    /// Fails a pipelined partition and passes the reason on to its consumers.
    pub fn fail(&self, why: &str) {
        if let Target::Queues(queues) = &self.target {
            queues.iter().for_each(|queue| queue.fail(why.to_owned()));
            // This fails only if the job has ended, and then there are no consumers.
            let _ = self.exchange.store.give_up(self.descriptor.id, why.to_owned());
        }
    }

    /// Sends a batch to one lane as it is, and waits while the consumer has no room.
    pub async fn send(&self, lane: usize, batch: RecordBatch) -> Result<()> {
        self.send_sized(lane, batch_bytes(&batch), batch).await
    }

    async fn send_sized(&self, lane: usize, bytes: usize, batch: RecordBatch) -> Result<()> {
        self.counters.records_out.add(batch.num_rows() as u64);
        match &self.target {
            Target::File(writer) => {
                let written = writer.lock().write(lane, &batch, bytes).map_err(external)?;
                self.counters.bytes_out.add(written);
            }
            Target::Queues(_) => {
                for queue in self.queues_of(lane) {
                    for (piece, bytes) in pieces(&batch, bytes, queue.limit_bytes()) {
                        queue.push(piece, bytes, &self.counters.backpressured).await;
                    }
                    self.counters.bytes_out.add(bytes as u64);
                }
            }
        }
        Ok(())
    }

    fn queues(&self) -> &[QueueWriter] {
        match &self.target {
            Target::Queues(queues) => queues.as_slice(),
            Target::File(_) => &[],
        }
    }

    fn queues_of(&self, lane: usize) -> &[QueueWriter] {
        match self.descriptor.partitioning.is_broadcast() {
            true => self.queues(),
            false => self.queues().get(lane..=lane).unwrap_or_default(),
        }
    }

    /// Broadcasts a watermark, idle marker or barrier to all consumers. Shuffle files carry none of these.
    async fn signal(&self, signal: Signal) {
        for queue in self.queues() {
            queue.signal(signal.clone(), &self.counters.backpressured).await;
        }
    }

    fn demand(&self) -> Demand {
        match &self.target {
            Target::Queues(queues) if queues.iter().all(|queue| queue.demand() == Demand::Over) => {
                Demand::Over
            }
            _ => Demand::Wanted,
        }
    }
}

/// Splits a batch into slices of about `limit_bytes`, each with its size, so that they fit into a queue.
/// Slices have a minimum row count, because tiny batches would slow the consumer down.
fn pieces(
    batch: &RecordBatch,
    bytes: usize,
    limit_bytes: usize,
) -> impl Iterator<Item = (RecordBatch, usize)> + use<'_> {
    let rows = batch.num_rows().max(1);
    let row_bytes = bytes.div_ceil(rows).max(1);
    let piece_rows = if bytes <= limit_bytes { rows } else { (limit_bytes / row_bytes).max(PIECE_ROWS_MIN) };
    (0..rows).step_by(piece_rows).map(move |start| {
        let length = piece_rows.min(rows - start);
        (batch.slice(start, length.min(batch.num_rows())), length * row_bytes)
    })
}

/// Returns a path that is unique to the attempt and edge, even if workers share a directory.
fn shuffle_path(exchange: &Exchange, descriptor: &ResultPartitionDescriptor) -> PathBuf {
    let id = descriptor.id;
    let folders = &exchange.shuffle_dirs;
    let folder = &folders[id.producer.subtask.index as usize % folders.len()];
    folder.join(format!("{}_{}.shuffle", id.producer, id.edge))
}

fn external(error: impl std::error::Error + Send + Sync + 'static) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}

/// Writes one stream's rows to a result partition.
pub struct PartitionWriter {
    partition: Arc<ResultPartition>,
    partitioner: Partitioner,
    /// If it is set, the lanes stay empty.
    sort_buffer: Option<SortBuffer>,
    lanes: Lanes,
    /// The number of rows in a full batch.
    batch_rows: usize,
    /// Accounts for the rows buffered in the lanes.
    buffered: MemoryReservation,
    /// Set if the rows in flight are bounded.
    first_credit: Option<RowCredit>,
}

enum Lanes {
    /// Holds only the number of lanes. Their batch size is derived from the row size of the first batch.
    Unsized(usize),
    Sized {
        lanes: Vec<Lane>,
        row_bytes: usize,
    },
}

impl PartitionWriter {
    /// Bounds the rows in flight to each consumer by its credit, and until that comes by `first_rows`.
    pub fn limit_rows(&mut self, first_rows: usize) {
        self.first_credit = Some(RowCredit::first(first_rows as u64));
    }

    /// Returns [`QueueWriter::sent_and_batch_rows`] for each consumer.
    pub fn channels(&self) -> impl Iterator<Item = (u64, u64)> {
        let first = self.first_credit.unwrap_or(RowCredit::UNLIMITED);
        self.partition.queues().iter().map(move |queue| queue.sent_and_batch_rows(first))
    }

    /// Partitions and buffers a batch, and sends any batches that are then full. Returns whether a consumer
    /// is still reading.
    pub async fn write(&mut self, batch: RecordBatch) -> Result<Demand> {
        if let Some(buffer) = &mut self.sort_buffer {
            if buffer.push(&batch)? {
                self.flush_sorted().await?;
            }
            return Ok(Demand::Wanted);
        }
        let PartitionedBatch { batch, parts } = self.partitioner.deal(batch)?;
        if parts.is_empty() {
            return Ok(self.partition.demand());
        }
        let (lanes, row_bytes) = self.lanes.sized(&batch, self.batch_rows);
        for (lane, rows) in parts {
            for full in lanes[lane].push(&batch, rows)? {
                self.partition.send(lane, full).await?;
            }
            let Some(first) = self.first_credit else { continue };
            let rows = lanes[lane].rows() as u64;
            let fills_half = |queue: &QueueWriter| 2 * rows >= queue.credit().unwrap_or(first).window_rows;
            if self.partition.queues_of(lane).iter().any(fills_half)
                && let Some(batch) = lanes[lane].flush()?
            {
                self.partition.send(lane, batch).await?;
            }
        }
        let rows: usize = lanes.iter().map(Lane::rows).sum();
        self.buffered.resize(rows * row_bytes);
        Ok(self.partition.demand())
    }

    /// Waits until each consumer has credit for more rows. It follows a write, so that no further batch is
    /// read that a barrier would wait behind.
    pub async fn wait_for_room(&mut self) {
        let Some(first) = self.first_credit else { return };
        for queue in self.partition.queues() {
            queue.wait_for_room(first, &self.partition.counters.backpressured).await;
        }
    }

    /// Sends all buffered rows, including partial batches.
    pub async fn flush(&mut self) -> Result<()> {
        self.flush_sorted().await?;
        let Lanes::Sized { lanes, .. } = &mut self.lanes else { return Ok(()) };
        for (lane, waiting) in lanes.iter_mut().enumerate() {
            if let Some(rest) = waiting.flush()? {
                self.partition.send(lane, rest).await?;
            }
        }
        self.buffered.free();
        Ok(())
    }

    async fn flush_sorted(&mut self) -> Result<()> {
        let Some(buffer) = &mut self.sort_buffer else { return Ok(()) };
        let Some(SortedRows { batch, counts }) = buffer.sort(&mut self.partitioner)? else { return Ok(()) };
        let (bytes, mut start) = (batch_bytes(&batch), 0);
        for (lane, rows) in counts {
            self.partition
                .send_sized(lane, bytes * rows / batch.num_rows(), batch.slice(start, rows))
                .await?;
            start += rows;
        }
        Ok(())
    }

    /// Flushes, then sends the signal to all consumers.
    pub async fn signal(&mut self, signal: Signal) -> Result<()> {
        self.flush().await?;
        self.partition.signal(signal).await;
        Ok(())
    }

    /// Returns whether rows are buffered that a pipelined consumer may be waiting for.
    pub fn holds_back(&self) -> bool {
        self.buffered.size() > 0 && matches!(self.partition.target, Target::Queues(_))
    }
}

impl Lanes {
    fn sized(&mut self, first: &RecordBatch, batch_rows: usize) -> (&mut Vec<Lane>, usize) {
        if let Lanes::Unsized(count) = *self {
            let row_bytes = (batch_bytes(first) / first.num_rows()).max(1);
            let rows = (BUFFERED_BYTES_MAX / (count * row_bytes)).clamp(BATCH_ROWS_MIN, batch_rows);
            // A row can take megabytes, such as the values that an aggregate has collected for a group.
            let rows = rows.min(BUFFERED_BYTES_MAX / row_bytes).max(1);
            let lanes = (0..count).map(|_| Lane::new(first.schema(), rows)).collect();
            *self = Lanes::Sized { lanes, row_bytes };
        }
        match self {
            Lanes::Sized { lanes, row_bytes } => (lanes, *row_bytes),
            Lanes::Unsized(_) => unreachable!("sized above"),
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::{
        array::{ArrayRef, Int64Array},
        compute::concat_batches,
    };

    use super::*;

    #[test]
    fn a_batch_that_exceeds_its_queue_is_split() {
        let column = Arc::new(Int64Array::from_iter_values(0..10_000)) as ArrayRef;
        let batch = RecordBatch::try_from_iter([("n", column)]).unwrap();
        let bytes = batch_bytes(&batch);
        let rows =
            |limit| pieces(&batch, bytes, limit).map(|(piece, _)| piece.num_rows()).collect::<Vec<_>>();
        assert_eq!(rows(bytes), [10_000]);
        assert_eq!(rows(bytes / 2), [5_000, 5_000]);
        assert_eq!(rows(1), [[1024].repeat(9), vec![784]].concat());
        let all: Vec<_> = pieces(&batch, bytes, bytes / 3).collect();
        assert_eq!(all.iter().map(|(_, bytes)| bytes).sum::<usize>(), bytes);
        let all: Vec<_> = all.into_iter().map(|(piece, _)| piece).collect();
        assert_eq!(concat_batches(&batch.schema(), &all).unwrap(), batch);
    }
}
