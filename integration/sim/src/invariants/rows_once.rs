//! Every row of a finished job is committed exactly once.
//!
//! A job that was stopped with a savepoint may lack the last rows of a shard, but must have no gaps.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_graph::{Attempt, JobId, VertexId};

use super::Invariant;
use crate::{
    event::{Event, JobOperation},
    rows::Rows,
};

/// Tracks the committed row ranges of every shard.
#[derive(Default)]
pub struct RowsOnce {
    /// Each shard's committed ranges, keyed by their first row. Repeating an identical commit changes
    /// nothing.
    visible: BTreeMap<(JobId, VertexId, u32), BTreeMap<u64, Rows>>,
    stopped: BTreeSet<JobId>,
    finished: Vec<JobId>,
}

impl RowsOnce {
    fn commit(&mut self, rows: Rows) -> Result<(), String> {
        let Attempt { job, subtask, .. } = rows.attempt;
        let visible = self.visible.entry((job, subtask.vertex, rows.shard)).or_default();
        if visible.get(&rows.from) == Some(&rows) {
            return Ok(());
        }
        let overlaps = |known: &&Rows| known.from < rows.to && rows.from < known.to;
        if let Some(known) = visible.values().find(overlaps) {
            return Err(format!("rows are visible twice: {known} and {rows}"));
        }
        visible.insert(rows.from, rows);
        Ok(())
    }
}

impl RowsOnce {
    fn roll_back(&mut self, rows: &Rows) {
        let Attempt { job, subtask, .. } = rows.attempt;
        if let Some(visible) = self.visible.get_mut(&(job, subtask.vertex, rows.shard))
            && visible.get(&rows.from) == Some(rows)
        {
            visible.remove(&rows.from);
        }
    }
}

impl Invariant for RowsOnce {
    fn name(&self) -> &'static str {
        "every row is visible once"
    }

    fn observe(&mut self, event: &Event) -> Result<(), String> {
        match event {
            Event::Committed { rows, .. } => rows.iter().try_for_each(|rows| self.commit(*rows)),
            Event::RolledBack { rows, .. } => {
                rows.iter().for_each(|rows| self.roll_back(rows));
                Ok(())
            }
            Event::OperationRequested { job, operation: JobOperation::Stop } => {
                self.stopped.insert(*job);
                Ok(())
            }
            Event::FinalStatus { job, status } if status.as_deref() == Some("FINISHED") => {
                self.finished.push(*job);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn end(&mut self) -> Result<(), String> {
        for job in &self.finished {
            let is_whole = !self.stopped.contains(job);
            let shards: Vec<_> = self.visible.iter().filter(|((owner, _, _), _)| owner == job).collect();
            let expected = shards.first().and_then(|(_, rows)| Some(rows.values().next()?.shards as usize));
            if is_whole && expected != Some(shards.len()) {
                return Err(format!(
                    "{job} has finished, but only {} of {expected:?} shards have committed rows",
                    shards.len()
                ));
            }
            for ((_, _, shard), rows) in shards {
                let total = rows.values().next().map_or(0, |rows| rows.total);
                let mut upto = 0;
                for rows in rows.values() {
                    if rows.from != upto {
                        let from = rows.from;
                        return Err(format!(
                            "{job} has finished without rows {upto}..{from} of shard {shard}"
                        ));
                    }
                    upto = rows.to;
                }
                if is_whole && upto != total {
                    return Err(format!("{job} has finished without rows {upto}..{total} of shard {shard}"));
                }
            }
        }
        Ok(())
    }
}
