//! A key's whole state as one row, in which form it is evicted: the keys, the state of the unbounded frames,
//! and a list for each other column of its rows.

use std::sync::Arc;

use arrow::{
    array::{AsArray as _, ListArray, RecordBatch, UInt32Array},
    buffer::OffsetBuffer,
    compute::take_arrays,
    datatypes::{DataType, Field, FieldRef, Schema, SchemaRef},
};
use datafusion::error::Result;

use super::Over;

/// Returns the schema of entries. `columns` are the time and the arguments.
pub fn entry_schema(state: &[Field], columns: &[FieldRef]) -> SchemaRef {
    let lists = columns.iter().map(|column| Field::new_list(column.name(), item(column.data_type()), true));
    Arc::new(Schema::new(state.iter().cloned().chain(lists).collect::<Vec<_>>()))
}

fn item(data_type: &DataType) -> FieldRef {
    Arc::new(Field::new_list_field(data_type.clone(), true))
}

impl Over {
    /// Returns the entries of keys that are in memory.
    pub(super) fn entries(&mut self, keys: &[usize]) -> Result<RecordBatch> {
        let mut columns = self.partitions.state(keys, true)?;
        let mut rows = Vec::new();
        let offsets = OffsetBuffer::from_lengths(keys.iter().map(|key| {
            let before = rows.len();
            rows.extend(self.partitions.rows.rows_of(*key));
            rows.len() - before
        }));
        for values in &self.partitions.rows.copy(&rows)?.columns()[self.shape.keys.len()..] {
            let lists =
                ListArray::try_new(item(values.data_type()), offsets.clone(), Arc::clone(values), None)?;
            columns.push(Arc::new(lists));
        }
        Ok(RecordBatch::try_new(Arc::clone(&self.entry_schema), columns)?)
    }

    /// Adds the entries of keys that are not in memory. `is_flushed` means that they are also on disk.
    pub(super) fn add_entries(&mut self, entries: &RecordBatch, is_flushed: bool) -> Result<()> {
        self.partitions.replay(&self.rows_of_entries(entries)?, is_flushed)?;
        self.partitions.restore(entries)
    }

    /// Returns the rows in the frames of `entries`.
    pub(super) fn rows_of_entries(&self, entries: &RecordBatch) -> Result<RecordBatch> {
        let lists = &entries.columns()[self.state_schema.fields().len()..];
        let lengths = (0..).zip(lists[0].as_list::<i32>().offsets().lengths());
        let owners =
            UInt32Array::from_iter_values(lengths.flat_map(|(entry, rows)| std::iter::repeat_n(entry, rows)));
        let mut columns = take_arrays(&entries.columns()[..self.shape.keys.len()], &owners, None)?;
        for lists in lists.iter().map(|lists| lists.as_list::<i32>()) {
            columns.push(lists.values().slice(lists.offsets()[0] as usize, owners.len()));
        }
        Ok(RecordBatch::try_new(Arc::clone(&self.kept_schema), columns)?)
    }
}
