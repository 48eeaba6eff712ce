//! Spills per-value counts (`Entries`) to an LSM table, and loads those that a batch needs.
//!
//! A group can have more entries than memory holds. So it is loaded with only a summary of them, from which the
//! aggregate has its result. Summaries are not checkpointed, because a restore computes them from the entries.
//!
//! In a lookup result, `positions` are indexes into the list of requested keys. The state log (`log`) records
//! changes for incremental checkpoints.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, Int64Array, UInt32Array},
    compute::{take, take_arrays},
    datatypes::{DataType, Field, Int64Type, Schema, UInt32Type},
};
use datafusion::error::Result;

use super::{
    accumulators::{Rows, gather},
    entries::{Changes, DiskLookup, Entries, group_numbers},
};
use crate::state::{
    Snapshot, StateChunk, check_schema,
    disk_multimap::{ChunkColumns, DiskMultimap, EntryBatch, Headers},
    eviction::EvictionPolicy,
    id_set::IdSet,
    key_group::hashes,
    key_table::KeyTable,
    local_disk::LocalDisk,
    lsm::{LsmTable, Updates},
    overflow::part_length,
};

/// The spilled entries, and the flush status of those in memory.
pub struct SpilledEntries {
    rows: DiskMultimap,
    /// For each group key, the number of entries and then the summary.
    summaries: LsmTable,
    /// Entries changed since the last flush. Entries that are still in `Entries::dirty` may be missing here.
    unflushed: IdSet,
    groups: Vec<GroupEntryCount>,
}

/// The entries of a group that is in memory.
#[derive(Clone, Copy, Default)]
struct GroupEntryCount {
    size: i64,
    /// Whether some of them may be on disk only.
    is_partial: bool,
}

impl SpilledEntries {
    /// Updates the per-group entry counts for values that appeared or disappeared.
    pub fn count(&mut self, changes: &Changes) {
        for (group, weight) in changes.groups.iter().zip(changes.weights.values()) {
            self.group_mut(*group).size += *weight;
        }
    }

    fn group(&self, group: usize) -> GroupEntryCount {
        self.groups.get(group).copied().unwrap_or_default()
    }

    fn group_mut(&mut self, group: usize) -> &mut GroupEntryCount {
        if group >= self.groups.len() {
            self.groups.resize(group + 1, GroupEntryCount::default());
        }
        &mut self.groups[group]
    }

    /// Marks entries as in need of a flush.
    pub fn mark_changed(&mut self, numbers: &[u32]) {
        numbers.iter().for_each(|number| _ = self.unflushed.mark(*number as usize));
    }

    /// Tracks only `groups`, renumbered by their position in the slice. Requires a preceding flush.
    pub fn keep(&mut self, groups: &[u32]) {
        self.groups = groups.iter().map(|group| self.group(*group as usize)).collect();
        self.unflushed.reset();
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        self.unflushed.bytes() + self.groups.capacity() * size_of::<GroupEntryCount>()
    }
}

impl Entries {
    /// Returns whether the entries can be stored on disk. A lookup by group needs a key.
    pub fn can_spill(&self, keys: &KeyTable) -> bool {
        DiskMultimap::supports(keys.schema(), &self.schema)
            && (self.key_columns > 0 || self.lookup == DiskLookup::ByValue)
    }

    /// Writes all entries to a new table on `disk`. The summaries, whose types are `summary`, must follow.
    pub fn move_to_disk(&mut self, disk: &LocalDisk, keys: &KeyTable, summary: Vec<DataType>) -> Result<()> {
        let fields = &self.schema.fields()[..self.schema.fields().len() - 1];
        let (key, values) = fields.split_at(self.disk_key_columns());
        let rows =
            DiskMultimap::create(disk, &Schema::new(key.to_vec()), &Schema::new(values.to_vec()), false)?;
        let mut fields = keys.schema().fields().to_vec();
        let types = [DataType::Int64].into_iter().chain(summary);
        fields.extend(types.map(|data_type| Arc::new(Field::new("summary", data_type, true))));
        self.spilled = Some(SpilledEntries {
            rows: rows.routed_by(self.key_columns),
            summaries: LsmTable::create(disk, Arc::new(Schema::new(fields)), self.key_columns, false)?,
            unflushed: IdSet::default(),
            groups: Vec::new(),
        });
        let live = self.live();
        for part in live.chunks(part_length(live.len())) {
            let groups = group_numbers(&self.table.take(part)?[0]);
            if let Some(spilled) = &mut self.spilled {
                groups.iter().for_each(|group| spilled.group_mut(*group).size += 1);
            }
            self.write(part, keys)?;
        }
        Ok(())
    }

    /// Returns how many columns of an entry are its key on disk. Bloom filters cover only those.
    fn disk_key_columns(&self) -> usize {
        match self.lookup {
            DiskLookup::ByValue => self.schema.fields().len() - 1,
            DiskLookup::ByValueOrGroup => self.key_columns,
        }
    }

    /// Returns the keys on disk of the entries with the ids `numbers`, and their rows without weights.
    fn disk_rows(&self, numbers: &[u32], keys: &KeyTable) -> Result<(Vec<ArrayRef>, EntryBatch)> {
        let entries = self.table.take(numbers)?;
        let mut key = keys.take(entries[0].as_primitive::<UInt32Type>().values())?;
        key.extend_from_slice(&entries[1..]);
        let columns = key.split_off(self.disk_key_columns());
        let numbers =
            if columns.is_empty() { vec![0; numbers.len()] } else { hashes(&columns, numbers.len())? };
        Ok((key, EntryBatch { numbers, columns, ..EntryBatch::default() }))
    }

    /// Returns those of `groups`, whose keys are `keys`, that have entries on disk, and their summaries.
    pub fn load_summaries(
        &mut self,
        groups: &[u32],
        keys: &[ArrayRef],
    ) -> Result<(Vec<usize>, Vec<ArrayRef>)> {
        let Some(spilled) = &mut self.spilled else { return Ok(Default::default()) };
        let found = spilled.summaries.get(keys)?;
        let groups: Vec<usize> = found.positions.iter().map(|at| groups[*at as usize] as usize).collect();
        for (group, size) in groups.iter().zip(found.values[0].as_primitive::<Int64Type>().values()) {
            *spilled.group_mut(*group) = GroupEntryCount { size: *size, is_partial: true };
        }
        Ok((groups, found.values[1..].to_vec()))
    }

    /// Writes the `summaries` of `groups`, whose keys are `keys`.
    pub fn write_summaries(
        &mut self,
        groups: &[u32],
        keys: &[ArrayRef],
        summaries: &[ArrayRef],
    ) -> Result<()> {
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let sizes: Vec<i64> = groups.iter().map(|group| spilled.group(*group as usize).size).collect();
        spilled.summaries.put(keys, |positions| {
            let sizes = gather(&sizes, positions);
            let gone = sizes.iter().map(|size| *size == 0).collect();
            let mut values = take_arrays(summaries, &UInt32Array::from(positions.to_vec()), None)?;
            values.insert(0, Arc::new(Int64Array::from(sizes)));
            Ok(Updates { values, gone })
        })
    }

    /// Loads the entries that `rows` are about to change.
    pub fn load(&mut self, rows: &Rows<'_>, keys: &KeyTable) -> Result<()> {
        let Some(spilled) = &self.spilled else { return Ok(()) };
        let mut wanted = Vec::new();
        rows.each(|row, group, _| wanted.extend(spilled.group(group).is_partial.then_some(row as u32)));
        if wanted.is_empty() {
            return Ok(());
        }
        let groups =
            UInt32Array::from_iter_values(wanted.iter().map(|row| rows.groups[*row as usize] as u32));
        let mut columns = take_arrays(rows.columns, &UInt32Array::from(wanted), None)?;
        columns.insert(0, Arc::new(groups));
        let known = self.table.count();
        self.table.intern(&columns, columns[0].len())?;
        self.counts.resize(self.table.count(), 0);
        let new: Vec<u32> = (known as u32..self.table.count() as u32).collect();
        if new.is_empty() {
            return Ok(());
        }
        let (key, sought) = self.disk_rows(&new, keys)?;
        let found = spilled.rows.find(key, &sought.numbers)?;
        for (position, count) in found.positions.iter().zip(found.rows.weights) {
            self.counts[known + *position as usize] = count;
        }
        Ok(())
    }

    /// Loads all spilled entries of `groups`, and returns them: as insertions, or as retractions if they have
    /// disappeared since the last flush. Requires [`DiskLookup::ByValueOrGroup`].
    pub fn load_groups(&mut self, groups: &[u32], keys: &KeyTable) -> Result<Option<Changes>> {
        let Some(spilled) = self.spilled.as_mut().filter(|_| !groups.is_empty()) else { return Ok(None) };
        groups.iter().for_each(|group| spilled.group_mut(*group as usize).is_partial = false);
        let found = spilled.rows.all_of(&keys.take(groups)?)?;
        let mut columns = found.rows.columns;
        columns.insert(0, Arc::new(UInt32Array::from(gather(groups, &found.positions))));
        let known = self.table.count();
        let numbers = self.table.intern(&columns, found.positions.len())?.to_vec();
        self.counts.resize(self.table.count(), 0);
        for (number, count) in numbers.iter().zip(found.rows.weights).filter(|(number, _)| **number >= known)
        {
            self.counts[*number] = count;
        }
        let signs = numbers.iter().map(|number| if self.counts[*number] > 0 { 1 } else { -1 });
        let groups = group_numbers(&columns.remove(0));
        Ok(Some(Changes { groups, columns, weights: Int64Array::from_iter_values(signs) }))
    }

    /// Evicts the entries of an aggregation without keys, whose one group stays. Requires a preceding flush.
    pub fn evict_keyless(&mut self) -> Result<()> {
        self.keep(&[], 1)?;
        self.spilled.iter_mut().for_each(|spilled| spilled.group_mut(0).is_partial = true);
        Ok(())
    }

    /// Deletes the entries whose groups have expired in `groups`, and returns their number. Requires that all
    /// groups are evicted.
    pub fn delete_expired(&mut self, groups: &LsmTable, oldest_ms: i64) -> Result<usize> {
        let Some(spilled) = &mut self.spilled else { return Ok(0) };
        if spilled.summaries.delete_expired(Some(groups), oldest_ms)? == 0 {
            return Ok(0);
        }
        let deleted = spilled.rows.delete_expired(groups, oldest_ms)?;
        self.live = self.live.saturating_sub(deleted);
        Ok(deleted)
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

    /// Writes changed entries to disk.
    pub fn flush(&mut self, keys: &KeyTable) -> Result<()> {
        let dirty = self.dirty.list().to_vec();
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        spilled.mark_changed(&dirty);
        let numbers = spilled.unflushed.take();
        if numbers.is_empty() { Ok(()) } else { self.write(&numbers, keys) }
    }

    /// Writes the entries with the ids `numbers`.
    fn write(&mut self, numbers: &[u32], keys: &KeyTable) -> Result<()> {
        let (key, mut rows) = self.disk_rows(numbers, keys)?;
        rows.weights = numbers.iter().map(|number| self.counts[*number as usize].max(0)).collect();
        let no_keys: Vec<ArrayRef> = key.iter().map(|column| column.slice(0, 0)).collect();
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        spilled.rows.put((&key, &rows), (&no_keys, &Headers::default()))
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
        keys: &KeyTable,
        unstored: bool,
    ) -> Result<Changes> {
        let rows = check_schema(&chunk.rows, &self.schema)?;
        let last = rows.num_columns() - 1;
        let group_ids = UInt32Array::from_iter_values(groups.iter().map(|group| *group as u32));
        let mut columns: Vec<ArrayRef> = vec![Arc::new(group_ids)];
        columns.extend(rows.columns()[self.key_columns..last].iter().cloned());
        self.load(&Rows { groups, columns: &columns[1..], filter: None, weights: None }, keys)?;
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
