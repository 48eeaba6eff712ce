//! The interval join: an inner join of rows whose event times are within a bounded distance.

use std::ops::RangeInclusive;

use arrow::array::RecordBatch;
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};

use super::{
    traits::{Next, PairOperator, Side},
    two_sides::{BatchJoin, LEFT, RIGHT, TwoSides},
};
use crate::{
    evaluate::{keys::evaluated, times::times},
    late_rows::LateRows,
    state::{
        Restored, Snapshot, encode_value, event_time_buffer::EventTimeBuffer, keyed_runs::KeyedRuns,
        local_disk::LocalDisk, progress::Progress,
    },
    watermark::Watermark,
};

/// One batch may read at most the operator's memory share divided by this from disk.
const LOAD_DIVISOR: usize = 4;

/// Joins each arriving row with the other side's buffered rows, and buffers it while a match can still
/// arrive.
///
/// Both time columns are event time in the output, so the watermark is delayed by the largest distance
/// between them.
pub struct IntervalJoin {
    plan: BatchJoin,
    sides: TwoSides,
    bounds: Bounds,
    /// The spilled rows of the left and right sides; `None` if all rows stay in memory.
    spilled: Option<[KeyedRuns; 2]>,
    progress: Progress,
    memory: MemoryReservation,
}

/// The inclusive range of `left.time - right.time`. Either bound may be negative.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    pub lower_ms: i64,
    pub upper_ms: i64,
}

impl IntervalJoin {
    /// Creates the operator. `bounds` only limits which rows are kept and read, so the condition of `plan`
    /// must enforce it.
    pub fn new(plan: BatchJoin, sides: TwoSides, bounds: Bounds, memory: MemoryReservation) -> Self {
        Self { plan, sides, bounds, spilled: None, progress: Progress::default(), memory }
    }

    /// Enables spilling to `disk`. Returns `false`, and keeps all rows in memory, if the join has no equality
    /// keys or its column types cannot be stored.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) -> Result<bool> {
        let TwoSides { left, right, inputs } = &self.sides;
        let runs = |held: &EventTimeBuffer, input, table| {
            KeyedRuns::create(disk, held.order().clone(), input, table, held.key_groups())
        };
        let (left, right) = (runs(left, &inputs[0], LEFT)?, runs(right, &inputs[1], RIGHT)?);
        self.spilled = left.zip(right).filter(|(left, right)| left.keys() == right.keys()).map(Into::into);
        Ok(self.spilled.is_some())
    }

    /// Joins `batch` with the other side's rows in memory and its spilled rows with the same keys. If those
    /// are too many to load, the batch is joined in halves.
    fn join(&self, side: Side, batch: &RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let mut others: Vec<RecordBatch> = match side {
            Side::Left => self.sides.right.rows().cloned().collect(),
            Side::Right => self.sides.left.rows().cloned().collect(),
        };
        if let Some(spilled) = &self.spilled {
            let keys = evaluated(&self.sides.order(side).keys, batch)?;
            let other = &spilled[usize::from(side == Side::Left)];
            let bytes_max = match batch.num_rows() {
                1 => usize::MAX,
                _ => other.disk().share_bytes() / LOAD_DIVISOR,
            };
            let Some(found) = other.find(&keys, &self.matching_times(side, batch)?, bytes_max)? else {
                let half = batch.num_rows() / 2;
                self.join(side, &batch.slice(0, half), next)?;
                return self.join(side, &batch.slice(half, batch.num_rows() - half), next);
            };
            others.extend(found);
        }
        if others.is_empty() {
            return Ok(());
        }
        let (left, right) = match side {
            Side::Left => (vec![batch.clone()], others),
            Side::Right => (others, vec![batch.clone()]),
        };
        self.plan.join(left, right)?.into_iter().try_for_each(|joined| next.rows(joined))
    }

    /// Returns the range of times on the other side that can match a row of `batch`.
    fn matching_times(&self, side: Side, batch: &RecordBatch) -> Result<RangeInclusive<i64>> {
        let times = times(batch.column(self.sides.order(side).time))?.iter().flatten();
        let (first, last) =
            times.fold((i64::MAX, i64::MIN), |(first, last), time| (first.min(time), last.max(time)));
        let Bounds { lower_ms, upper_ms } = self.bounds;
        Ok(match side {
            Side::Left => first.saturating_sub(upper_ms)..=last.saturating_sub(lower_ms),
            Side::Right => first.saturating_add(lower_ms)..=last.saturating_add(upper_ms),
        })
    }

    /// Resizes the memory reservation to fit the rows, spilling first if necessary.
    fn reserve_or_spill(&mut self) -> Result<()> {
        let bytes = self.sides.bytes();
        if let Some(spilled) = &mut self.spilled
            && !spilled[0].disk().takes(&self.memory, bytes, 0)
        {
            for (held, runs) in [&mut self.sides.left, &mut self.sides.right].into_iter().zip(spilled) {
                // Spill all of the side's rows in memory.
                runs.spill(&held.take_until(i64::MAX)?)?;
            }
        }
        self.memory.try_resize(self.sides.bytes())
    }

    fn output_watermark(&self, watermark: Watermark) -> Watermark {
        let delay_ms = self.bounds.upper_ms.max(-self.bounds.lower_ms).max(0);
        if watermark == Watermark::END { watermark } else { Watermark(watermark.0.saturating_sub(delay_ms)) }
    }
}

impl PairOperator for IntervalJoin {
    fn process_batch(&mut self, side: Side, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        // As in Flink, a row behind the watermark joins the rows that are still kept. It is late only if all
        // that it could match have expired.
        let length_ms = self.bounds.upper_ms.saturating_sub(self.bounds.lower_ms).max(0);
        let late_ms = self.progress.fired_ms.saturating_sub(length_ms).saturating_sub(1);
        let batch = self.sides.of(side).later_than(late_ms, batch, &mut self.progress)?;
        if batch.num_rows() == 0 {
            return Ok(());
        }
        self.join(side, &batch, next)?;
        self.sides.of(side).hold(batch)?;
        self.reserve_or_spill()
    }

    fn handle_memory_pressure(&mut self) -> Result<()> {
        self.reserve_or_spill()
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        let Watermark(ms) = watermark;
        // Rows up to these times cannot match a row at or after the watermark, so they are dropped.
        let before_ms = ms.saturating_sub(1);
        let (left_ms, right_ms) = match watermark == Watermark::END {
            true => (ms, ms),
            false => (
                before_ms.saturating_add(self.bounds.lower_ms),
                before_ms.saturating_sub(self.bounds.upper_ms),
            ),
        };
        self.sides.left.take_until(left_ms)?;
        self.sides.right.take_until(right_ms)?;
        if let Some([left, right]) = &mut self.spilled {
            left.forget_until(left_ms);
            right.forget_until(right_ms);
        }
        self.memory.try_resize(self.sides.bytes())?;
        self.progress.advance(watermark);
        next.watermark(self.output_watermark(watermark))
    }

    fn set_late_output(&mut self, to: LateRows) {
        self.progress.set_late_output(to);
    }

    fn late_rows(&self) -> u64 {
        self.progress.late_rows()
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot { value: Some(encode_value(&self.progress)), ..Snapshot::default() };
        self.spilled.iter().flatten().for_each(|side| side.snapshot(&mut snapshot));
        self.sides.snapshot(&mut snapshot)?;
        Ok(snapshot)
    }

    fn takes_state_in_parts(&self) -> bool {
        self.spilled.is_some()
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        self.progress.restore(&restored.values)?;
        self.sides.restore(restored.chunks)?;
        self.reserve_or_spill()
    }
}

#[cfg(test)]
mod tests;
