//! Reads a table in a streaming job: one snapshot, and with the option `streaming` the appends after it.
//!
//! Files are hashed into a fixed number of buckets, each with its own cursor. Every subtask polls the catalog
//! and reads its own buckets, so a restore may have another parallelism.

use std::{
    collections::{BTreeMap, VecDeque},
    time::{Duration, Instant},
};

use async_trait::async_trait;
use futures::{StreamExt, TryStreamExt, stream, stream::BoxStream};
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    Environment,
    batch_limit::BatchLimit,
    error::{Error, Result},
    options::TableOptions,
    source::{OpenReader, SourceEvent, SourceReader, SplitPosition},
};
use thalweg_files::file_list::{DataFile, FileReader, FileRows};
use tokio::sync::watch;
use xxhash_rust::xxh3::xxh3_64;

use super::{
    columns::ResolvedColumns,
    cursor::{Increment, StreamCursor, appended_entries},
    file_set::{FileSet, matching_entries},
    predicate::Predicate,
};
use crate::{
    delete_index::DeleteIndex,
    manifest::entry::{FileContent, ManifestEntry},
    pin::head,
    s3,
    table::Table,
};

/// The highest parallelism of a stream. Checkpoints depend on it.
pub const BUCKETS: u32 = 128;
const MONITOR_INTERVAL: Duration = Duration::from_secs(10);
/// The split that has the rows.
const ROWS: u32 = 0;
/// A split without rows, which holds back the watermark while files are waiting.
const BACKLOG: u32 = 1;

/// What planning fixes for all subtasks.
#[derive(Serialize, Deserialize)]
pub struct StreamPlan {
    pub columns: ResolvedColumns,
    pub predicate: Predicate,
    pub start: StreamCursor,
}

type Cursors = BTreeMap<u32, StreamCursor>;

/// Opens one subtask's reader.
pub async fn open_reader(env: &Environment, request: OpenReader<'_>) -> Result<Box<dyn SourceReader>> {
    let OpenReader { scan, batch_rows, subtask, restored, .. } = request;
    let undecodable =
        |error| Error::Internal(format!("the position of an Iceberg stream cannot be decoded: {error}"));
    let StreamPlan { columns, predicate, start } =
        serde_json::from_slice(&scan.taken).map_err(undecodable)?;
    let mut cursors = Cursors::new();
    for bucket in (0..BUCKETS).filter(|bucket| bucket % subtask.parallelism == subtask.index) {
        let stored = restored.into_iter().flatten().find(|stored| stored.split == split_name(bucket));
        let stored =
            stored.map(|stored| serde_json::from_slice(&stored.position)).transpose().map_err(undecodable)?;
        cursors.insert(bucket, stored.unwrap_or_else(|| start.clone()));
    }
    let (poll_sender, poll_receiver) = watch::channel(Instant::now());
    let table = Table::load(env, &scan.table).await?;
    let follower = ReadPlanner {
        steps: VecDeque::from([ReadStep::Event(SourceEvent::Begin {
            split: ROWS,
            name: table.name.to_string(),
        })]),
        env: s3::environment(env, &scan.table)?,
        options: scan.table.options.clone(),
        projection: scan
            .projection
            .clone()
            .unwrap_or_else(|| (0..scan.table.readable_columns().count()).collect()),
        is_alone: subtask.parallelism == 1,
        cursors: cursors.clone(),
        state: ReaderState::Polled,
        poll_started: poll_sender,
        table,
        columns,
        predicate,
        batch_rows,
    };
    let poll_started = (follower.follows() && !follower.is_alone).then_some(poll_receiver);
    let steps = stream::try_unfold(follower, |mut follower| async move {
        Ok::<_, Error>(follower.next_step().await?.map(|step| (step, follower)))
    });
    let limit = BatchLimit::default();
    let shared = limit.clone();
    let steps = steps.map_ok(move |step: ReadStep| step.run(&shared));
    Ok(Box::new(SnapshotReader {
        limit,
        has_backlog: false,
        cursors,
        poll_started,
        progress: steps.try_flatten().boxed(),
    }))
}

fn split_name(bucket: u32) -> String {
    format!("bucket-{bucket}")
}

fn bucket_of(path: &str) -> u32 {
    (xxh3_64(path.as_bytes()) % u64::from(BUCKETS)) as u32
}

/// An event, and the cursors that move with it.
type Progress = (Option<SourceEvent>, Cursors);

/// Keeps the pending work in a stream, which makes `next` cancel safe.
struct SnapshotReader {
    limit: BatchLimit,
    has_backlog: bool,
    cursors: Cursors,
    poll_started: Option<watch::Receiver<Instant>>,
    progress: BoxStream<'static, Result<Progress>>,
}

#[async_trait]
impl SourceReader for SnapshotReader {
    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        while let Some((event, moved)) = self.progress.try_next().await? {
            self.cursors.extend(moved);
            match event {
                Some(SourceEvent::Begin { split: BACKLOG, .. }) => self.has_backlog = true,
                Some(SourceEvent::End { split: BACKLOG }) => self.has_backlog = false,
                _ => {}
            }
            if event.is_some() {
                return Ok(event);
            }
        }
        Ok(None)
    }

    fn poll_started(&self) -> Option<Instant> {
        self.poll_started.as_ref().map(|started| *started.borrow())
    }

    fn may_be_idle(&self, _split: u32, _timeout: Duration) -> bool {
        !self.has_backlog
    }

    fn limit_batch_rows(&mut self, rows: usize) {
        self.limit.set(rows);
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let position = |(bucket, cursor): (&u32, &StreamCursor)| SplitPosition {
            split: split_name(*bucket),
            position: serde_json::json!(cursor).to_string().into(),
        };
        Ok(self.cursors.iter().map(position).collect())
    }
}

/// Turns the table's unread snapshots into steps, one snapshot at a time.
struct ReadPlanner {
    env: Environment,
    table: Table,
    options: BTreeMap<String, String>,
    columns: ResolvedColumns,
    predicate: Predicate,
    projection: Vec<usize>,
    batch_rows: usize,
    is_alone: bool,
    /// The cursors as they will be after the `steps`.
    cursors: Cursors,
    steps: VecDeque<ReadStep>,
    state: ReaderState,
    poll_started: watch::Sender<Instant>,
}

/// What the reader does next: emit an event, read a file, or move the cursors of finished buckets.
enum ReadStep {
    Event(SourceEvent),
    Read { increment: Increment, reader: FileReader, file: DataFile, from: u64 },
    Move(Cursors),
}

#[derive(Clone, Copy, PartialEq)]
enum ReaderState {
    Polled,
    CatchingUp,
    CaughtUp,
    Ended,
}

impl ReadStep {
    fn run(self, limit: &BatchLimit) -> BoxStream<'static, Result<Progress>> {
        match self {
            Self::Event(event) => stream::iter([Ok((Some(event), Cursors::new()))]).boxed(),
            Self::Move(cursors) => stream::iter([Ok((None, cursors))]).boxed(),
            Self::Read { increment, reader, file, from } => {
                let path = file.url.clone();
                let rows = reader.with_limit(limit).read(file, from);
                let progress = rows.map_ok(move |FileRows { batch, next_position }| {
                    let cursor =
                        StreamCursor::Within { increment, path: path.clone(), position: next_position };
                    (
                        Some(SourceEvent::Rows { split: ROWS, batch }),
                        Cursors::from([(bucket_of(&path), cursor)]),
                    )
                });
                progress.boxed()
            }
        }
    }
}

impl ReadPlanner {
    async fn next_step(&mut self) -> Result<Option<ReadStep>> {
        while self.steps.is_empty() && self.state != ReaderState::Ended {
            self.plan().await?;
        }
        Ok(self.steps.pop_front())
    }

    fn follows(&self) -> bool {
        TableOptions(&self.options).is_set("streaming")
    }

    /// Returns each bucket's next increment, after the number of snapshots that follow that increment.
    fn unread(&self) -> Result<Vec<(usize, u32, Increment)>> {
        if !self.follows() {
            let begun = self.cursors.iter().filter_map(|(bucket, cursor)| match cursor {
                StreamCursor::Within { increment, .. } => Some((0, *bucket, *increment)),
                StreamCursor::After(_) => None,
            });
            return Ok(begun.collect());
        }
        let head = head(&self.table, TableOptions(&self.options).text("branch"))?;
        let (history, mut unread) = (self.table.metadata().ancestors(head), Vec::new());
        for (bucket, cursor) in &self.cursors {
            unread.extend(
                cursor.next(&self.table, &history)?.map(|(increment, later)| (later, *bucket, increment)),
            );
        }
        Ok(unread)
    }

    /// Queues the oldest increment that a bucket has not read, or else waits for a new one.
    async fn plan(&mut self) -> Result<()> {
        let waiting = self.unread()?;
        let Some((.., oldest)) = waiting.iter().max_by_key(|(later, ..)| *later).copied() else {
            return self.wait().await;
        };
        let buckets =
            waiting.into_iter().filter(|(.., increment)| *increment == oldest).map(|(_, bucket, _)| bucket);
        let finished: Cursors =
            buckets.map(|bucket| (bucket, StreamCursor::After(Some(oldest.snapshot)))).collect();
        let reads = self.reads(oldest, &finished).await?;
        if !reads.is_empty()
            && std::mem::replace(&mut self.state, ReaderState::CatchingUp) != ReaderState::CatchingUp
        {
            let name = format!("unread files of {}", self.table.name);
            self.steps.push_back(ReadStep::Event(SourceEvent::Begin { split: BACKLOG, name }));
        }
        self.cursors.extend(finished.clone());
        self.steps.extend(reads.into_iter().chain([ReadStep::Move(finished)]));
        Ok(())
    }

    async fn wait(&mut self) -> Result<()> {
        let before = std::mem::replace(&mut self.state, ReaderState::CaughtUp);
        if before == ReaderState::CaughtUp {
            let interval = TableOptions(&self.options).value("monitor-interval").unwrap_or(MONITOR_INTERVAL);
            tokio::time::sleep(interval.max(Duration::from_millis(10))).await;
            self.state = ReaderState::Polled;
            self.poll_started.send_replace(Instant::now());
            return self.table.refresh().await;
        }
        if before == ReaderState::CatchingUp {
            self.steps.push_back(ReadStep::Event(SourceEvent::End { split: BACKLOG }));
        }
        if !self.follows() {
            self.state = ReaderState::Ended;
            self.steps.push_back(ReadStep::Event(SourceEvent::End { split: ROWS }));
            return Ok(());
        }
        // A sole reader is never idle: other tables' event time would pass the rows of its next snapshot.
        if !self.is_alone {
            self.steps.push_back(ReadStep::Event(SourceEvent::Idle { split: ROWS }));
        }
        Ok(())
    }

    /// Returns a step for each unread file of the increment in these buckets.
    async fn reads(&self, increment: Increment, buckets: &Cursors) -> Result<Vec<ReadStep>> {
        let entries = self.entries(increment).await?;
        let first_row = |path: &str| match self
            .cursors
            .get(&bucket_of(path))
            .filter(|_| buckets.contains_key(&bucket_of(path)))?
        {
            StreamCursor::Within { path: reached, position, .. } if path == reached => Some(*position),
            StreamCursor::Within { path: reached, .. } if path < reached.as_str() => None,
            _ => Some(0),
        };
        let is_unread = |entry: &&ManifestEntry| {
            entry.file.content == FileContent::Data && first_row(&entry.file.path).is_some()
        };
        let mut data: Vec<_> = entries.iter().filter(is_unread).collect();
        data.sort_by_key(|entry| &entry.file.path);
        let metadata = self.table.metadata();
        let files = FileSet::new(metadata, &self.columns, &data, &DeleteIndex::new(metadata, &entries))?;
        let (reader, files) = files.open(&self.env, self.projection.clone(), self.batch_rows)?;
        let read = |file: DataFile| ReadStep::Read {
            increment,
            reader: reader.clone(),
            from: first_row(&file.url).unwrap_or(0),
            file,
        };
        Ok(files.into_iter().map(read).collect())
    }

    async fn entries(&self, Increment { snapshot, is_whole }: Increment) -> Result<Vec<ManifestEntry>> {
        if is_whole {
            return matching_entries(&self.table, Some(snapshot), &self.predicate).await;
        }
        appended_entries(&self.table, snapshot, TableOptions(&self.options)).await
    }
}
