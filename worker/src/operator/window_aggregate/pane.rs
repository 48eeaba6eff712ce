//! The state of one pane. Reading a DataFusion accumulator's state consumes it, so a pane drains its table
//! into an immutable chunk whenever a checkpoint or a window needs the state.
//!
//! A pane (Flink's slice) is a time span that no window boundary divides, identified by its start.

use std::sync::Arc;

use arrow::{
    array::{Int64Array, RecordBatch, RecordBatchOptions},
    datatypes::SchemaRef,
};
use datafusion::error::Result;

use super::{
    kernel::{Input, Kernel},
    table::{InputKind, Table},
};
use crate::state::{StateChunk, key_group::key_groups};

/// A chunk is merged with all later ones when they are this many, and this many times its size. A checkpoint
/// thus stores a large chunk again only after a multiple of it has been added.
const LATER_CHUNKS_MIN: usize = 7;
const LATER_SIZE_FACTOR: usize = 2;

/// A live hash table for new input, plus the partial aggregates drained from earlier tables.
#[derive(Default)]
pub struct Pane {
    live: Option<Table>,
    /// The drained partial aggregates. A key can appear in several chunks.
    frozen: Vec<Arc<StateChunk>>,
    frozen_bytes: usize,
}

impl Pane {
    /// Creates a pane with the state of `table`.
    pub fn of(table: Table) -> Self {
        Self { live: Some(table).filter(|table| table.len() > 0), ..Self::default() }
    }

    /// Adds rows or partial aggregates to the live table.
    pub fn add(&mut self, kernel: &Kernel, input: &Input, kind: InputKind) -> Result<()> {
        let live = match &mut self.live {
            Some(live) => live,
            None => self.live.insert(Table::new(kernel)?),
        };
        live.add(input, kind)
    }

    /// Adds a chunk of partial aggregates.
    pub fn push(&mut self, chunk: Arc<StateChunk>) {
        self.frozen_bytes += chunk.bytes();
        self.frozen.push(chunk);
    }

    /// Drains the live table and returns the pane's whole state as immutable chunks.
    pub fn freeze(&mut self, kernel: &Kernel, start: i64, groups: u16) -> Result<&[Arc<StateChunk>]> {
        if self.live.is_some()
            && let Some(first) = self.first_to_merge()
        {
            self.live = Some(self.merge_from(first, kernel)?);
        }
        if let Some(live) = self.live.take() {
            let rows = states_of(live, start, kernel.state_schema())?;
            let keys = &rows.columns()[..kernel.pane_column()];
            let key_groups = key_groups(keys, rows.num_rows(), groups)?;
            self.push(StateChunk::new(0, rows, key_groups));
        }
        Ok(&self.frozen)
    }

    /// Consumes the pane and merges its state into one table.
    pub fn into_table(mut self, kernel: &Kernel) -> Result<Table> {
        if !self.frozen.is_empty() && kernel.depends_on_order() {
            return self.merge_from(0, kernel);
        }
        let mut table = match self.live.take() {
            Some(live) => live,
            None => Table::new(kernel)?,
        };
        self.frozen.iter().try_for_each(|part| table.add(&kernel.states(&part.rows), InputKind::States))?;
        Ok(table)
    }

    fn first_to_merge(&self) -> Option<usize> {
        let mut later_bytes = self.frozen_bytes;
        self.frozen[..self.frozen.len().saturating_sub(LATER_CHUNKS_MIN)].iter().position(|chunk| {
            later_bytes -= chunk.bytes();
            later_bytes >= LATER_SIZE_FACTOR * chunk.bytes()
        })
    }

    /// Moves the chunks from index `first` on, and then the live table, into a new table.
    fn merge_from(&mut self, first: usize, kernel: &Kernel) -> Result<Table> {
        let mut whole = Table::new(kernel)?;
        for chunk in self.frozen.drain(first..) {
            self.frozen_bytes -= chunk.bytes();
            whole.add(&kernel.states(&chunk.rows), InputKind::States)?;
        }
        if let Some(live) = self.live.take() {
            // Merging ignores the pane's start.
            whole.add(&kernel.states(&states_of(live, 0, kernel.state_schema())?), InputKind::States)?;
        }
        Ok(whole)
    }

    /// Merges the pane into `window`, keeping its state for later windows.
    pub fn merge_into(&mut self, window: &mut Table, kernel: &Kernel, start: i64, groups: u16) -> Result<()> {
        let parts = self.freeze(kernel, start, groups)?;
        parts.iter().try_for_each(|part| window.add(&kernel.states(&part.rows), InputKind::States))
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        self.live.as_ref().map_or(0, Table::bytes) + self.frozen_bytes
    }
}

/// Converts a table to a batch of partial aggregates for the pane that starts at `start`.
pub fn states_of(table: Table, start: i64, schema: &SchemaRef) -> Result<RecordBatch> {
    let rows = table.len();
    let (mut columns, states) = table.into_states()?;
    columns.push(Arc::new(Int64Array::from(vec![start; rows])));
    columns.extend(states.into_iter().flatten());
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    // Callers pass schemas with different column names but the same types.
    Ok(RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)?)
}
