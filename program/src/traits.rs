//! The traits that a program implements. Each subtask works on its own clone of the value that the program gave.
//!
//! An error fails the task, which restarts as the job's restart strategy says.

use std::time::Duration;

use anyhow::Result;
use thalweg_row::Row;
use thalweg_worker::program::SplitStatus;

use crate::context::{KeyedContext, Timer};

/// A function with state and timers for each key `K`, over rows of the type `T`. It is Flink's
/// `KeyedProcessFunction`. `B` is the broadcast state of [`process_with`](crate::KeyedStream::process_with).
///
/// The function's own fields are not in checkpoints. They suit settings, caches and clients.
pub trait KeyedProcess<K, T, B = ()>: Clone + Send + 'static {
    /// The rows that the function emits.
    type Out: Row;
    /// All that is kept for one key. Its fields are Flink's value, list and map states. A key starts with the
    /// default, and a state that equals the default is deleted.
    type State: Row + Default + PartialEq;

    /// Processes one row.
    fn process(
        &mut self,
        row: T,
        state: &mut Self::State,
        context: &mut KeyedContext<K, Self::Out, B>,
    ) -> Result<()>;

    /// Processes a timer that has fired. A key's timers fire in the order of their times.
    fn on_timer(
        &mut self,
        _timer: Timer,
        _state: &mut Self::State,
        _context: &mut KeyedContext<K, Self::Out, B>,
    ) -> Result<()> {
        Ok(())
    }

    /// Returns the processing time after a key's last row at which its state is reset. Its timers stay.
    fn state_ttl(&self) -> Option<Duration> {
        None
    }
}

/// An aggregation of rows of the type `T`. It is Flink's `AggregateFunction`.
pub trait Aggregate<T>: Clone + Send + 'static {
    /// What is kept of the rows. The default stands for no rows.
    type Accumulator: Row + Default;
    /// The result.
    type Out: Row;

    /// Adds a row.
    fn add(&mut self, accumulator: &mut Self::Accumulator, row: &T);

    /// Adds the rows of another accumulator. Sessions merge, and each subtask aggregates its rows of a tumbling
    /// window before it sends them.
    fn merge(&mut self, accumulator: &mut Self::Accumulator, other: Self::Accumulator);

    /// Returns the result for the rows so far.
    fn result(&mut self, accumulator: &Self::Accumulator) -> Self::Out;
}

/// A source that is read in splits. It is exactly-once if a read from the same position gives the same rows.
pub trait Source: Clone + Send + 'static {
    /// The rows of the source.
    type Row: Row;
    /// Where the next read of a split starts. A split starts at the default, and checkpoints store its position.
    type Position: Row + Default;

    /// Returns whether all splits end. Only then can the program run as a batch job.
    fn is_bounded(&self) -> bool;

    /// Names the splits, which are dealt out to the subtasks. It is called once, when the program is submitted.
    fn splits(&self) -> Result<Vec<String>> {
        Ok(vec!["all".to_owned()])
    }

    /// Adds up to about `limit` rows of a split to `rows`, and moves `position` past them. A checkpoint waits for
    /// this call, so return [`SplitStatus::Idle`] instead of waiting long for rows.
    fn read(
        &mut self,
        split: &str,
        position: &mut Self::Position,
        limit: usize,
        rows: &mut Vec<Self::Row>,
    ) -> Result<SplitStatus>;
}

/// A sink for rows of the type `T`. It is at-least-once: after a failure, it gets the rows since the last checkpoint
/// again.
pub trait Sink<T>: Clone + Send + 'static {
    /// Takes a row, which it may buffer.
    fn write(&mut self, row: T) -> Result<()>;

    /// Makes all rows so far durable. It is called before each checkpoint, and at the end of the input.
    fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}
