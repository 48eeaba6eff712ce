//! Turns a stripe into batches of the rows that pass all conditions.
//!
//! As in Parquet, conditions narrow down one window of rows at a time. The columns that no condition reads are
//! fetched and decoded only where rows are left.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{RecordBatch, RecordBatchOptions},
    datatypes::SchemaRef,
};
use thalweg_connector_core::error::{Cause, Result};
use thalweg_plan::exec::ScanFilter;

use super::{column::ColumnReader, file::explain, pruning::Pruning, stripe::Stripe};
use crate::parquet::decoding::{
    check::{Check, CheckedColumn as _},
    selection::Selection,
};

/// Row groups are fetched singly while no more than one window in this many has a row that passes.
const SPARSE_WINDOWS: usize = 16;

/// A batch, with the positions of its rows.
pub struct PositionedRows {
    pub batch: RecordBatch,
    /// The positions of the rows that were checked.
    pub window: Range<u64>,
    /// The rows of the window that the batch has, unless it has all.
    pub selected: Option<Vec<u32>>,
}

impl PositionedRows {
    /// Describes a batch that has all rows from the position `first` on.
    pub fn consecutive(first: u64, batch: RecordBatch) -> Self {
        Self { window: first..first + batch.num_rows() as u64, selected: None, batch }
    }
}

/// A stripe that is being read.
pub struct StripeRows<'a> {
    stripe: &'a Stripe,
    /// Those of the output come first.
    columns: Vec<ColumnReader<'a>>,
    checks: &'a mut [Check],
    filter: &'a ScanFilter,
    selection: Selection,
    /// The row groups that are not ruled out, from the current ones on.
    groups: Vec<Range<usize>>,
    window: Range<usize>,
    /// The row group before which the columns without conditions have been fetched.
    fetched_end: usize,
    /// The windows so far, less [`SPARSE_WINDOWS`] for each fetch of single row groups.
    unspent_windows: usize,
}

impl<'a> StripeRows<'a> {
    /// Chooses the row groups, and fetches what the conditions read of them.
    pub async fn open(
        stripe: &'a Stripe,
        mut columns: Vec<ColumnReader<'a>>,
        checks: &'a mut [Check],
        pruning: Option<Pruning<'_>>,
        filter: &'a ScanFilter,
    ) -> Result<Self, Cause> {
        let mut groups = vec![0..stripe.row_groups()];
        if !checks.is_empty() {
            let mut ranges = Vec::new();
            for reader in columns.iter().filter_map(|column| column.reader.as_ref()) {
                reader.index_ranges(stripe, &mut ranges);
            }
            stripe.chunks.fetch(ranges).await?;
            if let Some(pruning) = pruning {
                groups = pruning.row_groups(stripe).await?;
                filter.skipped_groups.add(stripe.row_groups() - groups.iter().map(Range::len).sum::<usize>());
            }
        }
        if !checks.is_empty() && !groups.is_empty() {
            let mut ranges = Vec::new();
            for (index, column) in columns.iter_mut().enumerate() {
                column.load_index();
                if checks.iter().any(|check| check.reads(index)) {
                    column.data_ranges(&groups, &mut ranges);
                }
            }
            stripe.chunks.fetch(ranges).await?;
            checks.iter_mut().for_each(Check::start_row_group);
        }
        let selection = Selection::default();
        Ok(Self {
            stripe,
            columns,
            checks,
            filter,
            selection,
            groups,
            window: 0..0,
            fetched_end: 0,
            unspent_windows: 0,
        })
    }

    /// Applies the conditions to up to `rows_max` rows, and returns how many pass. `None` is the stripe's end.
    pub fn select(&mut self, rows_max: usize) -> Result<Option<usize>> {
        // All rows of a stripe have the same dictionary.
        if self.groups.is_empty() || self.checks.iter().any(Check::rejects_dictionary) {
            return Ok(None);
        }
        if self.window.end == self.stripe.rows_of(&self.groups[0]).end {
            self.groups.remove(0);
        }
        let Some(rows) = self.groups.first().map(|groups| self.stripe.rows_of(groups)) else {
            return Ok(None);
        };
        let start = rows.start.max(self.window.end);
        self.window = start..start + rows_max.min(rows.end - start);
        self.selection.reset(self.window.len());
        for check in self.checks.iter_mut() {
            if self.selection.len() > 0 {
                check.apply(&mut self.columns, &self.window, rows.end - start, &mut self.selection)?;
            }
        }
        self.checks.sort_by(|one, other| one.rank().total_cmp(&other.rank()));
        self.filter.dropped_rows.add(self.window.len() - self.selection.len());
        self.unspent_windows += 1;
        Ok(Some(self.selection.len()))
    }

    /// Returns the rows that were last selected, of which there must be some. The stripe starts at `position`.
    pub async fn take(&mut self, output: &SchemaRef, position: u64) -> Result<PositionedRows> {
        let url = &self.stripe.chunks.file.url;
        let Range { start, end } = self.window;
        let rows = match self.selection.rows() {
            Some(rows) => start + rows[0] as usize..start + rows[rows.len() - 1] as usize + 1,
            None => start..end,
        };
        self.fetch(&rows).await.map_err(|error| explain(url, error))?;
        let mut arrays = Vec::with_capacity(output.fields().len());
        for column in &mut self.columns[..output.fields().len()] {
            column.load_rows(start, &rows)?;
            arrays.push(column.take(&self.selection)?);
        }
        let options = RecordBatchOptions::new().with_row_count(Some(self.selection.len()));
        let batch = RecordBatch::try_new_with_options(Arc::clone(output), arrays, &options);
        Ok(PositionedRows {
            batch: batch.map_err(|error| explain(url, error.into()))?,
            window: position.saturating_add(start as u64)..position.saturating_add(end as u64),
            selected: self.selection.rows().map(<[u32]>::to_vec),
        })
    }

    async fn fetch(&mut self, rows: &Range<usize>) -> Result<(), Cause> {
        let needed = rows.start / self.stripe.stride..rows.end.div_ceil(self.stripe.stride);
        if needed.end <= self.fetched_end {
            return Ok(());
        }
        let mut groups = self.groups.clone();
        groups[0].start = needed.start;
        if let Some(windows) = self.unspent_windows.checked_sub(SPARSE_WINDOWS) {
            self.unspent_windows = windows;
            groups = vec![needed];
        }
        self.fetched_end = groups[groups.len() - 1].end;
        let mut ranges = Vec::new();
        self.columns.iter_mut().for_each(|column| column.data_ranges(&groups, &mut ranges));
        self.stripe.chunks.fetch(ranges).await
    }
}
