//! Checkpoints and spills the partitions. When memory is short, each becomes one entry on disk: its keys and
//! a list of its rows. A checkpoint has the entries, followed by a log of the changes since the last spill.

use std::{collections::HashMap, sync::Arc};

use arrow::{
    array::{AsArray as _, ListArray, RecordBatch, StructArray, UInt32Array},
    buffer::OffsetBuffer,
    compute::take_arrays,
    datatypes::{DataType, Field, FieldRef, Fields, Schema, SchemaRef},
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};

use super::partitions::Partitions;
use crate::{
    operator::changelog,
    own_bytes::compacted,
    state::{
        Snapshot, StateChunk, check_schema,
        keyed::{evicted_entries::EvictedEntries, spill_delay::SpillDelay},
        local_disk::LocalDisk,
        overflow::part_length,
        state_log::StateLog,
    },
};

/// The state table of the entries.
const ENTRIES: u16 = 2;
/// About the operator's memory share divided by this is loaded at a time.
const LOAD_DIVISOR: usize = 4;

/// The partitions in memory and on disk.
pub struct PartitionStore {
    pub partitions: Partitions,
    log: StateLog,
    log_schema: SchemaRef,
    entry_schema: SchemaRef,
    /// The columns of a row in an entry.
    row_fields: Fields,
    evicted: Option<(EvictedEntries, LocalDisk)>,
    delay: SpillDelay,
    key_groups: u16,
}

impl PartitionStore {
    /// Creates state whose changes have `log_schema` and are stored in the state table `table`.
    pub fn new(partitions: Partitions, table: u16, log_schema: SchemaRef, key_groups: u16) -> Self {
        let columns = partitions.schema().fields().iter().enumerate();
        let row_fields: Fields = columns
            .map(|(at, field)| Field::new(format!("column{at}"), field.data_type().clone(), true))
            .collect();
        let mut fields = partitions.key_fields.clone();
        fields.push(Field::new_list("rows", list_item(&row_fields), true));
        Self {
            partitions,
            log: StateLog::new(table),
            log_schema,
            entry_schema: Arc::new(Schema::new(fields)),
            row_fields,
            evicted: None,
            delay: SpillDelay::default(),
            key_groups,
        }
    }

    /// Enables spilling, if there are partition keys.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) {
        let key_columns = self.partitions.key_fields.len();
        let entries = EvictedEntries::create(disk, &self.entry_schema, key_columns, ENTRIES, self.key_groups);
        self.evicted = entries.map(|entries| (entries, disk.clone()));
    }

    pub fn can_spill(&self) -> bool {
        self.evicted.is_some()
    }

    /// Splits `rows` by key into parts whose partitions can be loaded together.
    pub fn split(&mut self, rows: &RecordBatch) -> Result<Vec<RecordBatch>> {
        let Some((entries, disk)) = self.evicted.as_ref().filter(|(entries, _)| !entries.is_empty()) else {
            return Ok(vec![rows.clone()]);
        };
        let keys_max = 1 + disk.share_bytes() / LOAD_DIVISOR / entries.entry_bytes().max(1);
        let mut part_of = HashMap::new();
        let mut parts: Vec<Vec<u32>> = Vec::new();
        for (row, partition) in (0..).zip(self.partitions.intern(rows)?) {
            let last = part_of.len() / keys_max;
            let part = *part_of.entry(partition).or_insert(last);
            parts.resize_with(parts.len().max(part + 1), Vec::new);
            parts[part].push(row);
        }
        parts.into_iter().map(|part| changelog::take_rows(rows, &part.into())).collect()
    }

    /// Loads the partitions of `rows`, and returns each row's partition id. Ids hold until [`Self::fit`].
    pub fn load(&mut self, rows: &RecordBatch) -> Result<Vec<usize>> {
        let ids = self.partitions.intern(rows)?;
        let Some((entries, _)) = self.evicted.as_mut().filter(|(entries, _)| !entries.is_empty()) else {
            return Ok(ids);
        };
        let mut seen = foldhash::HashSet::default();
        let is_missing = |row: &u32| {
            let id = ids[*row as usize];
            self.partitions.all[id].is_unused() && seen.insert(id)
        };
        let missing = UInt32Array::from_iter_values((0..ids.len() as u32).filter(is_missing));
        if !missing.is_empty() {
            let found = entries.load(&take_arrays(&self.partitions.keys_of(rows)?, &missing, None)?)?;
            lists(&found).offsets().lengths().for_each(|rows| self.delay.count_loaded(rows));
            self.replace(&found)?;
        }
        self.delay.count_input(ids.len());
        Ok(ids)
    }

    /// Applies and logs changes to loaded partitions.
    pub fn change(&mut self, changes: &RecordBatch) -> Result<()> {
        self.log.push(changes.clone());
        self.partitions.change(changes)
    }

    /// Compacts the state, and spills it unless `memory` can hold it. Returns the bytes to reserve.
    pub fn fit(&mut self, memory: &MemoryReservation) -> Result<usize> {
        self.partitions.compact()?;
        if self.log.is_long(self.partitions.len()) {
            // A copy of the rows in memory would be restored on top of their entries.
            match self.evicted.as_ref().is_some_and(|(entries, _)| !entries.is_empty()) {
                true => self.spill()?,
                false => self.rewrite_log()?,
            }
        }
        let bytes = self.partitions.bytes() + self.log.bytes();
        if let Some((_, disk)) = &self.evicted
            && !disk.takes_keyed(memory, bytes)
            && !self.delay.takes(disk, memory, bytes)
        {
            self.spill()?;
            return Ok(self.partitions.bytes());
        }
        Ok(bytes)
    }

    /// Adds the entries and the log to `snapshot`.
    pub fn snapshot(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.evicted.iter_mut().try_for_each(|(entries, _)| entries.snapshot(snapshot))?;
        self.log.snapshot(snapshot, self.key_groups, |rows| self.partitions.keys_of(rows))
    }

    /// Restores chunks in the order in which they were stored.
    pub fn restore(&mut self, chunks: Vec<Arc<StateChunk>>, memory: &MemoryReservation) -> Result<()> {
        let has_entries = chunks.iter().any(|chunk| chunk.table == ENTRIES);
        for chunk in chunks.into_iter().filter(|chunk| chunk.rows.num_rows() > 0) {
            let schema = if chunk.table == ENTRIES { &self.entry_schema } else { &self.log_schema };
            let rows = check_schema(&chunk.rows, schema)?.clone();
            match (&mut self.evicted, chunk.table) {
                (Some((entries, _)), ENTRIES) => {
                    // This keeps a key with several entries from being counted again.
                    entries.load(&rows.columns()[..rows.num_columns() - 1])?;
                    put(entries, &rows)?;
                }
                (None, ENTRIES) => self.replace(&rows)?,
                (Some((entries, _)), _) if !entries.is_empty() => {
                    for part in self.split(&rows)? {
                        self.load(&part)?;
                        self.change(&part)?;
                        self.fit(memory)?;
                    }
                }
                _ => {
                    self.partitions.change(&rows)?;
                    self.log.restore(chunk);
                }
            }
            self.partitions.compact()?;
        }
        if has_entries && !self.can_spill() { self.rewrite_log() } else { Ok(()) }
    }

    fn rewrite_log(&mut self) -> Result<()> {
        self.log.clear();
        for part in self.partitions.live_rows().chunks(64 << 10) {
            let columns = self.partitions.take(part)?.columns().to_vec();
            self.log.push(changelog::batch(&self.log_schema, columns, vec![1; part.len()])?);
        }
        Ok(())
    }

    /// Replaces partitions in memory with their `entries`.
    fn replace(&mut self, entries: &RecordBatch) -> Result<()> {
        self.partitions.reset(&entries.columns()[..entries.num_columns() - 1], self.evicted.is_some())?;
        let offsets = lists(entries).offsets();
        let rows = lists(entries).values().slice(offsets[0] as usize, offsets.lengths().sum());
        let schema = Arc::clone(self.partitions.schema());
        self.partitions.change(&RecordBatch::try_new(schema, rows.as_struct().columns().to_vec())?)
    }

    /// Writes and evicts all partitions.
    fn spill(&mut self) -> Result<()> {
        let Some((entries, _)) = &mut self.evicted else { return Ok(()) };
        let used = self.partitions.used();
        for part in used.chunks(part_length(used.len())) {
            let lists: Vec<&[u32]> = part.iter().map(|(id, _)| self.partitions.list(*id)).collect();
            let offsets = OffsetBuffer::from_lengths(lists.iter().map(|list| list.len()));
            let rows = compacted(&self.partitions.take(&lists.concat())?)?;
            let rows =
                Arc::new(StructArray::try_new(self.row_fields.clone(), rows.columns().to_vec(), None)?);
            let mut columns = self.partitions.decode_keys(part)?;
            columns.push(Arc::new(ListArray::try_new(list_item(&self.row_fields), offsets, rows, None)?));
            put(entries, &RecordBatch::try_new(Arc::clone(&self.entry_schema), columns)?)?;
        }
        self.log.clear();
        self.partitions.clear()
    }
}

fn list_item(row_fields: &Fields) -> FieldRef {
    Arc::new(Field::new_list_field(DataType::Struct(row_fields.clone()), true))
}

fn lists(entries: &RecordBatch) -> &ListArray {
    entries.column(entries.num_columns() - 1).as_list()
}

/// An entry without rows deletes its key.
fn put(evicted: &mut EvictedEntries, entries: &RecordBatch) -> Result<()> {
    let is_deleted: Vec<bool> = lists(entries).offsets().lengths().map(|rows| rows == 0).collect();
    evicted.put_or_delete(entries, &is_deleted)
}
