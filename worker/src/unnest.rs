//! Computes `UNNEST` in batches of a bounded size. DataFusion expands a whole row at once, so an array that is
//! also kept as a column takes memory in the square of its length.

use arrow::{
    array::{Array as _, AsArray as _, ListArray, RecordBatch, UInt32Array},
    compute::take,
    datatypes::{DataType, SchemaRef},
};
use datafusion::{
    common::NullHandling,
    error::Result,
    physical_plan::{ExecutionPlan, unnest::UnnestExec},
};

use crate::wide_rows::{COPIED_BYTES_MAX, WideRows};

/// Replaces arrays with their items. Several arrays are read side by side, and the shorter ones padded.
#[derive(Clone)]
pub struct Unnesting {
    arrays: Vec<usize>,
    keeps_null_arrays: bool,
    schema: SchemaRef,
}

impl Unnesting {
    /// Returns `None` for another node, and for the forms of `UNNEST` that Flink's syntax does not have.
    pub fn of(node: &dyn ExecutionPlan) -> Option<Self> {
        let unnest = node.downcast_ref::<UnnestExec>()?;
        let (input, lists) = (unnest.input().schema(), unnest.list_column_indices());
        let arrays: Vec<_> = lists.iter().map(|list| list.index_in_input_schema).collect();
        let keeps_null_arrays = match unnest.options().null_handling {
            NullHandling::Drop => false,
            NullHandling::Preserve => true,
            NullHandling::PreserveAndExpandEmpty => return None,
        };
        let is_plain = unnest.struct_column_indices().is_empty()
            && node.schema().fields().len() == input.fields().len()
            && lists.iter().all(|list| list.depth == 1)
            && arrays.iter().all(|at| matches!(input.field(*at).data_type(), DataType::List(_)));
        is_plain.then(|| Self { arrays, keeps_null_arrays, schema: node.schema() })
    }

    /// Returns the rows for `batch`, at most `batch_rows` at a time.
    pub fn expand<'a>(
        &'a self,
        batch: &'a RecordBatch,
        batch_rows: usize,
    ) -> impl Iterator<Item = Result<RecordBatch>> + 'a {
        self.expand_from(batch, batch_rows, (0, 0)).map(|(rows, _)| rows)
    }

    /// Like [`Self::expand`], from a row and a position in its arrays on. Each batch comes with the start of the
    /// next.
    pub fn expand_from<'a>(
        &'a self,
        batch: &'a RecordBatch,
        batch_rows: usize,
        (mut row, mut item): (usize, usize),
    ) -> impl Iterator<Item = (Result<RecordBatch>, (usize, usize))> + 'a {
        let arrays: Vec<_> = self.arrays.iter().map(|at| batch.column(*at).as_list::<i32>()).collect();
        let kept = (0..batch.num_columns()).filter(|at| !self.arrays.contains(at));
        let wide = WideRows::of(kept.map(|at| batch.column(at)));
        std::iter::from_fn(move || {
            let (mut rows, mut items, mut bytes) = (Vec::new(), Vec::new(), 0);
            while row < batch.num_rows() && rows.len() < batch_rows && bytes < COPIED_BYTES_MAX {
                let length = arrays.iter().map(|array| self.length(array, row)).max().unwrap_or(0);
                let fitting = (COPIED_BYTES_MAX - bytes).div_ceil(wide.bytes(row).max(1));
                let count = (length - item).min(batch_rows - rows.len()).min(fitting);
                rows.resize(rows.len() + count, row as u32);
                items.extend(item as i32..(item + count) as i32);
                bytes += count * wide.bytes(row);
                (row, item) = if item + count == length { (row + 1, 0) } else { (row, item + count) };
            }
            (!rows.is_empty()).then(|| (self.take(batch, &rows.into(), &items), (row, item)))
        })
    }

    fn length(&self, array: &ListArray, row: usize) -> usize {
        if array.is_valid(row) { array.value_length(row) as usize } else { self.keeps_null_arrays.into() }
    }

    /// Returns a row for each pair of an input row and a position in its arrays.
    fn take(&self, batch: &RecordBatch, rows: &UInt32Array, items: &[i32]) -> Result<RecordBatch> {
        let columns = batch.columns().iter().enumerate().map(|(at, column)| {
            if !self.arrays.contains(&at) {
                return take(column, rows, None);
            }
            let array = column.as_list::<i32>();
            let values = rows.values().iter().zip(items).map(|(row, item)| {
                let row = *row as usize;
                let exists = array.is_valid(row) && *item < array.value_length(row);
                exists.then(|| (array.value_offsets()[row] + item) as u32)
            });
            take(array.values(), &UInt32Array::from_iter(values), None)
        });
        Ok(RecordBatch::try_new(self.schema.clone(), columns.collect::<Result<_, _>>()?)?)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::{array::ArrayRef, compute::concat_batches, datatypes::Int64Type};
    use datafusion::{common::UnnestOptions, physical_plan::collect, prelude::SessionContext};

    use super::*;
    use crate::wide_rows::copied_bytes;

    fn arrays(lengths: &[Option<i64>]) -> ArrayRef {
        let array = |length| (0..length).map(|item| (item % 7 != 3).then_some(item));
        Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(
            lengths.iter().map(|length| length.map(array)),
        ))
    }

    async fn plan(batch: &RecordBatch, columns: &[&str], keeps_nulls: bool) -> Arc<dyn ExecutionPlan> {
        let rows = SessionContext::new().read_batch(batch.clone()).unwrap();
        let options = UnnestOptions::new().with_preserve_nulls(keeps_nulls);
        rows.unnest_columns_with_options(columns, options).unwrap().create_physical_plan().await.unwrap()
    }

    #[tokio::test]
    async fn the_rows_are_datafusions() {
        let a = arrays(&[Some(9), Some(2), None, Some(0), Some(11), None, Some(1)]);
        let b = arrays(&[Some(1), Some(6), Some(3), Some(0), None, None, Some(1)]);
        let batch =
            RecordBatch::try_from_iter([("a", a.clone()), ("kept", a), ("b", b)]).unwrap().slice(1, 6);
        for (columns, keeps_nulls) in
            [(&["a"][..], false), (&["b"], true), (&["a", "b"], false), (&["a", "b"], true)]
        {
            let plan = plan(&batch, columns, keeps_nulls).await;
            let unnesting = Unnesting::of(plan.as_ref()).unwrap();
            let ours = unnesting.expand(&batch, 4).collect::<Result<Vec<_>>>().unwrap();
            assert!(ours.iter().all(|rows| rows.num_rows() <= 4));
            let (schema, theirs) = (plan.schema(), collect(plan, Arc::default()).await.unwrap());
            assert_eq!(concat_batches(&schema, &ours).unwrap(), concat_batches(&schema, &theirs).unwrap());
        }
    }

    #[tokio::test]
    async fn copies_of_a_large_array_come_in_small_batches() {
        let array = arrays(&[Some(100_000)]);
        let batch = RecordBatch::try_from_iter([("a", array.clone()), ("kept", array)]).unwrap();
        let unnesting = Unnesting::of(plan(&batch, &["a"], false).await.as_ref()).unwrap();
        let first = unnesting.expand(&batch, 8192).next().unwrap().unwrap();
        assert_eq!(copied_bytes(first.columns()).div_ceil(COPIED_BYTES_MAX), 2);
    }
}
