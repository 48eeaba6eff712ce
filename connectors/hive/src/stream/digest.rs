//! A hash of rows that depends neither on their order nor on the files that hold them.

use arrow::{
    ARROW_VERSION,
    array::RecordBatch,
    row::{RowConverter, SortField},
};
use serde::{Deserialize, Serialize};
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::table::Column;
use xxhash_rust::xxh3::xxh3_64;

/// The number of some rows, and the sum of their hashes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RowDigest {
    pub rows: u64,
    sum: u64,
}

impl RowDigest {
    pub fn of(hashes: &[u64]) -> Self {
        Self { rows: hashes.len() as u64, sum: hashes.iter().copied().fold(0, u64::wrapping_add) }
    }

    pub fn plus(self, other: Self) -> Self {
        Self { rows: self.rows.wrapping_add(other.rows), sum: self.sum.wrapping_add(other.sum) }
    }
}

/// Returns the hash of each row.
pub fn row_hashes(batch: &RecordBatch) -> Result<Vec<u64>> {
    let types = batch.schema_ref().fields().iter().map(|field| SortField::new(field.data_type().clone()));
    let rows =
        RowConverter::new(types.collect()).and_then(|converter| converter.convert_columns(batch.columns()));
    let rows = rows.map_err(|error| Error::Rows(error.into()))?;
    Ok(rows.iter().map(|row| xxh3_64(row.data())).collect())
}

/// Identifies what digests depend on besides the files: the columns that are read, the zone in which they are
/// read, and Arrow's row format.
pub fn version(columns: &[&Column], zone: &str) -> u64 {
    let columns = columns.iter().map(|column| format!("{} {}", column.name, column.data_type));
    xxh3_64(format!("{ARROW_VERSION} {zone} {}", Vec::from_iter(columns).join(",")).as_bytes())
}
