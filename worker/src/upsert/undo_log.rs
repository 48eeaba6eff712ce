//! The files of a sink's undo log.
//!
//! A file is one block of images in the format of state files. Its name is
//! `<checkpoint>-<sequence>-<subtask>-<parallelism>-<writer>`, and the rows were written after that checkpoint.

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use bytes::Bytes;
use thalweg_connector_core::{
    error::{Error, Result},
    source::Subtask,
};
use thalweg_graph::checkpoint::StoredChunk;

use super::log_storage::LogStorage;
use crate::state::{StateChunk, file};

/// An empty file which says that the log of the restored job has been applied.
const APPLIED: &str = "_applied";

/// With `<checkpoint>-<subtask>`, an empty file which says that the log lacks rows from after that checkpoint.
const GAP: &str = "_gap-";

pub struct LogFile {
    /// 0 before the job's first checkpoint.
    pub checkpoint: u64,
    sequence: u64,
    pub subtask: Subtask,
    storage: Arc<LogStorage>,
    name: String,
}

impl LogFile {
    /// Returns `None` if the file is damaged, or has the columns of another query.
    pub async fn read(&self, schema: &SchemaRef) -> Result<Option<RecordBatch>> {
        let block = self.storage.read(&self.name).await?;
        let bytes = block.len() as u64;
        let stored =
            StoredChunk { table: 0, file: self.name.clone(), offset: 0, bytes, rows: 0, key_groups: (0, 0) };
        let chunk = file::decode(&stored, block).ok();
        Ok(chunk
            .and_then(|chunk| RecordBatch::try_new(Arc::clone(schema), chunk.rows.columns().to_vec()).ok()))
    }

    pub async fn delete(&self) -> Result<()> {
        self.storage.delete(vec![self.name.clone()]).await
    }
}

pub struct UndoLog {
    pub storage: Arc<LogStorage>,
    /// The checkpoint that was restored, or whose barrier came last.
    pub checkpoint: u64,
    sequence: u64,
    /// The files that this writer has to delete.
    pub files: Vec<LogFile>,
    /// The checkpoint of the last gap that this writer has marked.
    gap: Option<u64>,
}

impl UndoLog {
    pub fn new(storage: LogStorage, checkpoint: u64) -> Self {
        Self { storage: Arc::new(storage), checkpoint, sequence: 0, files: Vec::new(), gap: None }
    }

    /// Lists the files of all subtasks. Those of one writer are in the order in which it wrote them.
    pub async fn list(&self) -> Result<Vec<LogFile>> {
        let names = self.storage.names().await?;
        let mut files: Vec<_> = names.iter().filter_map(|name| self.parse(name)).collect();
        files.sort_by_key(|file| (file.checkpoint, file.sequence));
        Ok(files)
    }

    /// Stores images. `writer` tells the attempts of a subtask apart.
    pub async fn append(&mut self, images: RecordBatch, subtask: Subtask, writer: &str) -> Result<()> {
        let key_groups = vec![0; images.num_rows()];
        let block = file::encode(&StateChunk::new(0, images, key_groups), None)
            .map_err(|error| Error::Rows(error.into()))?;
        let name = format!(
            "{}-{}-{}-{}-{writer}",
            self.checkpoint, self.sequence, subtask.index, subtask.parallelism
        );
        self.storage.create(&name, block).await?;
        let storage = Arc::clone(&self.storage);
        self.files.push(LogFile {
            checkpoint: self.checkpoint,
            sequence: self.sequence,
            subtask,
            storage,
            name,
        });
        self.sequence += 1;
        Ok(())
    }

    /// Deletes the files that a completed checkpoint has made obsolete.
    pub async fn truncate(&mut self, completed: u64, subtask: Subtask) -> Result<()> {
        let obsolete: Vec<_> = self.files.extract_if(.., |file| file.checkpoint < completed).collect();
        let Some(newest) = obsolete.iter().map(|file| file.checkpoint).max() else { return Ok(()) };
        self.mark_gap(newest, subtask).await?;
        let names = obsolete.into_iter().map(|file| file.name).collect();
        self.storage.delete(names).await
    }

    /// Records that a restore of `checkpoint`, or of an older one, cannot be repaired.
    pub async fn mark_gap(&mut self, checkpoint: u64, subtask: Subtask) -> Result<()> {
        if self.gap >= Some(checkpoint) {
            return Ok(());
        }
        let marker = |checkpoint: u64| format!("{GAP}{checkpoint}-{}", subtask.index);
        self.storage.create(&marker(checkpoint), Bytes::new()).await?;
        let Some(older) = self.gap.replace(checkpoint) else { return Ok(()) };
        self.storage.delete(vec![marker(older)]).await
    }

    /// Returns whether the log lacks rows from after the restored checkpoint.
    pub async fn has_gap(&self) -> Result<bool> {
        let gap = |name: &str| name.strip_prefix(GAP)?.split('-').next()?.parse::<u64>().ok();
        Ok(self.storage.names().await?.iter().any(|name| gap(name) >= Some(self.checkpoint)))
    }

    pub async fn mark_applied(&self) -> Result<()> {
        self.storage.create(APPLIED, Bytes::new()).await
    }

    pub async fn is_marked_applied(&self) -> Result<bool> {
        Ok(self.storage.names().await?.iter().any(|name| name == APPLIED))
    }

    fn parse(&self, name: &str) -> Option<LogFile> {
        let mut parts = name.split('-');
        Some(LogFile {
            checkpoint: parts.next()?.parse().ok()?,
            sequence: parts.next()?.parse().ok()?,
            subtask: Subtask { index: parts.next()?.parse().ok()?, parallelism: parts.next()?.parse().ok()? },
            storage: Arc::clone(&self.storage),
            name: name.to_owned(),
        })
    }
}
