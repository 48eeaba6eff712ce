//! The Kafka source reader: decodes the records that the poller fetches, and tracks each partition's offset.

use std::collections::{HashMap, VecDeque};

use arrow::array::RecordBatch;
use async_trait::async_trait;
use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use krafka::consumer::{ConsumerRecord, TopicPartition};
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    error::{Error, Result},
    source::{OpenReader, SourceEvent, SourceReader, SplitPosition, Subtask},
};
use thalweg_graph::table::TableDescriptor;
use tokio::sync::mpsc;

use crate::{
    client::Client,
    dead_letters::DeadLetters,
    error::KafkaError,
    group_offsets::{self, AutoCommit},
    offsets::{self, Range},
    options::{KafkaOptions, Malformed},
    poller::{Fetched, Poller, missing_partition},
    rows::{MalformedRecord, RowDecoder, SchemaLoader},
    topics,
};

/// Each reader logs only this many malformed records individually.
const MALFORMED_LOGGED_MAX: u64 = 10;

/// The checkpointed state of one partition, stored as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Position {
    topic: String,
    partition: i32,
    /// The next offset to read.
    next: i64,
    /// The stop offset, exclusive.
    #[serde(default)]
    stop: Option<i64>,
}

impl Position {
    fn decode(position: &SplitPosition) -> Result<Self> {
        serde_json::from_slice(&position.position).map_err(|error| {
            Error::Internal(format!("the position of split `{}` cannot be read: {error}", position.split))
        })
    }
}

/// An assigned partition. `next` advances only as rows are emitted, so that it is safe to checkpoint.
struct Split {
    partition: TopicPartition,
    next: i64,
    stop: Option<i64>,
    ended: bool,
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
    options: KafkaOptions,
    fetched: BoxStream<'static, Result<Fetched>>,
    rows: RowDecoder,
    splits: Vec<Split>,
    by_partition: HashMap<TopicPartition, usize>,
    pending: VecDeque<Pending>,
    dead_letters: Option<DeadLetters>,
    auto_commit: Option<AutoCommit>,
    malformed_count: u64,
    /// As of the latest poll that was decoded.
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
        Some(positions) => restored(&client, &options, own, positions, request.subtask).await?,
    };
    let ranges = offsets::check_start_offsets(&client, ranges, &request.scan.table).await?;
    let rows = RowDecoder::new(table, &options, request.scan.projection.as_deref(), &request.schema)?;
    let subtask = Some(request.subtask);
    Ok(Box::new(KafkaReader::open(client, table, options, rows, ranges, subtask, request.batch_rows).await?))
}

/// Returns the ranges of this subtask's partitions after a restore. Partitions added since the checkpoint
/// start at their earliest offset, except in a bounded table, which ignores them.
async fn restored(
    client: &Client,
    options: &KafkaOptions,
    own: Vec<TopicPartition>,
    positions: &[SplitPosition],
    subtask: Subtask,
) -> Result<Vec<Range>> {
    let mut ranges = Vec::new();
    for position in positions {
        let Position { topic, partition, next, stop } = Position::decode(position)?;
        let partition = TopicPartition::new(topic, partition);
        if !topics::is_own(&partition, subtask) {
            continue;
        }
        if !own.contains(&partition) {
            return Err(missing_partition(&partition.topic, partition.partition));
        }
        ranges.push(Range { partition, start: next, stop });
    }
    if options.bounded.is_some() {
        return Ok(ranges);
    }
    let is_new = |partition: &TopicPartition| !ranges.iter().any(|range| range.partition == *partition);
    let new: Vec<_> = own.into_iter().filter(is_new).collect();
    ranges.extend(offsets::from_earliest(client, new).await?);
    Ok(ranges)
}

/// Yields each poll once the schemas of its records are loaded. A stream keeps its place when a barrier cancels
/// the wait, so a slow registry holds up no checkpoint and is not asked anew after each.
fn with_schemas(
    polls: mpsc::Receiver<Result<Fetched>>,
    loader: SchemaLoader,
) -> BoxStream<'static, Result<Fetched>> {
    let loaded = stream::try_unfold((polls, loader), |(mut polls, loader)| async move {
        let Some(fetched) = polls.recv().await.transpose()? else { return Ok(None) };
        if let Fetched::Records { records, .. } = &fetched {
            loader.load(records).await?;
        }
        Ok(Some((fetched, (polls, loader))))
    });
    loaded.boxed()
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
        let fetched = Poller::start(client.clone(), options.clone(), subtask, &ranges, batch_rows).await?;
        let mut reader = Self {
            auto_commit: AutoCommit::start(&client, &options, table),
            client,
            options,
            fetched: with_schemas(fetched, rows.schema_loader()),
            rows,
            splits: Vec::new(),
            by_partition: HashMap::new(),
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
            self.by_partition.insert(partition.clone(), number);
            self.splits.push(Split { partition, next: start, stop, ended: false });
            self.pending.push_back(Pending::Begin(number));
        }
    }

    /// Decodes a poll result into pending events. It is synchronous, which keeps `next` cancel safe.
    fn enqueue(&mut self, fetched: Fetched) -> Result<()> {
        let (records, positions) = match fetched {
            Fetched::Discovered(ranges) => {
                self.add_ranges(ranges);
                return Ok(());
            }
            Fetched::Records { records, positions, lag } => {
                self.lag = lag;
                (records, positions)
            }
        };
        let mut malformed = Vec::new();
        for run in records.chunk_by(|a, b| a.partition == b.partition && a.topic == b.topic) {
            self.decode_run(run, &mut malformed)?;
        }
        for (partition, next) in positions {
            if let Some(&split) = self.by_partition.get(&partition) {
                self.pending.push_back(Pending::Advance { split, next });
            }
        }
        self.handle_malformed(malformed)
    }

    /// Decodes consecutive records of one partition, up to its stop offset.
    fn decode_run(&mut self, run: &[ConsumerRecord], malformed: &mut Vec<MalformedRecord>) -> Result<()> {
        let partition = TopicPartition::new(run[0].topic.to_string(), run[0].partition);
        let Some(&split) = self.by_partition.get(&partition) else { return Ok(()) };
        let stop = self.splits[split].stop.unwrap_or(i64::MAX);
        let Some(next) = run.last().map(|record| record.offset + 1) else { return Ok(()) };
        let wanted = &run[..run.partition_point(|record| record.offset < stop)];
        let batch = self.rows.decode(wanted, malformed)?;
        self.pending.push_back(match batch.num_rows() {
            0 => Pending::Advance { split, next },
            _ => Pending::Rows { split, batch, next },
        });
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
        // A fetch may pass the stop offset. The group's next reader must still get those records.
        split.next = next.min(split.stop.unwrap_or(i64::MAX));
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
    async fn next(&mut self) -> Result<Option<SourceEvent>> {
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
            match self.fetched.next().await {
                Some(fetched) => self.enqueue(fetched?)?,
                None => return Err(Error::Internal("fetching from Kafka has ended too early".to_owned())),
            }
        }
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let position = |split: &Split| {
            let TopicPartition { topic, partition, .. } = &split.partition;
            let position =
                Position { topic: topic.clone(), partition: *partition, next: split.next, stop: split.stop };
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
            let Position { topic, partition, next, .. } = Position::decode(position)?;
            let partition = TopicPartition::new(topic, partition);
            if self.by_partition.contains_key(&partition) {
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
