//! Spills state chunks (immutable batches of an operator's state rows) to temporary files on the local disk.

use std::{
    fs::File,
    io::{BufWriter, Write as _},
    os::unix::fs::FileExt as _,
    sync::Arc,
};

use arrow::ipc::CompressionType;
use bytes::Bytes;
use datafusion::error::{DataFusionError, Result};
use thalweg_graph::checkpoint::StoredChunk;

use super::{
    chunk::{ChunkId, StateChunk},
    file,
    local_disk::LocalDisk,
    snapshot::StoredRows,
    spill_file::SpillFile,
};

/// Appends chunks to a new spill file.
pub struct ChunkWriter<'a> {
    disk: &'a LocalDisk,
    file: Arc<SpillFile>,
    writer: BufWriter<File>,
    offset: u64,
}

/// A chunk in a spill file. It keeps its id, so a checkpoint that already has the chunk does not store it
/// again.
pub struct SpilledChunk {
    id: ChunkId,
    file: Arc<SpillFile>,
    stored: StoredChunk,
}

impl<'a> ChunkWriter<'a> {
    /// Creates an empty file in the spill directory.
    pub fn create(disk: &'a LocalDisk) -> Result<Self> {
        let (file, opened) = SpillFile::create(disk.folder(), "chunks")?;
        Ok(Self { disk, file: Arc::new(file), writer: BufWriter::new(opened), offset: 0 })
    }

    /// Appends a chunk, which becomes readable after [`Self::finish`].
    pub fn append(&mut self, chunk: &StateChunk) -> Result<SpilledChunk> {
        let block = file::encode(chunk, Some(CompressionType::LZ4_FRAME))?;
        self.writer.write_all(&block).map_err(|error| self.file.failed(error))?;
        let stored = StoredChunk {
            table: chunk.table,
            file: self.file.path().display().to_string(),
            offset: self.offset,
            bytes: block.len() as u64,
            rows: chunk.key_groups.len() as u64,
            // Unused, because only this subtask reads the file.
            key_groups: (0, 0),
        };
        self.offset += stored.bytes;
        Ok(SpilledChunk { id: chunk.id(), file: Arc::clone(&self.file), stored })
    }

    /// Flushes the file and counts the spilled bytes.
    pub fn finish(mut self) -> Result<()> {
        self.writer.flush().map_err(|error| self.file.failed(error))?;
        self.disk.wrote(self.offset);
        Ok(())
    }
}

impl SpilledChunk {
    /// Reads the chunk back into memory.
    pub fn read(&self) -> Result<Arc<StateChunk>> {
        let mut block = vec![0; self.stored.bytes as usize];
        let read = self.file.open()?.read_exact_at(&mut block, self.stored.offset);
        read.map_err(|error| self.file.failed(error))?;
        let chunk = file::decode(&self.stored, Bytes::from(block));
        chunk.map_err(|error| DataFusionError::External(Box::new(error)))
    }
}

impl StoredRows for SpilledChunk {
    fn id(&self) -> ChunkId {
        self.id
    }

    fn chunks(&self) -> Box<dyn Iterator<Item = Result<Arc<StateChunk>>> + Send + '_> {
        Box::new(std::iter::once_with(|| self.read()))
    }
}

/// A group of chunks that waits on disk for the next checkpoint.
pub struct SpilledChunks {
    id: ChunkId,
    chunks: Vec<SpilledChunk>,
}

impl SpilledChunks {
    /// Spills the chunks to one new file.
    pub fn write(disk: &LocalDisk, chunks: &[Arc<StateChunk>]) -> Result<Arc<dyn StoredRows>> {
        Self::write_each(disk, chunks.iter().cloned().map(Ok))
    }

    /// Like [`Self::write`], with one chunk in memory at a time.
    pub fn write_each(
        disk: &LocalDisk,
        chunks: impl Iterator<Item = Result<Arc<StateChunk>>>,
    ) -> Result<Arc<dyn StoredRows>> {
        let mut writer = ChunkWriter::create(disk)?;
        let chunks = chunks.map(|chunk| writer.append(&*chunk?)).collect::<Result<_>>()?;
        writer.finish()?;
        Ok(Arc::new(Self { id: ChunkId::next(), chunks }))
    }
}

impl StoredRows for SpilledChunks {
    fn id(&self) -> ChunkId {
        self.id
    }

    fn chunks(&self) -> Box<dyn Iterator<Item = Result<Arc<StateChunk>>> + Send + '_> {
        Box::new(self.chunks.iter().map(SpilledChunk::read))
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use arrow::array::{ArrayRef, Int64Array, RecordBatch};
    use datafusion::execution::memory_pool::{MemoryPool, UnboundedMemoryPool};

    use super::*;

    fn chunk(values: &[i64]) -> Arc<StateChunk> {
        let column = Arc::new(Int64Array::from(values.to_vec())) as ArrayRef;
        StateChunk::new(1, RecordBatch::try_from_iter([("v", column)]).unwrap(), vec![3; values.len()])
    }

    fn disk(folder: &Path) -> LocalDisk {
        let pool: Arc<dyn MemoryPool> = Arc::new(UnboundedMemoryPool::default());
        LocalDisk::new(folder, &pool, &Arc::default())
    }

    #[test]
    fn chunks_can_be_read_repeatedly_and_dropping_them_deletes_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let chunks = [chunk(&[1, 2, 3]), chunk(&[4])];
        let spilled = SpilledChunks::write(&disk(folder.path()), &chunks).unwrap();
        for _ in 0..2 {
            let back: Vec<_> = spilled.chunks().map(Result::unwrap).collect();
            assert_eq!(back.len(), 2);
            for (back, chunk) in back.iter().zip(&chunks) {
                assert_eq!(
                    (&back.rows, &back.key_groups, back.table),
                    (&chunk.rows, &chunk.key_groups, chunk.table)
                );
            }
        }
        drop(spilled);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }

    #[test]
    fn a_file_that_is_gone_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let spilled = SpilledChunks::write(&disk(folder.path()), &[chunk(&[1])]).unwrap();
        fs::remove_dir_all(folder.path()).unwrap();
        let error = spilled.chunks().next().unwrap().unwrap_err().to_string();
        assert!(error.contains("chunks-") && error.contains("local disk"), "{error}");
    }
}
