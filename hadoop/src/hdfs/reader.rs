//! Reads ranges of a file, and changes to another replica when a DataNode fails or a checksum is wrong.

use std::{io, ops::Range, sync::Arc};

use bytes::{Buf as _, Bytes, BytesMut};
use futures::{
    StreamExt as _, TryStreamExt as _,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use hdfs_native::HdfsError;
use prost::Message as _;
use tokio::time::Instant;

use super::{
    Result,
    cipher::{Cipher, FileKey},
    client::{Client, Shared, with_timeout},
    data_node::{Connection, Operation, Packet, invalid},
    socket::READ_AHEAD_BYTES,
};
use crate::proto::hdfs::{
    ChecksumProto, ClientReadStatusProto, DatanodeInfoProto, GetBlockLocationsRequestProto,
    GetBlockLocationsResponseProto, LocatedBlockProto, LocatedBlocksProto, OpReadBlockProto, Status,
};

/// The size of the chunks of a stream, which should stay in the processor's cache.
const CHUNK_BYTES: usize = 128 << 10;
/// The size of a DataNode's packets, unless it is configured otherwise.
const PACKET_BYTES: usize = 64 << 10;

/// A file as it was when it was opened.
pub struct FileReader {
    client: Arc<Shared>,
    path: Arc<str>,
    located: LocatedBlocksProto,
    key: Option<FileKey>,
    /// Reads the file if it is erasure-coded.
    striped: Option<hdfs_native::file::FileReader>,
}

impl Client {
    /// Opens a file. `native` is a client of the same name service and user, for erasure coding.
    pub fn open<'a>(
        &'a self,
        native: Option<&'a hdfs_native::Client>,
        path: &'a str,
    ) -> BoxFuture<'a, Result<FileReader>> {
        let client = &self.0;
        Box::pin(client.run(async move {
            let located = locate(client, path).await?;
            let mut striped = None;
            if located.ec_policy.is_some() {
                let native = client.check_striped(native, located.file_encryption_info.as_ref()).await?;
                striped = Some(native.read(path).await?);
            }
            let key = client.file_key(located.file_encryption_info.as_ref()).await?;
            Ok(FileReader { client: Arc::clone(client), path: path.into(), located, key, striped })
        }))
    }

    /// Returns whether a writer still has a file open.
    pub async fn is_open(&self, path: &str) -> Result<bool> {
        Ok(self.0.run(locate(&self.0, path)).await?.under_construction)
    }
}

impl FileReader {
    /// Returns the length that the NameNode knows. An open file may have more bytes in its last block.
    pub fn bytes(&self) -> u64 {
        match &self.striped {
            Some(file) => file.file_length() as u64,
            // The last block of a snapshot's file may have grown since.
            None if self.path.contains("/.snapshot/") => self.located.file_length,
            // The NameNode's sum leaves out a last block that is being closed, or appended to.
            None => self.located.blocks.last().map_or(0, end_of).max(self.located.file_length),
        }
    }

    /// Returns whether a writer had the file open.
    pub fn is_open(&self) -> bool {
        self.located.under_construction
    }

    /// Reads the whole file into memory.
    pub async fn read_all(&self) -> Result<Bytes> {
        self.read_range(0..self.bytes()).await
    }

    /// Reads the part of a range that is within the file into one buffer.
    pub async fn read_range(&self, range: Range<u64>) -> Result<Bytes> {
        let mut chunks: Vec<_> = self.read_in_chunks(range, usize::MAX).try_collect().await?;
        Ok(if chunks.len() == 1 { chunks.swap_remove(0) } else { chunks.concat().into() })
    }

    /// Streams the part of a range that is within the file.
    pub fn read(&self, range: Range<u64>) -> BoxStream<'static, Result<Bytes>> {
        self.read_in_chunks(range, CHUNK_BYTES)
    }

    fn read_in_chunks(&self, range: Range<u64>, chunk_bytes: usize) -> BoxStream<'static, Result<Bytes>> {
        let range = range.start.min(self.bytes())..range.end.min(self.bytes());
        let (client, length) = (Arc::clone(&self.client), range.end.saturating_sub(range.start));
        if let Some(file) = &self.striped {
            let (chunks, limit) =
                (file.read_range_stream(range.start as usize, length as usize), client.timeout);
            let next = move |mut chunks: BoxStream<'static, Result<Bytes>>| async move {
                Ok(with_timeout(limit, chunks.try_next()).await?.map(|chunk| (chunk, chunks)))
            };
            return stream::try_unfold(chunks.boxed(), next).boxed();
        }
        let overlaps = |block: &&LocatedBlockProto| block.offset < range.end && range.start < end_of(block);
        let reader = RangeReader {
            client,
            path: Arc::clone(&self.path),
            blocks: self.located.blocks.iter().rev().filter(overlaps).cloned().collect(),
            cipher: self.key.as_ref().map(|key| key.at(range.start)),
            range,
            replica: None,
        };
        let next = move |mut reader: RangeReader| async move {
            let client = Arc::clone(&reader.client);
            Ok(client.run(reader.next(chunk_bytes)).await?.map(|chunk| (chunk, reader)))
        };
        stream::try_unfold(reader, next).boxed()
    }
}

struct RangeReader {
    client: Arc<Shared>,
    path: Arc<str>,
    /// The blocks that are left, with the next one last.
    blocks: Vec<LocatedBlockProto>,
    /// The bytes of the file that are left.
    range: Range<u64>,
    cipher: Option<Cipher>,
    replica: Option<Replica>,
}

/// A read of one block from one DataNode.
struct Replica {
    node: DatanodeInfoProto,
    connection: Connection,
    checksum: ChecksumProto,
}

#[derive(Debug, thiserror::Error)]
#[error("a checksum is wrong after byte {0} of the block")]
struct WrongChecksum(i64);

impl RangeReader {
    /// Returns the rest of the range, or the first packets that make up `chunk_bytes`.
    async fn next(&mut self, chunk_bytes: usize) -> Result<Option<Bytes>> {
        if self.range.is_empty() {
            return Ok(None);
        }
        let left = usize::try_from(self.range.end - self.range.start).unwrap_or(usize::MAX);
        // The DataNode sends whole checksum chunks, and reads go ahead.
        let spare = 2 * READ_AHEAD_BYTES;
        let mut data = BytesMut::with_capacity(left.min(chunk_bytes.saturating_add(PACKET_BYTES)) + spare);
        while !self.range.is_empty() && data.len() < chunk_bytes {
            self.append_packet(&mut data).await?;
        }
        if let Some(cipher) = &mut self.cipher {
            cipher.apply(&mut data);
        }
        Ok(Some(data.freeze()))
    }

    async fn append_packet(&mut self, data: &mut BytesMut) -> Result<()> {
        let missing = || HdfsError::BlocksNotFound(self.path.to_string());
        let block =
            self.blocks.last().filter(|block| block.offset <= self.range.start).ok_or_else(missing)?;
        let wanted = self.range.start - block.offset..self.range.end.min(end_of(block)) - block.offset;
        let before = data.len();
        self.append_from_block(&wanted, data).await?;
        let appended = (data.len() - before) as u64;
        self.range.start += appended;
        if appended == wanted.end - wanted.start {
            self.blocks.pop();
            if let Some(mut replica) = self.replica.take()
                && replica.finish().await.is_ok()
            {
                self.client.release(replica.node, replica.connection);
            }
        }
        Ok(())
    }

    /// Appends the start of `wanted`, which counts from the start of the current block.
    async fn append_from_block(&mut self, wanted: &Range<u64>, data: &mut BytesMut) -> Result<()> {
        let (client, current, before) = (&self.client, self.blocks.len() - 1, data.len());
        let (mut backoff, mut tried, mut failure) = (client.backoff(), Vec::new(), None);
        loop {
            let since = Instant::now();
            if let Some(replica) = &mut self.replica {
                let Err(reason) = replica.receive(wanted, data).await else { return Ok(()) };
                data.truncate(before);
                if reason.get_ref().is_some_and(|cause| cause.is::<WrongChecksum>()) {
                    client.report_corrupt(&self.blocks[current], &replica.node);
                }
                failure = Some(note_failure(client, &replica.node, since, &reason));
                tried.extend(self.replica.take().map(|replica| replica.node));
            }
            // The NameNode has sorted the replicas by their distance.
            let (block, avoided) = (&self.blocks[current], client.avoided());
            let untried = block.locs.iter().filter(|node| !tried.contains(*node));
            if let Some(node) = untried.min_by_key(|node| avoided.contains(node)) {
                match Replica::open(client, node, block, wanted).await? {
                    Ok(replica) => self.replica = Some(replica),
                    Err(reason) => {
                        failure = Some(note_failure(client, node, since, &reason));
                        tried.push(node.clone());
                    }
                }
                continue;
            }
            if !backoff.try_wait().await {
                let failure = failure.unwrap_or_else(|| "no DataNode has one".to_owned());
                return Err(HdfsError::DataTransferError(format!(
                    "no replica of block {} can be read ({failure}); check the file with `hdfs fsck`, and that this \
                     host reaches the DataNodes",
                    block.b.block_id
                )));
            }
            // The replicas may have moved, or the block's token has expired.
            let located = locate(client, &self.path).await?.blocks;
            let same = located.into_iter().find(|found| found.b.block_id == block.b.block_id);
            let fresh = same.ok_or_else(|| HdfsError::BlocksNotFound(self.path.to_string()))?;
            self.blocks[current] = fresh;
            tried.clear();
        }
    }
}

impl Replica {
    async fn open(
        client: &Shared,
        node: &DatanodeInfoProto,
        block: &LocatedBlockProto,
        wanted: &Range<u64>,
    ) -> Result<io::Result<Self>> {
        let header = client.header(block.b.clone(), &block.block_token);
        let request = OpReadBlockProto { header, offset: wanted.start, len: wanted.end - wanted.start };
        // The DataNode may have closed an idle connection.
        if let Some(connection) = client.take_idle(node)
            && let Ok(replica) = Self::start(node, connection, &request).await
        {
            return Ok(Ok(replica));
        }
        Ok(match client.connect(node, &block.block_token).await? {
            Ok(connection) => Self::start(node, connection, &request).await,
            Err(reason) => Err(reason),
        })
    }

    async fn start(
        node: &DatanodeInfoProto,
        mut connection: Connection,
        request: &OpReadBlockProto,
    ) -> io::Result<Self> {
        let response = connection.request_data(Operation::Read, request, request.len as usize).await?;
        response.check()?;
        let info = response.read_op_checksum_info.ok_or_else(|| invalid("the response names no checksum"))?;
        Ok(Self { node: node.clone(), connection, checksum: info.checksum })
    }

    /// The DataNode sends whole chunks, so the first and last packet may hold more than is wanted.
    async fn receive(&mut self, wanted: &Range<u64>, data: &mut BytesMut) -> io::Result<()> {
        let (start, length) = (data.len(), (wanted.end - wanted.start) as usize);
        let Packet { header, checksums } = self.connection.receive_packet(data, length).await?;
        if self.checksum.compute(&data[start..]) != checksums {
            return Err(io::Error::other(WrongChecksum(header.offset_in_block)));
        }
        let skipped = wanted.start.checked_sub(header.offset_in_block.cast_unsigned());
        let skipped = skipped.filter(|skipped| *skipped < (data.len() - start) as u64);
        match skipped.ok_or_else(|| invalid("the replica ends early"))? as usize {
            0 => {}
            skipped if start == 0 => data.advance(skipped),
            skipped => {
                data.copy_within(start + skipped.., start);
                data.truncate(data.len() - skipped);
            }
        }
        data.truncate(start + length);
        Ok(())
    }

    /// Leaves the connection ready for another request.
    async fn finish(&mut self) -> io::Result<()> {
        if !self.connection.receive_packet(&mut BytesMut::new(), 0).await?.header.last_packet_in_block {
            return Err(invalid("the DataNode sends more than was asked for"));
        }
        let status = ClientReadStatusProto { status: Status::ChecksumOk.into() };
        self.connection.send(status.encode_length_delimited_to_vec()).await
    }
}

/// A DataNode that refuses or has damaged one replica is sound. Avoiding it would cost new blocks a replica.
fn note_failure(client: &Shared, node: &DatanodeInfoProto, since: Instant, reason: &io::Error) -> String {
    if reason.kind() != io::ErrorKind::Other {
        return client.avoid(node, since, reason);
    }
    let failure = client.describe(node, reason);
    tracing::warn!("reading another replica after a failure of {failure}");
    failure
}

async fn locate(client: &Shared, path: &str) -> Result<LocatedBlocksProto> {
    let request = GetBlockLocationsRequestProto { src: path.to_owned(), offset: 0, length: i64::MAX as u64 };
    let response: GetBlockLocationsResponseProto = client.call("getBlockLocations", &request).await?;
    response.locations.ok_or_else(|| HdfsError::FileNotFound(path.to_owned()))
}

fn end_of(block: &LocatedBlockProto) -> u64 {
    block.offset.saturating_add(block.b.num_bytes())
}
