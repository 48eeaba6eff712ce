//! Reads a task's input edges from local queues, local shuffle files or other workers.
//!
//! Batch plans read through their [`thalweg_plan::exec::ExchangeSourceExec`] leaves, which get only rows.
//! Streaming tasks get watermarks and barriers too.

use std::{
    collections::{HashSet, VecDeque},
    sync::Arc,
};

use arrow::{
    array::RecordBatch,
    datatypes::{Schema, SchemaRef},
};
use datafusion::{
    error::{DataFusionError, Result},
    execution::SendableRecordBatchStream,
    physical_plan::stream::RecordBatchStreamAdapter,
};
use futures::{
    Stream, StreamExt as _, TryStreamExt as _,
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
    data_client::RemoteChannel,
    data_server::read_block,
    declining::ProducerStream,
    event::Event,
    fetch_failed::FetchFailed,
    frame::OpenRequest,
    partition_store::{SubpartitionReader, chain},
    shuffle_file::ShuffleReader,
    subpartition_queue::{Item, QueueReader},
};
use crate::{counters::TaskCounters, with_schema::with_schema};

/// The bytes that may be in flight to one gate. They are divided among its channels, within the limits below.
const GATE_WINDOW_BYTES: usize = 16 << 20;
const WINDOW_BYTES_MIN: usize = 64 << 10;
const WINDOW_BYTES_MAX: usize = 1 << 20;
/// How many blocking partitions are read concurrently. Pipelined partitions must all be read at once, or
/// their producers could deadlock.
const CONCURRENT_FILES_MAX: usize = 8;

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
        let producers = match channel {
            Channel::All => &gate.producers[..],
            Channel::Producer(index) => gate.producers.get(index..=index).ok_or_else(|| {
                DataFusionError::Plan(format!("edge {edge} has no producer with index {index}"))
            })?,
        };
        self.opened.lock().extend(producers.iter().map(|producer| producer.id));
        let streams =
            self.producers(gate, producers, &schema).map(|events| events.try_filter_map(only_rows).boxed());
        let (streams, concurrency): (Vec<_>, _) = match gate.kind {
            ExchangeKind::Pipelined => {
                (streams.map(|rows| ProducerStream::new(rows).boxed()).collect(), None)
            }
            ExchangeKind::Blocking => (streams.collect(), Some(CONCURRENT_FILES_MAX)),
        };
        let merged = stream::iter(streams).flatten_unordered(concurrency);
        Ok(Box::pin(RecordBatchStreamAdapter::new(schema, merged)))
    }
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

    /// Returns one stream of events per producer of `edge`.
    pub fn events(&self, edge: EdgeId, schema: &SchemaRef) -> Result<Vec<BoxStream<'static, Result<Event>>>> {
        let gate = self.gate(edge)?;
        self.opened.lock().extend(gate.producers.iter().map(|producer| producer.id));
        Ok(self.producers(gate, &gate.producers, schema).collect())
    }

    /// Tells the pipelined producers that a finished task has never opened that it wants no rows. A join with
    /// an empty build side leaves such producers. They would wait forever, and keep slots that the job needs.
    pub fn decline_unread(&self) {
        let no_columns = Arc::new(Schema::empty());
        for gate in self.gates.iter().filter(|gate| gate.kind == ExchangeKind::Pipelined) {
            let mut unread = gate.producers.to_vec();
            unread.retain(|producer| !self.opened.lock().contains(&producer.id));
            self.producers(gate, &unread, &no_columns).map(ProducerStream::new).for_each(drop);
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
    ) -> impl Iterator<Item = BoxStream<'static, Result<Event>>> + 'a {
        // Divide by all of the gate's producers: a sorted merge opens them separately, but they share the
        // budget.
        let window =
            (GATE_WINDOW_BYTES / gate.producers.len().max(1)).clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX);
        producers.iter().map(move |location| {
            let request = OpenRequest {
                partition: location.id,
                subpartition: gate.subpartitions[0].start,
                kind: gate.kind,
                window_bytes: window as u32,
            };
            self.read(location.clone(), request, schema).boxed()
        })
    }

    /// Returns the events of one producer. The subpartition is opened on the first poll.
    fn read(
        &self,
        location: ResultPartitionLocation,
        request: OpenRequest,
        schema: &SchemaRef,
    ) -> impl Stream<Item = Result<Event>> + use<> {
        let counters = Arc::clone(&self.counters);
        let source = Source::Unopened {
            exchange: Arc::clone(&self.exchange),
            location,
            request,
            schema: Arc::clone(schema),
        };
        let schema = Arc::clone(schema);
        stream::try_unfold(source, move |source| {
            let (counters, schema) = (Arc::clone(&counters), Arc::clone(&schema));
            async move {
                let mut source = source.opened().await.map_err(|why| fetch_failed(request, why))?;
                let next = source.next().await.map_err(|why| fetch_failed(request, why))?;
                let Some((event, bytes)) = next else { return Ok(None) };
                counters.bytes_in.add(bytes as u64);
                let event = match event {
                    Event::Rows(batch) => {
                        counters.records_in.add(batch.num_rows() as u64);
                        Event::Rows(with_schema(&batch, &schema)?)
                    }
                    event => event,
                };
                Ok(Some((event, source)))
            }
        })
    }
}

fn fetch_failed(request: OpenRequest, why: String) -> DataFusionError {
    DataFusionError::External(Box::new(FetchFailed { partition: request.partition, why }))
}

/// The reader of one producer's subpartition. It is opened on first use.
enum Source {
    Unopened {
        exchange: Arc<Exchange>,
        location: ResultPartitionLocation,
        request: OpenRequest,
        schema: SchemaRef,
    },
    Queue(QueueReader),
    File(Box<FileSource>),
    Remote(RemoteChannel),
}

impl Source {
    async fn opened(self) -> Result<Self, String> {
        let Source::Unopened { exchange, location, request, schema } = self else { return Ok(self) };
        if location.worker != exchange.worker {
            return exchange.client.open(&location.data_address, request, schema).await.map(Source::Remote);
        }
        Ok(match exchange.store.take(&request).await.map_err(|failed| failed.why)? {
            SubpartitionReader::Queue(queue) => Source::Queue(queue),
            SubpartitionReader::File(reader) => Source::File(Box::new(FileSource {
                reader: Some(reader),
                decoder: BlockDecoder::new(schema),
                decoded: VecDeque::new(),
            })),
        })
    }

    /// Returns the next event with its size in bytes, or `None` at the end.
    async fn next(&mut self) -> Result<Option<(Event, usize)>, String> {
        match self {
            Source::Unopened { .. } => Err("it was not opened".to_owned()),
            Source::Remote(channel) => channel.next().await,
            Source::File(file) => {
                let next = file.next().await?;
                Ok(next.map(|(batch, bytes)| (Event::Rows(batch), bytes)))
            }
            Source::Queue(queue) => match queue.next().await {
                Some(Item::Batch(queued)) => Ok(Some((Event::Rows(queued.batch), queued.bytes))),
                Some(Item::Signal(signal, _)) => Ok(Some((Event::Signal(signal), 0))),
                Some(Item::End) => Ok(None),
                Some(Item::Failed(why)) => Err(why),
                None => Err("its task ended without completing it".to_owned()),
            },
        }
    }
}

/// Reads a subpartition from a local shuffle file.
struct FileSource {
    /// `None` after the last block.
    reader: Option<ShuffleReader>,
    decoder: BlockDecoder,
    decoded: VecDeque<RecordBatch>,
}

impl FileSource {
    async fn next(&mut self) -> Result<Option<(RecordBatch, usize)>, String> {
        let mut bytes = 0;
        loop {
            if let Some(batch) = self.decoded.pop_front() {
                return Ok(Some((batch, bytes)));
            }
            let Some(reader) = self.reader.take() else { return Ok(None) };
            let (reader, block) = read_block(reader).await?;
            let Some(block) = block else { return Ok(None) };
            self.reader = Some(reader);
            bytes += block.len();
            self.decoded = self.decoder.decode(block).map_err(|error| chain(&error))?.into();
        }
    }
}
