//! The row storage of Top-N. Stored rows and rows of the current batch share one id space, so a new row can
//! be ranked before it is copied.

use std::ops::Range;

use arrow::{
    array::{ArrayRef, AsArray as _, RecordBatch},
    datatypes::{SchemaRef, UInt64Type},
    row::Rows,
};
use datafusion::error::Result;
use thalweg_plan::stream::MATCHES;

use crate::state::{key_group::hashes, row_store::RowStore};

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

/// Stored rows with their encoded sort keys.
pub struct RankedRows {
    rows: RowStore,
    sort_keys: SortKeys,
    /// The result of [`Retracts::tags`]; empty for insert-only input.
    tags: Vec<u64>,
}

/// Encoded sort keys, back to back in one buffer.
#[derive(Default)]
struct SortKeys {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl SortKeys {
    fn push(&mut self, key: &[u8]) {
        self.bytes.extend_from_slice(key);
        self.ends.push(self.bytes.len());
    }

    #[inline]
    fn get(&self, number: usize) -> Option<&[u8]> {
        let end = *self.ends.get(number)?;
        Some(&self.bytes[number.checked_sub(1).map_or(0, |before| self.ends[before])..end])
    }
}

/// The current batch. Its rows have provisional ids that follow those of the stored rows.
pub struct NewRows<'a> {
    pub batch: &'a RecordBatch,
    /// `None` if there is no `ORDER BY`.
    pub sort_keys: Option<Rows>,
    /// The result of [`Retracts::tags`]; empty for insert-only input.
    pub tags: Vec<u64>,
}

impl NewRows<'_> {
    /// Returns the encoded sort key of the row at index `row`.
    #[inline]
    pub fn sort_key(&self, row: usize) -> &[u8] {
        self.sort_keys.as_ref().map_or(&[], |keys| keys.row(row).data())
    }
}

impl RankedRows {
    /// Creates an empty store for rows of `schema`.
    pub fn new(schema: SchemaRef) -> Self {
        Self { rows: RowStore::new(schema), sort_keys: SortKeys::default(), tags: Vec::new() }
    }

    /// Returns the number of stored rows, including dead ones.
    pub fn len(&self) -> usize {
        self.rows.count()
    }

    /// Returns the sort key of a stored or new row.
    #[inline]
    pub fn sort_key<'a>(&'a self, number: u32, new: &'a NewRows<'_>) -> &'a [u8] {
        match self.sort_keys.get(number as usize) {
            Some(key) => key,
            None => new.sort_key(number as usize - self.sort_keys.ends.len()),
        }
    }

    /// Returns the part of a partition's sorted `list` that the batch's `row` retracts.
    pub fn find_retracted(
        &self,
        retracts: &Retracts,
        list: &[u32],
        row: usize,
        new: &NewRows<'_>,
    ) -> Option<Range<usize>> {
        if let Retracts::OldestInsertion = retracts {
            return Some(0..list.len().min(self.tag(*list.first()?, new) as usize));
        }
        if let Retracts::EqualColumns(_) = retracts {
            let at = list.iter().rposition(|number| self.tag(*number, new) == new.tags[row])?;
            return Some(at..at + 1);
        }
        let key = new.sort_key(row);
        let first = list.partition_point(|number| self.sort_key(*number, new) < key);
        let mut ties = list[first..].iter().take_while(|number| self.sort_key(**number, new) == key);
        let at = first + ties.position(|number| self.tag(*number, new) == new.tags[row])?;
        Some(at..at + 1)
    }

    fn tag(&self, number: u32, new: &NewRows<'_>) -> u64 {
        let number = number as usize;
        self.tags.get(number).copied().unwrap_or_else(|| new.tags[number - self.tags.len()])
    }

    /// Stores the given `rows` of the batch. `columns` must contain exactly those rows.
    pub fn push(&mut self, new: &NewRows<'_>, rows: &[u32], columns: Vec<ArrayRef>) -> Result<()> {
        self.rows.push(columns, rows.len())?;
        rows.iter().for_each(|row| self.sort_keys.push(new.sort_key(*row as usize)));
        if !new.tags.is_empty() {
            self.tags.extend(rows.iter().map(|row| new.tags[*row as usize]));
        }
        Ok(())
    }

    /// Gathers the stored rows that have the given ids.
    pub fn take(&self, numbers: &[u32]) -> Result<Vec<ArrayRef>> {
        self.rows.take(numbers)
    }

    /// Keeps only the given rows, renumbered by their position in the slice.
    pub fn keep(&mut self, numbers: &[u32]) -> Result<()> {
        self.rows.keep(numbers)?;
        let old = std::mem::take(&mut self.sort_keys);
        numbers
            .iter()
            .filter_map(|number| old.get(*number as usize))
            .for_each(|key| self.sort_keys.push(key));
        if !self.tags.is_empty() {
            self.tags = numbers.iter().map(|number| self.tags[*number as usize]).collect();
        }
        Ok(())
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        let sort_keys = self.sort_keys.bytes.capacity() + self.sort_keys.ends.capacity() * size_of::<usize>();
        self.rows.bytes() + sort_keys + self.tags.capacity() * size_of::<u64>()
    }
}
