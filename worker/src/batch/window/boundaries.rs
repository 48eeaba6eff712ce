//! Divides a sorted stream into groups of rows with equal keys: partitions, or peers.

use std::{collections::VecDeque, iter::repeat_n, ops::Range};

use arrow::{
    array::{ArrayRef, BooleanBufferBuilder, RecordBatch},
    buffer::BooleanBuffer,
};
use datafusion::{error::Result, physical_expr::PhysicalExprRef};

use crate::batch::keys;

/// Finds where groups start as batches arrive, and later gives each row of a batch its group.
pub struct Boundaries {
    keys: Vec<PhysicalExprRef>,
    last_key: Option<Vec<ArrayRef>>,
    rows: usize,
    /// The first start in each waiting batch that has one.
    first_starts: VecDeque<usize>,
    /// The last start before the waiting batches.
    earlier_start: usize,
}

/// The first row of each row's group, and the row after the last one that has arrived.
pub struct Groups {
    pub starts: Vec<usize>,
    pub ends: Vec<usize>,
}

/// The oldest batch that waits for its results.
pub struct CurrentBatch {
    pub rows: Range<usize>,
    pub partitions: Groups,
    pub peers: Groups,
    /// The first row to which a later bound may move back, or `usize::MAX` if no bound does so.
    pub kept_from: usize,
}

impl Boundaries {
    /// Starts before the first row, which always has a new key.
    pub fn new(keys: Vec<PhysicalExprRef>) -> Self {
        Self { keys, last_key: None, rows: 0, first_starts: VecDeque::new(), earlier_start: 0 }
    }

    /// Returns for each row of the next batch, which must have some, whether it starts a group. The rows in
    /// `outer_starts` always do.
    pub fn push(
        &mut self,
        batch: &RecordBatch,
        outer_starts: Option<&BooleanBuffer>,
    ) -> Result<BooleanBuffer> {
        let new_keys = self.new_keys(batch)?;
        let starts = outer_starts.map(|outer| outer | &new_keys).unwrap_or(new_keys);
        self.first_starts.extend(starts.set_indices().next().map(|row| self.rows + row));
        self.rows += batch.num_rows();
        Ok(starts)
    }

    /// Ends the last group.
    pub fn finish(&mut self) {
        self.first_starts.push_back(self.rows);
    }

    /// Returns whether the groups of all rows before `row`, which is the end of a batch, have ended.
    pub fn have_ended(&self, row: usize) -> bool {
        self.first_starts.back().is_some_and(|start| *start >= row)
    }

    /// Returns the groups of the oldest waiting batch, given what [`Self::push`] returned for it.
    pub fn pop(&mut self, rows: &Range<usize>, starts: &BooleanBuffer) -> Groups {
        self.first_starts.pop_front_if(|start| *start < rows.end);
        let last_end = self.first_starts.front().copied().unwrap_or(self.rows);
        let mut groups =
            Groups { starts: Vec::with_capacity(rows.len()), ends: Vec::with_capacity(rows.len()) };
        let mut add_group = |start: usize, end: usize| {
            let count = end.min(rows.end) - start.max(rows.start);
            groups.starts.extend(repeat_n(start, count));
            groups.ends.extend(repeat_n(end, count));
        };
        for start in starts.set_indices().map(|row| rows.start + row) {
            add_group(std::mem::replace(&mut self.earlier_start, start), start);
        }
        add_group(self.earlier_start, last_end);
        groups
    }

    fn new_keys(&mut self, batch: &RecordBatch) -> Result<BooleanBuffer> {
        let (columns, others) = (keys::columns(&self.keys, batch)?, batch.num_rows() - 1);
        let (mut first_is_new, mut are_same) = (self.last_key.is_none(), BooleanBuffer::new_set(others));
        for (index, column) in columns.iter().enumerate() {
            are_same = &are_same & keys::same(&column.slice(0, others), &column.slice(1, others))?.values();
            if let Some(last) = &self.last_key {
                first_is_new |= !keys::same(&last[index], &column.slice(0, 1))?.value(0);
            }
        }
        self.last_key = Some(columns.iter().map(|column| column.slice(others, 1)).collect());
        let mut starts = BooleanBufferBuilder::new(batch.num_rows());
        starts.append(first_is_new);
        starts.append_buffer(&!&are_same);
        Ok(starts.finish())
    }
}
