//! Computes a window from what it shares with the previous one, instead of merging all its panes again.
//!
//! A window is divided into spans, whose numbers of panes are powers of two and which start at multiples of
//! their lengths. Most spans belong to the next window too, so their merged aggregates are kept. A window of n
//! panes thus merges about log2(n) spans, and needs no inverse of an aggregate.
//!
//! ```text
//! panes 3..21    3 | 4..8 | 8..16 | 16..20 | 20
//! panes 4..22        4..8 | 8..16 | 16..20 | 20..22
//! ```
//!
//! Merging does not shrink sets of distinct values, so those have a [`SlidingDistinct`]. All of this is derived
//! from the panes: no checkpoint has it, and it can be dropped at any time.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use arrow::array::RecordBatch;
use datafusion::error::Result;
use thalweg_plan::panes::{Panes, WindowShape};

use super::{
    distinct::DistinctAccumulator,
    kernel::Kernel,
    pane::Pane,
    sliding_distinct::SlidingDistinct,
    table::{InputKind, Table, WindowResults},
};
use crate::state::{key_table::KeyTable, local_disk::LocalDisk};

/// Shorter windows are merged faster from their panes.
const WINDOW_PANES_MIN: i64 = 12;
const SPAN_PANES_MIN: i64 = 2;
/// The tables are built anew when this many more of their entries are unused than used.
const SLACK_ENTRIES: usize = 16 << 10;

/// Takes a pane's start and some of its partial aggregates, and returns whether to go on.
pub type VisitPane<'a> = dyn FnMut(i64, &RecordBatch) -> Result<bool> + 'a;
/// Visits the panes that start within a range, oldest first. Returns `false` if it was stopped.
pub type ReadPanes<'a> = dyn FnMut(Range<i64>, &mut VisitPane<'_>) -> Result<bool> + 'a;

/// What is kept of the window that has fired last.
pub struct SlidingWindow {
    windows: Panes,
    key_groups: u16,
    /// The panes before this time have been added.
    end_ms: i64,
    /// The aggregates that spans hold, and their columns in the partial aggregates of panes.
    merged: Kernel,
    merged_columns: Vec<usize>,
    /// The end and the partial aggregates of each span, by its start.
    spans: BTreeMap<i64, (i64, Pane)>,
    /// The ids of keys in `distinct`.
    groups: KeyTable,
    distinct: Vec<DistinctCall>,
    is_mostly_unused: bool,
    disk: Option<LocalDisk>,
    has_spilled: bool,
}

struct DistinctCall {
    /// The index among all aggregates.
    position: usize,
    /// The index among the columns of partial aggregates.
    column: usize,
    values: SlidingDistinct,
}

impl SlidingWindow {
    /// Returns `None` if the windows share too little.
    pub fn new(
        kernel: &Kernel,
        windows: Panes,
        key_groups: u16,
        disk: Option<&LocalDisk>,
    ) -> Result<Option<Self>> {
        let windows_per_row = windows.windows_per_row();
        if windows_per_row < 2 {
            return Ok(None);
        }
        let mut distinct = Vec::new();
        let mut others = Vec::new();
        for (position, function) in kernel.functions().iter().enumerate() {
            let column = kernel.state_columns(position).start;
            match DistinctAccumulator::of(function)?.map(SlidingDistinct::new) {
                Some(values) => distinct.push(DistinctCall { position, column, values }),
                None => others.push(position),
            }
        }
        if distinct.is_empty() && windows_per_row < WINDOW_PANES_MIN {
            return Ok(None);
        }
        let (merged, merged_columns) = kernel.with_only(&others)?;
        Ok(Some(Self {
            windows,
            key_groups,
            end_ms: i64::MIN,
            merged,
            merged_columns,
            spans: BTreeMap::new(),
            groups: KeyTable::numbering(Arc::clone(kernel.key_schema()))?,
            distinct,
            is_mostly_unused: false,
            disk: disk.cloned(),
            has_spilled: false,
        }))
    }

    /// Returns whether the pane that starts at `start` has been added already.
    pub fn has_passed(&self, start: i64) -> bool {
        start < self.end_ms
    }

    /// Returns whether the window that ends at `end` is better computed from this than anew.
    pub fn serves(&self, end: i64) -> bool {
        !self.is_mostly_unused && end != i64::MAX && self.has_passed(self.windows.window_start(end))
    }

    /// Adds partial aggregates to a pane that [has been passed](Self::has_passed).
    pub fn add_late(&mut self, start: i64, states: &RecordBatch) -> Result<()> {
        let span = self.spans.range_mut(..=start).next_back().filter(|(_, (end, _))| start < *end);
        if let Some((&first, (_, span))) = span {
            if self.merged.depends_on_order() {
                self.spans.remove(&first);
            } else {
                let input = self.merged.states(&states.project(&self.merged_columns)?);
                span.add(&self.merged, &input, InputKind::States)?;
            }
        }
        self.add_distinct(start, states)
    }

    /// Moves on to the window that ends at `end`. Returns `None` if that takes more than `bytes_max`, after which
    /// this must be dropped.
    pub fn fire(
        &mut self,
        end: i64,
        read: &mut ReadPanes<'_>,
        bytes_max: usize,
    ) -> Result<Option<WindowResults>> {
        let start = self.windows.window_start(end);
        let entering = std::mem::replace(&mut self.end_ms, end).max(start)..end;
        let entries_before = self.entries();
        let fits = self.distinct.is_empty()
            || read(entering, &mut |pane, states| {
                self.add_distinct(pane, states)?;
                if self.bytes() > bytes_max {
                    self.spill()?;
                }
                Ok(self.bytes() <= bytes_max)
            })?;
        if !fits {
            return Ok(None);
        }
        let mut table = self.merge_window(start..end, read, bytes_max)?;
        if table.is_none() || self.has_spilled {
            self.spill()?;
        }
        if table.is_none() && self.has_spilled {
            table = self.merge_window(start..end, read, bytes_max)?;
        }
        let Some(table) = table else { return Ok(None) };
        let mut results = table.into_results()?;
        if !self.distinct.is_empty() {
            let groups = self.groups.intern(&results.keys, results.rows)?;
            let mut used = results.rows;
            for call in &mut self.distinct {
                results.aggregates.insert(call.position, call.values.results(groups));
                used += call.values.live_pairs();
            }
            // Tables that have stopped growing, as at the end of the input, are not worth building anew.
            self.is_mostly_unused = self.entries() > entries_before.max(2 * used + SLACK_ENTRIES);
            self.expire(start..end, read)?;
        }
        Ok(Some(results))
    }

    /// Moves the distinct values to disk, if there is one.
    pub fn spill(&mut self) -> Result<()> {
        let Some(disk) = &self.disk else { return Ok(()) };
        self.has_spilled = !self.distinct.is_empty();
        self.distinct.iter_mut().try_for_each(|call| call.values.spill(disk))
    }

    /// Retracts the distinct values that no window after `window` contains.
    fn expire(&mut self, window: Range<i64>, read: &mut ReadPanes<'_>) -> Result<()> {
        // The values of cumulating windows leave all at once, when this is dropped.
        let WindowShape::Hop { slide_ms, .. } = self.windows.shape else { return Ok(()) };
        if !self.has_spilled {
            return self.distinct.iter_mut().try_for_each(|call| call.values.expire(window.end));
        }
        read(window.start..window.start + slide_ms, &mut |_, states| {
            let groups =
                self.groups.intern(&states.columns()[..self.merged.pane_column()], states.num_rows())?;
            for call in &mut self.distinct {
                call.values.expire_spilled(states.column(call.column), groups, window.end)?;
            }
            Ok(true)
        })?;
        Ok(())
    }

    pub fn bytes(&self) -> usize {
        let spans: usize = self.spans.values().map(|(_, span)| span.bytes()).sum();
        spans + self.groups.bytes() + self.distinct.iter().map(|call| call.values.bytes()).sum::<usize>()
    }

    fn entries(&self) -> usize {
        self.groups.count() + self.distinct.iter().map(|call| call.values.all_pairs()).sum::<usize>()
    }

    fn add_distinct(&mut self, start: i64, states: &RecordBatch) -> Result<()> {
        let last_end = self.windows.last_window_end(start).filter(|_| !self.distinct.is_empty());
        let Some(last_end) = last_end else { return Ok(()) };
        self.groups.intern(&states.columns()[..self.merged.pane_column()], states.num_rows())?;
        for call in &mut self.distinct {
            call.values.add(
                states.column(call.column),
                self.groups.numbers(),
                self.groups.count(),
                last_end,
            )?;
        }
        Ok(())
    }

    /// Replaces the spans with those of `window`, and merges them. Returns `None` if they do not fit.
    fn merge_window(
        &mut self,
        window: Range<i64>,
        read: &mut ReadPanes<'_>,
        bytes_max: usize,
    ) -> Result<Option<Table>> {
        self.spans.retain(|start, _| *start >= window.start);
        for span in spans_of(&self.windows, window.clone()) {
            if self.spans.get(&span.start).is_some_and(|(end, _)| *end == span.end) {
                continue;
            }
            let Some(table) = self.merge(span.clone(), read, bytes_max)? else { return Ok(None) };
            self.spans.retain(|start, _| !span.contains(start));
            self.spans.insert(span.start, (span.end, Pane::of(table)));
        }
        self.merge(window, read, bytes_max)
    }

    /// Merges the spans within `times` and the panes between them. Returns `None` if the result does not fit.
    fn merge(
        &mut self,
        times: Range<i64>,
        read: &mut ReadPanes<'_>,
        bytes_max: usize,
    ) -> Result<Option<Table>> {
        let room = bytes_max.saturating_sub(self.bytes());
        let mut table = Table::new(&self.merged)?;
        let mut add_panes = |table: &mut Table, times: Range<i64>| {
            read(times, &mut |_, states| {
                table.add(&self.merged.states(&states.project(&self.merged_columns)?), InputKind::States)?;
                Ok(table.bytes() <= room)
            })
        };
        let mut from = times.start;
        for (start, (end, span)) in self.spans.range_mut(times.clone()) {
            if !add_panes(&mut table, from..*start)? {
                return Ok(None);
            }
            span.merge_into(&mut table, &self.merged, *start, self.key_groups)?;
            from = *end;
        }
        Ok(add_panes(&mut table, from..times.end)?.then_some(table))
    }
}

/// Returns the spans of a window that are worth keeping.
fn spans_of(windows: &Panes, window: Range<i64>) -> Vec<Range<i64>> {
    let pane_ms = windows.pane_ms();
    let origin = if matches!(windows.shape, WindowShape::Cumulate { .. }) { window.start } else { 0 };
    let mut spans = Vec::new();
    let mut start = window.start;
    while start < window.end && windows.windows_per_row() >= WINDOW_PANES_MIN {
        let alignment = (start - origin).div_euclid(pane_ms).trailing_zeros();
        let panes = 1_i64 << alignment.min(((window.end - start) / pane_ms).max(1).ilog2());
        let end = start + panes * pane_ms;
        spans.extend((panes >= SPAN_PANES_MIN).then_some(start..end));
        start = end;
    }
    spans
}
