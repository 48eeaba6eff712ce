//! Writes the files that were completed in memory, in groups, while their writer encodes the next ones.

use std::sync::Arc;

use bytes::Bytes;
use thalweg_connector_core::{
    error::{Error, Result},
    storage::FileSystem,
};
use tokio::task::{JoinSet, yield_now};

use super::output::ClosedOutput;

/// A group starts when it has this many files or bytes.
const GROUP_FILES: usize = 64;
const GROUP_BYTES: usize = 8 << 20;

/// One group of files that is being written, and the one that waits for it.
pub struct WriteBehind {
    file_system: Arc<dyn FileSystem>,
    waiting: Vec<(String, Vec<Bytes>)>,
    waiting_bytes: usize,
    /// At most one task, which ends when the set is dropped.
    writing: JoinSet<Result<()>>,
    writing_bytes: usize,
}

impl WriteBehind {
    /// Creates an empty queue.
    pub fn new(file_system: Arc<dyn FileSystem>) -> Self {
        Self { file_system, waiting: Vec::new(), waiting_bytes: 0, writing: JoinSet::new(), writing_bytes: 0 }
    }

    /// Queues an output, unless it is in its file already. May report the failure of an earlier one.
    pub async fn push(&mut self, output: ClosedOutput) -> Result<()> {
        let Some(content) = output.buffered else { return Ok(()) };
        self.waiting.push((output.path, content));
        self.waiting_bytes += output.bytes as usize;
        if self.waiting.len() >= GROUP_FILES || self.waiting_bytes >= GROUP_BYTES {
            self.start().await?;
        }
        // Encoding never waits, so the task might not get this thread otherwise.
        yield_now().await;
        Ok(())
    }

    /// Returns the size of the files that are still in memory.
    pub fn held_bytes(&self) -> usize {
        self.waiting_bytes + self.writing_bytes
    }

    /// Returns when all files are durable.
    pub async fn flush(&mut self) -> Result<()> {
        if !self.waiting.is_empty() {
            self.start().await?;
        }
        self.wait().await
    }

    /// Returns when no more files will appear.
    pub async fn abort(&mut self) {
        self.waiting.clear();
        self.writing.join_next().await;
    }

    async fn start(&mut self) -> Result<()> {
        self.wait().await?;
        let (file_system, files) = (Arc::clone(&self.file_system), std::mem::take(&mut self.waiting));
        self.writing_bytes = std::mem::take(&mut self.waiting_bytes);
        self.writing.spawn(async move { file_system.write_all(files).await });
        Ok(())
    }

    async fn wait(&mut self) -> Result<()> {
        let written = self.writing.join_next().await.transpose();
        self.writing_bytes = 0;
        written
            .map_err(|error| Error::Internal(format!("cannot write staged files: {error}")))?
            .unwrap_or(Ok(()))
    }
}
