//! The `Join` operator: computes the changelog of joined pairs and of the single rows that outer, semi, anti
//! and mark joins emit.
//!
//! A single row is an output row built from one side only, such as the NULL-padded row of an outer join. Side
//! 0 is the left input and side 1 the right. A row's weight is its multiplicity in the changelog; a negative
//! weight retracts it.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{
        Array as _, ArrayRef, AsArray as _, BooleanArray, RecordBatch, RecordBatchOptions, UInt32Array,
        new_null_array,
    },
    compute::{filter_record_batch, prep_null_mask_filter, take},
    datatypes::{Field, Schema, SchemaRef},
};
use datafusion::{
    error::{DataFusionError, Result},
    execution::memory_pool::MemoryReservation,
    physical_expr::PhysicalExpr,
};
use thalweg_plan::{
    short_circuit::as_condition,
    stream::{JoinKind, changelog::with_weight},
};

use super::side::{Incoming, SideRows};
use crate::{
    operator::{
        changelog::{self, Weights},
        traits::{Next, PairOperator, Side},
    },
    state::{
        Restored, Snapshot, check_schema, eviction::EvictionPolicy, id_set::IdSet, key_group::KeyGroup,
        key_table::KeyTable, overflow::Overflow, ttl::StateTtl,
    },
    watermark::Watermark,
};

/// Maximum pairs per output batch.
const BATCH_ROWS: usize = 8192;

/// The key table is rebuilt when it has this many more keys than twice the number of live rows.
const COMPACTION_SLACK: usize = 16 << 10;

/// The kind, condition and output schema of a regular join.
pub struct JoinPlan {
    pub kind: JoinKind,
    /// The equality keys of the left and right sides.
    pub keys: [Vec<Arc<dyn PhysicalExpr>>; 2],
    /// Whether NULL keys match each other, as in `IS NOT DISTINCT FROM`.
    pub nulls_equal: bool,
    /// The rest of the condition, over the left columns followed by the right columns.
    pub filter: Option<Arc<dyn PhysicalExpr>>,
    pub schema: SchemaRef,
}

/// What a side emits for a row on its own, depending on whether the row has a match.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SingleRows {
    /// The side's rows appear only in pairs, if at all.
    Ignored,
    /// Outer join: an unmatched row is emitted with NULLs for the other side.
    Padded,
    /// A row is emitted if it has a match.
    Semi,
    /// A row is emitted if it has no match.
    Anti,
    /// Every row is emitted, with an extra column that says whether it has a match.
    Marked,
}

/// A symmetric hash join of two insert-only or updating streams.
pub struct Join {
    emits_pairs: bool,
    nulls_equal: bool,
    pub(super) filter: Option<Arc<dyn PhysicalExpr>>,
    schema: SchemaRef,
    /// The left columns followed by the right columns.
    pair_schema: SchemaRef,
    pub(super) keys: KeyTable,
    pub(super) sides: [SideRows; 2],
    single_rows: [SingleRows; 2],
    /// Stored rows whose match count the current batch has changed.
    pub(super) touched: IdSet,
    /// The LRU tracking and memory budget for spilling; `None` if all state stays in memory.
    pub(super) eviction: Option<EvictionPolicy>,
    /// Where the state goes if it outgrows memory while `eviction` is `None`.
    pub(super) overflow: Overflow,
    pub(super) key_groups: u16,
    own_key_groups: Range<KeyGroup>,
    pub(super) memory: MemoryReservation,
}

/// Candidate pairs, as indices of an incoming row and of a stored row of the other side.
#[derive(Default)]
struct Pairs {
    incoming: Vec<u32>,
    stored: Vec<u32>,
    weights: Vec<i64>,
}

impl Pairs {
    fn len(&self) -> usize {
        self.incoming.len()
    }
}

/// The effect of one batch on match counts. A match count is the total weight of a row's matches.
struct Matches {
    /// The match count of each incoming row.
    incoming: Vec<i64>,
    /// The affected rows of the other side, each with its match count before the batch.
    before: Vec<(u32, i64)>,
}

impl Join {
    /// Creates a join of the left and right `inputs`.
    pub fn new(
        plan: JoinPlan,
        inputs: &[SchemaRef; 2],
        key_groups: u16,
        memory: MemoryReservation,
    ) -> Result<Self> {
        let JoinPlan { kind, keys: [left_keys, right_keys], nulls_equal, filter, schema } = plan;
        use SingleRows::{Anti, Ignored, Marked, Padded, Semi};
        let single_rows = match kind {
            JoinKind::Inner => [Ignored, Ignored],
            JoinKind::Left => [Padded, Ignored],
            JoinKind::Right => [Ignored, Padded],
            JoinKind::Full => [Padded, Padded],
            JoinKind::LeftSemi => [Semi, Ignored],
            JoinKind::LeftAnti => [Anti, Ignored],
            JoinKind::LeftMark => [Marked, Ignored],
            JoinKind::RightSemi => [Ignored, Semi],
            JoinKind::RightAnti => [Ignored, Anti],
        };
        let key_fields = left_keys
            .iter()
            .enumerate()
            .map(|(at, key)| Ok(Field::new(format!("key{at}"), key.data_type(&inputs[0])?, true)));
        let key_schema = Arc::new(Schema::new(key_fields.collect::<Result<Vec<_>>>()?));
        let counts = |side: usize| filter.is_some() && single_rows[side] != Ignored;
        let sides = [
            SideRows::new(0, left_keys, &inputs[0], counts(0)),
            SideRows::new(1, right_keys, &inputs[1], counts(1)),
        ];
        let both = sides.iter().flat_map(|side| side.schema.fields().iter().cloned());
        let pair_schema = Arc::new(Schema::new(both.collect::<Vec<_>>()));
        Ok(Self {
            emits_pairs: kind.gives_pairs(),
            nulls_equal,
            filter,
            schema,
            pair_schema,
            keys: KeyTable::numbering(key_schema)?,
            sides,
            single_rows,
            touched: IdSet::default(),
            eviction: None,
            overflow: Overflow::default(),
            key_groups,
            own_key_groups: 0..key_groups,
            memory,
        })
    }

    /// Sets the state TTL of the left and right sides. `None` keeps a side's rows forever.
    pub fn forget_after(&mut self, expiry: [Option<StateTtl>; 2]) {
        self.sides.iter_mut().zip(expiry).for_each(|(side, expiry)| side.expiry = expiry);
    }

    /// Returns whether either side emits rows on their own, which is true of all but inner joins.
    pub(super) fn emits_single_rows(&self) -> bool {
        self.single_rows != [SingleRows::Ignored; 2]
    }

    /// Joins and stores a batch. Returns it without the rows whose NULL key cannot match. `next` is `None`
    /// during a restore, which emits nothing.
    fn process(
        &mut self,
        side: usize,
        batch: &RecordBatch,
        mut next: Option<&mut Next<'_>>,
    ) -> Result<RecordBatch> {
        let incoming = self.sides[side].incoming(batch, self.nulls_equal)?;
        let rows = incoming.rows.num_rows();
        let known = self.keys.count();
        let keys = self.keys.intern(&incoming.keys, rows)?.to_vec();
        let count = self.keys.count();
        self.sides.iter_mut().for_each(|side| side.resize(count));
        let counts_matches = self.filter.is_some() && self.emits_single_rows();
        let emits_pairs = self.emits_pairs && next.is_some();
        let changes_others =
            self.filter.is_none() && self.single_rows[1 - side] != SingleRows::Ignored && next.is_some();
        if !self.load(side, &incoming, &keys, known, counts_matches || emits_pairs || changes_others)? {
            // The batch needs too many spilled rows at once, so process it in halves.
            let half = batch.num_rows() / 2;
            for part in [batch.slice(0, half), batch.slice(half, batch.num_rows() - half)] {
                self.process(side, &part, next.as_deref_mut())?;
                self.reserve_or_spill()?;
            }
            return Ok(incoming.matchable);
        }
        if let (Some((rows, weights)), Some(next)) = (&incoming.null_key_rows, next.as_deref_mut()) {
            self.emit_null_key_rows(side, rows, weights, next)?;
        }
        if rows == 0 {
            return Ok(incoming.matchable);
        }
        // An upsert sink would delete the new row if the retraction of its predecessor came in a later batch.
        let signs = if changes_others { self.signs_by_key(side, &incoming, &keys) } else { Vec::new() };
        if let Some(next) = next.as_deref_mut() {
            self.emit_by_key(1 - side, &signs, -1, next)?;
        }
        let mut match_counts = Vec::new();
        if counts_matches || emits_pairs {
            let matches = self.probe(side, &incoming, &keys, next.as_deref_mut())?;
            if counts_matches {
                if let Some(next) = next.as_deref_mut() {
                    self.emit_by_match_counts(side, &incoming, &matches, next)?;
                }
                match_counts = matches.incoming;
            }
        }
        if self.filter.is_none()
            && let Some(next) = next
        {
            let other = &self.sides[1 - side];
            self.emit_incoming_singles(side, &incoming, |row| other.total(keys[row]) > 0, next)?;
            self.emit_by_key(1 - side, &signs, 1, next)?;
        }
        self.sides[side].apply(&incoming, &keys, &match_counts)?;
        Ok(incoming.matchable)
    }

    /// Rebuilds the key table if many keys have no rows.
    fn compact(&mut self) -> Result<()> {
        let live: usize = self.sides.iter().map(SideRows::len).sum();
        if self.keys.count() > 2 * live + COMPACTION_SLACK {
            self.keys = KeyTable::numbering(Arc::clone(self.keys.schema()))?;
            for side in &mut self.sides {
                side.renumber(&mut self.keys)?;
            }
            let count = self.keys.count();
            self.sides.iter_mut().for_each(|side| side.resize(count));
        }
        Ok(())
    }

    /// Handles rows with a NULL key, which never match and are not stored.
    fn emit_null_key_rows(
        &self,
        side: usize,
        rows: &RecordBatch,
        weights: &Weights,
        next: &mut Next<'_>,
    ) -> Result<()> {
        if !matches!(self.single_rows[side], SingleRows::Padded | SingleRows::Anti | SingleRows::Marked) {
            return Ok(());
        }
        let weights = (0..rows.num_rows()).map(|row| changelog::weight(weights, row)).collect();
        self.emit_singles(side, rows.columns().to_vec(), weights, false, next)
    }

    /// Pairs the incoming rows with the other side's rows, emits the pairs, and counts matches.
    fn probe(
        &mut self,
        side: usize,
        incoming: &Incoming,
        keys: &[usize],
        mut next: Option<&mut Next<'_>>,
    ) -> Result<Matches> {
        let mut matches = Matches { incoming: vec![0; keys.len()], before: Vec::new() };
        let mut pairs = Pairs::default();
        for (row, key) in keys.iter().enumerate() {
            let mut from = 0;
            loop {
                let other = &self.sides[1 - side];
                let weight = changelog::weight(&incoming.weights, row);
                let room = BATCH_ROWS - pairs.len();
                let mut taken = 0;
                // The pairs of a key with many rows span several batches.
                for stored in other.with_key(*key).skip(from).take(room) {
                    pairs.incoming.push(row as u32);
                    pairs.stored.push(stored);
                    pairs.weights.push(weight * other.weight(stored));
                    taken += 1;
                }
                from += taken;
                if pairs.len() < BATCH_ROWS {
                    break;
                }
                self.emit_pairs(
                    side,
                    incoming,
                    std::mem::take(&mut pairs),
                    &mut matches,
                    next.as_deref_mut(),
                )?;
            }
        }
        self.emit_pairs(side, incoming, pairs, &mut matches, next)?;
        self.touched.take();
        Ok(matches)
    }

    /// Materializes candidate pairs, applies the filter, and emits the pairs that pass.
    fn emit_pairs(
        &mut self,
        side: usize,
        incoming: &Incoming,
        pairs: Pairs,
        matches: &mut Matches,
        next: Option<&mut Next<'_>>,
    ) -> Result<()> {
        if pairs.len() == 0 {
            return Ok(());
        }
        let rows = UInt32Array::from(pairs.incoming);
        let own = incoming.rows.columns().iter().map(|column| Ok(take(column, &rows, None)?));
        let mut columns = own.collect::<Result<Vec<_>>>()?;
        let others = self.sides[1 - side].take(&pairs.stored)?;
        match side {
            0 => columns.extend(others),
            _ => columns = others.into_iter().chain(columns).collect(),
        }
        let options = RecordBatchOptions::new().with_row_count(Some(pairs.weights.len()));
        let both = RecordBatch::try_new_with_options(Arc::clone(&self.pair_schema), columns, &options)?;
        let (both, holds) = match &self.filter {
            None => (both, None),
            Some(filter) => {
                let mask = as_condition(filter).evaluate(&both)?.into_array(both.num_rows())?;
                let mask = mask.as_boolean_opt().ok_or_else(|| {
                    DataFusionError::Internal("the condition of a join is not of type BOOLEAN".to_owned())
                })?;
                let mask = if mask.null_count() > 0 { prep_null_mask_filter(mask) } else { mask.clone() };
                (filter_record_batch(&both, &mask)?, Some(mask))
            }
        };
        let mut weights = pairs.weights;
        if let Some(mask) = holds {
            let passed: Vec<usize> = (0..weights.len()).filter(|at| mask.value(*at)).collect();
            self.count_matches(side, incoming, &rows, &pairs.stored, &passed, matches);
            weights = passed.iter().map(|at| weights[*at]).collect();
        }
        match next {
            Some(next) if self.emits_pairs => {
                next.rows(changelog::batch(&self.schema, both.columns().to_vec(), weights)?)
            }
            _ => Ok(()),
        }
    }

    /// Updates the match counts for the pairs at `passed`, which passed the filter.
    fn count_matches(
        &mut self,
        side: usize,
        incoming: &Incoming,
        rows: &UInt32Array,
        stored: &[u32],
        passed: &[usize],
        matches: &mut Matches,
    ) {
        let other = &mut self.sides[1 - side];
        for at in passed {
            let (row, stored) = (rows.value(*at), stored[*at]);
            matches.incoming[row as usize] += other.weight(stored);
            let Some(match_count) = other.match_counts.get_mut(stored as usize) else { continue };
            if self.touched.mark(stored as usize) {
                matches.before.push((stored, *match_count));
            }
            *match_count += changelog::weight(&incoming.weights, row as usize);
            other.mark_matches_changed(stored);
        }
    }

    /// Emits single rows for a join with a filter, which needs a match count per row.
    fn emit_by_match_counts(
        &self,
        side: usize,
        incoming: &Incoming,
        matches: &Matches,
        next: &mut Next<'_>,
    ) -> Result<()> {
        self.emit_incoming_singles(side, incoming, |row| matches.incoming[row] > 0, next)?;
        let other = &self.sides[1 - side];
        if self.single_rows[1 - side] == SingleRows::Ignored {
            return Ok(());
        }
        let changed = matches.before.iter().filter_map(|(row, before)| {
            let sign = self.sign(1 - side, *before, other.match_counts[*row as usize])?;
            Some((*row, sign * other.weight(*row)))
        });
        let (rows, weights): (Vec<u32>, Vec<i64>) = changed.unzip();
        self.emit_stored_singles(1 - side, &rows, weights, next)
    }

    /// Returns the keys whose rows on the other side gain their first match or lose their last, each with its
    /// [`sign`](Self::sign). Without a filter, a row has a match if the other side has its key.
    fn signs_by_key(&self, side: usize, incoming: &Incoming, keys: &[usize]) -> Vec<(usize, i64)> {
        let mut change = Vec::new();
        let mut by_key = std::collections::HashMap::new();
        for (row, key) in keys.iter().enumerate() {
            let at = *by_key.entry(*key).or_insert_with(|| {
                change.push((*key, 0));
                change.len() - 1
            });
            change[at].1 += changelog::weight(&incoming.weights, row);
        }
        let signs = change.into_iter().filter_map(|(key, more)| {
            let before = self.sides[side].total(key);
            Some((key, self.sign(1 - side, before, before + more)?))
        });
        signs.collect()
    }

    /// Emits or retracts the single rows of those keys that have the sign `wanted`.
    fn emit_by_key(
        &self,
        side: usize,
        signs: &[(usize, i64)],
        wanted: i64,
        next: &mut Next<'_>,
    ) -> Result<()> {
        let (stored, mut rows, mut weights) = (&self.sides[side], Vec::new(), Vec::new());
        for (key, sign) in signs.iter().filter(|(_, sign)| *sign == wanted) {
            for row in stored.with_key(*key) {
                rows.push(row);
                weights.push(sign * stored.weight(row));
            }
            if rows.len() >= BATCH_ROWS {
                self.emit_stored_singles(side, &rows, std::mem::take(&mut weights), next)?;
                rows.clear();
            }
        }
        self.emit_stored_singles(side, &rows, weights, next)
    }

    /// Returns 1 to emit a row or -1 to retract it when its match count goes from `before` to `after`. For
    /// example, a first match retracts the NULL-padded row of an outer join.
    fn sign(&self, side: usize, before: i64, after: i64) -> Option<i64> {
        let gained = match (before > 0, after > 0) {
            (false, true) => 1,
            (true, false) => -1,
            _ => return None,
        };
        match self.single_rows[side] {
            SingleRows::Ignored => None,
            SingleRows::Semi | SingleRows::Marked => Some(gained),
            SingleRows::Padded | SingleRows::Anti => Some(-gained),
        }
    }

    /// Emits the incoming rows that appear in the output on their own.
    fn emit_incoming_singles(
        &self,
        side: usize,
        incoming: &Incoming,
        has_match: impl Fn(usize) -> bool,
        next: &mut Next<'_>,
    ) -> Result<()> {
        let wanted: &[bool] = match self.single_rows[side] {
            SingleRows::Ignored => &[],
            SingleRows::Semi => &[true],
            SingleRows::Padded | SingleRows::Anti => &[false],
            SingleRows::Marked => &[true, false],
        };
        for wanted in wanted {
            let rows: Vec<u32> = (0..incoming.rows.num_rows())
                .filter(|row| has_match(*row) == *wanted)
                .map(|row| row as u32)
                .collect();
            if rows.is_empty() {
                continue;
            }
            let weights = rows.iter().map(|row| changelog::weight(&incoming.weights, *row as usize));
            let weights = weights.collect();
            let rows = UInt32Array::from(rows);
            let columns = incoming.rows.columns().iter().map(|column| Ok(take(column, &rows, None)?));
            self.emit_singles(side, columns.collect::<Result<_>>()?, weights, *wanted, next)?;
        }
        Ok(())
    }

    /// Emits or retracts stored rows that gained their first match or lost their last.
    fn emit_stored_singles(
        &self,
        side: usize,
        rows: &[u32],
        weights: Vec<i64>,
        next: &mut Next<'_>,
    ) -> Result<()> {
        if rows.is_empty() {
            return Ok(());
        }
        let columns = self.sides[side].take(rows)?;
        if self.single_rows[side] == SingleRows::Marked {
            let negated = weights.iter().map(|weight| -weight).collect();
            self.emit_singles(side, columns.clone(), negated, false, next)?;
        }
        self.emit_singles(side, columns, weights, true, next)
    }

    fn emit_singles(
        &self,
        side: usize,
        own: Vec<ArrayRef>,
        weights: Vec<i64>,
        has_match: bool,
        next: &mut Next<'_>,
    ) -> Result<()> {
        let mut columns = own;
        match self.single_rows[side] {
            SingleRows::Padded => {
                let other = self.sides[1 - side].schema.fields().iter();
                let nulls = other.map(|field| new_null_array(field.data_type(), weights.len()));
                match side {
                    0 => columns.extend(nulls),
                    _ => columns = nulls.chain(columns).collect(),
                }
            }
            SingleRows::Marked => columns.push(Arc::new(BooleanArray::from(vec![has_match; weights.len()]))),
            SingleRows::Ignored | SingleRows::Semi | SingleRows::Anti => {}
        }
        next.rows(changelog::batch(&self.schema, columns, weights)?)
    }

    pub(super) fn bytes(&self) -> usize {
        let eviction = self.eviction.as_ref().map_or(0, EvictionPolicy::bytes);
        self.keys.bytes() + self.sides.iter().map(SideRows::bytes).sum::<usize>() + eviction
    }
}

impl PairOperator for Join {
    fn process_batch(&mut self, side: Side, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let side = side as usize;
        self.sides.iter_mut().try_for_each(SideRows::sweep_expired)?;
        let matchable = self.process(side, &batch, Some(next))?;
        self.sides[side].log_changes(matchable)?;
        self.reserve_or_spill()
    }

    fn handle_memory_pressure(&mut self) -> Result<()> {
        self.reserve_or_spill()
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        next.watermark(watermark)
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot::default();
        for side in 0..self.sides.len() {
            self.snapshot_side(side, &mut snapshot)?;
        }
        if self.eviction.is_none() {
            self.sides.iter_mut().try_for_each(SideRows::compact)?;
            self.compact()?;
        }
        Ok(snapshot)
    }

    fn takes_state_in_parts(&self) -> bool {
        self.eviction.is_some() || self.overflow.is_possible()
    }

    fn own_key_groups(&mut self, groups: Range<KeyGroup>) {
        self.own_key_groups = groups;
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        for chunk in restored.chunks {
            let side = usize::from(chunk.table.min(1));
            let stored = &self.sides[side];
            let schema = match stored.is_updating() {
                true => with_weight(&stored.schema),
                false => Arc::clone(&stored.schema),
            };
            check_schema(&chunk.rows, &schema)?;
            stored.check_keys(&chunk.rows, self.key_groups, &self.own_key_groups)?;
            self.process(side, &chunk.rows, None)?;
            self.sides[side].restored(chunk, restored.unstored);
            self.reserve_or_spill()?;
        }
        self.reserve_or_spill()
    }
}
