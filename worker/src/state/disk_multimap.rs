//! An on-disk multimap from keys to rows. Joins, Top-N and distinct aggregates spill their state to it.
//!
//! Each row is one LSM entry, addressed by its key and a number that is unique within the key. Each key also
//! has a header entry with its row count and total weight. A point lookup of the header shows
//! whether a key exists, so a range scan is needed only to read its rows.
//!
//! A row's weight is its multiplicity.

use std::sync::Arc;

use crate::state::{
    ChunkId, StateChunk, StoredRows,
    key_group::key_groups,
    local_disk::LocalDisk,
    lsm::{LsmTable, Updates},
};
use arrow::{
    array::{
        Array as _, ArrayRef, AsArray as _, BooleanArray, Int64Array, RecordBatch, RecordBatchOptions,
        UInt32Array, UInt64Array, new_null_array,
    },
    compute::{concat, filter, filter_record_batch, is_not_null, take},
    datatypes::{DataType, Field, Int64Type, Schema, SchemaRef, UInt64Type},
};
use datafusion::error::Result;

/// The assumed size of a row if there are no rows in memory to measure.
const ROW_BYTES_DEFAULT: usize = 128;

/// Spilled rows by key. A row may be stale if the operator also has it in memory.
pub struct DiskMultimap {
    /// The number of leading key columns that determine the key group.
    routing_keys: usize,
    table: LsmTable,
    layout: Layout,
    is_timed: bool,
    /// True until the first write.
    pub is_empty: bool,
    /// The next snapshot must be a full one, because the operator's log of changes (`StateLog`) is
    /// incomplete.
    pub all_wanted: bool,
}

/// The numbers of key and data columns. The table's layout is: key columns, row number (NULL in a header),
/// data columns, weight, count. The count is a row's join matches, or a header's number of rows.
#[derive(Clone, Copy)]
struct Layout {
    keys: usize,
    columns: usize,
}

/// Rows and their metadata in columnar form, as read from or written to [`DiskMultimap`].
#[derive(Default)]
pub struct EntryBatch {
    /// Identifies each row among the rows of its key.
    pub numbers: Vec<u64>,
    pub columns: Vec<ArrayRef>,
    /// The multiplicity of each row.
    pub weights: Vec<i64>,
    /// The number of join matches of each row; may be empty if they are not counted.
    pub match_counts: Vec<i64>,
    /// The last update time of each row; empty without a state TTL.
    pub changed_ms: Vec<i64>,
}

impl EntryBatch {
    /// Returns the rows for which `is_kept` is true.
    pub fn filtered(self, is_kept: &[bool]) -> Result<Self> {
        if is_kept.iter().all(|is_kept| *is_kept) {
            return Ok(self);
        }
        let mask = BooleanArray::from(is_kept.to_vec());
        let columns = self.columns.iter().map(|column| Ok(filter(column, &mask)?));
        Ok(Self {
            columns: columns.collect::<Result<_>>()?,
            numbers: filter_values(self.numbers, is_kept),
            weights: filter_values(self.weights, is_kept),
            match_counts: filter_values(self.match_counts, is_kept),
            changed_ms: filter_values(self.changed_ms, is_kept),
        })
    }
}

fn filter_values<T>(values: Vec<T>, is_kept: &[bool]) -> Vec<T> {
    values.into_iter().zip(is_kept).filter(|(_, is_kept)| **is_kept).map(|(value, _)| value).collect()
}

/// The rows that a lookup found.
pub struct Found {
    /// For each row, the position of its key in the request.
    pub positions: Vec<u32>,
    pub rows: EntryBatch,
}

/// The header entries of several keys, in columnar form.
#[derive(Default)]
pub struct Headers {
    /// The positions in the request of the keys that exist. Ignored when writing.
    pub positions: Vec<u32>,
    /// The row count of each key.
    pub rows: Vec<i64>,
    /// The total weight of each key's rows.
    pub totals: Vec<i64>,
}

/// Estimates the memory needed to load `rows` rows, from the average size of the rows in memory.
pub fn bytes_about(rows: i64, held_bytes: usize, held_rows: usize) -> usize {
    let row_bytes = held_bytes.checked_div(held_rows).unwrap_or(ROW_BYTES_DEFAULT);
    usize::try_from(rows).unwrap_or_default().saturating_mul(row_bytes)
}

impl DiskMultimap {
    /// Returns whether all key and data column types can be stored on disk.
    pub fn supports(keys: &Schema, columns: &Schema) -> bool {
        LsmTable::supports(keys.fields()) && LsmTable::supports(columns.fields())
    }

    /// Creates an empty table. With `is_timed`, each row also stores its last update time, for state TTL.
    pub fn create(disk: &LocalDisk, keys: &Schema, columns: &Schema, is_timed: bool) -> Result<Self> {
        let field = |name: String, data_type: &DataType| Field::new(name, data_type.clone(), true);
        let mut fields: Vec<Field> = Vec::new();
        fields.extend(
            keys.fields().iter().enumerate().map(|(at, key)| field(format!("key{at}"), key.data_type())),
        );
        fields.push(field("number".to_owned(), &DataType::UInt64));
        let data_fields = columns.fields().iter().enumerate();
        fields.extend(data_fields.map(|(at, column)| field(format!("column{at}"), column.data_type())));
        fields.push(field("weight".to_owned(), &DataType::Int64));
        fields.push(field("count".to_owned(), &DataType::Int64));
        let layout = Layout { keys: keys.fields().len(), columns: columns.fields().len() };
        let schema = Arc::new(Schema::new(fields));
        let table = LsmTable::numbered(disk, schema, layout.keys + 1, is_timed)?;
        Ok(Self { routing_keys: layout.keys, table, layout, is_timed, is_empty: true, all_wanted: false })
    }

    /// Derives key groups from the first `keys` key columns only, for input that is partitioned by those.
    pub fn routed_by(self, keys: usize) -> Self {
        Self { routing_keys: keys, ..self }
    }

    /// Looks up the headers of `keys`, without reading their rows.
    pub fn headers(&self, keys: &[ArrayRef]) -> Result<Headers> {
        let mut key = keys.to_vec();
        key.push(new_null_array(&DataType::UInt64, keys.first().map_or(0, |column| column.len())));
        let found = self.table.get(&key)?;
        let numbers = |at: usize| found.values[at].as_primitive::<Int64Type>().values().to_vec();
        let at = self.layout.columns;
        Ok(Headers { positions: found.positions, rows: numbers(at + 1), totals: numbers(at) })
    }

    /// Reads all rows of `keys`.
    pub fn all_of(&self, keys: &[ArrayRef]) -> Result<Found> {
        let found = self.table.scan(keys)?;
        let is_row = is_not_null(&found.numbers)?;
        let positions = found.positions.iter().enumerate().filter(|(at, _)| is_row.value(*at));
        let positions = positions.map(|(_, position)| *position).collect();
        let numbers = filter(&found.numbers, &is_row)?;
        let values = found.values.iter().map(|column| Ok(filter(column, &is_row)?));
        let numbers = numbers.as_primitive::<UInt64Type>().values().to_vec();
        Ok(Found { positions, rows: self.split_metadata(numbers, values.collect::<Result<_>>()?) })
    }

    /// Looks up single rows by key and row number, skipping those that do not exist.
    pub fn find(&self, keys: Vec<ArrayRef>, numbers: &[u64]) -> Result<Found> {
        let mut key = keys;
        key.push(Arc::new(UInt64Array::from(numbers.to_vec())));
        let found = self.table.get(&key)?;
        let numbers = found.positions.iter().map(|position| numbers[*position as usize]).collect();
        Ok(Found { rows: self.split_metadata(numbers, found.values), positions: found.positions })
    }

    fn split_metadata(&self, numbers: Vec<u64>, mut columns: Vec<ArrayRef>) -> EntryBatch {
        let metadata = columns.split_off(self.layout.columns);
        let mut metadata = metadata.iter().map(|column| column.as_primitive::<Int64Type>().values().to_vec());
        let mut next = || metadata.next().unwrap_or_default();
        EntryBatch { numbers, columns, weights: next(), match_counts: next(), changed_ms: next() }
    }

    /// Writes rows and headers. Each row may appear only once. Rows of weight zero and headers with no rows
    /// are deleted.
    pub fn put(
        &mut self,
        (keys, rows): (&[ArrayRef], &EntryBatch),
        (header_keys, headers): (&[ArrayRef], &Headers),
    ) -> Result<()> {
        let (count, header_count) = (rows.weights.len(), headers.rows.len());
        let both = |one: &ArrayRef, other: &ArrayRef| -> Result<ArrayRef> {
            Ok(concat(&[one.as_ref(), other.as_ref()])?)
        };
        let mut key =
            keys.iter().zip(header_keys).map(|(one, other)| both(one, other)).collect::<Result<Vec<_>>>()?;
        let numbers = rows.numbers.iter().map(|number| Some(*number));
        key.push(Arc::new(UInt64Array::from_iter(numbers.chain(std::iter::repeat_n(None, header_count)))));
        let nulls = |column: &ArrayRef| new_null_array(column.data_type(), header_count);
        let columns = rows.columns.iter().map(|column| both(column, &nulls(column)));
        let mut values = columns.collect::<Result<Vec<_>>>()?;
        let joined =
            |one: &[i64], other: &[i64]| -> ArrayRef { Arc::new(Int64Array::from([one, other].concat())) };
        let uncounted = vec![0; count];
        let match_counts = if rows.match_counts.is_empty() { &uncounted } else { &rows.match_counts };
        values.push(joined(&rows.weights, &headers.totals));
        values.push(joined(match_counts, &headers.rows));
        if self.is_timed {
            values.push(joined(&rows.changed_ms, &vec![0; header_count]));
        }
        let gone: Vec<bool> = rows.weights.iter().chain(&headers.rows).map(|count| *count == 0).collect();
        self.table.put(&key, |positions| {
            let at = UInt32Array::from(positions.to_vec());
            let values = values.iter().map(|column| Ok(take(column, &at, None)?)).collect::<Result<_>>()?;
            Ok(Updates { values, gone: positions.iter().map(|position| gone[*position as usize]).collect() })
        })?;
        self.is_empty = false;
        Ok(())
    }

    /// Deletes the rows and headers whose keys have expired in `parent`, and returns their number.
    pub fn delete_expired(&mut self, parent: &LsmTable, oldest_ms: i64) -> Result<usize> {
        self.table.delete_expired(Some(parent), oldest_ms)
    }

    /// Returns a point-in-time view of all rows, as checkpoint chunks of `schema`. Skips rows last updated at
    /// or before `oldest_ms`.
    pub fn all(
        &self,
        table: u16,
        groups: u16,
        oldest_ms: Option<i64>,
        schema: &SchemaRef,
        chunk_columns: ChunkColumns,
    ) -> Result<Arc<dyn StoredRows>> {
        let all = self.table.all(table, groups, oldest_ms)?;
        Ok(Arc::new(WithoutHeaders {
            all,
            layout: self.layout,
            routing_keys: self.routing_keys,
            schema: Arc::clone(schema),
            chunk_columns,
            groups,
        }))
    }
}

/// Selects the columns that a checkpoint chunk has in addition to the data columns.
#[derive(Debug, Clone, Copy)]
pub struct ChunkColumns {
    /// Prepend the key columns.
    pub keys: bool,
    /// Append the weight column.
    pub weight: bool,
}

/// Converts the table to the checkpoint layout, dropping headers and internal columns.
struct WithoutHeaders {
    all: Arc<dyn StoredRows>,
    layout: Layout,
    routing_keys: usize,
    schema: SchemaRef,
    chunk_columns: ChunkColumns,
    groups: u16,
}

impl WithoutHeaders {
    fn chunk(&self, chunk: &StateChunk) -> Result<Arc<StateChunk>> {
        let Layout { keys, columns } = self.layout;
        let rows = filter_record_batch(&chunk.rows, &self.is_row(&chunk.rows)?)?;
        let key_groups = key_groups(&rows.columns()[..self.routing_keys], rows.num_rows(), self.groups)?;
        let last = keys + 1 + columns + usize::from(self.chunk_columns.weight);
        let key_columns = if self.chunk_columns.keys { &rows.columns()[..keys] } else { &[] };
        let columns = [key_columns, &rows.columns()[keys + 1..last]].concat();
        let options = RecordBatchOptions::new().with_row_count(Some(rows.num_rows()));
        let rows = RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?;
        Ok(StateChunk::new(chunk.table, rows, key_groups))
    }

    fn is_row(&self, rows: &RecordBatch) -> Result<BooleanArray> {
        Ok(is_not_null(rows.column(self.layout.keys))?)
    }
}

impl StoredRows for WithoutHeaders {
    fn id(&self) -> ChunkId {
        self.all.id()
    }

    fn chunks(&self) -> Box<dyn Iterator<Item = Result<Arc<StateChunk>>> + Send + '_> {
        Box::new(self.all.chunks().map(|chunk| self.chunk(&*chunk?)))
    }
}
