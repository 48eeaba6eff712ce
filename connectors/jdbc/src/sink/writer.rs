//! The sink writer of `jdbc` tables, which passes rows to a buffer running in a background task.

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::Schema};
use async_trait::async_trait;
use thalweg_connector_core::{
    error::{Error, Result},
    writer::{SinkOutcome, SinkWriter},
};
use thalweg_graph::{
    CheckpointId,
    table::{Committable, SinkDescriptor},
};
use thalweg_plan::stream::changelog::without_weight;
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
};

use super::buffer::{Buffer, Command};
use crate::options::JdbcOptions;

/// The number of batches that can queue during a flush before the task is backpressured.
const QUEUED_BATCHES_MAX: usize = 2;

/// Writes rows to PostgreSQL. They become visible when flushed, without waiting for a checkpoint.
pub struct JdbcWriter {
    commands: mpsc::Sender<Command>,
    /// The buffer's task, which is aborted when the writer is dropped.
    buffer_task: JoinSet<Result<u64>>,
}

impl JdbcWriter {
    /// Connects and starts the buffer's task. `schema` may include a weight column.
    pub async fn open(sink: &SinkDescriptor, schema: &Schema) -> Result<Self> {
        let options = JdbcOptions::of(&sink.table)?;
        let schema = without_weight(&Arc::new(schema.clone()));
        let index = |name: &String| schema.index_of(name).map_err(|error| Error::Rows(error.into()));
        let key = sink.table.primary_key.iter().map(index).collect::<Result<Vec<_>>>()?;
        let buffer = Buffer::open(options, schema, key).await?;
        let (commands, receiver) = mpsc::channel(QUEUED_BATCHES_MAX);
        let mut buffer_task = JoinSet::new();
        buffer_task.spawn(buffer.run(receiver));
        Ok(Self { commands, buffer_task })
    }

    /// Returns the error that stopped the buffer's task.
    async fn failure(&mut self) -> Error {
        match self.buffer_task.join_next().await {
            Some(Ok(Err(error))) => error,
            _ => Error::Internal("the JDBC writer task has stopped".to_owned()),
        }
    }

    async fn command(&mut self, command: Command) -> Result<()> {
        match self.commands.send(command).await {
            Ok(()) => Ok(()),
            Err(_) => Err(self.failure().await),
        }
    }
}

#[async_trait]
impl SinkWriter for JdbcWriter {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        self.command(Command::Rows(batch)).await
    }

    async fn prepare(&mut self, _checkpoint: CheckpointId) -> Result<Option<Committable>> {
        let (done, written) = oneshot::channel();
        self.command(Command::Flush(done)).await?;
        match written.await {
            Ok(()) => Ok(None),
            Err(_) => Err(self.failure().await),
        }
    }

    async fn finish(self: Box<Self>) -> Result<SinkOutcome> {
        let Self { commands, mut buffer_task } = *self;
        drop(commands);
        match buffer_task.join_next().await {
            Some(Ok(written)) => Ok(SinkOutcome { committable: None, bytes_written: written? }),
            _ => Err(Error::Internal("the JDBC writer task has stopped".to_owned())),
        }
    }

    async fn abort(self: Box<Self>) {}
}
