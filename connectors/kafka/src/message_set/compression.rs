//! Decompresses the value of a message that holds other messages.

use std::io::Read as _;

use bytes::Buf as _;
use flate2::read::MultiGzDecoder;
use krafka::{__private::protocol::RecordBatch, Compression};

/// The client library's limit for a batch.
pub const BYTES_MAX: usize = RecordBatch::MAX_DECOMPRESSED_SIZE;

const LZ4_HAS_CONTENT_SIZE: u8 = 0x08;
const LZ4_HAS_BLOCK_CHECKSUMS: u8 = 0x10;
const LZ4_UNCOMPRESSED: u32 = 1 << 31;

/// Returns `None` if the value is damaged or exceeds [`BYTES_MAX`].
pub fn decompress(codec: u8, value: &[u8]) -> Option<Vec<u8>> {
    let mut plain = Vec::new();
    match Compression::from_u8(codec)? {
        Compression::Gzip => {
            _ = MultiGzDecoder::new(value).take(BYTES_MAX as u64 + 1).read_to_end(&mut plain).ok()?
        }
        Compression::Snappy => snappy(value, &mut plain)?,
        Compression::Lz4 => lz4(value, &mut plain)?,
        _ => return None,
    }
    (plain.len() <= BYTES_MAX).then_some(plain)
}

/// Java's client frames its blocks, and others write a single block.
fn snappy(value: &[u8], plain: &mut Vec<u8>) -> Option<()> {
    let mut append = |block: &[u8]| {
        snap::raw::decompress_len(block).ok().filter(|length| plain.len() + length <= BYTES_MAX)?;
        plain.extend(snap::raw::Decoder::new().decompress_vec(block).ok()?);
        Some(())
    };
    let Some(mut rest) = value.strip_prefix(b"\x82SNAPPY\0") else { return append(value) };
    let _versions = rest.try_get_u64().ok()?;
    while !rest.is_empty() {
        let length = rest.try_get_u32().ok()? as usize;
        append(rest.split_off(..length)?)?;
    }
    Some(())
}

/// Skips the frame's checksums, because format 0 has a wrong one in the header (KIP-57). Messages have their own.
fn lz4(value: &[u8], plain: &mut Vec<u8>) -> Option<()> {
    let mut rest = value.strip_prefix(b"\x04\x22\x4d\x18")?;
    let flags = rest.try_get_u8().ok()?;
    let size_code = (rest.try_get_u8().ok()? >> 4) & 7;
    rest = rest.get(if flags & LZ4_HAS_CONTENT_SIZE == 0 { 1.. } else { 9.. })?;
    while plain.len() <= BYTES_MAX {
        let header = rest.try_get_u32_le().ok()?;
        if header == 0 {
            return Some(());
        }
        let block = rest.split_off(..(header & !LZ4_UNCOMPRESSED) as usize)?;
        match header & LZ4_UNCOMPRESSED {
            0 => plain.extend(lz4_flex::block::decompress(block, 256_usize << (2 * size_code)).ok()?),
            _ => plain.extend_from_slice(block),
        }
        if flags & LZ4_HAS_BLOCK_CHECKSUMS != 0 {
            rest = rest.get(4..)?;
        }
    }
    None
}
