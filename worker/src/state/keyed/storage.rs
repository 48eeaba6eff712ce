//! Moves keyed state between memory, the local disk and checkpoints.

use std::{hash::BuildHasher as _, sync::Arc};

use arrow::array::{ArrayRef, RecordBatch};
use datafusion::error::Result;
use thalweg_row::Row;

use super::{
    entry::{Entry, Flags, Key, read_keys, unreadable, write_keys},
    state::{DeltaEncoding, KeyedState, enqueue, set_expiry},
    timer_queue::TimerQueue,
    timers::TimeDomain,
};
use crate::state::{
    Restored, Snapshot,
    local_disk::LocalDisk,
    lsm::{LsmTable, Updates},
    state_log::StateLog,
};

/// A chunk of the state log ends at this many entries, or when they own this many bytes.
const CHUNK_ENTRIES: usize = 64 << 10;
const CHUNK_BYTES: usize = 4 << 20;

impl<K: Key, V: Row + Default> KeyedState<K, V> {
    /// Brings those of `keys` that are on disk into memory.
    pub fn load(&mut self, keys: &[K]) -> Result<()> {
        let Some(table) = &self.table else { return Ok(()) };
        let missing: Vec<&K> = keys.iter().filter(|key| !self.is_in_memory(key)).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let found = table.get(&[write_keys(missing.iter().copied())?])?;
        let keys = found.positions.iter().map(|position| missing[*position as usize].clone());
        for mut entry in Entry::read_values(keys, &found.values)? {
            // A batch may have a key several times.
            if !self.is_in_memory(&entry.key) {
                entry.flags.set(Flags::ON_DISK | Flags::IN_LOG, true);
                self.insert(entry);
            }
        }
        Ok(())
    }

    /// Reserves the memory in use. If that is too much, moves keys to disk.
    pub fn fit_memory(&mut self) -> Result<()> {
        let Some(disk) = self.options.disk.clone() else {
            return self.options.memory.try_resize(self.bytes());
        };
        // A table that doubles has both sizes for a moment.
        let is_nearly_full = self.entries.capacity() - self.entries.len() < self.entries.len() / 16;
        let growth = if is_nearly_full { self.entries.allocation_size() } else { 0 };
        if disk.takes_keyed(&self.options.memory, self.bytes() + growth) {
            return Ok(());
        }
        self.spill(&disk)?;
        self.options.memory.try_resize(self.bytes())
    }

    /// Makes the keys whose values are wanted due at the end of time. A timer for each would cost far more.
    pub fn make_due_at_end(&mut self, domain: TimeDomain, is_wanted: impl Fn(&V) -> bool) -> Result<()> {
        let Some(disk) = self.options.disk.clone().filter(|_| self.table.is_some()) else {
            let wanted = self.entries.iter().filter(|entry| is_wanted(&entry.value));
            wanted.for_each(|entry| self.queues[domain as usize].push(i64::MAX, entry.key.clone()));
            return Ok(());
        };
        let groups = self.options.key_groups;
        let all = self.flush(&disk)?.all(0, groups, None)?;
        let (queue, budget) = (&mut self.queues[domain as usize], disk.keyed_bytes_max(&self.options.memory));
        for chunk in all.chunks() {
            let rows = chunk?.rows.clone();
            let entries =
                Entry::<K, V>::read_values(read_keys(rows.column(0))?.into_iter(), &rows.columns()[1..])?;
            entries
                .into_iter()
                .filter(|entry| is_wanted(&entry.value))
                .for_each(|entry| queue.push(i64::MAX, entry.key));
            if queue.spillable_bytes() > budget / 8 {
                queue.spill(&disk)?;
            }
        }
        Ok(())
    }

    /// Returns the state for a checkpoint.
    pub fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot::default();
        let is_full = std::mem::take(&mut self.needs_full_snapshot)
            || self.log.is_long(self.live)
            || self.table.is_none() && self.log.is_large(self.bytes());
        let changed = self.changed.replace(Vec::new());
        if is_full {
            self.log.clear();
        } else if let Some(changed) = changed {
            self.log_changed(changed)?;
            self.log.snapshot(&mut snapshot, self.options.key_groups, key_column)?;
            return Ok(snapshot);
        }
        match self.options.disk.clone().filter(|_| is_full && self.table.is_some()) {
            Some(disk) => {
                let groups = self.options.key_groups;
                let all = self.flush(&disk)?.all(0, groups, None)?;
                self.log.replace(all, self.live, &mut snapshot);
            }
            None => {
                self.log_entries(is_full)?;
                self.log.snapshot(&mut snapshot, self.options.key_groups, key_column)?;
            }
        }
        self.retain(|entry| {
            entry.flags.set(Flags::UNLOGGED, false);
            entry.flags.set(Flags::IN_LOG, true);
            entry.is_live() || entry.flags.any(Flags::ON_DISK)
        });
        Ok(snapshot)
    }

    /// Restores a part of a checkpoint. A later row of a key replaces an earlier one.
    pub fn restore(&mut self, restored: Restored) -> Result<()> {
        self.changed = None;
        for chunk in restored.chunks {
            let keys = read_keys(chunk.rows.column(0))?;
            self.load(&keys)?;
            for entry in Entry::read_values(keys.into_iter(), &chunk.rows.columns()[1..])? {
                self.restore_entry(entry)?;
            }
            // If the value's type has changed, checkpoints must stop referring to rows of the earlier one.
            self.needs_full_snapshot |= restored.unstored || chunk.rows.schema() != Entry::<K, V>::schema();
            if !self.needs_full_snapshot {
                self.log.restore(chunk);
            }
            self.fit_memory()?;
        }
        Ok(())
    }

    fn restore_entry(&mut self, mut entry: Entry<K, V>) -> Result<()> {
        // The program may have been given a TTL, or have lost it.
        let expiry_ms = entry.timers.first(TimeDomain::Expiry);
        match self.options.ttl {
            Some(ttl) => set_expiry(&mut entry, ttl, self.now_ms, false),
            None => entry.timers.clear(TimeDomain::Expiry),
        }
        let mut queued = [None; 3];
        let mut earlier_value = None;
        if let Ok(slot) =
            self.entries.find_entry(self.hasher.hash_one(&entry.key), |other| other.key == entry.key)
        {
            let (earlier, _) = slot.remove();
            self.heap_bytes -= earlier.heap_bytes as usize;
            self.live -= usize::from(earlier.is_live());
            entry.flags.set(Flags::ON_DISK, earlier.flags.any(Flags::ON_DISK));
            queued = earlier.timers.firsts();
            earlier_value = Some(earlier.value);
        }
        if let Some(deltas) = &self.deltas {
            if !(deltas.complete)(&mut entry.value, earlier_value.unwrap_or_default()) {
                return Err(unreadable(anyhow::anyhow!("it has changes to a value that is missing")));
            }
            entry.measure();
        }
        entry.flags.set(Flags::UNLOGGED, entry.timers.first(TimeDomain::Expiry) != expiry_ms);
        entry.flags.set(Flags::IN_LOG | Flags::UNFLUSHED, true);
        enqueue(&mut self.queues, &entry, queued);
        self.live += usize::from(entry.is_live());
        if entry.is_live() || entry.flags.any(Flags::ON_DISK) {
            self.insert(entry);
        }
        Ok(())
    }

    /// Writes all changes to disk, and keeps only the keys that were used again since the last time, if those
    /// take little memory.
    fn spill(&mut self, disk: &LocalDisk) -> Result<()> {
        self.needs_full_snapshot |= !self.log.is_worth_spilling(self.live);
        if self.needs_full_snapshot {
            self.log.clear();
        } else {
            self.log_entries(false)?;
            self.log.spill(disk, self.options.key_groups, key_column)?;
        }
        self.flush(disk)?;
        let budget = disk.keyed_bytes_max(&self.options.memory);
        for queue in self.queues.iter_mut().filter(|queue| queue.spillable_bytes() > budget / 8) {
            queue.spill(disk)?;
        }
        let (mut room, entry_bytes) = (budget / 4, 2 * size_of::<Entry<K, V>>());
        self.retain(|entry| {
            let left = room.checked_sub(entry_bytes + entry.heap_bytes as usize);
            let left = left.filter(|_| entry.flags.any(Flags::REUSED) && entry.is_live());
            room = left.unwrap_or(room);
            entry.flags.set(Flags::UNLOGGED | Flags::REUSED, false);
            entry.flags.set(Flags::IN_LOG, true);
            left.is_some()
        });
        // Growing again costs time, so the table keeps its size unless that leaves no room for anything else.
        if self.entries.allocation_size() > budget / 2 {
            self.entries.shrink_to_fit(|entry| self.hasher.hash_one(&entry.key));
        }
        Ok(())
    }

    /// Brings the LSM table up to date, and returns it.
    fn flush(&mut self, disk: &LocalDisk) -> Result<&LsmTable> {
        let entry_bytes = 2 * size_of::<Entry<K, V>>() + self.heap_bytes / self.entries.len().max(1);
        self.flushed_entry_bytes = self.flushed_entry_bytes.max(entry_bytes);
        let table = match self.table.take() {
            Some(table) => table,
            None => LsmTable::create(disk, Entry::<K, V>::schema(), 1, false)?,
        };
        let table = self.table.insert(table);
        let is_due = |entry: &&Entry<K, V>| {
            entry.flags.any(Flags::UNFLUSHED) && (entry.is_live() || entry.flags.any(Flags::ON_DISK))
        };
        let entries: Vec<_> = self.entries.iter().filter(is_due).collect();
        table.put(&[write_keys(entries.iter().map(|entry| &entry.key))?], |positions| {
            let part: Vec<_> = positions.iter().map(|position| entries[*position as usize]).collect();
            Ok(Updates {
                values: Entry::write_values(&part, &[])?,
                gone: part.iter().map(|it| !it.is_live()).collect(),
            })
        })?;
        for entry in &mut self.entries {
            entry.flags.set(Flags::UNFLUSHED, false);
            entry.flags.set(Flags::ON_DISK, entry.is_live());
        }
        Ok(table)
    }

    fn log_entries(&mut self, is_full: bool) -> Result<()> {
        let is_wanted =
            |entry: &&Entry<K, V>| if is_full { entry.is_live() } else { entry.flags.any(Flags::UNLOGGED) };
        let deltas = self.deltas.as_ref().filter(|_| !is_full);
        Self::append_to(&mut self.log, deltas, &mut self.entries.iter().filter(is_wanted))
    }

    /// Logs the changed entries, which have `hashes`, without visiting the others.
    fn log_changed(&mut self, mut hashes: Vec<u64>) -> Result<()> {
        hashes.sort_unstable();
        hashes.dedup();
        let hasher = &self.hasher;
        let is_changed = |entry: &Entry<K, V>, hash: u64| {
            entry.flags.any(Flags::UNLOGGED) && hasher.hash_one(&entry.key) == hash
        };
        let mut changed = Vec::with_capacity(hashes.len());
        for hash in &hashes {
            changed.extend(self.entries.iter_hash(*hash).filter(|entry| is_changed(entry, *hash)));
        }
        Self::append_to(&mut self.log, self.deltas.as_ref(), &mut changed.into_iter())?;
        for hash in hashes {
            while let Ok(mut slot) = self.entries.find_entry(hash, |entry| is_changed(entry, hash)) {
                let entry = slot.get_mut();
                self.deltas.iter().for_each(|deltas| (deltas.mark_logged)(&mut entry.value));
                entry.flags.set(Flags::UNLOGGED, false);
                entry.flags.set(Flags::IN_LOG, true);
                if !entry.is_live() && !entry.flags.any(Flags::ON_DISK) {
                    self.heap_bytes -= entry.heap_bytes as usize;
                    slot.remove();
                }
            }
        }
        Ok(())
    }

    fn append_to(
        log: &mut StateLog,
        deltas: Option<&DeltaEncoding<V>>,
        entries: &mut dyn Iterator<Item = &Entry<K, V>>,
    ) -> Result<()> {
        let mut entries = entries.peekable();
        while entries.peek().is_some() {
            let (mut part, mut bytes) = (Vec::new(), 0);
            while let Some(entry) = entries.next_if(|_| part.len() < CHUNK_ENTRIES && bytes < CHUNK_BYTES) {
                bytes += entry.heap_bytes as usize;
                part.push(entry);
            }
            let mut columns = vec![write_keys(part.iter().map(|entry| &entry.key))?];
            let deltas: Vec<_> = part.iter().map_while(|entry| Some((deltas?.delta)(&entry.value))).collect();
            columns.extend(Entry::write_values(&part, &deltas)?);
            log.push(RecordBatch::try_new(Entry::<K, V>::schema(), columns)?);
        }
        Ok(())
    }

    fn is_in_memory(&self, key: &K) -> bool {
        self.entries.find(self.hasher.hash_one(key), |entry| entry.key == *key).is_some()
    }

    fn insert(&mut self, entry: Entry<K, V>) {
        self.heap_bytes += entry.heap_bytes as usize;
        let hash = |entry: &Entry<K, V>| self.hasher.hash_one(&entry.key);
        self.entries.insert_unique(hash(&entry), entry, hash);
    }

    /// Drops entries. The log must have all changes, or the next snapshot must be a full one.
    fn retain(&mut self, mut keeps: impl FnMut(&mut Entry<K, V>) -> bool) {
        let mut heap_bytes = 0;
        self.entries.retain(|entry| {
            self.deltas.iter().for_each(|deltas| (deltas.mark_logged)(&mut entry.value));
            let is_kept = keeps(entry);
            heap_bytes += if is_kept { entry.heap_bytes as usize } else { 0 };
            is_kept
        });
        self.heap_bytes = heap_bytes;
        // Removing leaves marks in the table, which use up its capacity.
        if self.entries.is_empty() {
            drop(self.entries.drain());
        }
    }

    fn bytes(&self) -> usize {
        let queues: usize = self.queues.iter().map(TimerQueue::bytes).sum();
        self.entries.allocation_size() + self.heap_bytes + queues + self.log.bytes()
    }
}

fn key_column(entries: &RecordBatch) -> Result<Vec<ArrayRef>> {
    Ok(vec![Arc::clone(entries.column(0))])
}
