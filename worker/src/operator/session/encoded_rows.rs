//! Rows as the bytes that keyed state stores.

use arrow::{
    array::{ArrayRef, BinaryArray},
    datatypes::Fields,
};
use datafusion::error::Result;
use smallvec::SmallVec;
use thalweg_cep::recognize::{decode_keys, encode_keys};

use crate::{library::engine_error, state::heap::heap_bytes};

const LENGTH_BYTES: usize = size_of::<u32>();
const INLINE_BYTES: usize = 32;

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
pub struct EncodedRows(SmallVec<u8, INLINE_BYTES>);

impl EncodedRows {
    /// Creates a list of one row.
    pub fn of(row: &[u8]) -> Self {
        let mut rows = Self::zeroed(LENGTH_BYTES + row.len());
        write_row(row, &mut &mut rows.0[..]);
        rows
    }

    fn zeroed(bytes: usize) -> Self {
        Self(match bytes <= INLINE_BYTES {
            true => SmallVec::from(&[0; INLINE_BYTES][..bytes]),
            false => SmallVec::from_vec(vec![0; bytes]),
        })
    }

    pub fn from_bytes(bytes: &[u8]) -> Self {
        Self(SmallVec::from(bytes))
    }

    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    pub fn append(&mut self, other: Self) {
        match self.0.is_empty() {
            true => *self = other,
            false => self.0.extend(&other.0),
        }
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
            list.end += LENGTH_BYTES + row.len();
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

/// The input rows of all runs in order of arrival, so that no list has to grow a row at a time.
#[derive(Default)]
pub struct RowBuffer {
    bytes: Vec<u8>,
    /// The run and the length of each row.
    rows: Vec<(u32, u32)>,
}

impl RowBuffer {
    /// Appends the result of [`encode`].
    pub fn extend(&mut self, rows: &BinaryArray, runs: &[usize]) {
        self.bytes.extend_from_slice(rows.value_data());
        self.rows.extend(
            runs.iter().zip(rows.offsets().lengths()).map(|(run, length)| (*run as u32, length as u32)),
        );
    }

    /// Returns a list for each run.
    pub fn by_run(&self, run_count: usize) -> Vec<EncodedRows> {
        let mut sizes = vec![0; run_count];
        self.rows.iter().for_each(|(run, length)| sizes[*run as usize] += LENGTH_BYTES + *length as usize);
        let mut lists = Vec::from_iter(sizes.into_iter().map(EncodedRows::zeroed));
        let mut unwritten = Vec::from_iter(lists.iter_mut().map(|list| &mut list.0[..]));
        let mut start = 0;
        for (run, length) in &self.rows {
            write_row(&self.bytes[start..][..*length as usize], &mut unwritten[*run as usize]);
            start += *length as usize;
        }
        lists
    }

    pub fn bytes(&self) -> usize {
        self.bytes.len() + size_of_val(&self.rows[..])
    }
}

/// Fills the front of `unwritten` and removes it.
fn write_row(row: &[u8], unwritten: &mut &mut [u8]) {
    let (front, rest) = std::mem::take(unwritten).split_at_mut(LENGTH_BYTES + row.len());
    front[..LENGTH_BYTES].copy_from_slice(&(row.len() as u32).to_le_bytes());
    front[LENGTH_BYTES..].copy_from_slice(row);
    *unwritten = rest;
}
