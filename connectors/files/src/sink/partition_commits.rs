//! Decides when a streaming job has completed a partition, by processing time or by watermark.
//!
//! Once a partition's trigger fires, a writer announces it at every barrier until it sees the success file.
//! The committer writes that file when no writer holds uncommitted rows of the partition and, for the
//! `partition-time` trigger, every active writer's watermark has passed it.
//!
//! An idle writer's watermark stands still. It names its waiting partitions instead, and the committer
//! answers with a marker once the watermark of the other writers has passed one.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_connector_core::{error::Result, storage::FileSystem};

use super::{committable::Progress, markers, rolling::now_ms};
use crate::job_folders::inside;
use crate::options::PartitionCommit;

/// Tracks the partitions of one writer that are waiting for a success file.
pub struct PartitionCommits {
    commit: PartitionCommit,
    success_file: String,
    /// The waiting partitions, each with its first row's arrival in epoch milliseconds.
    pub open: BTreeMap<String, i64>,
    reached_ms: Option<i64>,
    idle: bool,
    /// Whether rows have arrived since the last report, and since the input became idle. An input that resumes
    /// brings rows before it brings a watermark.
    has_new_rows: bool,
}

impl PartitionCommits {
    /// Creates a tracker with no partitions and no watermark.
    pub fn new(commit: PartitionCommit, success_file: String) -> Self {
        Self {
            commit,
            success_file,
            open: BTreeMap::new(),
            reached_ms: None,
            idle: false,
            has_new_rows: false,
        }
    }

    /// Starts tracking a partition that received rows, unless it is already tracked.
    pub fn track(&mut self, partition: &str) -> Result<()> {
        if !self.open.contains_key(partition) {
            // Fail at the first row if the partition's time cannot be parsed, rather than at a later barrier.
            self.commit.fires_at_ms(partition, 0)?;
            self.open.insert(partition.to_owned(), now_ms());
        }
        Ok(())
    }

    /// Notes that the writer has received rows.
    pub fn note_rows(&mut self) {
        self.has_new_rows = true;
    }

    /// Updates the watermark. `None` marks the input as idle and keeps the last watermark.
    pub fn event_time(&mut self, reached_ms: Option<i64>) {
        self.idle = reached_ms.is_none();
        self.has_new_rows &= !self.idle;
        self.reached_ms = reached_ms.or(self.reached_ms);
    }

    /// Returns the partitions whose trigger has fired and that have no success file yet. `all` fires every
    /// trigger, for the end of the input.
    pub async fn complete(
        &mut self,
        all: bool,
        file_system: &dyn FileSystem,
        table_path: &str,
        staging: &str,
    ) -> Result<Vec<String>> {
        let marked = match self.waits_for_others() && !self.open.is_empty() {
            true => markers::list(file_system, staging).await?,
            false => BTreeSet::new(),
        };
        let mut complete = Vec::new();
        for (partition, since_ms) in self.open.clone() {
            if !all
                && !marked.contains(&partition)
                && !self.commit.has_fired(&partition, since_ms, self.reached_ms)?
            {
                continue;
            }
            let folder = inside(table_path, &partition);
            match file_system.status(&format!("{folder}/{}", self.success_file)).await? {
                // The partition is already committed. Late rows are written normally.
                Some(_) => drop(self.open.remove(&partition)),
                None => complete.push(partition),
            }
        }
        Ok(complete)
    }

    /// Builds the progress report that goes with a checkpoint.
    pub fn progress(&mut self, announced: Vec<String>, kept: BTreeSet<String>) -> Progress {
        let is_waiting = |partition: &&String| self.waits_for_others() && !announced.contains(partition);
        let waiting = self.open.keys().filter(is_waiting).cloned().collect();
        let idle = self.is_idle();
        self.has_new_rows = false;
        Progress { announced, kept, reached_ms: self.reached_ms, idle, waiting }
    }

    fn is_idle(&self) -> bool {
        self.idle && !self.has_new_rows
    }

    fn waits_for_others(&self) -> bool {
        self.is_idle() && self.commit.time.is_some()
    }
}

impl PartitionCommit {
    /// Returns when the trigger fires: the delay after the partition's time, or after its first row's
    /// arrival.
    fn fires_at_ms(&self, partition: &str, since_ms: i64) -> Result<Option<i64>> {
        let start_ms = match &self.time {
            Some(time) => time.of_folder(partition)?,
            None => Some(since_ms),
        };
        Ok(start_ms.map(|start_ms| start_ms.saturating_add(self.delay.as_millis() as i64)))
    }

    fn has_fired(&self, partition: &str, since_ms: i64, reached_ms: Option<i64>) -> Result<bool> {
        let fires_at_ms = self.fires_at_ms(partition, since_ms)?;
        // A NULL partition has no time, so only the final watermark completes it.
        let now_ms = if self.time.is_some() { reached_ms } else { Some(now_ms()) };
        Ok(match (fires_at_ms, now_ms) {
            (Some(fires_at_ms), Some(now_ms)) => now_ms > fires_at_ms,
            (None, Some(now_ms)) => now_ms == i64::MAX,
            (_, None) => false,
        })
    }
}

/// Returns the partitions that a writer has announced, and those of idle writers that event time has passed.
pub fn announced(commit: &PartitionCommit, progress: &[Progress]) -> Result<BTreeSet<String>> {
    let furthest_ms = progress.iter().filter_map(|writer| writer.reached_ms).max();
    let reached_ms = slowest_active(progress).unwrap_or(furthest_ms);
    let mut partitions: BTreeSet<_> = progress.iter().flat_map(|writer| writer.announced.clone()).collect();
    for partition in progress.iter().flat_map(|writer| &writer.waiting) {
        if commit.has_fired(partition, 0, reached_ms)? {
            partitions.insert(partition.clone());
        }
    }
    Ok(partitions)
}

/// Returns the lowest watermark among the writers that are not idle, or `None` if all are.
fn slowest_active(progress: &[Progress]) -> Option<Option<i64>> {
    progress.iter().filter(|writer| !writer.idle).map(|writer| writer.reached_ms).min()
}

/// Returns whether an announced partition is complete, given the progress of all writers.
pub fn is_complete(commit: &PartitionCommit, partition: &str, progress: &[Progress]) -> Result<bool> {
    let reached_ms = slowest_active(progress).unwrap_or(Some(i64::MAX));
    let has_pending_rows = progress.iter().any(|writer| writer.kept.contains(partition));
    Ok(!has_pending_rows && (commit.time.is_none() || commit.has_fired(partition, 0, reached_ms)?))
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, time::Duration};

    use thalweg_connector_core::options::TableOptions;
    use thalweg_graph::table::{TableDescriptor, TablePath};

    use super::*;
    use crate::partition_time::PartitionTime;

    fn by_day() -> PartitionCommit {
        let text = |text: &str| text.to_owned();
        let table = TableDescriptor {
            path: TablePath { catalog: text("c"), database: text("d"), table: text("t") },
            columns: Vec::new(),
            metadata: Vec::new(),
            partition_keys: vec![text("day")],
            primary_key: Vec::new(),
            options: BTreeMap::new(),
        };
        let time = PartitionTime::of(&table, TableOptions(&BTreeMap::new()), "none").unwrap();
        PartitionCommit { time: Some(time), delay: Duration::from_secs(86_400) }
    }

    fn writer(announced: &[&str], kept: &[&str], reached_ms: Option<i64>, idle: bool) -> Progress {
        let text = |name: &&str| (*name).to_owned();
        Progress {
            announced: announced.iter().map(text).collect(),
            kept: kept.iter().map(text).collect(),
            reached_ms,
            idle,
            waiting: Vec::new(),
        }
    }

    #[test]
    fn a_partition_is_complete_when_all_writers_have_passed_it() {
        const DAY: &str = "day=1970-01-02";
        // One millisecond into the third day.
        let past = Some(2 * 86_400_000 + 1);
        let is_complete = |other: Progress| {
            is_complete(&by_day(), DAY, &[writer(&[DAY], &[], past, false), other]).unwrap()
        };
        assert!(is_complete(writer(&[], &[], past, false)));
        assert!(
            !is_complete(writer(&[], &[], Some(2 * 86_400_000), false)),
            "the other watermark has not passed the partition"
        );
        assert!(!is_complete(writer(&[], &[], None, false)), "the other writer has no watermark");
        assert!(is_complete(writer(&[], &[], Some(5), true)), "an idle writer is ignored");
        assert!(!is_complete(writer(&[], &[DAY], past, false)), "the other writer has uncommitted rows");
    }
}
