//! State chunks: the immutable pieces of an operator's state, and the unit of incremental checkpoints.

use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use arrow::{
    array::{RecordBatch, UInt32Array},
    compute::take_record_batch,
};
use datafusion::error::Result;
use serde::{Deserialize, Serialize};

use super::key_group::KeyGroup;

/// Identifies a chunk within this process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ChunkId(u64);

impl ChunkId {
    /// Returns a new, unique id.
    pub fn next() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self(NEXT.fetch_add(1, Relaxed))
    }
}

/// An immutable batch of rows from one of an operator's state tables.
#[derive(Debug)]
pub struct StateChunk {
    id: ChunkId,
    /// The operator's own id for the state table. It is part of the operator's stored format.
    pub table: u16,
    pub rows: RecordBatch,
    /// The key group of each row.
    pub key_groups: Vec<KeyGroup>,
}

impl StateChunk {
    /// Creates a chunk with a new id.
    pub fn new(table: u16, rows: RecordBatch, key_groups: Vec<KeyGroup>) -> Arc<Self> {
        debug_assert_eq!(rows.num_rows(), key_groups.len());
        Arc::new(Self { id: ChunkId::next(), table, rows, key_groups })
    }

    /// Returns the id by which checkpoints recognise a chunk that is already stored.
    pub fn id(&self) -> ChunkId {
        self.id
    }

    /// Returns the chunk's size in memory.
    pub fn bytes(&self) -> usize {
        self.rows.get_array_memory_size() + self.key_groups.len() * size_of::<KeyGroup>()
    }

    /// Returns a chunk with only the rows in `groups`. If all rows qualify, this is the same chunk with the
    /// same id.
    pub fn restricted(self: &Arc<Self>, groups: &Range<KeyGroup>) -> Result<Arc<Self>> {
        if self.key_groups.iter().all(|group| groups.contains(group)) {
            return Ok(Arc::clone(self));
        }
        let kept = (0..self.key_groups.len()).filter(|row| groups.contains(&self.key_groups[*row]));
        let kept: Vec<u32> = kept.map(|row| row as u32).collect();
        let key_groups = kept.iter().map(|row| self.key_groups[*row as usize]).collect();
        let rows = match self.rows.num_columns() {
            // Arrow's `take` does not support batches without columns.
            0 => self.rows.slice(0, kept.len()),
            _ => take_record_batch(&self.rows, &UInt32Array::from(kept))?,
        };
        Ok(Self::new(self.table, rows, key_groups))
    }
}
