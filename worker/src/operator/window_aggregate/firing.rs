//! Computes the result of a complete window: from the previous window, from its panes in memory, or one key
//! hash range at a time from disk.

use std::ops::{Range, RangeInclusive};

use datafusion::error::Result;

use super::{
    global::WindowAggregate,
    sliding::{SlidingWindow, VisitPane},
    table::{InputKind, Table, WindowResults},
};

impl WindowAggregate {
    /// Returns the next part of the window that ends at `end`. More follow unless `unread_hashes` is empty.
    pub(super) fn next_results(&mut self, end: i64) -> Result<WindowResults> {
        if self.unread_hashes.is_empty() {
            if let Some(results) = self.slide(end)? {
                return Ok(results);
            }
            self.unread_hashes = self.spilled_hash_ranges(end)?;
        }
        match self.unread_hashes.pop() {
            Some(hashes) => self.read_spilled_range(end, hashes)?.into_results(),
            None => self.merge_window(end)?.into_results(),
        }
    }

    /// Computes the window from the previous one, if that is worthwhile and fits into memory.
    fn slide(&mut self, end: i64) -> Result<Option<WindowResults>> {
        if self.sliding.is_none() && self.windows.window_start(end) >= self.slides_from_ms {
            let disk = self.spilled.as_ref().map(|spilled| spilled.disk());
            self.sliding = SlidingWindow::new(&self.kernel, self.windows, self.key_groups, disk)?;
        }
        let Some(mut sliding) = self.sliding.take() else { return Ok(None) };
        let bytes_max = self.sliding_bytes_max();
        let results = sliding.fire(end, &mut |times, visit| self.read_panes(times, visit), bytes_max)?;
        match results {
            Some(_) => self.sliding = Some(sliding),
            None => self.stop_sliding(),
        }
        Ok(results)
    }

    /// Returns the memory for the sliding window. It may exceed the operator's share, because it saves reading
    /// all spilled panes for every window: a worker's operators may divide half of the pool for this.
    pub(super) fn sliding_bytes_max(&self) -> usize {
        let disk = self.spilled.as_ref().map(|spilled| spilled.disk());
        disk.map_or(usize::MAX, |disk| disk.keyed_bytes_max(&self.memory).max(3 * disk.at_once_bytes()))
    }

    /// Frees the sliding window, and makes no other until the panes that did not fit are gone.
    pub(super) fn stop_sliding(&mut self) {
        let operator = self.memory.consumer().name();
        tracing::info!(
            operator,
            "the groups of a window do not fit into memory, so it is merged from all its panes"
        );
        self.sliding = None;
        self.slides_from_ms = self.next_end_ms;
    }

    fn read_panes(&mut self, times: Range<i64>, visit: &mut VisitPane<'_>) -> Result<bool> {
        for (start, pane) in self.panes.range_mut(times) {
            let times = *start..*start + 1;
            for states in self.spilled.iter().flat_map(|spilled| spilled.read(&times, 0..=u64::MAX)) {
                if !visit(*start, &states?)? {
                    return Ok(false);
                }
            }
            self.pane_bytes -= pane.bytes();
            let chunks = pane.freeze(&self.kernel, *start, self.key_groups)?.to_vec();
            self.pane_bytes += pane.bytes();
            for chunk in chunks {
                if !visit(*start, &chunk.rows)? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Merges the panes of the window that ends at `end`. A sole pane that no later window needs is moved
    /// instead of copied.
    fn merge_window(&mut self, end: i64) -> Result<Table> {
        let start = self.windows.window_start(end);
        let mut panes = self.panes.range_mut(start..end);
        let first = panes.next().map(|(start, _)| *start);
        let more = panes.next().is_some();
        if let Some(only) = first
            && !more
            && self.windows.last_window_end(only) == Some(end)
            && let Some(pane) = self.panes.remove(&only)
        {
            self.pane_bytes -= pane.bytes();
            return pane.into_table(&self.kernel);
        }
        let mut table = Table::new(&self.kernel)?;
        for (start, pane) in self.panes.range_mut(start..end) {
            self.pane_bytes -= pane.bytes();
            pane.merge_into(&mut table, &self.kernel, *start, self.key_groups)?;
            self.pane_bytes += pane.bytes();
        }
        Ok(table)
    }

    /// If part of a window is on disk, spills the rest and returns key hash ranges that each fit into memory.
    /// Otherwise returns no ranges.
    fn spilled_hash_ranges(&mut self, end: i64) -> Result<Vec<RangeInclusive<u64>>> {
        let times = self.windows.window_start(end)..end;
        if self.spilled.as_ref().is_none_or(|spilled| spilled.hash_ranges(&times).is_empty()) {
            return Ok(Vec::new());
        }
        self.spill_panes(times.clone())?;
        Ok(self.spilled.as_ref().map_or_else(Vec::new, |spilled| spilled.hash_ranges(&times)))
    }

    /// Reads and merges one hash range of a spilled window.
    fn read_spilled_range(&mut self, end: i64, hashes: RangeInclusive<u64>) -> Result<Table> {
        let mut table = Table::new(&self.kernel)?;
        if let Some(spilled) = &self.spilled {
            for states in spilled.read(&(self.windows.window_start(end)..end), hashes) {
                table.add(&self.kernel.states(&states?), InputKind::States)?;
            }
        }
        self.memory.resize(self.pane_bytes + table.bytes());
        Ok(table)
    }
}
