//! Decides when a streaming job has completed a partition, by processing time or by watermark.
//!
//! Once a partition's trigger fires, a writer announces it at every barrier until it sees the success file.
//! The committer writes that file when no writer holds uncommitted rows of the partition and, for the
//! `partition-time` trigger, every active writer's watermark has passed it.

use std::collections::{BTreeMap, BTreeSet};

use super::{committable::Progress, manifest::folder_of, rolling::now_ms};
use crate::{error::Result, file_system::FileSystem, filesystem::options::PartitionCommit};

/// Tracks the partitions of one writer that are waiting for a success file.
pub struct PartitionCommits {
    commit: PartitionCommit,
    success_file: String,
    /// The waiting partitions, each with its first row's arrival in epoch milliseconds.
    pub open: BTreeMap<String, i64>,
    reached_ms: Option<i64>,
    idle: bool,
}

impl PartitionCommits {
    /// Creates a tracker with no partitions and no watermark.
    pub fn new(commit: PartitionCommit, success_file: String) -> Self {
        Self { commit, success_file, open: BTreeMap::new(), reached_ms: None, idle: false }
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

    /// Updates the watermark. `None` marks the input as idle and keeps the last watermark.
    pub fn event_time(&mut self, reached_ms: Option<i64>) {
        self.idle = reached_ms.is_none();
        self.reached_ms = reached_ms.or(self.reached_ms);
    }

    /// Returns the partitions whose trigger has fired and that have no success file yet. `all` fires every
    /// trigger, for the end of the input.
    pub async fn complete(
        &mut self,
        all: bool,
        file_system: &dyn FileSystem,
        table_path: &str,
    ) -> Result<Vec<String>> {
        let mut complete = Vec::new();
        for (partition, since_ms) in self.open.clone() {
            if !all && !self.commit.has_fired(&partition, since_ms, self.reached_ms)? {
                continue;
            }
            let folder = folder_of(table_path, &partition);
            match file_system.status(&format!("{folder}/{}", self.success_file)).await? {
                // The partition is already committed. Late rows are written normally.
                Some(_) => drop(self.open.remove(&partition)),
                None => complete.push(partition),
            }
        }
        Ok(complete)
    }

    /// Builds the progress report that goes with a checkpoint.
    pub fn progress(&self, announced: Vec<String>, kept: BTreeSet<String>) -> Progress {
        Progress { announced, kept, reached_ms: self.reached_ms, idle: self.idle }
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

/// Returns whether an announced partition is complete, given the progress of all writers.
pub fn is_complete(commit: &PartitionCommit, partition: &str, progress: &[Progress]) -> Result<bool> {
    let active = progress.iter().filter(|writer| !writer.idle).map(|writer| writer.reached_ms);
    let reached_ms = active.min().unwrap_or(Some(i64::MAX));
    let has_pending_rows = progress.iter().any(|writer| writer.kept.contains(partition));
    Ok(!has_pending_rows && (commit.time.is_none() || commit.has_fired(partition, 0, reached_ms)?))
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, time::Duration};

    use thalweg_graph::table::{TableDescriptor, TablePath};

    use super::*;
    use crate::{filesystem::partition_time::PartitionTime, options::TableOptions};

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
