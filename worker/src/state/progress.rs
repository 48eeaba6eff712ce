//! The event-time progress of an operator that waits for watermarks, and its handling of late rows.

use arrow::{
    array::{BooleanArray, RecordBatch},
    compute::{filter_record_batch, not},
};
use bytes::Bytes;
use datafusion::error::Result;
use serde::{Deserialize, Serialize};

use crate::{evaluate::times::times, late_rows::LateRows, state::decode_value, watermark::Watermark};

/// The time up to which an operator has emitted its results, and its late-row count. Both are checkpointed.
#[derive(Debug, Serialize, Deserialize)]
pub struct Progress {
    /// Windows that end at or before this time have fired. In operators without windows, this is the
    /// watermark.
    pub fired_ms: i64,
    /// The number of late rows, including those from restored state.
    pub late: u64,
    /// The part of `late` that came from restored state.
    #[serde(skip)]
    late_before: u64,
    /// The side output, if the job has a late-rows table.
    #[serde(skip)]
    late_output: Option<LateRows>,
}

impl Default for Progress {
    fn default() -> Self {
        Self { fired_ms: i64::MIN, late: 0, late_before: 0, late_output: None }
    }
}

impl Progress {
    /// Merges the progress of all subtasks whose key groups this subtask takes over.
    ///
    /// With idle inputs, subtasks can have different watermarks at the same barrier. This takes the minimum,
    /// so that windows still fire if any subtask had not fired them.
    pub fn restore(&mut self, values: &[Bytes]) -> Result<()> {
        let mut fired_ms = None;
        for value in values {
            let restored: Progress = decode_value(value)?;
            fired_ms = Some(fired_ms.map_or(restored.fired_ms, |known: i64| known.min(restored.fired_ms)));
            self.late += restored.late;
        }
        self.fired_ms = fired_ms.unwrap_or(self.fired_ms);
        self.late_before = self.late;
        Ok(())
    }

    /// Sets the side output for late rows.
    pub fn set_late_output(&mut self, to: LateRows) {
        self.late_output = Some(to);
    }

    /// Returns the rows of `batch` whose column `time` is NULL or after `complete_ms`, and drops the others as
    /// late.
    pub fn later_than(&mut self, complete_ms: i64, batch: RecordBatch, time: usize) -> Result<RecordBatch> {
        let times = times(batch.column(time))?;
        if times.iter().flatten().all(|time| time > complete_ms) {
            return Ok(batch);
        }
        let kept: BooleanArray =
            times.iter().map(|time| Some(time.is_none_or(|time| time > complete_ms))).collect();
        self.drop_late(&filter_record_batch(&batch, &not(&kept)?)?, time)?;
        Ok(filter_record_batch(&batch, &kept)?)
    }

    /// Counts `rows` as late and sends them to the side output, if any. `time` is the index of their time
    /// column.
    pub fn drop_late(&mut self, rows: &RecordBatch, time: usize) -> Result<()> {
        self.late += rows.num_rows() as u64;
        match &self.late_output {
            Some(late) => late.emit(rows, time, self.fired_ms),
            None => Ok(()),
        }
    }

    /// Returns the number of late rows since the start or the last restore.
    pub fn late_rows(&self) -> u64 {
        self.late - self.late_before
    }

    /// Advances to `watermark`. At the end of input, it also logs the number of late rows.
    pub fn advance(&mut self, watermark: Watermark) {
        self.fired_ms = self.fired_ms.max(watermark.0);
        if watermark == Watermark::END {
            self.log_late_rows();
        }
    }

    /// Logs a warning if any late rows were dropped.
    pub fn log_late_rows(&self) {
        if self.late > 0 {
            tracing::warn!(rows = self.late, "dropped late rows that arrived behind the watermark");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::encode_value;

    #[test]
    fn restore_resumes_from_the_slowest_subtask() {
        let value = |fired_ms, late| encode_value(&Progress { fired_ms, late, ..Progress::default() });
        let mut progress = Progress::default();
        progress.restore(&[value(385, 1), value(360, 2)]).unwrap();
        assert_eq!((progress.fired_ms, progress.late, progress.late_rows()), (360, 3, 0));
    }
}
