//! One subtask of a recursive query: it runs the term on its work table until no subtask adds a row.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, RecordBatch},
    compute::{CastOptions, cast_with_options},
    datatypes::{FieldRef, SchemaRef},
};
use datafusion::execution::memory_pool::{MemoryLimit, human_readable_size};
use futures::TryStreamExt as _;
use thalweg_graph::options::{PROCESS_MEMORY, RECURSION_MAX_ROUNDS, RECURSION_MAX_ROWS};
use thalweg_library::{Error, Iteration, Progress, Result, Subtask};
use thalweg_plan::{recursion::RecursionSpec, sql_type::SqlType};
use tokio::{runtime::Handle, sync::mpsc};

use super::{kept_rows::KeptRows, seen_rows::SeenRows, shuffle::Shuffle, term::Term};
use crate::{
    batch::{
        iteration::wait,
        run::{Batches, Run},
    },
    library::library_error,
    own_bytes::batch_bytes,
};

/// A subtask exchanges its rows whenever it has this many bytes of them, so that a round may exceed the
/// memory.
const EXCHANGE_BYTES: usize = 1 << 20;
/// This many copies of a batch must fit the memory pool, so that values that double in each round end in an
/// error. The free memory is no measure: operators that spill may hold most of the pool at any moment.
const BATCH_COPIES: usize = 8;

pub struct Rounds {
    pub spec: Arc<RecursionSpec>,
    pub schema: SchemaRef,
    pub term: Arc<Term>,
    pub run: Run,
    /// Is closed when the job is cancelled.
    pub wanted: mpsc::Sender<()>,
}

struct RecursionState {
    /// The anchor is round 0.
    round: u64,
    /// The rows that the term has added in all subtasks.
    added: u64,
    result: KeptRows,
    seen: Option<SeenRows>,
}

impl Iteration for Rounds {
    fn run(&self, subtask: &mut Subtask) -> Result<()> {
        let seen = self.spec.is_distinct.then(|| SeenRows::new(Arc::clone(&self.schema), &self.run));
        let (seen, result) =
            (seen.transpose().map_err(library_error)?, KeptRows::new(&self.schema, &self.run));
        let mut state = RecursionState { round: 0, added: 0, result, seen };
        let (mut work, mut new_rows) = self.add_rows(subtask, &mut state, Subtask::read)?;
        while new_rows > 0 {
            state.round += 1;
            let mut rows = self.term.evaluate(work, &self.run).map_err(library_error)?;
            (work, new_rows) = self.add_rows(subtask, &mut state, |_| self.next(&mut rows))?;
            subtask.report(Progress { round: state.round, error: new_rows as f64 })?;
        }
        drop(state.seen);
        let mut rows = state.result.read();
        while let Some(batch) = self.next(&mut rows)? {
            subtask.emit(batch)?;
        }
        Ok(())
    }
}

impl Rounds {
    /// Collective: adds the rows of one round to the result. Returns this subtask's next work table, and the
    /// number of rows in those of all subtasks.
    fn add_rows(
        &self,
        subtask: &mut Subtask,
        state: &mut RecursionState,
        mut next: impl FnMut(&mut Subtask) -> Result<Option<RecordBatch>>,
    ) -> Result<(KeptRows, u64)> {
        let mut shuffle = Shuffle::new(Arc::clone(&self.schema), self.spec.is_distinct, subtask);
        let (mut work, mut new_rows, mut has_more) = (KeptRows::new(&self.schema, &self.run), 0, true);
        loop {
            let mut bytes = 0;
            while has_more && bytes < EXCHANGE_BYTES {
                match next(subtask)? {
                    Some(batch) if batch.num_rows() == 0 => {}
                    Some(batch) => {
                        bytes += self.checked_bytes(&batch, state.round)?;
                        shuffle.push(self.converted(&batch)?)?;
                    }
                    None => has_more = false,
                }
            }
            let kept = self.keep(shuffle.exchange(subtask)?, state, &mut work).map_err(library_error)?;
            let mut sums = [kept as f64, f64::from(has_more)];
            subtask.sum(&mut sums)?;
            let [rows, unfinished_subtasks] = sums.map(|sum| sum as u64);
            new_rows += rows;
            self.count(rows, state)?;
            if unfinished_subtasks == 0 {
                return Ok((work, new_rows));
            }
        }
    }

    fn next(&self, rows: &mut Batches) -> Result<Option<RecordBatch>> {
        wait(&Handle::current(), &self.wanted, rows.try_next())
    }

    fn checked_bytes(&self, batch: &RecordBatch, round: u64) -> Result<usize> {
        let bytes = batch_bytes(batch);
        if let MemoryLimit::Finite(limit) = self.run.context.memory_pool().memory_limit()
            && round > 0
            && bytes * BATCH_COPIES > limit
        {
            return Err(Error::Invalid(format!(
                "round {round} of the recursive query `{}` has {} in one batch of its long rows, and the limit \
                 is {}: end the growth of its values, join long columns after the recursion, or raise `{}`",
                self.spec.name,
                human_readable_size(bytes),
                human_readable_size(limit / BATCH_COPIES),
                PROCESS_MEMORY.name
            )));
        }
        Ok(bytes)
    }

    /// Converts the columns to the types of the anchor.
    fn converted(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        let exactly = CastOptions { safe: false, ..CastOptions::default() };
        let convert = |(column, field): (&ArrayRef, &FieldRef)| {
            cast_with_options(column, field.data_type(), &exactly).map_err(|_| {
                Error::Invalid(format!(
                    "a value of column `{}` of `{}` does not fit {}, its type in the anchor: cast the \
                     anchor's column to a wider type",
                    field.name(),
                    self.spec.name,
                    SqlType::from_arrow(field.data_type()).unwrap_or(SqlType::Null)
                ))
            })
        };
        let columns = batch.columns().iter().zip(self.schema.fields()).map(convert);
        Ok(RecordBatch::try_new(Arc::clone(&self.schema), columns.collect::<Result<_>>()?)?)
    }

    /// Adds the rows that are new to the result and to the work table, and returns their number.
    fn keep(
        &self,
        batches: Vec<RecordBatch>,
        state: &mut RecursionState,
        work: &mut KeptRows,
    ) -> datafusion::error::Result<usize> {
        let mut rows = 0;
        for mut batch in batches {
            if let Some(seen) = &mut state.seen {
                batch = seen.insert(&batch, &self.spec.name)?;
            }
            rows += batch.num_rows();
            work.push(&batch, &self.run)?;
            state.result.push(&batch, &self.run)?;
        }
        Ok(rows)
    }

    /// Counts new rows against the limits.
    fn count(&self, rows: u64, state: &mut RecursionState) -> Result<()> {
        let RecursionSpec { name, rounds_max, rows_max, .. } = &*self.spec;
        state.added += if state.round > 0 { rows } else { 0 };
        let (problem, option) = if rows > 0 && state.round > *rounds_max {
            (format!("still adds rows after {rounds_max} rounds"), RECURSION_MAX_ROUNDS.name)
        } else if state.added > *rows_max {
            (format!("has added more than {rows_max} rows"), RECURSION_MAX_ROWS.name)
        } else {
            return Ok(());
        };
        Err(Error::Invalid(format!(
            "the recursive query `{name}` {problem}: end it with a condition in the recursive term, or raise \
             `{option}`"
        )))
    }
}
