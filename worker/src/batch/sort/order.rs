//! Finds the sorted order of rows in memory.
//!
//! Keys are encoded so that they compare as bytes. Most of those bytes are the same in all rows, such as the
//! high bytes of numbers. The first ones that differ are packed with the row number into one integer, and
//! the sort compares only those integers.

use arrow::{
    array::{RecordBatch, UInt32Array},
    row::{RowConverter, Rows, SortField},
};
use datafusion::{error::Result, physical_expr::LexOrdering};

/// The key bytes that fit beside a row number in a `u128`.
const PACKED_BYTES: usize = 12;
/// Bytes that differ are sought this far into the key.
const EXAMINED_BYTES: usize = 64;

/// Returns the row numbers in sorted order. Rows with equal keys keep their order.
pub fn sorted_rows(batch: &RecordBatch, ordering: &LexOrdering) -> Result<UInt32Array> {
    let keys = encode(batch, ordering)?;
    let (positions, is_whole_key) = differing_bytes(&keys);
    let pack = |(row, key): (usize, &[u8])| {
        let mut bytes = [0; size_of::<u128>()];
        for (byte, position) in bytes.iter_mut().zip(&positions) {
            *byte = key.get(*position).copied().unwrap_or(0);
        }
        u128::from_be_bytes(bytes) | row as u128
    };
    let mut packed: Vec<u128> = keys.iter().map(|key| key.data()).enumerate().map(pack).collect();
    packed.sort_unstable();
    if !is_whole_key {
        for tied in packed.chunk_by_mut(|a, b| a >> u32::BITS == b >> u32::BITS) {
            tied.sort_by_key(|packed| keys.row(*packed as u32 as usize));
        }
    }
    Ok(UInt32Array::from_iter_values(packed.into_iter().map(|packed| packed as u32)))
}

fn encode(batch: &RecordBatch, ordering: &LexOrdering) -> Result<Rows> {
    let (mut fields, mut columns) = (Vec::new(), Vec::new());
    for key in ordering {
        let column = key.expr.evaluate(batch)?.into_array(batch.num_rows())?;
        fields.push(SortField::new_with_options(column.data_type().clone(), key.options));
        columns.push(column);
    }
    Ok(RowConverter::new(fields)?.convert_columns(&columns)?)
}

/// Returns the first positions at which keys differ, and whether there are no others. A short key counts as
/// padded with zeros, which keeps the order because no key is a prefix of another.
fn differing_bytes(keys: &Rows) -> (Vec<usize>, bool) {
    let (mut all, mut any) = ([u8::MAX; EXAMINED_BYTES], [0; EXAMINED_BYTES]);
    let (mut shortest, mut longest) = (usize::MAX, 0);
    for key in keys {
        let key = key.data();
        (shortest, longest) = (shortest.min(key.len()), longest.max(key.len()));
        for ((all, any), byte) in all.iter_mut().zip(&mut any).zip(key) {
            *all &= byte;
            *any |= byte;
        }
    }
    let differs = |at: &usize| *at >= shortest || all[*at] != any[*at];
    let mut positions: Vec<usize> = (0..longest.min(EXAMINED_BYTES)).filter(differs).collect();
    let is_whole_key = longest <= EXAMINED_BYTES && positions.len() <= PACKED_BYTES;
    positions.truncate(PACKED_BYTES);
    (positions, is_whole_key)
}
