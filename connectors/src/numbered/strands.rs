//! Merges several strands into one ascending sequence of row numbers.

use std::{cmp::Reverse, collections::BinaryHeap, ops::Range};

/// The number of strands. It has many divisors, so common parallelisms get equal shares.
pub const STRANDS: u32 = 120;

/// A cursor over several strands. Strand `s` holds the blocks `s`, `s + STRANDS`, `s + 2 * STRANDS` and so
/// on.
#[derive(Debug, Clone)]
pub struct Strands {
    /// A min-heap of `(next row number, strand)` for the unfinished strands.
    heads: BinaryHeap<Reverse<(u64, u32)>>,
    /// The finished strands, with their final positions.
    ended: Vec<(u64, u32)>,
    block: u64,
    limit: u64,
}

impl Strands {
    /// Creates the cursor from `(next row number, strand)` pairs, a block size and an exclusive `limit`.
    pub fn new(nexts: impl IntoIterator<Item = (u64, u32)>, block: u64, limit: u64) -> Self {
        let mut strands = Self { heads: BinaryHeap::new(), ended: Vec::new(), block, limit };
        nexts.into_iter().for_each(|(next, strand)| strands.put(next, strand));
        strands
    }

    /// Returns a strand's first row number.
    pub fn start(strand: u32, block: u64) -> u64 {
        u64::from(strand) * block
    }

    fn put(&mut self, next: u64, strand: u32) {
        match next < self.limit {
            true => self.heads.push(Reverse((next, strand))),
            false => self.ended.push((next, strand)),
        }
    }

    /// Returns the smallest remaining row number without consuming it.
    pub fn next(&self) -> Option<u64> {
        self.heads.peek().map(|Reverse((next, _))| *next)
    }

    /// Returns the block size in rows.
    pub fn block(&self) -> u64 {
        self.block
    }

    /// Consumes up to `count` of the smallest row numbers below `bound`.
    pub fn take(&mut self, mut count: u64, bound: u64) -> Vec<Range<u64>> {
        let mut taken: Vec<Range<u64>> = Vec::new();
        while count > 0 {
            let Some(Reverse((start, strand))) = self.heads.peek().copied() else { break };
            let block_end = (start / self.block + 1) * self.block;
            let end = block_end.min(self.limit).min(bound).min(start.saturating_add(count));
            if end <= start {
                break;
            }
            count -= end - start;
            self.heads.pop();
            let next = if end == block_end { end + u64::from(STRANDS - 1) * self.block } else { end };
            self.put(next, strand);
            match taken.last_mut() {
                Some(last) if last.end == start => last.end = end,
                _ => taken.push(start..end),
            }
        }
        taken
    }

    /// Returns `(next row number, strand)` for every strand, including finished ones.
    pub fn positions(&self) -> impl Iterator<Item = (u64, u32)> {
        self.heads.iter().map(|Reverse(head)| *head).chain(self.ended.iter().copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(block: u64, limit: u64, strands: Range<u32>) -> Strands {
        Strands::new(strands.map(|strand| (Strands::start(strand, block), strand)), block, limit)
    }

    #[test]
    fn all_strands_together_have_every_number_in_order() {
        let mut strands = all(10, 5_003, 0..STRANDS);
        assert_eq!(strands.take(25, u64::MAX), [0..25]);
        assert_eq!(strands.take(u64::MAX, 40), [25..40]);
        assert_eq!(strands.take(u64::MAX, u64::MAX), [40..5_003]);
        assert_eq!(strands.next(), None);
        assert_eq!(strands.positions().count(), STRANDS as usize);
    }

    #[test]
    fn one_strand_has_every_120th_block() {
        let mut strands = all(10, 3_000, 1..2);
        assert_eq!(strands.take(12, u64::MAX), [10..20, 1_210..1_212]);
        assert_eq!(strands.next(), Some(1_212));
        assert_eq!(strands.take(100, u64::MAX), [1_212..1_220, 2_410..2_420]);
    }
}
