//! Joins probe batches with build rows that are in memory. If the join has keys, the output follows the order
//! of the probe rows.

use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use arrow::{
    array::{ArrayRef, AsArray as _, BooleanArray, RecordBatch, UInt32Array, UInt32Builder},
    compute::{filter, take},
    datatypes::UInt32Type,
};
use datafusion::{
    error::Result, execution::memory_pool::MemoryReservation, physical_expr::PhysicalExprRef,
    physical_plan::joins::utils::JoinFilter,
};
use thalweg_plan::short_circuit::as_condition;

use super::{
    condition::Alternative,
    condition_index::ConditionIndex,
    index::{Candidates, Index, PairSource, Pairs},
    pairs::{AllCandidates, CrossProduct, FirstCandidates, WidePairs},
    spec::{Join, Joined, Picked, UnpairedRows},
};
use crate::{
    batch::{
        held::BufferedBatches,
        keys,
        run::{Output, Run},
    },
    expressions,
    wide_rows::WideRows,
};

/// The most that the index takes for each row while it is built, unless there is memory to spare.
pub const INDEX_BYTES_PER_ROW: usize = 16;

/// Up to this many rows of a key, checking each pair is cheaper than another index.
const CHECKED_ROWS_PER_KEY_MAX: usize = 8;

/// Indexed build rows. Several threads may probe them at once.
pub struct Table {
    rows: RecordBatch,
    wide: WideRows,
    pub keys: Vec<ArrayRef>,
    /// `None` if the join has no keys.
    pub index: Option<Index>,
    /// One for each alternative of the filter, unless `index` is good enough.
    by_condition: Vec<ConditionIndex>,
    /// The expression of the join's filter, with our own kernels.
    filter: Option<PhysicalExprRef>,
    /// Whether each row has found a match. Empty if the join does not need to know.
    matched: Vec<AtomicBool>,
    _reservation: MemoryReservation,
}

/// A probe batch, and which of its rows have found a match.
pub struct Probe {
    pub batch: RecordBatch,
    pub matched: Vec<bool>,
    /// Whether no other table will be probed with this batch.
    pub is_last: bool,
}

impl Probe {
    /// Describes a batch that probes only one table.
    pub fn once(batch: RecordBatch) -> Self {
        Self { matched: vec![false; batch.num_rows()], batch, is_last: true }
    }
}

impl Table {
    /// Indexes rows that were held with [`INDEX_BYTES_PER_ROW`].
    pub fn new(join: &Join, held: BufferedBatches, run: &Run) -> Result<Self> {
        let _busy = run.busy();
        let (rows, reservation) = held.concat()?;
        let keys = keys::evaluate(&join.build_keys, &rows)?;
        let index =
            (!keys.is_empty()).then(|| Index::new(&keys, join.nulls_match, run.room_bytes())).transpose()?;
        let by_condition = condition_indexes(join, &rows, index.as_ref())?;
        let tracked = if join.build_alone().is_some() { rows.num_rows() } else { 0 };
        let wide = WideRows::of(rows.columns());
        let indexes = index.iter().map(Index::bytes).chain(by_condition.iter().map(ConditionIndex::bytes));
        let bytes = indexes.sum::<usize>() + wide.own_bytes();
        reservation.resize(reservation.size() - rows.num_rows() * INDEX_BYTES_PER_ROW + bytes + tracked);
        let matched = (0..tracked).map(|_| AtomicBool::new(false)).collect();
        let lower =
            |filter: &JoinFilter| expressions::lower(Arc::clone(filter.expression()), filter.schema());
        let filter = join.filter.as_ref().map(lower).transpose()?.as_ref().map(as_condition);
        Ok(Self { rows, wide, keys, index, by_condition, filter, matched, _reservation: reservation })
    }

    /// Returns whether there are no build rows.
    pub fn is_empty(&self) -> bool {
        self.rows.num_rows() == 0
    }

    /// Emits the result for a probe batch.
    pub async fn probe(&self, join: &Join, probe: &mut Probe, run: &Run, output: &mut Output) -> Result<()> {
        let busy = run.busy();
        let keys = keys::evaluate(&join.probe_keys, &probe.batch)?;
        let candidates: Option<Box<dyn PairSource>> = match (&self.index, self.by_condition.as_slice()) {
            (Some(index), []) if needs_no_pairs(join, index) => {
                self.mark_all(&index.find(&keys)?, &mut probe.matched);
                None
            }
            (Some(index), []) => Some(Box::new(index.find(&keys)?)),
            (None, []) => Some(Box::new(CrossProduct {
                build: 0..self.rows.num_rows() as u32,
                probe_rows: probe.batch.num_rows(),
            })),
            (_, indexes) if join.emits_pairs() => Some(Box::new(AllCandidates::new(indexes, &probe.batch))),
            (_, indexes) => Some(Box::new(FirstCandidates::new(indexes, &probe.batch, &self.matched))),
        };
        let candidates = candidates.map(|pairs| WidePairs::of(pairs, &self.wide, &probe.batch));
        drop(busy);
        if let Some(mut candidates) = candidates {
            self.emit_pairs(join, candidates.as_mut(), &keys, probe, run, output).await?;
        }
        if let Some(alone) = join.probe_alone().filter(|_| probe.is_last && !join.emits_pairs()) {
            let (rows, marks) = pick(alone, 0..probe.batch.num_rows(), |row| probe.matched[row]);
            let joined =
                Joined { build: Picked::Nulls, probe: picked(&probe.batch, &rows), marks, rows: rows.len() };
            emit(join, &joined, run, output).await?;
        }
        Ok(())
    }

    /// Emits the build rows that depend on all probe rows. Call it once, after the last probe.
    pub async fn finish(&self, join: &Join, run: &Run, output: &mut Output) -> Result<()> {
        let Some(alone) = join.build_alone() else { return Ok(()) };
        for start in (0..self.matched.len()).step_by(run.batch_rows()) {
            tokio::task::consume_budget().await;
            let range = start..self.matched.len().min(start + run.batch_rows());
            let (rows, marks) = pick(alone, range, |row| self.matched[row].load(Relaxed));
            let joined = Joined {
                build: Picked::Rows(&self.rows, &rows),
                probe: Picked::Nulls,
                marks,
                rows: rows.len(),
            };
            emit(join, &joined, run, output).await?;
        }
        Ok(())
    }

    /// Marks candidates that are known to match, without listing each pair.
    fn mark_all(&self, candidates: &Candidates<'_>, probe_matched: &mut [bool]) {
        for (probe, build) in candidates.by_probe_row() {
            probe_matched[probe as usize] = true;
            if !self.matched.is_empty() && !self.matched[build[0] as usize].load(Relaxed) {
                build.iter().for_each(|row| self.matched[*row as usize].store(true, Relaxed));
            }
        }
    }

    /// Checks the candidates a batch at a time, marks those that match, and emits them if the join has pairs.
    async fn emit_pairs(
        &self,
        join: &Join,
        candidates: &mut dyn PairSource,
        keys: &[ArrayRef],
        probe: &mut Probe,
        run: &Run,
        output: &mut Output,
    ) -> Result<()> {
        let (emits_pairs, tracks_probe) = (join.emits_pairs(), join.probe_alone().is_some());
        let mut done = 0;
        while done < probe.batch.num_rows() {
            tokio::task::consume_budget().await;
            let busy = run.busy();
            // One match is enough for a semi or anti join.
            let pairs =
                candidates.next_pairs(run.batch_rows(), if emits_pairs { &[] } else { &probe.matched });
            let (mut build, mut rows) = self.matching(join, pairs, keys, &probe.batch)?;
            if !self.matched.is_empty() {
                build.values().iter().for_each(|row| self.matched[*row as usize].store(true, Relaxed));
            }
            if tracks_probe {
                rows.values().iter().for_each(|row| probe.matched[*row as usize] = true);
            }
            let complete = done..candidates.next_probe_row().unwrap_or(probe.batch.num_rows());
            done = complete.end;
            if emits_pairs && tracks_probe && probe.is_last {
                (build, rows) = with_unmatched(&build, &rows, complete.filter(|row| !probe.matched[*row]));
            }
            drop(busy);
            if emits_pairs {
                let (build, probe) = (Picked::Rows(&self.rows, &build), picked(&probe.batch, &rows));
                emit(join, &Joined { build, probe, marks: None, rows: rows.len() }, run, output).await?;
            }
        }
        Ok(())
    }

    /// Keeps the pairs whose keys are equal and that pass the filter.
    fn matching(
        &self,
        join: &Join,
        pairs: Pairs,
        keys: &[ArrayRef],
        batch: &RecordBatch,
    ) -> Result<(UInt32Array, UInt32Array)> {
        let (mut build, mut probe) = (UInt32Array::from(pairs.build), UInt32Array::from(pairs.probe));
        let is_exact =
            self.by_condition.is_empty() && self.index.as_ref().is_some_and(|index| index.keys.is_exact());
        for (build_key, probe_key) in self.keys.iter().zip(keys).filter(|_| !is_exact) {
            let same = keys::same(&take(build_key, &build, None)?, &take(probe_key, &probe, None)?)?;
            (build, probe) = (kept(&build, &same)?, kept(&probe, &same)?);
        }
        if let Some((condition, expression)) = join.filter.as_ref().zip(self.filter.as_ref())
            && !build.is_empty()
        {
            let sides = (Picked::Rows(&self.rows, &build), picked(batch, &probe));
            let joined = Joined { build: sides.0, probe: sides.1, marks: None, rows: build.len() };
            let joined = joined.batch(condition.column_indices(), condition.schema())?;
            let passes = expression.evaluate(&joined)?.into_array(build.len())?;
            let passes =
                passes.as_boolean_opt().cloned().unwrap_or_else(|| BooleanArray::new_null(build.len()));
            (build, probe) = (kept(&build, &passes)?, kept(&probe, &passes)?);
        }
        Ok((build, probe))
    }
}

fn needs_no_pairs(join: &Join, index: &Index) -> bool {
    !join.emits_pairs() && join.filter.is_none() && index.keys.is_exact()
}

fn condition_indexes(join: &Join, rows: &RecordBatch, index: Option<&Index>) -> Result<Vec<ConditionIndex>> {
    let is_good_enough = match index {
        Some(index) => needs_no_pairs(join, index) || index.rows_per_key() <= CHECKED_ROWS_PER_KEY_MAX,
        None => rows.num_rows() <= CHECKED_ROWS_PER_KEY_MAX || (join.emits_pairs() && join.filter.is_none()),
    };
    if is_good_enough {
        return Ok(Vec::new());
    }
    let skips_matched = !join.emits_pairs() && join.build_alone().is_some();
    let new = |alternative: Alternative| {
        let by_keys = index.filter(|_| alternative.build_keys.len() == join.build_keys.len());
        ConditionIndex::new(alternative, rows, by_keys, skips_matched)
    };
    let alternatives = Alternative::of_filter(join, index.map_or(usize::MAX, Index::rows_per_key));
    // An expression may fail for a row that the filter never gets to.
    match alternatives.and_then(|all| all.into_iter().map(|each| new(each).ok()).collect()) {
        Some(indexes) => Ok(indexes),
        None if index.is_some() && join.emits_pairs() => Ok(Vec::new()),
        None => Ok(vec![new(Alternative::of_keys(join))?]),
    }
}

async fn emit(join: &Join, joined: &Joined<'_>, run: &Run, output: &mut Output) -> Result<()> {
    if joined.rows > 0 {
        let busy = run.busy();
        let batch = joined.batch(&join.columns, &join.schema)?;
        drop(busy);
        output.emit(batch).await;
    }
    Ok(())
}

fn kept(rows: &UInt32Array, keep: &BooleanArray) -> Result<UInt32Array> {
    Ok(filter(rows, keep)?.as_primitive::<UInt32Type>().clone())
}

/// Avoids the copy if each probe row is picked once, as in a join on a foreign key.
fn picked<'a>(batch: &'a RecordBatch, rows: &'a UInt32Array) -> Picked<'a> {
    let is_whole = rows.len() == batch.num_rows() && rows.values().iter().copied().eq(0..rows.len() as u32);
    if is_whole { Picked::Whole(batch) } else { Picked::Rows(batch, rows) }
}

/// Returns the rows to emit without a match, and their marks for a mark join.
fn pick(
    alone: UnpairedRows,
    rows: Range<usize>,
    matched: impl Fn(usize) -> bool,
) -> (UInt32Array, Option<BooleanArray>) {
    let marks = (alone == UnpairedRows::All).then(|| rows.clone().map(&matched).collect::<Vec<_>>().into());
    let wanted =
        rows.filter(|row| alone == UnpairedRows::All || matched(*row) == (alone == UnpairedRows::Matched));
    (wanted.map(|row| row as u32).collect::<Vec<_>>().into(), marks)
}

/// Merges probe rows without a match into the pairs, keeping the order of the probe rows.
fn with_unmatched(
    build: &UInt32Array,
    probe: &UInt32Array,
    unmatched: impl Iterator<Item = usize>,
) -> (UInt32Array, UInt32Array) {
    let (mut all_build, mut all_probe) =
        (UInt32Builder::with_capacity(build.len()), Vec::with_capacity(build.len()));
    let mut pairs = build.values().iter().zip(probe.values()).peekable();
    for unmatched in unmatched.map(|row| Some(row as u32)).chain([None]) {
        while let Some((build, probe)) = pairs.next_if(|(_, probe)| unmatched.is_none_or(|row| **probe < row))
        {
            all_build.append_value(*build);
            all_probe.push(*probe);
        }
        if let Some(row) = unmatched {
            all_build.append_null();
            all_probe.push(row);
        }
    }
    (all_build.finish(), all_probe.into())
}
