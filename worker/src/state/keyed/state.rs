//! Reads and updates the state of keys in memory, and finds the keys whose timers are due.

use std::{hash::BuildHasher as _, time::Duration};

use datafusion::{error::Result, execution::memory_pool::MemoryReservation};
use foldhash::fast::RandomState;
use hashbrown::{HashTable, hash_table};
use thalweg_row::Row;

use super::{
    entry::{Entry, Flags, Key},
    timer_queue::TimerQueue,
    timers::{TimeDomain, Timers},
};
use crate::state::{local_disk::LocalDisk, lsm::LsmTable, state_log::StateLog};

/// How many keys one call fires timers for, while all are in memory.
const DUE_KEYS: usize = 8 << 10;
/// Due keys that are on disk may fill this part of the memory. The more are looked up at once, the more share a read.
const DUE_DIVISOR: usize = 4;
/// Once this part of the keys has changed, scanning the table is faster than looking each one up.
const CHANGED_DIVISOR: usize = 8;

/// The settings of a [`KeyedState`].
pub struct KeyedStateOptions<V> {
    /// Whether a value means nothing more than the default one, so that it need not be kept.
    pub is_empty: fn(&V) -> bool,
    /// The time after a key's last row at which its value is reset. Its timers stay.
    pub ttl: Option<Duration>,
    pub key_groups: u16,
    /// `None` keeps all state in memory.
    pub disk: Option<LocalDisk>,
    pub memory: MemoryReservation,
}

/// Lets checkpoints store only what has changed in a large value.
pub struct DeltaEncoding<V> {
    /// Returns the changes since `mark_logged`, or `None` to store the whole value.
    pub delta: fn(&V) -> Option<V>,
    /// Called when the state log has the value as it is.
    pub mark_logged: fn(&mut V),
    /// Completes a restored value, if it is a delta, with the key's earlier value. Returns whether they fit.
    pub complete: fn(&mut V, V) -> bool,
}

/// The state of one operator.
///
/// For each batch, call [`Self::load`] or [`Self::due_keys`], then [`Self::update`] or [`Self::fire`] for those
/// keys, and then [`Self::fit_memory`].
pub struct KeyedState<K, V> {
    pub(super) options: KeyedStateOptions<V>,
    pub(super) entries: HashTable<Entry<K, V>>,
    pub(super) hasher: RandomState,
    /// The sum of the entries' `heap_bytes`.
    pub(super) heap_bytes: usize,
    /// The keys with a value or a timer, in memory or on disk.
    pub(super) live: usize,
    pub(super) queues: [TimerQueue<K>; 3],
    /// `None` until the first spill.
    pub(super) table: Option<LsmTable>,
    /// The highest average size in memory of the entries of a flush.
    pub(super) flushed_entry_bytes: usize,
    pub(super) log: StateLog,
    pub(super) deltas: Option<DeltaEncoding<V>>,
    /// The hashes of the entries that have changed since the last snapshot, if they are few.
    pub(super) changed: Option<Vec<u64>>,
    /// Whether the log is incomplete.
    pub(super) needs_full_snapshot: bool,
    pub(super) now_ms: i64,
}

impl<K: Key, V: Row + Default> KeyedState<K, V> {
    /// Creates an empty state.
    pub fn new(options: KeyedStateOptions<V>) -> Self {
        Self {
            options,
            entries: HashTable::new(),
            hasher: RandomState::default(),
            heap_bytes: 0,
            live: 0,
            queues: [(); 3].map(|()| TimerQueue::new()),
            table: None,
            flushed_entry_bytes: 1,
            log: StateLog::outside(0),
            deltas: None,
            changed: None,
            needs_full_snapshot: false,
            now_ms: 0,
        }
    }

    /// Makes checkpoints store deltas of values. Call it before a restore.
    pub fn log_deltas(&mut self, encoding: DeltaEncoding<V>) {
        self.deltas = Some(encoding);
    }

    /// Sets the processing time, by which values expire.
    pub fn set_time(&mut self, now_ms: i64) {
        self.now_ms = now_ms;
    }

    /// Returns the number of keys that have a value or a timer.
    pub fn key_count(&self) -> usize {
        self.live
    }

    /// Lets a row change its key's value and timers.
    #[inline]
    pub fn update<R>(&mut self, key: K, change: impl FnOnce(&K, &mut V, &mut Timers) -> R) -> R {
        self.access(key, None, change)
    }

    /// Returns the time at which the domain's next timer may be due.
    pub fn next_timer_ms(&self, domain: TimeDomain) -> Option<i64> {
        self.queues[domain as usize].first_ms()
    }

    /// Returns and loads some keys that may have timers up to `until_ms`. Each must be passed to [`Self::fire`].
    pub fn due_keys(&mut self, domain: TimeDomain, until_ms: i64) -> Result<Vec<K>> {
        let disk = self.options.disk.as_ref().filter(|_| self.table.is_some());
        let room = disk.map(|disk| disk.keyed_bytes_max(&self.options.memory) / DUE_DIVISOR);
        let count = room.map_or(DUE_KEYS, |room| (room / self.flushed_entry_bytes).max(1));
        let keys = self.queues[domain as usize].pop_due(until_ms, count)?;
        self.load(&keys)?;
        Ok(keys)
    }

    /// Lets `fire` take the due timers of one of the [due keys](Self::due_keys).
    pub fn fire<R>(
        &mut self,
        key: K,
        domain: TimeDomain,
        fire: impl FnOnce(&K, &mut V, &mut Timers) -> R,
    ) -> R {
        self.access(key, Some(domain), fire)
    }

    /// Frees some of the values that have expired. An expired value is never seen, whether or not it is freed.
    pub fn remove_expired(&mut self) -> Result<()> {
        for key in self.due_keys(TimeDomain::Expiry, self.now_ms)? {
            self.fire(key, TimeDomain::Expiry, |_, _, _| {});
        }
        self.fit_memory()
    }

    /// `dequeued` is the domain whose queue has just lost its item for the key.
    #[inline]
    fn access<R>(
        &mut self,
        key: K,
        dequeued: Option<TimeDomain>,
        change: impl FnOnce(&K, &mut V, &mut Timers) -> R,
    ) -> R {
        let hasher = &self.hasher;
        let rehash = |entry: &Entry<K, V>| hasher.hash_one(&entry.key);
        let hash = hasher.hash_one(&key);
        let changed_max = self.entries.len() / CHANGED_DIVISOR;
        let mut slot = match self.entries.entry(hash, |entry| entry.key == key, rehash) {
            hash_table::Entry::Occupied(slot) => slot,
            hash_table::Entry::Vacant(slot) => slot.insert(Entry::new(key)),
        };
        let entry = slot.get_mut();
        let (was_live, mut queued) = (entry.is_live(), entry.timers.firsts());
        dequeued.into_iter().for_each(|domain| queued[domain as usize] = None);
        if self.options.ttl.is_some() && entry.timers.pop_due(TimeDomain::Expiry, self.now_ms).is_some() {
            entry.value = V::default();
        }

        let result = change(&entry.key, &mut entry.value, &mut entry.timers);

        entry.flags.set(Flags::HAS_VALUE, !(self.options.is_empty)(&entry.value));
        if let Some(ttl) = self.options.ttl {
            set_expiry(entry, ttl, self.now_ms, dequeued.is_none());
        }
        enqueue(&mut self.queues, entry, queued);
        if !entry.flags.any(Flags::UNLOGGED) {
            match &mut self.changed {
                Some(changed) if changed.len() < changed_max => changed.push(hash),
                _ => self.changed = None,
            }
        }
        entry.flags.set(Flags::REUSED, entry.flags.any(Flags::UNFLUSHED));
        entry.flags.set(Flags::UNLOGGED | Flags::UNFLUSHED, true);
        self.live = self.live + usize::from(entry.is_live()) - usize::from(was_live);
        self.heap_bytes -= entry.heap_bytes as usize;
        if entry.is_live() || entry.flags.any(Flags::IN_LOG | Flags::ON_DISK) {
            entry.measure();
            self.heap_bytes += entry.heap_bytes as usize;
        } else {
            slot.remove();
        }
        result
    }
}

/// Gives an entry with a value one expiry timer, and any other entry none.
pub(super) fn set_expiry<K, V>(entry: &mut Entry<K, V>, ttl: Duration, now_ms: i64, renews: bool) {
    let has_value = entry.flags.any(Flags::HAS_VALUE);
    if renews || !has_value {
        entry.timers.clear(TimeDomain::Expiry);
    }
    if has_value && entry.timers.first(TimeDomain::Expiry).is_none() {
        let ttl_ms = ttl.as_millis().try_into().unwrap_or(i64::MAX);
        entry.timers.register(TimeDomain::Expiry, now_ms.saturating_add(ttl_ms));
    }
}

/// Adds items for those of the entry's earliest timers that come before the times that are `queued`.
#[inline]
pub(super) fn enqueue<K: Key, V>(
    queues: &mut [TimerQueue<K>; 3],
    entry: &Entry<K, V>,
    queued: [Option<i64>; 3],
) {
    for ((queue, first_ms), queued_ms) in queues.iter_mut().zip(entry.timers.firsts()).zip(queued) {
        if let Some(first_ms) =
            first_ms.filter(|first_ms| queued_ms.is_none_or(|queued_ms| *first_ms < queued_ms))
        {
            queue.push(first_ms, entry.key.clone());
        }
    }
}
