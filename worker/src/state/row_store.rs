//! Columnar in-memory storage for the rows of an operator's state, with random access by row id.

use std::{collections::HashSet, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray as _, RecordBatch, RecordBatchOptions, UInt32Array},
    buffer::Buffer,
    compute::{concat_batches, interleave, take},
    datatypes::{DataType, SchemaRef},
};
use datafusion::error::{DataFusionError, Result};

use crate::own_bytes::compacted_column;

/// Merging small blocks never creates a block with more rows than this.
const BLOCK_ROWS: usize = 64 << 10;
/// Smaller blocks are merged as they come. Larger ones wait until they fill half a block, and are copied once.
const WAITING_ROWS_MIN: usize = 2 << 10;

/// An append-only sequence of rows in record batches ("blocks"). A row's id is its position in the sequence.
pub struct RowStore {
    schema: SchemaRef,
    blocks: Vec<RecordBatch>,
    /// The id of each block's first row.
    starts: Vec<u32>,
    rows: u32,
    bytes: usize,
    /// The addresses of the string buffers that `bytes` includes. Behind a join, many blocks share them.
    counted: HashSet<usize>,
    /// The number of leading blocks that must not be merged again.
    sealed: usize,
}

impl RowStore {
    /// Creates an empty store for rows of `schema`.
    pub fn new(schema: SchemaRef) -> Self {
        Self {
            schema,
            blocks: Vec::new(),
            starts: Vec::new(),
            rows: 0,
            bytes: 0,
            counted: HashSet::new(),
            sealed: 0,
        }
    }

    /// Returns the schema of the rows.
    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// Returns the number of rows, which is also the next row id.
    pub fn count(&self) -> usize {
        self.rows as usize
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the blocks added since the last call and excludes them from merging, so that a snapshot can
    /// share them.
    pub fn seal(&mut self) -> &[RecordBatch] {
        let first = std::mem::replace(&mut self.sealed, self.blocks.len());
        &self.blocks[first..]
    }

    /// Appends rows. Fails if the store would exceed `u32::MAX` rows.
    pub fn push(&mut self, columns: Vec<ArrayRef>, rows: usize) -> Result<()> {
        if rows == 0 {
            return Ok(());
        }
        let total = self.count() + rows;
        let total = u32::try_from(total).map_err(|_| {
            DataFusionError::ResourcesExhausted(format!(
                "one subtask would keep {total} rows: raise the parallelism"
            ))
        })?;
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        let block = RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?;
        for buffer in view_buffers(&block) {
            if self.counted.insert(buffer.data_ptr().addr().get()) {
                self.bytes += buffer.capacity();
            }
        }
        self.bytes += unshared_bytes(&block);
        self.starts.push(std::mem::replace(&mut self.rows, total));
        self.blocks.push(block);
        self.merge_small_blocks()
    }

    fn merge_small_blocks(&mut self) -> Result<()> {
        // Only blocks of similar size are merged, so that each row is copied O(log n) times.
        while let [.., before, last] = &self.blocks[self.sealed..]
            && before.num_rows().max(last.num_rows()) < WAITING_ROWS_MIN
            && before.num_rows() <= 2 * last.num_rows()
        {
            self.merge_from(self.blocks.len() - 2)?;
        }
        let unsealed = self.blocks[self.sealed..].iter().rev();
        let waiting = unsealed.take_while(|block| block.num_rows() < BLOCK_ROWS / 2).count();
        let first = self.blocks.len() - waiting;
        match self.starts.get(first) {
            Some(start) if (self.rows - start) as usize >= BLOCK_ROWS / 2 => self.merge_from(first),
            _ => Ok(()),
        }
    }

    /// Replaces the blocks from index `first` on with one.
    fn merge_from(&mut self, first: usize) -> Result<()> {
        let merged = concat_batches(&self.schema, &self.blocks[first..])?;
        self.bytes += unshared_bytes(&merged);
        self.bytes -= self.blocks.drain(first..).map(|block| unshared_bytes(&block)).sum::<usize>();
        self.blocks.push(merged);
        self.starts.truncate(first + 1);
        Ok(())
    }

    /// Gathers the rows that have the given ids, in the given order.
    pub fn take(&self, numbers: &[u32]) -> Result<Vec<ArrayRef>> {
        if numbers.is_empty() {
            return Ok(RecordBatch::new_empty(Arc::clone(&self.schema)).columns().to_vec());
        }
        if self.blocks.len() <= 1 {
            let rows = UInt32Array::from(numbers.to_vec());
            let empty;
            let block = match self.blocks.first() {
                Some(block) => block,
                None => {
                    empty = RecordBatch::new_empty(Arc::clone(&self.schema));
                    &empty
                }
            };
            let taken = block.columns().iter().map(|column| Ok(take(column, &rows, None)?));
            return taken.collect();
        }
        let (used, indices) = self.indices(numbers);
        let column = |at: usize| {
            let arrays: Vec<_> = used.iter().map(|block| self.blocks[*block].column(at).as_ref()).collect();
            Ok(interleave(&arrays, &indices)?)
        };
        (0..self.schema.fields().len()).map(column).collect()
    }

    /// Prepares the arguments of `interleave`: the blocks used, and for each row an index into that list and
    /// an offset in the block.
    fn indices(&self, numbers: &[u32]) -> (Vec<usize>, Vec<(usize, usize)>) {
        let mut used = Vec::new();
        let mut index_of_block = vec![usize::MAX; self.blocks.len()];
        let mut last = 0;
        let indices = numbers.iter().map(|number| {
            let (start, rows) = (self.starts[last], self.blocks[last].num_rows() as u32);
            if *number < start || *number - start >= rows {
                last = self.starts.partition_point(|start| start <= number) - 1;
            }
            if index_of_block[last] == usize::MAX {
                index_of_block[last] = used.len();
                used.push(last);
            }
            (index_of_block[last], (*number - self.starts[last]) as usize)
        });
        let indices = indices.collect();
        (used, indices)
    }

    /// Keeps only the given rows, renumbered by their position in the slice.
    pub fn keep(&mut self, numbers: &[u32]) -> Result<()> {
        let mut kept = Self::new(Arc::clone(&self.schema));
        for part in numbers.chunks(BLOCK_ROWS) {
            // Without a copy, one live row would hold the strings of all rows that were in its block.
            let columns: Result<_, _> = self.take(part)?.iter().map(compacted_column).collect();
            kept.push(columns?, part.len())?;
        }
        *self = kept;
        Ok(())
    }
}

/// Returns the buffers that the block's string and binary views point into.
fn view_buffers(block: &RecordBatch) -> impl Iterator<Item = &Buffer> {
    block.columns().iter().flat_map(|column| match column.data_type() {
        DataType::Utf8View => column.as_string_view().data_buffers().iter(),
        DataType::BinaryView => column.as_binary_view().data_buffers().iter(),
        _ => [].iter(),
    })
}

fn unshared_bytes(block: &RecordBatch) -> usize {
    block.get_array_memory_size() - view_buffers(block).map(Buffer::capacity).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use arrow::{
        array::{Int64Array, StringViewArray},
        datatypes::{Field, Int64Type, Schema},
    };
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn strings_that_blocks_share_are_counted_once() {
        const STRING_BYTES: usize = 1 << 20;
        let strings: ArrayRef = Arc::new(StringViewArray::from_iter_values(["x".repeat(STRING_BYTES)]));
        let mut store =
            RowStore::new(Arc::new(Schema::new(vec![Field::new("s", DataType::Utf8View, false)])));
        for _ in 0..100 {
            store.push(vec![Arc::clone(&strings)], 1).unwrap();
        }
        assert_eq!(store.bytes() / STRING_BYTES, 1);
    }

    #[test]
    fn the_strings_of_dropped_rows_are_freed() {
        let live = "too long to be inlined";
        let mut store =
            RowStore::new(Arc::new(Schema::new(vec![Field::new("s", DataType::Utf8View, false)])));
        for _ in 0..10 {
            let strings = StringViewArray::from_iter_values([live.to_owned(), "x".repeat(1 << 20)]);
            store.push(vec![Arc::new(strings)], 2).unwrap();
            store.keep(&[0]).unwrap();
        }
        assert!(store.bytes() < 1 << 20, "{} bytes", store.bytes());
        assert_eq!(store.take(&[0]).unwrap()[0].as_string_view().value(0), live);
    }

    proptest! {
        #[test]
        fn rows_keep_their_ids(sizes in prop::collection::vec(prop_oneof![1usize..300, 1usize..6000], 1..40), picks in prop::collection::vec(any::<u32>(), 1..50)) {
            let mut store = RowStore::new(Arc::new(Schema::new(vec![Field::new("v", DataType::Int64, false)])));
            for size in sizes {
                let first = store.count() as i64;
                let values = Int64Array::from_iter_values(first..first + size as i64);
                store.push(vec![Arc::new(values)], size).unwrap();
            }
            let numbers: Vec<u32> = picks.iter().map(|pick| pick % store.count() as u32).collect();
            let taken = store.take(&numbers).unwrap();
            let expected: Vec<i64> = numbers.iter().map(|number| i64::from(*number)).collect();
            prop_assert_eq!(taken[0].as_primitive::<Int64Type>().values().to_vec(), expected.clone());
            store.keep(&numbers).unwrap();
            let all: Vec<u32> = (0..numbers.len() as u32).collect();
            prop_assert_eq!(store.take(&all).unwrap()[0].as_primitive::<Int64Type>().values().to_vec(), expected);
        }
    }
}
