//! Pre-aggregates rows by key and pane before the exchange, to reduce the data sent to the global phase.
//!
//! A pane (Flink's slice) is a time span that no window boundary divides, identified by its start.

use std::collections::BTreeMap;

use arrow::{
    array::{Array as _, RecordBatch},
    datatypes::SchemaRef,
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};
use thalweg_plan::panes::Panes;

use super::{
    kernel::{Kernel, by_pane},
    pane::states_of,
    table::{InputKind, Table},
};
use crate::{
    evaluate::times::times,
    operator::traits::{Next, Operator},
    watermark::Watermark,
};

/// All panes are flushed early above this total number of keys. Pre-aggregation stops paying off once its
/// tables outgrow the CPU caches.
const KEYS_MAX: usize = 256 << 10;

/// The local phase of a window aggregation. It drops no late rows, because only the global phase sees the
/// combined watermark.
pub struct LocalWindowAggregate {
    kernel: Kernel,
    windows: Panes,
    time: usize,
    schema: SchemaRef,
    panes: BTreeMap<i64, Table>,
    memory: MemoryReservation,
}

impl LocalWindowAggregate {
    /// Creates an operator that emits partial aggregates of `schema`. `time` is the index of the event-time
    /// column.
    pub fn new(
        kernel: Kernel,
        windows: Panes,
        time: usize,
        schema: SchemaRef,
        memory: MemoryReservation,
    ) -> Self {
        Self { kernel, windows, time, schema, panes: BTreeMap::new(), memory }
    }

    fn emit_pane(&self, start: i64, table: Table, next: &mut Next<'_>) -> Result<()> {
        next.rows(states_of(table, start, &self.schema)?)
    }

    fn flush(&mut self, next: &mut Next<'_>) -> Result<()> {
        while let Some((start, table)) = self.panes.pop_first() {
            self.emit_pane(start, table, next)?;
        }
        Ok(())
    }
}

impl Operator for LocalWindowAggregate {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let times = times(batch.column(self.time))?.clone();
        let pane_of = |row: usize| times.is_valid(row).then(|| self.windows.pane_start(times.value(row)));
        for (start, rows) in by_pane(batch, pane_of)? {
            let input = self.kernel.rows(&rows)?;
            let table = match self.panes.entry(start) {
                std::collections::btree_map::Entry::Occupied(entry) => entry.into_mut(),
                std::collections::btree_map::Entry::Vacant(entry) => entry.insert(Table::new(&self.kernel)?),
            };
            table.add(&input, InputKind::Rows)?;
        }
        let keys: usize = self.panes.values().map(Table::len).sum();
        let bytes = self.panes.values().map(Table::bytes).sum();
        if keys > KEYS_MAX || self.memory.try_resize(bytes).is_err() {
            self.flush(next)?;
            self.memory.free();
        }
        Ok(())
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        let open_from = watermark.open_from_ms();
        while let Some(first) = self.panes.first_entry() {
            if first.key().saturating_add(self.windows.pane_ms()) > open_from {
                break;
            }
            let (start, table) = first.remove_entry();
            self.emit_pane(start, table, next)?;
        }
        next.watermark(watermark)
    }

    /// Flushes all panes, because the global phase no longer waits for this subtask.
    fn handle_idle(&mut self, next: &mut Next<'_>) -> Result<()> {
        self.before_barrier(next)?;
        next.idle()
    }

    /// Flushes all panes, so that only the global phase has state to checkpoint.
    fn before_barrier(&mut self, next: &mut Next<'_>) -> Result<()> {
        self.flush(next)?;
        self.memory.free();
        Ok(())
    }
}
