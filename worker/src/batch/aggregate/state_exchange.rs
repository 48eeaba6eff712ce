//! Sends the states of an aggregate that collects values to the threads that merge them.
//!
//! One such state can take megabytes. DataFusion's exchange would gather thousands of them into one batch, and
//! queue any amount for a thread with a hot key. This one passes each batch on, and spills what does not fit.

use std::sync::Arc;

use arrow::array::RecordBatch;
use datafusion::{
    common::{internal_datafusion_err, runtime::SpawnedTask},
    error::{DataFusionError, Result},
    execution::{async_try_stream, memory_pool::MemoryReservation},
    physical_plan::{
        ExecutionPlanProperties as _, Partitioning,
        aggregates::{AggregateExec, AggregateInputMode},
        metrics::Time,
        repartition::{BatchPartitioner, RepartitionExec},
    },
};
use futures::{StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::accumulators;
use crate::{
    batch::{
        held::slices,
        node::{BatchOperator, OperatorExec, Plan},
        run::{Batches, Run},
        spill_file::{SpillFile, Spilled},
    },
    own_bytes::{batch_bytes, compacted},
};

/// Partitions rows as the exchange that it replaces does. It keeps no order between input partitions.
pub struct StateExchange {
    partitioning: Partitioning,
    /// Empty until the first partition is polled. Each partition then takes its queue.
    queues: Arc<Mutex<Vec<Option<Queue>>>>,
}

struct Queue {
    messages: UnboundedReceiver<Message>,
    /// Covers the batches in all queues.
    reservation: Arc<MemoryReservation>,
    /// The tasks are aborted with the last queue.
    senders: Arc<Vec<SpawnedTask<()>>>,
}

enum Message {
    InMemory { batch: RecordBatch, bytes: usize },
    OnDisk(Spilled),
    End(Result<(), Arc<DataFusionError>>),
}

impl StateExchange {
    /// Returns the input for a [`HashAggregate`](super::HashAggregate), which needs no order.
    pub fn input_of(aggregate: &AggregateExec) -> Plan {
        let input = aggregate.input();
        let collects = aggregate.aggr_expr().iter().any(|function| accumulators::collects(function));
        let merges = aggregate.mode().input_mode() == AggregateInputMode::Partial;
        let Some(exchange) = input.downcast_ref::<RepartitionExec>().filter(|_| collects && merges) else {
            return Arc::clone(input);
        };
        let operator = Self { partitioning: exchange.partitioning().clone(), queues: Arc::default() };
        let lowered = OperatorExec::plan(operator, vec![Arc::clone(exchange.input())], input);
        OperatorExec::note_replaced(&lowered, Arc::clone(input));
        lowered
    }
}

impl BatchOperator for StateExchange {
    fn name(&self) -> &'static str {
        "Repartition"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let (input, partitioning) = (Arc::clone(&inputs[0]), self.partitioning.clone());
        let queues = Arc::clone(&self.queues);
        Ok(async_try_stream(|mut output| async move {
            let mut queue = take_queue(&queues, &input, &partitioning, &run)?;
            let mut senders_left = queue.senders.len();
            while senders_left > 0 {
                let message = queue.messages.recv().await;
                match message.ok_or_else(|| internal_datafusion_err!("a partial aggregate has stopped"))? {
                    Message::InMemory { batch, bytes } => {
                        queue.reservation.shrink(bytes);
                        output.emit(batch).await;
                    }
                    Message::OnDisk(spilled) => {
                        let mut batches = spilled.read();
                        while let Some(batch) = batches.try_next().await? {
                            output.emit(batch).await;
                        }
                    }
                    Message::End(outcome) => {
                        outcome.map_err(DataFusionError::Shared)?;
                        senders_left -= 1;
                    }
                }
            }
            Ok(())
        })
        .boxed())
    }
}

/// Returns the queue of a partition. The first call starts to read the input.
fn take_queue(
    queues: &Mutex<Vec<Option<Queue>>>,
    input: &Plan,
    partitioning: &Partitioning,
    run: &Run,
) -> Result<Queue> {
    let mut queues = queues.lock();
    if queues.is_empty() {
        let (channels, receivers): (Vec<_>, Vec<_>) =
            (0..partitioning.partition_count()).map(|_| unbounded_channel::<Message>()).unzip();
        let (reservation, count) = (Arc::new(run.reserve()), input.output_partitioning().partition_count());
        let mut senders = Vec::new();
        for partition in 0..count {
            let batches = input.execute(partition, Arc::clone(&run.context))?.boxed();
            let partitioner = BatchPartitioner::try_new(partitioning.clone(), Time::new(), partition, count)?;
            let (channels, reservation) = (channels.clone(), Arc::clone(&reservation));
            let sender = Sender { partitioner, channels, reservation, file: None, run: run.clone() };
            senders.push(SpawnedTask::spawn(sender.run(batches)));
        }
        let senders = Arc::new(senders);
        queues.extend(receivers.into_iter().map(|messages| {
            Some(Queue { messages, reservation: Arc::clone(&reservation), senders: Arc::clone(&senders) })
        }));
    }
    queues[run.partition].take().ok_or_else(|| internal_datafusion_err!("an exchange is read twice"))
}

/// Distributes the states of one input partition. Those for a queue that has been dropped are not needed.
struct Sender {
    partitioner: BatchPartitioner,
    channels: Vec<UnboundedSender<Message>>,
    reservation: Arc<MemoryReservation>,
    file: Option<Arc<SpillFile>>,
    run: Run,
}

impl Sender {
    async fn run(mut self, batches: Batches) {
        let outcome = self.send_all(batches).await.map_err(Arc::new);
        for channel in &self.channels {
            let _ = channel.send(Message::End(outcome.clone()));
        }
    }

    async fn send_all(&mut self, mut batches: Batches) -> Result<()> {
        while let Some(batch) = batches.try_next().await? {
            self.send(batch)?;
            // The queues never block, so the receivers would otherwise get no thread until the input ends.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    fn send(&mut self, batch: RecordBatch) -> Result<()> {
        let parts = self.partitioner.partition_iter(batch)?.collect::<Result<Vec<_>>>()?;
        for (partition, part) in parts {
            for batch in slices(part, self.run.batch_rows()) {
                if !self.channels[partition].is_closed() {
                    let message = self.message(batch)?;
                    let _ = self.channels[partition].send(message);
                }
            }
        }
        Ok(())
    }

    fn message(&mut self, batch: RecordBatch) -> Result<Message> {
        let bytes = batch_bytes(&batch);
        if self.run.may_keep(self.reservation.size() + bytes) {
            self.reservation.grow(bytes);
            return Ok(Message::InMemory { batch, bytes });
        }
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(SpillFile::create(batch.schema(), &self.run)?),
        };
        let mut spilled = Spilled::new(file);
        spilled.append(&compacted(&batch)?)?;
        Ok(Message::OnDisk(spilled))
    }
}
