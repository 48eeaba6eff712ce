//! Spills the least recently used groups to disk, loads them on demand, and applies the state TTL.
//!
//! A flush writes changes to disk and keeps them in memory; an eviction then frees the memory. "Entries" are
//! the per-value counts that `DISTINCT` aggregates and retractable `MIN` and `MAX` keep for each group. The
//! state log (`log`) records changes for incremental checkpoints.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, Int64Array},
    datatypes::Int64Type,
};
use datafusion::error::Result;

use super::{
    accumulators::{entries_of, gather},
    disk_state::SpilledGroups,
    operator::GroupAggregate,
};
use crate::state::{
    StateChunk,
    eviction::EvictionPolicy,
    local_disk::LocalDisk,
    lsm::{LsmTable, Updates},
    overflow::part_length,
    ttl::StateTtl,
};

/// While spilling, the size of the state log is checked after each batch of this many groups.
const LOG_CHECK_ROWS: usize = 256 << 10;

impl GroupAggregate {
    /// Sets the state TTL. Call it before [`Self::keep_on_disk`].
    pub fn forget_after(&mut self, expiry: StateTtl) {
        // An aggregation without keys always has a result, so it never expires.
        self.expiry = (!self.is_keyless()).then_some(expiry);
    }

    /// Enables spilling to `disk`. Returns `false`, and keeps all state in memory, if there are neither keys
    /// nor entries, or if the entries or a type cannot be stored.
    ///
    /// Without keys, the one group stays in memory and only its entries are spilled.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) -> Result<bool> {
        let keys = &self.keys;
        let can_spill = entries_of(&mut self.aggregates).all(|entries| entries.can_spill(keys));
        if self.is_keyless() && !self.has_entries
            || !can_spill
            || !LsmTable::supports(self.state_schema.fields())
        {
            return Ok(false);
        }
        if !self.overflow.defers(disk) {
            self.move_to_disk(disk)?;
        }
        Ok(true)
    }

    /// Creates the tables on `disk`, and writes all state to them.
    fn move_to_disk(&mut self, disk: &LocalDisk) -> Result<()> {
        let (schema, keys) = (Arc::clone(&self.state_schema), self.kernel.key_schema().fields().len());
        let mut spilled =
            SpilledGroups::create(EvictionPolicy::new(disk), schema, keys, self.expiry.is_some())?;
        spilled.needs_full_snapshot = !self.log.release();
        for aggregate in &mut self.aggregates {
            let summary = aggregate.summary_types();
            let Some(entries) = aggregate.entries() else { continue };
            spilled.needs_full_snapshot |= !entries.log.release();
            entries.move_to_disk(disk, &self.keys, summary)?;
        }
        // During a restore, entries can precede their group.
        spilled.is_empty = self.keys.count() == 0;
        self.spilled = Some(spilled);
        if self.is_keyless() {
            return Ok(());
        }
        let all: Vec<u32> = (0..self.keys.count() as u32).collect();
        all.chunks(part_length(all.len())).try_for_each(|part| self.write_summaries(part))?;
        let live = self.live_groups();
        live.chunks(part_length(live.len())).try_for_each(|part| self.write(part))
    }

    /// Returns the group id of each row, loading spilled groups and creating new ones.
    pub(super) fn intern(&mut self, keys: &[ArrayRef], rows: usize) -> Result<Vec<usize>> {
        let known = self.keys.count();
        let groups = self.keys.intern(keys, rows)?.to_vec();
        self.resize();
        let Some(spilled) = &mut self.spilled else { return Ok(groups) };
        let new: Vec<u32> = (known as u32..self.keys.count() as u32).collect();
        spilled.eviction.begin(self.keys.count());
        if !spilled.is_empty && !new.is_empty() {
            let keys = self.keys.take(&new)?;
            let found = spilled.table.get(&keys)?;
            for aggregate in &mut self.aggregates {
                let Some(entries) = aggregate.entries() else { continue };
                let (loaded, summaries) = entries.load_summaries(&new, &keys)?;
                aggregate.set_summaries(&loaded, &summaries)?;
            }
            let loaded: Vec<usize> =
                found.positions.iter().map(|position| new[*position as usize] as usize).collect();
            self.set(&loaded, &found.values)?;
            if let Some(times) = found.values.last().filter(|_| self.expiry.is_some()) {
                let times = times.as_primitive::<Int64Type>().values();
                loaded.iter().zip(times).for_each(|(group, time)| self.changed_ms[*group] = *time);
            }
            if let Some(oldest_ms) = self.oldest_readable_ms() {
                let old = loaded.iter().filter(|group| self.changed_ms[**group] <= oldest_ms);
                let old: Vec<u32> = old.map(|group| *group as u32).collect();
                self.expire(&old)?;
            }
        }
        Ok(groups)
    }

    /// Restores a chunk of entries, after loading the groups that they belong to. `unstored` means that this
    /// job's checkpoint files do not contain the chunk yet.
    pub(super) fn restore_entries(&mut self, chunk: Arc<StateChunk>, unstored: bool) -> Result<()> {
        let keys = self.kernel.key_schema().fields().len();
        let groups =
            self.intern(&chunk.rows.columns()[..keys.min(chunk.rows.num_columns())], chunk.rows.num_rows())?;
        let at = usize::from(chunk.table).saturating_sub(1);
        let Some(aggregate) = self.aggregates.get_mut(at) else { return Ok(()) };
        if let Some(entries) = aggregate.entries() {
            let changes = entries.restore_part(chunk, &groups, &self.keys, unstored)?;
            aggregate.entries_changed(&changes)?;
            aggregate.refill(&changes.groups, &self.keys)?;
        }
        if let Some(spilled) = &mut self.spilled {
            groups.iter().for_each(|group| spilled.mark_changed(*group));
            spilled.needs_full_snapshot |= unstored;
        }
        self.reserve_or_spill()
    }

    /// Returns the update time up to which a group on disk counts as expired when it is read. A group with
    /// entries expires only in a sweep, which deletes them too.
    pub(super) fn oldest_readable_ms(&self) -> Option<i64> {
        self.expiry.as_ref().filter(|_| !self.has_entries).map(StateTtl::oldest_ms)
    }

    /// Clears the expired groups, if a sweep is due.
    pub(super) fn sweep_expired(&mut self) -> Result<()> {
        let Some(oldest_ms) = self.expiry.as_mut().and_then(StateTtl::look) else { return Ok(()) };
        if self.has_entries && self.spilled.is_some() {
            return self.sweep_disk(oldest_ms);
        }
        let old =
            self.live_groups().into_iter().filter(|group| self.changed_ms[*group as usize] <= oldest_ms);
        let old: Vec<u32> = old.collect();
        self.expire(&old)
    }

    /// Deletes expired groups and their entries on disk, since the entries may not fit in memory.
    fn sweep_disk(&mut self, oldest_ms: i64) -> Result<()> {
        self.spill()?;
        self.evict_all_but(&[])?;
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let mut deleted = spilled.table.delete_expired(None, oldest_ms)?;
        self.live = self.live.saturating_sub(deleted);
        for entries in entries_of(&mut self.aggregates) {
            deleted += entries.delete_expired(&spilled.table, oldest_ms)?;
        }
        // The state log lacks these deletions.
        spilled.needs_full_snapshot |= deleted > 0;
        Ok(())
    }

    /// Clears the state of `groups` without retracting their results.
    fn expire(&mut self, groups: &[u32]) -> Result<()> {
        // Clearing groups reads all entries.
        if groups.is_empty() {
            return Ok(());
        }
        for group in groups {
            let group = *group as usize;
            if std::mem::take(&mut self.weights[group]) > 0 {
                self.live = self.live.saturating_sub(1);
            }
            self.dirty.mark(group);
            if let Some(spilled) = &mut self.spilled {
                spilled.unflushed.mark(group);
            }
        }
        self.aggregates.iter_mut().try_for_each(|aggregate| aggregate.clear_groups(groups))
    }

    /// Resizes the memory reservation to fit the state, spilling first if necessary.
    pub(super) fn reserve_or_spill(&mut self) -> Result<()> {
        let bytes = self.bytes();
        match &self.spilled {
            // `takes` reserves the memory if the budget and the pool allow it.
            Some(spilled) if spilled.eviction.takes(&self.memory, bytes) => return Ok(()),
            Some(_) => {}
            None => match self.overflow.reserve(&self.memory, bytes)? {
                Some(disk) => self.move_to_disk(&disk)?,
                None => return Ok(()),
            },
        }
        self.spill()?;
        self.memory.try_resize(self.bytes())
    }

    /// Flushes, then evicts the least recently used groups, or all groups if that frees too little.
    fn spill(&mut self) -> Result<()> {
        let changed = self.dirty.take();
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        spilled.needs_full_snapshot |= !self.log.is_worth_spilling(self.live);
        for entries in entries_of(&mut self.aggregates) {
            spilled.needs_full_snapshot |= entries.is_long();
        }
        let needs_full_snapshot = spilled.needs_full_snapshot;
        for entries in entries_of(&mut self.aggregates) {
            entries.log_dirty(&self.keys, needs_full_snapshot)?;
            spilled.needs_full_snapshot |= !entries.spill_log(&spilled.eviction, self.key_groups)?;
        }
        if needs_full_snapshot {
            self.log.clear();
        } else {
            for part in changed.chunks(LOG_CHECK_ROWS) {
                self.append_to_log(part)?;
                self.spill_log()?;
            }
        }
        self.flush()?;
        if self.is_keyless() {
            return entries_of(&mut self.aggregates).try_for_each(|entries| entries.evict_keyless());
        }
        let Some(spilled) = &self.spilled else { return Ok(()) };
        let mut recent = spilled.eviction.recent_keys();
        recent.retain(|group| self.weights[*group as usize] > 0);
        self.evict_all_but(&recent)?;
        let bytes = self.bytes();
        if self.spilled.as_ref().is_some_and(|spilled| !spilled.eviction.has_room(&self.memory, bytes)) {
            self.evict_all_but(&[])?;
        }
        Ok(())
    }

    /// Evicts all groups except `retained`. Requires a preceding flush.
    fn evict_all_but(&mut self, retained: &[u32]) -> Result<()> {
        let before = self.keys.count();
        let groups = self.keys.keep(retained)?;
        for entries in entries_of(&mut self.aggregates) {
            entries.keep(&groups, before)?;
        }
        self.spilled.iter_mut().for_each(|spilled| spilled.keep(&groups));
        self.keep_groups(&groups)
    }

    /// Spills the state log if it uses too much memory.
    fn spill_log(&mut self) -> Result<()> {
        let Some(spilled) = &self.spilled else { return Ok(()) };
        let keys = self.kernel.key_schema().fields().len();
        spilled
            .eviction
            .spill_waiting(&mut self.log, self.key_groups, |batch| Ok(batch.columns()[..keys].to_vec()))
    }

    /// Writes changed groups and their entries to the LSM tables.
    pub(super) fn flush(&mut self) -> Result<()> {
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let groups = spilled.unflushed.take();
        if groups.is_empty() {
            return Ok(());
        }
        if !self.is_keyless() {
            self.write(&groups)?;
            self.write_summaries(&groups)?;
        }
        entries_of(&mut self.aggregates).try_for_each(|entries| entries.flush(&self.keys))
    }

    fn write_summaries(&mut self, groups: &[u32]) -> Result<()> {
        for aggregate in &mut self.aggregates {
            let summaries = aggregate.summaries(groups)?;
            if let Some(entries) = aggregate.entries() {
                entries.write_summaries(groups, &self.keys.take(groups)?, &summaries)?;
            }
        }
        Ok(())
    }

    fn write(&mut self, groups: &[u32]) -> Result<()> {
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let (weights, aggregates) = (&self.weights, &mut self.aggregates);
        let changed_ms = self.expiry.is_some().then_some(&self.changed_ms);
        spilled.table.put(&self.keys.take(groups)?, |positions| {
            let part = gather(groups, positions);
            let mut states: Vec<ArrayRef> = vec![Arc::new(Int64Array::from(gather(weights, &part)))];
            for aggregate in aggregates.iter_mut() {
                states.extend(aggregate.states(&part)?);
            }
            if let Some(changed_ms) = changed_ms {
                states.push(Arc::new(Int64Array::from(gather(changed_ms, &part))));
            }
            let gone = part.iter().map(|group| weights[*group as usize] <= 0).collect();
            Ok(Updates { values: states, gone })
        })?;
        spilled.is_empty = false;
        Ok(())
    }
}
