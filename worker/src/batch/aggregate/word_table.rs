//! Numbers the distinct keys in a sequence, where a key is a fixed number of 64-bit words.
//!
//! Keys that are close to each other get buckets that are close, so keys that arrive in order or lie in a
//! narrow range are found without a cache miss or a collision. Buckets are chained, because such runs would
//! merge into long ones under open addressing.

/// The end of a chain.
const NONE: u32 = u32::MAX;
/// A table of up to this many keys stays in the processor's cache.
const CACHED_KEYS: usize = 16 << 10;
const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;

/// Distinct keys in the order of their first occurrence.
pub struct WordTable {
    width: usize,
    keys: Vec<u64>,
    /// The newest key of each bucket. Their number is a power of two.
    heads: Vec<u32>,
    /// For each key, the next older one in its bucket.
    older: Vec<u32>,
}

impl WordTable {
    /// Creates a table of keys with `width` words.
    pub fn new(width: usize) -> Self {
        Self { width, keys: Vec::new(), heads: Vec::new(), older: Vec::new() }
    }

    pub fn width(&self) -> usize {
        self.width
    }

    pub fn len(&self) -> usize {
        self.older.len()
    }

    pub fn bytes(&self) -> usize {
        self.keys.capacity() * size_of::<u64>()
            + (self.heads.len() + self.older.capacity()) * size_of::<u32>()
    }

    /// Returns the words of all keys.
    pub fn into_keys(self) -> Vec<u64> {
        self.keys
    }

    /// Appends a word of zeros to each key.
    pub fn widen(&mut self) {
        self.keys =
            self.keys.chunks_exact(self.width).flat_map(|key| key.iter().copied().chain([0])).collect();
        self.width += 1;
        self.rehash(self.heads.len());
    }

    /// Sets `numbers` to the number of each key in `keys`, and adds those that are new.
    pub fn intern(&mut self, keys: &[u64], numbers: &mut Vec<usize>) {
        let most = self.len() + keys.len() / self.width;
        assert!(most < NONE as usize, "an aggregate spills long before it has so many groups");
        if most > self.heads.len() {
            self.rehash(most.next_power_of_two());
        }
        numbers.resize(keys.len() / self.width, 0);
        // With a constant width, the loops over words are unrolled.
        match self.width {
            1 => self.intern_of(1, keys, numbers),
            2 => self.intern_of(2, keys, numbers),
            3 => self.intern_of(3, keys, numbers),
            4 => self.intern_of(4, keys, numbers),
            5 => self.intern_of(5, keys, numbers),
            width => self.intern_of(width, keys, numbers),
        }
    }

    #[inline(always)]
    fn intern_of(&mut self, width: usize, keys: &[u64], numbers: &mut [usize]) {
        let bits = self.heads.len().trailing_zeros();
        keys.chunks_exact(width).zip(&mut *numbers).for_each(|(key, number)| *number = bucket(key, bits));
        if self.len() > CACHED_KEYS {
            self.preload(numbers);
        }
        for (key, number) in keys.chunks_exact(width).zip(numbers) {
            let head = &mut self.heads[*number];
            let mut found = *head;
            while found != NONE && !is_same(&self.keys[found as usize * width..][..width], key) {
                found = self.older[found as usize];
            }
            if found == NONE {
                found = self.older.len() as u32;
                self.older.push(std::mem::replace(head, found));
                self.keys.extend_from_slice(key);
            }
            *number = found as usize;
        }
    }

    /// Loads each bucket and its newest key. Without a branch between them, the cache misses overlap.
    fn preload(&self, buckets: &[usize]) {
        let last = self.len() - 1;
        let newest: Vec<usize> =
            buckets.iter().map(|bucket| last.min(self.heads[*bucket] as usize)).collect();
        let load = |key: &usize| self.keys[key * self.width] ^ u64::from(self.older[*key]);
        std::hint::black_box(newest.iter().map(load).fold(0, u64::wrapping_add));
    }

    fn rehash(&mut self, buckets: usize) {
        self.heads = Vec::new();
        self.heads.resize(buckets, NONE);
        for (number, (key, older)) in self.keys.chunks_exact(self.width).zip(&mut self.older).enumerate() {
            *older = std::mem::replace(&mut self.heads[bucket(key, buckets.trailing_zeros())], number as u32);
        }
    }
}

/// Adds the low bits of the first word to a hash of all other bits.
#[inline(always)]
fn bucket(key: &[u64], bits: u32) -> usize {
    let mix = |value: u64| {
        let product = u128::from(value) * u128::from(GOLDEN_RATIO);
        (product >> 64) as u64 ^ product as u64
    };
    let others = key[1..].iter().fold(mix(key[0] >> bits), |hash, word| mix(hash ^ word));
    (key[0].wrapping_add(others.rotate_left(32) ^ others) & ((1 << bits) - 1)) as usize
}

#[inline(always)]
fn is_same(one: &[u64], other: &[u64]) -> bool {
    one.iter().zip(other).fold(0, |differences, (one, other)| differences | one ^ other) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn longest_chain(table: &WordTable) -> usize {
        let next = |number: &u32| Some(table.older[*number as usize]).filter(|older| *older != NONE);
        let length =
            |head: &u32| std::iter::successors(Some(*head).filter(|head| *head != NONE), next).count();
        table.heads.iter().map(length).max().unwrap()
    }

    #[test]
    fn keys_with_a_pattern_do_not_share_buckets() {
        let singles = (0..48).map(|shift| (1, (0..1 << 14).map(|key| key << shift).collect::<Vec<u64>>()));
        let pairs = [0, 14, 32, 50]
            .map(|shift| (2, (0..1 << 14).flat_map(|key| [key % 128, (key / 128) << shift]).collect()));
        for (width, keys) in singles.chain(pairs) {
            let (mut table, mut numbers) = (WordTable::new(width), Vec::new());
            table.intern(&keys, &mut numbers);
            assert!(numbers.into_iter().eq(0..1 << 14));
            assert!(longest_chain(&table) <= 10, "{} for {:?}", longest_chain(&table), &keys[..4]);
        }
    }
}
