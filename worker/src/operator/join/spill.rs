//! Spills a join's least recently used keys to disk, and loads rows on demand.
//!
//! An incoming row is paired with all of the other side's rows of its key, so those are loaded. On its own
//! side, only the row that it updates is looked up, by hash. A key may have many rows that are never read
//! again.
//!
//! A flush writes changes to disk and keeps them in memory; an eviction then frees the memory. On disk, each
//! key has a header (`Headers`) with its row count, next to its rows (`EntryBatch`). In a lookup result,
//! `positions` are positions in the list of requested keys. The state log (`log`) records changes for
//! incremental checkpoints. Setting `all_wanted` makes the next snapshot a full one.

use std::{collections::HashSet, sync::Arc};

use arrow::array::ArrayRef;
use datafusion::error::Result;
use thalweg_plan::stream::changelog::with_weight;

use super::{
    operator::Join,
    side::{Incoming, SideRows, keys_of},
};
use crate::state::{
    Snapshot,
    disk_multimap::{ChunkColumns, DiskMultimap, EntryBatch, Found, Headers, bytes_about},
    key_table::KeyTable,
    local_disk::LocalDisk,
    ttl::StateTtl,
};

impl Join {
    /// Enables spilling to `disk`. Returns `false`, and keeps all rows in memory, if the join has no equality
    /// keys or a column type cannot be stored. Call it after [`Self::forget_after`].
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) -> Result<bool> {
        let keys = self.keys.schema();
        let supported = self.sides.iter().all(|side| DiskMultimap::supports(keys, &side.schema));
        if keys.fields().is_empty() || !supported {
            return Ok(false);
        }
        if !self.overflow.defers(disk) {
            self.move_to_disk(disk)?;
        }
        Ok(true)
    }

    /// Loads the spilled rows that `incoming` needs, or returns `false` if they are too many to load at once.
    /// Key ids from `known` upwards are new in memory. `with_others` requests the other side's rows.
    pub(super) fn load(
        &mut self,
        side: usize,
        incoming: &Incoming,
        keys: &[usize],
        known: usize,
        with_others: bool,
    ) -> Result<bool> {
        let Some(eviction) = &mut self.eviction else { return Ok(true) };
        let bytes_max = eviction.load_bytes_max();
        eviction.begin(self.keys.count());
        keys.iter().for_each(|key| eviction.touch(*key));
        if known < self.keys.count() {
            let new: Vec<u32> = (known as u32..self.keys.count() as u32).collect();
            let columns = self.keys.take(&new)?;
            self.sides.iter_mut().try_for_each(|side| side.load_headers(&new, &columns))?;
        }
        // Per-key totals include expired rows on disk until those are read, so with a TTL all rows must be
        // loaded.
        let counts_by_key = self.filter.is_none() && self.emits_single_rows();
        let with_all = counts_by_key && self.sides.iter().any(|side| side.expiry.is_some());
        let missing = [(1 - side, with_others || with_all), (side, with_all)].map(|(side, is_needed)| {
            let missing = if is_needed { self.sides[side].missing(keys) } else { Vec::new() };
            (side, missing)
        });
        let bytes: usize = missing.iter().map(|(side, keys)| self.sides[*side].bytes_of(keys)).sum();
        let several = missing.iter().any(|(_, keys)| keys.len() > 1);
        if several && bytes > bytes_max {
            return Ok(false);
        }
        for (side, missing) in missing {
            let columns = self.keys.take(&missing)?;
            self.sides[side].load_keys(&missing, columns)?;
        }
        self.sides[side].load_rows(incoming, keys)?;
        Ok(true)
    }

    /// Resizes the memory reservation to fit the state, spilling first if necessary.
    pub(super) fn reserve_or_spill(&mut self) -> Result<()> {
        let bytes = self.bytes();
        match &self.eviction {
            // `takes` reserves the memory if the budget and the pool allow it.
            Some(eviction) if eviction.takes(&self.memory, bytes) => return Ok(()),
            Some(_) => {}
            None => match self.overflow.reserve(&self.memory, bytes)? {
                Some(disk) => self.move_to_disk(&disk)?,
                None => return Ok(()),
            },
        }
        self.spill()?;
        self.memory.try_resize(self.bytes())
    }

    /// Flushes, then evicts the least recently used keys, or all keys if that frees too little.
    fn spill(&mut self) -> Result<()> {
        let Some(eviction) = &self.eviction else { return Ok(()) };
        let kept = eviction.recent_keys();
        for side in &mut self.sides {
            side.flush(&self.keys)?;
            let keys = &side.keys;
            let log_is_intact =
                eviction.spill(&mut side.log, side.live, self.key_groups, |batch| keys_of(keys, batch))?;
            if let Some(spilled) = side.spilled.as_mut().filter(|_| !log_is_intact) {
                spilled.rows.all_wanted = true;
            }
        }
        self.keep_keys(&kept)?;
        let bytes = self.bytes();
        if self.eviction.as_ref().is_some_and(|eviction| !eviction.has_room(&self.memory, bytes)) {
            self.keep_keys(&[])?;
        }
        Ok(())
    }

    /// Evicts all keys except `keys`. Requires a preceding flush.
    fn keep_keys(&mut self, keys: &[u32]) -> Result<()> {
        let mut new_id = vec![None; self.keys.count()];
        let keys = self.keys.keep(keys)?;
        keys.iter().enumerate().for_each(|(new, old)| new_id[*old as usize] = Some(new as u32));
        self.eviction.iter_mut().for_each(|eviction| eviction.keep(&keys));
        self.touched.reset();
        self.sides.iter_mut().try_for_each(|side| side.keep_keys(&keys, &new_id))
    }

    /// Adds a side to a snapshot: incrementally, or in full if its state log is incomplete or too long.
    pub(super) fn snapshot_side(&mut self, side: usize, snapshot: &mut Snapshot) -> Result<()> {
        let side = &mut self.sides[side];
        let is_long = side.log.is_long(side.live);
        if side.spilled.as_ref().is_some_and(|spilled| spilled.rows.all_wanted || is_long) {
            side.flush(&self.keys)?;
            if let Some(spilled) = &mut side.spilled {
                spilled.rows.all_wanted = false;
                let schema = if side.updating { with_weight(&side.schema) } else { Arc::clone(&side.schema) };
                let chunk_columns = ChunkColumns { keys: false, weight: side.updating };
                let oldest_ms = side.expiry.as_ref().map(StateTtl::oldest_ms);
                let all =
                    spilled.rows.all(side.log.table(), self.key_groups, oldest_ms, &schema, chunk_columns)?;
                side.log.replace(all, side.live, snapshot);
            }
            return Ok(());
        }
        side.prepare_log();
        let keys = &side.keys;
        side.log.snapshot(snapshot, self.key_groups, |batch| keys_of(keys, batch))
    }
}

impl SideRows {
    /// Reads the row count and total weight of keys that are new in memory.
    fn load_headers(&mut self, new: &[u32], columns: &[ArrayRef]) -> Result<()> {
        let Some(spilled) = self.spilled.as_mut().filter(|spilled| !spilled.rows.is_empty) else {
            return Ok(());
        };
        let headers = spilled.rows.headers(columns)?;
        for (at, position) in headers.positions.iter().enumerate() {
            let key = new[*position as usize] as usize;
            (self.totals[key], spilled.counts[key]) = (headers.totals[at], headers.rows[at]);
            spilled.is_fully_loaded[key] = false;
        }
        Ok(())
    }

    /// Returns the distinct keys among `keys` that are not fully loaded.
    fn missing(&self, keys: &[usize]) -> Vec<u32> {
        let Some(spilled) = &self.spilled else { return Vec::new() };
        let mut missing: Vec<u32> =
            keys.iter().filter(|key| !spilled.is_fully_loaded[**key]).map(|key| *key as u32).collect();
        missing.sort_unstable();
        missing.dedup();
        missing
    }

    /// Estimates the memory needed for all rows of `keys`.
    fn bytes_of(&self, keys: &[u32]) -> usize {
        let Some(spilled) = &self.spilled else { return 0 };
        let rows: i64 = keys.iter().map(|key| spilled.counts[*key as usize]).sum();
        bytes_about(rows, self.rows.bytes(), self.rows.count())
    }

    /// Loads all rows of the `missing` keys. Rows already in memory are newer and take precedence.
    fn load_keys(&mut self, missing: &[u32], columns: Vec<ArrayRef>) -> Result<()> {
        let Some(spilled) = self.spilled.as_ref().filter(|_| !missing.is_empty()) else { return Ok(()) };
        let found = spilled.rows.all_of(&columns)?;
        let mut known = HashSet::new();
        for key in missing {
            known.extend(self.linked(*key as usize).map(|row| (*key, self.hashes[row as usize])));
        }
        let keys: Vec<u32> = found.positions.iter().map(|position| missing[*position as usize]).collect();
        let is_new: Vec<bool> = keys
            .iter()
            .zip(&found.rows.numbers)
            .map(|(key, number)| !known.contains(&(*key, *number)))
            .collect();
        let rows = found.rows.filtered(&is_new)?;
        let keys = keys.iter().zip(is_new).filter(|(_, is_new)| *is_new).map(|(key, _)| *key as usize);
        self.add_loaded(rows, &keys.collect::<Vec<_>>())?;
        if let Some(spilled) = &mut self.spilled {
            missing.iter().for_each(|key| spilled.is_fully_loaded[*key as usize] = true);
        }
        Ok(())
    }

    /// Loads the spilled rows that equal an incoming row, so that their weights can be updated.
    fn load_rows(&mut self, incoming: &Incoming, keys: &[usize]) -> Result<()> {
        let (mut wanted, mut numbers, mut positions) = (HashSet::new(), Vec::new(), Vec::new());
        for (row, hash) in incoming.hashes.iter().enumerate() {
            let key = keys[row];
            let is_loaded = self.spilled.as_ref().is_none_or(|spilled| spilled.is_fully_loaded[key]);
            if is_loaded || !wanted.insert((key, *hash)) {
                continue;
            }
            if self.find(key, *hash).is_none() {
                numbers.push(*hash);
                positions.push(row as u32);
            }
        }
        let Some(spilled) = self.spilled.as_ref().filter(|_| !positions.is_empty()) else { return Ok(()) };
        let at = arrow::array::UInt32Array::from(positions);
        let columns = incoming.keys.iter().map(|key| Ok(arrow::compute::take(key, &at, None)?));
        let Found { positions, rows } = spilled.rows.find(columns.collect::<Result<_>>()?, &numbers)?;
        let keys: Vec<usize> =
            positions.iter().map(|position| keys[at.value(*position as usize) as usize]).collect();
        self.add_loaded(rows, &keys)
    }

    /// Adds rows read from disk to memory, and deletes the expired ones.
    fn add_loaded(&mut self, rows: EntryBatch, keys: &[usize]) -> Result<()> {
        let (first, oldest_ms) = (self.rows.count(), self.expiry.as_ref().map(StateTtl::oldest_ms));
        self.push_rows(rows, keys)?;
        let count = self.rows.count();
        if let Some(spilled) = &mut self.spilled {
            spilled.mark_loaded(count);
        }
        if let Some(oldest_ms) = oldest_ms {
            (first..count)
                .filter(|row| self.is_expired(*row, oldest_ms))
                .collect::<Vec<_>>()
                .into_iter()
                .for_each(|row| self.expire_row(row));
        }
        Ok(())
    }

    fn is_expired(&self, row: usize, oldest_ms: i64) -> bool {
        self.weights[row] != 0 && self.changed_ms[row] <= oldest_ms
    }

    /// Deletes an expired row without emitting a retraction.
    fn expire_row(&mut self, row: usize) {
        let key = self.key_of[row] as usize;
        self.totals[key] -= std::mem::take(&mut self.weights[row]);
        self.live = self.live.saturating_sub(1);
        if let Some(spilled) = &mut self.spilled {
            spilled.mark_changed(row, key, true, false);
        }
    }

    /// Deletes the expired rows in memory and requests a full snapshot, which skips the expired rows on disk.
    /// Those are deleted when they are next loaded.
    pub(super) fn expire_in_memory(&mut self, oldest_ms: i64) {
        let old: Vec<usize> = (0..self.rows.count()).filter(|row| self.is_expired(*row, oldest_ms)).collect();
        let Some(spilled) = self.spilled.as_mut().filter(|spilled| !spilled.rows.is_empty || !old.is_empty())
        else {
            return;
        };
        spilled.rows.all_wanted = true;
        self.log.clear();
        if !old.is_empty() {
            old.into_iter().for_each(|row| self.expire_row(row));
            self.link();
        }
    }

    /// Writes changed rows and key headers to the LSM table.
    fn flush(&mut self, keys: &KeyTable) -> Result<()> {
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let (mut rows, headers) = (spilled.unflushed.take(), spilled.unflushed_keys.take());
        // A row that was inserted and deleted between two flushes needs no tombstone.
        rows.retain(|row| self.weights[*row as usize] != 0 || spilled.on_disk[*row as usize]);
        if rows.is_empty() && headers.is_empty() {
            return Ok(());
        }
        let pick = |values: &[i64]| -> Vec<i64> {
            rows.iter().filter_map(|row| values.get(*row as usize).copied()).collect()
        };
        let per_key = |values: &[i64]| headers.iter().map(|key| values[*key as usize]).collect();
        let kept = EntryBatch {
            numbers: rows.iter().map(|row| self.hashes[*row as usize]).collect(),
            columns: self.rows.take(&rows)?,
            weights: pick(&self.weights),
            match_counts: pick(&self.match_counts),
            changed_ms: pick(&self.changed_ms),
        };
        let row_keys: Vec<u32> = rows.iter().map(|row| self.key_of[*row as usize]).collect();
        let headers_kept =
            Headers { positions: Vec::new(), rows: per_key(&spilled.counts), totals: per_key(&self.totals) };
        spilled.rows.put((&keys.take(&row_keys)?, &kept), (&keys.take(&headers)?, &headers_kept))?;
        rows.iter().for_each(|row| spilled.on_disk[*row as usize] = self.weights[*row as usize] != 0);
        Ok(())
    }

    /// Keeps only the rows of `keys`. `new_id` maps old key ids to new ones.
    fn keep_keys(&mut self, keys: &[u32], new_id: &[Option<u32>]) -> Result<()> {
        let kept = |row: &u32| new_id[self.key_of[*row as usize] as usize];
        let rows: Vec<u32> = self.live_rows().into_iter().filter(|row| kept(row).is_some()).collect();
        for key in &mut self.key_of {
            *key = new_id[*key as usize].unwrap_or_default();
        }
        self.totals = keys.iter().map(|key| self.totals[*key as usize]).collect();
        self.reset_lists(keys.len());
        if let Some(spilled) = &mut self.spilled {
            spilled.keep_keys(keys);
        }
        self.keep(&rows)?;
        let count = self.rows.count();
        self.spilled.iter_mut().for_each(|spilled| spilled.mark_loaded(count));
        Ok(())
    }

    /// Marks a row for flushing after its match count has changed.
    pub(super) fn mark_matches_changed(&mut self, row: u32) {
        if let Some(spilled) = &mut self.spilled {
            spilled.unflushed.mark(row as usize);
        }
    }
}
