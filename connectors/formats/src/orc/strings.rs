//! Decodes strings into views of the decompressed stream, or of a stripe's dictionary.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{Array as _, MAX_INLINE_VIEW_LEN, StringViewArray},
    buffer::NullBuffer,
};
use thalweg_connector_core::error::Cause;
use thalweg_plan::{lanes::first, unchecked};

use super::stream::Stream;
use crate::views::INLINE_MASKS;

/// Strings are copied out of a larger dictionary, because each batch would be charged for all of it.
const SHARED_BYTES_MAX: usize = 256 << 10;

/// Adds up the lengths of strings, lists or maps. Arrow's offsets have 31 bits.
pub fn total_length(lengths: &[i64]) -> Result<usize, Cause> {
    let bits = lengths.iter().fold(0, |bits, length| bits | length);
    let sum = lengths.iter().fold(0_i64, |sum, length| sum.wrapping_add(*length));
    match (bits | sum) >> 31 {
        0 => Ok(sum as usize),
        _ => Err("the lengths in a batch are negative, or add up to more than 2 GB".into()),
    }
}

/// Reads one string for each length. That of a NULL is 0.
pub fn read(data: &mut Stream, lengths: &[i64], nulls: Option<NullBuffer>) -> Result<StringViewArray, Cause> {
    assert!(nulls.as_ref().is_none_or(|nulls| nulls.len() == lengths.len()));
    let bytes = data.bytes(total_length(lengths)?)?;
    if !bytes.is_ascii() && !is_utf8(&bytes, lengths) {
        return Err("a string is not valid UTF-8".into());
    }
    let text = &bytes[..];
    let mut start = 0;
    let views = lengths.iter().map(move |length| {
        let length = *length as usize;
        let head = u128::from_le_bytes(first(&text[start..]));
        let is_long = length > MAX_INLINE_VIEW_LEN as usize;
        let offset = if is_long { start } else { 0 };
        start += length;
        ((offset as u128) << 96)
            | ((head & INLINE_MASKS[if is_long { 4 } else { length }]) << 32)
            | length as u128
    });
    let views: Vec<u128> = views.collect();
    let has_long = lengths.iter().any(|length| *length > MAX_INLINE_VIEW_LEN.into());
    let buffers = if has_long { vec![bytes.into()] } else { Vec::new() };
    // SAFETY: each string is UTF-8. A short one is inline with zeros behind it, and a long one has its prefix
    // and its offset in the only buffer.
    Ok(unsafe { unchecked::views(views.into(), buffers, nulls) })
}

fn is_utf8(bytes: &[u8], lengths: &[i64]) -> bool {
    let Ok(text) = simdutf8::basic::from_utf8(bytes) else { return false };
    let mut end = 0;
    lengths.iter().all(|length| {
        end += *length as usize;
        text.is_char_boundary(end)
    })
}

/// The distinct strings of a column in a stripe, which are decoded for the first row that is read.
pub struct Dictionary {
    size: usize,
    data: Stream,
    lengths: Stream,
    pub entries: Option<Arc<StringViewArray>>,
}

impl Dictionary {
    pub fn new(size: usize, data: Stream, lengths: Stream) -> Self {
        Self { size, data, lengths, entries: None }
    }

    pub fn ranges(&self) -> [Range<u64>; 2] {
        [self.data.range.clone(), self.lengths.range.clone()]
    }

    /// Returns the code that stands for NULL, which follows those of the entries.
    pub fn null_code(&self) -> u32 {
        self.size as u32
    }

    /// Checks and narrows the codes of a column's values.
    pub fn codes(&mut self, stored: &[i64]) -> Result<Vec<u32>, Cause> {
        if self.entries.is_none() {
            self.entries = Some(Arc::new(read(&mut self.data, self.lengths.integers(self.size)?, None)?));
        }
        let last = self.size as i64 - 1;
        if stored.iter().fold(0, |signs, code| signs | code | last.wrapping_sub(*code)) < 0 {
            return Err("a string is not in its dictionary".into());
        }
        Ok(stored.iter().map(|code| *code as u32).collect())
    }

    /// Looks up the result of [`Self::codes`].
    pub fn pick(&self, codes: &[u32], nulls: Option<NullBuffer>) -> StringViewArray {
        assert!(nulls.as_ref().is_none_or(|nulls| nulls.len() == codes.len()));
        let entries = self.entries.as_ref().expect("the entries were decoded with the codes");
        let known = &entries.views()[..];
        let views: Vec<u128> = codes.iter().map(|code| *known.get(*code as usize).unwrap_or(&0)).collect();
        // SAFETY: each view is empty, or comes from a valid array with the same buffers.
        let strings: StringViewArray =
            unsafe { unchecked::views(views.into(), entries.data_buffers().to_vec(), nulls) };
        let is_large = entries.data_buffers().iter().any(|buffer| buffer.len() > SHARED_BYTES_MAX);
        if is_large && entries.len() > codes.len() { strings.gc() } else { strings }
    }
}
