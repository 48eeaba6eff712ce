//! Evaluates, hashes and compares the keys of joins and groups.

use arrow::{
    array::{Array as _, ArrayRef, BooleanArray, RecordBatch, make_comparator},
    buffer::BooleanBuffer,
    compute::{SortOptions, kernels::cmp::not_distinct},
};
use datafusion::{
    common::hash_utils::{RandomState, create_hashes},
    error::Result,
    physical_expr::PhysicalExprRef,
};
use thalweg_plan::canonical_floats::canonical_keys;

use crate::packed_keys::GOLDEN_RATIO;

/// Evaluates expressions to columns.
pub fn columns(expressions: &[PhysicalExprRef], batch: &RecordBatch) -> Result<Vec<ArrayRef>> {
    expressions.iter().map(|expression| expression.evaluate(batch)?.into_array(batch.num_rows())).collect()
}

/// Evaluates keys. Equal floats get equal bits.
pub fn evaluate(keys: &[PhysicalExprRef], batch: &RecordBatch) -> Result<Vec<ArrayRef>> {
    canonical_keys(&columns(keys, batch)?)
}

/// Hashes each row's key. The high bits are independent for each `salt`, and of the hash of an exchange.
pub fn hashes(keys: &[ArrayRef], salt: u64) -> Result<Vec<u64>> {
    let mut hashes = vec![0; keys.first().map_or(0, |key| key.len())];
    create_hashes(keys, &RandomState::with_seed(GOLDEN_RATIO), &mut hashes)?;
    let salt = salt.wrapping_mul(GOLDEN_RATIO);
    for hash in &mut hashes {
        let mixed = (*hash ^ salt).wrapping_mul(GOLDEN_RATIO);
        *hash = (mixed ^ (mixed >> 32)).wrapping_mul(GOLDEN_RATIO);
    }
    Ok(hashes)
}

/// Compares two columns row by row. NULL equals NULL.
pub fn same(left: &ArrayRef, right: &ArrayRef) -> Result<BooleanArray> {
    if !left.data_type().is_nested() {
        return Ok(not_distinct(left, right)?);
    }
    let compare = make_comparator(left, right, SortOptions::default())?;
    Ok(BooleanArray::new(BooleanBuffer::collect_bool(left.len(), |row| compare(row, row).is_eq()), None))
}
