//! The source reader: a loop that polls, reads each new file, and waits.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use futures::{StreamExt as _, future::BoxFuture, stream::BoxStream};
use thalweg_connector_core::{
    Environment,
    batch_limit::BatchLimit,
    error::{Error, Result},
    guarantees::LossPolicy,
    source::{OpenReader, SourceEvent, SourceReader, SplitPosition},
};
use thalweg_files::file_list::{ColumnMapping, DataFile, FileReader, FileRows, ScanColumns};
use thalweg_formats::options::SESSION_ZONE;
use tokio::time::sleep;

use super::{
    compaction::CompactionCheck,
    digest::{self, RowDigest},
    monitor::{PartitionFiles, PartitionMonitor},
    progress::{FileVersion, PartitionProgress},
};
use crate::{definition::TableDefinition, listing::scan_columns, options::client, padding::PaddedColumns};

/// The split that has all rows.
const ROWS: u32 = 0;
/// A split without rows. It holds back the watermark while the files of one poll are read, because they may overlap
/// in time.
const BACKLOG: u32 = 1;

/// The time that another writer gets to finish replacing files, which it does one by one.
const REWRITE_WAIT: Duration = Duration::from_secs(5);
/// The time that a compaction gets to delete its inputs. After it, the rows count as inserted again.
const COMPACTION_WAIT: Duration = Duration::from_secs(60);
/// The first columns, which are compared even if the query does not read them. By a column with few values
/// alone, new rows would pass for compacted ones.
const COMPARED_COLUMNS: usize = 8;

/// The progress in each partition, by its name.
type ProgressByPartition = BTreeMap<String, PartitionProgress>;

struct PartitionReader {
    monitor: Arc<PartitionMonitor>,
    check: Arc<CompactionCheck>,
    digest_version: u64,
    /// The positions of the query's columns among those that are read.
    output: Vec<usize>,
    interval: Duration,
    progress: ProgressByPartition,
    /// The unread files, each with its partition and its next position.
    queue: VecDeque<(String, DataFile, u64)>,
    events: VecDeque<SourceEvent>,
    state: ReaderState,
    limit: BatchLimit,
    poll_started: Instant,
}

/// Owns the pending future, which makes `next` cancel safe.
enum ReaderState {
    Polling(BoxFuture<'static, Result<(Instant, PartitionFiles, ProgressByPartition)>>),
    Reading(String, FileVersion, BoxStream<'static, Result<FileRows>>),
}

/// Opens one subtask's reader, with the restored progress in its partitions.
pub async fn open_reader(
    env: &Environment,
    request: OpenReader<'_>,
    interval: Duration,
) -> Result<Box<dyn SourceReader>> {
    let table = request.scan.table.clone();
    let metastore = (!table.partition_keys.is_empty()).then(|| client(env, &table.options)).transpose()?;
    let columns = match &metastore {
        Some(metastore) => scan_columns(&TableDefinition::fetch(metastore, &table).await?, &table),
        None => {
            ScanColumns { columns: table.columns.clone(), mapping: ColumnMapping::ByName, position: None }
        }
    };
    let all = 0..table.columns.len();
    let wanted = request.scan.projection.clone().unwrap_or_else(|| all.clone().collect());
    let read = Vec::from_iter(all.filter(|index| *index < COMPARED_COLUMNS || wanted.contains(index)));
    let output = Vec::from_iter(wanted.iter().filter_map(|index| read.binary_search(index).ok()));
    let begin = SourceEvent::Begin { split: ROWS, name: table.path.table.clone() };
    let monitor = Arc::new(PartitionMonitor { env: env.clone(), metastore, table, subtask: request.subtask });
    let zone = monitor.table.options.get(SESSION_ZONE.name).map_or("", String::as_str);
    let digest_version =
        digest::version(&Vec::from_iter(read.iter().map(|index| &monitor.table.columns[*index])), zone);
    let mut progress = BTreeMap::new();
    for SplitPosition { split, position } in request.restored.unwrap_or_default() {
        if monitor.owns(split) {
            let damaged =
                |error| Error::Invalid(format!("the position in partition `{split}` is damaged: {error}"));
            let restored: PartitionProgress = serde_json::from_slice(position).map_err(damaged)?;
            progress.insert(split.clone(), restored.with_digest_version(digest_version));
        }
    }
    let check = Arc::new(CompactionCheck {
        files: FileReader::new(env, columns, Some(read), request.batch_rows, None)?,
        padded: PaddedColumns::of(&monitor.table),
        policy: LossPolicy::of(&monitor.table),
    });
    Ok(Box::new(PartitionReader {
        state: poll_after(&monitor, &check, progress.clone(), Duration::ZERO),
        check,
        digest_version,
        output,
        monitor,
        interval,
        progress,
        queue: VecDeque::new(),
        events: VecDeque::from([begin]),
        limit: BatchLimit::default(),
        poll_started: Instant::now(),
    }))
}

/// Lists the partitions, and brings a copy of the progress up to date with their compactions.
fn poll_after(
    monitor: &Arc<PartitionMonitor>,
    check: &Arc<CompactionCheck>,
    mut progress: ProgressByPartition,
    pause: Duration,
) -> ReaderState {
    let monitor = Arc::clone(monitor);
    let check = Arc::clone(check);
    ReaderState::Polling(Box::pin(async move {
        sleep(pause).await;
        let started = Instant::now();
        let mut listing = monitor.poll().await?;
        if !has_rewrite(&progress, &listing) && has_compaction(&check, &progress, &listing).await? {
            let deadline = Instant::now() + COMPACTION_WAIT;
            while !has_rewrite(&progress, &listing) && Instant::now() < deadline {
                sleep(REWRITE_WAIT).await;
                listing = monitor.poll().await?;
            }
        }
        if has_rewrite(&progress, &listing) {
            sleep(REWRITE_WAIT).await;
            listing = monitor.poll().await?;
            for (partition, files) in &listing {
                if let Some(progress) = progress.get_mut(partition) {
                    check.apply(partition, files, progress).await?;
                }
            }
        }
        Ok((started, listing, progress))
    }))
}

async fn has_compaction(
    check: &CompactionCheck,
    progress: &ProgressByPartition,
    listing: &PartitionFiles,
) -> Result<bool> {
    for (partition, files) in listing {
        if let Some(progress) = progress.get(partition)
            && check.is_under_way(files, progress).await?
        {
            tracing::info!("new files repeat rows that were read; waiting for a compaction to end");
            return Ok(true);
        }
    }
    Ok(false)
}

fn has_rewrite(progress: &ProgressByPartition, listing: &PartitionFiles) -> bool {
    listing.iter().any(|(partition, files)| {
        let listed = Vec::from_iter(files.iter().map(FileVersion::of));
        progress.get(partition).is_some_and(|progress| progress.is_rewritten(&listed))
    })
}

impl PartitionReader {
    /// Queues the unread files, and forgets the partitions that were dropped.
    fn enqueue(&mut self, listing: PartitionFiles, mut earlier: ProgressByPartition) -> Result<()> {
        self.progress.clear();
        for (partition, files) in listing {
            let progress =
                earlier.remove(&partition).unwrap_or_default().with_digest_version(self.digest_version);
            let unread = progress.unread(&Vec::from_iter(files.iter().map(FileVersion::of)))?;
            self.queue.extend(
                unread.into_iter().map(|(index, from)| (partition.clone(), files[index].clone(), from)),
            );
            self.progress.insert(partition, progress);
        }
        if !self.queue.is_empty() {
            let name = format!("unread files of {}", self.monitor.table.path.table);
            self.events.push_back(SourceEvent::Begin { split: BACKLOG, name });
        }
        Ok(())
    }

    /// Opens the next file, or schedules the next poll.
    fn advance(&mut self) {
        if let Some((partition, file, from)) = self.queue.pop_front() {
            self.state = ReaderState::Reading(
                partition,
                FileVersion::of(&file),
                self.check.files.with_limit(&self.limit).read(file, from),
            );
            return;
        }
        if matches!(self.state, ReaderState::Reading(..)) {
            self.events.push_back(SourceEvent::End { split: BACKLOG });
        }
        // A sole reader is never idle: other tables' event time would pass the rows of its next partition.
        if self.monitor.subtask.parallelism > 1 {
            self.events.push_back(SourceEvent::Idle { split: ROWS });
        }
        self.state = poll_after(&self.monitor, &self.check, self.progress.clone(), self.interval);
    }
}

#[async_trait]
impl SourceReader for PartitionReader {
    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        while self.events.is_empty() {
            match &mut self.state {
                ReaderState::Polling(poll) => {
                    let (started, listing, progress) = poll.await?;
                    self.poll_started = started;
                    self.enqueue(listing, progress)?;
                }
                ReaderState::Reading(partition, file, rows) => {
                    let rows = rows.next().await.transpose()?;
                    let progress = self.progress.entry(partition.clone()).or_default();
                    if let Some(FileRows { batch, next_position }) = rows {
                        let batch = self.check.padded.trim_batch(batch)?;
                        let hashes = digest::row_hashes(&batch)?;
                        progress.note_first_row(file, hashes.first().copied());
                        progress.advance(file, next_position, RowDigest::of(&hashes));
                        let batch = batch.project(&self.output).map_err(|error| Error::Rows(error.into()))?;
                        return Ok(Some(SourceEvent::Rows { split: ROWS, batch }));
                    }
                    progress.finish(file);
                }
            }
            self.advance();
        }
        Ok(self.events.pop_front())
    }

    fn poll_started(&self) -> Option<Instant> {
        (self.monitor.subtask.parallelism > 1).then_some(self.poll_started)
    }

    fn may_be_idle(&self, _split: u32, _timeout: Duration) -> bool {
        matches!(self.state, ReaderState::Polling(_)) && self.events.is_empty()
    }

    fn limit_batch_rows(&mut self, rows: usize) {
        self.limit.set(rows);
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let position = |(partition, progress): (&String, &PartitionProgress)| {
            let json = serde_json::to_vec(progress).map_err(|error| Error::Internal(error.to_string()))?;
            Ok(SplitPosition { split: partition.clone(), position: json.into() })
        };
        self.progress.iter().map(position).collect()
    }
}
