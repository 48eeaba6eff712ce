//! The disk part of keyed state whose types are known only at run time: one Arrow row for each key.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, RecordBatch, UInt32Array},
    compute::take_arrays,
    datatypes::SchemaRef,
};
use datafusion::error::Result;

use crate::{
    own_bytes::batch_bytes,
    state::{
        Snapshot,
        local_disk::LocalDisk,
        lsm::{LsmTable, Updates},
        state_log::StateLog,
    },
};

/// Each key's entry as of its last eviction. In a checkpoint, a later entry of a key replaces an earlier one.
pub struct EvictedEntries {
    disk: LocalDisk,
    schema: SchemaRef,
    key_columns: usize,
    key_groups: u16,
    /// `None` until the first eviction.
    table: Option<LsmTable>,
    log: StateLog,
    needs_full_snapshot: bool,
    count: usize,
    /// The number of entries that were found and have not been put back.
    loaded: usize,
    entry_bytes: usize,
}

impl EvictedEntries {
    /// Creates the state table `table`. Returns `None` without keys, or if a type cannot be stored.
    pub fn create(
        disk: &LocalDisk,
        schema: &SchemaRef,
        key_columns: usize,
        table: u16,
        key_groups: u16,
    ) -> Option<Self> {
        (key_columns > 0 && LsmTable::supports(schema.fields())).then(|| Self {
            disk: disk.clone(),
            schema: Arc::clone(schema),
            key_columns,
            key_groups,
            table: None,
            log: StateLog::outside(table),
            needs_full_snapshot: false,
            count: 0,
            loaded: 0,
            entry_bytes: 0,
        })
    }

    /// Returns whether nothing has been evicted.
    pub fn is_empty(&self) -> bool {
        self.table.is_none()
    }

    /// Returns the average size of the entries that were last put.
    pub fn entry_bytes(&self) -> usize {
        self.entry_bytes
    }

    /// Returns the entries of those of the distinct `keys` that have one. Each is expected to be put back.
    pub fn load(&mut self, keys: &[ArrayRef]) -> Result<RecordBatch> {
        let schema = Arc::clone(&self.schema);
        let Some(table) = &self.table else { return Ok(RecordBatch::new_empty(schema)) };
        let found = table.get(keys)?;
        self.loaded += found.positions.len();
        let mut columns = take_arrays(keys, &UInt32Array::from(found.positions), None)?;
        columns.extend(found.values);
        Ok(RecordBatch::try_new(schema, columns)?)
    }

    /// Writes entries with distinct keys.
    pub fn put(&mut self, entries: &RecordBatch) -> Result<()> {
        self.put_or_delete(entries, &vec![false; entries.num_rows()])
    }

    /// Like [`Self::put`], but deletes the marked keys. Their entries are still logged, so a restore must
    /// recognise them by their values.
    pub fn put_or_delete(&mut self, entries: &RecordBatch, is_deleted: &[bool]) -> Result<()> {
        let table = match self.table.take() {
            Some(table) => table,
            None => LsmTable::create(&self.disk, Arc::clone(&self.schema), self.key_columns, false)?,
        };
        let (keys, values) = entries.columns().split_at(self.key_columns);
        self.table.insert(table).put(keys, |rows| {
            let values = take_arrays(values, &UInt32Array::from(rows.to_vec()), None)?;
            Ok(Updates { values, gone: rows.iter().map(|row| is_deleted[*row as usize]).collect() })
        })?;
        self.count += entries.num_rows().saturating_sub(self.loaded);
        self.count = self.count.saturating_sub(is_deleted.iter().filter(|is_deleted| **is_deleted).count());
        self.loaded = self.loaded.saturating_sub(entries.num_rows());
        self.entry_bytes = batch_bytes(entries) / entries.num_rows().max(1);
        self.needs_full_snapshot |= !self.log.is_worth_spilling(self.count);
        if self.needs_full_snapshot {
            self.log.clear();
            return Ok(());
        }
        self.log.push(entries.clone());
        self.log.spill(&self.disk, self.key_groups, |rows| Ok(rows.columns()[..self.key_columns].to_vec()))
    }

    /// Adds the entries to `snapshot`. They are restored before its chunks in memory.
    pub fn snapshot(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        if std::mem::take(&mut self.needs_full_snapshot)
            && let Some(table) = &self.table
        {
            self.log.replace(table.all(self.log.table(), self.key_groups, None)?, self.count, snapshot);
            return Ok(());
        }
        self.log.snapshot(snapshot, self.key_groups, |rows| Ok(rows.columns()[..self.key_columns].to_vec()))
    }
}
