//! An input batch of the asynchronous lookup join while it waits for its lookup results.

use std::{collections::HashMap, sync::Arc};

use arrow::{
    array::{ArrayRef, RecordBatch, UInt32Array},
    compute::{take, take_record_batch},
    row::{OwnedRow, RowConverter},
};
use datafusion::error::Result;
use tokio::time::Instant;

use super::{
    cache::Found,
    plan::{BATCH_MATCHES, LookupMatches},
    table::validity,
};
use crate::own_bytes::batch_bytes;

/// The progress of a batch's lookup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// The request has not been sent.
    New,
    /// The request with this id is in flight.
    Requested(u64),
    /// Every key has a result.
    Complete,
}

/// A queued batch with its distinct keys and their results so far.
#[derive(Clone)]
pub struct PendingBatch {
    pub rows: RecordBatch,
    /// For each row, the index of its key; `None` if the key contains a NULL and cannot match.
    key_indices: Vec<Option<u32>>,
    /// The distinct keys of the batch.
    pub keys: Vec<ArrayRef>,
    /// The lookup of each distinct key.
    pub lookups: Vec<KeyLookup>,
    pub stage: Stage,
    /// The number of retries so far.
    pub retries: u32,
    /// When the lookup times out, including its retries.
    pub deadline: Instant,
    pub bytes: usize,
}

/// A distinct key and its lookup result.
#[derive(Clone)]
pub struct KeyLookup {
    /// The key in Arrow's row format.
    pub key: Arc<[u8]>,
    /// `None` until the result is known; empty for a miss.
    pub found: Option<Found>,
}

impl KeyLookup {
    fn is_miss(&self) -> bool {
        self.found.as_ref().is_some_and(|found| found.is_empty())
    }
}

impl PendingBatch {
    /// Prepares `rows` for a lookup by deduplicating their `keys`.
    pub fn new(
        rows: RecordBatch,
        keys: &[ArrayRef],
        encoder: &RowConverter,
        deadline: Instant,
    ) -> Result<Self> {
        let encoded = encoder.convert_columns(keys)?;
        let valid = validity(keys);
        let (mut positions, mut firsts, mut lookups) = (HashMap::new(), Vec::new(), Vec::new());
        let mut key_indices = Vec::with_capacity(rows.num_rows());
        for (row, key) in encoded.iter().enumerate() {
            if valid.as_ref().is_some_and(|valid| valid.is_null(row)) {
                key_indices.push(None);
                continue;
            }
            let position = *positions.entry(key).or_insert_with(|| {
                firsts.push(row as u32);
                lookups.push(KeyLookup { key: key.as_ref().into(), found: None });
                firsts.len() as u32 - 1
            });
            key_indices.push(Some(position));
        }
        let firsts = UInt32Array::from(firsts);
        let keys = keys.iter().map(|values| Ok(take(values, &firsts, None)?)).collect::<Result<_>>()?;
        let bytes = batch_bytes(&rows);
        Ok(Self { rows, key_indices, keys, lookups, stage: Stage::New, retries: 0, deadline, bytes })
    }

    /// Returns the indices of the keys that have no result yet.
    pub fn unknown(&self) -> UInt32Array {
        let unknown = self.lookups.iter().enumerate().filter(|(_, lookup)| lookup.found.is_none());
        unknown.map(|(position, _)| position as u32).collect()
    }

    /// Removes as many rows as fill a batch of output. Returns them, their matches, and the table rows that
    /// those index.
    pub fn take_matches(&mut self) -> (RecordBatch, LookupMatches, Vec<&OwnedRow>) {
        let mut table: Vec<&OwnedRow> = Vec::new();
        let mut ranges = vec![None; self.lookups.len()];
        let mut pairs = LookupMatches::default();
        let mut count = 0;
        while count < self.key_indices.len() && pairs.found.len() < BATCH_MATCHES {
            if let Some(key) = self.key_indices[count] {
                let lookup = &self.lookups[key as usize];
                let (start, end) = *ranges[key as usize].get_or_insert_with(|| {
                    let start = table.len() as u32;
                    table.extend(lookup.found.iter().flat_map(|found| found.iter()));
                    (start, table.len() as u32)
                });
                pairs.found.extend(start..end);
                pairs.input_rows.resize(pairs.found.len(), count as u32);
            }
            count += 1;
        }
        self.key_indices.drain(..count);
        let rows = self.rows.slice(0, count);
        self.rows = self.rows.slice(count, self.key_indices.len());
        (rows, pairs, table)
    }

    /// Splits the batch into rows that are ready and rows that wait for a retry. With `in_order`, all rows
    /// from the first miss onwards wait. Returns `None` if there was no miss.
    pub fn split_for_retry(&self, in_order: bool) -> Result<Option<(Self, Self)>> {
        let is_miss =
            |row: &usize| self.key_indices[*row].is_some_and(|key| self.lookups[key as usize].is_miss());
        let all = 0..self.key_indices.len();
        let Some(first) = all.clone().find(is_miss) else { return Ok(None) };
        let waits = |row: &usize| if in_order { *row >= first } else { is_miss(row) };
        let (waiting, ready): (Vec<usize>, Vec<usize>) = all.partition(waits);
        let mut again = self.part(&waiting)?;
        for lookup in again.lookups.iter_mut().filter(|lookup| lookup.is_miss()) {
            lookup.found = None;
        }
        (again.stage, again.retries) = (Stage::New, self.retries + 1);
        Ok(Some((self.part(&ready)?, again)))
    }

    fn part(&self, rows: &[usize]) -> Result<Self> {
        let positions: UInt32Array = rows.iter().map(|row| *row as u32).collect();
        let key_indices = rows.iter().map(|row| self.key_indices[*row]).collect();
        let rows = take_record_batch(&self.rows, &positions)?;
        let bytes = batch_bytes(&rows);
        Ok(Self { rows, key_indices, bytes, ..self.clone() })
    }
}
