//! The layout of a run's file: a sequence of blocks, each a few kilobytes of entries in key order.
//!
//! A block starts with the length and the XXH3 checksum of its entries. An entry is the length of its key,
//! the length of its value plus one, the key and the value. The lengths are in LEB128, and a zero for the
//! value marks a deletion. No other process reads these files, so the layout is free to change.

use std::{io, ops::Range};

use xxhash_rust::xxh3::xxh3_64;

/// The size of a block's length and checksum.
pub const HEADER_BYTES: usize = 16;

/// A key and its value, or `None` for a deletion that hides the key in older runs.
#[derive(Debug, Clone, Copy)]
pub struct Entry<'a> {
    pub key: &'a [u8],
    pub value: Option<&'a [u8]>,
}

/// Where an entry lies among the entries of a block.
#[derive(Default)]
pub struct EntryLocation {
    key: Range<usize>,
    has_value: bool,
    /// Where the next entry starts.
    pub end: usize,
}

impl Entry<'_> {
    /// Appends the entry to a block, and returns where its key is.
    #[inline]
    pub fn write(&self, block: &mut Vec<u8>) -> Range<usize> {
        write_length(self.key.len(), block);
        write_length(self.value.map_or(0, |value| value.len() + 1), block);
        let key = block.len()..block.len() + self.key.len();
        block.extend_from_slice(self.key);
        block.extend_from_slice(self.value.unwrap_or_default());
        key
    }
}

impl EntryLocation {
    /// Locates the entry that starts at `at` in verified `entries`.
    #[inline]
    pub fn read(entries: &[u8], mut at: usize) -> Self {
        let (key, value) = (read_length(entries, &mut at), read_length(entries, &mut at));
        Self { key: at..at + key, has_value: value > 0, end: at + key + value.saturating_sub(1) }
    }

    /// Returns the entry, given the same `entries` as [`Self::read`].
    #[inline]
    pub fn entry<'a>(&self, entries: &'a [u8]) -> Entry<'a> {
        let value = self.has_value.then(|| &entries[self.key.end..self.end]);
        Entry { key: &entries[self.key.clone()], value }
    }
}

/// Fills in the header of a block whose entries are complete.
pub fn seal(block: &mut [u8]) {
    let (header, entries) = block.split_at_mut(HEADER_BYTES);
    header.copy_from_slice(&header_of(entries));
}

/// Returns the size of the block that starts with `header`, header included.
pub fn bytes_of(header: &[u8; HEADER_BYTES]) -> u64 {
    (u128::from_le_bytes(*header) as u64).saturating_add(HEADER_BYTES as u64)
}

/// Fails unless `block` is what was sealed.
pub fn verify(block: &[u8]) -> io::Result<()> {
    match block.split_at_checked(HEADER_BYTES) {
        Some((header, entries)) if header == header_of(entries) => Ok(()),
        _ => Err(damaged()),
    }
}

/// Returns the error for a file that has changed since it was written.
pub fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the file is damaged; check the disk under `io.tmp.dirs`")
}

/// Returns a number that orders keys by their first 16 bytes, which decides most comparisons.
#[inline]
pub fn leading_bytes(key: &[u8]) -> u128 {
    let word = |bytes: &[u8; 8]| u128::from(u64::from_be_bytes(*bytes));
    match (key.first_chunk::<16>(), key.first_chunk::<8>(), key.last_chunk::<8>()) {
        (Some(all), ..) => u128::from_be_bytes(*all),
        // The two words overlap, which is faster than a copy of variable length.
        (None, Some(first), Some(last)) => word(first) << 64 | word(last) << (8 * (16 - key.len())),
        _ => key.iter().zip((0..16).rev()).fold(0, |all, (byte, at)| all | u128::from(*byte) << (8 * at)),
    }
}

fn header_of(entries: &[u8]) -> [u8; HEADER_BYTES] {
    (u128::from(xxh3_64(entries)) << 64 | entries.len() as u128).to_le_bytes()
}

#[inline]
fn write_length(mut length: usize, block: &mut Vec<u8>) {
    while length >= 0x80 {
        block.push(length as u8 | 0x80);
        length >>= 7;
    }
    block.push(length as u8);
}

#[inline]
fn read_length(entries: &[u8], at: &mut usize) -> usize {
    let (mut length, mut shift) = (0, 0);
    loop {
        let byte = entries[*at];
        *at += 1;
        length |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return length;
        }
        shift += 7;
    }
}
