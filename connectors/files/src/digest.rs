//! A hash of the rows read from a file so far.
//!
//! It tells a restored reader whether a changed file still begins with the rows that were emitted, whatever
//! happened to their spelling or compression.

use arrow::{
    ARROW_VERSION,
    array::RecordBatch,
    datatypes::Schema,
    row::{RowConverter, SortField},
};
use serde::{Deserialize, Serialize};
use thalweg_connector_core::error::{Error, Result};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The hash of some rows. It does not depend on how they were divided into batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest {
    /// Covers the names and types of the columns, which a changed query may read differently, and the
    /// version of Arrow, whose row format may change.
    pub columns: u64,
    pub rows: u64,
}

impl Digest {
    /// Returns whether both cover the same rows, or `None` if they cannot be compared.
    pub fn matches(self, other: Self) -> Option<bool> {
        (self.columns == other.columns).then_some(self.rows == other.rows)
    }
}

/// Computes the digests of one scan's batches.
pub struct Digester {
    converter: RowConverter,
    /// The indices of the columns that count.
    columns: Vec<usize>,
    /// The digest of no rows.
    pub empty: Digest,
}

impl Digester {
    /// Leaves out the columns named in `constant`, such as the file's size.
    pub fn new(schema: &Schema, constant: &[String]) -> Result<Self> {
        let (mut columns, mut fields, mut hash) = (Vec::new(), Vec::new(), xxh3_64(ARROW_VERSION.as_bytes()));
        for (index, field) in schema.fields().iter().enumerate() {
            let sort_field = SortField::new(field.data_type().clone());
            if !constant.contains(field.name())
                && RowConverter::supports_fields(std::slice::from_ref(&sort_field))
            {
                hash = xxh3_64_with_seed(format!("{} {}", field.name(), field.data_type()).as_bytes(), hash);
                columns.push(index);
                fields.push(sort_field);
            }
        }
        let converter = RowConverter::new(fields).map_err(|error| Error::Rows(error.into()))?;
        Ok(Self { converter, columns, empty: Digest { columns: hash, rows: 0 } })
    }

    /// Returns the digest of the rows of `before` followed by those of `batch`.
    pub fn extend(&self, before: Digest, batch: &RecordBatch) -> Result<Digest> {
        if self.columns.is_empty() {
            return Ok(before);
        }
        let columns: Vec<_> = self.columns.iter().map(|index| batch.column(*index).clone()).collect();
        let rows = self.converter.convert_columns(&columns).map_err(|error| Error::Rows(error.into()))?;
        let rows = rows.iter().fold(before.rows, |hash, row| xxh3_64_with_seed(row.as_ref(), hash));
        Ok(Digest { rows, ..before })
    }
}
