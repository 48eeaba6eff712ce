//! Sends a query's rows towards the client, as one Arrow IPC stream that goes to the leader in chunks.
//!
//! A live result is read while the query runs, and has flow control. Each chunk costs one credit, which is
//! returned when the client has consumed the chunk.

use std::sync::Arc;

use arrow::{
    array::RecordBatch,
    buffer::Buffer,
    datatypes::{Schema, SchemaRef},
    error::ArrowError,
};
use bytes::Bytes;
use datafusion::error::DataFusionError;
use thalweg_graph::{Attempt, FailureKind};
use thalweg_rpc::ToLeader;
use tokio::sync::{Mutex, Semaphore, mpsc};

use super::ended::TaskError;
use crate::{counters::TaskCounters, exchange::block::BlockEncoder};

/// The maximum size of a chunk.
const CHUNK_BYTES: usize = 256 << 10;

/// The result stream of one task. The task's partitions share it, and their batches are sent whole, in
/// arrival order.
pub struct ResultOutput {
    state: Mutex<(BlockEncoder, ChunkSender)>,
}

/// The flow control of a live result.
pub struct Credit {
    /// One permit per chunk that may be sent.
    pub chunks: Arc<Semaphore>,
    /// Time spent waiting for a permit is counted here as backpressure.
    pub counters: Arc<TaskCounters>,
}

impl ResultOutput {
    /// Creates an output for rows of `schema`. `leader` must be the session in which the task was deployed,
    /// because switching sessions could leave a gap in the stream.
    pub fn new(
        attempt: Attempt,
        leader: mpsc::Sender<ToLeader>,
        schema: &SchemaRef,
    ) -> Result<Self, TaskError> {
        Self::with_sender(ChunkSender { attempt, leader, unsent: Vec::new(), credit: None }, schema)
    }

    /// Creates the output for a live result and sends the schema immediately.
    pub async fn live(
        attempt: Attempt,
        leader: mpsc::Sender<ToLeader>,
        schema: &SchemaRef,
        credit: Credit,
    ) -> Result<Self, TaskError> {
        let output = Self::with_sender(
            ChunkSender { attempt, leader, unsent: Vec::new(), credit: Some(credit) },
            schema,
        )?;
        output.send_schema(schema).await?;
        Ok(output)
    }

    fn with_sender(chunks: ChunkSender, schema: &Schema) -> Result<Self, TaskError> {
        let encoder = BlockEncoder::for_client(schema).map_err(unencodable)?;
        Ok(Self { state: Mutex::new((encoder, chunks)) })
    }

    async fn send_schema(&self, schema: &SchemaRef) -> Result<(), TaskError> {
        let mut state = self.state.lock().await;
        let (encoder, chunks) = &mut *state;
        chunks.write(&encoder.begin(schema).map_err(unencodable)?).await?;
        chunks.flush().await
    }

    /// Writes a batch and returns its encoded size.
    pub async fn write(&self, batch: &RecordBatch) -> Result<u64, TaskError> {
        let mut state = self.state.lock().await;
        let (encoder, chunks) = &mut *state;
        let mut bytes = 0;
        for block in encoder.encode(batch).map_err(unencodable)? {
            bytes += block.bytes as u64;
            chunks.write(&block.buffers).await?;
        }
        Ok(bytes)
    }

    /// Returns whether a live result has buffered rows that are not sent yet.
    pub fn holds_back(&self) -> bool {
        let state = self.state.try_lock();
        state.is_ok_and(|state| state.1.credit.is_some() && !state.1.unsent.is_empty())
    }

    /// Sends the buffered bytes as a chunk.
    pub async fn flush(&self) -> Result<(), TaskError> {
        self.state.lock().await.1.flush().await
    }

    /// Ends the stream. An empty result still carries its schema.
    pub async fn finish(self) -> Result<(), TaskError> {
        let (encoder, mut chunks) = self.state.into_inner();
        chunks.write(&encoder.finish().map_err(unencodable)?).await?;
        chunks.flush().await
    }
}

fn unencodable(error: ArrowError) -> TaskError {
    DataFusionError::from(error).into()
}

/// Buffers bytes and sends them as chunks.
struct ChunkSender {
    attempt: Attempt,
    leader: mpsc::Sender<ToLeader>,
    unsent: Vec<u8>,
    /// Set only for a live result.
    credit: Option<Credit>,
}

impl ChunkSender {
    async fn write(&mut self, buffers: &[Buffer]) -> Result<(), TaskError> {
        for buffer in buffers {
            let mut rest = buffer.as_slice();
            while !rest.is_empty() {
                let (now, later) = rest.split_at(rest.len().min(CHUNK_BYTES - self.unsent.len()));
                self.unsent.extend_from_slice(now);
                rest = later;
                if self.unsent.len() == CHUNK_BYTES {
                    let full = std::mem::replace(&mut self.unsent, Vec::with_capacity(CHUNK_BYTES));
                    self.send(full).await?;
                }
            }
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), TaskError> {
        let rest = std::mem::take(&mut self.unsent);
        self.send(rest).await
    }

    async fn send(&self, bytes: Vec<u8>) -> Result<(), TaskError> {
        if let Some(credit) = &self.credit {
            credit.spend().await?;
        }
        let chunk = ToLeader::ResultChunk { attempt: self.attempt, bytes: Bytes::from(bytes) };
        let sent = self.leader.send(chunk).await;
        sent.map_err(|_| {
            TaskError::failed(FailureKind::Io, "the connection to the JobManager broke while rows were sent")
        })
    }
}

impl Credit {
    async fn spend(&self) -> Result<(), TaskError> {
        let permit = match self.chunks.try_acquire() {
            Ok(permit) => permit,
            Err(_) => {
                let _waiting = self.counters.backpressured.start();
                self.chunks.acquire().await.map_err(|_| TaskError::Canceled)?
            }
        };
        permit.forget();
        Ok(())
    }
}
