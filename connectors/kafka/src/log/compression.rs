//! Decompresses the records of a batch, or the value of a message that holds other messages.
//!
//! The client library's `zstd` feature stays off, because it would change the `zstd` build that Parquet uses.

use std::io::Read;

use bytes::{Buf as _, Bytes};
use flate2::bufread::MultiGzDecoder;
use krafka::{__private::protocol::RecordBatch, Compression};
use lz4_flex::block::{decompress_into, decompress_into_with_dict};
use zstd::zstd_safe::DCtx;

/// The client library's limit for a batch.
pub const BYTES_MAX: usize = RecordBatch::MAX_DECOMPRESSED_SIZE;

const LZ4_HAS_CONTENT_SIZE: u8 = 0x08;
const LZ4_HAS_BLOCK_CHECKSUMS: u8 = 0x10;
const LZ4_HAS_INDEPENDENT_BLOCKS: u8 = 0x20;
const LZ4_UNCOMPRESSED: u32 = 1 << 31;

/// Keeps what would cost more to set up than a small batch costs to decompress.
#[derive(Default)]
pub struct Decompressor {
    zstd: Option<DCtx<'static>>,
    lz4_block: Vec<u8>,
}

impl Decompressor {
    /// Returns `None` if the value is damaged or exceeds [`BYTES_MAX`].
    pub(super) fn decompress(&mut self, codec: Compression, value: Bytes) -> Option<Bytes> {
        if codec == Compression::None {
            return Some(value);
        }
        let mut plain = Vec::with_capacity((value.len() * 4).min(BYTES_MAX));
        let mut read = |decoder: &mut dyn Read| {
            decoder.take(BYTES_MAX as u64 + 1).read_to_end(&mut plain).ok().map(drop)
        };
        match codec {
            Compression::Gzip => read(&mut MultiGzDecoder::new(&value[..]))?,
            Compression::Snappy => snappy(&value, &mut plain)?,
            Compression::Lz4 => lz4(&value, &mut self.lz4_block, &mut plain)?,
            Compression::Zstd => {
                let mut context = self.zstd.take().unwrap_or_default();
                read(&mut zstd::Decoder::with_context(&value[..], &mut context))?;
                // A context that has stopped within a frame cannot begin another.
                self.zstd = (plain.len() <= BYTES_MAX).then_some(context);
            }
            _ => return None,
        }
        (plain.len() <= BYTES_MAX).then(|| plain.into())
    }
}

/// Java's client frames its blocks, and others write a single block.
fn snappy(value: &[u8], plain: &mut Vec<u8>) -> Option<()> {
    let mut append = |block: &[u8]| {
        let start = plain.len();
        let length = snap::raw::decompress_len(block).ok().filter(|length| start + length <= BYTES_MAX)?;
        plain.resize(start + length, 0);
        snap::raw::Decoder::new().decompress(block, &mut plain[start..]).ok().map(drop)
    };
    let Some(mut rest) = value.strip_prefix(b"\x82SNAPPY\0") else { return append(value) };
    let _versions = rest.try_get_u64().ok()?;
    while !rest.is_empty() {
        let length = rest.try_get_u32().ok()? as usize;
        append(rest.split_off(..length)?)?;
    }
    Some(())
}

/// Skips the frame's checksums, because format 0 has a wrong one in the header (KIP-57). Entries have their own.
fn lz4(value: &[u8], buffer: &mut Vec<u8>, plain: &mut Vec<u8>) -> Option<()> {
    let mut rest = value.strip_prefix(b"\x04\x22\x4d\x18")?;
    let flags = rest.try_get_u8().ok()?;
    let size_code = (rest.try_get_u8().ok()? >> 4) & 7;
    rest = rest.get(if flags & LZ4_HAS_CONTENT_SIZE == 0 { 1.. } else { 9.. })?;
    buffer.resize(buffer.len().max(256 << (2 * size_code)), 0);
    while plain.len() <= BYTES_MAX {
        let header = rest.try_get_u32_le().ok()?;
        if header == 0 {
            return Some(());
        }
        let block = rest.split_off(..(header & !LZ4_UNCOMPRESSED) as usize)?;
        match header & LZ4_UNCOMPRESSED {
            0 => {
                let length = match flags & LZ4_HAS_INDEPENDENT_BLOCKS {
                    0 => decompress_into_with_dict(block, buffer, plain),
                    _ => decompress_into(block, buffer),
                };
                plain.extend_from_slice(&buffer[..length.ok()?]);
            }
            _ => plain.extend_from_slice(block),
        }
        if flags & LZ4_HAS_BLOCK_CHECKSUMS != 0 {
            rest = rest.get(4..)?;
        }
    }
    None
}
