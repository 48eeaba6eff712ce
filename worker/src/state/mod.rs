//! The state of streaming operators: how it is checkpointed, restored and spilled.
//!
//! State consists of immutable chunks, so a checkpoint stores only the chunks that are new since the previous
//! one. Every row of a chunk belongs to a key group. Key groups are the unit in which state moves between
//! subtasks when a job is restored at another parallelism.

pub mod heap;
pub mod key_group;
mod chunk;
pub mod file;
mod snapshot;
pub mod local_disk;
mod spill_file;
pub mod spilled;
pub mod lsm;
pub mod store;
#[cfg(test)]
mod store_tests;

pub use chunk::{ChunkId, StateChunk};
pub use snapshot::{Restored, Snapshot, StoredRows, check_schema, decode_value, encode_value};
