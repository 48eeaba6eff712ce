//! Batches that wait for a later row, in memory while they fit and then on disk.

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::error::Result;
use futures::{StreamExt as _, stream};

use crate::{
    batch::{
        held::BufferedBatches,
        run::{Batches, Run},
        spill_file::{SpillFile, Spilled},
    },
    own_bytes::compacted,
};

/// Batches in their order of arrival.
pub struct Backlog {
    held: BufferedBatches,
    spilled: Option<Spilled>,
}

impl Backlog {
    /// Starts with no rows.
    pub fn new(schema: &SchemaRef, run: &Run) -> Self {
        Self { held: BufferedBatches::new(Arc::clone(schema), 0, run), spilled: None }
    }

    /// Adds a batch.
    pub fn push(&mut self, batch: &RecordBatch, run: &Run) -> Result<()> {
        if self.spilled.is_none() && self.held.is_full(run) {
            self.spilled = Some(Spilled::new(&SpillFile::create(batch.schema(), run)?));
        }
        match &mut self.spilled {
            Some(spilled) => spilled.append(&compacted(batch)?),
            None => self.held.push(batch),
        }
    }

    /// Returns all batches.
    pub fn into_stream(self) -> Batches {
        self.held.into_stream().chain(stream::iter(self.spilled).flat_map(|spilled| spilled.read())).boxed()
    }
}
