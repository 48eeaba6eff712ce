//! The operator of session windows. It collects rows in runs, flushes those to keyed state, and emits the
//! sessions that a watermark closes.

use std::sync::Arc;

use arrow::{
    array::{
        Array as _, ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions, TimestampMillisecondArray,
        UInt32Array,
    },
    compute::{filter_record_batch, is_not_null, min, take_record_batch},
    datatypes::SchemaRef,
};
use datafusion::{
    error::{DataFusionError, Result},
    execution::memory_pool::MemoryReservation,
    logical_expr::EmitTo,
};
use thalweg_plan::{panes::WindowBound, stream::OutputColumn};

use super::{
    content::{SessionContent, merged},
    flush::{FlushMode, sort_by_end},
    runs::RunBuffer,
    sessions::OpenSessions,
    store::{DetachedSessions, STEP_KEYS, SessionRows, SessionStore},
    stored_key::{StoredKey, key_columns, stored_keys},
};
use crate::{
    evaluate::times::times,
    late_rows::LateRows,
    operator::traits::{Next, Operator},
    state::{
        Restored, Snapshot,
        keyed::{KeyedState, KeyedStateOptions, TimeDomain},
        local_disk::LocalDisk,
        progress::Progress,
    },
    watermark::Watermark,
};

/// How many bytes of rows are decoded at a time.
pub const STEP_BYTES: usize = 1 << 20;

/// What the plan and the job's options fix for a [`SessionWindows`] operator.
pub struct SessionOptions {
    /// The longest pause between two rows of a session.
    pub gap_ms: i64,
    /// Index of the event-time column.
    pub time: usize,
    /// How to fill each column of `schema`. If sessions keep rows, an aggregate stands for an input column.
    pub output: Vec<OutputColumn>,
    pub schema: SchemaRef,
    pub key_groups: u16,
    /// Runs are flushed when they use more memory.
    pub buffer_bytes: usize,
}

/// An aggregation over sessions, or the `SESSION` table function.
pub struct SessionWindows {
    pub(super) options: SessionOptions,
    pub(super) content: SessionContent,
    pub(super) runs: RunBuffer,
    /// The latest time of all flushed rows.
    pub(super) last_ms: i64,
    /// Flushed runs that may close without entering keyed state, in the order of their ends.
    pub(super) unstored: DetachedSessions,
    pub(super) unstored_bytes: usize,
    /// Whether the next checkpoint stores the runs and `unstored` as they are, instead of flushing them.
    pub(super) checkpoints_buffer: bool,
    pub(super) buffer_memory: MemoryReservation,
    pub(super) store: SessionStore,
    pub(super) progress: Progress,
    /// The watermark whose sessions are being emitted.
    due: Option<Watermark>,
    closed: DetachedSessions,
}

impl SessionWindows {
    /// Creates the operator. Without a `disk`, all state stays in memory.
    pub fn new(
        options: SessionOptions,
        content: SessionContent,
        disk: Option<LocalDisk>,
        memory: MemoryReservation,
    ) -> Result<Self> {
        let SessionOptions { gap_ms, key_groups, .. } = options;
        let buffer_memory = memory.new_empty();
        let is_empty = |sessions: &OpenSessions| sessions.open.is_empty();
        let state = KeyedState::new(KeyedStateOptions { is_empty, ttl: None, key_groups, disk, memory });
        Ok(Self {
            runs: RunBuffer::new(&content.key_schema()?, gap_ms)?,
            store: SessionStore { state, gap_ms, fields: content.row_fields() },
            options,
            content,
            last_ms: i64::MIN,
            unstored: DetachedSessions::new(),
            unstored_bytes: 0,
            checkpoints_buffer: false,
            buffer_memory,
            progress: Progress::default(),
            due: None,
            closed: DetachedSessions::new(),
        })
    }

    /// Drops the rows that join no open session, and whose own would be closed already.
    ///
    /// This changes no stored session: to merge two before their runs are added would change the order of
    /// rows.
    fn without_late_rows(&mut self, batch: &RecordBatch) -> Result<RecordBatch> {
        self.store_unstored()?;
        let gap_ms = self.options.gap_ms;
        let times = times(batch.column(self.options.time))?.values();
        let is_behind = |row: usize| times[row].saturating_add(gap_ms) <= self.progress.fired_ms;
        let ids = self.runs.key_ids(&self.content.keys(batch)?, times.len())?;
        let behind = Vec::from_iter((0..ids.len()).filter(|row| is_behind(*row)).map(|row| ids[row] as u32));
        let keys = stored_keys(&self.runs.keys.take(&behind)?, behind.len(), self.options.key_groups)?;
        self.store.state.load(&keys)?;
        let mut keys = keys.iter();
        let mut is_kept = vec![true; ids.len()];
        for (row, (&id, &time_ms)) in ids.iter().zip(times).enumerate() {
            let own_end_ms = time_ms.saturating_add(gap_ms);
            let end_ms = match is_behind(row).then(|| keys.next()).flatten() {
                None => Some(own_end_ms),
                // The session of the key's earliest run is open, so it cannot end before this row.
                Some(_) if self.runs.first_ms(id) <= own_end_ms => Some(self.runs.first_end_ms),
                Some(key) => self.store.end_near(key, time_ms, gap_ms),
            };
            match end_ms {
                Some(end_ms) => self.runs.expect_row(id, time_ms, end_ms),
                None => is_kept[row] = false,
            }
        }
        let late =
            UInt32Array::from(Vec::from_iter((0..ids.len() as u32).filter(|row| !is_kept[*row as usize])));
        if !late.is_empty() {
            self.progress.drop_late(&take_record_batch(batch, &late)?, self.options.time)?;
        }
        self.store.state.fit_memory()?;
        Ok(filter_record_batch(batch, &BooleanArray::from(is_kept))?)
    }

    fn has_due_runs(&self, until_ms: i64) -> bool {
        !self.runs.all.is_empty() && self.runs.first_end_ms <= until_ms
    }

    fn count_due_unstored(&self, until_ms: i64) -> usize {
        self.unstored
            .partition_point(|(_, session)| session.last_ms.saturating_add(self.options.gap_ms) <= until_ms)
    }

    fn has_due_sessions(&self, until_ms: i64) -> bool {
        !self.closed.is_empty()
            || self.has_due_runs(until_ms)
            || self.count_due_unstored(until_ms) > 0
            || self.store.state.next_timer_ms(TimeDomain::Event).is_some_and(|time_ms| time_ms <= until_ms)
    }

    /// Returns the time of each key's earliest row in the runs, or `i64::MAX`.
    fn first_run_times(&mut self, keys: &[&StoredKey]) -> Result<Vec<i64>> {
        if keys.is_empty() || self.runs.all.is_empty() {
            return Ok(vec![i64::MAX; keys.len()]);
        }
        let columns = key_columns(self.runs.keys.schema(), keys.iter().copied())?;
        let ids = self.runs.key_ids(&columns, keys.len())?;
        Ok(ids.into_iter().map(|id| self.runs.first_ms(id)).collect())
    }

    /// Closes some of the sessions that end at or before `until_ms`.
    fn close_some(&mut self, until_ms: i64) -> Result<()> {
        self.close_unstored(until_ms)?;
        if self.has_due_runs(until_ms) && self.count_due_unstored(until_ms) == 0 {
            self.flush(FlushMode::KeepNewSessions)?;
            self.close_unstored(until_ms)?;
        }
        if self.count_due_unstored(until_ms) == 0 {
            let keys = self.store.state.due_keys(TimeDomain::Event, until_ms)?;
            let run_times = self.first_run_times(&Vec::from_iter(&keys))?;
            for (key, extended_from_ms) in keys.into_iter().zip(run_times) {
                self.store.close(key, until_ms, extended_from_ms, &mut self.closed);
            }
        }
        sort_by_end(&mut self.closed);
        Ok(())
    }

    /// Closes some due sessions of `unstored`. Those that a run may extend go to keyed state instead.
    fn close_unstored(&mut self, until_ms: i64) -> Result<()> {
        let count = self.count_due_unstored(until_ms).min(STEP_KEYS);
        let due = Vec::from_iter(self.unstored.drain(..count));
        let run_times = self.first_run_times(&Vec::from_iter(due.iter().map(|(key, _)| key)))?;
        let mut extended = Vec::new();
        for ((key, session), run_ms) in due.into_iter().zip(run_times) {
            match run_ms <= session.last_ms.saturating_add(self.options.gap_ms) {
                true => extended.push((key, session)),
                false => self.closed.push_back((key, session)),
            }
        }
        self.store.add_sessions(&mut extended)
    }

    /// Returns the output of the first closed sessions.
    fn next_output(&mut self) -> Result<RecordBatch> {
        let kernel = self.content.kernel();
        let SessionRows { sessions, mut columns, mut row_sessions } =
            self.store.read(&mut self.closed, STEP_BYTES, kernel.is_none())?;
        let mut keys = Vec::new();
        if let Some(kernel) = kernel {
            let accumulators = merged(kernel, &columns, &row_sessions, sessions.len())?.into_iter();
            columns = accumulators
                .map(|mut accumulator| accumulator.evaluate(EmitTo::All))
                .collect::<Result<_>>()?;
            keys = key_columns(kernel.key_schema(), sessions.iter().map(|(key, _)| key))?;
            row_sessions = Vec::from_iter(0..sessions.len());
        }
        let SessionOptions { output, schema, gap_ms, .. } = &self.options;
        let output = output.iter().zip(schema.fields()).map(|(output, field)| match output {
            OutputColumn::Key(at) => keys.get(*at as usize).cloned(),
            OutputColumn::Aggregate(at) => columns.get(*at as usize).cloned(),
            OutputColumn::Bound(bound) => {
                let times = row_sessions.iter().map(|at| &sessions[*at].1).map(|session| match bound {
                    WindowBound::Start => session.first_ms,
                    WindowBound::End => session.last_ms + gap_ms,
                    WindowBound::Time => session.last_ms + gap_ms - 1,
                });
                let times = TimestampMillisecondArray::from_iter_values(times);
                Some(Arc::new(times.with_data_type(field.data_type().clone())) as ArrayRef)
            }
        });
        let output = output
            .collect::<Option<_>>()
            .ok_or_else(|| DataFusionError::Internal("a session lacks a column".to_owned()))?;
        let options = RecordBatchOptions::new().with_row_count(Some(row_sessions.len()));
        Ok(RecordBatch::try_new_with_options(Arc::clone(schema), output, &options)?)
    }
}

impl Operator for SessionWindows {
    fn process_batch(&mut self, mut batch: RecordBatch, _: &mut Next<'_>) -> Result<()> {
        let SessionOptions { time, gap_ms, .. } = self.options;
        if batch.column(time).null_count() > 0 {
            batch = filter_record_batch(&batch, &is_not_null(batch.column(time))?)?;
        }
        match min(times(batch.column(time))?).map(|first_ms| first_ms.saturating_add(gap_ms)) {
            Some(end_ms) if end_ms <= self.progress.fired_ms => batch = self.without_late_rows(&batch)?,
            Some(end_ms) => self.runs.first_end_ms = self.runs.first_end_ms.min(end_ms),
            None => {}
        }
        if batch.num_rows() > 0 {
            let is_ordered = self.content.kernel().is_none_or(|kernel| kernel.depends_on_order());
            self.runs.earlier_last_ms = is_ordered.then_some(self.last_ms);
            let keys = self.runs.key_ids(&self.content.keys(&batch)?, batch.num_rows())?;
            let rows = keys.into_iter().zip(times(batch.column(time))?.values());
            let runs = Vec::from_iter(rows.map(|(key, time_ms)| self.runs.add(key, *time_ms)));
            self.content.add(&batch, &runs, self.runs.all.len())?;
        }
        self.reserve_or_flush()
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        self.due = Some(watermark);
        self.emit_more(next)
    }

    fn has_more(&self) -> bool {
        self.due.is_some()
    }

    fn emit_more(&mut self, next: &mut Next<'_>) -> Result<()> {
        let Some(watermark) = self.due else { return Ok(()) };
        if self.has_due_sessions(watermark.0) {
            if self.closed.is_empty() {
                self.close_some(watermark.0)?;
            }
            if !self.closed.is_empty() {
                next.rows_in_parts(&self.next_output()?)?;
            }
            self.store.state.fit_memory()?;
            // A flush could reuse the ids of pages that have not been read yet.
            if self.closed.is_empty() {
                self.reserve_or_flush()?;
            }
            if self.has_due_sessions(watermark.0) {
                return Ok(());
            }
        }
        self.due = None;
        self.progress.advance(watermark);
        next.watermark(if watermark == Watermark::END {
            watermark
        } else {
            Watermark(watermark.0.saturating_sub(1))
        })
    }

    fn handle_memory_pressure(&mut self) -> Result<()> {
        self.store.state.fit_memory()
    }

    fn set_late_output(&mut self, to: LateRows) {
        self.progress.set_late_output(to);
    }

    fn late_rows(&self) -> u64 {
        self.progress.late_rows()
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        if !std::mem::take(&mut self.checkpoints_buffer) {
            self.flush(FlushMode::All)?;
        }
        let mut snapshot = Snapshot { value: Some(self.stored_value()?), ..self.store.state.snapshot()? };
        self.snapshot_buffer(&mut snapshot)?;
        Ok(snapshot)
    }

    fn takes_state_in_parts(&self) -> bool {
        true
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        self.restore_any_layout(restored)
    }
}
