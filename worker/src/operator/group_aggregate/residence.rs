//! Spills the least recently used groups to disk, loads them on demand, and applies the state TTL.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, Int64Array},
    datatypes::Int64Type,
};
use datafusion::error::Result;

use super::{
    cold::ColdGroups,
    operator::GroupAggregate,
    values::{entries_of, gather},
};
use crate::{
    operator::{expiry::Expiry, hot_keys::HotKeys},
    state::{StateChunk, local_disk::LocalDisk, lsm::Known},
};

/// While spilling, the size of the state log is checked after each batch of this many groups.
const SPILLED_ROWS: usize = 256 << 10;

impl GroupAggregate {
    /// Sets the state TTL. Call it before [`Self::keep_on_disk`].
    pub fn forget_after(&mut self, expiry: Expiry) {
        // An aggregation without keys always has a result, so it never expires.
        self.expiry = (!self.is_keyless()).then_some(expiry);
    }

    /// Enables spilling to `disk`. Returns `false`, and keeps all state in memory, if there are no keys, or
    /// if an aggregate counts individual values that have a TTL or cannot be stored.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) -> Result<bool> {
        let is_timed = self.expiry.is_some();
        let keys = &self.keys;
        let can_be_on_disk =
            entries_of(&mut self.values).all(|entries| !is_timed && entries.can_be_on_disk(keys));
        if self.is_keyless() || !can_be_on_disk {
            return Ok(false);
        }
        let keys = self.kernel.key_schema().fields().len();
        let hot = HotKeys::new(disk)?;
        for entries in entries_of(&mut self.values) {
            entries.keep_on_disk(&hot.disk, &self.keys)?;
        }
        let schema = Arc::clone(&self.state_schema);
        self.cold = Some(ColdGroups::create(hot, schema, keys, is_timed)?);
        Ok(true)
    }

    /// Returns the group id of each row, loading spilled groups and creating new ones.
    pub(super) fn intern(&mut self, keys: &[ArrayRef], rows: usize) -> Result<Vec<usize>> {
        let known = self.keys.count();
        let groups = self.keys.intern(keys, rows)?.to_vec();
        self.resize();
        let Some(cold) = &mut self.cold else { return Ok(groups) };
        let new: Vec<u32> = (known as u32..self.keys.count() as u32).collect();
        cold.hot.begin(self.keys.count());
        if !cold.is_empty && !new.is_empty() {
            let keys = self.keys.take(&new)?;
            let found = cold.table.get(&keys)?;
            for values in &mut self.values {
                let Some(entries) = values.entries() else { continue };
                if let Some(changes) = entries.load(&new, &keys)? {
                    values.entries_changed(&changes)?;
                }
            }
            let warm: Vec<usize> = found.places.iter().map(|place| new[*place as usize] as usize).collect();
            self.set(&warm, &found.values)?;
            if let (Some(expiry), Some(times)) = (&self.expiry, found.values.last()) {
                let times = times.as_primitive::<Int64Type>().values();
                warm.iter().zip(times).for_each(|(group, time)| self.changed_ms[*group] = *time);
                let oldest_ms = expiry.oldest_ms();
                let old = warm.iter().filter(|group| self.changed_ms[**group] <= oldest_ms);
                let old: Vec<u32> = old.map(|group| *group as u32).collect();
                self.forget(&old)?;
            }
        }
        Ok(groups)
    }

    /// Restores a chunk of entries, after loading the groups that they belong to.
    pub(super) fn restore_entries(&mut self, chunk: Arc<StateChunk>, unstored: bool) -> Result<()> {
        let keys = self.kernel.key_schema().fields().len();
        let groups =
            self.intern(&chunk.rows.columns()[..keys.min(chunk.rows.num_columns())], chunk.rows.num_rows())?;
        let at = usize::from(chunk.table).saturating_sub(1);
        let Some(values) = self.values.get_mut(at) else { return Ok(()) };
        if let Some(entries) = values.entries() {
            let changes = entries.restore_part(chunk, &groups)?;
            values.entries_changed(&changes)?;
        }
        if let Some(cold) = &mut self.cold {
            groups.iter().for_each(|group| cold.changed(*group));
            cold.all_wanted |= unstored;
        }
        self.fit()
    }

    /// Clears the expired groups in memory, if a sweep is due.
    pub(super) fn forget_old(&mut self) -> Result<()> {
        let Some(oldest_ms) = self.expiry.as_mut().and_then(Expiry::look) else { return Ok(()) };
        let old =
            self.live_groups().into_iter().filter(|group| self.changed_ms[*group as usize] <= oldest_ms);
        let old: Vec<u32> = old.collect();
        self.forget(&old)
    }

    /// Clears the state of `groups` without retracting their results.
    fn forget(&mut self, groups: &[u32]) -> Result<()> {
        for group in groups {
            let group = *group as usize;
            if std::mem::take(&mut self.weights[group]) > 0 {
                self.live = self.live.saturating_sub(1);
            }
            self.dirty.mark(group);
            if let Some(cold) = &mut self.cold {
                cold.unsaved.mark(group);
            }
        }
        self.values.iter_mut().try_for_each(|values| values.forget(groups))
    }

    /// Resizes the memory reservation to fit the state, spilling first if necessary.
    pub(super) fn fit(&mut self) -> Result<()> {
        let bytes = self.bytes();
        let Some(cold) = &self.cold else { return self.memory.try_resize(bytes) };
        if !cold.hot.takes(&self.memory, bytes) {
            self.make_room()?;
            self.memory.try_resize(self.bytes())?;
        }
        Ok(())
    }

    /// Flushes, then evicts the least recently used groups, or all groups if that frees too little.
    fn make_room(&mut self) -> Result<()> {
        let changed = self.dirty.take();
        let Some(cold) = &mut self.cold else { return Ok(()) };
        // Once the log is more than twice the live state, a full snapshot is cheaper than keeping it.
        cold.all_wanted |= self.log.is_long(self.live);
        for entries in entries_of(&mut self.values) {
            cold.all_wanted |= entries.is_long();
        }
        let all_wanted = cold.all_wanted;
        for entries in entries_of(&mut self.values) {
            entries.note_changes(&self.keys, all_wanted)?;
            cold.all_wanted |= !entries.spill_changes(&cold.hot, self.key_groups)?;
        }
        if all_wanted {
            self.log.clear();
        } else {
            for part in changed.chunks(SPILLED_ROWS) {
                self.push_changes(part)?;
                self.spill_changes()?;
            }
        }
        self.save()?;
        let Some(cold) = &self.cold else { return Ok(()) };
        let mut hot = cold.hot.hot();
        hot.retain(|group| self.weights[*group as usize] > 0);
        self.keep_in_memory(&hot)?;
        let bytes = self.bytes();
        if self.cold.as_ref().is_some_and(|cold| !cold.hot.has_room(bytes)) {
            self.keep_in_memory(&[])?;
        }
        Ok(())
    }

    /// Evicts all groups except `hot`. Requires a preceding flush.
    fn keep_in_memory(&mut self, hot: &[u32]) -> Result<()> {
        let before = self.keys.count();
        let groups = self.keys.keep(hot)?;
        for entries in entries_of(&mut self.values) {
            entries.keep(&groups, before)?;
        }
        self.cold.iter_mut().for_each(|cold| cold.keep(&groups));
        self.keep_groups(&groups)
    }

    /// Spills the state log if it uses too much memory.
    fn spill_changes(&mut self) -> Result<()> {
        let Some(cold) = &self.cold else { return Ok(()) };
        let keys = self.kernel.key_schema().fields().len();
        cold.hot.spill_waiting(&mut self.log, self.key_groups, |batch| Ok(batch.columns()[..keys].to_vec()))
    }

    /// Writes changed groups and their entries to the LSM tables.
    pub(super) fn save(&mut self) -> Result<()> {
        let Some(cold) = &mut self.cold else { return Ok(()) };
        let groups = cold.unsaved.take();
        if groups.is_empty() {
            return Ok(());
        }
        let (weights, values) = (&self.weights, &mut self.values);
        let changed_ms = self.expiry.is_some().then_some(&self.changed_ms);
        cold.table.put(&self.keys.take(&groups)?, |places| {
            let part = gather(&groups, places);
            let mut states: Vec<ArrayRef> = vec![Arc::new(Int64Array::from(gather(weights, &part)))];
            for values in values.iter_mut() {
                states.extend(values.states(&part)?);
            }
            if let Some(changed_ms) = changed_ms {
                states.push(Arc::new(Int64Array::from(gather(changed_ms, &part))));
            }
            let gone = part.iter().map(|group| weights[*group as usize] <= 0).collect();
            Ok(Known { values: states, gone })
        })?;
        cold.is_empty = false;
        for entries in entries_of(&mut self.values) {
            entries.save(&groups, &self.keys)?;
        }
        Ok(())
    }
}
