//! What a session keeps of its input: partial aggregates, or the rows themselves.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, RecordBatch},
    datatypes::{Fields, SchemaRef},
};
use datafusion::{
    error::Result,
    logical_expr::{EmitTo, GroupsAccumulator},
};

use super::encoded_rows::{EncodedRows, RowBuffer, encode};
use crate::operator::window_aggregate::Kernel;

type Accumulators = Vec<Box<dyn GroupsAccumulator>>;

/// The kind of a session operator, with the content of its runs.
pub enum SessionContent {
    /// Each session gives one row. The accumulators have a group for each run.
    Aggregates { kernel: Kernel, accumulators: Accumulators },
    /// Each input row is emitted with its session's bounds.
    Rows { input: SchemaRef, keys: Vec<usize>, buffer: RowBuffer },
}

impl SessionContent {
    /// Aggregates the sessions of the kernel's keys.
    pub fn aggregates(kernel: Kernel) -> Result<Self> {
        Ok(Self::Aggregates { accumulators: kernel.accumulators()?, kernel })
    }

    /// Keeps the rows of `input`. `keys` are the indices of the `PARTITION BY` columns.
    pub fn rows(input: SchemaRef, keys: Vec<usize>) -> Self {
        Self::Rows { input, keys, buffer: RowBuffer::default() }
    }

    pub(super) fn kernel(&self) -> Option<&Kernel> {
        match self {
            Self::Aggregates { kernel, .. } => Some(kernel),
            Self::Rows { .. } => None,
        }
    }

    /// Returns a schema with the types of the keys and of the encoded rows.
    pub(super) fn state_schema(&self) -> &SchemaRef {
        match self {
            Self::Aggregates { kernel, .. } => kernel.state_schema(),
            Self::Rows { input, .. } => input,
        }
    }

    /// Returns the columns of encoded rows, which are the last of the state's.
    pub(super) fn row_fields(&self) -> Fields {
        self.state_schema().fields()[self.kernel().map_or(0, |kernel| kernel.pane_column() + 1)..].into()
    }

    pub(super) fn key_schema(&self) -> Result<SchemaRef> {
        Ok(match self {
            Self::Aggregates { kernel, .. } => Arc::clone(kernel.key_schema()),
            Self::Rows { input, keys, .. } => Arc::new(input.project(keys)?),
        })
    }

    pub(super) fn keys(&self, batch: &RecordBatch) -> Result<Vec<ArrayRef>> {
        match self {
            Self::Aggregates { kernel, .. } => kernel.keys_of(batch),
            Self::Rows { keys, .. } => Ok(keys.iter().map(|at| Arc::clone(batch.column(*at))).collect()),
        }
    }

    /// Adds each row to its run.
    pub(super) fn add(&mut self, batch: &RecordBatch, row_runs: &[usize], run_count: usize) -> Result<()> {
        match self {
            Self::Aggregates { kernel, accumulators } => {
                let input = kernel.rows(batch)?;
                for ((accumulator, values), filter) in
                    accumulators.iter_mut().zip(&input.values).zip(&input.filters)
                {
                    accumulator.update_batch(values, row_runs, filter.as_ref(), run_count)?;
                }
            }
            Self::Rows { buffer, .. } => buffer.extend(&encode(batch.columns(), batch.num_rows())?, row_runs),
        }
        Ok(())
    }

    /// Removes and returns the content of each run.
    pub(super) fn take(&mut self, run_count: usize) -> Result<Vec<EncodedRows>> {
        match self {
            Self::Aggregates { kernel, accumulators } => {
                encoded_states(std::mem::replace(accumulators, kernel.accumulators()?), run_count)
            }
            Self::Rows { buffer, .. } => Ok(std::mem::take(buffer).by_run(run_count)),
        }
    }

    /// Returns the content of each run, and keeps it.
    pub(super) fn copy(&mut self, run_count: usize) -> Result<Vec<EncodedRows>> {
        match self {
            _ if run_count == 0 => Ok(Vec::new()),
            Self::Aggregates { kernel, accumulators } => {
                // Reading an accumulator's state consumes it.
                let states = state_columns(std::mem::take(accumulators))?;
                *accumulators = merged(kernel, &states, &Vec::from_iter(0..run_count), run_count)?;
                Ok(encode(&states, run_count)?.iter().flatten().map(EncodedRows::of).collect())
            }
            Self::Rows { buffer, .. } => Ok(buffer.by_run(run_count)),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Aggregates { accumulators, .. } => {
                accumulators.iter().map(|accumulator| accumulator.size()).sum()
            }
            Self::Rows { buffer, .. } => buffer.bytes(),
        }
    }
}

/// Merges partial aggregates into a group for each session.
pub fn merged(
    kernel: &Kernel,
    mut states: &[ArrayRef],
    sessions: &[usize],
    count: usize,
) -> Result<Accumulators> {
    let mut accumulators = kernel.accumulators()?;
    for (at, accumulator) in accumulators.iter_mut().enumerate() {
        let (own, rest) = states.split_at(kernel.state_columns(at).len());
        // One call must cover all groups: after a batch without NULLs, DataFusion takes each to have a value.
        accumulator.merge_batch(own, sessions, count)?;
        states = rest;
    }
    Ok(accumulators)
}

/// Returns the partial aggregates of each of `count` groups.
pub fn encoded_states(accumulators: Accumulators, count: usize) -> Result<Vec<EncodedRows>> {
    Ok(encode(&state_columns(accumulators)?, count)?.iter().flatten().map(EncodedRows::of).collect())
}

fn state_columns(accumulators: Accumulators) -> Result<Vec<ArrayRef>> {
    let mut columns = Vec::new();
    for mut accumulator in accumulators {
        columns.extend(accumulator.state(EmitTo::All)?);
    }
    Ok(columns)
}
