//! A Bloom filter over the keys of one run, so that a lookup reads only the runs that have its key.
//!
//! A key sets four bits in one word, so a probe is one load without a branch, and the cache misses of a batch
//! overlap (Putze, Sanders, Singler: Cache-, hash- and space-efficient Bloom filters, 2007).

/// Gives about one false positive in a hundred.
pub const BITS_PER_KEY: f64 = 12.0;

/// A Bloom filter of fixed capacity that can be halved when memory is short.
pub struct KeyFilter {
    words: Vec<u64>,
    /// The number of words before any halving.
    first_words: u64,
    halvings: u32,
}

impl KeyFilter {
    /// Creates an empty filter for up to `keys` keys.
    pub fn new(keys: usize, bits_per_key: f64) -> Self {
        let words = ((keys as f64 * bits_per_key / 64.0).ceil() as u32).max(1);
        Self { words: vec![0; words as usize], first_words: words.into(), halvings: 0 }
    }

    /// Adds the keys with these hashes.
    pub fn add(&mut self, hashes: &[u64]) {
        for hash in hashes {
            let at = self.word_of(*hash);
            self.words[at] |= bits_of(*hash);
        }
    }

    /// Returns `false` only if no key with this hash was added.
    pub fn may_contain(&self, hash: u64) -> bool {
        !self.words[self.word_of(hash)] & bits_of(hash) == 0
    }

    /// Halves the filter until it has at most `bytes`, or one word. That makes false positives more frequent.
    pub fn shrink_to(&mut self, bytes: usize) {
        while self.bytes() > bytes && self.words.len() > 1 {
            self.words =
                self.words.chunks(2).map(|pair| pair.iter().fold(0, |both, word| both | word)).collect();
            self.halvings += 1;
        }
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        size_of_val(self.words.as_slice())
    }

    fn word_of(&self, hash: u64) -> usize {
        (((hash >> 32) * self.first_words) >> 32 >> self.halvings) as usize
    }
}

fn bits_of(hash: u64) -> u64 {
    (0..4).fold(0, |bits, part| bits | 1 << (hash >> (6 * part) & 63))
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    #[test]
    fn halving_adds_false_positives_and_loses_no_key() {
        let hashes: Vec<u64> = (0u64..200_002).map(|key| xxh3_64(&key.to_be_bytes())).collect();
        let (added, others) = hashes.split_at(100_001);
        let mut filter = KeyFilter::new(added.len(), BITS_PER_KEY);
        filter.add(added);
        for (bytes, false_positives) in [(151_000, 500..1500), (76_000, 4000..10_000), (0, 100_001..100_002)]
        {
            filter.shrink_to(bytes);
            assert!(added.iter().all(|hash| filter.may_contain(*hash)));
            let count = others.iter().filter(|hash| filter.may_contain(**hash)).count();
            assert!(false_positives.contains(&count), "{count} in {} bytes", filter.bytes());
        }
    }
}
