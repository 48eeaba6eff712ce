//! The `Join` operator: computes the changelog of joined pairs and of the single rows that outer, semi, anti
//! and mark joins emit.
//!
//! A single row is an output row built from one side only, such as the NULL-padded row of an outer join. Side
//! 0 is the left input and side 1 the right. A row's weight is its multiplicity in the changelog; a negative
//! weight retracts it.

use std::{collections::VecDeque, ops::Range, sync::Arc};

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
    /// The batch whose output is not complete.
    probe: Option<ProbeBatch>,
    /// The parts of the input batch that follow it, last first, each with its side.
    waiting: Vec<(usize, RecordBatch)>,
    pub(super) memory: MemoryReservation,
}

/// A batch that is being joined, and how far its output has come.
struct ProbeBatch {
    side: usize,
    incoming: Incoming,
    keys: Vec<usize>,
    /// The result of [`Join::signs_by_key`].
    signs: Vec<(usize, i64)>,
    /// The other side's rows that are emitted on their own before anything else, with their weights.
    singles: VecDeque<(u32, i64)>,
    /// The incoming row to pair next, and the stored row to start at if it has had some of its pairs.
    next_pair: (usize, Option<u32>),
    is_paired: bool,
    matches: MatchCounts,
}

/// Candidate pairs, as indices of an incoming row and of a stored row of the other side.
struct CandidatePairs {
    incoming: Vec<u32>,
    stored: Vec<u32>,
    weights: Vec<i64>,
}

impl CandidatePairs {
    fn with_capacity(pairs: usize) -> Self {
        Self {
            incoming: Vec::with_capacity(pairs),
            stored: Vec::with_capacity(pairs),
            weights: Vec::with_capacity(pairs),
        }
    }

    fn len(&self) -> usize {
        self.incoming.len()
    }
}

/// The effect of one batch on match counts. A match count is the total weight of a row's matches.
struct MatchCounts {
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
            probe: None,
            waiting: Vec::new(),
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

    /// Emits the next part of the output for a batch, and stores the batch after the last. `next` is `None`
    /// during a restore, which emits nothing.
    fn step(&mut self, mut next: Option<&mut Next<'_>>) -> Result<()> {
        if self.probe.is_none()
            && let Some((side, batch)) = self.waiting.pop()
        {
            self.probe = self.begin(side, &batch, next.as_deref_mut())?;
        }
        let Some(mut probe) = self.probe.take() else { return Ok(()) };
        self.emit_next_singles(&mut probe, next.as_deref_mut())?;
        if probe.singles.is_empty() && !probe.is_paired {
            let pairs = self.next_pairs(&mut probe);
            self.emit_pairs(probe.side, &probe.incoming, pairs, &mut probe.matches, next.as_deref_mut())?;
            if probe.is_paired
                && let Some(next) = next.as_deref_mut()
            {
                self.emit_singles_after_pairs(&mut probe, next)?;
            }
        }
        if !probe.singles.is_empty() || !probe.is_paired {
            self.probe = Some(probe);
            return Ok(());
        }
        self.touched.take();
        let ProbeBatch { side, incoming, keys, matches, .. } = probe;
        if !keys.is_empty() {
            let match_counts: &[i64] = if self.counts_matches() { &matches.incoming } else { &[] };
            self.sides[side].apply(&incoming, &keys, match_counts)?;
        }
        if next.is_some() {
            self.sides[side].log_changes(incoming.matchable)?;
        }
        // A restored chunk must be in the state log before a first spill.
        if next.is_some() || !self.waiting.is_empty() { self.reserve_or_spill() } else { Ok(()) }
    }

    /// Returns whether rows need a match count each, because their key does not tell whether they have a match.
    fn counts_matches(&self) -> bool {
        self.filter.is_some() && self.emits_single_rows()
    }

    /// Loads the spilled rows that a batch needs. If those are too many, it lets the batch wait in halves.
    fn begin(
        &mut self,
        side: usize,
        batch: &RecordBatch,
        next: Option<&mut Next<'_>>,
    ) -> Result<Option<ProbeBatch>> {
        let incoming = self.sides[side].incoming(batch, self.nulls_equal)?;
        let rows = incoming.rows.num_rows();
        let known = self.keys.count();
        let keys = self.keys.intern(&incoming.keys, rows)?.to_vec();
        let count = self.keys.count();
        self.sides.iter_mut().for_each(|side| side.resize(count));
        let needs_pairs = self.counts_matches() || (self.emits_pairs && next.is_some());
        let changes_others =
            self.filter.is_none() && self.single_rows[1 - side] != SingleRows::Ignored && next.is_some();
        if !self.load(side, &incoming, &keys, known, needs_pairs || changes_others)? {
            let half = batch.num_rows() / 2;
            self.waiting
                .extend([(side, batch.slice(half, batch.num_rows() - half)), (side, batch.slice(0, half))]);
            return Ok(None);
        }
        if let (Some((rows, weights)), Some(next)) = (&incoming.null_key_rows, next) {
            self.emit_null_key_rows(side, rows, weights, next)?;
        }
        // An upsert sink would delete the new row if the retraction of its predecessor came in a later batch.
        let signs = if changes_others { self.signs_by_key(side, &incoming, &keys) } else { Vec::new() };
        let singles = self.singles_by_key(1 - side, &signs, -1);
        let next_pair = (if needs_pairs { 0 } else { rows }, None);
        let matches = MatchCounts { incoming: vec![0; rows], before: Vec::new() };
        Ok(Some(ProbeBatch { side, incoming, keys, signs, singles, next_pair, is_paired: false, matches }))
    }

    /// Drops dead rows and unused keys if there are many. Once the join has spilled, eviction does that.
    fn compact(&mut self) -> Result<()> {
        if self.eviction.is_some() {
            return Ok(());
        }
        self.sides.iter_mut().try_for_each(SideRows::compact)?;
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

    /// Returns the next candidate pairs, as many as fit into a batch.
    fn next_pairs(&self, probe: &mut ProbeBatch) -> CandidatePairs {
        let other = &self.sides[1 - probe.side];
        let mut pairs = CandidatePairs::with_capacity(probe.keys.len().min(BATCH_ROWS));
        let (first_row, mut first_stored) = probe.next_pair;
        for (row, key) in probe.keys.iter().enumerate().skip(first_row) {
            let Some(first) = first_stored.take().or_else(|| other.with_key(*key).next()) else { continue };
            let weight = changelog::weight(&probe.incoming.weights, row);
            for stored in other.live_from(first) {
                if pairs.len() == BATCH_ROWS {
                    probe.next_pair = (row, Some(stored));
                    return pairs;
                }
                pairs.incoming.push(row as u32);
                pairs.stored.push(stored);
                pairs.weights.push(weight * other.weight(stored));
            }
        }
        probe.is_paired = true;
        pairs
    }

    /// Materializes candidate pairs, applies the filter, and emits the pairs that pass.
    fn emit_pairs(
        &mut self,
        side: usize,
        incoming: &Incoming,
        pairs: CandidatePairs,
        matches: &mut MatchCounts,
        next: Option<&mut Next<'_>>,
    ) -> Result<()> {
        if pairs.len() == 0 {
            return Ok(());
        }
        let rows = UInt32Array::from(pairs.incoming);
        // In a join on a foreign key, each row usually has one match.
        let is_each_once = rows.values().iter().copied().eq(0..incoming.rows.num_rows() as u32);
        let own = incoming.rows.columns().iter().map(|column| match is_each_once {
            true => Ok(Arc::clone(column)),
            false => Ok(take(column, &rows, None)?),
        });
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
            let passed: Vec<usize> = mask.values().set_indices().collect();
            if self.counts_matches() {
                self.count_matches(side, incoming, &rows, &pairs.stored, &passed, matches);
            }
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
        matches: &mut MatchCounts,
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

    /// Emits the incoming single rows, and starts on the stored rows whose output the batch changes.
    fn emit_singles_after_pairs(&self, probe: &mut ProbeBatch, next: &mut Next<'_>) -> Result<()> {
        let side = probe.side;
        let other = &self.sides[1 - side];
        if self.filter.is_none() {
            self.emit_incoming_singles(side, &probe.incoming, |row| other.total(probe.keys[row]) > 0, next)?;
            probe.singles = self.singles_by_key(1 - side, &probe.signs, 1);
        } else {
            self.emit_incoming_singles(side, &probe.incoming, |row| probe.matches.incoming[row] > 0, next)?;
            let changed = probe.matches.before.iter().filter_map(|(row, before)| {
                let sign = self.sign(1 - side, *before, other.match_counts[*row as usize])?;
                Some((*row, sign * other.weight(*row)))
            });
            probe.singles = changed.collect();
        }
        self.emit_next_singles(probe, Some(next))
    }

    /// Returns the keys whose rows on the other side gain their first match or lose their last, each with its
    /// [`sign`](Self::sign). Without a filter, a row has a match if the other side has its key.
    fn signs_by_key(&self, side: usize, incoming: &Incoming, keys: &[usize]) -> Vec<(usize, i64)> {
        let mut change = Vec::new();
        let mut by_key = foldhash::HashMap::default();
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

    /// Returns the rows of those keys that have the sign `wanted`, with their weights in the output.
    fn singles_by_key(&self, side: usize, signs: &[(usize, i64)], wanted: i64) -> VecDeque<(u32, i64)> {
        let stored = &self.sides[side];
        let rows =
            signs.iter().filter(|(_, sign)| *sign == wanted).flat_map(|(key, _)| stored.with_key(*key));
        rows.map(|row| (row, wanted * stored.weight(row))).collect()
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

    /// Emits or retracts a batch of the stored rows that gained their first match or lost their last.
    fn emit_next_singles(&self, probe: &mut ProbeBatch, next: Option<&mut Next<'_>>) -> Result<()> {
        let count = probe.singles.len().min(BATCH_ROWS);
        let (rows, weights): (Vec<u32>, Vec<i64>) = probe.singles.drain(..count).unzip();
        let Some(next) = next.filter(|_| count > 0) else { return Ok(()) };
        let side = 1 - probe.side;
        let columns = self.sides[side].take(&rows)?;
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
        self.sides.iter_mut().try_for_each(SideRows::sweep_expired)?;
        self.compact()?;
        self.waiting.push((side as usize, batch));
        self.step(Some(next))
    }

    fn has_more(&self) -> bool {
        self.probe.is_some() || !self.waiting.is_empty()
    }

    fn emit_more(&mut self, next: &mut Next<'_>) -> Result<()> {
        self.step(Some(next))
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
        self.compact()?;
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
            self.waiting.push((side, chunk.rows.clone()));
            while self.has_more() {
                self.step(None)?;
            }
            self.sides[side].restored(chunk, restored.unstored);
            self.reserve_or_spill()?;
        }
        self.reserve_or_spill()
    }
}
