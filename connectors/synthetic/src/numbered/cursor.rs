//! Merges several splits into one ascending sequence of row numbers.

use std::{cmp::Reverse, collections::BinaryHeap, ops::Range};

/// The number of splits. It has many divisors, so common parallelisms get equal shares.
pub const SPLITS: u32 = 120;

/// A cursor over several splits. Split `s` holds the blocks `s`, `s + SPLITS`, `s + 2 * SPLITS` and so
/// on.
#[derive(Debug, Clone)]
pub struct SplitCursor {
    /// A min-heap of `(next row number, split)` for the unfinished splits.
    heads: BinaryHeap<Reverse<(u64, u32)>>,
    /// The finished splits, with their final positions.
    ended: Vec<(u64, u32)>,
    block: u64,
    limit: u64,
}

impl SplitCursor {
    /// Creates the cursor from `(next row number, split)` pairs, a block size and an exclusive `limit`.
    pub fn new(nexts: impl IntoIterator<Item = (u64, u32)>, block: u64, limit: u64) -> Self {
        let mut cursor = Self { heads: BinaryHeap::new(), ended: Vec::new(), block, limit };
        nexts.into_iter().for_each(|(next, index)| cursor.put(next, index));
        cursor
    }

    /// Returns a split's first row number.
    pub fn start(index: u32, block: u64) -> u64 {
        u64::from(index) * block
    }

    fn put(&mut self, next: u64, index: u32) {
        match next < self.limit {
            true => self.heads.push(Reverse((next, index))),
            false => self.ended.push((next, index)),
        }
    }

    /// Returns the smallest remaining row number without consuming it.
    pub fn next(&self) -> Option<u64> {
        self.heads.peek().map(|Reverse((next, _))| *next)
    }

    /// Estimates how many of the remaining row numbers are below `bound`.
    pub fn count_below(&self, bound: u64) -> u64 {
        let of_all_splits = self.next().map_or(0, |next| bound.min(self.limit).saturating_sub(next));
        of_all_splits * self.heads.len() as u64 / u64::from(SPLITS)
    }

    /// Returns the block size in rows.
    pub fn block(&self) -> u64 {
        self.block
    }

    /// Consumes up to `count` of the smallest row numbers below `bound`.
    pub fn take(&mut self, mut count: u64, bound: u64) -> Vec<Range<u64>> {
        let mut taken: Vec<Range<u64>> = Vec::new();
        while count > 0 {
            let Some(Reverse((start, index))) = self.heads.peek().copied() else { break };
            let block_end = (start / self.block + 1) * self.block;
            let end = block_end.min(self.limit).min(bound).min(start.saturating_add(count));
            if end <= start {
                break;
            }
            count -= end - start;
            self.heads.pop();
            let next = if end == block_end { end + u64::from(SPLITS - 1) * self.block } else { end };
            self.put(next, index);
            match taken.last_mut() {
                Some(last) if last.end == start => last.end = end,
                _ => taken.push(start..end),
            }
        }
        taken
    }

    /// Returns `(next row number, split)` for every split, including finished ones.
    pub fn positions(&self) -> impl Iterator<Item = (u64, u32)> {
        self.heads.iter().map(|Reverse(head)| *head).chain(self.ended.iter().copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(block: u64, limit: u64, indices: Range<u32>) -> SplitCursor {
        SplitCursor::new(indices.map(|index| (SplitCursor::start(index, block), index)), block, limit)
    }

    #[test]
    fn all_splits_together_have_every_number_in_order() {
        let mut cursor = all(10, 5_003, 0..SPLITS);
        assert_eq!(cursor.take(25, u64::MAX), [0..25]);
        assert_eq!(cursor.take(u64::MAX, 40), [25..40]);
        assert_eq!(cursor.take(u64::MAX, u64::MAX), [40..5_003]);
        assert_eq!(cursor.next(), None);
        assert_eq!(cursor.positions().count(), SPLITS as usize);
    }

    #[test]
    fn a_cursor_counts_its_share_of_the_numbers_that_are_due() {
        let mut half = all(10, 6_000, 0..SPLITS / 2);
        assert_eq!([0, 2_400, u64::MAX].map(|bound| half.count_below(bound)), [0, 1_200, 3_000]);
        half.take(u64::MAX, 2_400);
        assert_eq!([1_200, 2_400, 3_600].map(|bound| half.count_below(bound)), [0, 0, 600]);
    }

    #[test]
    fn one_split_has_every_120th_block() {
        let mut cursor = all(10, 3_000, 1..2);
        assert_eq!(cursor.take(12, u64::MAX), [10..20, 1_210..1_212]);
        assert_eq!(cursor.next(), Some(1_212));
        assert_eq!(cursor.take(100, u64::MAX), [1_212..1_220, 2_410..2_420]);
    }
}
