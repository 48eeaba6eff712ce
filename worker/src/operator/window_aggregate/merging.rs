//! Compacts spilled partial aggregates. Without this, a recurring key would have one on disk for every spill.
//!
//! Each spill merges a few key hash ranges and the next one continues from there, so the task never pauses
//! for a full compaction.
//!
//! A spill writes each pane (Flink's slice) as blocks sorted by key hash, so the blocks of different spills
//! overlap. The number of blocks that cover a hash is its depth.

use std::{cell::Cell, collections::BTreeMap};

use arrow::array::RecordBatch;
use datafusion::error::Result;

use super::{
    global::WindowAggregate,
    pane::states_of,
    table::{InputKind, Table},
};

/// A pane is compacted only if at least this many blocks overlap.
const DEPTH_MIN: usize = 6;
/// Bytes to compact per byte spilled. This keeps the disk usage at about twice the fully merged size.
const MERGED_PER_SPILLED: usize = 2;

/// The progress of incremental compaction.
#[derive(Default)]
pub struct Merging {
    /// For each pane, the key hash at which compaction continues.
    next: BTreeMap<i64, u64>,
    /// The number of spills so far.
    spills: usize,
    /// Compaction pauses until this spill count if its last round removed less than a quarter of the rows.
    pause_until: usize,
}

impl Merging {
    /// Drops the progress of panes whose start fails `is_needed`.
    pub fn retain(&mut self, is_needed: impl Fn(i64) -> bool) {
        self.next.retain(|start, _| is_needed(*start));
    }
}

impl WindowAggregate {
    /// Compacts part of the pane with the most overlapping blocks, after a spill of `spilled_bytes`.
    pub(super) fn merge_some(&mut self, spilled_bytes: usize) -> Result<()> {
        self.merging.spills += 1;
        let Some(spilled) = self.spilled.as_ref().filter(|_| self.merging.spills >= self.merging.pause_until)
        else {
            return Ok(());
        };
        let next = |start: &i64| self.merging.next.get(start).copied().unwrap_or_default();
        let depths = self.panes.keys().map(|start| (spilled.depth(*start, next(start)), *start));
        let Some((_, start)) = depths.max().filter(|(depth, _)| *depth >= DEPTH_MIN) else { return Ok(()) };
        let (times, from) = (start..start + 1, next(&start));
        let count = (MERGED_PER_SPILLED * spilled_bytes / spilled.step_bytes().max(1)).max(1);
        let ranges = spilled.hash_ranges(&times).into_iter().filter(|hashes| *hashes.end() >= from);
        let ranges: Vec<_> = ranges.take(count).collect();
        let (Some(first), Some(last)) = (ranges.first(), ranges.last()) else { return Ok(()) };
        let merged = *first.start()..=*last.end();
        let (before, after) = (Cell::new(0), Cell::new(0));
        let parts = ranges.iter().map(|hashes| -> Result<Vec<RecordBatch>> {
            let mut table = Table::new(&self.kernel)?;
            for states in spilled.read(&times, hashes.clone()) {
                let states = self.kernel.states(&states?);
                before.set(before.get() + states.rows);
                table.add(&states, InputKind::States)?;
            }
            after.set(after.get() + table.len());
            Ok(vec![states_of(table, start, self.kernel.state_schema())?])
        });
        let parts = spilled.write(parts)?;
        if let Some(spilled) = &mut self.spilled {
            spilled.replace(start, &merged, parts)?;
        }
        self.merging.next.insert(start, merged.end().wrapping_add(1));
        if 4 * after.get() > 3 * before.get() {
            self.merging.pause_until = 2 * self.merging.spills;
        }
        Ok(())
    }
}
