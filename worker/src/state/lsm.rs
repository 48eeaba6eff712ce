//! A keyed table in an LSM tree (fjall) on the local disk, for state that is larger than memory.
//!
//! The files are temporary and live only as long as the operator. Durability comes from checkpoints. Keys and
//! values use Arrow's row format, which is not stable across builds.
//!
//! Reads and writes handle whole batches in key order. Writes are ingested directly as sorted tables, without
//! a journal.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, BooleanArray, RecordBatch, RecordBatchOptions},
    compute::filter_record_batch,
    datatypes::{DataType, Int64Type, SchemaRef},
    row::{RowConverter, Rows, SortField},
};
use datafusion::error::Result;
use fjall::{Keyspace, Readable as _, UserKey, UserValue};

use super::{
    chunk::{ChunkId, StateChunk},
    key_filter::KeyFilter,
    key_group::key_groups,
    snapshot::StoredRows,
    state_disk::{StateDisk, failed},
};

/// The number of rows per chunk when a snapshot is read.
const CHUNK_ROWS: usize = 64 << 10;

/// How many rows' values `put` requests at a time.
const PUT_ROWS: usize = 64 << 10;

/// An on-disk map from key columns to value columns.
pub struct LsmTable {
    tree: Keyspace,
    disk: Arc<StateDisk>,
    keys: RowConverter,
    values: RowConverter,
    layout: Layout,
    filter: KeyFilter,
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
        let types = self.schema.fields().iter().map(|field| field.data_type().clone());
        let mut keys: Vec<_> = types.map(SortField::new).collect();
        let mut values = keys.split_off(self.keys);
        values.extend(self.is_timed.then(|| SortField::new(DataType::Int64)));
        Ok((RowConverter::new(keys)?, RowConverter::new(values)?))
    }
}

/// The values that [`LsmTable::put`] should write for a set of keys.
pub struct Known {
    /// The value columns, with one row per key.
    pub values: Vec<ArrayRef>,
    /// For each key, whether to delete it instead.
    pub gone: Vec<bool>,
}

/// The result of [`LsmTable::get`], with one row per key that exists.
pub struct Found {
    /// Each found key's row index in the request.
    pub places: Vec<u32>,
    pub values: Vec<ArrayRef>,
}

/// The result of [`LsmTable::scan`], with one row per matching entry.
pub struct Scanned {
    /// For each entry, the row index of the prefix that it matched.
    pub places: Vec<u32>,
    /// The key columns after the prefix.
    pub rest: Vec<ArrayRef>,
    pub values: Vec<ArrayRef>,
}

impl LsmTable {
    /// Creates an empty table whose first `keys` columns are the key. If `is_timed`, the values have an extra
    /// last column with the update time in milliseconds.
    pub fn create(disk: &Arc<StateDisk>, schema: SchemaRef, keys: usize, is_timed: bool) -> Result<Self> {
        let layout = Layout { schema, keys, is_timed };
        let (keys, values) = layout.converters()?;
        let filter = KeyFilter::new(disk.disk());
        Ok(Self { tree: disk.new_table()?, disk: Arc::clone(disk), keys, values, layout, filter })
    }

    /// Looks up a batch of keys. The results are in key order.
    pub fn get(&self, keys: &[ArrayRef]) -> Result<Found> {
        let rows = self.keys.convert_columns(keys)?;
        let (mut places, mut found) = (Vec::new(), Vec::new());
        let may_be_there = |row: &u32| self.filter.may_contain(rows.row(*row as usize).data());
        for index in sorted_indices(&rows, (0..rows.num_rows() as u32).filter(may_be_there)) {
            if let Some(value) = self.tree.get(rows.row(index as usize).data()).map_err(failed)? {
                places.push(index);
                found.push(value);
            }
        }
        let parser = self.values.parser();
        let values = self.values.convert_rows(found.iter().map(|value| parser.parse(value)))?;
        Ok(Found { places, values })
    }

    /// Returns all entries whose leading key columns match one of the given prefixes.
    pub fn scan(&self, first: &[ArrayRef]) -> Result<Scanned> {
        let types = self.layout.schema.fields()[..self.layout.keys].iter();
        let mut prefixes: Vec<_> = types.map(|field| SortField::new(field.data_type().clone())).collect();
        let rest = RowConverter::new(prefixes.split_off(first.len()))?;
        let prefixes = RowConverter::new(prefixes)?.convert_columns(first)?;
        let (mut places, mut found) = (Vec::new(), Vec::new());
        for index in sorted_indices(&prefixes, 0..prefixes.num_rows() as u32) {
            let prefix = prefixes.row(index as usize).data();
            for entry in self.tree.prefix(prefix) {
                let (key, value) = entry.into_inner().map_err(failed)?;
                places.push(index);
                found.push((key, prefix.len(), value));
            }
        }
        let parser = rest.parser();
        let rest = rest.convert_rows(found.iter().map(|(key, prefix, _)| parser.parse(&key[*prefix..])))?;
        let parser = self.values.parser();
        let values = self.values.convert_rows(found.iter().map(|(.., value)| parser.parse(value)))?;
        Ok(Scanned { places, rest, values })
    }

    /// Writes or deletes a batch of distinct keys. The callback supplies the values: it is called repeatedly
    /// with row indices into `keys`, in key order.
    pub fn put(
        &mut self,
        keys: &[ArrayRef],
        mut values_for: impl FnMut(&[u32]) -> Result<Known>,
    ) -> Result<()> {
        let keys = self.keys.convert_columns(keys)?;
        let order = sorted_indices(&keys, 0..keys.num_rows() as u32);
        let mut writing = self.tree.start_ingestion().map_err(failed)?;
        let mut bytes = 0;
        for part in order.chunks(PUT_ROWS) {
            let Known { values, gone } = values_for(part)?;
            let values = self.values.convert_columns(&values)?;
            for (at, row) in part.iter().enumerate() {
                let key = keys.row(*row as usize).data();
                bytes += key.len();
                match gone[at] {
                    true => writing.write_tombstone(key).map_err(failed)?,
                    false => {
                        let value = values.row(at).data();
                        bytes += value.len();
                        self.filter.add(key, order.len());
                        writing.write(key, value).map_err(failed)?;
                    }
                }
            }
        }
        self.disk.disk().wrote(bytes as u64);
        writing.finish().map_err(failed)
    }

    /// Returns a snapshot for a checkpoint, which can be read while the table changes. `table` is the
    /// operator's id for this state table, and `groups` is the number of key groups. Rows last updated at or
    /// before `oldest_ms` have expired and are skipped.
    pub fn all(&self, table: u16, groups: u16, oldest_ms: Option<i64>) -> Result<Arc<dyn StoredRows>> {
        let (keys, values) = self.layout.converters()?;
        Ok(Arc::new(TableSnapshot {
            id: ChunkId::next(),
            tree: self.tree.clone(),
            _disk: Arc::clone(&self.disk),
            at: self.disk.snapshot(),
            keys,
            values,
            layout: self.layout.clone(),
            oldest_ms,
            table,
            groups,
        }))
    }
}

/// Sorts the given row indices by the rows' bytes.
fn sorted_indices(rows: &Rows, indices: impl Iterator<Item = u32>) -> Vec<u32> {
    // Sort on an inline 16-byte prefix, which decides most comparisons without touching the rows.
    let first = |row: usize| {
        let data = rows.row(row).data();
        let mut bytes = [0; 16];
        let length = data.len().min(bytes.len());
        bytes[..length].copy_from_slice(&data[..length]);
        let (high, low) = bytes.split_at(8);
        [high, low].map(|part| part.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    };
    let mut order: Vec<([u64; 2], u32)> = indices.map(|row| (first(row as usize), row)).collect();
    order.sort_unstable_by(|(one, row), (other, other_row)| {
        one.cmp(other).then_with(|| rows.row(*row as usize).cmp(&rows.row(*other_row as usize)))
    });
    order.into_iter().map(|(_, row)| row).collect()
}

impl Drop for LsmTable {
    fn drop(&mut self) {
        self.disk.drop_table(&self.tree);
    }
}

/// A point-in-time snapshot of a table.
struct TableSnapshot {
    id: ChunkId,
    tree: Keyspace,
    /// Keeps the database's files alive while the snapshot is read.
    _disk: Arc<StateDisk>,
    at: fjall::Snapshot,
    keys: RowConverter,
    values: RowConverter,
    layout: Layout,
    oldest_ms: Option<i64>,
    table: u16,
    groups: u16,
}

impl TableSnapshot {
    fn chunk(&self, rows: &[(UserKey, UserValue)]) -> Result<Arc<StateChunk>> {
        let (keys, values) = (self.keys.parser(), self.values.parser());
        let mut columns = self.keys.convert_rows(rows.iter().map(|(key, _)| keys.parse(key)))?;
        columns.extend(self.values.convert_rows(rows.iter().map(|(_, value)| values.parse(value)))?);
        let times = if self.layout.is_timed { columns.pop() } else { None };
        let options = RecordBatchOptions::new().with_row_count(Some(rows.len()));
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
        let mut rows = self.at.iter(&self.tree);
        Box::new(std::iter::from_fn(move || {
            let part = rows.by_ref().take(CHUNK_ROWS).map(fjall::Guard::into_inner);
            match part.collect::<std::result::Result<Vec<_>, _>>() {
                Ok(part) if part.is_empty() => None,
                Ok(part) => Some(self.chunk(&part)),
                Err(error) => Some(Err(failed(error))),
            }
        }))
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::StringArray;

    use super::*;

    #[test]
    fn rows_are_in_the_order_of_their_bytes() {
        let texts =
            ["", "b", "a", "a long text that ends so", "a long text that ends otherwise", "a long text", "z"];
        let rows = RowConverter::new(vec![SortField::new(DataType::Utf8)]).unwrap();
        let rows = rows.convert_columns(&[Arc::new(StringArray::from(texts.to_vec()))]).unwrap();
        let all = 0..rows.num_rows() as u32;
        let order: Vec<&str> =
            sorted_indices(&rows, all).into_iter().map(|row| texts[row as usize]).collect();
        let mut expected = texts.to_vec();
        expected.sort_unstable();
        assert_eq!(order, expected);
    }
}
