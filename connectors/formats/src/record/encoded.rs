//! Encoded records in one buffer.

use std::ops::Range;

use bytes::Bytes;

/// The keys or the values of a batch of rows.
#[derive(Debug, Default)]
pub struct Encoded {
    /// An encoder appends a record here, and then calls [`Self::end_record`].
    pub bytes: Vec<u8>,
    ends: Vec<usize>,
    /// The bytes before each end that are no part of the record.
    separator_bytes: usize,
}

impl Encoded {
    /// Makes a record of each line. `ends` are the places behind the newlines.
    pub(super) fn of_lines(ends: Vec<usize>, bytes: Vec<u8>) -> Self {
        Self { bytes, ends, separator_bytes: 1 }
    }

    /// Makes a record of the bytes that follow the last one.
    #[inline]
    pub fn end_record(&mut self) {
        self.ends.push(self.bytes.len());
    }

    /// Returns the number of records.
    pub fn count(&self) -> usize {
        self.ends.len()
    }

    /// Returns the record with this index.
    #[inline]
    pub fn record(&self, index: usize) -> &[u8] {
        &self.bytes[self.range(index)]
    }

    pub(super) fn split(mut self) -> Vec<Bytes> {
        let bytes = Bytes::from(std::mem::take(&mut self.bytes));
        (0..self.count()).map(|index| bytes.slice(self.range(index))).collect()
    }

    #[inline]
    fn range(&self, index: usize) -> Range<usize> {
        index.checked_sub(1).map_or(0, |before| self.ends[before])..self.ends[index] - self.separator_bytes
    }
}

impl<T: AsRef<[u8]>> FromIterator<T> for Encoded {
    fn from_iter<I: IntoIterator<Item = T>>(records: I) -> Self {
        let mut encoded = Self::default();
        for record in records {
            encoded.bytes.extend_from_slice(record.as_ref());
            encoded.end_record();
        }
        encoded
    }
}
