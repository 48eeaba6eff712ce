//! The `TUMBLE`, `HOP` and `CUMULATE` table functions, for queries that use the window bounds row by row.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, RecordBatch, TimestampMillisecondArray, UInt32Array},
    compute::take_record_batch,
    datatypes::{DataType, SchemaRef},
};
use datafusion::error::Result;
use thalweg_plan::panes::{Panes, WindowBound};

use super::traits::{Next, Operator};
use crate::evaluate::times::times;

/// After this many output rows, the next input row waits until the task has sent them.
const STEP_ROWS: usize = 64 << 10;

/// Emits each row once for every window that contains it, with that window's bounds appended. Rows with a
/// NULL time are dropped.
pub struct AssignWindows {
    /// Index of the time column.
    pub time: usize,
    pub windows: Panes,
    /// The window columns to append.
    pub bounds: Vec<WindowBound>,
    /// The output schema: the input columns, then `bounds`.
    pub schema: SchemaRef,
    /// The input rows that have not been emitted yet.
    pub pending: Option<RecordBatch>,
}

impl Operator for AssignWindows {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        self.pending = Some(batch);
        self.emit_more(next)
    }

    fn has_more(&self) -> bool {
        self.pending.is_some()
    }

    fn emit_more(&mut self, next: &mut Next<'_>) -> Result<()> {
        let Some(batch) = self.pending.take() else { return Ok(()) };
        let times = times(batch.column(self.time))?;
        let mut rows = Vec::with_capacity(batch.num_rows());
        let mut ends = Vec::with_capacity(batch.num_rows());
        for row in (0..batch.num_rows()).filter(|row| times.is_valid(*row)) {
            if rows.len() >= STEP_ROWS {
                self.pending = Some(batch.slice(row, batch.num_rows() - row));
                break;
            }
            let time = times.value(row);
            for end in self.windows.window_ends(self.windows.pane_start(time)) {
                rows.push(row as u32);
                ends.push(end);
            }
        }
        let taken = take_record_batch(&batch, &UInt32Array::from(rows))?;
        let mut columns = taken.columns().to_vec();
        let fields = &self.schema.fields()[columns.len()..];
        for (bound, field) in self.bounds.iter().zip(fields) {
            columns.push(border_column(&self.windows, *bound, &ends, field.data_type()));
        }
        next.rows_in_parts(&RecordBatch::try_new(Arc::clone(&self.schema), columns)?)
    }
}

/// Builds the `window_start`, `window_end` or `window_time` column for the windows that end at `ends`.
pub fn border_column(windows: &Panes, bound: WindowBound, ends: &[i64], data_type: &DataType) -> ArrayRef {
    let values = ends.iter().map(|end| match bound {
        WindowBound::Start => windows.window_start(*end),
        WindowBound::End => *end,
        WindowBound::Time => end - 1,
    });
    Arc::new(TimestampMillisecondArray::from_iter_values(values).with_data_type(data_type.clone()))
}
