//! The on-disk state of `ChangelogNormalize`: an LSM table with the latest row of each key.

use std::{collections::HashMap, sync::Arc};

use arrow::{
    array::{ArrayRef, Int64Array, RecordBatch},
    datatypes::{Field, Schema, SchemaRef},
};
use datafusion::error::Result;

use crate::state::{
    ChunkId, StateChunk, StoredRows,
    eviction::EvictionPolicy,
    heap::{heap_bytes, table_bytes},
    id_set::IdSet,
    local_disk::LocalDisk,
    lsm::LsmTable,
};

/// The LSM table, and the in-memory changes that have not been flushed to it.
pub struct SpilledRows {
    /// May be stale for keys that are also in memory.
    pub table: LsmTable,
    /// Rows in memory that have not been flushed.
    pub unflushed: IdSet,
    /// Keys deleted since the last flush, each with the index of the row that deleted it.
    pub deleted: HashMap<Box<[u8]>, u32>,
    /// The number of keys that have a row, in memory or on disk.
    pub live: usize,
    /// True until the first flush.
    pub is_empty: bool,
    /// The next snapshot must be a full one, because the operator's log of changes (`StateLog`) is
    /// incomplete.
    pub needs_full_snapshot: bool,
    /// Supplies the memory budget and the disk. Its LRU tracking is unused, because row indices already show
    /// which keys are recent.
    pub budget: EvictionPolicy,
    keys: usize,
}

impl SpilledRows {
    /// Creates an empty table keyed by the columns at `keys`.
    pub fn create(disk: &LocalDisk, columns: &Schema, keys: &[usize]) -> Result<Self> {
        let key_fields = keys.iter().map(|key| columns.field(*key));
        let fields = key_fields.chain(columns.fields().iter().map(Arc::as_ref)).enumerate();
        let fields: Vec<Field> = fields
            .map(|(at, field)| {
                Field::new(format!("column{at}"), field.data_type().clone(), field.is_nullable())
            })
            .collect();
        Ok(Self {
            table: LsmTable::create(disk, Arc::new(Schema::new(fields)), keys.len(), false)?,
            unflushed: IdSet::default(),
            deleted: HashMap::new(),
            live: 0,
            is_empty: true,
            needs_full_snapshot: false,
            budget: EvictionPolicy::new(disk),
            keys: keys.len(),
        })
    }

    /// Records that `row` is the latest row of `key`. `is_new` means that the key had no row.
    pub fn mark_changed(&mut self, key: &[u8], row: u32, is_new: bool) {
        self.live += usize::from(is_new);
        self.deleted.remove(key);
        self.unflushed.mark(row as usize);
    }

    /// Records that `row` deleted `key`. Does nothing unless the key had a row.
    pub fn mark_deleted(&mut self, key: &[u8], row: u32, had_row: bool) {
        if had_row && self.deleted.insert(key.into(), row).is_none() {
            self.live -= 1;
        }
    }

    /// Returns a point-in-time view of the table, as checkpoint chunks of `schema`.
    pub fn all(&self, groups: u16, schema: &SchemaRef) -> Result<Arc<dyn StoredRows>> {
        let all = self.table.all(0, groups, None)?;
        Ok(Arc::new(Weighted { all, keys: self.keys, schema: Arc::clone(schema) }))
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        let deleted: usize = self.deleted.keys().map(|key| heap_bytes(key.len())).sum();
        self.unflushed.bytes() + table_bytes(&self.deleted) + deleted
    }
}

/// Converts table rows to the checkpoint layout: drops the leading key columns and appends weight 1.
struct Weighted {
    all: Arc<dyn StoredRows>,
    keys: usize,
    schema: SchemaRef,
}

impl Weighted {
    fn chunk(&self, chunk: &StateChunk) -> Result<Arc<StateChunk>> {
        let mut columns = chunk.rows.columns()[self.keys..].to_vec();
        columns.push(Arc::new(Int64Array::from(vec![1; chunk.rows.num_rows()])) as ArrayRef);
        let rows = RecordBatch::try_new(Arc::clone(&self.schema), columns)?;
        Ok(StateChunk::new(chunk.table, rows, chunk.key_groups.clone()))
    }
}

impl StoredRows for Weighted {
    fn id(&self) -> ChunkId {
        self.all.id()
    }

    fn chunks(&self) -> Box<dyn Iterator<Item = Result<Arc<StateChunk>>> + Send + '_> {
        Box::new(self.all.chunks().map(|chunk| self.chunk(&*chunk?)))
    }
}
