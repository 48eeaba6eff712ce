//! The source reader of a watched directory: a loop that waits, lists, and then reads each new file.

use std::{
    collections::{BTreeMap, HashSet, VecDeque},
    pin::Pin,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use arrow::array::RecordBatch;
use async_trait::async_trait;
use datafusion::execution::runtime_env::RuntimeEnv;
use futures::{StreamExt as _, future::BoxFuture};
use thalweg_graph::FailureKind;
use tokio::time::{Instant, Sleep, sleep};

use super::file_rows::{FileRows, Rows};
use crate::{
    error::{Error, Result},
    file_system::registry::FileSystems,
    filesystem::{
        bucket::{Bucket, FileId, UnderWay, is_own},
        files::TableFile,
        options::FilesystemOptions,
    },
    source::{OpenReader, Share, SourceEvent, SourceReader, SplitPosition},
};

/// The reader fails if listings keep failing for this long. Each listing also has the file system's own
/// retries.
const LISTING_RETRY_TIMEOUT: Duration = Duration::from_secs(600);

/// A second split without rows. It holds back the watermark while several files of one listing are read,
/// because they may overlap in time.
const BACKLOG: u32 = 1;

/// Reads one subtask's files of a watched directory, and presents them to the task as a single split.
pub struct WatchedDirectoryReader {
    table: String,
    files: Arc<FileRows>,
    share: Share,
    interval: Duration,
    /// The read progress of this subtask's buckets, created on first use.
    buckets: BTreeMap<u8, Bucket>,
    /// The files still to read, in order.
    queue: VecDeque<TableFile>,
    step: Step,
    /// Whether `SourceEvent::Begin` was emitted for the split with the rows.
    started: bool,
    has_backlog: bool,
    /// Whether `SourceEvent::Idle` was emitted since the last rows.
    idle: bool,
    failing_since: Option<Instant>,
}

/// The reader's current state. It owns the pending future, which makes `next` cancel safe.
enum Step {
    Waiting(Pin<Box<Sleep>>),
    Listing(BoxFuture<'static, Result<Option<Vec<TableFile>>>>),
    Opening(UnderWay, BoxFuture<'static, Result<Rows>>),
    Reading(Reading),
}

struct Reading {
    file: UnderWay,
    rows: Rows,
    /// The number of rows left to skip because they were emitted before the restore.
    skip: u64,
}

/// Opens one subtask's reader and restores the buckets assigned to it.
pub async fn open_reader(
    file_systems: &Arc<FileSystems>,
    runtime: Arc<RuntimeEnv>,
    request: OpenReader<'_>,
) -> Result<Box<dyn SourceReader>> {
    let options = FilesystemOptions::of(&request.scan.table)?;
    let interval = options.monitor_interval.ok_or_else(|| {
        Error::Internal("a streaming file reader needs `source.monitor-interval`".to_owned())
    })?;
    let mut buckets = BTreeMap::new();
    for position in request.restored.into_iter().flatten() {
        let (number, bucket) = Bucket::decode(position)?;
        if is_own(number, request.share) {
            buckets.insert(number, bucket);
        }
    }
    let mut reader = WatchedDirectoryReader {
        table: request.scan.table.path.table.clone(),
        files: Arc::new(FileRows::new(file_systems, runtime, &request)?),
        share: request.share,
        interval,
        buckets,
        queue: VecDeque::new(),
        step: Step::Waiting(Box::pin(sleep(interval))),
        started: false,
        has_backlog: false,
        idle: false,
        failing_since: None,
    };
    // List at once, so that existing files hold back the watermark from the start in every subtask.
    if let Some(listed) = reader.files.list().await? {
        reader.apply_listing(listed)?;
    }
    reader.advance();
    Ok(Box::new(reader))
}

impl WatchedDirectoryReader {
    /// Queues the new files of a listing and forgets the deleted ones.
    fn apply_listing(&mut self, listed: Vec<TableFile>) -> Result<()> {
        let mut existing = HashSet::with_capacity(listed.len());
        let mut new = Vec::new();
        for file in listed {
            let id = FileId::of(&file.status.path);
            if is_own(id.bucket(), self.share) {
                existing.insert(id);
                let known = self.buckets.get(&id.bucket());
                if !known.is_some_and(|bucket| bucket.is_done(id)) {
                    new.push(file);
                }
            }
        }
        for bucket in self.buckets.values_mut() {
            bucket.retain(&existing);
            if let Some(UnderWay { path, rows, .. }) = bucket.under_way()
                && !existing.contains(&FileId::of(path))
            {
                return Err(Error::Invalid(format!(
                    "`{path}` is gone and only {rows} of its rows were read: put the file back so that the \
                     job can resume"
                )));
            }
        }
        // Resume partly read files first, because a bucket can track only one of them.
        let is_partly_read = |file: &TableFile| {
            let bucket = self.buckets.get(&FileId::of(&file.status.path).bucket());
            bucket.and_then(Bucket::under_way).is_some_and(|started| started.path == file.status.path)
        };
        new.sort_by_cached_key(|file| {
            (!is_partly_read(file), file.status.modified_ms, file.status.path.clone())
        });
        self.queue = new.into();
        Ok(())
    }

    /// Starts opening the next queued file, or schedules the next listing.
    fn advance(&mut self) {
        let Some(file) = self.queue.pop_front() else {
            self.step = Step::Waiting(Box::pin(sleep(until_next(self.interval))));
            return;
        };
        let (path, bytes) = (file.status.path.clone(), file.status.bytes);
        let files = Arc::clone(&self.files);
        let opening = async move { files.open(file).await };
        self.step = Step::Opening(UnderWay { path, bytes, rows: 0 }, Box::pin(opening));
    }

    /// Starts reading a file, resuming after any rows that were already emitted.
    fn start_file(&mut self, mut file: UnderWay, rows: Rows) -> Result<()> {
        let bucket = self.buckets.entry(FileId::of(&file.path).bucket()).or_default();
        let started = bucket.under_way().filter(|started| started.path == file.path);
        if let Some(started) = started {
            if started.bytes != file.bytes {
                return Err(replaced(started, &format!("it has {} bytes", file.bytes)));
            }
            file.rows = started.rows;
        }
        self.step = Step::Reading(Reading { skip: file.rows, file, rows });
        Ok(())
    }

    fn listed(&mut self, listed: Result<Option<Vec<TableFile>>>) -> Result<()> {
        match listed {
            Ok(listed) => {
                self.failing_since = None;
                if let Some(listed) = listed {
                    self.apply_listing(listed)?;
                }
            }
            Err(error) => {
                let is_transient = matches!(error.kind(), FailureKind::Io | FailureKind::Unreachable);
                let since = *self.failing_since.get_or_insert_with(Instant::now);
                if !is_transient || since.elapsed() > LISTING_RETRY_TIMEOUT {
                    return Err(error);
                }
                let table = &self.table;
                tracing::warn!(table, error = error.chain(), "cannot list a watched folder; trying again");
            }
        }
        self.advance();
        Ok(())
    }

    /// Records a batch's progress and returns its event. Returns `None` if all its rows were already emitted.
    fn read(&mut self, batch: RecordBatch) -> Option<SourceEvent> {
        let Step::Reading(reading) = &mut self.step else { return None };
        let skipped = reading.skip.min(batch.num_rows() as u64);
        reading.skip -= skipped;
        let batch = batch.slice(skipped as usize, batch.num_rows() - skipped as usize);
        if batch.num_rows() == 0 {
            return None;
        }
        reading.file.rows += batch.num_rows() as u64;
        let file = reading.file.clone();
        self.buckets.entry(FileId::of(&file.path).bucket()).or_default().given(file);
        self.idle = false;
        Some(SourceEvent::Rows { split: 0, batch })
    }

    /// Marks the current file as read and moves on to the next.
    fn finish(&mut self) -> Result<()> {
        if let Step::Reading(Reading { file, skip, .. }) = &self.step {
            if *skip > 0 {
                return Err(replaced(file, "it has fewer rows"));
            }
            let id = FileId::of(&file.path);
            self.buckets.entry(id.bucket()).or_default().finish(id);
        }
        self.advance();
        Ok(())
    }

    /// Returns the next change of a split's status, if one is due.
    fn status_event(&mut self) -> Option<SourceEvent> {
        let waits = matches!(self.step, Step::Waiting(_));
        // A sole reader is never idle: other tables' event time would pass the rows of its next file.
        let is_alone = self.share.parallelism == 1;
        if (is_alone || !waits) && !std::mem::replace(&mut self.started, true) {
            return Some(SourceEvent::Begin { split: 0, name: self.table.clone() });
        }
        if !self.queue.is_empty() && !std::mem::replace(&mut self.has_backlog, true) {
            return Some(SourceEvent::Begin {
                split: BACKLOG,
                name: format!("unread files of {}", self.table),
            });
        }
        if waits && std::mem::take(&mut self.has_backlog) {
            return Some(SourceEvent::End { split: BACKLOG });
        }
        let is_caught_up = !is_alone && waits && self.started && self.failing_since.is_none();
        (is_caught_up && !std::mem::replace(&mut self.idle, true)).then_some(SourceEvent::Idle { split: 0 })
    }
}

fn replaced(file: &UnderWay, found: &str) -> Error {
    let UnderWay { path, bytes, rows } = file;
    Error::Invalid(format!(
        "`{path}` was replaced: {rows} rows were read when it had {bytes} bytes, and now {found}; files in \
         a watched directory must not change, so put the original back"
    ))
}

/// Returns the time until the next multiple of `interval` on the wall clock. Subtasks list at the same
/// instants, so that files which arrive together are read together.
fn until_next(interval: Duration) -> Duration {
    let interval_ns = interval.as_nanos().max(1);
    let now_ns = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
    Duration::from_nanos((interval_ns - now_ns % interval_ns) as u64)
}

#[async_trait]
impl SourceReader for WatchedDirectoryReader {
    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        loop {
            if let Step::Opening(..) | Step::Waiting(_) = self.step
                && let Some(event) = self.status_event()
            {
                return Ok(Some(event));
            }
            match &mut self.step {
                Step::Waiting(sleep) => {
                    sleep.await;
                    let files = Arc::clone(&self.files);
                    self.step = Step::Listing(Box::pin(async move { files.list().await }));
                }
                Step::Listing(listing) => {
                    let listed = listing.await;
                    self.listed(listed)?;
                }
                Step::Opening(file, opening) => {
                    let rows = opening.await?;
                    let file = file.clone();
                    self.start_file(file, rows)?;
                }
                Step::Reading(reading) => match reading.rows.next().await.transpose()? {
                    Some(batch) => {
                        if let Some(event) = self.read(batch) {
                            return Ok(Some(event));
                        }
                    }
                    None => self.finish()?,
                },
            }
        }
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let positions = self.buckets.iter().map(|(number, bucket)| bucket.position(&self.table, *number));
        positions.filter_map(Result::transpose).collect()
    }
}
