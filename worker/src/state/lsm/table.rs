//! A table of Arrow columns in an LSM tree. Keys and values use Arrow's row format, which orders keys by
//! their bytes and is not stable across builds.

use std::{collections::HashSet, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray as _, BooleanArray, RecordBatch, RecordBatchOptions},
    compute::filter_record_batch,
    datatypes::{DataType, FieldRef, Int64Type, SchemaRef},
    row::{RowConverter, Rows, SortField},
};
use datafusion::error::Result;
use thalweg_plan::canonical_floats::canonical_keys;

use super::{
    block::Entry,
    lookup::Matches,
    merge::{Merged, RunFile},
    sorted_keys::SortedKeys,
    tree::Tree,
};
use crate::state::{
    chunk::{ChunkId, StateChunk},
    key_group::key_groups,
    local_disk::LocalDisk,
    snapshot::StoredRows,
};

/// When a snapshot is read, a chunk ends at this many rows or bytes.
const CHUNK_ROWS: u32 = 64 << 10;
const CHUNK_BYTES: usize = 4 << 20;

/// How many rows' values `put` requests at a time.
const PUT_ROWS: usize = 4 << 10;

/// The size of a `UInt64` in the row format.
const NUMBER_BYTES: usize = 9;

/// An on-disk map from key columns to value columns.
pub struct LsmTable {
    tree: Tree,
    keys: RowConverter,
    values: RowConverter,
    layout: Layout,
}

/// How a table's columns divide into key and value.
#[derive(Clone)]
struct Layout {
    schema: SchemaRef,
    /// The number of leading columns that form the key.
    keys: usize,
    /// Whether the values end with an extra column: the time of the last update in milliseconds, for state
    /// TTL.
    is_timed: bool,
}

impl Layout {
    fn converters(&self) -> Result<(RowConverter, RowConverter)> {
        let mut keys = sort_fields(self.schema.fields());
        let mut values = keys.split_off(self.keys);
        values.extend(self.is_timed.then(|| SortField::new(DataType::Int64)));
        Ok((RowConverter::new(keys)?, RowConverter::new(values)?))
    }
}

fn sort_fields(fields: &[FieldRef]) -> Vec<SortField> {
    fields.iter().map(|field| SortField::new(field.data_type().clone())).collect()
}

/// The values that [`LsmTable::put`] should write for a set of keys.
pub struct Updates {
    /// The value columns, with one row per key.
    pub values: Vec<ArrayRef>,
    /// For each key, whether to delete it instead.
    pub gone: Vec<bool>,
}

/// The result of [`LsmTable::get`], with one row per key that exists.
pub struct Found {
    /// Each found key's row index in the request.
    pub positions: Vec<u32>,
    pub values: Vec<ArrayRef>,
}

/// The result of [`LsmTable::scan`], with one row per matching entry.
pub struct Scanned {
    /// For each entry, the row index of the prefix that it matched.
    pub positions: Vec<u32>,
    /// The last key column.
    pub numbers: ArrayRef,
    pub values: Vec<ArrayRef>,
}

impl LsmTable {
    /// Returns whether columns of these types can be stored.
    pub fn supports(fields: &[FieldRef]) -> bool {
        RowConverter::supports_fields(&sort_fields(fields))
    }

    /// Creates an empty table whose first `keys` columns are the key. If `is_timed`, the values have an extra
    /// last column with the update time in milliseconds.
    pub fn create(disk: &LocalDisk, schema: SchemaRef, keys: usize, is_timed: bool) -> Result<Self> {
        Self::of(Tree::new(disk, 0), Layout { schema, keys, is_timed })
    }

    /// Creates a table that can be [scanned](Self::scan). Its last key column must be a `UInt64`, which
    /// numbers the entries that agree in the other key columns.
    pub fn numbered(disk: &LocalDisk, schema: SchemaRef, keys: usize, is_timed: bool) -> Result<Self> {
        assert_eq!(schema.field(keys - 1).data_type(), &DataType::UInt64);
        Self::of(Tree::new(disk, NUMBER_BYTES), Layout { schema, keys, is_timed })
    }

    fn of(tree: Tree, layout: Layout) -> Result<Self> {
        let (keys, values) = layout.converters()?;
        Ok(Self { tree, keys, values, layout })
    }

    fn key_rows(&self, converter: &RowConverter, keys: &[ArrayRef]) -> Result<Rows> {
        Ok(converter.convert_columns(&canonical_keys(keys)?)?)
    }

    /// Looks up a batch of keys. The results are in no particular order.
    pub fn get(&self, keys: &[ArrayRef]) -> Result<Found> {
        let matches = self.tree.get(&bytes_of(&self.key_rows(&self.keys, keys)?))?;
        let positions = matches.iter().map(|(position, ..)| position).collect();
        Ok(Found { positions, values: columns_of(&self.values, matches.iter().map(|(.., value)| value))? })
    }

    /// Returns the entries of a [numbered](Self::numbered) table that match one of `prefixes`, which are all
    /// key columns but the last. The entries of one prefix are in the order of their numbers.
    pub fn scan(&self, prefixes: &[ArrayRef]) -> Result<Scanned> {
        let mut fields = sort_fields(&self.layout.schema.fields()[..self.layout.keys]);
        let number = RowConverter::new(fields.split_off(self.layout.keys - 1))?;
        let matches = self.tree.scan(&bytes_of(&self.key_rows(&RowConverter::new(fields)?, prefixes)?))?;
        let numbers = matches.iter().map(|(_, key, _)| &key[key.len() - NUMBER_BYTES..]);
        Ok(Scanned {
            positions: matches.iter().map(|(position, ..)| position).collect(),
            numbers: columns_of(&number, numbers)?.swap_remove(0),
            values: columns_of(&self.values, matches.iter().map(|(.., value)| value))?,
        })
    }

    /// Writes or deletes a batch of distinct keys. The callback supplies the values: it is called repeatedly
    /// with row indices into `keys`, in key order.
    pub fn put(
        &mut self,
        keys: &[ArrayRef],
        mut values_for: impl FnMut(&[u32]) -> Result<Updates>,
    ) -> Result<()> {
        let keys = self.key_rows(&self.keys, keys)?;
        if keys.num_rows() == 0 {
            return Ok(());
        }
        let mut writer = self.tree.writer(keys.num_rows())?;
        for part in SortedKeys::new(keys).parts(PUT_ROWS) {
            let Updates { values, gone } = values_for(&part.rows)?;
            let values = self.values.convert_columns(&values)?;
            for ((key, value), is_gone) in part.keys().zip(&values).zip(gone) {
                writer.push(Entry { key, value: (!is_gone).then(|| value.data()) })?;
            }
        }
        self.tree.add(writer)
    }

    /// Deletes the rows that were not updated after `oldest_ms`, and returns their number. With a `parent`,
    /// whose key is a prefix of this table's, a row has the time of its parent row, and is deleted without one.
    pub fn delete_expired(&mut self, parent: Option<&Self>, oldest_ms: i64) -> Result<usize> {
        let all = self.all(0, 1, None)?;
        let mut deleted = 0;
        for chunk in all.chunks() {
            let chunk = chunk?;
            let columns = &chunk.rows.columns()[..self.layout.keys];
            let expired = parent.unwrap_or(&*self).expired_rows(columns, oldest_ms)?;
            if expired.is_empty() {
                continue;
            }
            deleted += expired.len();
            let keys = self.key_rows(&self.keys, columns)?;
            let mut writer = self.tree.writer(expired.len())?;
            for row in expired {
                writer.push(Entry { key: keys.row(row).data(), value: None })?;
            }
            self.tree.add(writer)?;
        }
        Ok(deleted)
    }

    /// Returns the rows of the sorted `columns` that begin with a key which this timed table lacks, or has not
    /// updated after `oldest_ms`.
    fn expired_rows(&self, columns: &[ArrayRef], oldest_ms: i64) -> Result<Vec<usize>> {
        let keys = self.key_rows(&self.keys, &columns[..self.layout.keys])?;
        let mut distinct = bytes_of(&keys);
        distinct.dedup();
        let matches = self.tree.get(&distinct)?;
        let values = columns_of(&self.values, matches.iter().map(|(.., value)| value))?;
        let times = values[values.len() - 1].as_primitive::<Int64Type>().values();
        let live = matches.iter().zip(times).filter(|(_, time)| **time > oldest_ms);
        let live: HashSet<&[u8]> = live.map(|((position, ..), _)| distinct[position as usize]).collect();
        Ok((0..keys.num_rows()).filter(|row| !live.contains(keys.row(*row).data())).collect())
    }

    /// Returns a snapshot for a checkpoint, which can be read while the table changes. `table` is the
    /// operator's id for this state table, and `groups` is the number of key groups. Rows last updated at or
    /// before `oldest_ms` have expired and are skipped.
    pub fn all(&self, table: u16, groups: u16, oldest_ms: Option<i64>) -> Result<Arc<dyn StoredRows>> {
        let (keys, values) = self.layout.converters()?;
        Ok(Arc::new(TableSnapshot {
            id: ChunkId::next(),
            files: self.tree.files(),
            keys,
            values,
            layout: self.layout.clone(),
            oldest_ms,
            table,
            groups,
        }))
    }
}

fn bytes_of(rows: &Rows) -> Vec<&[u8]> {
    rows.iter().map(|row| row.data()).collect()
}

fn columns_of<'a>(converter: &RowConverter, rows: impl Iterator<Item = &'a [u8]>) -> Result<Vec<ArrayRef>> {
    let parser = converter.parser();
    let rows: Vec<&[u8]> = rows.collect();
    Ok(converter.convert_rows(rows.iter().map(|row| parser.parse(row)))?)
}

/// A point-in-time snapshot of a table.
struct TableSnapshot {
    id: ChunkId,
    files: Vec<RunFile>,
    keys: RowConverter,
    values: RowConverter,
    layout: Layout,
    oldest_ms: Option<i64>,
    table: u16,
    groups: u16,
}

impl TableSnapshot {
    fn next_chunk(&self, merged: &mut Merged) -> Result<Option<Arc<StateChunk>>> {
        let (mut entries, mut rows) = (Matches::default(), 0);
        while rows < CHUNK_ROWS
            && entries.bytes() < CHUNK_BYTES
            && let Some(entry) = merged.next_entry()?
        {
            if entry.value.is_some() {
                entries.push(rows, entry);
                rows += 1;
            }
        }
        (rows > 0).then(|| self.chunk(&entries, rows as usize)).transpose()
    }

    fn chunk(&self, entries: &Matches, rows: usize) -> Result<Arc<StateChunk>> {
        let mut columns = columns_of(&self.keys, entries.iter().map(|(_, key, _)| key))?;
        columns.extend(columns_of(&self.values, entries.iter().map(|(.., value)| value))?);
        let times = if self.layout.is_timed { columns.pop() } else { None };
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        let mut batch =
            RecordBatch::try_new_with_options(Arc::clone(&self.layout.schema), columns, &options)?;
        if let (Some(times), Some(oldest_ms)) = (times, self.oldest_ms) {
            let times = times.as_primitive::<Int64Type>().values().iter();
            let is_live: BooleanArray = times.map(|time| Some(*time > oldest_ms)).collect();
            batch = filter_record_batch(&batch, &is_live)?;
        }
        let key_groups = key_groups(&batch.columns()[..self.layout.keys], batch.num_rows(), self.groups)?;
        Ok(StateChunk::new(self.table, batch, key_groups))
    }
}

impl StoredRows for TableSnapshot {
    fn id(&self) -> ChunkId {
        self.id
    }

    fn chunks(&self) -> Box<dyn Iterator<Item = Result<Arc<StateChunk>>> + Send + '_> {
        match Merged::open(&self.files) {
            Ok(mut merged) => Box::new(std::iter::from_fn(move || self.next_chunk(&mut merged).transpose())),
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    }
}
