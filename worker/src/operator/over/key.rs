//! The per-key state of `OVER` aggregates, updated incrementally as the frames slide.

use arrow::array::{Array as _, ArrayRef, AsArray as _, RecordBatch};
use arrow::compute::concat_batches;
use arrow::datatypes::TimestampMillisecondType;
use datafusion::{common::ScalarValue, error::Result, logical_expr::Accumulator};

use super::frame::{Frame, Function};

/// One partition's recent rows and accumulators.
pub struct KeyState {
    /// The rows that later frames may include, and always the last row. The columns are keys, time and
    /// arguments.
    pub kept: RecordBatch,
    /// The number of leading rows of `kept` that are also on disk.
    flushed: usize,
    /// For each function, its accumulator and the index in `kept` at which its current frame starts.
    functions: Vec<FrameAccumulator>,
}

struct FrameAccumulator {
    from: usize,
    accumulator: Box<dyn Accumulator>,
}

/// The column layout of the retained rows.
#[derive(Debug, Clone)]
pub struct Columns {
    /// Index of the time column.
    pub time: usize,
    /// The range of argument columns of each function.
    pub arguments: Vec<std::ops::Range<usize>>,
    /// Whether a `RANGE` frame includes the later rows with the same time. By processing time it does not.
    pub has_peers: bool,
}

impl KeyState {
    /// Rebuilds the accumulators of bounded frames from `kept`, whose first `flushed` rows are also on disk.
    pub fn new(functions: &[Function], columns: &Columns, kept: RecordBatch, flushed: usize) -> Result<Self> {
        let mut running = Vec::with_capacity(functions.len());
        let times = times_of(&kept, columns.time);
        for (function, arguments) in functions.iter().zip(&columns.arguments) {
            let mut accumulator = function.accumulator()?;
            let from = match times.len().checked_sub(1) {
                Some(last) if function.frame.is_bounded() => function.frame.first(times, last),
                _ => times.len(),
            };
            if from < times.len() {
                accumulator.update_batch(&slices(&kept, arguments.clone(), from..times.len()))?;
            }
            running.push(FrameAccumulator { from, accumulator });
        }
        Ok(Self { kept, flushed, functions: running })
    }

    /// Returns the rows that have not been spilled.
    pub fn unflushed(&self) -> RecordBatch {
        self.kept.slice(self.flushed, self.kept.num_rows() - self.flushed)
    }

    /// Restores the accumulator of a function with an unbounded frame.
    pub fn merge_state(&mut self, function: usize, state: &[ArrayRef]) -> Result<()> {
        self.functions[function].accumulator.merge_batch(state)
    }

    /// Returns the accumulator state of a function with an unbounded frame.
    pub fn state(&mut self, functions: &[Function], function: usize) -> Result<Vec<ScalarValue>> {
        let accumulator = &mut self.functions[function].accumulator;
        let state = accumulator.state()?;
        // `state()` drains some accumulators, so rebuild this one from the state it returned.
        let mut again = functions[function].accumulator()?;
        let columns = state.iter().map(|value| value.to_array()).collect::<Result<Vec<_>>>()?;
        again.merge_batch(&columns)?;
        *accumulator = again;
        Ok(state)
    }

    /// Processes the key's next rows, which must be sorted by time. Returns one vector of results per
    /// function.
    pub fn process(
        &mut self,
        functions: &[Function],
        columns: &Columns,
        rows: &RecordBatch,
    ) -> Result<Vec<Vec<ScalarValue>>> {
        let before = self.kept.num_rows();
        let all = match before {
            0 => rows.clone(),
            _ => concat_batches(&rows.schema(), [&self.kept, rows])?,
        };
        let times = times_of(&all, columns.time).to_vec();
        let mut results = Vec::with_capacity(functions.len());
        for (at, function) in functions.iter().enumerate() {
            let arguments = columns.arguments[at].clone();
            results.push(self.functions[at].process(
                function,
                &all,
                arguments,
                &times,
                before,
                columns.has_peers,
            )?);
        }
        self.trim(functions, all, &times);
        Ok(results)
    }

    /// Drops the rows that no later frame can include.
    fn trim(&mut self, functions: &[Function], all: RecordBatch, times: &[i64]) {
        let bounded =
            functions.iter().zip(&self.functions).filter(|(function, _)| function.frame.is_bounded());
        // Always keep the last row, because the key's values are read from it.
        let last = times.len().saturating_sub(1);
        let first = bounded.map(|(_, running)| running.from).fold(last, usize::min);
        self.flushed = self.flushed.saturating_sub(first);
        self.kept = match first {
            0 => all,
            // Copy the rows, because a slice would keep the dropped rows allocated.
            _ => copied(&all, first),
        };
        for (function, running) in functions.iter().zip(&mut self.functions) {
            running.from = match function.frame.is_bounded() {
                true => running.from - first,
                false => self.kept.num_rows(),
            };
        }
    }

    /// Returns whether the key's state is irrelevant to all rows from `time_ms` on.
    pub fn is_expired(&self, functions: &[Function], columns: &Columns, time_ms: i64) -> bool {
        let last = times_of(&self.kept, columns.time).last();
        functions.iter().all(|function| match function.frame {
            Frame::Range(Some(before)) => last.is_none_or(|last| last.saturating_add(before) < time_ms),
            _ => false,
        })
    }
}

impl FrameAccumulator {
    fn process(
        &mut self,
        function: &Function,
        all: &RecordBatch,
        arguments: std::ops::Range<usize>,
        times: &[i64],
        before: usize,
        has_peers: bool,
    ) -> Result<Vec<ScalarValue>> {
        let mut results = Vec::with_capacity(times.len() - before);
        let mut end = before;
        let retracts = self.accumulator.supports_retract_batch();
        if !function.frame.is_bounded() {
            self.from = before;
        }
        for row in before..times.len() {
            let row_end = if has_peers { function.frame.end(times, row) } else { row + 1 };
            if row_end > end {
                let first =
                    if function.frame.is_bounded() { function.frame.first(times, row) } else { self.from };
                if !function.frame.is_bounded() || retracts {
                    self.accumulator.update_batch(&slices(all, arguments.clone(), end..row_end))?;
                    if first > self.from {
                        self.accumulator.retract_batch(&slices(all, arguments.clone(), self.from..first))?;
                    }
                } else {
                    self.accumulator = function.accumulator()?;
                    self.accumulator.update_batch(&slices(all, arguments.clone(), first..row_end))?;
                }
                self.from = first;
                end = row_end;
                results.push(self.accumulator.evaluate()?);
            } else if let Some(last) = results.last().cloned() {
                // A row with the same time as its predecessor has the same `RANGE` frame.
                results.push(last);
            }
        }
        Ok(results)
    }
}

fn slices(
    rows: &RecordBatch,
    columns: std::ops::Range<usize>,
    range: std::ops::Range<usize>,
) -> Vec<ArrayRef> {
    rows.columns()[columns].iter().map(|column| column.slice(range.start, range.len())).collect()
}

fn copied(rows: &RecordBatch, first: usize) -> RecordBatch {
    let rest = rows.slice(first, rows.num_rows() - first);
    let indices = arrow::array::UInt32Array::from_iter_values(0..rest.num_rows() as u32);
    arrow::compute::take_record_batch(&rest, &indices).unwrap_or(rest)
}

/// Returns the values of a time column that has no NULLs.
pub fn times_of(rows: &RecordBatch, column: usize) -> &[i64] {
    let times = rows.column(column).as_primitive_opt::<TimestampMillisecondType>();
    times.map_or(&[], |times| times.values())
}
