//! Holds the fetched parts of an ORC file, and decompresses single chunks of them for the streams.

use std::{
    io::{Cursor, Read as _},
    ops::Range,
    sync::{Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;
use datafusion::physical_plan::metrics::Count;
use flate2::{Decompress, FlushDecompress, Status};
use orc_rust::compression::{Compression, CompressionType, Decompressor};
use thalweg_connector_core::error::Cause;

use super::file::OrcFile;
use crate::parquet::decoding::snappy;

pub const ENDS_EARLY: &str = "a stream is malformed or ends early";
const HEADER_BYTES: usize = 3;
/// The size of the chunks in a file that states none, and the most that a chunk may hold.
const CHUNK_BYTES: usize = 256 << 10;
const CHUNK_BYTES_MAX: usize = 256 << 20;
/// A file without compression is read in pieces of this size.
const PIECE_BYTES: usize = 32 << 10;
/// Ranges that are no further apart are fetched as one.
const GAP_BYTES_MAX: u64 = 4 << 10;

/// The bytes of one file, which all its streams share.
pub struct ChunkReader {
    pub file: OrcFile,
    pub codec: Option<Compression>,
    pub chunk_bytes: usize,
    fetched_bytes: Count,
    state: Mutex<FetchedRanges>,
}

#[derive(Default)]
struct FetchedRanges {
    /// Each with its offset. They may overlap. The first is the end of the file.
    parts: Vec<(u64, Bytes)>,
    zlib: Option<Decompress>,
    zstd: Option<zstd::bulk::Decompressor<'static>>,
}

impl ChunkReader {
    /// Starts with the `tail` of the file and its offset.
    pub fn new(
        file: OrcFile,
        tail: (u64, Bytes),
        codec: Option<Compression>,
        chunk_bytes: usize,
        fetched_bytes: Count,
    ) -> Self {
        fetched_bytes.add(tail.1.len());
        let chunk_bytes = if chunk_bytes == 0 { CHUNK_BYTES } else { chunk_bytes.min(CHUNK_BYTES_MAX) };
        let state = Mutex::new(FetchedRanges { parts: vec![tail], ..FetchedRanges::default() });
        Self { file, codec, chunk_bytes, fetched_bytes, state }
    }

    /// Fetches those of the ranges that are not in memory.
    pub async fn fetch(&self, mut ranges: Vec<Range<u64>>) -> Result<(), Cause> {
        ranges.retain(|range| {
            !range.is_empty() && (self.state().stored(range).len() as u64) < range.end - range.start
        });
        ranges.sort_unstable_by_key(|range| range.start);
        ranges.dedup_by(|next, last| {
            let is_near = next.start <= last.end.saturating_add(GAP_BYTES_MAX);
            if is_near {
                last.end = last.end.max(next.end);
            }
            is_near
        });
        let parts = self.file.fetch(&ranges).await?;
        self.fetched_bytes.add(parts.iter().map(Bytes::len).sum());
        self.state().parts.extend(ranges.iter().map(|range| range.start).zip(parts));
        Ok(())
    }

    /// Frees all but the end of the file.
    pub fn release(&self) {
        self.state().parts.truncate(1);
    }

    /// Fetches and decompresses a footer.
    pub async fn read(&self, range: Range<u64>) -> Result<Vec<u8>, Cause> {
        self.fetch(vec![range.clone()]).await?;
        self.decompress_all(range)
    }

    /// Decompresses a range that has been fetched.
    pub fn decompress_all(&self, mut range: Range<u64>) -> Result<Vec<u8>, Cause> {
        let mut plain = Vec::new();
        while !range.is_empty() {
            range.start += self.decompress_first(&range, &mut plain)?;
        }
        Ok(plain)
    }

    /// Appends the first chunk of `range` to `plain`, and returns its size in the file.
    pub fn decompress_first(&self, range: &Range<u64>, plain: &mut Vec<u8>) -> Result<u64, Cause> {
        let mut state = self.state();
        let stored = state.stored(range);
        let Some(codec) = self.codec else {
            let piece = stored.chunks(PIECE_BYTES).next().ok_or(ENDS_EARLY)?;
            plain.extend_from_slice(piece);
            return Ok(piece.len() as u64);
        };
        let &[low, middle, high] = stored.first_chunk().ok_or(ENDS_EARLY)?;
        let end = HEADER_BYTES + (u32::from_le_bytes([low, middle, high, 0]) >> 1) as usize;
        let content = stored.get(HEADER_BYTES..end).ok_or(ENDS_EARLY)?;
        if low & 1 == 1 {
            plain.extend_from_slice(content);
            return Ok(end as u64);
        }
        let start = plain.len();
        // Files that were concatenated may have larger chunks than they state.
        for bytes_max in [self.chunk_bytes, 1 << 23] {
            if state.decompress(codec, stored.slice(..end), bytes_max, plain).is_some() {
                return Ok(end as u64);
            }
            plain.truncate(start);
        }
        Err("a chunk cannot be decompressed".into())
    }

    fn state(&self) -> MutexGuard<'_, FetchedRanges> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl FetchedRanges {
    /// Returns the longest start of `range` that is in memory.
    fn stored(&self, range: &Range<u64>) -> Bytes {
        let rests = self.parts.iter().filter_map(|(offset, part)| {
            Some((part, part.get(range.start.checked_sub(*offset)? as usize..)?))
        });
        let Some((part, rest)) = rests.max_by_key(|(_, rest)| rest.len()) else { return Bytes::new() };
        part.slice_ref(&rest[..rest.len().min(range.end.saturating_sub(range.start) as usize)])
    }

    fn decompress(
        &mut self,
        codec: Compression,
        chunk: Bytes,
        bytes_max: usize,
        plain: &mut Vec<u8>,
    ) -> Option<()> {
        let content = &chunk[HEADER_BYTES..];
        let start = plain.len();
        match codec.compression_type() {
            CompressionType::Zlib => {
                let zlib = self.zlib.get_or_insert_with(|| Decompress::new(false));
                zlib.reset(false);
                plain.reserve(bytes_max + 1);
                let status = zlib.decompress_vec(content, plain, FlushDecompress::Finish).ok()?;
                (status == Status::StreamEnd).then_some(())?;
            }
            CompressionType::Zstd => {
                plain.reserve(bytes_max);
                let mut end = Cursor::new(plain);
                end.set_position(start as u64);
                self.zstd.get_or_insert_default().decompress_to_buffer(content, &mut end).ok()?;
            }
            CompressionType::Snappy => plain.extend(snappy::decompress(content, snappy::Content::Other)?),
            CompressionType::Lz4 => {
                // A byte of input gives at most 255 of output.
                plain.resize(start + bytes_max.min(255 * content.len()), 0);
                let length = lz4_flex::block::decompress_into(content, &mut plain[start..]).ok()?;
                plain.truncate(start + length);
            }
            CompressionType::Lzo => {
                Decompressor::new(chunk, Some(codec), Vec::new()).read_to_end(plain).ok()?;
            }
        }
        Some(())
    }
}
