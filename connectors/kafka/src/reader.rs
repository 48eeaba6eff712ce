//! The Kafka source reader: decodes the records that the poller fetches, and tracks each partition's offset.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    time::Duration,
};

use arrow::array::RecordBatch;
use async_trait::async_trait;
use futures::{StreamExt as _, stream::BoxStream};
use krafka::{__private::kafka_metadata, consumer::TopicPartition};
use thalweg_connector_core::{
    batch_limit::BatchLimit,
    error::{Error, Result},
    guarantees::LossPolicy,
    source::{FetchInterval, OpenReader, SourceEvent, SourceReader, SplitPosition, Subtask},
};
use thalweg_graph::table::TableDescriptor;
use tokio::{sync::mpsc, time::Instant};

use crate::{
    client::Client,
    dead_letters::DeadLetters,
    error::KafkaError,
    group_offsets::{self, AutoCommit},
    groups::{self, ReaderInput},
    offsets::{self, Range},
    options::{KafkaOptions, Malformed},
    poller::{IdleOffsets, Poller, PollerMessage, missing_partition},
    position::{OffsetOrigin, PartitionPosition, remaining_ranges},
    rows::{MalformedRecord, RowDecoder},
    topics::{self, TopicId},
};

/// Each reader logs only this many malformed records individually.
const MALFORMED_LOGGED_MAX: u64 = 10;

/// An assigned partition. `next` advances only as rows are emitted, so that it is safe to checkpoint.
struct Split {
    partition: TopicPartition,
    topic_id: Option<TopicId>,
    next: i64,
    stop: Option<i64>,
    ended: bool,
    /// When the first and the last records since the latest row were skipped, as aborted or malformed ones
    /// are.
    skipped: Option<(Instant, Instant)>,
}

impl Split {
    fn name(&self) -> String {
        format!("{}-{}", self.partition.topic, self.partition.partition)
    }

    fn is_done(&self) -> bool {
        self.stop.is_some_and(|stop| self.next >= stop)
    }
}

/// An event that was fetched but not yet emitted.
enum Pending {
    Begin(usize),
    Rows {
        split: usize,
        batch: RecordBatch,
        next: i64,
    },
    /// Moves the offset without emitting rows.
    Advance {
        split: usize,
        next: i64,
    },
}

/// Reads a subtask's partitions, each as its own split.
pub struct KafkaReader {
    client: Client,
    /// As of the start, because the brokers' address may come to lead to a mirror.
    cluster_id: Option<String>,
    options: KafkaOptions,
    /// Spawned at the first read, when its interval is known.
    poller: Option<(Poller, mpsc::Sender<Result<PollerMessage>>)>,
    inputs: BoxStream<'static, Result<ReaderInput>>,
    idle_offsets: IdleOffsets,
    limit: BatchLimit,
    rows: RowDecoder,
    splits: Vec<Split>,
    partitions: HashSet<TopicPartition>,
    pending: VecDeque<Pending>,
    dead_letters: Option<DeadLetters>,
    auto_commit: Option<AutoCommit>,
    malformed_count: u64,
    /// As of the latest group that was decoded.
    lag: Option<u64>,
}

/// Opens one subtask's reader, at the restored offsets or else at those of the startup mode.
pub async fn open_reader(request: OpenReader<'_>) -> Result<Box<dyn SourceReader>> {
    let table = &request.scan.table;
    let options = KafkaOptions::of(table)?;
    options.check_source()?;
    let client = Client::connect(&options).await?;
    let mut own = topics::partitions(&client, &options.topics).await?;
    own.retain(|partition| topics::is_own(partition, request.subtask));
    let ranges = match request.restored {
        None => offsets::ranges(&client, &options, own).await?,
        Some(positions) => restored(&client, table, &options, own, positions, request.subtask).await?,
    };
    let ranges = offsets::check_start_offsets(&client, ranges, &request.scan.table).await?;
    let rows = RowDecoder::new(request.scan, &options, &request.schema)?;
    let subtask = Some(request.subtask);
    Ok(Box::new(KafkaReader::open(client, table, options, rows, ranges, subtask, request.batch_rows).await?))
}

/// Returns the ranges of this subtask's partitions after a restore. Partitions added since the checkpoint
/// start at their earliest offset, except in a bounded table, which ignores them.
async fn restored(
    client: &Client,
    table: &TableDescriptor,
    options: &KafkaOptions,
    own: Vec<TopicPartition>,
    positions: &[SplitPosition],
    subtask: Subtask,
) -> Result<Vec<Range>> {
    let mut own_positions = Vec::new();
    for position in positions {
        let position = PartitionPosition::decode(position)?;
        let partition = position.topic_partition();
        if !topics::is_own(&partition, subtask) {
            continue;
        }
        if !own.contains(&partition) {
            return Err(missing_partition(&partition.topic, partition.partition));
        }
        own_positions.push(position);
    }
    let mut ranges = remaining_ranges(client, &own_positions, &LossPolicy::of(table)).await?;
    if options.bounded.is_some() {
        return Ok(ranges);
    }
    let is_new = |partition: &TopicPartition| !ranges.iter().any(|range| range.partition == *partition);
    let new: Vec<_> = own.into_iter().filter(is_new).collect();
    ranges.extend(offsets::from_earliest(client, new).await?);
    Ok(ranges)
}

impl KafkaReader {
    /// Starts reading `ranges`. If `subtask` is given, also discovers new partitions for that subtask.
    pub async fn open(
        client: Client,
        table: &TableDescriptor,
        options: KafkaOptions,
        rows: RowDecoder,
        ranges: Vec<Range>,
        subtask: Option<Subtask>,
        batch_rows: usize,
    ) -> Result<Self> {
        let dead_letters = match &options.malformed {
            Malformed::DeadLetter(topic) => Some(DeadLetters::open(&client, topic).await?),
            _ => None,
        };
        let poller = Poller::new(client.clone(), options.clone(), subtask, &ranges);
        let (sender, responses) = mpsc::channel(1);
        let limit = BatchLimit::default();
        let records_max =
            client.properties.size("max.poll.records").map_or(batch_rows, |max| batch_rows.min(max as usize));
        let mut reader = Self {
            cluster_id: kafka_metadata(&client.kafka).cluster_id(),
            auto_commit: AutoCommit::start(&client, &options, table),
            client,
            options,
            idle_offsets: IdleOffsets::clone(&poller.idle_offsets),
            poller: Some((poller, sender)),
            inputs: groups::of(responses, rows.schema_loader(), records_max.max(1), limit.clone()),
            limit,
            rows,
            splits: Vec::new(),
            partitions: HashSet::new(),
            pending: VecDeque::new(),
            dead_letters,
            malformed_count: 0,
            lag: None,
        };
        reader.add_ranges(ranges);
        Ok(reader)
    }

    fn add_ranges(&mut self, ranges: Vec<Range>) {
        for Range { partition, start, stop } in ranges {
            let number = self.splits.len();
            self.partitions.insert(partition.clone());
            let topic_id = topics::id(&self.client, &partition.topic);
            self.splits.push(Split { partition, topic_id, next: start, stop, ended: false, skipped: None });
            self.pending.push_back(Pending::Begin(number));
        }
    }

    /// Decodes an input into pending events. It is synchronous, which keeps `next` cancel safe.
    fn enqueue(&mut self, input: ReaderInput) -> Result<()> {
        match input {
            ReaderInput::Discovered(ranges) => self.add_ranges(ranges),
            ReaderInput::Lag(lag) => self.lag = lag,
            ReaderInput::Group { split, topic_id, records, next, lag } => {
                self.splits[split].topic_id = topic_id;
                self.lag = lag;
                let mut malformed = Vec::new();
                let batch = self.rows.decode(&records, &mut malformed)?;
                let skipped = self.splits[split].skipped.take();
                if batch.num_rows() == 0 {
                    let now = Instant::now();
                    self.splits[split].skipped = Some((skipped.map_or(now, |(first, _)| first), now));
                }
                self.pending.push_back(match batch.num_rows() {
                    0 => Pending::Advance { split, next },
                    _ => Pending::Rows { split, batch, next },
                });
                self.handle_malformed(malformed)?;
            }
        }
        Ok(())
    }

    fn handle_malformed(&mut self, malformed: Vec<MalformedRecord>) -> Result<()> {
        for MalformedRecord { record, format, reason } in &malformed {
            if self.options.malformed == Malformed::Fail {
                return Err(KafkaError::MalformedRecord {
                    topic: record.topic.to_string(),
                    partition: record.partition,
                    offset: record.offset,
                    format,
                    reason: reason.clone(),
                }
                .into());
            }
            self.malformed_count += 1;
            if self.malformed_count <= MALFORMED_LOGGED_MAX {
                tracing::warn!(
                    topic = &*record.topic,
                    partition = record.partition,
                    offset = record.offset,
                    reason,
                    "skipped a malformed {format} record (see `scan.malformed-records`)"
                );
            }
        }
        if let Some(letters) = &mut self.dead_letters {
            letters.push(malformed);
        }
        Ok(())
    }

    fn emit(&mut self, pending: Pending) -> Option<SourceEvent> {
        match pending {
            Pending::Begin(number) => {
                Some(SourceEvent::Begin { split: number as u32, name: self.splits[number].name() })
            }
            Pending::Advance { split, next } => {
                self.advance(split, next);
                None
            }
            Pending::Rows { split, batch, next } => {
                self.advance(split, next);
                Some(SourceEvent::Rows { split: split as u32, batch })
            }
        }
    }

    fn advance(&mut self, number: usize, next: i64) {
        let split = &mut self.splits[number];
        split.next = next;
        if let Some(auto_commit) = &self.auto_commit {
            auto_commit.advance(&split.partition, split.next);
        }
    }

    /// Returns an `End` event for a split that reached its stop offset, once per split.
    fn next_end_event(&mut self) -> Option<SourceEvent> {
        let number = self.splits.iter().position(|split| !split.ended && split.is_done())?;
        self.splits[number].ended = true;
        Some(SourceEvent::End { split: number as u32 })
    }
}

#[async_trait]
impl SourceReader for KafkaReader {
    fn set_fetch_interval(&mut self, interval: FetchInterval) {
        if let Some((poller, _)) = &mut self.poller {
            poller.interval = Some(interval);
        }
    }

    fn has_caught_up(&self) -> bool {
        self.lag == Some(0)
    }

    fn may_be_idle(&self, split: u32, timeout: Duration) -> bool {
        let number = split as usize;
        self.splits.get(number).is_none_or(|split| {
            let idle = self.idle_offsets.lock().get(&number).copied();
            idle.is_some_and(|(offset, empty_for)| offset == split.next && empty_for >= timeout)
                || split.skipped.is_some_and(|(first, last)| last - first >= timeout)
        })
    }

    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        if let Some((poller, sender)) = self.poller.take() {
            poller.spawn(sender);
        }
        loop {
            // Deliver dead letters first, so that an offset never passes a record that was not forwarded.
            if let Some(letters) = &mut self.dead_letters {
                letters.deliver().await?;
            }
            if let Some(pending) = self.pending.pop_front() {
                match self.emit(pending) {
                    Some(event) => return Ok(Some(event)),
                    None => continue,
                }
            }
            if let Some(event) = self.next_end_event() {
                return Ok(Some(event));
            }
            if self.options.bounded.is_some() && self.splits.iter().all(|split| split.ended) {
                if let Some(auto_commit) = &mut self.auto_commit {
                    auto_commit.finish().await;
                }
                return Ok(None);
            }
            match self.inputs.next().await {
                Some(input) => self.enqueue(input?)?,
                None => return Err(Error::Internal("fetching from Kafka has ended too early".to_owned())),
            }
        }
    }

    fn limit_batch_rows(&mut self, rows: usize) {
        self.limit.set(rows);
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let position = |split: &Split| {
            let TopicPartition { topic, partition, .. } = &split.partition;
            let position = PartitionPosition {
                topic: topic.clone(),
                partition: *partition,
                next: split.next,
                stop: split.stop,
                origin: OffsetOrigin::new(self.cluster_id.clone(), split.topic_id),
            };
            let bytes = serde_json::to_vec(&position).map_err(|error| Error::Internal(error.to_string()))?;
            Ok(SplitPosition { split: split.name(), position: bytes.into() })
        };
        self.splits.iter().map(position).collect()
    }

    fn backlog_rows(&self) -> Option<u64> {
        self.lag
    }

    async fn checkpoint_completed(&mut self, positions: &[SplitPosition]) -> Result<()> {
        let Some(group) = self.options.properties.commit_group() else { return Ok(()) };
        let mut offsets = HashMap::new();
        for position in positions {
            let PartitionPosition { topic, partition, next, .. } = PartitionPosition::decode(position)?;
            let partition = TopicPartition::new(topic, partition);
            if self.partitions.contains(&partition) {
                offsets.insert(partition, next);
            }
        }
        group_offsets::commit(&self.client, group, offsets).await;
        Ok(())
    }
}

impl Drop for KafkaReader {
    fn drop(&mut self) {
        if self.malformed_count > 0 {
            tracing::warn!(
                records = self.malformed_count,
                "skipped malformed records (see `scan.malformed-records`)"
            );
        }
    }
}
