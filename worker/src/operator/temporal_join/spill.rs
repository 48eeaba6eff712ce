//! Spills the versions of a temporal join when they exceed the memory budget, and loads them by key on
//! demand.
//!
//! A version is a right-side row that is valid until the next version of its key starts. On disk, each key
//! has a header (`Headers`) with its row count, next to its rows (`EntryBatch`). In a lookup result,
//! `positions` are positions in the list of requested keys. The state log (`log`) records changes for
//! incremental checkpoints.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use arrow::{
    array::{ArrayRef, RecordBatch, UInt32Array, new_null_array},
    compute::{concat, take},
    datatypes::{Field, Schema},
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};
use thalweg_plan::stream::changelog::with_weight;

use super::{
    history::{RowVersion, VersionHistory},
    versions::Versions,
};
use crate::{
    evaluate::{keys::evaluated, times::times},
    state::{
        Snapshot,
        disk_multimap::{ChunkColumns, DiskMultimap, EntryBatch, Headers},
        eviction::EvictionPolicy,
        heap::{heap_bytes, table_bytes},
        key_group::hashes,
        local_disk::LocalDisk,
        overflow::part_length,
        row_store::RowStore,
    },
};

/// The spilled versions. On disk, a version is identified by its key and its position in the key's list.
pub struct SpilledVersions {
    pub rows: DiskMultimap,
    budget: EvictionPolicy,
    /// For each key that was loaded, the number of its versions on disk.
    on_disk: HashMap<Box<[u8]>, usize>,
    /// The number of versions that are only on disk.
    disk_only_rows: usize,
}

impl SpilledVersions {
    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        let key_bytes = self.on_disk.keys().next().map_or(0, |key| heap_bytes(key.len()));
        table_bytes(&self.on_disk) + self.on_disk.len() * key_bytes
    }
}

impl Versions {
    /// Enables spilling to `disk`. Returns `false`, and keeps all versions in memory, if there are no keys or
    /// a column type cannot be stored.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) -> Result<bool> {
        let keys = self.key_schema()?;
        if keys.fields().is_empty() || !DiskMultimap::supports(&keys, self.rows.schema()) {
            return Ok(false);
        }
        if !self.overflow.defers(disk) {
            self.open_table(disk)?;
        }
        Ok(true)
    }

    fn key_schema(&self) -> Result<Schema> {
        let mut keys = Vec::new();
        for (at, key) in self.keys.iter().enumerate() {
            keys.push(Field::new(format!("key{at}"), key.data_type(self.rows.schema())?, true));
        }
        Ok(Schema::new(keys))
    }

    fn open_table(&mut self, disk: &LocalDisk) -> Result<()> {
        let mut rows = DiskMultimap::create(disk, &self.key_schema()?, self.rows.schema(), false)?;
        rows.all_wanted = !self.log.release();
        let budget = EvictionPolicy::new(disk);
        self.spilled = Some(SpilledVersions { rows, budget, on_disk: HashMap::new(), disk_only_rows: 0 });
        Ok(())
    }

    /// Loads the spilled versions of `keys`, which are the key columns of `rows`.
    pub fn load(&mut self, rows: &RecordBatch, keys: &[ArrayRef]) -> Result<()> {
        let Some(spilled) = self.spilled.as_mut().filter(|spilled| !spilled.rows.is_empty) else {
            return Ok(());
        };
        let converted = self.converter.convert_columns(keys)?;
        let mut requested = HashSet::new();
        let missing = (0..rows.num_rows()).filter(|row| {
            let key = converted.row(*row).data();
            !self.by_key.contains_key(key) && !spilled.on_disk.contains_key(key) && requested.insert(key)
        });
        let missing: Vec<u32> = missing.map(|row| row as u32).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let taken = |rows: &[u32]| -> Result<Vec<ArrayRef>> {
            let rows = UInt32Array::from(rows.to_vec());
            keys.iter().map(|key| Ok(take(key, &rows, None)?)).collect()
        };
        let headers = spilled.rows.headers(&taken(&missing)?)?;
        let present: Vec<u32> =
            headers.positions.iter().map(|position| missing[*position as usize]).collect();
        if present.is_empty() {
            return Ok(());
        }
        let found = spilled.rows.all_of(&taken(&present)?)?;
        let (count, first) = (found.positions.len(), self.rows.count() as u32);
        let own = if self.updating { hashes(&found.rows.columns, count)? } else { vec![0; count] };
        let starts = times(&found.rows.columns[self.time])?.clone();
        self.rows.push(found.rows.columns, count)?;
        spilled.disk_only_rows -= count;
        self.live += count;
        for (at, position) in found.positions.iter().enumerate() {
            let key = converted.row(present[*position as usize] as usize).data();
            let (start_ms, row, weight) = (starts.value(at), first + at as u32, found.rows.weights[at]);
            *spilled.on_disk.entry(key.into()).or_default() += 1;
            let versions = self.by_key.entry(key.into()).or_default();
            versions.insert(RowVersion { start_ms, row, hash: own[at], weight });
            match versions.len() {
                1 => self.key_bytes += heap_bytes(key.len()),
                2 => _ = self.prunable.insert((start_ms, key.into())),
                _ => {}
            }
        }
        Ok(())
    }

    /// If spilling is enabled, tries to reserve memory for the versions plus `others` bytes, and spills if
    /// that fails.
    pub fn fit(&mut self, memory: &MemoryReservation, others: usize) -> Result<()> {
        let bytes = self.bytes();
        let fits = |disk: &LocalDisk| disk.takes(memory, bytes, others);
        if let Some(disk) = self.overflow.unless(memory, fits) {
            self.open_table(&disk)?;
        }
        let Some(spilled) = self.spilled.as_mut().filter(|spilled| !fits(&spilled.budget.disk)) else {
            return Ok(());
        };
        let (keys, live) = (&self.keys, self.live + spilled.disk_only_rows);
        let log_is_intact =
            spilled.budget.spill(&mut self.log, live, self.key_groups, |batch| evaluated(keys, batch))?;
        spilled.rows.all_wanted |= !log_is_intact;
        self.spill()
    }

    /// Spills all keys except those with a retracted version. The disk cannot represent one, because weight
    /// zero deletes a row.
    fn spill(&mut self) -> Result<()> {
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let mut on_disk = std::mem::take(&mut spilled.on_disk);
        let all = self.by_key.extract_if(|_, versions| !versions.iter().any(RowVersion::is_retracted));
        let all = all.map(|(key, versions)| (on_disk.remove(&key).unwrap_or_default(), key, versions));
        let mut evicted: Vec<KeyToSpill> = all.collect();
        self.by_key.shrink_to_fit();
        self.prunable.retain(|(_, key)| self.by_key.contains_key(key));
        // Delete the disk copies of loaded keys that have since been dropped or that stay in memory.
        evicted.extend(on_disk.into_iter().map(|(key, on_disk)| (on_disk, key, VersionHistory::default())));
        // Only the first spill is larger than the share.
        let length = if spilled.rows.is_empty { part_length(evicted.len()) } else { usize::MAX };
        for part in evicted.chunks(length) {
            let parser = self.converter.parser();
            let keys = self.converter.convert_rows(part.iter().map(|(_, key, _)| parser.parse(key)))?;
            spilled.disk_only_rows += part.iter().map(|(.., versions)| versions.len()).sum::<usize>();
            put(&mut spilled.rows, &self.rows, &keys, part)?;
        }
        self.live = self.by_key.values().map(VersionHistory::len).sum();
        self.key_bytes = self.by_key.keys().map(|key| heap_bytes(key.len())).sum();
        self.keep_live_rows()
    }

    /// Returns whether the state log is incomplete or too long for an incremental snapshot.
    pub(super) fn needs_full_snapshot(&self) -> bool {
        self.spilled.as_ref().is_some_and(|spilled| {
            spilled.rows.all_wanted || self.log.is_long(self.live + spilled.disk_only_rows)
        })
    }

    /// Adds the spilled versions to `snapshot` and restarts the state log with those that stay in memory.
    pub(super) fn snapshot_full(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.spill()?;
        if let Some(spilled) = &mut self.spilled {
            spilled.rows.all_wanted = false;
            let columns = self.rows.schema();
            let schema = if self.updating { with_weight(columns) } else { Arc::clone(columns) };
            let chunk_columns = ChunkColumns { keys: false, weight: self.updating };
            let all = spilled.rows.all(self.log.table(), self.key_groups, None, &schema, chunk_columns)?;
            self.log.replace(all, spilled.disk_only_rows, snapshot);
        }
        self.log_all_versions()
    }
}

/// The number of a key's versions already on disk, the key, and the versions that replace them.
type KeyToSpill = (usize, Box<[u8]>, VersionHistory);

/// Overwrites the versions of each key, deleting any surplus ones on disk.
fn put(spilled: &mut DiskMultimap, rows: &RowStore, keys: &[ArrayRef], evicted: &[KeyToSpill]) -> Result<()> {
    let (mut key_indices, mut numbers, mut weights, mut present) =
        (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for (key, (.., versions)) in evicted.iter().enumerate() {
        for (number, version) in versions.iter().enumerate() {
            key_indices.push(key as u32);
            numbers.push(number as u64);
            weights.push(version.weight);
            present.push(version.row);
        }
    }
    for (key, (on_disk, _, versions)) in evicted.iter().enumerate() {
        for number in versions.len()..*on_disk {
            key_indices.push(key as u32);
            numbers.push(number as u64);
            weights.push(0);
        }
    }
    let deleted = weights.len() - present.len();
    let columns = rows.take(&present)?.into_iter().map(|column| -> Result<ArrayRef> {
        Ok(concat(&[column.as_ref(), new_null_array(column.data_type(), deleted).as_ref()])?)
    });
    let kept =
        EntryBatch { numbers, columns: columns.collect::<Result<_>>()?, weights, ..EntryBatch::default() };
    let key_indices = UInt32Array::from(key_indices);
    let row_keys = keys.iter().map(|key| Ok(take(key, &key_indices, None)?)).collect::<Result<Vec<_>>>()?;
    let counts: Vec<i64> = evicted.iter().map(|(.., versions)| versions.len() as i64).collect();
    let headers = Headers { positions: Vec::new(), totals: counts.clone(), rows: counts };
    spilled.put((&row_keys, &kept), (keys, &headers))
}
