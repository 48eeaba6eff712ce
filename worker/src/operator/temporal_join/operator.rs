//! The `TemporalJoin` operator: looks up the versions for left rows once the watermark has passed them.
//!
//! A version is a right-side row that is valid from its event time until the next version of its key.

use std::{collections::VecDeque, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions, UInt32Array},
    compute::{filter_record_batch, not, take, take_record_batch},
    datatypes::SchemaRef,
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation, physical_expr::PhysicalExpr};
use thalweg_plan::stream::changelog::is_updating;

use super::Versions;
use crate::{
    evaluate::{keys::evaluated, predicate::mask, times::times},
    late_rows::LateRows,
    operator::{
        changelog,
        traits::{Next, PairOperator, Side},
        two_sides::LEFT,
    },
    state::{
        Restored, Snapshot, check_schema, encode_value, event_time_buffer::EventTimeBuffer,
        local_disk::LocalDisk, progress::Progress, sorted_runs::SortPosition,
    },
    watermark::Watermark,
};

/// The kind, condition and schemas of a temporal join.
pub struct TemporalPlan {
    /// True for a `LEFT JOIN`, which pads unmatched rows with NULLs.
    pub keeps_all: bool,
    /// The join keys, over the left rows.
    pub keys: Vec<Arc<dyn PhysicalExpr>>,
    /// Index of the left side's event-time column.
    pub time: usize,
    /// A filter on the right table. It is applied after the version is chosen, so that an older version
    /// cannot match instead.
    pub predicate: Option<Arc<dyn PhysicalExpr>>,
    /// Indices of the right columns to emit.
    pub picks: Vec<usize>,
    /// The rest of the condition, over the output columns.
    pub filter: Option<Arc<dyn PhysicalExpr>>,
    /// The schema of the left input.
    pub input: SchemaRef,
    /// The left data columns, the picked right columns, and the left row's weight if it has one.
    pub schema: SchemaRef,
}

/// Joins a stream with a versioned table as of each row's event time.
pub struct TemporalJoin {
    plan: TemporalPlan,
    left: EventTimeBuffer,
    versions: Versions,
    progress: Progress,
    /// The watermark being processed, while some of its output is still pending.
    pending_watermark: Option<Watermark>,
    /// The rows that the watermark has released from `left`, and that are not joined yet.
    due: VecDeque<RecordBatch>,
    /// Whether `left` may have more rows up to the watermark.
    has_more_due: bool,
    memory: MemoryReservation,
}

impl TemporalJoin {
    /// Creates the operator from the state of its two sides.
    pub fn new(
        plan: TemporalPlan,
        left: EventTimeBuffer,
        versions: Versions,
        memory: MemoryReservation,
    ) -> Self {
        Self {
            plan,
            left,
            versions,
            progress: Progress::default(),
            pending_watermark: None,
            due: VecDeque::new(),
            has_more_due: false,
            memory,
        }
    }

    /// Enables spilling of both sides. Returns `false` if the versions cannot be stored on disk; the left
    /// rows still spill.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) -> Result<bool> {
        self.left.keep_on_disk(disk);
        self.versions.keep_on_disk(disk)
    }

    /// Joins left rows with their versions, which must be in memory.
    fn joined(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        let keys = evaluated(&self.plan.keys, rows)?;
        let found = self.versions.valid_at(&keys, times(rows.column(self.plan.time))?.iter())?;
        let pairs = found.iter().enumerate().filter_map(|(row, found)| Some((row as u32, (*found)?)));
        let (left_rows, numbers): (Vec<u32>, Vec<u32>) = pairs.unzip();
        let mut left_rows = UInt32Array::from(left_rows);
        let mut versions = self.versions.take(&numbers)?;
        if let Some(predicate) = &self.plan.predicate {
            let holds = mask(predicate, &versions)?;
            versions = filter_record_batch(&versions, &holds)?;
            left_rows = filtered(&left_rows, &holds)?;
        }
        let mut picked = versions.project(&self.plan.picks)?;
        if let Some(filter) = &self.plan.filter {
            let holds = mask(
                filter,
                &self.combine(&take_record_batch(rows, &left_rows)?, picked.columns().to_vec())?,
            )?;
            picked = filter_record_batch(&picked, &holds)?;
            left_rows = filtered(&left_rows, &holds)?;
        }
        let (_, weights) = changelog::split(rows)?;
        if !self.plan.keeps_all && weights.is_none() {
            return self.combine(&take_record_batch(rows, &left_rows)?, picked.columns().to_vec());
        }
        let mut position = vec![None; rows.num_rows()];
        left_rows.values().iter().enumerate().for_each(|(at, row)| position[*row as usize] = Some(at as u32));
        let position = UInt32Array::from(position);
        let picked = picked.columns().iter().map(|column| Ok(take(column, &position, None)?));
        let padded = self.combine(rows, picked.collect::<Result<_>>()?)?;
        if self.plan.keeps_all {
            return Ok(padded);
        }
        // A retraction always passes: the next operator knows whether its row had a match.
        let passes = (0..rows.num_rows())
            .map(|row| Some(position.is_valid(row) || changelog::weight(&weights, row) < 0));
        Ok(filter_record_batch(&padded, &passes.collect())?)
    }

    /// Buffers left rows, except that those behind the watermark have nothing to wait for.
    fn add_left(&mut self, rows: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let times = times(rows.column(self.plan.time))?;
        let is_late = BooleanArray::from_unary(times, |time| time <= self.progress.fired_ms);
        if is_late.true_count() == 0 {
            return self.left.hold(rows);
        }
        let is_late: BooleanArray = is_late.iter().map(|is_late| is_late.or(Some(false))).collect();
        self.left.hold(filter_record_batch(&rows, &not(&is_late)?)?)?;
        let late = filter_record_batch(&rows, &is_late)?;
        self.versions.load(&late, &evaluated(&self.plan.keys, &late)?)?;
        self.report_too_late(&changelog::insertions(&late)?)?;
        next.rows(self.joined(&late)?)
    }

    /// Reports the late rows whose version may have been forgotten.
    fn report_too_late(&mut self, late: &RecordBatch) -> Result<()> {
        let (keys, times) = (evaluated(&self.plan.keys, late)?, times(late.column(self.plan.time))?);
        let too_late = filter_record_batch(late, &self.versions.start_after(&keys, times.values())?)?;
        if too_late.num_rows() == 0 { Ok(()) } else { self.progress.drop_late(&too_late, self.plan.time) }
    }

    /// Combines left rows with the picked right columns, keeping the weight column last.
    fn combine(&self, rows: &RecordBatch, picked: Vec<ArrayRef>) -> Result<RecordBatch> {
        let mut columns = rows.columns().to_vec();
        let weight = is_updating(&self.plan.input).then(|| columns.pop()).flatten();
        columns.extend(picked);
        columns.extend(weight);
        let options = RecordBatchOptions::new().with_row_count(Some(rows.num_rows()));
        Ok(RecordBatch::try_new_with_options(Arc::clone(&self.plan.schema), columns, &options)?)
    }

    fn reserve_or_spill(&mut self) -> Result<()> {
        self.versions.fit(&self.memory, self.left.bytes())?;
        self.left.fit(&self.memory, self.versions.bytes())
    }
}

fn filtered(rows: &UInt32Array, holds: &BooleanArray) -> Result<UInt32Array> {
    let kept = rows.values().iter().zip(holds.values()).filter(|(_, holds)| *holds);
    Ok(kept.map(|(row, _)| *row).collect::<Vec<_>>().into())
}

impl PairOperator for TemporalJoin {
    fn process_batch(&mut self, side: Side, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        match side {
            Side::Left => self.add_left(batch, next)?,
            Side::Right => self.versions.add(&batch)?,
        }
        self.reserve_or_spill()
    }

    fn handle_memory_pressure(&mut self) -> Result<()> {
        self.reserve_or_spill()
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        self.pending_watermark = Some(watermark);
        self.has_more_due = true;
        self.emit_more(next)
    }

    fn has_more(&self) -> bool {
        self.pending_watermark.is_some()
    }

    fn emit_more(&mut self, next: &mut Next<'_>) -> Result<()> {
        let Some(watermark) = self.pending_watermark else { return Ok(()) };
        let Watermark(ms) = watermark;
        // Each step takes as many due rows as fit into memory: those up to the position `upto`.
        if self.due.is_empty()
            && std::mem::take(&mut self.has_more_due)
            && let Some(upto) = self.left.reach(ms)?
        {
            self.due = self.left.take(upto)?.into();
            self.has_more_due = upto < SortPosition::end_of(ms);
        }
        if let Some(rows) = self.due.pop_front() {
            self.versions.load(&rows, &evaluated(&self.plan.keys, &rows)?)?;
            next.rows_in_parts(&self.joined(&rows)?)?;
            self.reserve_or_spill()?;
        }
        if self.has_more_due || !self.due.is_empty() {
            return Ok(());
        }
        self.pending_watermark = None;
        self.versions.forget_until(ms);
        self.progress.advance(watermark);
        self.reserve_or_spill()?;
        next.watermark(watermark)
    }

    fn set_late_output(&mut self, to: LateRows) {
        self.progress.set_late_output(to);
    }

    fn late_rows(&self) -> u64 {
        self.progress.late_rows()
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot { value: Some(encode_value(&self.progress)), ..Snapshot::default() };
        self.left.snapshot(&mut snapshot)?;
        self.versions.snapshot(&mut snapshot)?;
        Ok(snapshot)
    }

    fn takes_state_in_parts(&self) -> bool {
        self.left.is_on_disk()
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        self.progress.restore(&restored.values)?;
        for chunk in restored.chunks {
            match chunk.table {
                LEFT => {
                    check_schema(&chunk.rows, &self.plan.input)?;
                    self.left.restore(chunk)?;
                }
                _ => self.versions.restore(chunk, restored.unstored)?,
            }
        }
        self.reserve_or_spill()
    }
}
