//! Predicts the keys of objects.
//!
//! A key is usually followed by the same key as last time. So the text between two values is compared with
//! the expected one, and only a key that differs is parsed and looked up.

use datafusion::common::HashMap;
use thalweg_plan::lanes::{equal_any, first};

use super::keys::Named;

/// Beyond this many bytes all prefixes are forgotten, as some objects have data for keys.
const BYTES_MAX: usize = 1 << 20;
/// An index that no prefix has.
pub const NONE: usize = usize::MAX;

/// A short text that is compared in one step.
pub struct ShortLiteral {
    bytes: [u8; Self::BYTES_MAX],
    /// A bit for each byte behind its end.
    padding: u32,
}

impl ShortLiteral {
    pub const BYTES_MAX: usize = 32;

    /// Keeps only the start of a longer text.
    pub fn new(text: &[u8]) -> Self {
        Self { bytes: first(text), padding: (u64::MAX << text.len().min(Self::BYTES_MAX)) as u32 }
    }

    #[inline(always)]
    pub fn begins(&self, bytes: &[u8; Self::BYTES_MAX]) -> bool {
        equal_any(bytes, [&self.bytes]) | self.padding == u32::MAX
    }
}

/// The text from the start of an object, or from the end of a value, to the next value: `,"name":`.
pub struct ValuePrefix {
    head: ShortLiteral,
    text: Box<[u8]>,
    pub named: Named,
    /// The prefix that last followed this one's value.
    pub next: usize,
}

impl ValuePrefix {
    /// Returns the end of the prefix if it stands at `start`. It is not found in the last 32 bytes.
    #[inline(always)]
    pub fn end_in(&self, bytes: &[u8], start: usize) -> Option<usize> {
        let is_equal = self.head.begins(bytes.get(start..)?.first_chunk()?)
            && (self.head.padding != 0 || self.begins(&bytes[start..]));
        is_equal.then_some(start + self.text.len())
    }

    #[cold]
    fn begins(&self, bytes: &[u8]) -> bool {
        bytes.starts_with(&self.text)
    }
}

/// The prefixes that the objects of one row type had.
#[derive(Default)]
pub struct PrefixCache {
    pub all: Vec<ValuePrefix>,
    /// The prefix that the last object began with.
    pub first: usize,
    by_text: HashMap<Box<[u8]>, usize>,
    bytes: usize,
    /// The number of prefixes that were not the expected one.
    #[cfg(test)]
    pub misses: usize,
}

impl PrefixCache {
    /// Returns the index of `text`, and expects it after the prefix `last` from now on.
    pub fn learn(&mut self, last: usize, text: &[u8], look_up: impl FnOnce() -> Named) -> usize {
        #[cfg(test)]
        {
            self.misses += 1;
        }
        let index = self.by_text.get(text).copied().unwrap_or_else(|| {
            self.all.push(ValuePrefix {
                head: ShortLiteral::new(text),
                text: text.into(),
                named: look_up(),
                next: NONE,
            });
            self.bytes += size_of::<ValuePrefix>() + 2 * text.len();
            self.by_text.insert(text.into(), self.all.len() - 1);
            self.all.len() - 1
        });
        *self.all.get_mut(last).map_or(&mut self.first, |last| &mut last.next) = index;
        index
    }

    /// Bounds the memory. Must be called between objects.
    #[inline]
    pub fn trim(&mut self) {
        if self.bytes > BYTES_MAX {
            *self = Self::default();
        }
    }
}
