//! A Bloom filter over the keys of one run, so that a lookup reads only the runs that have its key.
//!
//! A key sets four bits in one word, so a probe is one load (Putze, Sanders, Singler: Cache-, hash- and
//! space-efficient Bloom filters, 2007). The bits are the same in every filter, and are computed once.

/// Gives about one false positive in a hundred.
pub const BITS_PER_KEY: f64 = 12.0;

/// A Bloom filter of fixed capacity that can be halved when memory is short.
pub struct KeyFilter {
    words: Vec<u64>,
    /// The number of words before any halving.
    first_words: u64,
    halvings: u32,
}

/// What any filter needs to know of a key.
#[derive(Clone, Copy)]
pub struct Probe {
    bits: u64,
    /// Selects the word.
    spread: u32,
    /// The key's position in a lookup's request.
    pub position: u32,
}

impl Probe {
    /// Describes the key with this hash.
    #[inline]
    pub fn new(hash: u64, position: u32) -> Self {
        let bits = (0..4).fold(0, |bits, part| bits | 1 << (hash >> (6 * part) & 63));
        Self { bits, spread: (hash >> 32) as u32, position }
    }
}

impl KeyFilter {
    /// Creates an empty filter for up to `keys` keys.
    pub fn new(keys: usize, bits_per_key: f64) -> Self {
        let words = ((keys as f64 * bits_per_key / 64.0).ceil() as u32).max(1);
        Self { words: vec![0; words as usize], first_words: words.into(), halvings: 0 }
    }

    /// Adds these keys.
    pub fn add(&mut self, probes: &[Probe]) {
        for probe in probes {
            let at = self.word_of(probe.spread);
            self.words[at] |= probe.bits;
        }
    }

    /// Returns the probes of the keys that may have been added.
    pub fn likely(&self, probes: &[Probe]) -> Vec<Probe> {
        // Nearly every load misses the cache. In a short loop that decides nothing, the misses overlap.
        let words: Vec<u64> = probes.iter().map(|probe| self.words[self.word_of(probe.spread)]).collect();
        probes
            .iter()
            .zip(words)
            .filter(|(probe, word)| probe.bits & !word == 0)
            .map(|(probe, _)| *probe)
            .collect()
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

    #[inline]
    fn word_of(&self, spread: u32) -> usize {
        ((u64::from(spread) * self.first_words) >> 32 >> self.halvings) as usize
    }
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    #[test]
    fn halving_adds_false_positives_and_loses_no_key() {
        let probes: Vec<_> = (0u64..200_002).map(|key| Probe::new(xxh3_64(&key.to_be_bytes()), 0)).collect();
        let (added, others) = probes.split_at(100_001);
        let mut filter = KeyFilter::new(added.len(), BITS_PER_KEY);
        filter.add(added);
        for (bytes, false_positives) in [(151_000, 500..1500), (76_000, 4000..10_000), (0, 100_001..100_002)]
        {
            filter.shrink_to(bytes);
            assert_eq!(filter.likely(added).len(), added.len());
            let count = filter.likely(others).len();
            assert!(false_positives.contains(&count), "{count} in {} bytes", filter.bytes());
        }
    }
}
