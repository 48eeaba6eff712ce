//! Rows as the bytes that keyed state stores.

use arrow::{
    array::{ArrayRef, BinaryArray},
    datatypes::Fields,
};
use datafusion::error::Result;
use smallvec::SmallVec;
use thalweg_cep::recognize::{decode_keys, encode_keys};

use crate::{library::engine_error, state::heap::heap_bytes};

/// Encodes each row of `columns` as one value.
pub fn encode(columns: &[ArrayRef], rows: usize) -> Result<BinaryArray> {
    encode_keys(columns, rows).map_err(engine_error)
}

/// Returns the columns of encoded rows.
pub fn decode<'a>(fields: &Fields, rows: impl Iterator<Item = &'a [u8]>) -> Result<Vec<ArrayRef>> {
    decode_keys(fields, rows).map_err(engine_error)
}

/// A list of encoded rows, each after its length as a little-endian `u32`.
#[derive(Clone, Default)]
pub struct EncodedRows(SmallVec<[u8; 32]>);

impl EncodedRows {
    /// Creates a list of one row.
    pub fn of(row: &[u8]) -> Self {
        let mut rows = Self(SmallVec::with_capacity(size_of::<u32>() + row.len()));
        rows.push(row);
        rows
    }

    pub fn from_bytes(bytes: &[u8]) -> Self {
        Self(SmallVec::from_slice(bytes))
    }

    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    pub fn push(&mut self, row: &[u8]) {
        self.0.extend_from_slice(&(row.len() as u32).to_le_bytes());
        self.0.extend_from_slice(row);
    }

    pub fn append(&mut self, other: &Self) {
        if self.0.is_empty() {
            self.0.reserve_exact(other.0.len());
        }
        self.0.extend_from_slice(&other.0);
    }

    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = self.bytes();
        std::iter::from_fn(move || {
            let (length, after) = rest.split_first_chunk()?;
            rest = after;
            rest.split_off(..u32::from_le_bytes(*length) as usize)
        })
    }

    /// Divides the rows into lists that end with the row that reaches `bytes`.
    pub fn split(&self, bytes: usize) -> Vec<Self> {
        let mut lists = Vec::new();
        let mut list = 0..0;
        for row in self.iter() {
            list.end += size_of::<u32>() + row.len();
            if list.len() >= bytes || list.end == self.0.len() {
                lists.push(Self::from_bytes(&self.0[list.clone()]));
                list.start = list.end;
            }
        }
        lists
    }

    pub fn heap_bytes(&self) -> usize {
        if self.0.spilled() { heap_bytes(self.0.capacity()) } else { 0 }
    }
}
