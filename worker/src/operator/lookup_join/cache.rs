//! The LRU cache of a lookup join with `lookup.cache = PARTIAL`.

use std::{collections::HashMap, sync::Arc};

use arrow::row::OwnedRow;
use thalweg_connector_core::lookup::PartialCache;
use tokio::time::Instant;

/// The rows of one key, in Arrow's compact row format.
pub type Found = Arc<[OwnedRow]>;

/// Ends the linked list.
const NONE: u32 = u32::MAX;

/// The estimated overhead of an entry, excluding its key and rows.
const ENTRY_BYTES: usize = 2 * size_of::<Entry>();

/// Maps keys to rows. The entries form a doubly linked list from the most to the least recently used.
pub struct KeyCache {
    limits: PartialCache,
    by_key: HashMap<Arc<[u8]>, u32>,
    entries: Vec<Entry>,
    free: Vec<u32>,
    newest: u32,
    oldest: u32,
    rows: u64,
    bytes: usize,
}

struct Entry {
    key: Arc<[u8]>,
    found: Found,
    written: Instant,
    accessed: Instant,
    newer: u32,
    older: u32,
}

impl KeyCache {
    /// Creates an empty cache with the given size and expiry limits.
    pub fn new(limits: PartialCache) -> Self {
        let (by_key, entries, free) = Default::default();
        Self { limits, by_key, entries, free, newest: NONE, oldest: NONE, rows: 0, bytes: 0 }
    }

    /// Returns the cached rows of `key` unless they have expired, and marks the key as recently used.
    pub fn get(&mut self, key: &[u8], now: Instant) -> Option<Found> {
        let at = *self.by_key.get(key)?;
        let entry = &self.entries[at as usize];
        let is_expired = |since: Instant, limit| now.saturating_duration_since(since) >= limit;
        let expired = self.limits.expire_after_write.is_some_and(|limit| is_expired(entry.written, limit))
            || self.limits.expire_after_access.is_some_and(|limit| is_expired(entry.accessed, limit));
        if expired {
            self.remove(at);
            return None;
        }
        self.unlink(at);
        self.link(at);
        let entry = &mut self.entries[at as usize];
        entry.accessed = now;
        Some(Arc::clone(&entry.found))
    }

    /// Caches the rows of `key` if the limits allow it, evicting the least recently used keys to make room.
    pub fn put(&mut self, key: &[u8], found: &Found, now: Instant) {
        if let Some(at) = self.by_key.get(key) {
            self.remove(*at);
        }
        if found.is_empty() && !self.limits.keeps_missing || count(found) > self.limits.max_rows {
            return;
        }
        let key: Arc<[u8]> = key.into();
        let entry = Entry {
            key: Arc::clone(&key),
            found: Arc::clone(found),
            written: now,
            accessed: now,
            newer: NONE,
            older: NONE,
        };
        self.rows += count(found);
        self.bytes += bytes(&entry);
        let at = match self.free.pop() {
            Some(at) => {
                self.entries[at as usize] = entry;
                at
            }
            None => {
                self.entries.push(entry);
                self.entries.len() as u32 - 1
            }
        };
        self.by_key.insert(key, at);
        self.link(at);
        while self.rows > self.limits.max_rows && self.evict_oldest() {}
    }

    /// Evicts the least recently used key. Returns `false` if the cache is empty.
    pub fn evict_oldest(&mut self) -> bool {
        let has_entries = self.oldest != NONE;
        if has_entries {
            self.remove(self.oldest);
        }
        has_entries
    }

    /// Returns the number of cached rows. A cached miss counts as one row.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Returns the estimated memory used, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    fn remove(&mut self, at: u32) {
        self.unlink(at);
        let entry = &mut self.entries[at as usize];
        self.rows -= count(&entry.found);
        self.bytes -= bytes(entry);
        entry.found = Arc::new([]);
        self.by_key.remove(&std::mem::replace(&mut entry.key, Arc::new([])));
        self.free.push(at);
    }

    /// Inserts an entry at the most recently used end.
    fn link(&mut self, at: u32) {
        let older = std::mem::replace(&mut self.newest, at);
        match older {
            NONE => self.oldest = at,
            older => self.entries[older as usize].newer = at,
        }
        let entry = &mut self.entries[at as usize];
        (entry.newer, entry.older) = (NONE, older);
    }

    fn unlink(&mut self, at: u32) {
        let Entry { newer, older, .. } = self.entries[at as usize];
        match newer {
            NONE => self.newest = older,
            newer => self.entries[newer as usize].older = older,
        }
        match older {
            NONE => self.oldest = newer,
            older => self.entries[older as usize].newer = newer,
        }
    }
}

fn count(found: &Found) -> u64 {
    found.len().max(1) as u64
}

fn bytes(entry: &Entry) -> usize {
    let rows = entry.found.iter().map(|row| row.as_ref().len() + size_of::<OwnedRow>());
    ENTRY_BYTES + entry.key.len() + rows.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use std::{collections::VecDeque, time::Duration};

    use arrow::{
        array::{ArrayRef, Int64Array},
        datatypes::DataType,
        row::{RowConverter, SortField},
    };
    use proptest::prelude::*;

    use super::*;

    const LIMITS: PartialCache = PartialCache {
        max_rows: 5,
        expire_after_write: None,
        expire_after_access: None,
        keeps_missing: true,
    };

    fn found(rows: usize) -> Found {
        let converter = RowConverter::new(vec![SortField::new(DataType::Int64)]).unwrap();
        let values: ArrayRef = Arc::new(Int64Array::from(vec![7; rows]));
        converter.convert_columns(&[values]).unwrap().iter().map(|row| row.owned()).collect()
    }

    #[test]
    fn entries_expire_after_write_and_after_access() {
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let limits = PartialCache { expire_after_write: Some(second * 5), ..LIMITS };
        let mut cache = KeyCache::new(PartialCache { expire_after_access: Some(second * 2), ..limits });
        cache.put(b"a", &found(1), start);
        for after in [1, 2, 3, 4] {
            assert!(cache.get(b"a", start + second * after).is_some(), "{after}");
        }
        assert!(cache.get(b"a", start + second * 5).is_none());
        cache.put(b"a", &found(1), start);
        assert!(cache.get(b"a", start + second * 2).is_none());
        assert_eq!((cache.rows(), cache.bytes()), (0, 0));
    }

    #[test]
    fn misses_are_not_cached_when_disabled() {
        let now = Instant::now();
        let mut cache = KeyCache::new(PartialCache { keeps_missing: false, ..LIMITS });
        cache.put(b"a", &found(0), now);
        assert!(cache.get(b"a", now).is_none());
    }

    proptest! {
        #[test]
        fn the_least_recently_used_keys_are_evicted(steps in prop::collection::vec((0..8u8, 0..3usize, any::<bool>()), 0..60)) {
            let now = Instant::now();
            let mut cache = KeyCache::new(LIMITS);
            // The least recently used key is at the front.
            let mut model: VecDeque<(u8, usize)> = VecDeque::new();
            for (key, rows, is_put) in steps {
                let known = model.iter().position(|(other, _)| *other == key).and_then(|at| model.remove(at));
                if is_put {
                    cache.put(&[key], &found(rows), now);
                    model.push_back((key, rows));
                    while model.iter().map(|(_, rows)| (*rows).max(1)).sum::<usize>() > LIMITS.max_rows as usize {
                        model.pop_front();
                    }
                } else {
                    prop_assert_eq!(cache.get(&[key], now).map(|found| found.len()), known.map(|(_, rows)| rows));
                    model.extend(known);
                }
                prop_assert_eq!(cache.by_key.len(), model.len());
            }
            while cache.evict_oldest() {}
            prop_assert_eq!((cache.rows(), cache.bytes()), (0, 0));
        }
    }
}
