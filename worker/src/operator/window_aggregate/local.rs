//! Pre-aggregates rows by key and pane before the exchange, to reduce the data sent to the global phase.
//!
//! A pane (Flink's slice) is a time span that no window boundary divides, identified by its start.

use std::collections::{BTreeMap, btree_map::Entry};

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
/// The same limit for a few keys with large aggregates, which only the global phase can spill.
const BYTES_MAX: usize = 32 << 20;

/// The local phase of a window aggregation. It drops no late rows, because only the global phase sees the
/// combined watermark.
pub struct LocalWindowAggregate {
    kernel: Kernel,
    windows: Panes,
    time: usize,
    schema: SchemaRef,
    panes: BTreeMap<i64, Table>,
    /// The keys and the memory of all `panes`.
    keys: usize,
    bytes: usize,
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
        Self { kernel, windows, time, schema, panes: BTreeMap::new(), keys: 0, bytes: 0, memory }
    }

    fn emit_pane(&mut self, start: i64, table: Table, next: &mut Next<'_>) -> Result<()> {
        self.keys -= table.len();
        self.bytes -= table.bytes();
        next.rows_in_parts(&states_of(table, start, &self.schema)?)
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
        let times = times(batch.column(self.time))?;
        for (start, rows) in by_pane(&batch, times.values(), times.nulls(), &self.windows)? {
            let table = match self.panes.entry(start) {
                Entry::Occupied(entry) => {
                    self.keys -= entry.get().len();
                    self.bytes -= entry.get().bytes();
                    entry.into_mut()
                }
                Entry::Vacant(entry) => entry.insert(Table::new(&self.kernel)?),
            };
            table.add(&self.kernel.rows(&rows)?, InputKind::Rows)?;
            self.keys += table.len();
            self.bytes += table.bytes();
        }
        if self.keys > KEYS_MAX || self.bytes > BYTES_MAX || self.memory.try_resize(self.bytes).is_err() {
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
