//! One filter over the keys of several consecutive runs, in front of their own.
//!
//! Most runs of a tree are writes that have not been merged yet. A new key would miss the cache in the filter
//! of each, and read a block for each false positive. A shared filter rules them all out with one probe.

use super::key_filter::{KeyFilter, Probe};

/// It has half the usual bits per key. A false positive costs only the probes that it would have saved.
const KEYS_PER_CHARGED_KEY: usize = 2;

/// A filter that the newest of its runs holds, and passes on to the next.
pub struct SharedFilter {
    pub filter: KeyFilter,
    /// The number of its runs, which end with the one that holds it.
    pub runs: usize,
    keys: usize,
    keys_max: usize,
}

impl SharedFilter {
    /// Creates a filter of no runs, for up to `keys_max` keys.
    pub fn new(keys_max: usize, bits_per_key: f64) -> Self {
        let filter = KeyFilter::new(keys_max / KEYS_PER_CHARGED_KEY, bits_per_key);
        Self { filter, runs: 0, keys: 0, keys_max }
    }

    /// Returns whether a run with this many keys fits in.
    pub fn has_room(&self, keys: usize) -> bool {
        self.keys + keys <= self.keys_max
    }

    /// Adds these keys.
    pub fn add(&mut self, probes: &[Probe]) {
        self.filter.add(probes);
        self.keys += probes.len();
    }

    /// Returns how many keys take as much memory in the filter of a run.
    pub fn charged_keys(&self) -> usize {
        self.keys_max / KEYS_PER_CHARGED_KEY
    }
}
