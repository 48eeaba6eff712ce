//! The `GroupAggregate` operator: updates groups, emits changed results, and snapshots changed groups.
//!
//! A row's weight is its multiplicity in the changelog; a negative weight retracts it. "Entries" are the
//! per-value counts that `DISTINCT` aggregates and retractable `MIN` and `MAX` keep for each group. The state
//! log (`log`) records changes for incremental checkpoints.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, BooleanArray, Int64Array, RecordBatch, RecordBatchOptions, UInt32Array},
    compute::{interleave, kernels::cmp::distinct, take},
    datatypes::{DataType, Field, Int64Type, Schema, SchemaRef},
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};

use super::{
    accumulators::{Accumulators, Rows, entries_of},
    disk_state::SpilledGroups,
    factory::{Retractions, create_accumulators},
};
use crate::{
    operator::{
        changelog::{self, Weights},
        traits::{Next, Operator},
        window_aggregate::Kernel,
    },
    state::{
        Restored, Snapshot, id_set::IdSet, key_table::KeyTable, overflow::Overflow, state_log::StateLog,
        ttl::StateTtl,
    },
    watermark::Watermark,
};

/// The state is compacted when empty groups outnumber live groups by more than this.
const COMPACTION_SLACK: usize = 16 << 10;

/// The id of the state table that holds the groups. Table `i + 1` holds the entries of aggregate `i`.
pub(super) const GROUPS: u16 = 0;

/// Aggregates an unbounded input by key and emits the results as a changelog.
pub struct GroupAggregate {
    arriving: InputKind,
    pub(super) kernel: Kernel,
    schema: SchemaRef,
    pub(super) keys: KeyTable,
    /// The total weight of each group's rows. A group is live while this is positive.
    pub(super) weights: Vec<i64>,
    pub(super) aggregates: Vec<Box<dyn Accumulators>>,
    /// Whether any aggregate counts individual values in `Entries`.
    pub(super) has_entries: bool,
    /// Groups that the current batch affects.
    touched: IdSet,
    /// Groups with changes that are not in `log` yet.
    pub(super) dirty: IdSet,
    pub(super) log: StateLog,
    pub(super) state_schema: SchemaRef,
    pub(super) live: usize,
    /// Whether a first result was emitted. An aggregation without keys has a result even for empty input.
    started: bool,
    /// `None` if all state stays in memory.
    pub(super) spilled: Option<SpilledGroups>,
    /// Where the state goes if it outgrows memory while `spilled` is `None`.
    pub(super) overflow: Overflow,
    /// The state TTL. If it is set, `changed_ms` has the last update time of each group in memory.
    pub(super) expiry: Option<StateTtl>,
    pub(super) changed_ms: Vec<i64>,
    pub(super) key_groups: u16,
    pub(super) memory: MemoryReservation,
}

/// The kind of input that a [`GroupAggregate`] receives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InputKind {
    /// Rows that have not been aggregated.
    Rows {
        /// Whether the rows include retractions.
        updating: bool,
    },
    /// Partial aggregates from the local phase.
    Partials {
        /// Whether the input of the local phase includes retractions.
        updating: bool,
    },
}

/// An input batch with its key, argument and filter expressions evaluated.
struct EvaluatedBatch {
    keys: Vec<ArrayRef>,
    weights: Weights,
    /// For each aggregate, its arguments or its partial states.
    columns: Vec<Vec<ArrayRef>>,
    /// For each aggregate, the result of its `FILTER` clause.
    filters: Vec<Option<BooleanArray>>,
}

/// The results of the affected groups before a batch was applied.
struct PreviousResults {
    was_live: Vec<bool>,
    before: Vec<ArrayRef>,
}

impl GroupAggregate {
    /// Creates an aggregation whose output `schema` is the key, the aggregates and the weight.
    pub fn new(
        kernel: Kernel,
        arriving: InputKind,
        schema: SchemaRef,
        key_groups: u16,
        memory: MemoryReservation,
    ) -> Result<Self> {
        let keys = Arc::clone(kernel.key_schema());
        let (InputKind::Rows { updating } | InputKind::Partials { updating }) = arriving;
        let retractions = if updating { Retractions::OfOwnRows } else { Retractions::None };
        let mut aggregates = create_accumulators(&kernel, retractions)?;
        let has_entries = entries_of(&mut aggregates).next().is_some();
        let mut fields: Vec<Arc<Field>> = keys.fields().to_vec();
        let types = [DataType::Int64]
            .into_iter()
            .chain(aggregates.iter().flat_map(|aggregate| aggregate.state_types()));
        fields.extend(
            types
                .enumerate()
                .map(|(at, data_type)| Arc::new(Field::new(format!("state{at}"), data_type, true))),
        );
        Ok(Self {
            arriving,
            kernel,
            schema,
            keys: KeyTable::new(keys)?,
            weights: Vec::new(),
            aggregates,
            has_entries,
            touched: IdSet::default(),
            dirty: IdSet::default(),
            log: StateLog::outside(GROUPS),
            state_schema: Arc::new(Schema::new(fields)),
            live: 0,
            started: false,
            spilled: None,
            overflow: Overflow::default(),
            expiry: None,
            changed_ms: Vec::new(),
            key_groups,
            memory,
        })
    }

    pub(super) fn is_keyless(&self) -> bool {
        self.kernel.key_schema().fields().is_empty()
    }

    fn may_spill(&self) -> bool {
        self.spilled.is_some() || self.overflow.is_possible()
    }

    fn is_live(&self, group: usize) -> bool {
        if self.is_keyless() { self.started } else { self.weights[group] > 0 }
    }

    /// Grows the per-group vectors to cover all interned keys.
    pub(super) fn resize(&mut self) {
        let groups = self.keys.count();
        self.weights.resize(groups, 0);
        if let Some(expiry) = &self.expiry {
            self.changed_ms.resize(groups, expiry.now_ms());
        }
        self.aggregates.iter_mut().for_each(|aggregate| aggregate.resize(groups));
    }

    fn results(&mut self, groups: &[u32]) -> Result<Vec<ArrayRef>> {
        self.aggregates.iter_mut().map(|aggregate| aggregate.results(groups)).collect()
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<EvaluatedBatch> {
        if let InputKind::Rows { .. } = self.arriving {
            let (rows, weights) = changelog::split(batch)?;
            let input = self.kernel.rows(&rows)?;
            return Ok(EvaluatedBatch {
                keys: input.keys,
                weights,
                columns: input.values,
                filters: input.filters,
            });
        }
        let rows = self.upgraded(batch)?;
        let (keys, states) = rows.columns().split_at(self.kernel.key_schema().fields().len());
        let mut at = 1;
        let columns = self.aggregates.iter().map(|aggregate| {
            let width = aggregate.state_types().len();
            at += width;
            states[at - width..at].to_vec()
        });
        Ok(EvaluatedBatch {
            keys: keys.to_vec(),
            columns: columns.collect(),
            weights: Some(states[0].as_primitive::<Int64Type>().clone()),
            filters: vec![None; self.aggregates.len()],
        })
    }

    fn process(&mut self, batch: &RecordBatch, next: &mut Next<'_>) -> Result<()> {
        self.sweep_expired()?;
        let EvaluatedBatch { keys, weights, columns, filters } = self.evaluate(batch)?;
        let groups = self.intern(&keys, batch.num_rows())?;
        let (touched, key_rows) = self.touched_groups(&groups);
        let was_live: Vec<bool> = touched.iter().map(|group| self.is_live(*group as usize)).collect();
        let before = self.results(&touched)?;
        self.add_weights(&groups, &weights);
        for (aggregate, (columns, mask)) in self.aggregates.iter_mut().zip(columns.iter().zip(&filters)) {
            if matches!(self.arriving, InputKind::Partials { .. }) {
                aggregate.merge(&groups, columns)?;
                continue;
            }
            let filter = Rows::filter(mask.as_ref());
            let rows = Rows { groups: &groups, columns, filter, weights: weights.as_ref() };
            if let Some(entries) = aggregate.entries() {
                entries.load(&rows, &self.keys)?;
            }
            aggregate.update(&rows)?;
            aggregate.refill(&groups, &self.keys)?;
        }
        self.started = true;
        touched.iter().for_each(|group| _ = self.dirty.mark(*group as usize));
        if let Some(spilled) = &mut self.spilled {
            touched.iter().for_each(|group| spilled.mark_changed(*group as usize));
        }
        if let Some(expiry) = &self.expiry {
            let now_ms = expiry.now_ms();
            touched.iter().for_each(|group| self.changed_ms[*group as usize] = now_ms);
        }

        self.emit(&touched, &keys, &key_rows, PreviousResults { was_live, before }, next)?;
        self.reserve_or_spill()
    }

    /// Returns the distinct `groups` and one row of each, in the order in which their results arise: with a
    /// group's last row, or with its first if there are no aggregates.
    fn touched_groups(&mut self, groups: &[usize]) -> (Vec<u32>, Vec<u32>) {
        let rows = (0..groups.len() as u32).filter(|row| self.touched.mark(groups[*row as usize]));
        if self.aggregates.is_empty() {
            let first_rows = rows.collect();
            return (self.touched.take(), first_rows);
        }
        let mut last_rows: Vec<u32> = Vec::with_capacity(groups.len());
        last_rows.extend(rows.rev());
        let mut touched = self.touched.take();
        last_rows.reverse();
        touched.reverse();
        (touched, last_rows)
    }

    /// Restores the state of the groups with `keys` and returns their ids.
    fn restore_groups(&mut self, keys: &[ArrayRef], states: &[ArrayRef], rows: usize) -> Result<Vec<usize>> {
        let weights = states[0].as_primitive::<Int64Type>().values();
        let groups = match self.spilled {
            Some(_) => self.intern(keys, rows)?,
            None => self.keys.intern(keys, rows)?.to_vec(),
        };
        let known = self.weights.len();
        // Fast path: all groups are new and in order, so their states can be appended.
        if groups.iter().copied().eq(known..known + rows) {
            self.live += weights.iter().filter(|weight| **weight > 0).count();
            self.weights.extend_from_slice(weights);
            self.with_states(&states[1..], |aggregate, states| aggregate.extend(known, states))?;
            self.resize();
            return Ok(groups);
        }
        self.resize();
        for (group, weight) in groups.iter().zip(weights) {
            let before = std::mem::replace(&mut self.weights[*group], *weight);
            self.live = self.live + usize::from(*weight > 0) - usize::from(before > 0);
        }
        self.with_states(&states[1..], |aggregate, states| aggregate.set(&groups, states))?;
        Ok(groups)
    }

    /// Overwrites the state of `groups`. The first column of `states` is the weight.
    pub(super) fn set(&mut self, groups: &[usize], states: &[ArrayRef]) -> Result<()> {
        let weights = states[0].as_primitive::<Int64Type>();
        groups.iter().zip(weights.values()).for_each(|(group, weight)| self.weights[*group] = *weight);
        self.with_states(&states[1..], |aggregate, states| aggregate.set(groups, states))
    }

    /// Calls `apply` with each aggregate and its slice of the state columns.
    fn with_states(
        &mut self,
        states: &[ArrayRef],
        mut apply: impl FnMut(&mut dyn Accumulators, &[ArrayRef]) -> Result<()>,
    ) -> Result<()> {
        let mut at = 0;
        for aggregate in &mut self.aggregates {
            let width = aggregate.state_types().len();
            apply(aggregate.as_mut(), &states[at..at + width])?;
            at += width;
        }
        Ok(())
    }

    /// Keeps only `groups`, renumbered by their position in the slice.
    pub(super) fn keep_groups(&mut self, groups: &[u32]) -> Result<()> {
        self.weights = super::accumulators::gather(&self.weights, groups);
        if self.expiry.is_some() {
            self.changed_ms = super::accumulators::gather(&self.changed_ms, groups);
        }
        for aggregate in &mut self.aggregates {
            aggregate.keep(groups)?;
        }
        self.touched.reset();
        self.dirty.reset();
        Ok(())
    }

    fn add_weights(&mut self, groups: &[usize], weights: &Weights) {
        for (row, group) in groups.iter().enumerate() {
            let before = self.weights[*group];
            self.weights[*group] += changelog::weight(weights, row);
            match (before > 0, self.weights[*group] > 0) {
                (false, true) => self.live += 1,
                (true, false) => self.live = self.live.saturating_sub(1),
                _ => {}
            }
        }
    }

    /// Retracts the old result and emits the new result of each group that changed. `key_rows` has each
    /// group's row in `keys`.
    fn emit(
        &mut self,
        groups: &[u32],
        keys: &[ArrayRef],
        key_rows: &[u32],
        PreviousResults { was_live, before }: PreviousResults,
        next: &mut Next<'_>,
    ) -> Result<()> {
        let after = self.results(groups)?;
        let differs = differs(&before, &after, groups.len());
        let mut indices = Vec::with_capacity(2 * groups.len());
        let mut weights = Vec::with_capacity(2 * groups.len());
        for (at, group) in groups.iter().enumerate() {
            let is_live = self.is_live(*group as usize);
            if was_live[at] && (!is_live || differs[at]) {
                indices.push((0, at));
                weights.push(-1);
            }
            if is_live && (!was_live[at] || differs[at]) {
                indices.push((1, at));
                weights.push(1);
            }
        }
        if indices.is_empty() {
            return Ok(());
        }
        let key_rows = UInt32Array::from_iter_values(indices.iter().map(|(_, at)| key_rows[*at]));
        let keys = keys.iter().map(|key| Ok(take(key, &key_rows, None)?));
        let results = before
            .iter()
            .zip(&after)
            .map(|(before, after)| Ok(interleave(&[before.as_ref(), after.as_ref()], &indices)?));
        let columns = keys.chain(results).collect::<Result<Vec<_>>>()?;
        next.rows(changelog::batch(&self.schema, columns, weights)?)
    }

    /// Emits the result for empty input, such as a count of 0, if there are no keys and no rows have arrived.
    fn emit_empty_result(&mut self, next: &mut Next<'_>) -> Result<()> {
        if !self.is_keyless() || self.started {
            return Ok(());
        }
        self.keys.intern(&[], 1)?;
        self.resize();
        let before = self.results(&[0])?;
        self.started = true;
        self.dirty.mark(0);
        self.emit(&[0], &[], &[0], PreviousResults { was_live: vec![false], before }, next)
    }

    pub(super) fn bytes(&self) -> usize {
        let aggregates: usize = self.aggregates.iter().map(|aggregate| aggregate.bytes()).sum();
        let spilled = self.spilled.as_ref().map_or(0, SpilledGroups::bytes);
        let numbers = self.weights.capacity() + self.changed_ms.capacity();
        let marks = self.touched.bytes() + self.dirty.bytes();
        self.keys.bytes() + numbers * size_of::<i64>() + marks + aggregates + self.log.bytes() + spilled
    }

    pub(super) fn append_to_log(&mut self, groups: &[u32]) -> Result<()> {
        for part in groups.chunks(64 << 10) {
            let mut columns = self.keys.take(part)?;
            let weights = part.iter().map(|group| self.weights[*group as usize]);
            columns.push(Arc::new(Int64Array::from_iter_values(weights)));
            for aggregate in &mut self.aggregates {
                columns.extend(aggregate.states(part)?);
            }
            let options = RecordBatchOptions::new().with_row_count(Some(part.len()));
            let schema = Arc::clone(&self.state_schema);
            self.log.push(RecordBatch::try_new_with_options(schema, columns, &options)?);
        }
        Ok(())
    }

    pub(super) fn live_groups(&self) -> Vec<u32> {
        let all = 0..self.weights.len();
        all.filter(|group| self.is_live(*group)).map(|group| group as u32).collect()
    }

    /// Removes empty groups and dead entries if there are many. A snapshot must have recorded their deletion
    /// first.
    fn compact(&mut self) -> Result<()> {
        let groups_before = self.keys.count();
        let is_sparse = |aggregate: &mut Box<dyn Accumulators>| {
            aggregate.entries().is_some_and(|entries| entries.is_sparse())
        };
        if groups_before <= 2 * self.live + COMPACTION_SLACK && !self.aggregates.iter_mut().any(is_sparse) {
            return Ok(());
        }
        let live = self.live_groups();
        let groups = self.keys.keep(&live)?;
        for aggregate in &mut self.aggregates {
            if let Some(entries) = aggregate.entries() {
                entries.keep(&groups, groups_before)?;
            }
        }
        self.keep_groups(&groups)
    }
}

impl Operator for GroupAggregate {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        self.process(&batch, next)
    }

    fn handle_memory_pressure(&mut self) -> Result<()> {
        self.reserve_or_spill()
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        if watermark == Watermark::END {
            self.emit_empty_result(next)?;
        }
        next.watermark(watermark)
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot::default();
        let mut changed = self.dirty.take();
        let mut is_long = self.log.is_long(self.live);
        if self.spilled.is_some() {
            for entries in entries_of(&mut self.aggregates) {
                is_long |= entries.is_long();
            }
        } else {
            is_long |= self.log.is_large(self.bytes());
        }
        if self.spilled.as_ref().is_some_and(|spilled| spilled.needs_full_snapshot || is_long) {
            self.flush()?;
            self.spilled.iter_mut().for_each(|spilled| spilled.needs_full_snapshot = false);
            if self.is_keyless() {
                self.log.clear();
                self.append_to_log(&self.live_groups())?;
                self.log.snapshot(&mut snapshot, self.key_groups, |_| Ok(Vec::new()))?;
            } else if let Some(spilled) = &self.spilled {
                let all = spilled.table.all(GROUPS, self.key_groups, self.oldest_readable_ms())?;
                self.log.replace(all, self.live, &mut snapshot);
            }
            for entries in entries_of(&mut self.aggregates) {
                entries.snapshot_full(&mut snapshot, self.key_groups)?;
            }
            return Ok(snapshot);
        }
        if is_long {
            self.log.clear();
            changed = self.live_groups();
        }
        // Storing keys in hash table order lets a restore insert them with few cache misses.
        let changed = self.keys.in_order(changed)?;
        self.append_to_log(&changed)?;
        let keys = self.kernel.key_schema().fields().len();
        self.log.snapshot(&mut snapshot, self.key_groups, |batch| Ok(batch.columns()[..keys].to_vec()))?;
        for aggregate in &mut self.aggregates {
            if let Some(entries) = aggregate.entries() {
                entries.snapshot(&mut snapshot, &self.keys, self.key_groups)?;
            }
        }
        if self.spilled.is_none() {
            self.compact()?;
        }
        Ok(snapshot)
    }

    fn takes_state_in_parts(&self) -> bool {
        // Without spilling, accumulators are rebuilt from their entries once, so all chunks must arrive
        // together.
        self.may_spill() || !self.has_entries
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        let (groups, entries): (Vec<_>, Vec<_>) =
            restored.chunks.into_iter().partition(|chunk| chunk.table == GROUPS);
        for chunk in groups {
            let rows = self.upgraded(&chunk.rows)?;
            let (keys, states) = rows.columns().split_at(self.kernel.key_schema().fields().len());
            let groups = self.restore_groups(keys, states, rows.num_rows())?;
            self.started = true;
            match &mut self.spilled {
                Some(spilled) => {
                    groups.iter().for_each(|group| spilled.mark_changed(*group));
                    // Chunks that are not in this job's checkpoint files (`unstored`) force a full snapshot.
                    spilled.needs_full_snapshot |= restored.unstored;
                    self.log.restore(chunk);
                }
                None => self.log.restore_or_hold(chunk, restored.unstored),
            }
            self.reserve_or_spill()?;
        }
        for chunk in entries {
            if self.may_spill() {
                self.restore_entries(chunk, restored.unstored)?;
                continue;
            }
            let aggregate = self.aggregates.get_mut((chunk.table - 1) as usize);
            if let Some(entries) = aggregate.and_then(|aggregate| aggregate.entries()) {
                entries.restore(chunk, restored.unstored, &mut self.keys)?;
            }
        }
        self.resize();
        if !self.may_spill() {
            self.aggregates.iter_mut().try_for_each(|aggregate| aggregate.rebuild())?;
        }
        self.reserve_or_spill()
    }
}

/// Returns for each row whether any column differs. Values that cannot be compared count as different.
fn differs(before: &[ArrayRef], after: &[ArrayRef], rows: usize) -> Vec<bool> {
    let mut differs = vec![false; rows];
    for (before, after) in before.iter().zip(after) {
        // A count usually changes in every row, and then the other columns need no comparison.
        if !differs.contains(&false) {
            break;
        }
        match distinct(before, after) {
            Ok(mask) => differs.iter_mut().enumerate().for_each(|(row, differs)| *differs |= mask.value(row)),
            Err(_) => differs.fill(true),
        }
    }
    differs
}
