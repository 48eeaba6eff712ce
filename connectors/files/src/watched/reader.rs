//! The source reader of a watched directory: a loop that waits, lists, and then reads each new file.

use std::{
    collections::{BTreeMap, HashSet, VecDeque},
    pin::Pin,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use arrow::array::RecordBatch;
use async_trait::async_trait;
use datafusion::{execution::runtime_env::RuntimeEnv, physical_plan::metrics::Count};
use futures::{StreamExt as _, TryStreamExt as _, future::BoxFuture, stream};
use thalweg_connector_core::{
    batch_limit::BatchLimit,
    error::{Error, Result},
    guarantees::LossPolicy,
    source::{OpenReader, SourceEvent, SourceReader, SplitPosition, Subtask},
    storage::{FileStatus, registry::FileSystems},
};
use thalweg_formats::version::FileChanged;
use thalweg_graph::FailureKind;
use tokio::time::{Instant, Sleep, sleep};

use super::{
    file_rows::{FileRows, Rows},
    reading::{NextStep, Reading, is_unread},
    tree::{ListingOutcome, age},
};
use crate::{
    bucket::{Bucket, FileId, PartlyReadFile, is_own},
    digest::Digester,
    files::TableFile,
    metadata,
    options::FilesystemOptions,
};

/// The reader fails if listings keep failing for this long. Each listing also has the file system's own
/// retries.
const LISTING_RETRY_TIMEOUT: Duration = Duration::from_secs(600);

/// A finished file that has changed this recently may be half rewritten, and yet get its rows back.
const REWRITE_PAUSE_MAX: Duration = Duration::from_secs(5);
/// Limits the wait for a file that keeps changing.
const REWRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// A compaction adds its files and removes the old ones within this time, in either order.
const COMPACTION_DURATION_MAX: Duration = Duration::from_secs(600);

/// A second split without rows. It holds back the watermark while several files of one listing are read,
/// because they may overlap in time.
const BACKLOG: u32 = 1;

/// Reads one subtask's files of a watched directory, and presents them to the task as a single split.
pub struct WatchedDirectoryReader {
    table: String,
    files: Arc<FileRows>,
    digester: Digester,
    policy: LossPolicy,
    subtask: Subtask,
    interval: Duration,
    /// How long the next listing may wait, if that is more than `interval`.
    pause: Duration,
    /// The read progress of this subtask's buckets, created on first use.
    buckets: BTreeMap<u8, Bucket>,
    /// The files still to read, in order.
    queue: VecDeque<TableFile>,
    /// The size of the files in `queue`, and of the one being read.
    unfinished_bytes: u64,
    /// The rows and bytes of the files read so far, from which the rows of the others are estimated.
    finished: (u64, u64),
    step: Step,
    limit: BatchLimit,
    /// Whether `SourceEvent::Begin` was emitted for the split with the rows.
    started: bool,
    has_backlog: bool,
    /// Whether `SourceEvent::Idle` was emitted for the latest listing.
    idle: bool,
    listing_started: Instant,
    failing_since: Option<Instant>,
    /// Since when the reader waits for finished files that may be half rewritten.
    rewriting_since: Option<Instant>,
    /// When a listing last had new files, and when one last lacked finished files.
    added_at: Option<Instant>,
    removed_at: Option<Instant>,
    has_warned_of_compaction: bool,
}

/// The reader's current state. It owns the pending future, which makes `next` cancel safe.
enum Step {
    Waiting(Pin<Box<Sleep>>),
    Listing(BoxFuture<'static, Result<ListingOutcome>>),
    Opening(TableFile, BoxFuture<'static, Result<(FileStatus, Rows)>>),
    Reading(TableFile, Reading, Rows),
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
    let mut lacks_versions = false;
    for position in request.restored.into_iter().flatten() {
        let (number, bucket) = Bucket::decode(position)?;
        lacks_versions |= bucket.lacks_versions();
        if is_own(number, request.subtask) {
            buckets.insert(number, bucket);
        }
    }
    let mut reader = WatchedDirectoryReader {
        table: request.scan.table.path.table.clone(),
        files: Arc::new(FileRows::new(file_systems, runtime, &request)?),
        digester: Digester::new(&request.schema, &metadata::constant_columns(&request.scan.table))?,
        policy: LossPolicy::of(&request.scan.table),
        subtask: request.subtask,
        interval,
        pause: Duration::ZERO,
        buckets,
        queue: VecDeque::new(),
        unfinished_bytes: 0,
        finished: (0, 0),
        step: Step::Waiting(Box::pin(sleep(interval))),
        limit: BatchLimit::default(),
        started: false,
        has_backlog: false,
        idle: false,
        listing_started: Instant::now(),
        failing_since: None,
        rewriting_since: None,
        added_at: None,
        removed_at: None,
        has_warned_of_compaction: false,
    };
    if lacks_versions && request.subtask.index == 0 {
        reader.policy.possible(
            "the restored state is from an earlier release and lacks the sizes of the finished files, so rows \
             that were appended to them are not read; deliver any such rows in a new file",
        );
    }
    // List at once, so that existing files hold back the watermark from the start in every subtask.
    let look = reader.files.look().await?;
    reader.apply(look)?;
    reader.advance();
    Ok(Box::new(reader))
}

impl WatchedDirectoryReader {
    fn apply(&mut self, look: ListingOutcome) -> Result<()> {
        self.pause = Duration::ZERO;
        match look {
            ListingOutcome::Changed { existing, new } => self.apply_change(&existing, new)?,
            ListingOutcome::Unchanged { pause } => self.pause = pause,
        }
        Ok(())
    }

    /// Queues this subtask's unread files among those `found`, and forgets the deleted ones.
    fn apply_change(&mut self, existing: &HashSet<FileId>, found: Vec<FileStatus>) -> Result<()> {
        // The first listing finds all files, and only their own subtask knows which are new.
        let may_have_new_files = (self.started || self.subtask.parallelism > 1) && !found.is_empty();
        let mut new = Vec::new();
        for status in found {
            let id = FileId::of(&status.path);
            if is_own(id.bucket(), self.subtask)
                && is_unread(&status, self.buckets.entry(id.bucket()).or_default(), &self.policy)
            {
                new.push(self.files.describe(status)?);
            }
        }
        if may_have_new_files || !new.is_empty() {
            self.added_at = Some(Instant::now());
        }
        for bucket in self.buckets.values_mut() {
            if bucket.retain(existing) {
                self.removed_at = Some(Instant::now());
            }
            if let Some(file) =
                bucket.partly_read().filter(|file| !existing.contains(&FileId::of(&file.path)))
            {
                let PartlyReadFile { path, rows, .. } = file;
                self.policy.possible(format!(
                    "`{path}` was removed after {rows} of its rows were read; going on without the rest"
                ));
                bucket.given(PartlyReadFile { was_removed: true, ..file.clone() });
            }
        }
        // Archiving old files while new ones arrive looks the same, so this cannot fail the job.
        let is_recent = |time: Option<Instant>| time.is_some_and(|it| it.elapsed() < COMPACTION_DURATION_MAX);
        if is_recent(self.added_at)
            && is_recent(self.removed_at)
            && !std::mem::replace(&mut self.has_warned_of_compaction, true)
        {
            self.policy.possible(
                "files that were read have gone while new ones came; if that was a compaction, their rows are \
                 read twice; use a Hive or Iceberg table for data that is compacted",
            );
        }
        // Partly read files come first, as they did before the restore.
        new.sort_by_cached_key(|file| {
            (self.progress_of(file).is_none(), file.status.modified_ms, file.status.path.clone())
        });
        self.unfinished_bytes = new.iter().map(|file| file.status.bytes).sum();
        self.queue = new.into();
        Ok(())
    }

    fn progress_of(&self, file: &TableFile) -> Option<&PartlyReadFile> {
        let path = &file.status.path;
        self.buckets.get(&FileId::of(path).bucket())?.progress_of(path)
    }

    /// Starts opening the next queued file, or schedules the next listing.
    fn advance(&mut self) {
        let Some(file) = self.queue.pop_front() else {
            self.rewriting_since = None;
            self.step = Step::Waiting(Box::pin(sleep(until_next(stretched(self.interval, self.pause)))));
            return;
        };
        let (files, opened) = (Arc::clone(&self.files), file.clone());
        self.step = Step::Opening(file, Box::pin(async move { files.open(opened).await }));
    }

    /// Leaves a file that has changed while it was read. The next listing queues its new version.
    fn list_again(&mut self, url: &str) {
        tracing::info!("`{url}` has changed while it was read; listing the directory again");
        let files = Arc::clone(&self.files);
        let pause = self.interval.min(Duration::from_secs(1));
        self.step = Step::Listing(Box::pin(async move {
            sleep(pause).await;
            files.forget_listing().await;
            files.look().await
        }));
    }

    /// Goes on after an error of the current file, unless it stands for rows that are lost or changed.
    fn handle_error(&mut self, error: Error) -> Result<()> {
        let (file, modified_ms) = match &self.step {
            Step::Opening(file, _) => (file, file.status.modified_ms),
            Step::Reading(file, reading, _) => (file, reading.modified_ms()),
            Step::Waiting(_) | Step::Listing(_) => return Err(error),
        };
        let url = self.files.url(file);
        let id = FileId::of(&file.status.path);
        let was_finished = self.buckets.get(&id.bucket()).is_some_and(|bucket| bucket.finished(id).is_some());
        if matches!(error, Error::NotFound { .. } | Error::Vanished { .. }) {
            if !was_finished {
                return Err(Error::Invalid(format!(
                    "`{url}` was deleted from the watched directory before it was fully read; restore the job to \
                     go on without it, and leave files in place until they are read"
                )));
            }
            self.policy.possible(format!(
                "`{url}` was read, modified and then removed; if it had gained rows, put it back"
            ));
            self.unfinished_bytes -= file.status.bytes;
            self.advance();
        } else if FileChanged::behind(&error).is_some()
            || (was_finished && self.waits_for_rewrite(modified_ms))
        {
            self.list_again(&url);
        } else {
            return Err(error);
        }
        Ok(())
    }

    fn waits_for_rewrite(&mut self, modified_ms: i64) -> bool {
        age(modified_ms).is_none_or(|age| age < REWRITE_PAUSE_MAX)
            && self.rewriting_since.get_or_insert_with(Instant::now).elapsed() < REWRITE_TIMEOUT
    }

    fn listed(&mut self, look: Result<ListingOutcome>) -> Result<()> {
        match look {
            Ok(look) => {
                self.failing_since = None;
                self.apply(look)?;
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

    /// Records the progress that a batch, or the end of the file, makes. Returns the rows not emitted before.
    fn read(&mut self, batch: Option<RecordBatch>) -> Result<Option<RecordBatch>> {
        let Step::Reading(file, reading, _) = &mut self.step else { return Ok(None) };
        let id = FileId::of(&file.status.path);
        let bucket = self.buckets.entry(id.bucket()).or_default();
        let verdict = match batch {
            Some(batch) => reading.unread(&batch, &self.digester)?,
            None => reading.end()?,
        };
        match verdict {
            NextStep::Emit(batch) => {
                bucket.given(reading.progress());
                return Ok(Some(batch));
            }
            NextStep::Skip => return Ok(None),
            NextStep::Finish => {
                reading.finish(bucket);
                self.unfinished_bytes -= file.status.bytes;
                self.finished = (self.finished.0 + reading.rows(), self.finished.1 + file.status.bytes);
            }
            NextStep::StartOver => {
                bucket.forget(id);
                self.queue.push_front(file.clone());
            }
        }
        self.advance();
        Ok(None)
    }

    /// Returns the next change of a split's status, if one is due.
    fn status_event(&mut self) -> Option<SourceEvent> {
        let waits = matches!(self.step, Step::Waiting(_));
        // A sole reader is never idle: other tables' event time would pass the rows of its next file.
        let is_alone = self.subtask.parallelism == 1;
        if !std::mem::replace(&mut self.started, true) {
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
        let is_caught_up = !is_alone && waits && self.failing_since.is_none();
        (is_caught_up && !std::mem::replace(&mut self.idle, true)).then_some(SourceEvent::Idle { split: 0 })
    }
}

/// Doubles `interval` as often as `pause` allows, so that subtasks with different pauses still meet.
fn stretched(interval: Duration, pause: Duration) -> Duration {
    let doubled =
        |interval: &Duration| interval.checked_mul(2).filter(|next| next > interval && *next <= pause);
    std::iter::successors(Some(interval), doubled).last().unwrap_or(interval)
}

/// Returns the time until the next multiple of `interval` on the wall clock. Subtasks list at the same
/// instants, so that files which arrive together are read together.
fn until_next(interval: Duration) -> Duration {
    let interval_ns = interval.as_nanos().max(1);
    let now_ns = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
    Duration::from_nanos((interval_ns - now_ns % interval_ns) as u64)
}

fn divided(rows: Rows, limit: BatchLimit, mut skipped: u64) -> Rows {
    let parts = rows.map_ok(move |batch| {
        let count = batch.num_rows() as u64;
        let parts = limit.parts(batch, skipped);
        skipped = skipped.saturating_sub(count);
        stream::iter(parts.map(|(_, part)| Ok::<_, Error>(part)))
    });
    parts.try_flatten().boxed()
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
                    self.idle = false;
                    self.listing_started = Instant::now();
                    let files = Arc::clone(&self.files);
                    self.step = Step::Listing(Box::pin(async move { files.look().await }));
                }
                Step::Listing(listing) => {
                    let listed = listing.await;
                    self.listed(listed)?;
                }
                Step::Opening(file, opening) => {
                    let (status, rows) = match opening.await {
                        Ok(opened) => opened,
                        Err(error) => {
                            self.handle_error(error)?;
                            continue;
                        }
                    };
                    let file = file.clone();
                    let bucket = self.buckets.entry(FileId::of(&file.status.path).bucket()).or_default();
                    let reading = Reading::new(status, bucket, &self.digester, self.policy.clone());
                    let rows = divided(rows, self.limit.clone(), reading.rows_to_skip());
                    self.step = Step::Reading(file, reading, rows);
                }
                Step::Reading(_, _, rows) => {
                    let batch = rows.next().await.transpose();
                    match batch.and_then(|batch| self.read(batch)) {
                        Ok(Some(batch)) => return Ok(Some(SourceEvent::Rows { split: 0, batch })),
                        Ok(None) => {}
                        Err(error) => self.handle_error(error)?,
                    }
                }
            }
        }
    }

    fn may_be_idle(&self, _split: u32, _timeout: Duration) -> bool {
        !self.has_backlog
    }

    fn limit_batch_rows(&mut self, rows: usize) {
        self.limit.set(rows);
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let positions = self.buckets.iter().map(|(number, bucket)| bucket.position(&self.table, *number));
        positions.filter_map(Result::transpose).collect()
    }

    fn poll_started(&self) -> Option<std::time::Instant> {
        (self.subtask.parallelism > 1).then(|| self.listing_started.into_std())
    }

    fn skipped(&self) -> Option<Count> {
        Some(self.files.skipped.clone())
    }

    /// Estimates the unread rows of the latest listing, which takes one finished file to go by.
    fn backlog_rows(&self) -> Option<u64> {
        if self.unfinished_bytes == 0 {
            return Some(0);
        }
        let (rows, bytes) = self.finished;
        let unfinished_rows =
            (u128::from(self.unfinished_bytes) * u128::from(rows)).checked_div(bytes.into())?;
        let read = if let Step::Reading(_, reading, _) = &self.step { reading.rows() } else { 0 };
        Some((unfinished_rows as u64).saturating_sub(read))
    }
}
