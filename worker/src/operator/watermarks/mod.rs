//! Generates a source's watermarks from its `WATERMARK FOR t AS expression` clause.

pub mod interval;

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};

use arrow::{
    array::{Array as _, ArrayRef, RecordBatch},
    compute::max,
};
use datafusion::{
    error::Result,
    logical_expr::Operator as SqlOperator,
    physical_expr::{
        PhysicalExpr,
        expressions::{BinaryExpr, Column, Literal},
    },
};

use self::interval::WatermarkInterval;
use super::traits::{Next, Operator, SplitChange};
use crate::{
    counters::TaskCounters,
    evaluate::times::times,
    wall_clock::now_ms,
    watermark::{AlignedWatermark, TimeChange, Watermark},
};

/// A watermark that makes no row late: the last millisecond before the year 1.
const EARLIEST_MS: i64 = -62_135_596_800_001;

/// Tracks the maximum of the expression per split and emits the minimum over all active splits, at most once
/// per interval.
pub struct Watermarks {
    expression: Arc<dyn PhysicalExpr>,
    /// Set if the expression is monotonic in this column. Only the latest row of a batch then needs to be
    /// evaluated.
    monotonic_column: Option<usize>,
    interval: WatermarkInterval,
    /// Whether to also emit after each row that advances event time by more than the interval, as Flink does.
    pub(super) splits_batches: bool,
    /// Computes the minimum over the active splits, like Flink's `StatusWatermarkValve`.
    aligned: AlignedWatermark,
    /// Maps a split id to its input index in `aligned`.
    splits: BTreeMap<u32, usize>,
    /// The id and input index of the split being read.
    current: Option<(u32, usize)>,
    ahead: Option<MaxAhead>,
    /// Receives the per-split watermarks for metrics.
    counters: Arc<TaskCounters>,
    /// The combined watermark of all splits, which may not have been emitted yet.
    reached: Option<i64>,
    /// When the last watermark was emitted, and its value.
    last_emitted: Option<(Instant, i64)>,
    /// See [`SplitChange::Shared`].
    is_shared: bool,
    is_idle: bool,
    /// See [`SplitChange::Snapshot`].
    is_in_snapshot: bool,
}

/// The `scan.watermark.max-ahead` limit. Rows too far ahead of the wall clock do not advance the watermark,
/// so one wrong timestamp cannot make all other rows late.
pub struct MaxAhead {
    /// How far the watermark expression may be ahead of the clock.
    pub max_ms: i64,
    /// Reads the wall clock in the time zone of the rows' timestamps.
    pub now_ms: Box<dyn Fn() -> i64 + Send>,
}

impl Watermarks {
    /// Creates the generator. With a zero interval, it emits after every batch that advances the watermark.
    pub fn new(
        expression: Arc<dyn PhysicalExpr>,
        interval: WatermarkInterval,
        ahead: Option<MaxAhead>,
        counters: Arc<TaskCounters>,
    ) -> Self {
        Self {
            monotonic_column: monotonic_column(&expression),
            expression,
            interval,
            splits_batches: false,
            aligned: AlignedWatermark::new(0),
            splits: BTreeMap::new(),
            current: None,
            ahead,
            counters,
            reached: None,
            last_emitted: None,
            is_shared: false,
            is_idle: false,
            is_in_snapshot: false,
        }
    }

    /// Emits rows, and advances the watermark of their split.
    fn pass_on(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let largest = self.largest_of(&batch)?;
        next.rows(batch)?;
        let (split, input) = match self.current {
            Some(current) => current,
            // A source that reports no splits counts as one split.
            None => (0, self.input_of(0)),
        };
        if let Some(largest) = largest {
            self.counters.event_time.change_split(split, |progress| {
                progress.watermark_ms = progress.watermark_ms.max(Some(largest));
            });
            let change = self.aligned.advance(input, Watermark(largest));
            self.on_time_change(change, next)?;
        }
        Ok(())
    }

    /// Emits the batch in parts, with a watermark after each. Returns the rows that follow the last one.
    fn emit_within(&mut self, batch: &RecordBatch, next: &mut Next<'_>) -> Result<RecordBatch> {
        let step_ms = self.interval.length.as_millis() as i64;
        let latest_ms = self.ahead.as_ref().map_or(i64::MAX, MaxAhead::latest_ms);
        let (mut first, mut last_ms) = (0, self.last_emitted.map_or(i64::MIN, |(_, emitted)| emitted));
        for (row, value) in times(&self.values(batch)?)?.iter().enumerate() {
            if let Some(ms) = value.filter(|ms| *ms > last_ms.saturating_add(step_ms) && *ms <= latest_ms) {
                self.pass_on(batch.slice(first, row + 1 - first), next)?;
                self.emit(next)?;
                (first, last_ms) = (row + 1, ms);
            }
        }
        Ok(batch.slice(first, batch.num_rows() - first))
    }

    /// Returns the watermark candidate of a batch: the maximum of the expression.
    fn largest_of(&self, batch: &RecordBatch) -> Result<Option<i64>> {
        let rows = match self.monotonic_column {
            Some(column) => {
                let Some(row) = latest(batch, column)? else { return Ok(None) };
                &batch.slice(row, 1)
            }
            None => batch,
        };
        let largest = max(times(&self.values(rows)?)?);
        match (&self.ahead, largest) {
            (Some(ahead), Some(largest)) if largest > ahead.latest_ms() => {
                self.largest_upto(batch, ahead.latest_ms())
            }
            _ => Ok(largest),
        }
    }

    /// Returns the maximum of the values up to `latest_ms`, and counts the rows beyond it.
    fn largest_upto(&self, batch: &RecordBatch, latest_ms: i64) -> Result<Option<i64>> {
        let values = self.values(batch)?;
        let mut largest = None;
        let mut ahead = 0;
        for value in times(&values)?.iter().flatten() {
            match value <= latest_ms {
                true => largest = largest.max(Some(value)),
                false => ahead += 1,
            }
        }
        self.counters.event_time.records_ahead.add(ahead);
        Ok(largest)
    }

    fn values(&self, rows: &RecordBatch) -> Result<ArrayRef> {
        self.expression.evaluate(rows)?.into_array(rows.num_rows())
    }

    /// Returns the watermark that was reached but not emitted yet.
    fn pending(&self) -> Option<i64> {
        let reached = self.reached.filter(|_| !self.is_in_snapshot);
        reached.filter(|reached| self.last_emitted.is_none_or(|(_, emitted)| emitted < *reached))
    }

    /// Returns how long the pending watermark has yet to wait, if there is one.
    fn until_due(&self, grace: Duration) -> Option<Duration> {
        let reached = self.pending().filter(|_| !self.counters.is_within_batch.load(Relaxed))?;
        let Some((when, emitted)) = self.last_emitted else { return Some(Duration::ZERO) };
        Some(self.interval.gap(emitted, reached).saturating_add(grace).saturating_sub(when.elapsed()))
    }

    /// Handles a change of the combined watermark. It ignores `END`, which the task sends when all input has
    /// been read.
    fn on_time_change(&mut self, change: Option<TimeChange>, next: &mut Next<'_>) -> Result<()> {
        match change {
            Some(TimeChange::Idle) => {
                self.emit(next)?;
                self.is_idle = true;
                next.idle()
            }
            Some(TimeChange::Advanced(Watermark(reached)))
                if reached < Watermark::END.0 && !self.is_shared =>
            {
                self.reached = Some(reached);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn emit_if_due(&mut self, next: &mut Next<'_>) -> Result<()> {
        if self.until_due(Duration::ZERO) == Some(Duration::ZERO) { self.emit(next) } else { Ok(()) }
    }

    fn emit(&mut self, next: &mut Next<'_>) -> Result<()> {
        let Some(reached) = self.pending() else { return Ok(()) };
        self.last_emitted = Some((Instant::now(), reached));
        next.watermark(Watermark(reached))
    }

    /// Marks a split as active, and returns its input. Rows alone would end idleness too late, because they reach
    /// only some consumers, and a local aggregation holds them back. So the last watermark is repeated.
    fn activate(&mut self, split: u32, next: &mut Next<'_>) -> Result<usize> {
        if std::mem::take(&mut self.is_idle) && self.is_shared {
            next.watermark(Watermark(self.last_emitted.map_or(EARLIEST_MS, |(_, emitted)| emitted)))?;
        }
        let input = self.input_of(split);
        self.aligned.active(input);
        Ok(input)
    }

    fn input_of(&mut self, split: u32) -> usize {
        *self.splits.entry(split).or_insert_with(|| self.aligned.add())
    }
}

impl Operator for Watermarks {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let rest =
            if self.splits_batches && !self.is_in_snapshot { self.emit_within(&batch, next)? } else { batch };
        self.pass_on(rest, next)?;
        self.emit_if_due(next)
    }

    /// Drops upstream watermarks, which do not describe this column, except for the end of input.
    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        if watermark == Watermark::END { next.watermark(watermark) } else { Ok(()) }
    }

    /// A watermark after the marker would end the idleness.
    fn handle_idle(&mut self, next: &mut Next<'_>) -> Result<()> {
        self.emit(next)?;
        next.idle()
    }

    /// The watermark of the last rows before a pause must not wait for further rows.
    fn wake_at_ms(&self) -> Option<i64> {
        let grace = self
            .last_emitted
            .zip(self.reached)
            .map(|((_, emitted), reached)| self.interval.grace(emitted, reached));
        let wait = self.until_due(grace.unwrap_or_default())?;
        Some(now_ms().saturating_add(wait.as_millis().try_into().unwrap_or(i64::MAX)))
    }

    fn handle_timer(&mut self, _now_ms: i64, next: &mut Next<'_>) -> Result<()> {
        self.emit(next)
    }

    fn handle_split(&mut self, split: SplitChange, next: &mut Next<'_>) -> Result<()> {
        let change = match split {
            SplitChange::Shared => {
                self.is_shared = true;
                None
            }
            SplitChange::Begin(split) => {
                self.activate(split, next)?;
                None
            }
            SplitChange::Rows(split) => {
                let input = self.activate(split, next)?;
                self.current = Some((split, input));
                self.counters.event_time.change_split(split, |progress| progress.is_idle = false);
                None
            }
            SplitChange::Idle(split) => {
                let input = self.input_of(split);
                self.counters.event_time.change_split(split, |progress| progress.is_idle = true);
                self.aligned.idle(input)
            }
            SplitChange::Advance(split, watermark_ms) => {
                self.activate(split, next)?;
                self.counters.event_time.change_split(split, |progress| {
                    progress.watermark_ms = progress.watermark_ms.max(Some(watermark_ms));
                    progress.is_idle = false;
                });
                self.reached = Some(watermark_ms);
                None
            }
            SplitChange::End(split) => {
                let input = self.input_of(split);
                self.aligned.advance(input, Watermark::END)
            }
            SplitChange::Snapshot { is_running, .. } => {
                self.is_in_snapshot = is_running;
                None
            }
        };
        self.on_time_change(change, next)?;
        self.emit_if_due(next)
    }
}

impl MaxAhead {
    fn latest_ms(&self) -> i64 {
        (self.now_ms)().saturating_add(self.max_ms)
    }
}

/// Returns the column index if the expression is `column` or `column - constant`.
fn monotonic_column(expression: &Arc<dyn PhysicalExpr>) -> Option<usize> {
    if let Some(column) = expression.downcast_ref::<Column>() {
        return Some(column.index());
    }
    let difference = expression.downcast_ref::<BinaryExpr>()?;
    let constant = difference.op() == &SqlOperator::Minus && difference.right().is::<Literal>();
    difference.left().downcast_ref::<Column>().filter(|_| constant).map(Column::index)
}

/// Returns the index of the row with the latest time.
fn latest(batch: &RecordBatch, column: usize) -> Result<Option<usize>> {
    let times = times(batch.column(column))?;
    let valid = (0..times.len()).filter(|row| times.is_valid(*row));
    Ok(valid.max_by_key(|row| times.value(*row)))
}

#[cfg(test)]
mod tests {
    use arrow::{
        array::TimestampMillisecondArray,
        datatypes::{DataType, Field, Schema, TimeUnit},
    };
    use datafusion::{
        common::ScalarValue,
        physical_expr::expressions::{binary, col, lit},
    };

    use super::*;
    use crate::operator::traits::Element;

    const TIME: DataType = DataType::Timestamp(TimeUnit::Millisecond, None);

    fn watermarks_of(expression: Arc<dyn PhysicalExpr>, schema: &Arc<Schema>) -> Vec<i64> {
        let mut operator: [Box<dyn Operator>; 1] =
            [Box::new(Watermarks::new(expression, WatermarkInterval::default(), None, Arc::default()))];
        let mut out = Vec::new();
        for times in [
            vec![Some(5_000), None, Some(9_000), Some(7_000)],
            vec![None],
            vec![Some(8_000)],
            vec![Some(9_001)],
        ] {
            let column = Arc::new(TimestampMillisecondArray::from(times));
            let batch = RecordBatch::try_new(Arc::clone(schema), vec![column]).unwrap();
            Next::new(&mut operator, &mut out).rows(batch).unwrap();
        }
        let emitted = |element: &Element| match element {
            Element::Watermark(watermark) => Some(watermark.0),
            Element::Rows(_) | Element::Idle => None,
        };
        out.iter().filter_map(emitted).collect()
    }

    #[test]
    fn the_latest_row_decides_and_time_never_goes_back() {
        let schema = Arc::new(Schema::new(vec![Field::new("t", TIME, true)]));
        let t = col("t", &schema).unwrap();
        let second = lit(ScalarValue::new_interval_dt(0, 1_000));
        let simple = binary(Arc::clone(&t), SqlOperator::Minus, Arc::clone(&second), &schema).unwrap();
        let other = binary(Arc::clone(&t), SqlOperator::Plus, second, &schema).unwrap();
        assert!(monotonic_column(&simple).is_some() && monotonic_column(&other).is_none());
        assert_eq!(watermarks_of(t, &schema), [9_000, 9_001]);
        assert_eq!(watermarks_of(simple, &schema), [8_000, 8_001]);
        assert_eq!(watermarks_of(other, &schema), [10_000, 10_001]);
    }

    #[test]
    fn a_row_far_ahead_of_the_clock_does_not_move_event_time_and_is_counted() {
        let schema = Arc::new(Schema::new(vec![Field::new("t", TIME, true)]));
        let counters = Arc::<TaskCounters>::default();
        let ahead = MaxAhead { max_ms: 1_000, now_ms: Box::new(|| 5_000) };
        let t = col("t", &schema).unwrap();
        let watermarks = Watermarks::new(t, WatermarkInterval::default(), Some(ahead), Arc::clone(&counters));
        let mut operator: [Box<dyn Operator>; 1] = [Box::new(watermarks)];
        let mut emitted = Vec::new();
        for times in [vec![4_000, 99_000, 5_500], vec![6_001], vec![6_000]] {
            let column = Arc::new(TimestampMillisecondArray::from(times));
            let batch = RecordBatch::try_new(Arc::clone(&schema), vec![column]).unwrap();
            let mut out = Vec::new();
            Next::new(&mut operator, &mut out).rows(batch).unwrap();
            emitted.extend(out.iter().filter_map(|element| match element {
                Element::Watermark(watermark) => Some(watermark.0),
                Element::Rows(_) | Element::Idle => None,
            }));
        }
        assert_eq!(emitted, [5_500, 6_000]);
        assert_eq!(counters.event_time.records_ahead.get(), 2);
    }

    #[test]
    fn no_watermark_comes_between_the_parts_of_a_batch() {
        let times: ArrayRef = Arc::new(TimestampMillisecondArray::from(vec![9]));
        let batch = RecordBatch::try_from_iter([("t", times)]).unwrap();
        let t = col("t", batch.schema_ref()).unwrap();
        let mut operator = Watermarks::new(t, WatermarkInterval::default(), None, Arc::default());
        let mut out = Vec::new();
        let mut rest: [Box<dyn Operator>; 0] = [];
        let mut next = Next::new(&mut rest, &mut out);
        operator.counters.is_within_batch.store(true, Relaxed);
        operator.process_batch(batch.clone(), &mut next).unwrap();
        operator.process_batch(batch, &mut next).unwrap();
        operator.counters.is_within_batch.store(false, Relaxed);
        operator.handle_split(SplitChange::Rows(0), &mut next).unwrap();
        assert!(matches!(out[..], [Element::Rows(_), Element::Rows(_), Element::Watermark(Watermark(9))]));
    }

    #[test]
    fn rows_end_idleness_but_do_not_move_a_shared_watermark() {
        use SplitChange::{Advance, Begin, Idle, Rows, Shared};
        let times: ArrayRef = Arc::new(TimestampMillisecondArray::from(vec![9]));
        let batch = RecordBatch::try_from_iter([("t", times)]).unwrap();
        let t = col("t", batch.schema_ref()).unwrap();
        let mut operator = Watermarks::new(t, WatermarkInterval::default(), None, Arc::default());
        let mut out = Vec::new();
        let mut rest: [Box<dyn Operator>; 0] = [];
        let mut next = Next::new(&mut rest, &mut out);
        for change in [Shared, Begin(0), Advance(0, 5), Idle(0), Rows(0)] {
            operator.handle_split(change, &mut next).unwrap();
        }
        operator.process_batch(batch, &mut next).unwrap();
        assert!(matches!(
            out[..],
            [
                Element::Watermark(Watermark(5)),
                Element::Idle,
                Element::Watermark(Watermark(5)),
                Element::Rows(_)
            ]
        ));
    }
}
