//! An immutable in-memory copy of a lookup table, indexed by the join key.

use arrow::{
    array::{Array as _, ArrayRef, RecordBatch, make_comparator},
    buffer::NullBuffer,
    compute::{SortOptions, concat_batches},
    datatypes::SchemaRef,
};
use datafusion::{
    error::{DataFusionError, Result},
    physical_expr::PhysicalExpr,
};

use std::{cmp::Ordering, sync::Arc};

use super::plan::{BATCH_MATCHES, LookupMatches};
use crate::{evaluate::keys::evaluated, state::key_group::hashes};

/// Ends a bucket's chain.
const NONE: u32 = u32::MAX;

/// A chained hash table over one record batch.
pub struct LookupTable {
    pub rows: RecordBatch,
    keys: Vec<ArrayRef>,
    /// The first row of each bucket. The length is a power of two.
    first: Vec<u32>,
    /// For each row, the next row in its bucket.
    next: Vec<u32>,
    hashes: Vec<u64>,
}

impl LookupTable {
    /// Indexes `batches` by `keys`. Rows with a NULL in their key never match.
    pub fn new(schema: &SchemaRef, batches: &[RecordBatch], keys: &[Arc<dyn PhysicalExpr>]) -> Result<Self> {
        let rows = concat_batches(schema, batches)?;
        let count = rows.num_rows();
        if u32::try_from(count).is_err() {
            return Err(DataFusionError::ResourcesExhausted(format!(
                "a table of {count} rows is too large to be looked up"
            )));
        }
        let keys = evaluated(keys, &rows)?;
        let valid = validity(&keys);
        let hashes = hashes(&keys, count)?;
        let mut first = vec![NONE; (count * 2).next_power_of_two().max(16)];
        let mut next = vec![NONE; count];
        // Insert in reverse, so that each chain lists its rows in table order.
        for row in (0..count).rev() {
            if valid.as_ref().is_none_or(|valid| valid.is_valid(row)) {
                let bucket = hashes[row] as usize & (first.len() - 1);
                next[row] = std::mem::replace(&mut first[bucket], row as u32);
            }
        }
        Ok(Self { rows, keys, first, next, hashes })
    }

    /// Returns the matches of as many rows of `keys` as fill a batch, and the number of those rows.
    pub fn find(&self, keys: &[ArrayRef], rows: usize) -> Result<(LookupMatches, usize)> {
        let mut pairs = LookupMatches::default();
        let valid = validity(keys);
        let compare = keys.iter().zip(&self.keys);
        let compare = compare.map(|(wanted, own)| Ok(make_comparator(wanted, own, SortOptions::default())?));
        let compare = compare.collect::<Result<Vec<_>>>()?;
        for (row, hash) in hashes(keys, rows)?.into_iter().enumerate() {
            if pairs.found.len() >= BATCH_MATCHES {
                return Ok((pairs, row));
            }
            if valid.as_ref().is_some_and(|valid| valid.is_null(row)) {
                continue;
            }
            let mut at = self.first[hash as usize & (self.first.len() - 1)];
            while at != NONE {
                let own = at as usize;
                if self.hashes[own] == hash && compare.iter().all(|c| c(row, own) == Ordering::Equal) {
                    pairs.input_rows.push(row as u32);
                    pairs.found.push(at);
                }
                at = self.next[own];
            }
        }
        Ok((pairs, rows))
    }

    /// Returns the memory used by the rows and the index.
    pub fn bytes(&self) -> usize {
        let numbers = (self.first.len() + self.next.len()) * size_of::<u32>();
        self.rows.get_array_memory_size() + numbers + self.hashes.len() * size_of::<u64>()
    }
}

/// Returns a mask of the rows that have no NULL in their key. `None` means all rows.
pub fn validity(keys: &[ArrayRef]) -> Option<NullBuffer> {
    keys.iter().fold(None, |valid, key| NullBuffer::union(valid.as_ref(), key.logical_nulls().as_ref()))
}
