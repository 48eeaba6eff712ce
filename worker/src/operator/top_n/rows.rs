//! The row storage of Top-N. Stored rows and rows of the current batch share one id space, so a new row can
//! be ranked before it is copied.

use arrow::{
    array::{ArrayRef, RecordBatch},
    datatypes::SchemaRef,
    row::Rows,
};
use datafusion::error::Result;

use crate::operator::row_store::RowStore;

/// Stored rows with their encoded sort keys.
pub struct RankedRows {
    rows: RowStore,
    sort_keys: Vec<Box<[u8]>>,
    /// Row hashes for matching retractions; empty for insert-only input.
    hashes: Vec<u64>,
    key_bytes: usize,
}

/// The current batch. Its rows have provisional ids that follow those of the stored rows.
pub struct NewRows<'a> {
    pub batch: &'a RecordBatch,
    /// `None` if there is no `ORDER BY`.
    pub sort_keys: Option<Rows>,
    /// Row hashes for matching retractions; empty for insert-only input.
    pub hashes: Vec<u64>,
}

impl NewRows<'_> {
    /// Returns the encoded sort key of the row at index `row`.
    pub fn sort_key(&self, row: usize) -> &[u8] {
        self.sort_keys.as_ref().map_or(&[], |keys| keys.row(row).data())
    }
}

impl RankedRows {
    /// Creates an empty store for rows of `schema`.
    pub fn new(schema: SchemaRef) -> Self {
        Self { rows: RowStore::new(schema), sort_keys: Vec::new(), hashes: Vec::new(), key_bytes: 0 }
    }

    /// Returns the number of stored rows, including dead ones.
    pub fn len(&self) -> usize {
        self.rows.count()
    }

    /// Returns the sort key of a stored or new row.
    pub fn sort_key<'a>(&'a self, number: u32, new: &'a NewRows<'_>) -> &'a [u8] {
        match self.sort_keys.get(number as usize) {
            Some(key) => key,
            None => new.sort_key(number as usize - self.sort_keys.len()),
        }
    }

    /// Returns the hash of a stored or new row.
    pub fn hash(&self, number: u32, new: &NewRows<'_>) -> u64 {
        let number = number as usize;
        self.hashes.get(number).copied().unwrap_or_else(|| new.hashes[number - self.hashes.len()])
    }

    /// Stores the given `rows` of the batch. `columns` must contain exactly those rows.
    pub fn push(&mut self, new: &NewRows<'_>, rows: &[u32], columns: Vec<ArrayRef>) -> Result<()> {
        self.rows.push(columns, rows.len())?;
        for row in rows {
            let key: Box<[u8]> = new.sort_key(*row as usize).into();
            self.key_bytes += key.len() + size_of::<Box<[u8]>>();
            self.sort_keys.push(key);
        }
        if !new.hashes.is_empty() {
            self.hashes.extend(rows.iter().map(|row| new.hashes[*row as usize]));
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
        let keys = numbers.iter().map(|number| std::mem::take(&mut self.sort_keys[*number as usize]));
        self.sort_keys = keys.collect();
        self.key_bytes = self.sort_keys.iter().map(|key| key.len() + size_of::<Box<[u8]>>()).sum();
        if !self.hashes.is_empty() {
            self.hashes = numbers.iter().map(|number| self.hashes[*number as usize]).collect();
        }
        Ok(())
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        self.rows.bytes() + self.key_bytes + self.hashes.capacity() * size_of::<u64>()
    }
}
