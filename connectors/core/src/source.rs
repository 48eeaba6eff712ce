//! The source interfaces: a scan reads its splits to their end, and a reader serves a streaming job.
//!
//! A streaming task opens a reader for its subtask and polls it for events. Checkpoints store the position of
//! every split. On restore, each reader receives the positions of all subtasks and picks its own splits, so
//! the parallelism may change.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use async_trait::async_trait;
use bytes::Bytes;
use datafusion::{execution::TaskContext, physical_plan::metrics::Count};
use serde::{Deserialize, Serialize};
use thalweg_graph::{JobId, change_log::ChangeLogMetrics, source::Split};
use thalweg_plan::exec::ConnectorScan;
use tokio::sync::watch;

use crate::error::Result;
pub use crate::fetch_interval::FetchInterval;

/// The arguments for opening a scan.
pub struct OpenScan<'a> {
    /// The table, with its projection and pushed-down filters.
    pub scan: &'a ConnectorScan,
    pub splits: &'a [Split],
    /// The schema of the emitted batches.
    pub schema: SchemaRef,
    pub context: &'a Arc<TaskContext>,
    /// Counts the malformed records and files that the scan skips.
    pub skipped: Count,
}

/// Identifies one source subtask among those that read a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Subtask {
    /// Counted from zero.
    pub index: u32,
    pub parallelism: u32,
}

/// The arguments for opening a source reader.
pub struct OpenReader<'a> {
    /// The table, with its projection and pushed-down filters.
    pub scan: &'a ConnectorScan,
    /// The schema of the emitted batches.
    pub schema: SchemaRef,
    /// The maximum number of rows per batch.
    pub batch_rows: usize,
    /// Connectors that discover splits at run time use this to pick their own.
    pub subtask: Subtask,
    /// The splits that the planner assigned to this subtask. Empty if they are discovered at run time.
    pub splits: &'a [Split],
    /// The checkpointed positions of all subtasks' splits. `None` if the job is not restored.
    pub restored: Option<&'a [SplitPosition]>,
}

/// The arguments for opening the one reader of a database's log. Its split `n` has the changes of table `n`.
pub struct OpenChangeLog<'a> {
    pub job: JobId,
    /// At least one table, all with the same `ChangeLogId`.
    pub tables: Vec<LoggedTable>,
    /// The maximum number of rows per batch.
    pub batch_rows: usize,
    /// The checkpointed positions. `None` if the job is not restored.
    pub restored: Option<&'a [SplitPosition]>,
    /// Takes what the task's metrics show of the reader.
    pub metrics: watch::Sender<ChangeLogMetrics>,
}

/// One of the tables that a job reads from a log.
#[derive(Debug, Clone)]
pub struct LoggedTable {
    pub scan: ConnectorScan,
    /// The schema of the emitted batches, without their weight column.
    pub schema: SchemaRef,
    /// How long the table must have no changes to become idle. With `None`, it never does.
    pub idle_timeout: Option<Duration>,
}

/// The checkpointed read position of one split.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SplitPosition {
    /// A name such as `orders-3`, which is stable across attempts and parallelisms.
    pub split: String,
    /// The connector's encoding of where to resume. Connectors must be able to decode what older builds
    /// wrote.
    pub position: Bytes,
}

/// An event from a source reader. The reader numbers its splits from zero, in the order of their `Begin`
/// events.
#[derive(Debug, Clone)]
pub enum SourceEvent {
    /// Registers a split. It holds back the watermark until it emits rows or becomes idle.
    Begin { split: u32, name: String },
    /// A non-empty batch from one split.
    Rows { split: u32, batch: RecordBatch },
    /// The split has no data at the moment. The watermark stops waiting for it, unless an idle timeout is
    /// configured, which then applies instead.
    Idle { split: u32 },
    /// The split has emitted all its rows. A later `Begin` may reuse its number.
    End { split: u32 },
    /// The snapshot of a log's table begins or ends. The watermark waits for it, because its rows are in the order
    /// of keys, not of time.
    Snapshot { split: u32, is_running: bool },
}

/// Reads one subtask's splits of a table.
#[async_trait]
pub trait SourceReader: Send {
    /// Called before the first event, with the time between the job's checkpoints, if it takes any.
    fn start(&mut self, _checkpoint_interval: Option<Duration>) -> Result<()> {
        Ok(())
    }

    /// Called before the first event if the job prefers fuller batches. Whenever the reader has caught up, it
    /// should then read nothing until [`FetchInterval::next_fetch`].
    fn set_fetch_interval(&mut self, _interval: FetchInterval) {}

    /// Returns whether a split that has emitted no rows for `timeout` had none for that long. Rows may have waited
    /// behind other splits or under backpressure, and would be late if the split became idle.
    fn may_be_idle(&self, _split: u32, _timeout: Duration) -> bool {
        true
    }

    /// Returns whether the reader has emitted all rows that it knows of. With a fetch interval, the task then
    /// flushes its output, so that these rows do not wait twice.
    fn has_caught_up(&self) -> bool {
        false
    }

    /// Returns whether the rows so far are only a part of a transaction. A barrier then waits for the rest, and the
    /// event with the last rows must make this `false`.
    fn is_within_transaction(&self) -> bool {
        false
    }

    /// Waits for the next event, or returns `None` at the end of the input. Must be cancel safe.
    async fn next(&mut self) -> Result<Option<SourceEvent>>;

    /// Asks for at most `rows` in each further batch, which is from 1 to [`OpenReader::batch_rows`]. A barrier
    /// waits for a whole batch, so a reader that ignores this delays checkpoints behind a slow sink.
    fn limit_batch_rows(&mut self, _rows: usize) {}

    /// Returns the positions just after the events returned so far, for all started splits, including
    /// finished ones.
    fn positions(&self) -> Result<Vec<SplitPosition>>;

    /// Returns the live count of the malformed records and files that the reader has skipped, if it keeps one.
    fn skipped(&self) -> Option<Count> {
        None
    }

    /// Returns about how many rows have arrived and are still to be read, if the reader can tell. The
    /// autoscaler follows this. It is called after every event, so it must be cheap.
    fn backlog_rows(&self) -> Option<u64> {
        None
    }

    /// Returns when the latest poll began, if several subtasks poll one table and each reads its share.
    ///
    /// Such a reader returns a time from the start, and emits [`SourceEvent::Idle`] after the rows of every
    /// poll. A watermark is then emitted only when all subtasks have polled after it was reached.
    fn poll_started(&self) -> Option<Instant> {
        None
    }

    /// Called when the checkpoint with these positions has completed, for example to commit offsets.
    async fn checkpoint_completed(&mut self, _positions: &[SplitPosition]) -> Result<()> {
        Ok(())
    }

    /// Called when the job stops with a savepoint, before the savepoint takes its [`positions`](Self::positions).
    /// The reader then gets no further call for an event or for a completed checkpoint.
    fn stop(&mut self) {}
}
