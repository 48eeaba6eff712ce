//! The `WindowAggregate` operator: aggregates by pane, and fires a window when the watermark reaches its last
//! millisecond.
//!
//! A pane (Flink's slice) is a time span that no window boundary divides, identified by its start. A window
//! merges its panes when it fires. Windows that end at or before `progress.fired_ms` have fired.

use std::{
    collections::BTreeMap,
    ops::{Range, RangeInclusive},
    sync::Arc,
};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, RecordBatch, RecordBatchOptions},
    datatypes::{Int64Type, SchemaRef},
};
use datafusion::{
    common::plan_err,
    error::{DataFusionError, Result},
    execution::memory_pool::MemoryReservation,
    physical_expr::{PhysicalExpr, expressions::Column},
};
use thalweg_plan::{panes::Panes, stream::OutputColumn};

use super::{
    kernel::{Kernel, by_pane},
    merging::Merging,
    pane::{Pane, states_of},
    sliding::SlidingWindow,
    table::{InputKind, Table, WindowResults},
};
use crate::{
    evaluate::times::times,
    late_rows::LateRows,
    operator::{
        assign_windows::border_column,
        traits::{Next, Operator},
    },
    state::{
        Restored, Snapshot, check_schema, decode_value, encode_value,
        local_disk::LocalDisk,
        progress::Progress,
        sorted_runs::{Order, SortedRuns},
    },
    watermark::Watermark,
};

/// After this many rows, the next window waits until the task has sent them.
const BATCH_ROWS: usize = 8192;

/// A single-phase window aggregation, or the global phase of a two-phase one.
pub struct WindowAggregate {
    pub(super) kernel: Kernel,
    pub(super) windows: Panes,
    /// Index of the event-time column; `None` if the input consists of partial aggregates.
    time: Option<usize>,
    output: Vec<OutputColumn>,
    schema: SchemaRef,
    pub(super) panes: BTreeMap<i64, Pane>,
    pub(super) pane_bytes: usize,
    /// The earliest end of a non-empty window that has not fired.
    pub(super) next_end_ms: i64,
    progress: Progress,
    /// The highest `fired_ms` among the restored subtasks.
    ahead_ms: i64,
    pub(super) key_groups: u16,
    pub(super) memory: MemoryReservation,
    /// Spilled partial aggregates. A spilled pane keeps an entry in `panes`, which may be empty.
    pub(super) spilled: Option<SortedRuns>,
    pub(super) merging: Merging,
    pub(super) sliding: Option<SlidingWindow>,
    /// Windows that start earlier get no `sliding`.
    pub(super) slides_from_ms: i64,
    /// The watermark whose windows are being emitted.
    due: Option<Watermark>,
    /// The key hash ranges of a spilled window that remain to be emitted.
    pub(super) unread_hashes: Vec<RangeInclusive<u64>>,
}

impl WindowAggregate {
    /// Creates the operator. `time` is the index of the event-time column, or `None` for the global phase.
    /// `output` says how to fill each column of `schema`.
    pub fn new(
        kernel: Kernel,
        windows: Panes,
        time: Option<usize>,
        output: Vec<OutputColumn>,
        schema: SchemaRef,
        key_groups: u16,
        memory: MemoryReservation,
    ) -> Self {
        Self {
            kernel,
            windows,
            time,
            output,
            schema,
            panes: BTreeMap::new(),
            next_end_ms: i64::MAX,
            progress: Progress::default(),
            ahead_ms: i64::MIN,
            key_groups,
            memory,
            spilled: None,
            merging: Merging::default(),
            pane_bytes: 0,
            sliding: None,
            slides_from_ms: i64::MIN,
            due: None,
            unread_hashes: Vec::new(),
        }
    }

    /// Enables spilling of partial aggregates to `disk`.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) {
        let keys = self.kernel.key_schema().fields().iter().enumerate();
        let keys = keys.map(|(at, key)| Arc::new(Column::new(key.name(), at)) as Arc<dyn PhysicalExpr>);
        let order = Order { time: self.kernel.pane_column(), keys: keys.collect() };
        self.spilled = Some(SortedRuns::new(disk, order, 0, self.key_groups));
    }

    fn accumulate(&mut self, batch: RecordBatch) -> Result<()> {
        let (parts, kind) = match self.time {
            Some(time) => {
                let times = times(batch.column(time))?;
                (by_pane(&batch, times.values(), times.nulls(), &self.windows)?, InputKind::Rows)
            }
            None => {
                let panes = batch.column(self.kernel.pane_column()).as_primitive_opt::<Int64Type>();
                let panes = panes.ok_or_else(|| {
                    DataFusionError::Internal("partial aggregates have no pane column".to_owned())
                })?;
                (by_pane(&batch, panes.values(), None, &self.windows)?, InputKind::States)
            }
        };
        for (start, rows) in parts {
            self.add(start, &rows, kind)?;
        }
        self.reserve_or_spill()
    }

    fn sliding_bytes(&self) -> usize {
        self.sliding.as_ref().map_or(0, SlidingWindow::bytes)
    }

    /// Resizes the memory reservation. If necessary, it spills panes, then distinct values, and then stops sliding.
    fn reserve_or_spill(&mut self) -> Result<()> {
        let bytes = self.pane_bytes;
        let sliding_bytes = self.sliding_bytes();
        // `takes` reserves the memory if the budget and the pool allow it.
        if self
            .spilled
            .as_ref()
            .is_some_and(|spilled| !spilled.disk().takes(&self.memory, bytes, sliding_bytes))
        {
            self.spill_panes(i64::MIN..i64::MAX)?;
            self.merge_some(bytes)?;
        }
        let fits = |this: &Self| {
            let bytes = this.sliding_bytes();
            bytes <= this.sliding_bytes_max() && this.memory.try_resize(this.pane_bytes + bytes).is_ok()
        };
        if sliding_bytes > 0 && !fits(self) {
            self.sliding.iter_mut().try_for_each(SlidingWindow::spill)?;
            if !fits(self) {
                self.stop_sliding();
            }
        }
        self.memory.try_resize(self.pane_bytes + self.sliding_bytes())
    }

    /// Spills the panes that start within `times`.
    pub(super) fn spill_panes(&mut self, times: Range<i64>) -> Result<()> {
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let panes = self.panes.range_mut(times).filter(|(_, pane)| pane.bytes() > 0);
        let mut panes = panes.peekable();
        if panes.peek().is_some() {
            let kernel = &self.kernel;
            spilled.spill(panes.map(|(start, pane)| {
                self.pane_bytes -= pane.bytes();
                Ok(vec![states_of(std::mem::take(pane).into_table(kernel)?, *start, kernel.state_schema())?])
            }))?;
        }
        Ok(())
    }

    fn add(&mut self, start: i64, rows: &RecordBatch, kind: InputKind) -> Result<()> {
        let open = self.windows.window_end_after(start, self.progress.fired_ms);
        let Some(first_open) = open else {
            // No open window contains the pane. Its rows are late, unless it belongs to no window at all.
            return match (self.windows.last_window_end(start), self.time) {
                (None, _) => Ok(()),
                (Some(_), Some(time)) => self.progress.drop_late(rows, time),
                (Some(_), None) => {
                    self.progress.late += rows.num_rows() as u64;
                    Ok(())
                }
            };
        };
        self.next_end_ms = self.next_end_ms.min(first_open);
        let input = match kind {
            InputKind::Rows => self.kernel.rows(rows)?,
            InputKind::States => self.kernel.states(rows),
        };
        if let Some(sliding) = self.sliding.as_mut().filter(|sliding| sliding.has_passed(start)) {
            let mut table = Table::new(&self.kernel)?;
            table.add(&input, kind)?;
            sliding.add_late(start, &states_of(table, start, self.kernel.state_schema())?)?;
        }
        let pane = self.panes.entry(start).or_default();
        self.pane_bytes -= pane.bytes();
        pane.add(&self.kernel, &input, kind)?;
        self.pane_bytes += pane.bytes();
        Ok(())
    }

    /// Records that the window that ends at `end` has fired, and drops what no later window needs.
    fn mark_fired(&mut self, end: i64) {
        self.progress.fired_ms = end;
        let windows = self.windows;
        let is_needed = |start: i64| windows.last_window_end(start).is_some_and(|last| last > end);
        while let Some(first) = self.panes.first_entry().filter(|first| !is_needed(*first.key())) {
            self.pane_bytes -= first.remove().bytes();
        }
        self.spilled.iter_mut().for_each(|spilled| spilled.retain(is_needed));
        self.merging.retain(is_needed);
        self.find_next_end();
        self.sliding.take_if(|sliding| !sliding.serves(self.next_end_ms));
    }

    /// A subtask that was ahead has kept a pane for later windows. With the progress of a slower one, its earlier
    /// windows would fire again, from that pane alone.
    fn check_restored_panes(&self) -> Result<()> {
        let fired_ms = self.progress.fired_ms;
        let would_repeat = |start: &i64| {
            self.windows.window_end_after(*start, fired_ms).is_some_and(|end| end <= self.ahead_ms)
                && self.windows.window_end_after(*start, self.ahead_ms).is_some()
        };
        if self.ahead_ms > fired_ms && self.panes.keys().any(would_repeat) {
            return plan_err!(
                "at this checkpoint, idle inputs have left the subtasks of a window aggregate at different windows, \
                 so another parallelism would emit some twice: restore it at its own parallelism, and rescale later"
            );
        }
        Ok(())
    }

    fn find_next_end(&mut self) {
        let open = |start: &i64| self.windows.window_end_after(*start, self.progress.fired_ms);
        self.next_end_ms = self.panes.keys().find_map(open).unwrap_or(i64::MAX);
    }

    fn emit(&self, end: i64, results: WindowResults, next: &mut Next<'_>) -> Result<()> {
        let WindowResults { keys, aggregates, rows } = results;
        let ends = vec![end; rows];
        let column = |(output, field): (&OutputColumn, &Arc<arrow::datatypes::Field>)| -> Option<ArrayRef> {
            match output {
                OutputColumn::Key(at) => keys.get(*at as usize).cloned(),
                OutputColumn::Aggregate(at) => aggregates.get(*at as usize).cloned(),
                OutputColumn::Bound(bound) => {
                    Some(border_column(&self.windows, *bound, &ends, field.data_type()))
                }
            }
        };
        let columns: Option<Vec<ArrayRef>> =
            self.output.iter().zip(self.schema.fields()).map(column).collect();
        let columns =
            columns.ok_or_else(|| DataFusionError::Internal("a window lacks a column".to_owned()))?;
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        let batch = RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?;
        next.rows_in_parts(&batch)
    }
}

impl Operator for WindowAggregate {
    fn process_batch(&mut self, batch: RecordBatch, _: &mut Next<'_>) -> Result<()> {
        self.accumulate(batch)
    }

    fn handle_memory_pressure(&mut self) -> Result<()> {
        self.reserve_or_spill()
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
        let until_ms = watermark.open_from_ms();
        let mut rows = 0;
        while self.next_end_ms <= until_ms && self.next_end_ms != i64::MAX {
            if rows >= BATCH_ROWS {
                return Ok(());
            }
            let end = self.next_end_ms;
            let results = self.next_results(end)?;
            rows += results.rows;
            self.emit(end, results, next)?;
            if !self.unread_hashes.is_empty() {
                return Ok(());
            }
            self.mark_fired(end);
            self.reserve_or_spill()?;
        }
        self.due = None;
        self.progress.fired_ms = self.progress.fired_ms.max(until_ms);
        if watermark == Watermark::END {
            self.progress.log_late_rows();
        }
        next.watermark(watermark)
    }

    fn set_late_output(&mut self, to: LateRows) {
        self.progress.set_late_output(to);
    }

    fn late_rows(&self) -> u64 {
        self.progress.late_rows()
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot::default();
        self.spilled.iter().for_each(|spilled| spilled.snapshot(&mut snapshot));
        for (start, pane) in &mut self.panes {
            let parts = pane.freeze(&self.kernel, *start, self.key_groups)?;
            parts.iter().for_each(|part| snapshot.chunk(part));
        }
        self.pane_bytes = self.panes.values().map(Pane::bytes).sum();
        snapshot.value = Some(encode_value(&self.progress));
        Ok(snapshot)
    }

    fn takes_state_in_parts(&self) -> bool {
        self.spilled.is_some()
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        self.progress.restore(&restored.values)?;
        for value in &restored.values {
            self.ahead_ms = self.ahead_ms.max(decode_value::<Progress>(value)?.fired_ms);
        }
        for chunk in restored.chunks {
            let pane_starts =
                check_schema(&chunk.rows, self.kernel.state_schema())?.column(self.kernel.pane_column());
            let Some(start) = pane_starts.as_primitive::<Int64Type>().values().first().copied() else {
                continue;
            };
            let pane = self.panes.entry(start).or_default();
            // Blocks on disk count as older than the state in memory.
            let keeps_order = !self.kernel.depends_on_order() || pane.bytes() == 0;
            let is_adopted = self
                .spilled
                .as_mut()
                .filter(|_| keeps_order)
                .map(|spilled| spilled.adopt(&chunk))
                .transpose()?;
            if is_adopted != Some(true) {
                self.pane_bytes += chunk.bytes();
                pane.push(chunk);
            }
        }
        self.check_restored_panes()?;
        self.find_next_end();
        self.reserve_or_spill()
    }
}
