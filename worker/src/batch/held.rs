//! Rows that an operator keeps in memory, with their reservation.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray as _, ListArray, RecordBatch, RecordBatchOptions, new_empty_array},
    buffer::OffsetBuffer,
    compute::concat,
    datatypes::{DataType, SchemaRef},
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};
use futures::{StreamExt as _, stream};

use super::run::{Batches, Run};
use crate::own_bytes::{column_bytes, compacted};

/// The memory of an array beside its values.
const ARRAY_BYTES: usize = 128;
/// Row numbers and the offsets of strings and lists have 32 bits. This leaves room for one more batch.
const OFFSET_MAX: usize = 1 << 30;

/// Batches in their order of arrival.
pub struct BufferedBatches {
    schema: SchemaRef,
    batches: Vec<RecordBatch>,
    rows: usize,
    /// The bytes of each column that has offsets.
    offsets: Vec<usize>,
    /// Reserved for each row beside its values, for the index that the operator will build.
    index_bytes_per_row: usize,
    reservation: MemoryReservation,
}

impl BufferedBatches {
    /// Creates an empty set of rows.
    pub fn new(schema: SchemaRef, index_bytes_per_row: usize, run: &Run) -> Self {
        let offsets = vec![0; schema.fields().len()];
        Self {
            schema,
            batches: Vec::new(),
            rows: 0,
            offsets,
            index_bytes_per_row,
            reservation: run.reserve(),
        }
    }

    /// Returns the number of rows.
    pub fn rows(&self) -> usize {
        self.rows
    }

    /// Returns the reserved bytes.
    pub fn bytes(&self) -> usize {
        self.reservation.size()
    }

    /// Returns the batches.
    pub fn batches(&self) -> &[RecordBatch] {
        &self.batches
    }

    /// Adds a batch, even if the memory is full.
    pub fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let batch = compacted(batch)?;
        let mut bytes = batch.num_rows() * self.index_bytes_per_row;
        for (column, offset) in batch.columns().iter().zip(&mut self.offsets) {
            let own = column_bytes(column);
            bytes += ARRAY_BYTES + own;
            *offset += if has_offsets(column.data_type()) { own } else { 0 };
        }
        self.reservation.grow(bytes);
        self.rows += batch.num_rows();
        self.batches.push(batch);
        Ok(())
    }

    /// Returns whether the rows must now be spilled or processed.
    pub fn is_full(&self, run: &Run) -> bool {
        !run.may_keep(self.bytes()) || Self::overflow([self])
    }

    /// Returns whether these rows together are too many for one batch.
    pub fn overflow<'a>(parts: impl IntoIterator<Item = &'a Self, IntoIter: Clone>) -> bool {
        let parts = parts.into_iter();
        let columns = parts.clone().next().map_or(0, |part| part.offsets.len());
        let offset = |column: usize| parts.clone().map(|part| part.offsets[column]).sum::<usize>();
        let rows: usize = parts.clone().map(|part| part.rows).sum();
        rows > OFFSET_MAX || (0..columns).any(|column| offset(column) > OFFSET_MAX)
    }

    /// Moves the rows out, with their reservation.
    pub fn take(&mut self) -> Self {
        let columns = self.offsets.len();
        Self {
            schema: Arc::clone(&self.schema),
            batches: std::mem::take(&mut self.batches),
            rows: std::mem::take(&mut self.rows),
            offsets: std::mem::replace(&mut self.offsets, vec![0; columns]),
            index_bytes_per_row: self.index_bytes_per_row,
            reservation: self.reservation.take(),
        }
    }

    /// Gives up the reservation and returns the batches.
    pub fn into_batches(self) -> Vec<RecordBatch> {
        self.batches
    }

    /// Returns the batches, with the reservation that covers them.
    pub fn into_parts(self) -> (Vec<RecordBatch>, MemoryReservation) {
        (self.batches, self.reservation)
    }

    /// Returns the batches as a stream, which keeps the reservation until it is dropped.
    pub fn into_stream(self) -> Batches {
        let Self { batches, reservation, .. } = self;
        let each_bytes = reservation.size() / batches.len().max(1);
        stream::iter(batches).inspect(move |_| reservation.shrink(each_bytes)).map(Ok).boxed()
    }

    /// Copies the rows into one batch. It frees each column as soon as that is copied.
    pub fn concat(self) -> Result<(RecordBatch, MemoryReservation)> {
        let mut pieces: Vec<Vec<ArrayRef>> = vec![Vec::new(); self.schema.fields().len()];
        for batch in self.batches {
            pieces.iter_mut().zip(batch.columns()).for_each(|(all, piece)| all.push(Arc::clone(piece)));
        }
        let columns = pieces.into_iter().zip(self.schema.fields()).map(|(pieces, field)| {
            let pieces: Vec<&dyn Array> = pieces.iter().map(AsRef::as_ref).collect();
            if pieces.is_empty() { Ok(new_empty_array(field.data_type())) } else { concat(&pieces) }
        });
        let columns = columns.collect::<Result<_, _>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(self.rows)).with_match_field_names(false);
        Ok((RecordBatch::try_new_with_options(self.schema, columns, &options)?, self.reservation))
    }
}

fn has_offsets(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Utf8 | DataType::Binary) || data_type.is_nested()
}

/// Cuts a batch into slices of at most `rows` rows. Lists lose the items of other rows, which functions would
/// otherwise work through again for each slice.
pub fn slices(batch: RecordBatch, rows: usize) -> impl Iterator<Item = RecordBatch> {
    let total = batch.num_rows();
    (0..total).step_by(rows).map(move |start| {
        let (schema, columns, rows) = batch.slice(start, rows.min(total - start)).into_parts();
        let options = RecordBatchOptions::new().with_row_count(Some(rows)).with_match_field_names(false);
        RecordBatch::try_new_with_options(schema, columns.into_iter().map(with_own_items).collect(), &options)
            .expect("the columns keep their types and lengths")
    })
}

fn with_own_items(column: ArrayRef) -> ArrayRef {
    let Some(lists) = column.as_list_opt::<i32>() else { return column };
    let (field, offsets, items, nulls) = lists.clone().into_parts();
    let items = items.slice(offsets[0] as usize, (offsets[lists.len()] - offsets[0]) as usize);
    Arc::new(ListArray::new(field, OffsetBuffer::from_lengths(offsets.lengths()), items, nulls))
}
