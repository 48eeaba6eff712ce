//! The `TopN` operator: keeps a sorted list of rows per partition and emits the changes to its top rows.
//!
//! A row's weight is its multiplicity in the changelog; a negative weight retracts it. A stored row that is
//! in no list is dead, and compaction removes it. The state log (`log`) records changes for incremental
//! checkpoints. Setting `all_wanted` makes the next snapshot a full one.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, Int64Array, RecordBatch, RecordBatchOptions, UInt32Array},
    compute::{cast, take_record_batch},
    datatypes::{Field, Schema, SchemaRef},
    row::RowConverter,
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation, physical_expr::PhysicalExpr};
use thalweg_plan::stream::changelog::{is_updating, with_weight, without_weight};

use super::{
    changes::Change,
    deferred::DeferredChanges,
    disk_state::SpilledPartitions,
    list::{INLINE_ROWS, RankList},
    rows::{PART_ROWS, RankedRows, Retracts},
};
use crate::{
    evaluate::sort_order::SortOrder,
    operator::{
        changelog,
        traits::{Next, Operator},
    },
    state::{
        Restored, Snapshot, check_schema, heap::heap_bytes, id_set::IdSet, key_table::KeyTable,
        overflow::Overflow, state_log::StateLog, ttl::StateTtl,
    },
};

/// The row store is compacted when dead rows outnumber live rows by more than this.
const COMPACTION_SLACK: usize = 16 << 10;

/// The partitioning, order and rank range of a Top-N.
pub struct TopNPlan {
    pub partition_by: Vec<Arc<dyn PhysicalExpr>>,
    pub order_by: SortOrder,
    /// `OFFSET`: the number of leading rows of each partition that are not emitted.
    pub skip: usize,
    /// `LIMIT`: the number of rows emitted after the skipped ones.
    pub fetch: usize,
    /// Whether to append each row's rank as a column.
    pub with_rank: bool,
    /// The schema of the output.
    pub schema: SchemaRef,
}

/// Maintains the top rows of each partition.
pub struct TopN {
    pub(super) plan: TopNPlan,
    /// The input schema without the weight column.
    pub(super) columns: SchemaRef,
    pub(super) updating: bool,
    pub(super) retracts: Retracts,
    pub(super) forwards_unknown: bool,
    /// The number of leading partition keys by which rows are sent to subtasks.
    pub(super) routing_keys: usize,
    pub(super) converter: Option<RowConverter>,
    pub(super) partitions: KeyTable,
    /// The row ids of each partition in sort order. A row with weight `n` appears `n` times.
    pub(super) lists: Vec<RankList>,
    /// Must be applied before whole lists are read or ids change.
    pub(super) deferred: DeferredChanges,
    pub(super) rows: RankedRows,
    /// The total length of `lists`.
    pub(super) live: usize,
    pub(super) touched: IdSet,
    /// The state TTL. If it is set, `changed_ms` has the last update time of each partition.
    pub(super) expiry: Option<StateTtl>,
    pub(super) changed_ms: Vec<i64>,
    /// `None` if all state stays in memory.
    pub(super) spilled: Option<SpilledPartitions>,
    /// Where the state goes if it outgrows memory while `spilled` is `None`.
    pub(super) overflow: Overflow,
    pub(super) log: StateLog,
    pub(super) key_groups: u16,
    pub(super) memory: MemoryReservation,
}

impl TopN {
    /// Creates the operator for rows of `input`, which may be insert-only or updating.
    pub fn new(
        mut plan: TopNPlan,
        input: &SchemaRef,
        key_groups: u16,
        memory: MemoryReservation,
    ) -> Result<Self> {
        let keys = plan
            .partition_by
            .iter()
            .enumerate()
            .map(|(at, key)| Ok(Field::new(format!("key{at}"), key.data_type(input)?, true)));
        let keys = Arc::new(Schema::new(keys.collect::<Result<Vec<_>>>()?));
        let columns = without_weight(input);
        let newest_first = plan.order_by.take_newest_first();
        Ok(Self {
            retracts: Retracts::EqualRow,
            forwards_unknown: false,
            routing_keys: plan.partition_by.len(),
            converter: plan.order_by.converter(input)?,
            plan,
            updating: is_updating(input),
            partitions: KeyTable::numbering(keys)?,
            lists: Vec::new(),
            deferred: DeferredChanges::default(),
            rows: RankedRows::new(Arc::clone(&columns), newest_first),
            columns,
            live: 0,
            touched: IdSet::default(),
            expiry: None,
            changed_ms: Vec::new(),
            spilled: None,
            overflow: Overflow::default(),
            log: StateLog::new(0),
            key_groups,
            memory,
        })
    }

    /// Makes a retraction remove the rows of the oldest insertion into its partition. The input is
    /// partitioned by the first `routing_keys` partition keys. Call it before [`Self::keep_on_disk`].
    pub fn retract_by_partition(&mut self, routing_keys: usize) {
        (self.retracts, self.routing_keys) = (Retracts::OldestInsertion, routing_keys);
    }

    /// Ranks the newest row first, and lets a retraction find its row by the columns `identity`. Call it
    /// before [`Self::keep_on_disk`].
    pub fn materialize_upserts(&mut self, identity: Vec<usize>) {
        (self.retracts, self.rows.newest_first) = (Retracts::EqualColumns(identity), true);
        self.forward_unknown_retractions();
    }

    /// Forwards the retractions for a partition without rows, whose state may have expired or never been
    /// restored.
    pub fn forward_unknown_retractions(&mut self) {
        self.forwards_unknown = true;
    }

    /// Sets the state TTL, which applies to whole partitions.
    pub fn forget_after(&mut self, expiry: StateTtl) {
        self.expiry = Some(expiry);
    }

    /// Drops expired partitions if a sweep is due. Their results are not retracted.
    fn sweep_expired(&mut self) -> Result<()> {
        let Some(oldest_ms) = self.expiry.as_mut().and_then(StateTtl::look) else { return Ok(()) };
        if self.spilled.is_some() {
            self.sweep_with_spilling(oldest_ms);
            return Ok(());
        }
        self.apply_deferred();
        let is_expired = |partition: &usize| self.changed_ms[*partition] <= oldest_ms;
        if !(0..self.lists.len()).any(|partition| is_expired(&partition)) {
            return Ok(());
        }
        let unexpired = (0..self.lists.len())
            .filter(|partition| !is_expired(partition) && !self.lists[*partition].is_empty());
        let unexpired: Vec<usize> = unexpired.collect();
        self.partitions = KeyTable::numbering(Arc::clone(self.partitions.schema()))?;
        let mut lists: Vec<RankList> = unexpired.iter().map(|_| RankList::default()).collect();
        let mut changed_ms = vec![0; unexpired.len()];
        for part in unexpired.chunks(PART_ROWS) {
            // The key table is one-way, so recompute each key from the partition's first row.
            let rows: Vec<u32> = part.iter().filter_map(|partition| self.lists[*partition].get(0)).collect();
            let rows = RecordBatch::try_new(Arc::clone(&self.columns), self.rows.take(&rows)?)?;
            let keys = partition_keys(&self.plan.partition_by, &rows)?;
            for (partition, number) in part.iter().zip(self.partitions.intern(&keys, part.len())?) {
                lists[*number] = std::mem::take(&mut self.lists[*partition]);
                changed_ms[*number] = self.changed_ms[*partition];
            }
        }
        (self.lists, self.changed_ms) = (lists, changed_ms);
        self.live = self.lists.iter().map(RankList::len).sum();
        self.touched.reset();
        self.drop_dead_rows()?;
        self.rewrite_log()
    }

    pub(super) fn rank_end(&self) -> usize {
        self.plan.skip.saturating_add(self.plan.fetch)
    }

    fn process(&mut self, batch: &RecordBatch, mut next: Option<&mut Next<'_>>) -> Result<()> {
        let (rows, weights) = changelog::split(batch)?;
        let count = rows.num_rows();
        let keys = partition_keys(&self.plan.partition_by, &rows)?;
        let known = self.partitions.count();
        let partitions = self.partitions.intern(&keys, count)?.to_vec();
        self.lists.resize_with(self.partitions.count(), RankList::default);
        if let Some(expiry) = &self.expiry {
            self.changed_ms.resize(self.lists.len(), expiry.now_ms());
        }
        if let Some(first) = self.load(&partitions, known)? {
            // There is too much to load at once. Split the batch by partition, because a retraction may
            // precede its insertion within a batch.
            let is_first = |row: &u32| first.binary_search(&(partitions[*row as usize] as u32)).is_ok();
            let (first, rest): (Vec<u32>, Vec<u32>) = (0..count as u32).partition(is_first);
            for part in [first, rest] {
                let part = take_record_batch(batch, &UInt32Array::from(part))?;
                self.process(&part, next.as_deref_mut())?;
                self.reserve_or_spill()?;
            }
            return Ok(());
        }
        if let Some(expiry) = &self.expiry {
            let now_ms = expiry.now_ms();
            partitions.iter().for_each(|partition| self.changed_ms[*partition] = now_ms);
            if let Some(spilled) = &mut self.spilled {
                partitions.iter().for_each(|partition| _ = spilled.unflushed_partitions.mark(*partition));
            }
        }
        let Some((stored, changes)) = self.apply(&rows, &partitions, &weights)? else { return Ok(()) };
        // A restore must leave the log alone, because later chunks would precede the rewritten rows.
        let Some(next) = next else { return self.compact() };
        if self.spilled.as_ref().is_none_or(|spilled| !spilled.rows.all_wanted) {
            self.log.push(match self.updating {
                true => batch.clone(),
                false => {
                    let (_, columns, count) = stored.into_parts();
                    let options = RecordBatchOptions::new().with_row_count(Some(count));
                    RecordBatch::try_new_with_options(Arc::clone(&self.columns), columns, &options)?
                }
            });
        }
        let mut changes = &changes[..];
        while !changes.is_empty() {
            // The two halves of an update stay in one batch.
            let splits_update = changes.get(PART_ROWS - 1).is_some_and(|last| last.weight < 0);
            let (part, rest) = changes.split_at(changes.len().min(PART_ROWS - usize::from(splits_update)));
            self.emit(part, next)?;
            changes = rest;
        }
        self.compact()?;
        if self.spilled.is_none() && self.log.is_long(self.live) { self.rewrite_log() } else { Ok(()) }
    }

    fn emit(&self, changes: &[Change], next: &mut Next<'_>) -> Result<()> {
        let numbers: Vec<u32> = changes.iter().map(|change| change.row).collect();
        let mut columns = self.rows.take(&numbers)?;
        if self.plan.with_rank {
            let ranks: ArrayRef =
                Arc::new(Int64Array::from_iter_values(changes.iter().map(|change| change.rank)));
            columns.push(cast(&ranks, self.plan.schema.field(columns.len()).data_type())?);
        }
        let weights = changes.iter().map(|change| change.weight).collect();
        next.rows(changelog::batch(&self.plan.schema, columns, weights)?)
    }

    fn has_many_dead_rows(&self) -> bool {
        self.rows.len() > 2 * self.live + COMPACTION_SLACK
    }

    fn compact(&mut self) -> Result<()> {
        if self.has_many_dead_rows() || self.log.is_long(self.live) {
            self.apply_deferred();
        }
        if self.has_many_dead_rows() {
            self.flush()?;
            self.drop_dead_rows()?;
        }
        Ok(())
    }

    /// Removes the rows that are in no list. With spilling, this requires a preceding flush.
    pub(super) fn drop_dead_rows(&mut self) -> Result<()> {
        let live = self.live_rows();
        let mut new_id = vec![0; self.rows.len()];
        live.iter().enumerate().for_each(|(new, old)| new_id[*old as usize] = new as u32);
        self.rows.keep(&live)?;
        self.lists.iter_mut().for_each(|list| list.renumber(0, &new_id));
        self.spilled.iter_mut().for_each(|spilled| spilled.keep_rows(&live));
        Ok(())
    }

    /// Replaces the state log with the live rows.
    fn rewrite_log(&mut self) -> Result<()> {
        self.log.clear();
        for part in self.live_rows_repeated().chunks(PART_ROWS) {
            let mut columns = self.rows.take(part)?;
            let mut schema = Arc::clone(&self.columns);
            if self.updating {
                schema = with_weight(&schema);
                columns.push(Arc::new(Int64Array::from(vec![1; part.len()])));
            }
            let options = RecordBatchOptions::new().with_row_count(Some(part.len()));
            self.log.push(RecordBatch::try_new_with_options(schema, columns, &options)?);
        }
        Ok(())
    }

    /// Returns the live row ids in arrival order, each repeated by its multiplicity.
    fn live_rows_repeated(&self) -> Vec<u32> {
        let mut counts = vec![0u32; self.rows.len()];
        self.lists.iter().flat_map(|list| list.iter_from(0)).for_each(|row| counts[row as usize] += 1);
        (0..).zip(counts).flat_map(|(row, count)| std::iter::repeat_n(row, count as usize)).collect()
    }

    fn live_rows(&self) -> Vec<u32> {
        let mut live = self.live_rows_repeated();
        live.dedup();
        live
    }

    pub(super) fn bytes(&self) -> usize {
        let are_inline = !self.updating && self.rank_end() <= INLINE_ROWS;
        let allocated = self.lists.len() * heap_bytes(size_of::<u32>()) + self.live * size_of::<u32>();
        let lists = self.lists.capacity() * size_of::<RankList>()
            + if are_inline { 0 } else { allocated }
            + self.deferred.bytes()
            + self.changed_ms.capacity() * size_of::<i64>();
        let spilled = self.spilled.as_ref().map_or(0, SpilledPartitions::bytes);
        self.partitions.bytes() + self.rows.bytes() + lists + self.log.unshared_bytes() + spilled
    }
}

impl Operator for TopN {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        self.sweep_expired()?;
        self.spilled.iter_mut().for_each(|spilled| spilled.delay.count_input(batch.num_rows()));
        self.process(&batch, Some(next))?;
        self.reserve_or_spill()
    }

    fn handle_memory_pressure(&mut self) -> Result<()> {
        self.reserve_or_spill()
    }

    /// A plain `LIMIT` over insert-only input is final once it has enough rows.
    fn is_over(&self) -> bool {
        let plan = &self.plan;
        let keeps_first = !self.updating
            && !self.rows.newest_first
            && plan.order_by.is_empty()
            && plan.partition_by.is_empty();
        keeps_first && self.lists.first().map_or(0, RankList::len) >= self.rank_end()
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot::default();
        if self.needs_full_snapshot() {
            self.snapshot_full(&mut snapshot)?;
            return Ok(snapshot);
        }
        let partition_by = &self.plan.partition_by[..self.routing_keys];
        self.log.snapshot(&mut snapshot, self.key_groups, |batch| partition_keys(partition_by, batch))?;
        Ok(snapshot)
    }

    fn takes_state_in_parts(&self) -> bool {
        self.spilled.is_some() || self.overflow.is_possible()
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        let schema = if self.updating { with_weight(&self.columns) } else { Arc::clone(&self.columns) };
        for chunk in restored.chunks {
            check_schema(&chunk.rows, &schema)?;
            self.log.restore_or_hold(Arc::clone(&chunk), restored.unstored && self.spilled.is_none());
            self.process(&chunk.rows, None)?;
            if let Some(spilled) = &mut self.spilled {
                // Chunks that are not in this job's checkpoint files (`unstored`) force a full snapshot.
                spilled.rows.all_wanted |= restored.unstored;
            }
            self.reserve_or_spill()?;
        }
        self.reserve_or_spill()
    }
}

/// Evaluates the partition keys on `rows`.
pub(super) fn partition_keys(
    partition_by: &[Arc<dyn PhysicalExpr>],
    rows: &RecordBatch,
) -> Result<Vec<ArrayRef>> {
    partition_by.iter().map(|key| key.evaluate(rows)?.into_array(rows.num_rows())).collect()
}
