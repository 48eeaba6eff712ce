//! Stores a run of bytes, with LZ4 if that makes it smaller.

use arrow::error::ArrowError;
use lz4_flex::block::{compress_into, decompress_into, get_maximum_output_size};

use super::cursor::{Cursor, push_length};
use crate::exchange::block_check::corrupt;

/// Fewer bytes take less time to store than LZ4 takes to start.
const COMPRESSED_BYTES_MIN: usize = 256;
/// An upper bound on LZ4's compression ratio.
const EXPANSION_MAX: usize = 256;

/// Appends the length, the stored length and the stored bytes. Equal lengths mean no compression.
pub fn pack(bytes: &[u8], may_compress: bool, out: &mut Vec<u8>) {
    let mut compressed = Vec::new();
    let mut stored = bytes;
    if may_compress && bytes.len() >= COMPRESSED_BYTES_MIN {
        compressed.resize(get_maximum_output_size(bytes.len()), 0);
        if let Ok(length) = compress_into(bytes, &mut compressed)
            && length < bytes.len()
        {
            stored = &compressed[..length];
        }
    }
    push_length(bytes.len(), out);
    push_length(stored.len(), out);
    out.extend_from_slice(stored);
}

/// Appends the original bytes.
pub fn unpack(block: &mut Cursor<'_>, bytes: &mut Vec<u8>) -> Result<(), ArrowError> {
    let (length, stored_length) = (block.length()?, block.length()?);
    let stored = block.bytes(stored_length)?;
    if length == stored_length {
        bytes.extend_from_slice(stored);
        return Ok(());
    }
    if length > stored_length * EXPANSION_MAX {
        return Err(corrupt("an impossible uncompressed length"));
    }
    let start = bytes.len();
    bytes.resize(start + length, 0);
    match decompress_into(stored, &mut bytes[start..]) {
        Ok(found) if found == length => Ok(()),
        _ => Err(corrupt("its bytes cannot be decompressed")),
    }
}
