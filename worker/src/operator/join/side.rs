//! The state of one side of a join: columnar rows, chained into a linked list per key.
//!
//! A row's weight is its multiplicity in the changelog; a negative weight retracts it. A tombstone is a
//! deleted row that stays linked to hide its copy on disk. `EntryBatch` carries rows with their metadata. The
//! state log (`log`) records changes for incremental checkpoints.

use std::{collections::HashMap, ops::Range, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, BooleanArray, Int64Array, RecordBatch, RecordBatchOptions, UInt32Array},
    compute::filter_record_batch,
    datatypes::SchemaRef,
};
use datafusion::{common::plan_err, error::Result, physical_expr::PhysicalExpr};
use thalweg_plan::stream::changelog::{is_updating, with_weight, without_weight};

use super::{
    disk_state::SpilledSide,
    row_index::{KeysAndHashes, RowIndex},
};
use crate::{
    operator::changelog::{self, Weights},
    state::{
        StateChunk,
        disk_multimap::EntryBatch,
        key_group::{KeyGroup, hashes, key_groups},
        key_table::KeyTable,
        row_store::RowStore,
        state_log::StateLog,
        ttl::StateTtl,
    },
};

/// Ends a linked list.
pub(super) const NONE: u32 = u32::MAX;

/// A search that passes this many rows of one key makes the side index its rows.
const WALK_MAX: usize = 64;

/// The row store is compacted when dead rows outnumber live rows by more than this.
const COMPACTION_SLACK: usize = 16 << 10;

/// The stored rows of one join input. A row is dead when its weight is zero.
pub struct SideRows {
    /// The side's equality keys.
    pub keys: Vec<Arc<dyn PhysicalExpr>>,
    pub log: StateLog,
    /// The input schema without the weight column.
    pub schema: SchemaRef,
    pub(super) updating: bool,
    pub(super) rows: RowStore,
    /// For each key, the first row of its list.
    first: Vec<u32>,
    /// For each row, the next row with the same key.
    next: Vec<u32>,
    /// `None` while all searches are short.
    index: Option<RowIndex>,
    /// The key id of each row.
    pub(super) key_of: Vec<u32>,
    /// The weight of each row. Empty for an insert-only side that does not spill.
    pub(super) weights: Vec<i64>,
    /// Identifies each row within its key: by its hash on an updating side, otherwise by a sequence number.
    /// Empty for an insert-only side that does not spill.
    pub(super) hashes: Vec<u64>,
    /// The total weight of each key's rows.
    pub(super) totals: Vec<i64>,
    /// The match count of each row. Empty unless the join has a filter and emits this side's rows on their
    /// own.
    pub match_counts: Vec<i64>,
    counts_matches: bool,
    pub(super) live: usize,
    /// The last update time of each row; empty without a state TTL.
    pub(super) changed_ms: Vec<i64>,
    pub(super) expiry: Option<StateTtl>,
    /// `None` if all rows stay in memory.
    pub(super) spilled: Option<SpilledSide>,
}

/// An input batch, prepared for joining.
pub struct Incoming {
    /// The rows that can match, without the weight column.
    pub rows: RecordBatch,
    pub weights: Weights,
    /// The same rows in the input schema, for the state log.
    pub matchable: RecordBatch,
    pub keys: Vec<ArrayRef>,
    /// The hash of each whole row; empty on an insert-only side.
    pub hashes: Vec<u64>,
    /// Rows that cannot match because their key contains a NULL.
    pub null_key_rows: Option<(RecordBatch, Weights)>,
}

impl SideRows {
    /// Creates an empty side. With `counts_matches`, it keeps a match count for each row.
    pub fn new(
        table: u16,
        keys: Vec<Arc<dyn PhysicalExpr>>,
        input: &SchemaRef,
        counts_matches: bool,
    ) -> Self {
        let schema = without_weight(input);
        Self {
            keys,
            log: StateLog::new(table),
            updating: is_updating(input),
            rows: RowStore::new(Arc::clone(&schema)),
            schema,
            first: Vec::new(),
            next: Vec::new(),
            index: None,
            key_of: Vec::new(),
            weights: Vec::new(),
            hashes: Vec::new(),
            totals: Vec::new(),
            match_counts: Vec::new(),
            counts_matches,
            live: 0,
            changed_ms: Vec::new(),
            expiry: None,
            spilled: None,
        }
    }

    /// Deletes expired rows if a sweep is due. Their results are not retracted.
    pub fn sweep_expired(&mut self) -> Result<()> {
        let Some(oldest_ms) = self.expiry.as_mut().and_then(StateTtl::look) else { return Ok(()) };
        if self.spilled.is_some() {
            self.expire_in_memory(oldest_ms);
            return Ok(());
        }
        let mut live = self.live_rows();
        live.retain(|row| self.changed_ms[*row as usize] > oldest_ms);
        if live.len() == self.live {
            return Ok(());
        }
        self.keep(&live)?;
        self.live = live.len();
        self.totals.fill(0);
        for (row, key) in self.key_of.iter().enumerate() {
            self.totals[*key as usize] += self.weights.get(row).copied().unwrap_or(1);
        }
        self.log.clear();
        if self.updating { self.rewrite_log() } else { Ok(()) }
    }

    /// Returns whether the input can contain retractions.
    pub fn is_updating(&self) -> bool {
        self.updating
    }

    /// Evaluates the side's equality keys on `rows`.
    pub fn keys_of(&self, rows: &RecordBatch) -> Result<Vec<ArrayRef>> {
        keys_of(&self.keys, rows)
    }

    /// Evaluates the keys of a batch and, unless `nulls_equal`, sets aside the rows with a NULL key.
    pub fn incoming(&self, batch: &RecordBatch, nulls_equal: bool) -> Result<Incoming> {
        let (rows, weights) = changelog::split(batch)?;
        let keys = self.keys_of(&rows)?;
        let mut valid = None;
        if !nulls_equal {
            for key in &keys {
                valid = arrow::buffer::NullBuffer::union(valid.as_ref(), key.logical_nulls().as_ref());
            }
        }
        let Some(valid) = valid.filter(|valid| valid.null_count() > 0) else {
            let hashes = self.hashes_of(&rows)?;
            return Ok(Incoming {
                rows,
                weights,
                matchable: batch.clone(),
                keys,
                hashes,
                null_key_rows: None,
            });
        };
        let mask = BooleanArray::new(valid.into_inner(), None);
        let without = changelog::split(&filter_record_batch(batch, &arrow::compute::not(&mask)?)?)?;
        let matchable = filter_record_batch(batch, &mask)?;
        let (rows, weights) = changelog::split(&matchable)?;
        let (keys, hashes) = (self.keys_of(&rows)?, self.hashes_of(&rows)?);
        Ok(Incoming { rows, weights, matchable, keys, hashes, null_key_rows: Some(without) })
    }

    fn hashes_of(&self, rows: &RecordBatch) -> Result<Vec<u64>> {
        if self.updating { hashes(rows.columns(), rows.num_rows()) } else { Ok(Vec::new()) }
    }

    /// Grows the per-key vectors to hold `keys` keys.
    pub fn resize(&mut self, keys: usize) {
        if keys > self.first.len() {
            self.first.resize(keys, NONE);
            self.totals.resize(keys, 0);
            self.spilled.iter_mut().for_each(|spilled| spilled.resize(keys));
        }
    }

    /// Iterates over the live in-memory rows of `key`.
    pub fn with_key(&self, key: usize) -> impl Iterator<Item = u32> + '_ {
        self.live_from(self.first[key])
    }

    /// Iterates over the live in-memory rows of a key, from `row` on.
    pub fn live_from(&self, row: u32) -> impl Iterator<Item = u32> + '_ {
        self.linked_from(row).filter(|row| self.weights.get(*row as usize) != Some(&0))
    }

    /// Iterates over the in-memory rows of `key`, including tombstones for rows on disk.
    pub(super) fn linked(&self, key: usize) -> impl Iterator<Item = u32> + '_ {
        self.linked_from(self.first[key])
    }

    fn linked_from(&self, mut at: u32) -> impl Iterator<Item = u32> + '_ {
        std::iter::from_fn(move || {
            let row = at;
            (row != NONE).then(|| {
                at = self.next[row as usize];
                row
            })
        })
    }

    /// Returns the multiplicity of a stored row.
    pub fn weight(&self, row: u32) -> i64 {
        self.weights.get(row as usize).copied().unwrap_or(1)
    }

    /// Returns the total weight of the rows of `key`.
    pub fn total(&self, key: usize) -> i64 {
        self.totals[key]
    }

    /// Gathers the columns of the given rows.
    pub fn take(&self, rows: &[u32]) -> Result<Vec<ArrayRef>> {
        self.rows.take(rows)
    }

    /// Applies insertions and retractions. `match_counts` has the match count of each incoming row, or is
    /// empty.
    pub fn apply(&mut self, incoming: &Incoming, keys: &[usize], match_counts: &[i64]) -> Result<()> {
        let rows = incoming.rows.num_rows();
        for (row, key) in keys.iter().enumerate() {
            self.totals[*key] += changelog::weight(&incoming.weights, row);
        }
        if !self.updating {
            let (weights, numbers) = match &mut self.spilled {
                None => (Vec::new(), Vec::new()),
                Some(spilled) => (vec![1; rows], spilled.allocate_ids(rows)),
            };
            let match_counts = match_counts.to_vec();
            let kept = EntryBatch { numbers, weights, match_counts, ..EntryBatch::default() };
            return self.append(&incoming.rows, kept, keys);
        }
        let mut added: Vec<u32> = Vec::with_capacity(rows);
        let mut weights = Vec::with_capacity(rows);
        for (row, key) in keys.iter().enumerate() {
            let (weight, hash) = (changelog::weight(&incoming.weights, row), incoming.hashes[row]);
            let rest = self.add_weight(*key, hash, weight, match_counts.get(row).copied());
            if rest != 0 {
                added.push(row as u32);
                weights.push(rest);
            }
        }
        // Equal rows share one LSM entry. In memory they can stay apart unless one retracts another: a later
        // match would emit both, the retraction first.
        if self.spilled.is_some() || weights.iter().any(|weight| *weight < 0) {
            merge_equal(&mut added, &mut weights, |row| (keys[row], incoming.hashes[row]));
        }
        if added.is_empty() {
            return Ok(());
        }
        let match_counts = added.iter().filter_map(|row| match_counts.get(*row as usize).copied()).collect();
        let own_keys: Vec<usize> = added.iter().map(|row| keys[*row as usize]).collect();
        let numbers = added.iter().map(|row| incoming.hashes[*row as usize]).collect();
        let rows = match added.len() == rows {
            true => incoming.rows.clone(),
            false => changelog::take_rows(&incoming.rows, &UInt32Array::from(added))?,
        };
        self.append(&rows, EntryBatch { numbers, weights, match_counts, ..EntryBatch::default() }, &own_keys)
    }

    /// Adds `weight` to the stored copies of a row, and returns the part that none has taken. Rows of one key
    /// are considered equal if their 64-bit hashes are.
    fn add_weight(&mut self, key: usize, hash: u64, mut weight: i64, match_count: Option<i64>) -> i64 {
        while weight != 0
            && let Some((before, row)) = self.find(key, hash)
        {
            let stored = self.weights[row as usize];
            let may_have_copies = self.spilled.is_none() && stored > 0;
            let taken = if may_have_copies { weight.max(-stored) } else { weight };
            self.change_weight(key, before, row as usize, taken, match_count);
            weight -= taken;
        }
        weight
    }

    /// Returns the row before the newest linked copy of a row, and that copy.
    pub(super) fn find(&mut self, key: usize, hash: u64) -> Option<(u32, u32)> {
        if self.index.is_none() {
            let (mut before, mut at) = (NONE, self.first[key]);
            for _ in 0..WALK_MAX {
                if at == NONE || self.hashes[at as usize] == hash {
                    return (at != NONE).then_some((before, at));
                }
                (before, at) = (at, self.next[at as usize]);
            }
            self.index = Some(self.build_index());
        }
        self.index
            .as_ref()?
            .find((key as u32, hash), KeysAndHashes { keys: &self.key_of, hashes: &self.hashes })
    }

    fn build_index(&self) -> RowIndex {
        let linked: Vec<u32> = (0..self.first.len()).flat_map(|key| self.linked(key)).collect();
        let (mut index, rows) =
            (RowIndex::default(), KeysAndHashes { keys: &self.key_of, hashes: &self.hashes });
        linked.into_iter().rev().for_each(|row| index.insert(row, self.next[row as usize], rows));
        index
    }

    /// Adds `weight` to the row that is linked after `before`, and unlinks it if nothing remains.
    /// `match_count` is stored with the row if a tombstone is revived.
    fn change_weight(&mut self, key: usize, before: u32, row: usize, weight: i64, match_count: Option<i64>) {
        let was_live = self.weights[row] != 0;
        self.weights[row] += weight;
        if let Some(expiry) = &self.expiry {
            self.changed_ms[row] = expiry.now_ms();
        }
        let is_live = self.weights[row] != 0;
        if !was_live {
            self.live += 1;
            if let (Some(match_count), Some(stored)) = (match_count, self.match_counts.get_mut(row)) {
                *stored = match_count;
            }
        }
        if !is_live {
            self.live -= 1;
        }
        let stays = match &mut self.spilled {
            None => is_live,
            Some(spilled) => spilled.mark_changed(row, key, was_live, is_live),
        };
        if !stays {
            if let Some(index) = &mut self.index {
                index.remove(
                    row as u32,
                    self.next[row],
                    KeysAndHashes { keys: &self.key_of, hashes: &self.hashes },
                );
            }
            match before {
                NONE => self.first[key] = self.next[row],
                before => self.next[before as usize] = self.next[row],
            }
        }
    }

    /// Stores new rows and counts them as live.
    fn append(&mut self, rows: &RecordBatch, kept: EntryBatch, keys: &[usize]) -> Result<()> {
        let first = self.rows.count();
        let kept = EntryBatch { columns: rows.columns().to_vec(), ..kept };
        self.push_rows(kept, keys)?;
        self.live += keys.len();
        if let Some(spilled) = &mut self.spilled {
            keys.iter().enumerate().for_each(|(at, key)| spilled.mark_added(first + at, *key));
        }
        Ok(())
    }

    /// Appends new or loaded rows to the row store and links them to their keys.
    pub(super) fn push_rows(&mut self, kept: EntryBatch, keys: &[usize]) -> Result<()> {
        let first = self.rows.count();
        self.rows.push(kept.columns, keys.len())?;
        for (at, key) in keys.iter().enumerate() {
            let row = (first + at) as u32;
            self.next.push(std::mem::replace(&mut self.first[*key], row));
            self.key_of.push(*key as u32);
        }
        self.weights.extend_from_slice(&kept.weights);
        self.hashes.extend_from_slice(&kept.numbers);
        if let Some(index) = &mut self.index {
            let rows = KeysAndHashes { keys: &self.key_of, hashes: &self.hashes };
            (first..self.next.len()).for_each(|row| index.insert(row as u32, self.next[row], rows));
        }
        if let Some(expiry) = &self.expiry {
            self.changed_ms.extend_from_slice(&kept.changed_ms);
            self.changed_ms.resize(self.rows.count(), expiry.now_ms());
        }
        if self.counts_matches {
            self.match_counts.extend_from_slice(&kept.match_counts);
        }
        Ok(())
    }

    /// Appends changes to the state log. An insert-only side in memory skips this and snapshots its row store
    /// instead.
    pub fn log_changes(&mut self, changes: RecordBatch) -> Result<()> {
        if let Some(spilled) = &self.spilled {
            // A pending full snapshot (`all_wanted`) makes logging unnecessary.
            if !spilled.rows.all_wanted {
                self.log.push(changes);
            }
            return Ok(());
        }
        if !self.updating {
            return Ok(());
        }
        self.log.push(changes);
        if self.log.is_long(self.live) { self.rewrite_log() } else { Ok(()) }
    }

    /// Adds the new row blocks of an insert-only side in memory to the state log, ahead of a snapshot.
    pub fn prepare_log(&mut self) {
        if !self.updating && self.spilled.is_none() {
            self.rows.seal().iter().for_each(|block| self.log.push(block.clone()));
        }
    }

    /// Registers a restored chunk in the state log, after its rows have been applied. `unstored` means that
    /// this job's checkpoint files do not contain the chunk yet.
    pub fn restored(&mut self, chunk: Arc<StateChunk>, unstored: bool) {
        self.log.restore_or_hold(chunk, unstored && self.spilled.is_none());
        match &mut self.spilled {
            Some(spilled) => spilled.rows.all_wanted |= unstored,
            None => _ = self.rows.seal(),
        }
    }

    /// Refuses restored rows whose keys now belong to another subtask, where their matches will arrive.
    pub fn check_keys(&self, rows: &RecordBatch, groups: u16, own: &Range<KeyGroup>) -> Result<()> {
        if key_groups(&self.keys_of(rows)?, rows.num_rows(), groups)?.iter().all(|group| own.contains(group))
        {
            return Ok(());
        }
        plan_err!(
            "the checkpoint holds the rows of a join under other keys than its condition gives them now: \
             restore with `parallelism.default` set to 1, or start the job without state"
        )
    }

    /// Replaces the state log with the live rows.
    fn rewrite_log(&mut self) -> Result<()> {
        self.log.clear();
        let schema = with_weight(&self.schema);
        for part in self.live_rows().chunks(64 << 10) {
            let mut columns = self.rows.take(part)?;
            columns.push(Arc::new(Int64Array::from_iter_values(part.iter().map(|row| self.weight(*row)))));
            self.log.push(RecordBatch::try_new(Arc::clone(&schema), columns)?);
        }
        Ok(())
    }

    /// Removes dead rows if there are many.
    pub fn compact(&mut self) -> Result<()> {
        if self.rows.count() <= 2 * self.live + COMPACTION_SLACK {
            return Ok(());
        }
        let live = self.live_rows();
        self.keep(&live)
    }

    pub(super) fn keep(&mut self, live: &[u32]) -> Result<()> {
        self.rows.keep(live)?;
        let gather = |values: &mut Vec<i64>| {
            if !values.is_empty() {
                *values = live.iter().map(|row| values[*row as usize]).collect();
            }
        };
        gather(&mut self.weights);
        gather(&mut self.match_counts);
        gather(&mut self.changed_ms);
        if !self.hashes.is_empty() {
            self.hashes = live.iter().map(|row| self.hashes[*row as usize]).collect();
        }
        self.key_of = live.iter().map(|row| self.key_of[*row as usize]).collect();
        self.spilled.iter_mut().for_each(SpilledSide::reset_rows);
        self.link();
        Ok(())
    }

    /// Frees all rows and keys. They still count as live, because they are on disk.
    pub(super) fn free(&mut self) {
        self.rows = RowStore::new(Arc::clone(&self.schema));
        (self.first, self.next, self.index, self.key_of, self.hashes) = Default::default();
        (self.weights, self.totals, self.match_counts, self.changed_ms) = Default::default();
    }

    /// Clears the lists after keys were renumbered. The caller must relink the rows.
    pub(super) fn reset_lists(&mut self, keys: usize) {
        self.first = vec![NONE; keys];
    }

    pub(super) fn link(&mut self) {
        self.first.fill(NONE);
        self.next.clear();
        self.index = None;
        for (row, key) in self.key_of.iter().enumerate() {
            // Dead rows are unlinked, except for tombstones.
            let is_gone = self.weights.get(row) == Some(&0)
                && !self.spilled.as_ref().is_some_and(|spilled| spilled.is_on_disk(row));
            let next =
                if is_gone { NONE } else { std::mem::replace(&mut self.first[*key as usize], row as u32) };
            self.next.push(next);
        }
    }

    /// Interns the keys of all live rows in a new table and switches to its ids.
    pub fn renumber(&mut self, keys: &mut KeyTable) -> Result<()> {
        let live = self.live_rows();
        for part in live.chunks(64 << 10) {
            let options = RecordBatchOptions::new().with_row_count(Some(part.len()));
            let schema = Arc::clone(&self.schema);
            let rows = RecordBatch::try_new_with_options(schema, self.rows.take(part)?, &options)?;
            let numbers = keys.intern(&self.keys_of(&rows)?, rows.num_rows())?;
            part.iter().zip(numbers).for_each(|(row, number)| self.key_of[*row as usize] = *number as u32);
        }
        self.first = vec![NONE; keys.count()];
        self.totals = vec![0; keys.count()];
        for row in live {
            self.totals[self.key_of[row as usize] as usize] += self.weight(row);
        }
        // Dead rows still have old key ids. They are not linked, so any id in range will do.
        self.key_of.iter_mut().for_each(|key| *key = (*key).min(keys.count().saturating_sub(1) as u32));
        self.link();
        Ok(())
    }

    /// Returns the number of live rows, including spilled ones.
    pub fn len(&self) -> usize {
        self.live
    }

    pub(super) fn live_rows(&self) -> Vec<u32> {
        let all = 0..self.rows.count() as u32;
        if self.weights.is_empty() {
            return all.collect();
        }
        all.filter(|row| self.weights[*row as usize] != 0).collect()
    }

    /// Returns the memory used, including the state log.
    pub fn bytes(&self) -> usize {
        let numbers = self.first.capacity() + self.next.capacity() + self.key_of.capacity();
        let wide = self.weights.capacity()
            + self.hashes.capacity()
            + self.totals.capacity()
            + self.changed_ms.capacity()
            + self.match_counts.capacity();
        let spilled = self.spilled.as_ref().map_or(0, SpilledSide::bytes);
        let log = match self.updating || self.spilled.is_some() {
            true => self.log.unshared_bytes(),
            // The log's chunks are the row store's own blocks.
            false => self.rows.count() * size_of::<KeyGroup>(),
        };
        let index = self.index.as_ref().map_or(0, RowIndex::bytes);
        self.rows.bytes() + index + numbers * size_of::<u32>() + wide * size_of::<i64>() + log + spilled
    }
}

/// Evaluates `keys` on `rows`, which may have a trailing weight column.
pub fn keys_of(keys: &[Arc<dyn PhysicalExpr>], rows: &RecordBatch) -> Result<Vec<ArrayRef>> {
    keys.iter().map(|key| key.evaluate(rows)?.into_array(rows.num_rows())).collect()
}

/// Sums the weights of equal rows in the first of them, and removes the rows that are left without weight.
fn merge_equal(rows: &mut Vec<u32>, weights: &mut Vec<i64>, identity: impl Fn(usize) -> (usize, u64)) {
    let mut first = HashMap::new();
    for (at, row) in rows.iter().enumerate() {
        let weight = std::mem::take(&mut weights[at]);
        weights[*first.entry(identity(*row as usize)).or_insert(at)] += weight;
    }
    let mut is_live = weights.iter().map(|weight| *weight != 0);
    rows.retain(|_| is_live.next().unwrap_or_default());
    weights.retain(|weight| *weight != 0);
}
