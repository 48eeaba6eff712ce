//! A Bloom filter over the keys of an on-disk table, so that most new keys need no disk lookup.
//!
//! Each key sets eight bits in one 512-bit block, one per word (Putze, Sanders, Singler: Cache-, hash- and
//! space-efficient Bloom filters, 2007). Keys are never removed. When a layer is full, a new one is added
//! that is as large as all previous layers together.

use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use xxhash_rust::xxh3::xxh3_64;

use super::local_disk::LocalDisk;

/// Gives a false positive rate of about 1 in 250 per layer.
const BITS_PER_KEY: usize = 12;
/// A block is one CPU cache line.
const BLOCK_BITS: usize = 512;
const LAYER_KEYS_MIN: usize = 64;
/// The filter may use up to half of an operator's memory share.
const SHARE_DIVISOR: usize = 2;
/// Random odd multipliers that derive one bit position per word from a single hash.
const SALTS: [u32; 8] =
    [0x96fc_4d0b, 0x5852_94f5, 0xdc6a_2bc3, 0x9805_366d, 0xb5ee_0fc7, 0x86ff_7d3f, 0x82da_a89b, 0x514c_3cf5];

/// A Bloom filter that grows in layers.
pub struct KeyFilter {
    layers: Vec<Layer>,
    /// The number of distinct keys added, not counting false positives.
    keys: usize,
    /// How many more keys fit into the last layer.
    free_keys: usize,
    /// The memory limit for all layers.
    bytes_max: usize,
    /// `None` once the filter has run out of memory. It then reports every key as possibly present.
    memory: Option<MemoryReservation>,
}

struct Layer(Vec<[u64; 8]>);

impl KeyFilter {
    /// Creates an empty filter that reserves memory from the pool of `disk`.
    pub fn new(disk: &LocalDisk) -> Self {
        let memory = MemoryConsumer::new("filter of keys on disk").register(disk.pool());
        let bytes_max = disk.share_bytes() / SHARE_DIVISOR;
        Self { layers: Vec::new(), keys: 0, free_keys: 0, bytes_max, memory: Some(memory) }
    }

    /// Returns `false` only if the key was never added.
    pub fn may_contain(&self, key: &[u8]) -> bool {
        self.memory.is_none() || self.contains(xxh3_64(key))
    }

    fn contains(&self, hash: u64) -> bool {
        // The newest layers hold the most keys.
        self.layers.iter().rev().any(|layer| layer.contains(hash))
    }

    /// Adds a key. `batch_keys` is the number of keys being added together, which is used to size a new
    /// layer.
    pub fn add(&mut self, key: &[u8], batch_keys: usize) {
        let hash = xxh3_64(key);
        if self.memory.is_none() || self.contains(hash) {
            return;
        }
        if self.free_keys == 0 && !self.add_layer(batch_keys) {
            return;
        }
        if let Some(layer) = self.layers.last_mut() {
            layer.add(hash);
            self.keys += 1;
            self.free_keys -= 1;
        }
    }

    /// Adds a layer and returns `true` if there is memory for it. Otherwise disables the filter, because an
    /// incomplete filter is useless.
    fn add_layer(&mut self, keys: usize) -> bool {
        let keys = keys.max(self.keys).max(LAYER_KEYS_MIN);
        let blocks = (keys * BITS_PER_KEY).div_ceil(BLOCK_BITS);
        let bytes = blocks * BLOCK_BITS / 8;
        let has_memory = self
            .memory
            .as_ref()
            .is_some_and(|memory| memory.size() + bytes <= self.bytes_max && memory.try_grow(bytes).is_ok());
        if has_memory {
            self.layers.push(Layer(vec![[0; 8]; blocks]));
            self.free_keys = keys;
        } else {
            self.layers.clear();
            self.memory = None;
        }
        has_memory
    }
}

impl Layer {
    fn contains(&self, hash: u64) -> bool {
        let block = &self.0[self.block(hash)];
        block.iter().zip(bits(hash)).all(|(word, bit)| word & bit != 0)
    }

    fn add(&mut self, hash: u64) {
        let at = self.block(hash);
        self.0[at].iter_mut().zip(bits(hash)).for_each(|(word, bit)| *word |= bit);
    }

    fn block(&self, hash: u64) -> usize {
        (((hash >> 32) * self.0.len() as u64) >> 32) as usize
    }
}

/// Returns the bit that a key sets in each word of its block.
fn bits(hash: u64) -> [u64; 8] {
    SALTS.map(|salt| 1 << ((hash as u32).wrapping_mul(salt) >> 26))
}

#[cfg(test)]
mod tests {
    use std::{path::Path, sync::Arc};

    use datafusion::execution::memory_pool::{GreedyMemoryPool, MemoryPool};

    use super::*;

    fn filter(memory_bytes: usize) -> (KeyFilter, Arc<dyn MemoryPool>) {
        let pool: Arc<dyn MemoryPool> = Arc::new(GreedyMemoryPool::new(memory_bytes));
        (KeyFilter::new(&LocalDisk::new(Path::new("nowhere"), &pool, &Arc::default())), pool)
    }

    #[test]
    fn added_keys_are_found_with_few_false_positives() {
        let (mut filter, pool) = filter(16 << 20);
        let key = |number: u64| number.to_be_bytes();
        // Add every key twice. It must count only once.
        for _ in 0..2 {
            (0..100_000).for_each(|number| filter.add(&key(number), 1000));
        }
        assert!((0..100_000).all(|number| filter.may_contain(&key(number))));
        // False positives in the eight layers make the count a little low.
        assert!((96_000..=100_000).contains(&filter.keys), "{} keys", filter.keys);
        let false_positives = (100_000..200_000).filter(|number| filter.may_contain(&key(*number))).count();
        assert!(false_positives < 4000, "{false_positives} of 100,000 in {} layers", filter.layers.len());
        assert!(pool.reserved() < 100_000 * BITS_PER_KEY / 8 * 2);
    }

    #[test]
    fn without_memory_every_key_may_be_there() {
        let (mut filter, pool) = filter(64 << 10);
        (0u64..10_000).for_each(|number| filter.add(&number.to_be_bytes(), 1));
        assert!(filter.may_contain(b"another"));
        assert_eq!(pool.reserved(), 0);
    }
}
