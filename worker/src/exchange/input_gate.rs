//! Reads a task's input edges from local queues, local shuffle files or other workers.
//!
//! Batch plans read through their [`thalweg_plan::exec::ExchangeSourceExec`] leaves, which get only rows.
//! Streaming tasks get watermarks and barriers too.

use std::{
    collections::{HashSet, VecDeque},
    sync::{Arc, atomic::Ordering::Relaxed},
};

use arrow::{
    array::RecordBatch,
    compute::concat_batches,
    datatypes::{Schema, SchemaRef},
};
use datafusion::{
    common::internal_err,
    error::{DataFusionError, Result},
    execution::SendableRecordBatchStream,
    physical_plan::stream::RecordBatchStreamAdapter,
};
use futures::{
    FutureExt as _, Stream, StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use parking_lot::Mutex;
use thalweg_graph::{
    EdgeId,
    exchange::{ExchangeKind, InputGate, ResultPartitionId, ResultPartitionLocation},
};
use thalweg_plan::exec::{Channel, OpenExchange};

use super::{
    Exchange,
    block::BlockDecoder,
    credit::{RowCredit, RowWindow},
    data_client::{Received, RemoteChannel},
    declining::ProducerStream,
    event::Event,
    fetch_failed::FetchFailed,
    frame::OpenRequest,
    partition_store::chain,
    shuffle_input,
    subpartition_queue::{Item, QueueReader},
};
use crate::{counters::TaskCounters, with_schema::with_schema};

/// Merging of queued batches stops at this size, because larger ones are not worth a copy.
const MERGED_BYTES_MAX: usize = 1 << 20;

/// The bytes that may be in flight to one gate. They are divided among its channels, within the limits below.
const GATE_WINDOW_BYTES: usize = 16 << 20;
const WINDOW_BYTES_MIN: usize = 64 << 10;
const WINDOW_BYTES_MAX: usize = 1 << 20;

/// The input gates of one task, one per input edge.
pub struct InputGates {
    pub gates: Vec<InputGate>,
    pub exchange: Arc<Exchange>,
    pub counters: Arc<TaskCounters>,
    /// The partitions that a batch task has opened.
    pub opened: Arc<Mutex<HashSet<ResultPartitionId>>>,
}

impl OpenExchange for InputGates {
    fn open(&self, edge: EdgeId, channel: Channel, schema: SchemaRef) -> Result<SendableRecordBatchStream> {
        let gate = self.gate(edge)?;
        let (producers, window_bytes) = match channel {
            // Only a few requests for shuffle files are open at a time.
            Channel::All if gate.kind == ExchangeKind::Blocking => {
                (&gate.producers[..], WINDOW_BYTES_MAX as u32)
            }
            Channel::All => (&gate.producers[..], window_bytes(gate)),
            // A vertex may run fewer subtasks than its plan has partitions.
            Channel::Producer(index) => {
                (gate.producers.get(index..=index).unwrap_or_default(), window_bytes(gate))
            }
        };
        self.opened.lock().extend(producers.iter().map(|producer| producer.id));
        let rows = match gate.kind {
            // All are read at once, or their producers could deadlock.
            ExchangeKind::Pipelined => {
                let rows = |events: BoxStream<'static, _>| {
                    ProducerStream::new(events.try_filter_map(only_rows).boxed())
                };
                let streams: Vec<_> = self.producers(gate, producers, &schema, None).map(rows).collect();
                stream::iter(streams).flatten_unordered(None).boxed()
            }
            ExchangeKind::Blocking => {
                let (exchange, counters) = (Arc::clone(&self.exchange), Arc::clone(&self.counters));
                let rows = shuffle_input::read(
                    gate,
                    producers,
                    window_bytes,
                    Arc::clone(&schema),
                    exchange,
                    counters,
                );
                rows.map_err(external).boxed()
            }
        };
        Ok(Box::pin(RecordBatchStreamAdapter::new(schema, rows)))
    }
}

/// Divides by all of the gate's producers: a sorted merge opens them separately, but they share the budget.
fn window_bytes(gate: &InputGate) -> u32 {
    (GATE_WINDOW_BYTES / gate.producers.len().max(1)).clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX) as u32
}

async fn only_rows(event: Event) -> Result<Option<RecordBatch>> {
    match event {
        Event::Rows(batch) => Ok(Some(batch)),
        Event::Signal(_) => Ok(None),
    }
}

impl InputGates {
    /// Returns the same gates, for rows that count elsewhere.
    pub fn with_counters(&self, counters: Arc<TaskCounters>) -> Self {
        let (exchange, opened) = (Arc::clone(&self.exchange), Arc::clone(&self.opened));
        Self { gates: self.gates.clone(), exchange, counters, opened }
    }

    /// Returns one stream of events per producer of the pipelined `edge`. With a `window`, the rows in flight
    /// follow the task's input limit.
    pub fn events(
        &self,
        edge: EdgeId,
        schema: &SchemaRef,
        window: Option<RowWindow>,
    ) -> Result<Vec<BoxStream<'static, Result<Event>>>> {
        let gate = self.gate(edge)?;
        if gate.kind != ExchangeKind::Pipelined {
            return internal_err!("edge {edge} is blocking, and has no events");
        }
        self.opened.lock().extend(gate.producers.iter().map(|producer| producer.id));
        let producers = self.producers(gate, &gate.producers, schema, window);
        // A task that had finished in its checkpoint never reads them.
        Ok(producers.map(|events| ProducerStream::new(events).boxed()).collect())
    }

    /// Tells the pipelined producers that a finished task has never opened that it wants no rows. A join with
    /// an empty build side leaves such producers. They would wait forever, and keep slots that the job needs.
    pub fn decline_unread(&self) {
        let no_columns = Arc::new(Schema::empty());
        for gate in self.gates.iter().filter(|gate| gate.kind == ExchangeKind::Pipelined) {
            let mut unread = gate.producers.to_vec();
            unread.retain(|producer| !self.opened.lock().contains(&producer.id));
            self.producers(gate, &unread, &no_columns, None).map(ProducerStream::new).for_each(drop);
        }
    }

    fn gate(&self, edge: EdgeId) -> Result<&InputGate> {
        let found = self.gates.iter().find(|gate| gate.edge == edge);
        found.ok_or_else(|| DataFusionError::Plan(format!("the task has no input for edge {edge}")))
    }

    fn producers<'a>(
        &'a self,
        gate: &'a InputGate,
        producers: &'a [ResultPartitionLocation],
        schema: &'a SchemaRef,
        window: Option<RowWindow>,
    ) -> impl Iterator<Item = BoxStream<'static, Result<Event>>> + 'a {
        let subpartition = gate.subpartitions.first().map_or(0, |range| range.start);
        let window_bytes = window_bytes(gate);
        producers.iter().map(move |location| {
            let request = OpenRequest { partition: location.id, subpartition, window_bytes };
            self.read(location.clone(), request, schema, window).boxed()
        })
    }

    /// Returns the events of one producer. The subpartition is opened on the first poll.
    fn read(
        &self,
        location: ResultPartitionLocation,
        request: OpenRequest,
        schema: &SchemaRef,
        window: Option<RowWindow>,
    ) -> impl Stream<Item = Result<Event>> + use<> {
        let counters = Arc::clone(&self.counters);
        let source = Source::Unopened {
            exchange: Arc::clone(&self.exchange),
            location,
            request,
            schema: Arc::clone(schema),
        };
        let schema = Arc::clone(schema);
        stream::try_unfold((source, window, None), move |(source, mut window, mut peeked)| {
            let (counters, schema) = (Arc::clone(&counters), Arc::clone(&schema));
            async move {
                let credit = match &mut window {
                    Some(window) => window
                        .asked(counters.input_limit_rows.load(Relaxed), counters.producers.load(Relaxed)),
                    None => matches!(source, Source::Unopened { .. }).then_some(RowCredit::UNLIMITED),
                };
                let mut source = source.opened().await.map_err(external)?;
                if let Some(credit) = credit {
                    source.grant(credit);
                }
                let next = match Option::take(&mut peeked) {
                    Some(next) => next,
                    None => source.next(request.partition).await.map_err(external)?,
                };
                let Some((event, mut bytes)) = next else { return Ok(None) };
                let Event::Rows(batch) = event else { return Ok(Some((event, (source, window, None)))) };
                let mut rows = batch.num_rows() as u64;
                let mut batches = vec![with_schema(&batch, &schema)?];
                while peeked.is_none()
                    && bytes < MERGED_BYTES_MAX
                    && window.is_some_and(|window| window.wants_more(rows))
                    && let Some(next) = source.next(request.partition).now_or_never()
                {
                    match next.map_err(external)? {
                        Some((Event::Rows(batch), batch_bytes)) => {
                            rows += batch.num_rows() as u64;
                            bytes += batch_bytes;
                            batches.push(with_schema(&batch, &schema)?);
                        }
                        other => peeked = Some(other),
                    }
                }
                counters.bytes_in.add(bytes as u64);
                counters.records_in.add(rows);
                if let Some(window) = &mut window {
                    window.taken(rows, counters.records_in.get());
                }
                let batch =
                    if batches.len() == 1 { batches.remove(0) } else { concat_batches(&schema, &batches)? };
                Ok(Some((Event::Rows(batch), (source, window, peeked))))
            }
        })
    }
}

fn external(failed: FetchFailed) -> DataFusionError {
    DataFusionError::External(Box::new(failed))
}

/// The reader of one producer's queue. It is opened on first use.
enum Source {
    Unopened {
        exchange: Arc<Exchange>,
        location: ResultPartitionLocation,
        request: OpenRequest,
        schema: SchemaRef,
    },
    Local(QueueReader),
    Remote {
        channel: RemoteChannel,
        decoder: BlockDecoder,
        decoded: VecDeque<RecordBatch>,
    },
}

impl Source {
    async fn opened(self) -> Result<Self, FetchFailed> {
        let Source::Unopened { exchange, location, request, schema } = self else { return Ok(self) };
        if location.worker == exchange.worker {
            return exchange.store.take(&request).await.map(Source::Local);
        }
        let channel = exchange.client.open(&location, request).await?;
        Ok(Source::Remote { channel, decoder: BlockDecoder::new(schema), decoded: VecDeque::new() })
    }

    fn grant(&self, credit: RowCredit) {
        match self {
            Source::Unopened { .. } => {}
            Source::Local(queue) => {
                queue.credits().send_replace(Some(credit));
            }
            Source::Remote { channel, .. } => channel.grant(credit),
        }
    }

    /// Returns the next event with its size in bytes, or `None` at the end. This method is cancel safe.
    async fn next(&mut self, partition: ResultPartitionId) -> Result<Option<(Event, usize)>, FetchFailed> {
        let failed = |why: String| FetchFailed { partition, why };
        match self {
            Source::Unopened { .. } => Err(failed("it was not opened".to_owned())),
            Source::Local(queue) => match queue.next().await {
                Some(Item::Batch(queued)) => Ok(Some((Event::Rows(queued.batch), queued.bytes))),
                Some(Item::Signal(signal, _)) => Ok(Some((Event::Signal(signal), 0))),
                Some(Item::End) => Ok(None),
                Some(Item::Failed(why)) => Err(failed(why)),
                None => Err(failed("its task ended without completing it".to_owned())),
            },
            Source::Remote { channel, decoder, decoded } => {
                let mut bytes = 0;
                loop {
                    if let Some(batch) = decoded.pop_front() {
                        return Ok(Some((Event::Rows(batch), bytes)));
                    }
                    match channel.next().await? {
                        Some(Received::Block(block)) => {
                            bytes += block.len();
                            *decoded = decoder.decode(block).map_err(|error| failed(chain(&error)))?.into();
                        }
                        Some(Received::Signal(signal)) => return Ok(Some((Event::Signal(signal), 0))),
                        None => return Ok(None),
                    }
                }
            }
        }
    }
}
