//! The row storage of Top-N. Stored rows and rows of the current batch share one id space, so a new row can
//! be ranked before it is copied.

use std::{cmp::Ordering, collections::BTreeSet, ops::Range, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray as _, RecordBatch},
    datatypes::{SchemaRef, UInt64Type},
    row::Rows,
};
use datafusion::error::Result;
use thalweg_plan::stream::MATCHES;

use super::{list::RankList, sort_keys::SortKeys};
use crate::{
    own_bytes::compacted_column,
    state::{key_group::hashes, row_store::RowStore},
};

/// Maximum rows to materialize in one batch.
pub const PART_ROWS: usize = 64 << 10;
/// A partition gets an index once a retraction does not find its row among this many ties.
const SCANNED_TIES: usize = 16;
/// What a row takes in an index of average load.
const INDEX_ROW_BYTES: usize = 28;

/// What a retraction removes from its partition.
pub enum Retracts {
    EqualRow,
    /// The oldest row that is equal in these columns. An unknown row's retraction from an empty partition is
    /// passed on, because a sink may hold rows that are older than the operator's state.
    EqualColumns(Vec<usize>),
    /// The oldest row, whatever its columns are. After a lookup join, all [`MATCHES`] of that row.
    OldestInsertion,
}

impl Retracts {
    /// Returns what a retraction must know of each row: its hash, or the number of rows of its insertion.
    pub fn tags(&self, rows: &RecordBatch) -> Result<Vec<u64>> {
        match (
            self,
            rows.column_by_name(MATCHES).and_then(|matches| matches.as_primitive_opt::<UInt64Type>()),
        ) {
            (Retracts::EqualRow, _) => hashes(rows.columns(), rows.num_rows()),
            (Retracts::EqualColumns(columns), _) => hashes(rows.project(columns)?.columns(), rows.num_rows()),
            (Retracts::OldestInsertion, Some(matches)) => {
                Ok(matches.values().iter().map(|matches| 1.max(*matches)).collect())
            }
            (Retracts::OldestInsertion, None) => Ok(vec![1; rows.num_rows()]),
        }
    }
}

/// Stored rows with their encoded sort keys. Within a partition, ids are in order of arrival.
pub struct RankedRows {
    /// Whether a row ranks before the older rows that it ties with.
    pub newest_first: bool,
    pub sort_keys: SortKeys,
    rows: RowStore,
    /// The result of [`Retracts::tags`]; empty for insert-only input.
    tags: Vec<u64>,
    /// The tags and ids of the rows of partitions with many ties.
    indexes: foldhash::HashMap<usize, BTreeSet<(u64, u32)>>,
    indexed_rows: usize,
}

impl RankedRows {
    /// Creates an empty store for rows of `schema`.
    pub fn new(schema: SchemaRef, newest_first: bool) -> Self {
        Self {
            newest_first,
            sort_keys: SortKeys::default(),
            rows: RowStore::new(schema),
            tags: Vec::new(),
            indexes: Default::default(),
            indexed_rows: 0,
        }
    }

    /// Returns the number of stored rows, including dead ones.
    pub fn len(&self) -> usize {
        self.rows.count()
    }

    /// Compares the ranks of two rows of one partition.
    #[inline(always)]
    pub fn compare(&self, left: u32, right: u32) -> Ordering {
        let by_arrival = if self.newest_first { right.cmp(&left) } else { left.cmp(&right) };
        self.sort_keys.compare(left, right).then(by_arrival)
    }

    /// Returns the number of rows in `list` that rank before `row`.
    #[inline]
    pub fn position(&self, list: &RankList, row: u32) -> usize {
        list.partition_point(|other| self.compare(other, row).is_lt())
    }

    /// Adds an inserted row to its partition's index, if there is one.
    pub fn index(&mut self, partition: usize, row: u32) {
        if let Some(index) = self.indexes.get_mut(&partition) {
            self.indexed_rows += usize::from(index.insert((self.tags[row as usize], row)));
        }
    }

    /// Drops the index of a partition that has expired.
    pub fn drop_index(&mut self, partition: usize) {
        self.indexed_rows -= self.indexes.remove(&partition).map_or(0, |index| index.len());
    }

    /// Returns the part of a partition's `list` that `row` retracts, which the caller must remove.
    pub fn find_retracted(
        &mut self,
        retracts: &Retracts,
        partition: usize,
        list: &RankList,
        row: u32,
    ) -> Option<Range<usize>> {
        let tag = |row: u32| self.tags[row as usize];
        if let Retracts::OldestInsertion = retracts {
            return Some(0..list.len().min(tag(list.get(0)?) as usize));
        }
        let takes_last = matches!(retracts, Retracts::EqualColumns(_));
        let is_tie = |other: &u32| self.sort_keys.compare(*other, row).is_eq();
        if !self.indexes.contains_key(&partition) {
            let first = list.partition_point(|other| self.sort_keys.compare(other, row).is_lt());
            for step in 0..SCANNED_TIES {
                let at = if takes_last { list.len().checked_sub(step + 1)? } else { first + step };
                if tag(list.get(at).filter(is_tie)?) == tag(row) {
                    return Some(at..at + 1);
                }
            }
            let index: BTreeSet<_> = list.iter_from(0).map(|row| (tag(row), row)).collect();
            self.indexed_rows += index.len();
            self.indexes.insert(partition, index);
        }
        let mut equal =
            self.indexes.get(&partition)?.range((tag(row), 0)..=(tag(row), u32::MAX)).map(|(_, row)| *row);
        let found =
            if self.newest_first == takes_last { equal.find(is_tie)? } else { equal.rfind(is_tie)? };
        let at = self.position(list, found);
        if list.get(at + 1) != Some(found) {
            self.indexes.get_mut(&partition)?.remove(&(tag(row), found));
            self.indexed_rows -= 1;
        }
        Some(at..at + 1)
    }

    /// Adds the sort keys and tags of a batch. [`Self::store`] or [`Self::unstage`] must follow.
    pub fn stage(&mut self, sort_keys: Option<&Rows>, tags: &[u64]) {
        sort_keys.into_iter().flatten().for_each(|key| self.sort_keys.push(key.data()));
        self.tags.extend_from_slice(tags);
    }

    /// Drops the staged batch.
    pub fn unstage(&mut self) {
        self.sort_keys.keep_from(self.len(), &[]);
        self.tags.truncate(self.len());
    }

    /// Stores the staged rows at the offsets `kept`, whose values are `columns`. Rows with tags must all be
    /// kept.
    pub fn store(&mut self, kept: &[u32], columns: Vec<ArrayRef>) -> Result<()> {
        self.sort_keys.keep_from(self.len(), kept);
        self.rows.push(columns, kept.len())
    }

    /// Gathers the stored rows that have the given ids.
    pub fn take(&self, numbers: &[u32]) -> Result<Vec<ArrayRef>> {
        self.rows.take(numbers)
    }

    /// Keeps only the given rows, renumbered by their position in the ascending slice. Drops all indexes.
    pub fn keep(&mut self, numbers: &[u32]) -> Result<()> {
        let mut kept = RowStore::new(Arc::clone(self.rows.schema()));
        for part in numbers.chunks(PART_ROWS) {
            // Without a copy, one live row would hold the strings of its whole input batch.
            let columns: Result<_, _> = self.take(part)?.iter().map(compacted_column).collect();
            kept.push(columns?, part.len())?;
        }
        self.rows = kept;
        self.sort_keys.keep_from(0, numbers);
        if !self.tags.is_empty() {
            self.tags = numbers.iter().map(|number| self.tags[*number as usize]).collect();
        }
        self.indexes = Default::default();
        self.indexed_rows = 0;
        Ok(())
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        let tags = self.tags.capacity() * size_of::<u64>() + self.indexed_rows * INDEX_ROW_BYTES;
        self.rows.bytes() + self.sort_keys.bytes() + tags
    }
}
