//! A sink writer that buffers rows, and flushes them by count, size or time, and at each checkpoint.
//!
//! A background task does the flushes, so the writer's task goes on computing meanwhile.

use std::{sync::Arc, time::Duration};

use arrow::{
    array::RecordBatch,
    datatypes::{Schema, SchemaRef},
    util::display::array_value_to_string,
};
use async_trait::async_trait;
use thalweg_connector_core::{
    error::{Error, Result},
    lease::Lease,
    throughput::FlushLimit,
    writer::{SinkOutcome, SinkWriter},
};
use thalweg_graph::{
    CheckpointId, FailureKind,
    table::{Committable, TableDescriptor},
};
use thalweg_net::Backoff;
use thalweg_plan::stream::changelog::without_weight;
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::{Instant, sleep_until},
};

use crate::{changes::Changes, write_order::WriteOrder};

/// The number of batches that can queue during a flush before the task is backpressured.
const QUEUED_BATCHES_MAX: usize = 2;

/// The longest delay between two retries.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

/// The length at which a row is truncated in an error.
const ROW_CHARACTERS_MAX: usize = 300;

/// When a buffer is flushed, and how a failed flush is retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FlushOptions {
    /// A batch is not divided, so a flush may have more rows.
    pub max_rows: usize,
    /// The memory of the buffered rows.
    pub max_bytes: usize,
    /// The longest time that a row stays buffered.
    pub interval: Option<Duration>,
    pub max_retries: u64,
    /// The delay before the first retry. It doubles with each further retry.
    pub retry_delay: Duration,
}

impl FlushOptions {
    /// Returns how long a row may stay buffered between checkpoints.
    pub fn delay(&self) -> Duration {
        if self.max_rows <= 1 { Duration::ZERO } else { self.interval.unwrap_or(Duration::MAX) }
    }
}

impl Default for FlushOptions {
    fn default() -> Self {
        Self {
            max_rows: 5_000,
            max_bytes: 16 << 20,
            interval: Some(Duration::from_secs(1)),
            max_retries: 3,
            retry_delay: Duration::from_millis(200),
        }
    }
}

/// The database's side of a [`BufferedWriter`].
#[async_trait]
pub trait FlushTarget: Send + 'static {
    /// Writes the changes, and returns the number of bytes sent. Unless an error is deterministic, the call is
    /// repeated with the same changes, and must then reconnect if need be. So is a call that was dropped
    /// because the worker's lease expired.
    async fn write(&mut self, changes: &Changes) -> Result<u64>;

    /// Returns `Some` if the table may refuse changes that are sorted by key, and accept them in their order.
    fn write_order(&self) -> Option<WriteOrder> {
        None
    }

    /// Returns whether the database refuses these rows, without changing the table. A target whose errors
    /// already name the row keeps the default.
    async fn rejects(&mut self, _rows: &RecordBatch) -> bool {
        false
    }

    /// Ends a checkpoint, or with `None` the input, after all rows before it were written. Returns what is
    /// left to commit. It is not retried.
    async fn prepare(&mut self, _checkpoint: Option<CheckpointId>) -> Result<Option<Committable>> {
        Ok(None)
    }
}

/// Returns the columns to write, which are those of `schema` without the weight, and the indices of the
/// primary key among them.
pub fn written_columns(table: &TableDescriptor, schema: &Schema) -> Result<(SchemaRef, Vec<usize>)> {
    let schema = without_weight(&Arc::new(schema.clone()));
    let index = |name: &String| schema.index_of(name).map_err(|error| Error::Rows(error.into()));
    let key = table.primary_key.iter().map(index).collect::<Result<_>>()?;
    Ok((schema, key))
}

/// Formats one row as `(name = value, ...)`, cut to a length that suits an error.
pub fn format_row(rows: &RecordBatch, row: usize) -> String {
    let schema = rows.schema();
    let cells = schema.fields().iter().zip(rows.columns()).map(|(field, column)| {
        let value = match column.is_null(row) {
            true => "NULL".to_owned(),
            false => array_value_to_string(column, row).unwrap_or_default(),
        };
        format!("{} = {value}", field.name())
    });
    let text = cells.collect::<Vec<_>>().join(", ");
    match text.char_indices().nth(ROW_CHARACTERS_MAX) {
        Some((end, _)) => format!("({}...)", &text[..end]),
        None => format!("({text})"),
    }
}

enum Command {
    Rows(RecordBatch),
    Prepare(CheckpointId, oneshot::Sender<Option<Committable>>),
    Finish,
}

/// Writes rows to a [`FlushTarget`].
#[derive(Debug)]
pub struct BufferedWriter {
    commands: mpsc::Sender<Command>,
    /// The buffer's task, which is aborted when the writer is dropped.
    task: JoinSet<Result<SinkOutcome>>,
}

impl BufferedWriter {
    /// Starts the buffer's task. `columns` and `key` are as from [`written_columns`]. With an empty `key`,
    /// rows are not compacted.
    pub fn start(
        table: &TableDescriptor,
        (columns, key): (SchemaRef, Vec<usize>),
        options: FlushOptions,
        target: impl FlushTarget,
    ) -> Box<dyn SinkWriter> {
        let (table, target) = (table.path.to_string(), Box::new(target));
        let buffer = Buffer {
            table,
            columns,
            key,
            options,
            target,
            lease: Lease::current(),
            pending: Pending::default(),
            limit: FlushLimit::default(),
            bytes_written: 0,
        };
        let (commands, receiver) = mpsc::channel(QUEUED_BATCHES_MAX);
        let mut task = JoinSet::new();
        task.spawn(buffer.run(receiver));
        Box::new(Self { commands, task })
    }

    async fn send(&mut self, command: Command) -> Result<()> {
        match self.commands.send(command).await {
            Ok(()) => Ok(()),
            Err(_) => Err(self.failure().await),
        }
    }

    async fn failure(&mut self) -> Error {
        outcome(&mut self.task).await.err().unwrap_or_else(stopped)
    }
}

async fn outcome(task: &mut JoinSet<Result<SinkOutcome>>) -> Result<SinkOutcome> {
    task.join_next().await.and_then(Result::ok).unwrap_or_else(|| Err(stopped()))
}

fn stopped() -> Error {
    Error::Internal("the task that flushes a sink's rows has stopped".to_owned())
}

#[async_trait]
impl SinkWriter for BufferedWriter {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        self.send(Command::Rows(batch)).await
    }

    async fn prepare(&mut self, checkpoint: CheckpointId) -> Result<Option<Committable>> {
        let (done, prepared) = oneshot::channel();
        self.send(Command::Prepare(checkpoint, done)).await?;
        match prepared.await {
            Ok(committable) => Ok(committable),
            Err(_) => Err(self.failure().await),
        }
    }

    async fn finish(mut self: Box<Self>) -> Result<SinkOutcome> {
        self.send(Command::Finish).await?;
        outcome(&mut self.task).await
    }

    async fn abort(mut self: Box<Self>) {
        self.task.shutdown().await;
    }
}

#[derive(Default)]
struct Pending {
    batches: Vec<RecordBatch>,
    rows: usize,
    bytes: usize,
    /// When the oldest row arrived.
    since: Option<Instant>,
}

struct Buffer {
    table: String,
    columns: SchemaRef,
    key: Vec<usize>,
    options: FlushOptions,
    target: Box<dyn FlushTarget>,
    lease: Lease,
    pending: Pending,
    /// Keeps flushes short if the database is slow, since a barrier waits for one.
    limit: FlushLimit,
    bytes_written: u64,
}

impl Buffer {
    async fn run(mut self, mut commands: mpsc::Receiver<Command>) -> Result<SinkOutcome> {
        loop {
            let due = self.pending.since.zip(self.options.interval).map(|(since, interval)| since + interval);
            let command = tokio::select! {
                command = commands.recv() => command,
                () = until(due) => {
                    self.flush().await?;
                    continue;
                }
            };
            match command {
                Some(Command::Rows(batch)) => self.add(batch).await?,
                Some(Command::Prepare(checkpoint, done)) => {
                    self.flush().await?;
                    // The writer may have stopped waiting.
                    let _ = done.send(self.target.prepare(Some(checkpoint)).await?);
                }
                Some(Command::Finish) => {
                    self.flush().await?;
                    let committable = self.target.prepare(None).await?;
                    return Ok(SinkOutcome { committable, bytes_written: self.bytes_written });
                }
                None => return Err(stopped()),
            }
        }
    }

    async fn add(&mut self, batch: RecordBatch) -> Result<()> {
        let pending = &mut self.pending;
        pending.rows += batch.num_rows();
        pending.bytes += batch.get_array_memory_size();
        pending.since.get_or_insert_with(Instant::now);
        pending.batches.push(batch);
        if pending.rows >= self.options.max_rows.min(self.limit.rows())
            || pending.bytes >= self.options.max_bytes
        {
            let rows = pending.rows;
            let start = Instant::now();
            self.flush().await?;
            self.limit.record(rows, start.elapsed());
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<()> {
        let pending = std::mem::take(&mut self.pending);
        if pending.rows == 0 {
            return Ok(());
        }
        let changes = Changes::of(&pending.batches, &self.columns, &self.key)?;
        let Some(order) = self.target.write_order().filter(|_| !self.key.is_empty()) else {
            drop(pending);
            return self.write(&changes).await;
        };
        let mut refusal = None;
        if !order.is_required(&changes) {
            match self.write_with_retries(&changes).await {
                Err(error) if error.kind() == FailureKind::Deterministic => refusal = Some(error),
                outcome => return outcome,
            }
        }
        let steps = order.steps(&pending.batches, &self.columns, &self.key)?;
        if let Some(error) =
            refusal.filter(|_| matches!(&steps[..], [only] if only.upserts == changes.upserts))
        {
            return Err(self.add_rejected_row(error, changes.upserts).await);
        }
        for step in &steps {
            self.write(step).await?;
        }
        Ok(())
    }

    async fn write(&mut self, changes: &Changes) -> Result<()> {
        match self.write_with_retries(changes).await {
            Err(error) if error.kind() == FailureKind::Deterministic => {
                Err(self.add_rejected_row(error, changes.upserts.clone()).await)
            }
            outcome => outcome,
        }
    }

    async fn write_with_retries(&mut self, changes: &Changes) -> Result<()> {
        let mut backoff = Backoff::new(self.options.retry_delay, RETRY_DELAY_MAX);
        let mut retries_left = self.options.max_retries;
        loop {
            let Some(written) = self.lease.run(self.target.write(changes)).await else { continue };
            let error = match written {
                Ok(bytes) => {
                    self.bytes_written += bytes;
                    return Ok(());
                }
                Err(error) => error,
            };
            if error.kind() == FailureKind::Deterministic || retries_left == 0 {
                return Err(error);
            }
            tracing::warn!(table = self.table, error = error.chain(), "rows cannot be written: trying again");
            backoff.wait().await;
            retries_left -= 1;
        }
    }

    /// Finds the row that the database refuses by bisection, since databases rarely name the row.
    async fn add_rejected_row(&mut self, error: Error, mut rows: RecordBatch) -> Error {
        if rows.num_rows() == 0 || !self.target.rejects(&rows).await {
            return error;
        }
        while rows.num_rows() > 1 {
            let half = rows.num_rows() / 2;
            let (first, second) = (rows.slice(0, half), rows.slice(half, rows.num_rows() - half));
            rows = match self.target.rejects(&first).await {
                true => first,
                false if self.target.rejects(&second).await => second,
                // Each half succeeds alone, so no single row is at fault.
                false => return error,
            };
        }
        Error::Invalid(format!("{}; the row is {}", error.chain(), format_row(&rows, 0)))
    }
}

async fn until(due: Option<Instant>) {
    match due {
        Some(due) => sleep_until(due).await,
        None => std::future::pending().await,
    }
}
