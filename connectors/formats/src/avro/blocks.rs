//! Decompresses the blocks of an Avro file, and decodes them into batches.

use std::{io::Read, sync::Arc};

use arrow::{array::RecordBatch, datatypes::Fields};
use bytes::{Buf as _, Bytes};
use flate2::{Decompress, FlushDecompress, Status};

use super::{
    binary::{MARKER_BYTES, take, take_bytes, take_long},
    header::Header,
    rows::RowReader,
};
use crate::{
    parquet::decoding::snappy::{self, Content},
    varint,
};

/// Java holds a decompressed block in one array.
const BLOCK_BYTES_MAX: usize = i32::MAX as usize;
const TOO_LARGE: &str = "a block decompresses to more than 2 GB; write the file with a smaller sync interval";
const CORRUPT: &str = "a compressed block is corrupt";
const LEFT_OVER: &str = "a block has more bytes than its rows take";

/// The batches of some whole blocks.
pub struct BlockReader {
    reader: Arc<RowReader>,
    header: Header,
    batch_rows: usize,
    /// The blocks that are not open yet.
    stored: Bytes,
    /// What is left of the open block.
    plain: Bytes,
    rows_left: usize,
    inflater: Option<Decompress>,
    pub(super) block_bytes_max: usize,
}

impl BlockReader {
    pub fn new(reader: Arc<RowReader>, header: Header, stored: Bytes, batch_rows: usize) -> Self {
        Self {
            reader,
            header,
            batch_rows,
            stored,
            plain: Bytes::new(),
            rows_left: 0,
            inflater: None,
            block_bytes_max: BLOCK_BYTES_MAX,
        }
    }

    /// Returns the next batch, or `None` after the last.
    pub fn next_batch(&mut self) -> Result<Option<RecordBatch>, String> {
        if !self.has_rows()? {
            return Ok(None);
        }
        let mut rows =
            self.reader.start(self.batch_rows.min(self.rows_left.saturating_add(self.stored.len())));
        let mut room = self.batch_rows;
        while room > 0 && self.has_rows()? {
            let count = room.min(self.rows_left);
            let mut input = &self.plain[..];
            for _ in 0..count {
                self.reader.read(&mut input, &mut rows)?;
            }
            // Rows without bytes never use up the block, so its count alone could give rows for ever.
            if input.len() == self.plain.len() {
                return Err(LEFT_OVER.to_owned());
            }
            self.plain.advance(self.plain.len() - input.len());
            self.rows_left -= count;
            room -= count;
        }
        RowReader::finish(rows).map(Some)
    }

    /// Opens blocks until one has rows left.
    fn has_rows(&mut self) -> Result<bool, String> {
        while self.rows_left == 0 {
            if !self.plain.is_empty() {
                return Err(LEFT_OVER.to_owned());
            }
            if self.stored.is_empty() {
                return Ok(false);
            }
            let mut rest = &self.stored[..];
            self.rows_left = take_long(&mut rest)?.try_into().map_err(|_| "a block has a negative count")?;
            let block = self.stored.slice_ref(take_bytes(&mut rest)?);
            if take(&mut rest, MARKER_BYTES)? != self.header.marker() {
                return Err("a block does not end with the sync marker".to_owned());
            }
            self.stored.advance(self.stored.len() - rest.len());
            self.plain = self.decompress(block)?;
            // Otherwise a count alone could give rows for ever.
            if self.plain.is_empty() && self.rows_left > 0 {
                return Err(
                    "a block has rows without bytes; a file needs a field that is not always null".to_owned()
                );
            }
        }
        Ok(true)
    }

    fn decompress(&mut self, block: Bytes) -> Result<Bytes, &'static str> {
        let bytes_max = self.block_bytes_max;
        let plain = match self.header.codec.as_str() {
            "null" => return Ok(block),
            "deflate" => {
                inflate(self.inflater.get_or_insert_with(|| Decompress::new(false)), &block, bytes_max)
            }
            "snappy" => {
                let (block, checksum) = block.split_last_chunk().ok_or(CORRUPT)?;
                let mut start = block;
                if varint::take(&mut start).ok_or(CORRUPT)? > bytes_max as u64 {
                    return Err(TOO_LARGE);
                }
                snappy::decompress(block, Content::Other)
                    .filter(|plain| crc32fast::hash(plain).to_be_bytes() == *checksum)
            }
            "zstandard" => {
                read_all(&mut zstd::Decoder::with_buffer(&block[..]).map_err(|_| CORRUPT)?, bytes_max)
            }
            "bzip2" => read_all(&mut bzip2::bufread::BzDecoder::new(&block[..]), bytes_max),
            "xz" => read_all(&mut liblzma::bufread::XzDecoder::new(&block[..]), bytes_max),
            _ => None,
        };
        let plain = plain.ok_or(CORRUPT)?;
        if plain.len() > bytes_max { Err(TOO_LARGE) } else { Ok(plain.into()) }
    }
}

/// Checks blocks before `arrow-avro` reads them, because it loops for ever on bytes after the last row.
pub fn check(header: &Header, stored: Bytes, batch_rows: usize) -> Result<(), String> {
    let reader = RowReader::new(header.checked_schema()?, &Fields::empty(), &[])?;
    let mut blocks = BlockReader::new(Arc::new(reader), header.clone(), stored, batch_rows);
    while blocks.next_batch()?.is_some() {}
    Ok(())
}

/// Stops once it has more than `bytes_max`.
fn inflate(inflater: &mut Decompress, block: &[u8], bytes_max: usize) -> Option<Vec<u8>> {
    inflater.reset(false);
    let mut plain = Vec::new();
    loop {
        plain.reserve_exact(plain.len().max(4 * block.len() + 1024).min(bytes_max + 1 - plain.len()));
        let rest = &block[inflater.total_in() as usize..];
        let status = inflater.decompress_vec(rest, &mut plain, FlushDecompress::None).ok()?;
        if status == Status::StreamEnd || plain.len() < plain.capacity() || plain.len() > bytes_max {
            // A stream that was flushed but not ended may still have all rows.
            return (status == Status::StreamEnd || block.is_empty() || !plain.is_empty()).then_some(plain);
        }
    }
}

/// Stops once it has more than `bytes_max`.
fn read_all(decoder: &mut dyn Read, bytes_max: usize) -> Option<Vec<u8>> {
    let mut plain = Vec::new();
    Read::take(decoder, bytes_max as u64 + 1).read_to_end(&mut plain).ok().map(|_| plain)
}
