//! Moves rows between tasks, along the edges of the job graph.
//!
//! A producer divides its rows into subpartitions, one per consumer ([`partitioner`], [`result_partition`]).
//!
//! - On a pipelined edge, a subpartition is a queue. Its bytes are bounded ([`budget`]), and a stream's rows
//!   in flight follow the consumer's throughput ([`credit`]).
//! - On a blocking edge, a subpartition is part of a [`shuffle_file`].
//!
//! The [`partition_store`] holds both kinds. A consumer's [`input_gate`] reads them directly from the local
//! store, or over one connection per remote worker ([`data_client`], [`data_server`]).

pub mod event;
pub mod fetch_failed;
pub mod credit;
pub mod frame;
pub mod block_check;
pub mod block;
mod packed;
pub mod budget;
pub mod subpartition_queue;
pub mod shuffle_file;
pub mod shuffle_reader;
pub mod partition_store;
pub mod partitioner;
mod gathered;
mod lane;
mod sort_buffer;
pub mod result_partition;
pub mod connection;
pub mod data_server;
pub mod data_client;
mod declining;
mod shuffle_input;
pub mod input_gate;
#[cfg(test)]
mod tests;

use std::{path::PathBuf, sync::Arc};

use datafusion::execution::memory_pool::{MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation};
use thalweg_graph::WorkerId;

use self::{data_client::DataClient, partition_store::PartitionStore};

/// The exchange services that all tasks of a worker share.
pub struct Exchange {
    /// This worker's id, to tell local producers from remote ones.
    pub worker: WorkerId,
    /// The result partitions of this worker's tasks.
    pub store: Arc<PartitionStore>,
    /// Reads partitions from other workers.
    pub client: DataClient,
    /// Directories for shuffle files, chosen by subtask index.
    pub shuffle_dirs: Vec<PathBuf>,
    /// Accounts for queued bytes in the memory pool.
    pub memory: MemoryReservation,
    /// The bytes that one task may queue on one edge. Each queue has a minimum capacity, so an edge with many
    /// consumers can exceed this.
    pub queued_bytes: usize,
}

/// Enough for a fast consumer. More would only delay barriers.
const QUEUED_BYTES_MAX: usize = 16 << 20;
/// One output gets 1/32 of the pool, because a worker has several tasks with several edges, and operators
/// need memory too.
const QUEUED_POOL_DIVISOR: usize = 32;

/// Computes [`Exchange::queued_bytes`] from the size of the pool.
pub fn queued_bytes(pool: &Arc<dyn MemoryPool>) -> usize {
    match pool.memory_limit() {
        MemoryLimit::Finite(bytes) => (bytes / QUEUED_POOL_DIVISOR).min(QUEUED_BYTES_MAX),
        _ => QUEUED_BYTES_MAX,
    }
}

/// Registers the exchange as a consumer of the memory pool.
pub fn reservation(pool: &Arc<dyn MemoryPool>) -> MemoryReservation {
    MemoryConsumer::new("exchange").register(pool)
}
