//! Numbers distinct 64-bit keys in the order in which they first appear. Every dictionary is built on it.

use std::{
    hash::{BuildHasher as _, RandomState},
    sync::LazyLock,
};

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// 2^64 divided by the golden ratio. It spreads a range of numbers evenly, so that dates, small amounts and
/// serial numbers do not collide at all.
const GOLDEN: u64 = 0x9E37_79B9_7F4A_7C15;
const EMPTY: u32 = u32::MAX;
const SLOTS_MIN: usize = 256;
/// A table that outgrows its first size takes this one at once, which is enough for a small file.
const GROWN_SLOTS_MIN: usize = 8192;
/// Smaller tables are kept sparse and grow in large steps, because collisions cost more than their memory.
const SPARSE_SLOTS_MAX: usize = 1 << 16;

/// Keeps input from being made to collide. It has no effect on what is written.
static SEED: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(0));

/// Returns a hash that input cannot predict.
pub fn hash(bytes: &[u8]) -> u64 {
    xxh3_64_with_seed(bytes, *SEED)
}

/// Returns the top `bits` bits of a cheap hash.
pub fn spread(key: u64, bits: u32) -> usize {
    (key.wrapping_mul(GOLDEN) >> (u64::BITS - bits)) as usize
}

/// A hash table with double hashing.
pub struct Interner {
    keys: Vec<u64>,
    /// Indices into `keys`. There are 2^`bits` of them.
    slots: Vec<u32>,
    bits: u32,
}

impl Default for Interner {
    fn default() -> Self {
        Self { keys: Vec::new(), slots: vec![EMPTY; SLOTS_MIN], bits: SLOTS_MIN.ilog2() }
    }
}

impl Interner {
    /// Returns the keys by their index.
    pub fn keys(&self) -> &[u64] {
        &self.keys
    }

    /// Returns the index of `key`, which is the next free one if the key is new.
    #[inline]
    pub fn index(&mut self, key: u64) -> u32 {
        let index = self.slots[spread(key, self.bits)];
        if self.keys.get(index as usize) == Some(&key) { index } else { self.find_or_add(key) }
    }

    /// Returns the memory in use.
    pub fn held_bytes(&self) -> usize {
        self.keys.capacity() * size_of::<u64>() + self.slots.capacity() * size_of::<u32>()
    }

    #[inline(never)]
    fn find_or_add(&mut self, key: u64) -> u32 {
        let slot = self.slot(key);
        if self.slots[slot] != EMPTY {
            return self.slots[slot];
        }
        let index = self.keys.len() as u32;
        self.slots[slot] = index;
        self.keys.push(key);
        let sparseness = if self.slots.len() < SPARSE_SLOTS_MAX { 4 } else { 2 };
        if self.keys.len() * sparseness > self.slots.len() {
            self.grow(sparseness);
        }
        index
    }

    /// Returns the slot that holds `key`, or the empty one where it belongs.
    #[inline]
    fn slot(&self, key: u64) -> usize {
        let is_other =
            |slot: usize| self.keys.get(self.slots[slot] as usize).is_some_and(|held| *held != key);
        let mut slot = spread(key, self.bits);
        if is_other(slot) {
            // An odd step visits every slot.
            let step = hash(&key.to_le_bytes()) as usize | 1;
            while is_other(slot) {
                slot = slot.wrapping_add(step) & (self.slots.len() - 1);
            }
        }
        slot
    }

    fn grow(&mut self, factor: usize) {
        self.slots = vec![EMPTY; GROWN_SLOTS_MIN.max(self.slots.len() * factor)];
        self.keys.reserve(self.slots.len() / factor - self.keys.len());
        self.bits = self.slots.len().ilog2();
        for index in 0..self.keys.len() {
            let slot = self.slot(self.keys[index]);
            self.slots[slot] = index as u32;
        }
    }
}
