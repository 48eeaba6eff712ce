//! Reads a blocking edge: fetches blocks from the workers that hold them, and decodes them into full batches.
//!
//! A consumer sends one request to each worker for many of its files, and not one to each producer.

use std::{collections::BTreeMap, sync::Arc};

use arrow::{array::RecordBatch, buffer::Buffer, datatypes::SchemaRef, error::ArrowError};
use datafusion::execution::async_try_stream;
use futures::{
    Stream, StreamExt as _, TryFutureExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use thalweg_graph::{
    exchange::{InputGate, ResultPartitionId, ResultPartitionLocation},
    failure::chain,
};

use super::{
    Exchange,
    fetch_failed::FetchFailed,
    frame::FetchRequest,
    packed::{MEMORY_BYTES_MAX, PackedBlock, PackedFormat},
};
use crate::counters::TaskCounters;

/// How many requests of one input are served at the same time.
const CONCURRENT_REQUESTS_MAX: usize = 8;
/// With more, a request might not fit into a frame.
const PARTITIONS_PER_REQUEST_MAX: usize = 256;
/// Small blocks are decoded together up to this size.
const BATCH_ROWS: usize = 8192;

/// Returns the gate's rows from these producers. The rows of one subpartition of one producer stay in order.
pub fn read(
    gate: &InputGate,
    producers: &[ResultPartitionLocation],
    window_bytes: u32,
    schema: SchemaRef,
    exchange: Arc<Exchange>,
    counters: Arc<TaskCounters>,
) -> impl Stream<Item = Result<RecordBatch, FetchFailed>> + use<> {
    let requests = requests(gate, producers, window_bytes);
    let fetches =
        requests.into_iter().map(move |(first, request)| fetch(Arc::clone(&exchange), first, request));
    let mut chunks = stream::iter(fetches).flatten_unordered(CONCURRENT_REQUESTS_MAX).boxed();
    let format = PackedFormat::new(schema);
    async_try_stream(move |mut output| async move {
        let mut pending: Option<PendingBlocks> = None;
        while let Some((partition, chunk)) = chunks.try_next().await? {
            counters.bytes_in.add(chunk.len() as u64);
            for block in format.split(&chunk).map_err(|error| damaged(partition, &error))? {
                counters.records_in.add(block.rows as u64);
                if let Some(full) = pending.take_if(|pending| !pending.has_room_for(&block)) {
                    output.emit(full.decode(&format)?).await;
                    // One chunk may hold many batches, and other tasks must get their turn.
                    tokio::task::consume_budget().await;
                }
                pending.get_or_insert_with(|| PendingBlocks::new(partition)).push(block);
            }
        }
        if let Some(last) = pending {
            output.emit(last.decode(&format)?).await;
        }
        Ok(())
    })
}

/// Returns each request with the location of its first partition.
pub fn requests(
    gate: &InputGate,
    producers: &[ResultPartitionLocation],
    window_bytes: u32,
) -> Vec<(ResultPartitionLocation, FetchRequest)> {
    let mut by_worker = BTreeMap::<_, Vec<_>>::new();
    producers.iter().for_each(|producer| by_worker.entry(&producer.worker).or_default().push(producer));
    let mut requests = Vec::new();
    for &range in &gate.subpartitions {
        for group in by_worker.values().flat_map(|producers| producers.chunks(PARTITIONS_PER_REQUEST_MAX)) {
            let partitions = group.iter().map(|producer| producer.id).collect();
            requests.push((group[0].clone(), FetchRequest { partitions, range, window_bytes }));
        }
    }
    // Consumers start at different workers.
    let start = gate.subpartitions.first().map_or(0, |range| range.start as usize + range.share as usize);
    let start = start.checked_rem(requests.len()).unwrap_or(0);
    requests.rotate_left(start);
    requests
}

/// Sends the request on the first poll. Each chunk comes with a partition of its worker, to be named if the
/// chunk cannot be decoded. That worker has verified the checksums, so only the network can be at fault.
fn fetch(
    exchange: Arc<Exchange>,
    first: ResultPartitionLocation,
    request: FetchRequest,
) -> BoxStream<'static, Result<(ResultPartitionId, Buffer), FetchFailed>> {
    let partition = first.id;
    let opening = async move {
        if first.worker == exchange.worker {
            return Ok::<_, FetchFailed>(exchange.store.fetch(&request)?.chunks().boxed());
        }
        let channel = exchange.client.fetch(&first, request).await?;
        let chunks = stream::try_unfold(channel, |mut channel| async move {
            Ok(channel.next_block().await?.map(|chunk| (chunk, channel)))
        });
        Ok(chunks.boxed())
    };
    opening.try_flatten_stream().map_ok(move |chunk| (partition, chunk)).boxed()
}

/// The blocks of the next batch.
struct PendingBlocks {
    first: ResultPartitionId,
    blocks: Vec<PackedBlock>,
    rows: usize,
    memory_bytes: usize,
}

impl PendingBlocks {
    fn new(first: ResultPartitionId) -> Self {
        Self { first, blocks: Vec::new(), rows: 0, memory_bytes: 0 }
    }

    fn has_room_for(&self, block: &PackedBlock) -> bool {
        self.rows + block.rows <= BATCH_ROWS && self.memory_bytes + block.memory_bytes <= MEMORY_BYTES_MAX
    }

    fn push(&mut self, block: PackedBlock) {
        self.rows += block.rows;
        self.memory_bytes += block.memory_bytes;
        self.blocks.push(block);
    }

    fn decode(self, format: &PackedFormat) -> Result<RecordBatch, FetchFailed> {
        format.decode(&self.blocks).map_err(|error| damaged(self.first, &error))
    }
}

fn damaged(partition: ResultPartitionId, error: &ArrowError) -> FetchFailed {
    FetchFailed { partition, why: chain(error) }
}
