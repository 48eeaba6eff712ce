//! Fills in the columns that were added to a synced table. The log lacks the values that they got by default.
//!
//! The table is read again in chunks, as for its snapshot. Until a row's chunk comes, its new columns are emitted as
//! NULL, so that every retraction equals an earlier row. The chunk then updates the rows that have other values.

use std::mem::take;

use arrow::{
    array::{Array as _, BooleanArray, RecordBatch},
    compute::{interleave_record_batch, nullif},
    error::ArrowError,
};
use serde::{Deserialize, Serialize};

use super::snapshot::SnapshotProgress;

/// Which columns of a table the job has not emitted for all rows. Checkpoints store it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddedColumns {
    /// All columns of the plan that has stored this.
    known: Vec<String>,
    /// The columns that the present pass over the table fills in.
    pub running: Vec<String>,
    /// The columns for the next pass, which are NULL in all rows until then.
    pub waiting: Vec<String>,
}

impl AddedColumns {
    pub fn is_unused(&self) -> bool {
        self.known.is_empty()
    }

    /// Takes the columns of a new plan.
    pub fn update(&mut self, columns: Vec<String>, progress: &mut SnapshotProgress) {
        let has_emitted = *progress != SnapshotProgress::Unread || !self.running.is_empty();
        if has_emitted && !self.is_unused() {
            self.waiting.extend(columns.iter().filter(|name| !self.known.contains(name)).cloned());
        }
        self.known = columns;
        self.advance(progress);
    }

    /// Begins the next pass if the last one is done.
    pub fn advance(&mut self, progress: &mut SnapshotProgress) {
        if *progress == SnapshotProgress::Done {
            self.running = take(&mut self.waiting);
            if !self.running.is_empty() {
                *progress = SnapshotProgress::Unread;
            }
        }
    }
}

/// Sets these columns to NULL in the rows for which `is_hidden` holds.
pub fn with_nulls(
    rows: &RecordBatch,
    names: &[String],
    is_hidden: impl Fn(usize) -> bool,
) -> Result<RecordBatch, ArrowError> {
    if names.is_empty() {
        return Ok(rows.clone());
    }
    let mask = BooleanArray::from(Vec::from_iter((0..rows.num_rows()).map(is_hidden)));
    let mut columns = rows.columns().to_vec();
    for position in positions(rows, names) {
        columns[position] = nullif(&columns[position], &mask)?;
    }
    RecordBatch::try_new(rows.schema(), columns)
}

/// Returns, for each row with a value in one of these columns, the row without those values and then the row itself.
pub fn as_updates(rows: &RecordBatch, names: &[String]) -> Result<RecordBatch, ArrowError> {
    let positions = positions(rows, names);
    let has_value = |row: &usize| positions.iter().any(|position| rows.column(*position).is_valid(*row));
    let pairs = Vec::from_iter((0..rows.num_rows()).filter(has_value).flat_map(|row| [(0, row), (1, row)]));
    interleave_record_batch(&[&with_nulls(rows, names, |_| true)?, rows], &pairs)
}

/// A column may have been dropped since it was added.
fn positions(rows: &RecordBatch, names: &[String]) -> Vec<usize> {
    names.iter().filter_map(|name| rows.schema_ref().index_of(name).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_waits_for_the_pass_that_was_under_way_when_it_was_added() {
        let names = |text: &str| Vec::from_iter(text.split_whitespace().map(str::to_owned));
        let mut added = AddedColumns::default();
        let mut progress = SnapshotProgress::Unread;
        added.update(names("id"), &mut progress);
        added.update(names("id a"), &mut progress);
        assert!(added.running.is_empty() && added.waiting.is_empty());
        progress = SnapshotProgress::Through(names("5"));
        added.update(names("id a b"), &mut progress);
        assert_eq!((added.running.len(), &added.waiting), (0, &names("b")));
        progress = SnapshotProgress::Done;
        added.advance(&mut progress);
        added.update(names("id a b c"), &mut progress);
        assert_eq!((&added.running, &added.waiting), (&names("b"), &names("c")));
        assert_eq!(progress, SnapshotProgress::Unread);
    }
}
