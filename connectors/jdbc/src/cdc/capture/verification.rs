//! Keeps the checksums of the emitted rows, and does the I/O that compares them with the server's.

use std::{collections::BTreeMap, mem::take, sync::Arc};

use arrow::array::RecordBatch;
use thalweg_connector_core::error::Result;

use super::OpenLogTask;
use crate::{
    cdc::{
        checksums::{ColumnChecksums, ServerChecksums},
        snapshot::SnapshotProgress,
        state::{ReaderState, TableState},
    },
    driver::change_log::{CapturedTable, ROW_COUNT, RowChange, converted},
};

const MAYBE_TRUNCATED: &str = "has a partition that was truncated or rewritten, and the log does not say which: after a \
                               `TRUNCATE`, empty the job's sinks and start it without state";

/// Returns the checksums of each table, by its id.
pub(super) fn restored(
    tables: &[CapturedTable],
    states: &BTreeMap<String, TableState>,
    stored: Option<&ReaderState>,
) -> BTreeMap<Arc<str>, Arc<ColumnChecksums>> {
    let mut all = BTreeMap::new();
    for table in tables {
        let TableState { progress, added, .. } = &states[&table.id];
        let is_new = |column: &String| {
            let is_in_pass = added.running.is_empty() || added.running.contains(column);
            added.waiting.contains(column) || (*progress == SnapshotProgress::Unread && is_in_pass)
        };
        let stored = stored.and_then(|state| state.checksums.get(table.id.as_str()));
        let mut checksums = stored.cloned().unwrap_or_default();
        Arc::make_mut(&mut checksums).update(table, is_new);
        all.insert(table.id.as_str().into(), checksums);
    }
    all
}

impl OpenLogTask<'_> {
    pub(super) fn add_to_checksums(&mut self, number: usize, rows: &RecordBatch, changes: &[RowChange]) {
        let table = &self.tables[number];
        let Some(checksums) = self.checksums.get_mut(table.id.as_str()) else { return };
        Arc::make_mut(checksums).add(table, rows, changes, |_| true);
        if !checksums.unverified.is_empty() {
            // The server's query must see all that was emitted before it.
            let transactions = &mut self.withheld.get_or_insert_default().transactions;
            transactions.extend(changes.iter().map(|change| change.transaction));
            transactions.dedup();
        }
        if let Some((_, server)) = self.verification.as_mut().filter(|(verified, _)| *verified == number) {
            server.add(table, rows, changes);
        }
    }

    /// Marks the rewritten columns for [`verify`](Self::verify). Fails for one that has no checksum.
    pub(super) fn note_rewritten(&mut self) -> Result<()> {
        for (number, column) in self.log.take_rewritten() {
            let table = &self.tables[number];
            match self.checksums.get_mut(table.id.as_str()).filter(|all| all.has_sum(&column)) {
                Some(checksums) => Arc::make_mut(checksums).unverified.push(column),
                None if column == ROW_COUNT => report(table, MAYBE_TRUNCATED)?,
                None => report(table, &converted(&column))?,
            }
            self.must_verify = true;
        }
        Ok(())
    }

    /// Compares the sums of the marked columns with the server's. All snapshots must be done.
    pub(super) async fn verify(&mut self) -> Result<()> {
        if !take(&mut self.must_verify) {
            return Ok(());
        }
        for number in 0..self.tables.len() {
            let id = self.tables[number].id.clone();
            let columns = self.checksums[id.as_str()].unverified.clone();
            if columns.is_empty() {
                continue;
            }
            let rows = self.log.query(&ServerChecksums::query(&self.tables[number], &columns)).await;
            let row = rows.map_err(|error| self.snapshot_failed(number, error))?.concat();
            self.verification = Some((number, ServerChecksums::parse(row, &columns)));
            self.catch_up().await?;
            let emitted = Arc::make_mut(self.checksums.entry(id.into()).or_default());
            if let Some(what) = self.verification.take().and_then(|(_, server)| server.difference(emitted)) {
                report(&self.tables[number], &what)?;
            }
            emitted.unverified.drain(..columns.len());
        }
        Ok(())
    }
}

fn report(table: &CapturedTable, what: &str) -> Result<()> {
    table.policy.found(format!("{} {what}", table.select.table.sql))
}
