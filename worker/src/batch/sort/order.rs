//! Finds the sorted order of rows in memory.
//!
//! Numbers and short strings have a way of their own. Other keys are encoded so that they compare as bytes.
//! Most of those bytes are the same in all rows, such as the high bytes of numbers. The first ones that differ
//! are packed with the row number into one integer, and the sort compares only those integers.

use std::sync::Arc;

use arrow::{
    array::RecordBatch,
    datatypes::Schema,
    row::{RowConverter, Rows, SortField},
};
use datafusion::{error::Result, physical_expr::LexOrdering};

use super::integers;
use crate::batch::keys::columns;

/// The key bytes that fit beside a row number in a `u128`.
const PACKED_BYTES: usize = 12;
/// Bytes that differ are sought this far into the key.
const EXAMINED_BYTES: usize = 64;
/// Fewer rows than this that tie in their packed bytes are compared as a whole.
const REPACKED_ROWS_MIN: usize = 8;

/// Returns the numbers of the rows, counted across the batches, in sorted order. Rows with equal keys keep
/// their order.
pub fn sorted_rows(batches: &[RecordBatch], ordering: &LexOrdering) -> Result<Vec<u32>> {
    let Some(first) = batches.first() else { return Ok(Vec::new()) };
    let (expressions, options): (Vec<_>, Vec<_>) =
        ordering.iter().map(|key| (Arc::clone(&key.expr), key.options)).unzip();
    let columns = batches.iter().map(|batch| columns(&expressions, batch)).collect::<Result<Vec<_>>>()?;
    if let Some(rows) = integers::sorted_rows(&columns, &options) {
        return Ok(rows);
    }
    let converter = RowConverter::new(sort_fields(ordering, first.schema_ref())?)?;
    let mut keys = converter.empty_rows(batches.iter().map(RecordBatch::num_rows).sum(), 0);
    for columns in columns {
        converter.append(&mut keys, &columns)?;
    }
    let (positions, is_whole_key) = differing_bytes(&keys);
    let pack = |(row, key): (usize, &[u8])| {
        let mut bytes = [0; size_of::<u128>()];
        for (byte, position) in bytes.iter_mut().zip(&positions) {
            *byte = key.get(*position).copied().unwrap_or(0);
        }
        u128::from_be_bytes(bytes) | row as u128
    };
    let mut packed: Vec<u128> = keys.iter().map(|key| key.data()).enumerate().map(pack).collect();
    integers::sort(&mut packed, batches.len());
    if !is_whole_key {
        break_ties(&mut packed, &keys, positions.last().map_or(0, |last| last + 1));
    }
    Ok(packed.iter().map(|packed| *packed as u32).collect())
}

/// Sorts the rows that are equal in their packed bytes, which end before byte `from` of the key. Packing the
/// next bytes reads each key once, where comparing would miss the cache for each comparison.
fn break_ties(packed: &mut [u128], keys: &Rows, from: usize) {
    for tied in packed.chunk_by_mut(|a, b| a >> u32::BITS == b >> u32::BITS).filter(|tied| tied.len() > 1) {
        if tied.len() < REPACKED_ROWS_MIN || from >= EXAMINED_BYTES {
            tied.sort_by_key(|packed| keys.row(*packed as u32 as usize));
            continue;
        }
        let mut has_more = false;
        for packed in tied.iter_mut() {
            let rest = keys.row(*packed as u32 as usize).data().get(from..).unwrap_or_default();
            let mut bytes = [0; size_of::<u128>()];
            match rest.first_chunk::<PACKED_BYTES>() {
                Some(next) => bytes[..PACKED_BYTES].copy_from_slice(next),
                None => bytes[..rest.len()].copy_from_slice(rest),
            }
            *packed = u128::from_be_bytes(bytes) | u128::from(*packed as u32);
            has_more |= rest.len() > PACKED_BYTES;
        }
        tied.sort_unstable();
        if has_more {
            break_ties(tied, keys, from + PACKED_BYTES);
        }
    }
}

/// Describes how each key is encoded.
pub fn sort_fields(ordering: &LexOrdering, schema: &Schema) -> Result<Vec<SortField>> {
    ordering
        .iter()
        .map(|key| Ok(SortField::new_with_options(key.expr.data_type(schema)?, key.options)))
        .collect()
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
