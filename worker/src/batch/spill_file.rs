//! Rows on the local disk. Several sequences of rows share one temporary file, so that an operator needs few
//! file handles. The file is deleted with the last of them.
//!
//! The I/O blocks the compute thread. It mostly ends in the page cache, and the operator has nothing else to do.

use std::{
    fs::File,
    ops::Range,
    os::unix::fs::FileExt as _,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use arrow::{array::RecordBatch, buffer::MutableBuffer, datatypes::SchemaRef};
use datafusion::{
    common::internal_datafusion_err,
    error::Result,
    execution::{self, async_try_stream},
    physical_plan::metrics::Count,
};
use futures::StreamExt as _;

use super::run::{Batches, Run};
use crate::exchange::block::{BlockDecoder, BlockEncoder};

/// A temporary file of blocks. Each block is an Arrow IPC stream of its own.
pub struct SpillFile {
    file: File,
    schema: SchemaRef,
    end: AtomicU64,
    written_bytes: Count,
    _deletes_on_drop: Arc<dyn execution::SpillFile>,
}

impl SpillFile {
    /// Creates a file in one of the worker's spill directories.
    pub fn create(schema: SchemaRef, run: &Run) -> Result<Arc<Self>> {
        let temporary = run.context.runtime_env().disk_manager.create_tmp_file("spilling rows")?;
        let path = temporary.path().ok_or_else(|| internal_datafusion_err!("a spill file has no path"))?;
        let file = File::options().read(true).write(true).open(path)?;
        let (end, written_bytes) = (AtomicU64::new(0), run.spilled_bytes.clone());
        Ok(Arc::new(Self { file, schema, end, written_bytes, _deletes_on_drop: temporary }))
    }

    /// Writes a block, and returns its position.
    pub fn write(&self, batch: &RecordBatch) -> Result<Range<u64>> {
        let blocks = BlockEncoder::plain(&self.schema)?.encode(batch)?;
        let buffers: Vec<&[u8]> =
            blocks.iter().flat_map(|block| &block.buffers).map(|buffer| buffer.as_slice()).collect();
        let bytes = buffers.concat();
        let start = self.end.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        self.file.write_all_at(&bytes, start)?;
        self.written_bytes.add(bytes.len());
        Ok(start..start + bytes.len() as u64)
    }

    /// Reads the block at a position.
    pub fn read(&self, block: Range<u64>) -> Result<Vec<RecordBatch>> {
        let mut bytes = MutableBuffer::from_len_zeroed((block.end - block.start) as usize);
        self.file.read_exact_at(&mut bytes, block.start)?;
        Ok(BlockDecoder::new(Arc::clone(&self.schema)).decode(bytes.into())?)
    }
}

/// A sequence of rows in a spill file. It can be read any number of times.
#[derive(Clone)]
pub struct Spilled {
    file: Arc<SpillFile>,
    blocks: Vec<Range<u64>>,
    pub rows: usize,
    pub bytes: usize,
}

impl Spilled {
    /// Starts an empty sequence.
    pub fn new(file: &Arc<SpillFile>) -> Self {
        Self { file: Arc::clone(file), blocks: Vec::new(), rows: 0, bytes: 0 }
    }

    /// Returns the schema of the rows.
    pub fn schema(&self) -> &SchemaRef {
        &self.file.schema
    }

    /// Writes a batch as one block.
    pub fn append(&mut self, batch: &RecordBatch) -> Result<()> {
        if batch.num_rows() > 0 {
            let block = self.file.write(batch)?;
            self.rows += batch.num_rows();
            self.bytes += (block.end - block.start) as usize;
            self.blocks.push(block);
        }
        Ok(())
    }

    /// Appends a sequence of the same file.
    pub fn extend(&mut self, other: Self) {
        assert!(Arc::ptr_eq(&self.file, &other.file), "blocks are positions in one file");
        self.rows += other.rows;
        self.bytes += other.bytes;
        self.blocks.extend(other.blocks);
    }

    /// Reads the batches in the order in which they were written.
    pub fn read(&self) -> Batches {
        let Self { file, blocks, .. } = self.clone();
        async_try_stream(|mut output| async move {
            for block in blocks {
                // Nothing here waits, so the task would otherwise never notice that it is cancelled.
                tokio::task::consume_budget().await;
                for batch in file.read(block)? {
                    output.emit(batch).await;
                }
            }
            Ok(())
        })
        .boxed()
    }
}
