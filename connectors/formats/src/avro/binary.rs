//! Avro's binary encoding, for file headers, Iceberg's manifests, Confluent's records and Flume's calls.
//!
//! Each `take` function removes a value from the front of its input.

use std::{collections::BTreeMap, io};

use crate::varint;

pub const MAGIC: &[u8] = b"Obj\x01";
pub const MARKER_BYTES: usize = 16;
pub const TRUNCATED: DecodeError = DecodeError("it ends too early");
/// Avro allows such an array, but its count cannot be checked against its size.
const EMPTY_ITEMS: DecodeError = DecodeError("it has an array whose items take no bytes");

/// Why bytes cannot be decoded.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct DecodeError(pub &'static str);

impl From<DecodeError> for String {
    fn from(error: DecodeError) -> Self {
        error.0.to_owned()
    }
}

impl From<DecodeError> for io::Error {
    fn from(error: DecodeError) -> Self {
        Self::new(io::ErrorKind::InvalidData, format!("a message is malformed: {error}"))
    }
}

/// Removes the first `length` bytes, which is how a `fixed` is encoded.
#[inline]
pub fn take<'a>(input: &mut &'a [u8], length: usize) -> Result<&'a [u8], DecodeError> {
    input.split_off(..length).ok_or(TRUNCATED)
}

/// Removes the first `N` bytes from the input.
pub fn take_array<const N: usize>(input: &mut &[u8]) -> Result<[u8; N], DecodeError> {
    take(input, N)?.try_into().map_err(|_| TRUNCATED)
}

/// Removes an `int` or a `long`, which also encodes lengths, counts, enums and the branches of unions.
#[inline]
pub fn take_long(input: &mut &[u8]) -> Result<i64, DecodeError> {
    match varint::take(input) {
        Some(stored) => Ok(varint::signed(stored)),
        None if input.is_empty() => Err(TRUNCATED),
        None => Err(DecodeError("it has a number of more than 64 bits")),
    }
}

/// Removes a `string` or `bytes`.
#[inline]
pub fn take_bytes<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], DecodeError> {
    let length = usize::try_from(take_long(input)?).map_err(|_| DecodeError("it has a negative length"))?;
    take(input, length)
}

/// Removes the start of a block of an array or a map, and returns its number of items. The last block has none.
#[inline]
pub fn take_count(input: &mut &[u8]) -> Result<u64, DecodeError> {
    let count = take_long(input)?;
    if count < 0 {
        let _block_bytes = take_long(input)?;
    }
    Ok(count.unsigned_abs())
}

/// Calls `take_item` for each item of an array or a map.
pub fn take_items<'a, E: From<DecodeError>>(
    input: &mut &'a [u8],
    mut take_item: impl FnMut(&mut &'a [u8]) -> Result<(), E>,
) -> Result<(), E> {
    while let count @ 1.. = take_count(input)? {
        for _ in 0..count {
            let before = input.len();
            take_item(input)?;
            // Otherwise a count alone could keep the loop running for ever.
            if input.len() == before {
                return Err(EMPTY_ITEMS.into());
            }
        }
    }
    Ok(())
}

/// Removes a file's header up to its sync marker, and returns the metadata.
pub fn take_metadata<'a>(input: &mut &'a [u8]) -> Result<BTreeMap<&'a [u8], &'a [u8]>, DecodeError> {
    *input = input.strip_prefix(MAGIC).ok_or(DecodeError("it is no Avro file"))?;
    let mut entries = BTreeMap::new();
    take_items::<DecodeError>(input, |input| {
        entries.insert(take_bytes(input)?, take_bytes(input)?);
        Ok(())
    })?;
    Ok(entries)
}

/// Returns a file's header. `metadata` has at least the schema.
pub fn file_header(metadata: &BTreeMap<&[u8], &[u8]>, marker: &[u8]) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    put_long(&mut bytes, metadata.len() as i64);
    metadata.iter().flat_map(|(key, value)| [*key, *value]).for_each(|part| put_bytes(&mut bytes, part));
    bytes.push(0);
    bytes.extend_from_slice(marker);
    bytes
}

/// Appends an `int` or a `long`.
#[inline]
pub fn put_long(output: &mut Vec<u8>, value: i64) {
    varint::put(output, varint::zigzag(value));
}

/// Appends a `string` or `bytes`.
#[inline]
pub fn put_bytes(output: &mut Vec<u8>, bytes: &[u8]) {
    put_long(output, bytes.len() as i64);
    output.extend_from_slice(bytes);
}
