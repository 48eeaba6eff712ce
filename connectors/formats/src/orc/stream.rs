//! Reads one stream of a stripe, from its start or from a row group. It decompresses only the chunks that it
//! gets to.

use std::{ops::Range, sync::Arc};

use arrow::buffer::{BooleanBuffer, Buffer};
use bytes::Bytes;
use thalweg_connector_core::error::Cause;

use super::{
    chunks::{ChunkReader, ENDS_EARLY},
    integers::{Encoding, RUN_ROOM, RUN_VALUES_MAX, take_byte_run},
};

/// The most bytes that a value takes in a run, with its share of the header.
const VALUE_BYTES_MAX: usize = 12;

/// What a stream holds.
#[derive(Clone, Copy)]
pub enum StreamEncoding {
    /// Bytes that are not in runs.
    Raw,
    Bytes,
    Bits,
    Integers(Encoding),
}

/// Where a row group starts: the offset of a chunk in the stream, and what to skip from there.
#[derive(Clone, Copy, Default)]
struct RowGroupStart {
    chunk: u64,
    bytes: u32,
    values: u32,
    bits: u8,
}

/// A cursor in a stream.
pub struct Stream {
    chunks: Arc<ChunkReader>,
    /// The stream's place in the file.
    pub range: Range<u64>,
    encoding: StreamEncoding,
    positions: Vec<RowGroupStart>,
    next_chunk: u64,
    /// The offset of the last chunk in the file, and its start in `plain`.
    last_chunk: Option<(u64, usize)>,
    plain: Bytes,
    read_bytes: usize,
    /// Decoded runs.
    values: Vec<i64>,
    unread: Range<usize>,
    /// Of the first unread value.
    read_bits: usize,
}

impl Stream {
    pub fn new(chunks: &Arc<ChunkReader>, range: Range<u64>, encoding: StreamEncoding) -> Self {
        Self {
            chunks: Arc::clone(chunks),
            next_chunk: range.start,
            range,
            encoding,
            positions: Vec::new(),
            last_chunk: None,
            plain: Bytes::new(),
            read_bytes: 0,
            values: Vec::new(),
            unread: 0..0,
            read_bits: 0,
        }
    }

    /// Takes the start of the next row group from the front of an index entry's numbers.
    pub fn add_position(&mut self, numbers: &mut &[u64]) -> Option<()> {
        let mut take = |is_stored: bool| if is_stored { numbers.split_off_first().copied() } else { Some(0) };
        self.positions.push(RowGroupStart {
            chunk: take(true).filter(|chunk| *chunk <= self.range.end - self.range.start)?,
            bytes: take(self.chunks.codec.is_some())?.try_into().ok()?,
            values: take(!matches!(self.encoding, StreamEncoding::Raw))?.try_into().ok()?,
            bits: take(matches!(self.encoding, StreamEncoding::Bits))?.try_into().ok()?,
        });
        Some(())
    }

    /// Returns the part of the file that these row groups need. Their last run and chunk reach into the next.
    pub fn range_of(&self, groups: &Range<usize>) -> Range<u64> {
        let end = self.positions.get(groups.end).and_then(|next| {
            let runs = match self.encoding {
                StreamEncoding::Raw => 0,
                _ => ((next.values as usize + RUN_VALUES_MAX) * VALUE_BYTES_MAX) as u64,
            };
            if self.chunks.codec.is_none() {
                return next.chunk.checked_add(runs);
            }
            // At worst, each byte is in a chunk with a header of its own.
            let needed = next.chunk.saturating_add(u64::from(next.bytes) + 4 * runs);
            // Chunks may be larger than the file states, so only a later position shows where one ends.
            let later = &self.positions[groups.end..];
            later
                .get(later.partition_point(|position| position.chunk <= needed))
                .map(|position| position.chunk)
        });
        let end = end.map_or(u64::MAX, |end| self.range.start.saturating_add(end));
        self.range.start + self.positions[groups.start].chunk..end.min(self.range.end)
    }

    /// Moves to the start of a row group.
    pub fn seek(&mut self, group: usize) -> Result<(), Cause> {
        let position = self.positions[group];
        let chunk = self.range.start + position.chunk;
        self.last_chunk = self.last_chunk.filter(|(offset, _)| *offset == chunk);
        self.read_bytes = self.last_chunk.map_or(self.plain.len(), |(_, start)| start);
        if self.last_chunk.is_none() {
            self.next_chunk = chunk;
        }
        self.unread = 0..0;
        self.read_bits = position.bits.into();
        self.bytes(position.bytes as usize)?;
        self.integers(position.values as usize).map(drop)
    }

    /// Reads raw bytes.
    pub fn bytes(&mut self, count: usize) -> Result<Bytes, Cause> {
        self.peek(count)?;
        self.advance(count);
        Ok(self.plain.slice(self.read_bytes - count..self.read_bytes))
    }

    /// Returns at least `count` of the next raw bytes.
    pub fn peek(&mut self, count: usize) -> Result<&[u8], Cause> {
        if self.plain.len() - self.read_bytes < count {
            // A corrupt count must not be allocated.
            let mut plain = Vec::with_capacity(count.min(1 << 24) + self.chunks.chunk_bytes);
            plain.extend_from_slice(&self.plain[self.read_bytes..]);
            while plain.len() < count {
                self.last_chunk = Some((self.next_chunk, plain.len()));
                self.next_chunk +=
                    self.chunks.decompress_first(&(self.next_chunk..self.range.end), &mut plain)?;
            }
            // Arrays of strings hold on to this buffer.
            if plain.len() < plain.capacity() / 2 {
                plain.shrink_to_fit();
            }
            self.plain = plain.into();
            self.read_bytes = 0;
        }
        Ok(&self.plain[self.read_bytes..])
    }

    /// Moves past bytes that [`Self::peek`] has returned.
    pub fn advance(&mut self, count: usize) {
        self.read_bytes += count;
    }

    /// Reads values from runs of integers or bytes.
    pub fn integers(&mut self, count: usize) -> Result<&[i64], Cause> {
        self.decode(count)?;
        self.unread.start += count;
        Ok(&self.values[self.unread.start - count..self.unread.start])
    }

    pub fn bits(&mut self, count: usize) -> Result<BooleanBuffer, Cause> {
        let start = self.read_bits;
        let end = start + count;
        self.decode(end.div_ceil(8))?;
        let bytes = self.values[self.unread.start..][..end.div_ceil(8)].iter();
        let bytes = Buffer::from_vec(bytes.map(|byte| (*byte as u8).reverse_bits()).collect());
        self.unread.start += end / 8;
        self.read_bits = end % 8;
        Ok(BooleanBuffer::new(BooleanBuffer::new(bytes, start, count).sliced(), 0, count))
    }

    /// Decodes runs until `count` values are unread.
    fn decode(&mut self, count: usize) -> Result<(), Cause> {
        if self.unread.len() >= count {
            return Ok(());
        }
        self.values.copy_within(self.unread.clone(), 0);
        let mut end = self.unread.len();
        while end < count {
            let Some(run) = self.values[end..].first_chunk_mut() else {
                self.values.resize(count.min(2 * end + (1 << 14)) + RUN_ROOM, 0);
                continue;
            };
            let mut rest = &self.plain[self.read_bytes..];
            let available = rest.len();
            let length = match self.encoding {
                StreamEncoding::Integers(encoding) => encoding.take_run(&mut rest, run),
                _ => take_byte_run(&mut rest, run),
            };
            if let Some(length) = length {
                end += length;
                self.read_bytes += available - rest.len();
            } else if available < RUN_VALUES_MAX * VALUE_BYTES_MAX {
                self.peek(available + 1)?;
            } else {
                return Err(ENDS_EARLY.into());
            }
        }
        self.unread = 0..end;
        Ok(())
    }
}
