//! Spills per-value counts (`Entries`) to an LSM table keyed by the group key.
//!
//! Entries are loaded and evicted with their group: a group in memory has all its entries in memory.
//!
//! On disk, each group has a header (`Headers`) with its row count, next to its rows (`EntryBatch`). In a
//! lookup result, `positions` are indexes into the list of requested keys. The state log (`log`) records
//! changes for incremental checkpoints.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, Int64Array, UInt32Array},
    compute::take,
    datatypes::{Int64Type, Schema},
};
use datafusion::error::Result;

use super::entries::{Changes, Entries, group_numbers};
use crate::state::{
    Snapshot, StateChunk, check_schema,
    disk_multimap::{ChunkColumns, DiskMultimap, EntryBatch, Headers},
    eviction::EvictionPolicy,
    id_set::IdSet,
    key_group::hashes,
    key_table::KeyTable,
    local_disk::LocalDisk,
    overflow::part_length,
};

/// The spilled entries, and the flush status of those in memory.
pub struct SpilledEntries {
    rows: DiskMultimap,
    /// Entries changed since the last flush. Entries that are still in `Entries::dirty` may be missing here.
    unflushed: IdSet,
    /// The number of entries of each group in memory.
    group_sizes: Vec<i64>,
}

impl SpilledEntries {
    /// Updates the per-group entry counts for values that appeared or disappeared.
    pub fn count(&mut self, changes: &Changes) {
        for (group, weight) in changes.groups.iter().zip(changes.weights.values()) {
            self.count_one(*group, *weight);
        }
    }

    fn count_one(&mut self, group: usize, weight: i64) {
        if group >= self.group_sizes.len() {
            self.group_sizes.resize(group + 1, 0);
        }
        self.group_sizes[group] += weight;
    }

    /// Marks entries as in need of a flush.
    pub fn mark_changed(&mut self, numbers: &[u32]) {
        numbers.iter().for_each(|number| _ = self.unflushed.mark(*number as usize));
    }

    /// Tracks only `groups`, renumbered by their position in the slice. Requires a preceding flush.
    pub fn keep(&mut self, groups: &[u32]) {
        let group_sizes =
            groups.iter().map(|group| self.group_sizes.get(*group as usize).copied().unwrap_or(0));
        self.group_sizes = group_sizes.collect();
        self.unflushed.reset();
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        self.unflushed.bytes() + self.group_sizes.capacity() * size_of::<i64>()
    }
}

impl Entries {
    /// Returns whether the key and value types can be stored on disk.
    pub fn can_spill(&self, keys: &KeyTable) -> bool {
        DiskMultimap::supports(keys.schema(), &self.schema)
    }

    /// Enables spilling to a new table on `disk`.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk, keys: &KeyTable) -> Result<()> {
        let values = &self.schema.fields()[self.key_columns..self.schema.fields().len() - 1];
        let values = Schema::new(values.to_vec());
        let rows = DiskMultimap::create(disk, keys.schema(), &values, false)?;
        self.spilled = Some(SpilledEntries { rows, unflushed: IdSet::default(), group_sizes: Vec::new() });
        Ok(())
    }

    /// Writes all entries to the new table, after [`Self::keep_on_disk`].
    pub fn write_all(&mut self, keys: &KeyTable) -> Result<()> {
        let live = self.live();
        for part in live.chunks(part_length(live.len())) {
            let groups = group_numbers(&self.table.take(part)?[0]);
            if let Some(spilled) = &mut self.spilled {
                groups.iter().for_each(|group| spilled.count_one(*group, 1));
            }
            // A later part overwrites the headers of the groups that it adds to.
            let mut changed = IdSet::default();
            groups.into_iter().for_each(|group| _ = changed.mark(group));
            self.write(part, changed.list(), keys)?;
        }
        Ok(())
    }

    /// Loads all spilled entries of `groups`, whose keys are `keys`, and returns them as insertions.
    pub fn load(&mut self, groups: &[u32], keys: &[ArrayRef]) -> Result<Option<Changes>> {
        let Some(spilled) = self.spilled.as_mut().filter(|spilled| !spilled.rows.is_empty) else {
            return Ok(None);
        };
        let headers = spilled.rows.headers(keys)?;
        if headers.positions.is_empty() {
            return Ok(None);
        }
        let present: Vec<u32> = headers.positions.iter().map(|position| groups[*position as usize]).collect();
        present.iter().zip(headers.rows).for_each(|(group, rows)| spilled.count_one(*group as usize, rows));
        let positions = UInt32Array::from(headers.positions);
        let keys = keys.iter().map(|key| Ok(take(key, &positions, None)?)).collect::<Result<Vec<_>>>()?;
        let found = spilled.rows.all_of(&keys)?;
        let group_ids: Vec<u32> =
            found.positions.iter().map(|position| present[*position as usize]).collect();
        let groups: Vec<usize> = group_ids.iter().map(|group| *group as usize).collect();
        let mut columns: Vec<ArrayRef> = vec![Arc::new(UInt32Array::from(group_ids))];
        columns.extend(found.rows.columns.iter().cloned());
        let numbers = self.table.intern(&columns, groups.len())?.to_vec();
        self.counts.resize(self.table.count(), 0);
        numbers.into_iter().zip(found.rows.weights).for_each(|(number, count)| self.counts[number] = count);
        let weights = Int64Array::from(vec![1; groups.len()]);
        Ok(Some(Changes { groups, columns: found.rows.columns, weights }))
    }

    /// Marks the dirty entries for flushing. Also appends them to the state log, unless the next snapshot is
    /// a full one.
    pub fn log_dirty(&mut self, keys: &KeyTable, needs_full_snapshot: bool) -> Result<()> {
        let dirty = self.dirty.take();
        if needs_full_snapshot {
            self.log.clear();
            self.spilled.iter_mut().for_each(|spilled| spilled.mark_changed(&dirty));
            return Ok(());
        }
        self.append_to_log(&dirty, keys)
    }

    /// Spills the state log if it uses too much memory. Returns `false` if the log was dropped instead.
    pub fn spill_log(&mut self, eviction: &EvictionPolicy, key_groups: u16) -> Result<bool> {
        let width = self.key_columns;
        eviction.spill(&mut self.log, self.live, key_groups, |batch| Ok(batch.columns()[..width].to_vec()))
    }

    /// Returns whether the state log is much larger than the live entries.
    pub fn is_long(&self) -> bool {
        self.log.is_long(self.live)
    }

    /// Writes changed entries to disk. `groups` must list every group that has changed since the last flush.
    pub fn flush(&mut self, groups: &[u32], keys: &KeyTable) -> Result<()> {
        let dirty = self.dirty.list().to_vec();
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        spilled.mark_changed(&dirty);
        let numbers = spilled.unflushed.take();
        if numbers.is_empty() { Ok(()) } else { self.write(&numbers, groups, keys) }
    }

    /// Writes the entries with the ids `numbers`, and the headers of `groups`.
    fn write(&mut self, numbers: &[u32], groups: &[u32], keys: &KeyTable) -> Result<()> {
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let mut columns = self.table.take(numbers)?;
        let row_groups: Vec<u32> =
            group_numbers(&columns.remove(0)).into_iter().map(|group| group as u32).collect();
        let kept = EntryBatch {
            numbers: hashes(&columns, numbers.len())?,
            columns,
            weights: numbers.iter().map(|number| self.counts[*number as usize].max(0)).collect(),
            ..EntryBatch::default()
        };
        let rows: Vec<i64> = groups
            .iter()
            .map(|group| spilled.group_sizes.get(*group as usize).copied().unwrap_or(0))
            .collect();
        let headers = Headers { positions: Vec::new(), totals: rows.clone(), rows };
        spilled.rows.put((&keys.take(&row_groups)?, &kept), (&keys.take(groups)?, &headers))
    }

    /// Adds a full copy of the entries to `snapshot`. Requires a preceding flush.
    pub fn snapshot_full(&mut self, snapshot: &mut Snapshot, key_groups: u16) -> Result<()> {
        let Some(spilled) = &self.spilled else { return Ok(()) };
        let chunk_columns = ChunkColumns { keys: true, weight: true };
        let all = spilled.rows.all(self.log.table(), key_groups, None, &self.schema, chunk_columns)?;
        self.dirty.take();
        self.log.replace(all, self.live, snapshot);
        Ok(())
    }

    /// Restores a chunk and returns the values that appeared or disappeared. `groups` gives the group of each
    /// row; those groups must be loaded. `unstored` means that this job's checkpoint files lack the chunk.
    pub fn restore_part(
        &mut self,
        chunk: Arc<StateChunk>,
        groups: &[usize],
        unstored: bool,
    ) -> Result<Changes> {
        let rows = check_schema(&chunk.rows, &self.schema)?;
        let last = rows.num_columns() - 1;
        let group_ids = UInt32Array::from_iter_values(groups.iter().map(|group| *group as u32));
        let mut columns: Vec<ArrayRef> = vec![Arc::new(group_ids)];
        columns.extend(rows.columns()[self.key_columns..last].iter().cloned());
        let counts = rows.column(last).as_primitive::<Int64Type>().values();
        let numbers = self.table.intern(&columns, rows.num_rows())?.to_vec();
        self.counts.resize(self.table.count(), 0);
        let (mut changed, mut signs) = (Vec::new(), Vec::new());
        for (row, (number, count)) in numbers.into_iter().zip(counts).enumerate() {
            let before = std::mem::replace(&mut self.counts[number], *count);
            let sign = i64::from(*count > 0) - i64::from(before > 0);
            if sign != 0 {
                changed.push(row as u32);
                signs.push(sign);
                self.live = self.live.saturating_add_signed(sign as isize);
            }
            self.spilled.iter_mut().for_each(|spilled| spilled.mark_changed(&[number as u32]));
        }
        let groups = changed.iter().map(|row| groups[*row as usize]).collect();
        let changed = UInt32Array::from(changed);
        let columns = columns[1..].iter().map(|column| Ok(take(column, &changed, None)?));
        let columns = columns.collect::<Result<_>>()?;
        let changes = Changes { groups, columns, weights: Int64Array::from(signs) };
        self.spilled.iter_mut().for_each(|spilled| spilled.count(&changes));
        self.log.restore_or_hold(chunk, unstored && self.spilled.is_none());
        Ok(changes)
    }
}
