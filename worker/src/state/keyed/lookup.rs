//! Looks up a key without marking it as changed.

use std::hash::BuildHasher as _;

use thalweg_row::Row;

use super::{
    entry::{Entry, Key},
    state::KeyedState,
};

impl<K: Key, V: Row + Default> KeyedState<K, V> {
    /// Returns whether a [loaded](Self::load) key has a value or a timer.
    pub fn contains(&self, key: &K) -> bool {
        self.entries.find(self.hasher.hash_one(key), |entry| entry.key == *key).is_some_and(Entry::is_live)
    }
}
