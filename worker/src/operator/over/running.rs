//! Running aggregates, which keep one state per key and give a result for each row.

use std::ops::Range;

use arrow::array::{Array as _, ArrayRef};
use datafusion::{common::ScalarValue, error::Result, logical_expr::Accumulator};

use super::frame::Function;

/// How a batch moves the frames of one function.
pub struct Slide<'a> {
    /// The key id of each row.
    pub keys: &'a [usize],
    /// The function's arguments for each row.
    pub added: &'a [ArrayRef],
    /// The arguments of the rows that drop out of frames.
    pub dropped: &'a [ArrayRef],
    /// Divides `dropped` among the rows. Empty if the frame is unbounded.
    pub offsets: &'a [usize],
}

impl Slide<'_> {
    /// Returns the part of `dropped` that `row` pushes out of its key's frame.
    pub fn dropped_by(&self, row: usize) -> Range<usize> {
        if self.offsets.is_empty() { 0..0 } else { self.offsets[row]..self.offsets[row + 1] }
    }
}

/// One function's state for all keys.
pub trait Running: Send {
    /// Sets the number of keys.
    fn resize(&mut self, keys: usize);

    /// Moves the frames, and returns for each row the aggregate of the frame that ends with it.
    fn slide(&mut self, slide: &Slide<'_>) -> Result<ArrayRef>;

    /// Moves the frames over rows whose results were emitted earlier.
    fn replay(&mut self, slide: &Slide<'_>) -> Result<()> {
        self.slide(slide).map(drop)
    }

    /// Returns the state of unbounded frames, in the layout of the function's own accumulator.
    fn state(&mut self, keys: &[usize]) -> Result<Vec<ArrayRef>>;

    /// Returns what a restore needs on top of the state that was last returned for these keys.
    fn changed_state(&mut self, keys: &[usize]) -> Result<Vec<ArrayRef>> {
        self.state(keys)
    }

    /// Restores the result of [`Self::state`] or [`Self::changed_state`], over any earlier state of the keys.
    fn restore(&mut self, keys: &[usize], state: &[ArrayRef]) -> Result<()>;

    /// Returns the size of the distinct values that the function keeps.
    fn value_bytes(&self) -> usize {
        0
    }
}

/// Runs any aggregate, with one DataFusion accumulator per key.
pub struct Accumulators {
    function: Function,
    keys: Vec<Option<Box<dyn Accumulator>>>,
}

impl Accumulators {
    /// Creates the state without keys.
    pub fn new(function: &Function) -> Self {
        Self { function: function.clone(), keys: Vec::new() }
    }

    fn of(&mut self, key: usize) -> Result<&mut Box<dyn Accumulator>> {
        let accumulator = self.keys[key].take().map_or_else(|| self.function.accumulator(), Ok)?;
        Ok(self.keys[key].insert(accumulator))
    }

    fn step(&mut self, slide: &Slide<'_>, row: usize) -> Result<&mut Box<dyn Accumulator>> {
        let accumulator = self.of(slide.keys[row])?;
        accumulator.update_batch(&slices(slide.added, row..row + 1))?;
        if !slide.dropped_by(row).is_empty() {
            accumulator.retract_batch(&slices(slide.dropped, slide.dropped_by(row)))?;
        }
        Ok(accumulator)
    }
}

impl Running for Accumulators {
    fn resize(&mut self, keys: usize) {
        self.keys.resize_with(keys, || None);
    }

    fn slide(&mut self, slide: &Slide<'_>) -> Result<ArrayRef> {
        let results = (0..slide.keys.len()).map(|row| self.step(slide, row)?.evaluate());
        ScalarValue::iter_to_array(results.collect::<Result<Vec<_>>>()?)
    }

    fn replay(&mut self, slide: &Slide<'_>) -> Result<()> {
        (0..slide.keys.len()).try_for_each(|row| self.step(slide, row).map(|_| ()))
    }

    fn state(&mut self, keys: &[usize]) -> Result<Vec<ArrayRef>> {
        let states = keys.iter().map(|key| self.of(*key)?.state()).collect::<Result<Vec<_>>>()?;
        let column = |at: usize| ScalarValue::iter_to_array(states.iter().map(|state| state[at].clone()));
        let state = (0..states.first().map_or(0, Vec::len)).map(column).collect::<Result<Vec<_>>>()?;
        // Reading the state drains some accumulators.
        self.restore(keys, &state)?;
        Ok(state)
    }

    fn restore(&mut self, keys: &[usize], state: &[ArrayRef]) -> Result<()> {
        for (row, key) in keys.iter().enumerate() {
            self.keys[*key].insert(self.function.accumulator()?).merge_batch(&slices(state, row..row + 1))?;
        }
        Ok(())
    }
}

fn slices(columns: &[ArrayRef], rows: Range<usize>) -> Vec<ArrayRef> {
    columns.iter().map(|column| column.slice(rows.start, rows.len())).collect()
}
