//! The background task of the `jdbc` sink: buffers rows, flushes them by count or time, and retries failures.

use std::time::Duration;

use arrow::{array::RecordBatch, datatypes::SchemaRef, util::display::array_value_to_string};
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::FailureKind;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep, sleep_until},
};

use super::{changes::Changes, target::Target};
use crate::options::JdbcOptions;

/// The delay before the first retry. It doubles with each further retry.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The length at which a rejected row is truncated in the error.
const ROW_CHARACTERS_MAX: usize = 300;

/// A command from the writer to its buffer.
pub enum Command {
    Rows(RecordBatch),
    /// Writes all buffered rows, then signals the sender.
    Flush(oneshot::Sender<()>),
}

/// The rows waiting to be written, and the connection that writes them.
pub struct Buffer {
    options: JdbcOptions,
    /// The columns to write, without the weight.
    schema: SchemaRef,
    key: Vec<usize>,
    /// `None` after a failure, until the retry reconnects.
    target: Option<Target>,
    batches: Vec<RecordBatch>,
    rows: usize,
    /// When the oldest buffered row arrived.
    since: Option<Instant>,
    /// The encoded size of all parameters sent so far.
    bytes_written: u64,
}

impl Buffer {
    /// Connects at once, so that schema errors show early. `key` holds the primary key's column indices.
    pub async fn open(options: JdbcOptions, schema: SchemaRef, key: Vec<usize>) -> Result<Self> {
        let target = Some(Target::open(&options, &schema, &key).await?);
        Ok(Self { options, schema, key, target, batches: Vec::new(), rows: 0, since: None, bytes_written: 0 })
    }

    /// Handles commands until the channel closes, then flushes and returns the number of bytes written.
    pub async fn run(mut self, mut commands: mpsc::Receiver<Command>) -> Result<u64> {
        loop {
            let due = self.since.zip(self.options.flush_interval).map(|(since, interval)| since + interval);
            tokio::select! {
                command = commands.recv() => match command {
                    Some(Command::Rows(batch)) => {
                        self.rows += batch.num_rows();
                        self.batches.push(batch);
                        self.since.get_or_insert_with(Instant::now);
                        if self.rows >= self.options.flush_rows {
                            self.flush().await?;
                        }
                    }
                    Some(Command::Flush(done)) => {
                        self.flush().await?;
                        // The writer may have stopped waiting.
                        let _ = done.send(());
                    }
                    None => {
                        self.flush().await?;
                        return Ok(self.bytes_written);
                    }
                },
                () = until(due) => self.flush().await?,
            }
        }
    }

    async fn flush(&mut self) -> Result<()> {
        let batches = std::mem::take(&mut self.batches);
        (self.rows, self.since) = (0, None);
        if batches.is_empty() {
            return Ok(());
        }
        let changes = Changes::of(&batches, &self.schema, &self.key)?;
        let mut delay = RETRY_DELAY;
        for retries_left in (0..=self.options.sink_retries).rev() {
            let Err(error) = self.write(&changes).await else { return Ok(()) };
            if error.kind() == FailureKind::Deterministic {
                return Err(self.add_rejected_row(error, changes.upserts).await);
            }
            if retries_left == 0 {
                return Err(error);
            }
            tracing::warn!(
                table = self.options.table,
                error = error.chain(),
                "rows cannot be written: trying again"
            );
            self.target = None;
            sleep(delay).await;
            delay *= 2;
        }
        Ok(())
    }

    async fn write(&mut self, changes: &Changes) -> Result<()> {
        let target = match &mut self.target {
            Some(target) => target,
            none => none.insert(Target::open(&self.options, &self.schema, &self.key).await?),
        };
        // Delete first: that may free a value which a new row needs in another unique column.
        if changes.deletes.num_rows() > 0 {
            self.bytes_written += target.delete(&changes.deletes).await?;
        }
        if changes.upserts.num_rows() > 0 {
            self.bytes_written += target.insert(&changes.upserts).await?;
        }
        Ok(())
    }

    /// Adds the offending row to the error, since PostgreSQL rarely names it. Finds the row by bisection, in
    /// transactions that are rolled back.
    async fn add_rejected_row(&mut self, error: Error, mut rows: RecordBatch) -> Error {
        let Some(target) = &mut self.target else { return error };
        if rows.num_rows() == 0 || !target.rejects(&rows).await {
            return error;
        }
        while rows.num_rows() > 1 {
            let half = rows.num_rows() / 2;
            let (first, second) = (rows.slice(0, half), rows.slice(half, rows.num_rows() - half));
            rows = match target.rejects(&first).await {
                true => first,
                false if target.rejects(&second).await => second,
                // Each half succeeds alone, so no single row is at fault.
                false => return error,
            };
        }
        Error::Invalid(format!("{}; the row is {}", error.chain(), format_row(&rows)))
    }
}

/// Formats the first row as `(name = value, ...)`.
fn format_row(rows: &RecordBatch) -> String {
    let schema = rows.schema();
    let cells = schema.fields().iter().zip(rows.columns()).map(|(field, column)| {
        let value = match column.is_null(0) {
            true => "NULL".to_owned(),
            false => array_value_to_string(column, 0).unwrap_or_default(),
        };
        format!("{} = {value}", field.name())
    });
    let text = cells.collect::<Vec<_>>().join(", ");
    match text.char_indices().nth(ROW_CHARACTERS_MAX) {
        Some((end, _)) => format!("({}...)", &text[..end]),
        None => format!("({text})"),
    }
}

async fn until(due: Option<Instant>) {
    match due {
        Some(due) => sleep_until(due).await,
        None => std::future::pending().await,
    }
}
