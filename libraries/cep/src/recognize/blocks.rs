//! Statistics of blocks of a partition's rows, at several sizes. With them, an attempt passes a long
//! repetition in a logarithmic number of steps. Checkpoints do not store them.

use std::{cmp::Ordering, collections::BTreeSet, hash::BuildHasher as _, iter::successors};

use foldhash::fast::FixedState;

use super::{
    rows::{RowOffset, Rows},
    value::{Kind, Value},
};

/// The rows of the smallest blocks, and how many blocks make up a larger one. The tests have short
/// partitions.
const LEAF_ROWS: usize = if cfg!(test) { 2 } else { 16 };
const FAN_OUT: usize = if cfg!(test) { 2 } else { 4 };

/// What the conditions need to know about an input column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ColumnUse {
    Unread,
    Statistics,
    /// Also whether a block has a given value.
    Equality,
}

pub struct BlockStatistics {
    pub first: RowOffset,
    pub last: RowOffset,
    pub rows: usize,
    /// `None` for a column that no condition reads, or that has an error or no order.
    pub columns: Vec<Option<ColumnStatistics>>,
}

pub struct ColumnStatistics {
    /// The first rows with the lowest and the highest value. They have NULL only if all rows do.
    pub extremes: [RowOffset; 2],
    /// The values that are not NULL.
    pub count: usize,
    /// Of the negative and of the positive values, if all are integers of 64 bits.
    pub sums: Option<[i128; 2]>,
}

#[derive(Default)]
pub struct BlockIndex {
    /// For each of the smallest blocks, all blocks that start with it, by size.
    blocks: Vec<Vec<BlockStatistics>>,
    /// The hash of a column and a value, and a row that has it.
    values: BTreeSet<(u32, u32)>,
}

impl BlockIndex {
    /// Adds the blocks that new rows have filled.
    pub fn extend(&mut self, rows: Rows<'_>, uses: &[ColumnUse]) {
        while let first = self.blocks.last().map_or(0, |blocks| rows.next(blocks[0].last))
            && first < rows.end()
            && let Some(last) = rows.shifted(first, LEAF_ROWS as i32 - 1)
        {
            for column in (0..uses.len()).filter(|column| uses[*column] == ColumnUse::Equality) {
                let entry = |row| Some((hash(column, rows.value(row, column).ok()?)?, row as u32));
                self.values.extend(offsets(rows, first, last).filter_map(entry));
            }
            self.blocks.push(Vec::with_capacity(1));
            let count = self.blocks.len();
            let sizes = successors(Some(1), |leaves| Some(leaves * FAN_OUT));
            for leaves in sizes.take_while(|leaves| count.is_multiple_of(*leaves)) {
                let blocks = &mut self.blocks[count - leaves];
                let first = blocks.first().map_or(first, |leaf| leaf.first);
                let columns = (0..uses.len()).map(|column| match (uses[column], rows.kinds[column]) {
                    (ColumnUse::Unread, _) | (_, Kind::Other) => None,
                    _ => ColumnStatistics::of(rows, column, first, last),
                });
                blocks.push(BlockStatistics {
                    first,
                    last,
                    rows: leaves * LEAF_ROWS,
                    columns: columns.collect(),
                });
            }
        }
    }

    /// Returns the blocks that start at a row, by size, and the next row at which any start.
    pub fn starting_at(&self, row: RowOffset) -> (&[BlockStatistics], RowOffset) {
        let (upto, after) =
            self.blocks.split_at(self.blocks.partition_point(|blocks| blocks[0].first <= row));
        let own = upto.last().filter(|blocks| blocks[0].first == row);
        (own.map_or(&[], Vec::as_slice), after.first().map_or(RowOffset::MAX, |blocks| blocks[0].first))
    }

    /// Returns whether a block may have a value in a column of [`ColumnUse::Equality`].
    pub fn may_contain(&self, block: &BlockStatistics, column: usize, value: Value<'_>) -> bool {
        let entries = |hash| self.values.range((hash, block.first as u32)..=(hash, block.last as u32));
        hash(column, value).is_none_or(|hash| entries(hash).next().is_some())
    }

    pub fn heap_bytes(&self) -> usize {
        let columns = self.blocks.first().map_or(0, |blocks| size_of_val(&blocks[0].columns[..]));
        2 * (self.blocks.len() * (size_of::<BlockStatistics>() + columns)
            + self.values.len() * size_of::<(u32, u32)>())
    }
}

impl ColumnStatistics {
    fn of(rows: Rows<'_>, column: usize, first: RowOffset, last: RowOffset) -> Option<Self> {
        let mut statistics = Self { extremes: [first; 2], count: 0, sums: Some([0; 2]) };
        let mut best = [Value::Null; 2];
        for row in offsets(rows, first, last) {
            let value = rows.value(row, column).ok()?;
            match (value, &mut statistics.sums) {
                (Value::Null, _) => continue,
                (Value::Integer(value), Some(sums)) if i64::try_from(value).is_ok() => {
                    sums[usize::from(value > 0)] += value;
                }
                (_, sums) => *sums = None,
            }
            statistics.count += 1;
            for (end, wanted) in [Ordering::Less, Ordering::Greater].into_iter().enumerate() {
                if value.compare(best[end]).is_none_or(|order| order == wanted) {
                    best[end] = value;
                    statistics.extremes[end] = row;
                }
            }
        }
        Some(statistics)
    }
}

fn offsets(rows: Rows<'_>, first: RowOffset, last: RowOffset) -> impl Iterator<Item = RowOffset> {
    successors(Some(first), move |row| (*row < last).then(|| rows.next(*row)))
}

/// Floats have none, because equal ones can differ in their bits.
fn hash(column: usize, value: Value<'_>) -> Option<u32> {
    match value {
        Value::Integer(value) => Some(FixedState::default().hash_one((column, value)) as u32),
        Value::Bytes(value) => Some(FixedState::default().hash_one((column, value)) as u32),
        Value::Null | Value::Float(_) => None,
    }
}
