//! The `IntervalJoin` operator. Side 0 is the left input and side 1 the right.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, BooleanArray, RecordBatch, new_null_array},
    compute::{and, and_not, filter_record_batch, take_record_batch},
    datatypes::SchemaRef,
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};

use super::{
    condition::{IntervalCondition, RowPairs},
    search::PairSearch,
    spilled::SpilledRows,
    stored::StoredSide,
    time_index::{HashedRows, TimeBounds},
    unmatched::{UnmatchedRows, WAITING},
};
use crate::{
    late_rows::LateRows,
    operator::traits::{Next, PairOperator, Side},
    state::{
        Restored, Snapshot, check_schema, decode_value, encode_value, local_disk::LocalDisk, lsm::LsmTable,
        progress::Progress,
    },
    watermark::Watermark,
    with_schema::with_schema,
};

/// Joins each arriving row with the other side's stored rows, and stores it while a match can still arrive.
/// An outer join pads a row once none can, so its output is insert-only too.
pub struct IntervalJoin {
    condition: IntervalCondition,
    inputs: [SchemaRef; 2],
    schema: SchemaRef,
    pub(super) sides: [StoredSide; 2],
    /// `None` for a side that is not preserved.
    unmatched: [Option<UnmatchedRows>; 2],
    pending: Option<PendingInput>,
    /// `None` if all rows stay in memory.
    disk: Option<LocalDisk>,
    progress: Progress,
    memory: MemoryReservation,
}

/// An input whose output is not complete.
enum PendingInput {
    Batch(ProbeBatch),
    Watermark(Watermark),
}

struct ProbeBatch {
    side: usize,
    search: PairSearch,
    /// For each incoming row, whether it has no match yet. Empty unless the side is preserved.
    is_unmatched: Vec<bool>,
}

impl IntervalJoin {
    /// Creates the operator. `schema` has the columns of the left input, then those of the right.
    pub fn new(
        condition: IntervalCondition,
        inputs: [SchemaRef; 2],
        schema: SchemaRef,
        key_groups: u16,
        memory: MemoryReservation,
    ) -> Result<Self> {
        let unmatched = |side: usize| {
            let create =
                || UnmatchedRows::new(&inputs[side], &condition.orders[side], side as u16, key_groups);
            condition.preserves(side).then(create).transpose()
        };
        let unmatched = [unmatched(0)?, unmatched(1)?];
        let sides = [0, 1].map(|side: usize| {
            let schema = unmatched[side].as_ref().map_or(&inputs[side], |unmatched| &unmatched.schema);
            StoredSide::new(Arc::clone(schema), condition.orders[side].clone(), side as u16, key_groups)
        });
        let progress = Progress::default();
        Ok(Self { condition, inputs, schema, sides, unmatched, pending: None, disk: None, progress, memory })
    }

    /// Enables spilling to `disk`. Returns `false`, and keeps all rows in memory, if a column type cannot be
    /// stored.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) -> bool {
        if self.inputs.iter().all(|input| LsmTable::supports(input.fields())) {
            self.unmatched.iter_mut().flatten().for_each(|unmatched| unmatched.keep_on_disk(disk));
            self.disk = Some(disk.clone());
        }
        self.disk.is_some()
    }

    /// Returns the time up to which the side's rows cannot match a row at or after the watermark.
    fn expired_ms(&self, side: usize) -> i64 {
        match self.progress.fired_ms {
            i64::MIN | i64::MAX => self.progress.fired_ms,
            ms => (ms - 1).saturating_add(self.condition.bounds_of(side).lower_ms),
        }
    }

    /// As in Flink, a row behind the watermark joins the rows that are still kept. It is late only if all that
    /// it could match have expired, and a preserved side pads it even then.
    fn without_late(&mut self, side: usize, batch: RecordBatch) -> Result<RecordBatch> {
        if self.condition.preserves(side) {
            return Ok(batch);
        }
        let mut late_ms =
            self.progress.fired_ms.saturating_sub(self.condition.bounds.length_ms()).saturating_sub(1);
        if self.condition.join_type.is_outer() {
            late_ms = late_ms.min(self.expired_ms(side));
        }
        self.progress.later_than(late_ms, batch, self.condition.orders[side].time)
    }

    /// Emits the next pairs of a batch, and stores the batch after the last.
    fn probe(&mut self, mut probe: ProbeBatch, next: &mut Next<'_>) -> Result<()> {
        let other = 1 - probe.side;
        if let Some((positions, stored)) = probe.search.next_pairs(&self.sides[other])? {
            let incoming = &probe.search.incoming;
            let own = take_record_batch(&incoming.rows, &positions)?;
            let mut pairs =
                RowPairs { positions, rows: if other == 1 { [own, stored] } else { [stored, own] } };
            self.condition.apply(&mut pairs)?;
            let positions = pairs.positions.values().iter().map(|position| *position as usize);
            if self.condition.preserves(probe.side) {
                positions.clone().for_each(|position| probe.is_unmatched[position] = false);
            }
            if let Some(unmatched) = &mut self.unmatched[other] {
                let hashes = positions.map(|position| incoming.hashes[position]);
                unmatched.record_matches(&pairs.rows[other], hashes, &self.sides[other])?;
            }
            let columns = [self.input_columns(0, &pairs.rows[0]), self.input_columns(1, &pairs.rows[1])];
            next.rows(RecordBatch::try_new(Arc::clone(&self.schema), columns.concat())?)?;
        }
        if probe.search.is_done() {
            self.store(probe, next)?;
        } else {
            self.pending = Some(PendingInput::Batch(probe));
        }
        self.reserve_or_spill(0)
    }

    /// Stores a joined batch. An outer join leaves out the rows that have expired already, and pads them now.
    fn store(&mut self, probe: ProbeBatch, next: &mut Next<'_>) -> Result<()> {
        let ProbeBatch { side, search, is_unmatched } = probe;
        let mut incoming = search.incoming;
        let expired_ms = self.expired_ms(side);
        let mut waits = BooleanArray::from(is_unmatched);
        let has_expired = self.condition.join_type.is_outer() && *incoming.span.start() <= expired_ms;
        let is_kept: Option<BooleanArray> = has_expired
            .then(|| incoming.times.iter().map(|time| *time > expired_ms).collect::<Vec<_>>().into());
        if let Some(is_kept) = is_kept.as_ref().filter(|_| self.condition.preserves(side)) {
            self.emit_padded(side, &filter_record_batch(&incoming.rows, &and_not(&waits, is_kept)?)?, next)?;
            waits = and(&waits, is_kept)?;
        }
        if let Some(unmatched) = &mut self.unmatched[side] {
            incoming.rows = unmatched.add(&incoming.rows, &waits)?;
        }
        if let Some(is_kept) = &is_kept {
            incoming =
                HashedRows::of(filter_record_batch(&incoming.rows, is_kept)?, &self.condition.orders[side])?;
        }
        self.sides[side].add(incoming, None)
    }

    /// Emits the next rows that have expired without a match, and the watermark after the last.
    fn advance(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        for side in [0, 1] {
            let expired_ms = self.expired_ms(side);
            if let Some(unmatched) = &mut self.unmatched[side]
                && let Some(rows) = unmatched.next_expired(expired_ms)?
            {
                self.pending = Some(PendingInput::Watermark(watermark));
                return self.emit_padded(side, &rows, next);
            }
        }
        self.reserve_or_spill(0)?;
        if watermark == Watermark::END {
            return next.watermark(watermark);
        }
        // The time columns stay event time, so the watermark is delayed by the largest distance between them.
        // A row at exactly that distance may still be padded.
        let TimeBounds { lower_ms, upper_ms } = self.condition.bounds;
        let delay_ms =
            upper_ms.max(-lower_ms).max(0).saturating_add(self.condition.join_type.is_outer().into());
        next.watermark(Watermark(watermark.0.saturating_sub(delay_ms)))
    }

    fn expire(&mut self) {
        for side in [0, 1] {
            let expired_ms = self.expired_ms(side);
            self.sides[side].expire(expired_ms);
        }
    }

    fn emit_padded(&self, side: usize, rows: &RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let others = self.inputs[1 - side].fields().iter();
        let nulls: Vec<ArrayRef> =
            others.map(|field| new_null_array(field.data_type(), rows.num_rows())).collect();
        let mut columns = [&nulls[..]; 2];
        columns[side] = self.input_columns(side, rows);
        next.rows_in_parts(&RecordBatch::try_new(Arc::clone(&self.schema), columns.concat())?)
    }

    /// Returns the columns without the number that a preserved side stores.
    fn input_columns<'a>(&self, side: usize, rows: &'a RecordBatch) -> &'a [ArrayRef] {
        &rows.columns()[..self.inputs[side].fields().len()]
    }

    /// Resizes the memory reservation to fit the state. Spills first if there is no room for `more_bytes`.
    fn reserve_or_spill(&mut self, more_bytes: usize) -> Result<()> {
        let pages: usize = self.sides.iter().flat_map(|side| &side.spilled).map(SpilledRows::bytes).sum();
        if let Some(disk) = &self.disk {
            if disk.takes(&self.memory, self.bytes() + more_bytes, pages) {
                return Ok(());
            }
            self.unmatched.iter_mut().flatten().try_for_each(UnmatchedRows::spill)?;
            // A search refers to the blocks in memory.
            if self.pending.is_some() {
                return Ok(());
            }
            let length_ms = self.condition.bounds.length_ms();
            self.sides.iter_mut().try_for_each(|side| side.spill(disk, length_ms))?;
        }
        self.memory.try_resize(self.bytes() + pages)
    }

    pub(super) fn bytes(&self) -> usize {
        self.sides
            .iter()
            .map(StoredSide::bytes)
            .chain(self.unmatched.iter().flatten().map(UnmatchedRows::bytes))
            .sum()
    }
}

impl PairOperator for IntervalJoin {
    fn process_batch(&mut self, side: Side, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let side = side as usize;
        let other = 1 - side;
        let is_preserved = self.condition.preserves(side);
        let batch = self.without_late(side, batch)?;
        let (incoming, with_nulls) = self.condition.split(side, with_schema(&batch, &self.inputs[side])?)?;
        if let Some(rows) = with_nulls.filter(|_| is_preserved) {
            self.emit_padded(side, &rows, next)?;
        }
        let count = incoming.hashes.len();
        if count == 0 {
            return Ok(());
        }
        let bounds = self.condition.bounds_of(side);
        if self.sides[other].needs_index(count, &bounds.matching(&incoming.span)) {
            self.reserve_or_spill(self.sides[other].index_bytes_max())?;
            self.sides[other].build_index()?;
        }
        let is_unmatched = if is_preserved { vec![true; count] } else { Vec::new() };
        let search = PairSearch::new(incoming, bounds, &self.sides[other]);
        self.probe(ProbeBatch { side, search, is_unmatched }, next)
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        self.progress.advance(watermark);
        self.expire();
        self.advance(watermark, next)
    }

    fn has_more(&self) -> bool {
        self.pending.is_some()
    }

    fn emit_more(&mut self, next: &mut Next<'_>) -> Result<()> {
        match self.pending.take() {
            Some(PendingInput::Batch(probe)) => self.probe(probe, next),
            Some(PendingInput::Watermark(watermark)) => self.advance(watermark, next),
            None => Ok(()),
        }
    }

    fn handle_memory_pressure(&mut self) -> Result<()> {
        self.reserve_or_spill(0)
    }

    fn set_late_output(&mut self, to: LateRows) {
        self.progress.set_late_output(to);
    }

    fn late_rows(&self) -> u64 {
        self.progress.late_rows()
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot { value: Some(encode_value(&self.progress)), ..Snapshot::default() };
        self.sides.iter_mut().try_for_each(|side| side.snapshot(&mut snapshot))?;
        self.unmatched.iter_mut().flatten().try_for_each(|unmatched| unmatched.snapshot(&mut snapshot))?;
        Ok(snapshot)
    }

    fn takes_state_in_parts(&self) -> bool {
        self.disk.is_some()
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        self.progress.restore(&restored.values)?;
        // A row that one of the merged subtasks has padded must not match, so the latest watermark holds.
        if self.condition.join_type.is_outer() {
            for value in &restored.values {
                self.progress.advance(Watermark(decode_value::<Progress>(value)?.fired_ms));
            }
        }
        for chunk in restored.chunks {
            let side = usize::from(chunk.table % 2);
            if let Some(unmatched) = &mut self.unmatched[side] {
                unmatched.restore(&chunk)?;
            }
            if chunk.table < WAITING {
                let schema = &self.sides[side].schema;
                let rows = with_schema(check_schema(&chunk.rows, schema)?, schema)?;
                // Earlier releases also stored rows that cannot match.
                let (rows, with_nulls) = self.condition.split(side, rows)?;
                self.sides[side].add(rows, with_nulls.is_none().then_some(chunk))?;
            }
        }
        self.expire();
        self.reserve_or_spill(0)
    }
}
