//! The messages between a worker and the child process of a program's operator.
//!
//! The first part of a frame is a [`Request`] or a [`Response`], and the other parts are its batches. The child
//! may be of an earlier build, and these types are encoded by position: see [`thalweg_graph::program_protocol`].

use std::{io, path::PathBuf, sync::Arc};

use arrow::{array::RecordBatch, buffer::Buffer};
use bytes::Bytes;
use datafusion::error::Result;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use thalweg_graph::{FailureKind, Options};
use thalweg_plan::program::ProgramSpec;
use thalweg_subprocess::rows;

use super::user_operator::PregelCall;
use crate::{
    own_bytes::compacted,
    state::{ChunkId, StateChunk, key_group::KeyGroup},
    watermark::Watermark,
};

#[derive(Serialize, Deserialize)]
pub enum Request {
    /// The first request. The child may spill state into `folder`, if there is one.
    Open {
        spec: ProgramSpec,
        options: Options,
        key_groups: u16,
        folder: Option<PathBuf>,
    },
    Rows,
    Watermark(Watermark),
    Timer,
    Flush,
    More,
    Snapshot,
    /// Asks for the next chunk of the last snapshot's new parts.
    NextChunk,
    Restore {
        chunks: Vec<ChunkHeader>,
        values: Vec<Bytes>,
    },
    Pregel(PregelCall),
}

#[derive(Serialize, Deserialize)]
pub enum Response {
    Failed(FailureKind, String),
    /// `None` among the elements stands for the next batch.
    Output {
        elements: Vec<Option<Watermark>>,
        has_more: bool,
        wake_at_ms: Option<i64>,
        late_rows: u64,
    },
    /// The ids are the child's.
    Snapshot {
        kept: Vec<ChunkId>,
        new: Vec<ChunkId>,
        value: Option<Bytes>,
    },
    /// `None` ends a part.
    Chunk(Option<ChunkHeader>),
}

/// A state chunk without its rows.
#[derive(Serialize, Deserialize)]
pub struct ChunkHeader {
    table: u16,
    key_groups: Vec<KeyGroup>,
}

impl ChunkHeader {
    pub fn of(chunk: &StateChunk) -> Self {
        Self { table: chunk.table, key_groups: chunk.key_groups.clone() }
    }

    pub fn with_rows(self, rows: RecordBatch) -> Arc<StateChunk> {
        StateChunk::new(self.table, rows, self.key_groups)
    }
}

pub fn encode(message: &impl Serialize, batches: &[RecordBatch]) -> Result<Vec<Vec<u8>>> {
    let batches = batches.iter().map(|batch| Ok(rows::encode(&compacted(batch)?)?));
    std::iter::once(Ok(postcard::to_vec(message).map_err(io::Error::other)?)).chain(batches).collect()
}

pub fn decode<M: DeserializeOwned>(frame: Vec<Buffer>) -> Result<(M, Vec<RecordBatch>)> {
    let mut parts = frame.into_iter();
    let message = postcard::from_bytes(&parts.next().unwrap_or_default()).map_err(|error| {
        io::Error::other(format!("a program's message cannot be decoded: invalid bytes ({error:?})"))
    })?;
    Ok((message, parts.map(rows::decode).collect::<Result<_, _>>()?))
}
