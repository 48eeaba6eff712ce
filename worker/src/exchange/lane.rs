//! Combines the rows that are dealt to one consumer into full batches.

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, RecordBatchOptions, UInt32Array},
    datatypes::SchemaRef,
    error::ArrowError,
};

use super::gathered::ColumnGatherer;

/// Nested columns cost much more to copy, so a batch with them is large from this many rows.
const LARGE_NESTED_ROWS_MIN: usize = 256;

/// The rows that wait for one consumer, in their order.
pub struct Lane {
    schema: SchemaRef,
    /// The number of rows in a full batch.
    capacity: usize,
    /// Empty while no rows wait.
    columns: Vec<ColumnGatherer>,
    rows: usize,
    /// The size of the last batch. A stream with few rows should not allocate full batches.
    last_rows: usize,
}

impl Lane {
    /// Creates a lane whose full batches have `capacity` rows.
    pub fn new(schema: SchemaRef, capacity: usize) -> Self {
        Self { schema, capacity, columns: Vec::new(), rows: 0, last_rows: capacity }
    }

    /// Returns the number of rows that wait.
    pub fn rows(&self) -> usize {
        self.rows
    }

    /// Adds these rows of `batch`, or all of them. Returns the batches that are now ready.
    pub fn push(
        &mut self,
        batch: &RecordBatch,
        rows: Option<UInt32Array>,
    ) -> Result<Vec<RecordBatch>, ArrowError> {
        let is_nested = || self.schema.fields().iter().any(|field| field.data_type().is_nested());
        let is_large =
            |rows: usize| rows > self.capacity / 4 || (rows >= LARGE_NESTED_ROWS_MIN && is_nested());
        let rows = match rows {
            Some(rows) => rows,
            // A batch that is already large is not worth a copy.
            None if is_large(batch.num_rows()) => {
                return Ok(self.flush()?.into_iter().chain([batch.clone()]).collect());
            }
            None => UInt32Array::from_iter_values(0..batch.num_rows() as u32),
        };
        let mut ready = Vec::new();
        if self.rows + rows.len() > self.capacity {
            ready.extend(self.flush()?);
        }
        if self.columns.is_empty() {
            let room = self.capacity.min(4 * self.last_rows.max(rows.len())).max(rows.len());
            self.columns = self
                .schema
                .fields()
                .iter()
                .map(|field| ColumnGatherer::new(field.data_type(), room))
                .collect();
        }
        for (gathered, column) in self.columns.iter_mut().zip(batch.columns()) {
            gathered.push(column, &rows)?;
        }
        self.rows += rows.len();
        // The next part is likely to be as large. The rows leave now, while they are in the cache.
        if self.rows + rows.len() > self.capacity {
            ready.extend(self.flush()?);
        }
        Ok(ready)
    }

    /// Returns the rows that wait, if there are any.
    pub fn flush(&mut self) -> Result<Option<RecordBatch>, ArrowError> {
        if self.rows == 0 {
            return Ok(None);
        }
        self.last_rows = self.rows;
        let options = RecordBatchOptions::new().with_row_count(Some(std::mem::take(&mut self.rows)));
        let columns = self.columns.drain(..).map(ColumnGatherer::finish).collect::<Result<_, _>>()?;
        RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use arrow::{
        array::{ArrayRef, AsArray as _, Int64Array, StructArray},
        datatypes::Int64Type,
    };

    use super::*;

    fn batch(numbers: std::ops::Range<i64>) -> RecordBatch {
        RecordBatch::try_from_iter([("n", Arc::new(Int64Array::from_iter_values(numbers)) as ArrayRef)])
            .unwrap()
    }

    fn numbers(batches: Vec<RecordBatch>) -> Vec<Vec<i64>> {
        batches.iter().map(|batch| batch.column(0).as_primitive::<Int64Type>().values().to_vec()).collect()
    }

    #[test]
    fn rows_keep_their_order_and_leave_when_a_batch_is_full() {
        let mut lane = Lane::new(batch(0..0).schema(), 8);
        let mut push =
            |batch, rows: Option<Vec<u32>>| numbers(lane.push(&batch, rows.map(Into::into)).unwrap());
        assert!(push(batch(0..2), None).is_empty());
        assert!(push(batch(0..9), Some(vec![2, 4, 6])).is_empty());
        assert_eq!(push(batch(0..9), Some(vec![7, 8])), [[0, 1, 2, 4, 6, 7, 8]]);
        assert!(push(batch(9..10), None).is_empty());
        assert_eq!(push(batch(10..13), None), [vec![9], vec![10, 11, 12]]);
        assert!(push(batch(13..14), None).is_empty());
        assert_eq!(push(batch(14..99), Some((0..9).collect())), [vec![13], (14..23).collect()]);
        assert!(lane.flush().unwrap().is_none());
    }

    #[test]
    fn a_medium_batch_is_not_copied_if_it_is_nested() {
        let flat = batch(0..300);
        let nested =
            RecordBatch::try_from_iter([("r", Arc::new(StructArray::from(flat.clone())) as ArrayRef)])
                .unwrap();
        let ready =
            [flat, nested].map(|rows| Lane::new(rows.schema(), 8192).push(&rows, None).unwrap().len());
        assert_eq!(ready, [0, 1]);
    }

    #[test]
    fn rows_without_columns_are_counted() {
        let rows = batch(0..2).project(&[]).unwrap();
        let mut lane = Lane::new(rows.schema(), 100);
        for chosen in [None, Some(vec![1].into())] {
            assert!(lane.push(&rows, chosen).unwrap().is_empty());
        }
        assert_eq!(lane.flush().unwrap().unwrap().num_rows(), 3);
    }
}
