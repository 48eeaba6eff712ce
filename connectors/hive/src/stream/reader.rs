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
    error::{Error, Result},
    source::{OpenReader, SourceEvent, SourceReader, SplitPosition},
};
use thalweg_files::file_list::{DataFile, FileReader, FileRows};
use tokio::time::sleep;

use super::{
    monitor::{PartitionFiles, PartitionMonitor},
    progress::{FileVersion, PartitionProgress},
};
use crate::{definition::TableDefinition, listing::scan_columns, options::client, padding::PaddedColumns};

/// The split that has all rows.
const ROWS: u32 = 0;
/// A split without rows. It holds back the watermark while the files of one poll are read, because they may overlap
/// in time.
const BACKLOG: u32 = 1;

struct PartitionReader {
    monitor: Arc<PartitionMonitor>,
    files: FileReader,
    padded: PaddedColumns,
    interval: Duration,
    progress: BTreeMap<String, PartitionProgress>,
    /// The unread files, each with its partition and its next position.
    queue: VecDeque<(String, DataFile, u64)>,
    events: VecDeque<SourceEvent>,
    state: ReaderState,
    poll_started: Instant,
}

/// Owns the pending future, which makes `next` cancel safe.
enum ReaderState {
    Polling(BoxFuture<'static, Result<(Instant, PartitionFiles)>>),
    Reading(String, FileVersion, BoxStream<'static, Result<FileRows>>),
}

/// Opens one subtask's reader, with the restored progress in its partitions.
pub async fn open_reader(
    env: &Environment,
    request: OpenReader<'_>,
    interval: Duration,
) -> Result<Box<dyn SourceReader>> {
    let table = request.scan.table.clone();
    let metastore = client(env, &table.options)?;
    let columns = scan_columns(&TableDefinition::fetch(&metastore, &table).await?, &table);
    let begin = SourceEvent::Begin { split: ROWS, name: table.path.table.clone() };
    let monitor = Arc::new(PartitionMonitor { env: env.clone(), metastore, table, subtask: request.subtask });
    let mut progress = BTreeMap::new();
    for SplitPosition { split, position } in request.restored.unwrap_or_default() {
        if monitor.owns(split) {
            let damaged =
                |error| Error::Invalid(format!("the position in partition `{split}` is damaged: {error}"));
            progress.insert(split.clone(), serde_json::from_slice(position).map_err(damaged)?);
        }
    }
    Ok(Box::new(PartitionReader {
        files: FileReader::new(env, columns, request.scan.projection.clone(), request.batch_rows, None)?,
        padded: PaddedColumns::of(&monitor.table),
        state: poll_after(&monitor, Duration::ZERO),
        monitor,
        interval,
        progress,
        queue: VecDeque::new(),
        events: VecDeque::from([begin]),
        poll_started: Instant::now(),
    }))
}

fn poll_after(monitor: &Arc<PartitionMonitor>, pause: Duration) -> ReaderState {
    let monitor = Arc::clone(monitor);
    ReaderState::Polling(Box::pin(async move {
        sleep(pause).await;
        let started = Instant::now();
        monitor.poll().await.map(|listing| (started, listing))
    }))
}

fn version(file: &DataFile) -> FileVersion {
    FileVersion { url: file.url.clone(), bytes: file.bytes, modified_ms: file.modified_ms }
}

impl PartitionReader {
    /// Queues the unread files, and forgets the partitions that were dropped.
    fn enqueue(&mut self, listing: PartitionFiles) -> Result<()> {
        let mut earlier = std::mem::take(&mut self.progress);
        for (partition, files) in listing {
            let mut progress = earlier.remove(&partition).unwrap_or_default();
            let unread = progress.unread(&partition, &Vec::from_iter(files.iter().map(version)))?;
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
            self.state = ReaderState::Reading(partition, version(&file), self.files.read(file, from));
            return;
        }
        if matches!(self.state, ReaderState::Reading(..)) {
            self.events.push_back(SourceEvent::End { split: BACKLOG });
        }
        // A sole reader is never idle: other tables' event time would pass the rows of its next partition.
        if self.monitor.subtask.parallelism > 1 {
            self.events.push_back(SourceEvent::Idle { split: ROWS });
        }
        self.state = poll_after(&self.monitor, self.interval);
    }
}

#[async_trait]
impl SourceReader for PartitionReader {
    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        while self.events.is_empty() {
            match &mut self.state {
                ReaderState::Polling(poll) => {
                    let (started, listing) = poll.await?;
                    self.poll_started = started;
                    self.enqueue(listing)?;
                }
                ReaderState::Reading(partition, file, rows) => {
                    let rows = rows.next().await.transpose()?;
                    let progress = self.progress.entry(partition.clone()).or_default();
                    if let Some(FileRows { batch, next_position }) = rows {
                        let batch = self.padded.trim_batch(batch)?;
                        progress.advance(file, next_position);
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

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let position = |(partition, progress): (&String, &PartitionProgress)| {
            let json = serde_json::to_vec(progress).map_err(|error| Error::Internal(error.to_string()))?;
            Ok(SplitPosition { split: partition.clone(), position: json.into() })
        };
        self.progress.iter().map(position).collect()
    }
}
