//! Buffers upserts and keeps each key's last change. A flush deletes all these keys, and writes their new
//! rows.

use arrow::{
    array::{Array, DynComparator, Int64Array, RecordBatch, make_comparator},
    compute::{SortOptions, interleave_record_batch},
    datatypes::Schema,
    error::ArrowError,
    row::{RowConverter, SortField},
};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use foldhash::HashMap;
use thalweg_connector_core::{Environment, last_rows::last_of_each_key};

use crate::spec::schema::Field;

const BUFFER_BYTES_MAX: usize = 64 << 20;
/// Less than this is not worth files of its own, however short memory is.
const BUFFER_BYTES_MIN: usize = 1 << 20;
/// The memory of a map's entry and of its key's allocation.
const KEY_OVERHEAD_BYTES: usize = 80;
const BATCH_ROWS: usize = 8192;

/// The changes since the last flush.
pub struct UpsertBuffer {
    /// The positions of the key's columns.
    key: Vec<usize>,
    converter: RowConverter,
    batches: Vec<RecordBatch>,
    /// The batch and the row of each key's last change, and whether the key then exists.
    last: HashMap<Box<[u8]>, (usize, usize, bool)>,
    bytes: usize,
    memory: MemoryReservation,
}

/// A row of a batch, which compares with the batch's other rows by all columns.
struct ComparedRow<'a>(usize, &'a [DynComparator]);

impl PartialEq for ComparedRow<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.1.iter().all(|compare| compare(self.0, other.0).is_eq())
    }
}

impl UpsertBuffer {
    /// Creates a buffer for batches of `schema`, which has the columns of `key`.
    pub fn new(env: &Environment, schema: &Schema, key: &[Field]) -> Result<Self, ArrowError> {
        let key = key.iter().map(|field| schema.index_of(&field.name)).collect::<Result<Vec<_>, _>>()?;
        let fields = key.iter().map(|position| SortField::new(schema.field(*position).data_type().clone()));
        let converter = RowConverter::new(fields.collect())?;
        let memory = MemoryConsumer::new("upserts").with_can_spill(true).register(&env.runtime.memory_pool);
        Ok(Self { key, converter, batches: Vec::new(), last: HashMap::default(), bytes: 0, memory })
    }

    /// Adds changes. Returns whether the buffer must be flushed.
    pub fn add(&mut self, rows: RecordBatch, weights: Option<&Int64Array>) -> Result<bool, ArrowError> {
        let keys = self.converter.convert_columns(rows.project(&self.key)?.columns())?;
        let keys: Vec<_> = keys.iter().map(|key| key.data()).collect();
        let comparators =
            rows.columns().iter().map(|column| make_comparator(column, column, SortOptions::default()));
        let comparators = comparators.collect::<Result<Vec<_>, _>>()?;
        let values: Vec<_> = (0..rows.num_rows()).map(|row| ComparedRow(row, &comparators)).collect();
        for (row, exists) in last_of_each_key(&keys, &values, weights) {
            if self.last.insert(keys[row].into(), (self.batches.len(), row, exists)).is_none() {
                self.bytes += keys[row].len() + KEY_OVERHEAD_BYTES;
            }
        }
        self.bytes += rows.columns().iter().map(|column| column.get_buffer_memory_size()).sum::<usize>();
        self.batches.push(rows);
        let is_short = self.memory.try_resize(self.bytes).is_err();
        Ok(self.bytes >= if is_short { BUFFER_BYTES_MIN } else { BUFFER_BYTES_MAX })
    }

    /// Empties the buffer. Returns the changed keys, and the rows that these have now.
    pub fn take(&mut self) -> Result<(Vec<RecordBatch>, Vec<RecordBatch>), ArrowError> {
        let mut last: Vec<_> = std::mem::take(&mut self.last).into_values().collect();
        last.sort_unstable();
        let rows = std::mem::take(&mut self.batches);
        let keys = rows.iter().map(|batch| batch.project(&self.key)).collect::<Result<Vec<_>, _>>()?;
        let gather = |batches: &[RecordBatch], with_deleted: bool| {
            let chosen = last.iter().filter(|(.., exists)| *exists || with_deleted);
            let (chosen, batches): (Vec<_>, Vec<_>) =
                (chosen.map(|(batch, row, _)| (*batch, *row)).collect(), batches.iter().collect());
            chosen
                .chunks(BATCH_ROWS)
                .map(|some| interleave_record_batch(&batches, some))
                .collect::<Result<Vec<_>, _>>()
        };
        self.bytes = 0;
        self.memory.free();
        Ok((gather(&keys, true)?, gather(&rows, false)?))
    }
}
