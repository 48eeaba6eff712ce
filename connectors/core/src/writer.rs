//! The sink interface: the task's half of the two-phase commit. The `commit` module has the JobManager's
//! half.

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use async_trait::async_trait;
use thalweg_graph::{
    Attempt, CheckpointId,
    checkpoint::{Barrier, SinkState},
    table::{Committable, SinkDescriptor},
};

use crate::error::Result;

/// The arguments for opening a sink writer.
pub struct OpenWriter<'a> {
    pub sink: &'a SinkDescriptor,
    /// The schema of the batches to write.
    pub schema: SchemaRef,
    pub attempt: Attempt,
    /// The plan partition. A task opens one writer for each that it runs.
    pub partition: u32,
    /// `None` in a batch job.
    pub stream: Option<StreamSink>,
}

/// The result of finishing a writer.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SinkOutcome {
    /// The output still to be committed, if any.
    pub committable: Option<Committable>,
    /// The total number of bytes written to the external system.
    pub bytes_written: u64,
}

/// The checkpointing context of a sink in a streaming job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamSink {
    /// The sink's uid, which identifies its state in checkpoints.
    pub uid: String,
    /// The URL of the job's checkpoint directory. `None` if checkpointing is off.
    pub checkpoints: Option<String>,
    /// The restored states assigned to this writer. There may be several after scaling down.
    pub restored: Vec<SinkState>,
}

/// A writer's contribution to a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Prepared {
    /// The output to commit once the checkpoint completes.
    pub committable: Option<Committable>,
    /// State to store in the checkpoint, such as rows held back for a later commit.
    pub state: Option<SinkState>,
}

/// Writes the rows of one plan partition of one attempt.
///
/// A transactional writer returns committables, and its output is invisible until they are committed.
#[async_trait]
pub trait SinkWriter: Send {
    /// Writes or buffers a batch. Waiting here backpressures the task.
    async fn write(&mut self, batch: RecordBatch) -> Result<()>;
    /// Passes on the watermark in a streaming job. `None` means that the input is idle.
    fn event_time(&mut self, _reached_ms: Option<i64>) {}
    /// Pre-commits at a barrier: makes the rows written since the previous barrier durable.
    ///
    /// Returns the committable to commit once the checkpoint completes, if there is one. Later rows belong to
    /// the next checkpoint.
    async fn prepare(&mut self, checkpoint: CheckpointId) -> Result<Option<Committable>>;
    /// Handles a barrier by calling `prepare`. Writers that have checkpointed state override it.
    async fn barrier(&mut self, barrier: &Barrier) -> Result<Prepared> {
        Ok(Prepared { committable: self.prepare(barrier.checkpoint).await?, state: None })
    }
    /// Flushes and closes the writer. All output is durable on return.
    async fn finish(self: Box<Self>) -> Result<SinkOutcome>;
    /// Discards the output that was not handed over in a committable, as far as the sink can.
    async fn abort(self: Box<Self>);
}

/// The amount of data that a commit made visible.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CommitOutcome {
    /// The number of committed files. It is 0 for Kafka.
    pub files: u64,
    pub rows: u64,
    pub bytes: u64,
}
