//! The state that an operator hands over at a barrier, and the state that it gets back on restore.
//!
//! Keyed state consists of chunks: immutable batches of rows, which successive checkpoints share.

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use bytes::Bytes;
use datafusion::error::{DataFusionError, Result};
use serde::{Serialize, de::DeserializeOwned};

use super::chunk::{ChunkId, StateChunk};

/// Rows on the local disk, which a checkpoint reads one chunk at a time.
pub trait StoredRows: Send + Sync {
    /// Returns an id that no other `StoredRows` or chunk has.
    fn id(&self) -> ChunkId;

    /// Reads the rows. Every call yields the same rows.
    fn chunks(&self) -> Box<dyn Iterator<Item = Result<Arc<StateChunk>>> + Send + '_>;
}

/// An operator's state at a barrier. It is restored in the order `kept`, `on_disk`, `chunks`.
#[derive(Default)]
pub struct Snapshot {
    /// Parts of earlier snapshots that still belong to the state, although the operator has dropped them from
    /// memory.
    pub kept: Vec<ChunkId>,
    /// Rows that are spilled to the local disk.
    pub on_disk: Vec<Arc<dyn StoredRows>>,
    /// Keyed rows in memory, oldest first. An operator can thus let a later row override an earlier one with
    /// the same key.
    pub chunks: Vec<Arc<StateChunk>>,
    /// The subtask's small, non-keyed state.
    pub value: Option<Bytes>,
}

impl Snapshot {
    /// Adds a chunk unless it is empty. A chunk that an earlier checkpoint stored is not written again.
    pub fn chunk(&mut self, chunk: &Arc<StateChunk>) {
        if chunk.rows.num_rows() > 0 {
            self.chunks.push(Arc::clone(chunk));
        }
    }
}

/// An operator's state as read from a checkpoint or savepoint.
#[derive(Debug, Default)]
pub struct Restored {
    /// The rows in this subtask's key groups, from all previous subtasks. Each subtask's chunks keep their
    /// order.
    pub chunks: Vec<Arc<StateChunk>>,
    /// Whether the next checkpoint must write some of these chunks again, because they were filtered by key
    /// group or their file belongs to another job or a savepoint.
    pub unstored: bool,
    /// The non-keyed state of each previous subtask whose key groups overlap this one's. Without rescaling,
    /// that is only this subtask's own.
    pub values: Vec<Bytes>,
}

/// Encodes a subtask's non-keyed state.
pub fn encode_value(value: &impl Serialize) -> Bytes {
    postcard::to_vec(value).expect("a state is plain data").into()
}

/// Decodes non-keyed state written by [`encode_value`].
pub fn decode_value<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    postcard::from_bytes(bytes).map_err(|error| {
        DataFusionError::Plan(format!(
            "the state of an operator cannot be decoded: invalid bytes ({error:?})"
        ))
    })
}

/// Checks that restored rows have the column types that the operator expects, and returns them.
pub fn check_schema<'a>(rows: &'a RecordBatch, expected: &SchemaRef) -> Result<&'a RecordBatch> {
    let kept = rows.schema();
    let fits = kept.fields().len() == expected.fields().len()
        && kept.fields().iter().zip(expected.fields()).all(|(kept, new)| kept.data_type() == new.data_type());
    if fits {
        return Ok(rows);
    }
    let types = |schema: &SchemaRef| {
        let types: Vec<String> = schema.fields().iter().map(|field| field.data_type().to_string()).collect();
        types.join(", ")
    };
    Err(DataFusionError::Plan(format!(
        "the checkpoint's state has columns of the types ({}) and the operator keeps ({}): the query was changed in a way that its \
         state does not survive",
        types(&kept),
        types(expected)
    )))
}
