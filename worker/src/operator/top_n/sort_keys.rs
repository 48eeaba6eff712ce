//! Sort keys in Arrow's row format, whose first 16 bytes compare as one integer. No key is a prefix of
//! another, so padding with zeros keeps their order.

use std::cmp::Ordering;

const HEAD_BYTES: usize = size_of::<u128>();

/// The sort keys of rows, by row id. It is empty without `ORDER BY`.
#[derive(Default)]
pub struct SortKeys {
    heads: Vec<u128>,
    tails: Vec<u8>,
    /// Where each row's tail ends, up to the last row that has one.
    ends: Vec<usize>,
    #[cfg(test)]
    pub comparisons: std::cell::Cell<usize>,
}

impl SortKeys {
    /// Appends the key of the next row.
    #[inline]
    pub fn push(&mut self, key: &[u8]) {
        let (head, tail) = key.split_at(key.len().min(HEAD_BYTES));
        let padding_bits = 8 * (HEAD_BYTES - head.len());
        let word = |bytes: &[u8; 8]| u128::from(u64::from_be_bytes(*bytes));
        let head = match (head.first_chunk(), head.last_chunk()) {
            // Two loads that overlap are faster than a copy of variable length.
            (Some(first), Some(last)) => (word(first) << 64) | (word(last) << padding_bits),
            _ => head.iter().rev().fold(0, |head, byte| (head >> 8) | (u128::from(*byte) << 120)),
        };
        self.push_parts(head, tail);
    }

    /// Returns the first 16 bytes of a row's key. Rows whose heads differ sort as their heads do.
    #[inline(always)]
    pub fn head(&self, row: u32) -> u128 {
        self.heads.get(row as usize).copied().unwrap_or_default()
    }

    #[inline(always)]
    pub fn compare(&self, left: u32, right: u32) -> Ordering {
        #[cfg(test)]
        self.comparisons.set(self.comparisons.get() + 1);
        let order = self.head(left).cmp(&self.head(right));
        if self.ends.is_empty() || order.is_ne() { order } else { self.compare_tails(left, right) }
    }

    /// Of the rows from id `first` on, keeps those at the offsets `kept`.
    pub fn keep_from(&mut self, first: usize, kept: &[u32]) {
        if self.heads.is_empty() || first + kept.len() == self.heads.len() {
            return;
        }
        let mut moved = Self { heads: Vec::with_capacity(kept.len()), ..Self::default() };
        for row in kept.iter().map(|offset| first as u32 + offset) {
            moved.push_parts(self.heads[row as usize], self.tail(row));
        }
        if first == 0 {
            *self = moved;
            return;
        }
        self.heads.truncate(first);
        self.ends.truncate(first);
        self.tails.truncate(self.ends.last().copied().unwrap_or_default());
        (0..).zip(&moved.heads).for_each(|(row, head)| self.push_parts(*head, moved.tail(row)));
    }

    pub fn bytes(&self) -> usize {
        self.heads.capacity() * HEAD_BYTES + self.tails.capacity() + self.ends.capacity() * size_of::<usize>()
    }

    #[inline]
    fn push_parts(&mut self, head: u128, tail: &[u8]) {
        if !tail.is_empty() {
            self.ends.resize(self.heads.len(), self.tails.len());
            self.tails.extend_from_slice(tail);
            self.ends.push(self.tails.len());
        }
        self.heads.push(head);
    }

    #[inline(never)]
    fn compare_tails(&self, left: u32, right: u32) -> Ordering {
        self.tail(left).cmp(self.tail(right))
    }

    fn tail(&self, row: u32) -> &[u8] {
        let Some(end) = self.ends.get(row as usize) else { return &[] };
        &self.tails[row.checked_sub(1).map_or(0, |before| self.ends[before as usize])..*end]
    }
}
