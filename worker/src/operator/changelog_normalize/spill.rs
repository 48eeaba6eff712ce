//! Spills the least recently updated keys of `ChangelogNormalize` to disk, and loads them on demand.
//!
//! Every input row becomes the latest row of its key, so the highest row indices belong to the most recent
//! keys.
//!
//! A flush writes changes to disk and keeps them in memory; an eviction then frees the memory. The state log
//! (`log`) records changes for incremental checkpoints.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use arrow::{
    array::{ArrayRef, RecordBatch, UInt32Array},
    compute::take,
    row::Rows,
};
use datafusion::error::Result;

use super::{disk_state::SpilledRows, operator::ChangelogNormalize};
use crate::state::{
    Snapshot,
    heap::heap_bytes,
    key_group::hashes,
    local_disk::LocalDisk,
    lsm::{LsmTable, Updates},
    overflow::part_length,
};

impl ChangelogNormalize {
    /// Enables spilling to `disk`. Returns `false`, and keeps all state in memory, if a column type cannot be
    /// stored.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) -> Result<bool> {
        if !LsmTable::supports(self.rows.schema().fields()) {
            return Ok(false);
        }
        if !self.overflow.defers(disk) {
            self.move_to_disk(disk)?;
        }
        Ok(true)
    }

    /// Creates the table on `disk`, and moves all rows there.
    fn move_to_disk(&mut self, disk: &LocalDisk) -> Result<()> {
        let mut spilled = SpilledRows::create(disk, self.rows.schema(), &self.keys)?;
        (spilled.live, spilled.needs_full_snapshot) = (self.by_key.len(), !self.log.release());
        self.spilled = Some(spilled);
        let live = self.live_rows();
        self.by_key = HashMap::new();
        live.chunks(part_length(live.len())).try_for_each(|part| self.write(part, part.len()))?;
        self.evict_all_but(Vec::new())
    }

    /// Loads the spilled rows of `keys` into memory.
    pub(super) fn load(&mut self, keys: &[ArrayRef], converted: &Rows) -> Result<()> {
        let Some(spilled) = self.spilled.as_ref().filter(|spilled| !spilled.is_empty) else { return Ok(()) };
        let mut requested = HashSet::new();
        let missing = (0..converted.num_rows()).filter(|row| {
            let key = converted.row(*row).data();
            !self.by_key.contains_key(key) && !spilled.deleted.contains_key(key) && requested.insert(key)
        });
        let missing: Vec<u32> = missing.map(|row| row as u32).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let at = UInt32Array::from(missing);
        let keys = keys.iter().map(|key| Ok(take(key, &at, None)?)).collect::<Result<Vec<_>>>()?;
        let found = spilled.table.get(&keys)?;
        let first = self.rows.count() as u32;
        self.hashes.extend(hashes(&found.values, found.positions.len())?);
        self.rows.push(found.values, found.positions.len())?;
        for (number, position) in (first..).zip(found.positions) {
            let key = converted.row(at.value(position as usize) as usize).data();
            self.key_bytes += heap_bytes(key.len());
            self.by_key.insert(key.into(), number);
        }
        Ok(())
    }

    /// Resizes the memory reservation to fit the state, spilling first if necessary.
    pub(super) fn reserve_or_spill(&mut self) -> Result<()> {
        let bytes = self.bytes();
        match &self.spilled {
            // `takes` reserves the memory if the budget and the pool allow it.
            Some(spilled) if spilled.budget.takes(&self.memory, bytes) => return Ok(()),
            Some(_) => {}
            None => match self.overflow.reserve(&self.memory, bytes)? {
                Some(disk) => self.move_to_disk(&disk)?,
                None => return Ok(()),
            },
        }
        self.spill()?;
        self.memory.try_resize(self.bytes())
    }

    /// Flushes, then evicts the older half of the keys, or all keys if that frees too little.
    fn spill(&mut self) -> Result<()> {
        self.flush()?;
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let keys = &self.keys;
        let keys = |batch: &RecordBatch| Ok(keys.iter().map(|key| Arc::clone(batch.column(*key))).collect());
        let log_is_intact = spilled.budget.spill(&mut self.log, spilled.live, self.key_groups, keys)?;
        spilled.needs_full_snapshot |= !log_is_intact;
        let mut kept = self.live_rows();
        self.evict_all_but(kept.split_off(kept.len().div_ceil(2)))?;
        let bytes = self.bytes();
        if self.spilled.as_ref().is_some_and(|spilled| !spilled.budget.has_room(&self.memory, bytes)) {
            self.evict_all_but(Vec::new())?;
        }
        Ok(())
    }

    /// Evicts all rows except `kept`, which must be the newest ones. Requires a preceding flush.
    fn evict_all_but(&mut self, kept: Vec<u32>) -> Result<()> {
        let first = kept.first().copied().unwrap_or(u32::MAX);
        self.by_key.retain(|_, row| *row >= first);
        self.by_key.shrink_to_fit();
        self.key_bytes = self.by_key.keys().map(|key| heap_bytes(key.len())).sum();
        self.keep(&kept)
    }

    /// Writes changed rows and deletions to the LSM table.
    fn flush(&mut self) -> Result<()> {
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let unflushed: HashSet<u32> = spilled.unflushed.take().into_iter().collect();
        let mut rows: Vec<u32> =
            self.by_key.values().copied().filter(|row| unflushed.contains(row)).collect();
        let live = rows.len();
        rows.extend(std::mem::take(&mut spilled.deleted).into_values());
        if rows.is_empty() { Ok(()) } else { self.write(&rows, live) }
    }

    /// Writes the first `live` of `rows`, and deletes the keys of the others.
    fn write(&mut self, rows: &[u32], live: usize) -> Result<()> {
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let values = self.rows.take(rows)?;
        let keys: Vec<ArrayRef> = self.keys.iter().map(|key| Arc::clone(&values[*key])).collect();
        spilled.table.put(&keys, |positions| {
            let at = UInt32Array::from(positions.to_vec());
            let values = values.iter().map(|column| Ok(take(column, &at, None)?)).collect::<Result<_>>()?;
            Ok(Updates {
                values,
                gone: positions.iter().map(|position| *position as usize >= live).collect(),
            })
        })?;
        spilled.is_empty = false;
        Ok(())
    }

    /// Returns whether the state log is incomplete or too long for an incremental snapshot.
    pub(super) fn needs_full_snapshot(&self) -> bool {
        self.spilled
            .as_ref()
            .is_some_and(|spilled| spilled.needs_full_snapshot || self.log.is_long(spilled.live))
    }

    /// Adds a full copy of the state to `snapshot`, replacing the state log.
    pub(super) fn snapshot_full(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.flush()?;
        if let Some(spilled) = &mut self.spilled {
            spilled.needs_full_snapshot = false;
            let all = spilled.all(self.key_groups, &self.schema)?;
            self.log.replace(all, spilled.live, snapshot);
        }
        Ok(())
    }
}
