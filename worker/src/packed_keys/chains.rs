//! A hash index of keys that are a fixed number of 64-bit words.
//!
//! Keys that are close to each other get buckets that are close, so keys that arrive in order or lie in a
//! narrow range are found without a cache miss or a collision. Buckets are chained, because such runs would
//! merge into long ones under open addressing.

/// A multiplier that spreads the low bits of a word over the high ones.
pub const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
/// The end of a chain.
const NONE: u32 = u32::MAX;
/// A table of up to this many keys stays in the processor's cache.
const CACHED_KEYS: usize = 16 << 10;
/// Keys are looked up in steps of this many, so that what one pass has loaded is in the cache for the next.
const STEP_KEYS: usize = 1024;

/// Finds the number of a key, which is its position among the known ones.
pub struct Chains {
    /// The newest key of each bucket. Their number is a power of two.
    heads: Vec<u32>,
    /// For each key, the next older one in its bucket.
    older: Vec<u32>,
}

impl Chains {
    /// Indexes distinct keys of `width` words, with room for `capacity` keys.
    pub fn new(known: &[u64], width: usize, capacity: usize) -> Self {
        let mut heads = vec![NONE; capacity.next_power_of_two()];
        let (mut older, mut buckets) = (Vec::with_capacity(heads.len()), [0; STEP_KEYS]);
        for keys in known.chunks(STEP_KEYS * width) {
            let (buckets, bits) = (&mut buckets[..keys.len() / width], heads.len().trailing_zeros());
            keys.chunks_exact(width).zip(&mut *buckets).for_each(|(key, slot)| *slot = bucket(key, bits));
            let numbered = buckets.iter().zip(older.len() as u32..);
            older.extend(numbered.map(|(bucket, number)| std::mem::replace(&mut heads[*bucket], number)));
        }
        Self { heads, older }
    }

    /// Returns how many keys the index has room for.
    pub fn capacity(&self) -> usize {
        self.heads.len()
    }

    /// Returns the size of the index.
    pub fn bytes(&self) -> usize {
        (self.heads.len() + self.older.capacity()) * size_of::<u32>()
    }

    /// Sets `numbers` to the number of each key in `keys`, and appends those that are new to `known`.
    pub fn intern(&mut self, known: &mut Vec<u64>, width: usize, keys: &[u64], numbers: &mut [usize]) {
        for (keys, numbers) in keys.chunks(STEP_KEYS * width).zip(numbers.chunks_mut(STEP_KEYS)) {
            // With a constant width, the loops over words are unrolled.
            match width {
                1 => self.step(known, 1, keys, numbers),
                2 => self.step(known, 2, keys, numbers),
                3 => self.step(known, 3, keys, numbers),
                4 => self.step(known, 4, keys, numbers),
                5 => self.step(known, 5, keys, numbers),
                6 => self.step(known, 6, keys, numbers),
                width => self.step(known, width, keys, numbers),
            }
        }
    }

    #[inline(always)]
    fn step(&mut self, known: &mut Vec<u64>, width: usize, keys: &[u64], numbers: &mut [usize]) {
        let bits = self.heads.len().trailing_zeros();
        keys.chunks_exact(width).zip(&mut *numbers).for_each(|(key, number)| *number = bucket(key, bits));
        if self.older.len() <= CACHED_KEYS {
            for (key, number) in keys.chunks_exact(width).zip(numbers) {
                *number = self.find_or_add(known, key, *number, 0);
            }
            return;
        }
        let (found, searched) = (self.find_all(known, width, keys, numbers), self.older.len() as u32);
        for ((key, number), found) in keys.chunks_exact(width).zip(numbers).zip(found) {
            *number = match found {
                NONE => self.find_or_add(known, key, *number, searched),
                found => found as usize,
            };
        }
    }

    /// Returns the number of a key that is not among the first `searched` ones.
    #[inline(always)]
    fn find_or_add(&mut self, known: &mut Vec<u64>, key: &[u64], bucket: usize, searched: u32) -> usize {
        let head = &mut self.heads[bucket];
        let mut link = *head;
        while (searched..NONE).contains(&link) {
            if is_same(&known[link as usize * key.len()..][..key.len()], key) {
                return link as usize;
            }
            link = self.older[link as usize];
        }
        let number = self.older.len();
        self.older.push(std::mem::replace(head, number as u32));
        known.extend_from_slice(key);
        number
    }

    /// Returns the number of each key that is known. It follows one link of each chain at a time, because
    /// without a branch between them, the cache misses overlap.
    #[inline(always)]
    fn find_all(&self, known: &[u64], width: usize, keys: &[u64], buckets: &[usize]) -> [u32; STEP_KEYS] {
        let (mut links, mut differs) = ([NONE; STEP_KEYS], [false; STEP_KEYS]);
        links.iter_mut().zip(buckets).for_each(|(link, bucket)| *link = self.heads[*bucket]);
        let mut rows: [usize; STEP_KEYS] = std::array::from_fn(|row| row);
        let mut rows = retain(&mut rows[..buckets.len()], |row| links[row] != NONE);
        while !rows.is_empty() {
            for &row in &*rows {
                let candidate = &known[links[row] as usize * width..][..width];
                differs[row] = !is_same(candidate, &keys[row * width..][..width]);
            }
            rows = retain(rows, |row| differs[row]);
            rows.iter().for_each(|row| links[*row] = self.older[links[*row] as usize]);
            rows = retain(rows, |row| links[row] != NONE);
        }
        links
    }
}

/// Like [`Vec::retain`], but without a branch.
#[inline(always)]
fn retain(rows: &mut [usize], keeps: impl Fn(usize) -> bool) -> &mut [usize] {
    let mut kept = 0;
    for index in 0..rows.len() {
        let row = rows[index];
        rows[kept] = row;
        kept += usize::from(keeps(row));
    }
    &mut rows[..kept]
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

    fn longest_chain(chains: &Chains) -> usize {
        let next = |number: &u32| Some(chains.older[*number as usize]).filter(|older| *older != NONE);
        let length =
            |head: &u32| std::iter::successors(Some(*head).filter(|head| *head != NONE), next).count();
        chains.heads.iter().map(length).max().unwrap()
    }

    #[test]
    fn keys_with_a_pattern_do_not_share_buckets() {
        let singles = (0..48).map(|shift| (1, (0..1 << 14).map(|key| key << shift).collect::<Vec<u64>>()));
        let pairs = [0, 14, 32, 50]
            .map(|shift| (2, (0..1 << 14).flat_map(|key| [key % 128, (key / 128) << shift]).collect()));
        for (width, keys) in singles.chain(pairs) {
            let longest = longest_chain(&Chains::new(&keys, width, 1 << 14));
            assert!(longest <= 10, "{longest} for {:?}", &keys[..4]);
        }
    }
}
