//! Reads a bounded table in a streaming job by executing its scan plan, one split at a time.
//!
//! A split's position is the number of rows emitted. After a restore the split is read from the start and
//! those rows are skipped. That is exact only if the split yields the same rows in the same order.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use arrow::array::RecordBatch;
use async_trait::async_trait;
use bytes::Bytes;
use datafusion::{
    execution::{SendableRecordBatchStream, TaskContext},
    physical_plan::{ExecutionPlan, metrics::Count},
};
use futures::StreamExt as _;
use thalweg_connector_core::{
    Error,
    error::Result,
    guarantees::LossPolicy,
    source::{SourceEvent, SourceReader, SplitPosition},
};
use thalweg_graph::source::file_range;
use thalweg_plan::{exec::SKIPPED_ROWS, guarantees};

/// A split and the plan that scans it.
pub struct PlannedSplit {
    /// Identifies the split in checkpoints.
    pub name: String,
    pub plan: Arc<dyn ExecutionPlan>,
    /// The partition of `plan` that yields the split's rows.
    pub partition: usize,
}

/// A `SourceReader` that executes one DataFusion plan per split.
pub struct PlanReader {
    splits: Vec<PlannedSplit>,
    context: Arc<TaskContext>,
    /// The progress by split name.
    emitted: BTreeMap<String, Progress>,
    /// How many splits have been announced with `SourceEvent::Begin`.
    announced: usize,
    /// The index of the split being read.
    current: usize,
    /// The current split's stream, and how many of its rows must still be skipped.
    rows: Option<(SendableRecordBatchStream, u64)>,
    /// The maximum size of an emitted batch. The remainder of a larger batch waits in `rest`.
    batch_rows: usize,
    rest: Option<RecordBatch>,
    /// Counts what the scans of the finished splits have skipped as malformed.
    skipped: Count,
    /// Set if the table may have changed since the checkpoint.
    policy: Option<LossPolicy>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Progress {
    rows: u64,
    ended: bool,
}

impl PlanReader {
    /// Creates a reader that resumes from the `restored` positions. Positions of other subtasks' splits are
    /// ignored.
    pub fn new(
        splits: Vec<PlannedSplit>,
        batch_rows: usize,
        context: Arc<TaskContext>,
        restored: Option<&[SplitPosition]>,
        policy: Option<LossPolicy>,
    ) -> Result<Self> {
        // Unread splits are saved too, so that a restore can tell a first range from a whole file, and knows
        // which files are new.
        let mut emitted: BTreeMap<_, _> =
            splits.iter().map(|split| (split.name.clone(), Progress::default())).collect();
        for at in restored.into_iter().flatten() {
            let progress = Progress::decode(&at.position)?;
            if let Some(split) = splits.iter().find(|split| is_same_split(&split.name, &at.split)) {
                emitted.insert(split.name.clone(), progress);
            } else if progress.rows > 0
                && !progress.ended
                && let Some(split) = splits.iter().find(|split| is_corrected(&split.name, &at.split))
            {
                let (name, rows) = (&split.name, progress.rows);
                guarantees::warn(&format!(
                    "`{name}` has changed its size; going on after its first {rows} rows"
                ));
                emitted.insert(name.clone(), progress);
            }
        }
        if let Some(policy) = &policy
            && emitted.values().any(|progress| progress.rows > 0 && !progress.ended)
        {
            policy.possible(
                "the restored scan resumes by row count, so it skips or repeats rows if the table has changed; \
                 in that case, start the job without state",
            );
        }
        Ok(Self {
            splits,
            context,
            emitted,
            announced: 0,
            current: 0,
            rows: None,
            batch_rows,
            rest: None,
            skipped: Count::new(),
            policy,
        })
    }

    /// Emits up to `batch_rows` rows and keeps the rest for the next call.
    fn emit(&mut self, batch: RecordBatch) -> SourceEvent {
        let rows = batch.num_rows().min(self.batch_rows);
        self.rest = (rows < batch.num_rows()).then(|| batch.slice(rows, batch.num_rows() - rows));
        self.progress().rows += rows as u64;
        SourceEvent::Rows { split: self.current as u32, batch: batch.slice(0, rows) }
    }

    fn progress(&mut self) -> &mut Progress {
        self.emitted.entry(self.splits[self.current].name.clone()).or_default()
    }
}

#[async_trait]
impl SourceReader for PlanReader {
    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        loop {
            if let Some(rest) = self.rest.take() {
                return Ok(Some(self.emit(rest)));
            }
            // Announce all splits first, so that the watermark cannot pass the rows of splits that are still
            // unread.
            if let Some(split) = self.splits.get(self.announced) {
                let event = SourceEvent::Begin { split: self.announced as u32, name: split.name.clone() };
                self.announced += 1;
                return Ok(Some(event));
            }
            let number = self.current as u32;
            if self.current == self.splits.len() {
                return Ok(None);
            }
            let Some((rows, skip)) = &mut self.rows else {
                if self.progress().ended {
                    self.current += 1;
                    return Ok(Some(SourceEvent::End { split: number }));
                }
                let skip = self.progress().rows;
                let split = &self.splits[self.current];
                let rows =
                    split.plan.execute(split.partition, Arc::clone(&self.context)).map_err(Error::Rows)?;
                self.rows = Some((rows, skip));
                continue;
            };
            let Some(batch) = rows.next().await else {
                if let Some(policy) = &self.policy
                    && *skip > 0
                {
                    policy.found(format!(
                        "a split has {skip} rows fewer than the job had read of it, so the restored scan cannot \
                         find its place; start the job without state"
                    ))?;
                }
                self.rows = None;
                self.skipped.add(skipped_by(&self.splits[self.current].plan));
                self.progress().ended = true;
                self.current += 1;
                return Ok(Some(SourceEvent::End { split: number }));
            };
            let batch = batch.map_err(Error::Rows)?;
            let skipped = (*skip).min(batch.num_rows() as u64);
            *skip -= skipped;
            let batch = batch.slice(skipped as usize, batch.num_rows() - skipped as usize);
            if batch.num_rows() > 0 {
                return Ok(Some(self.emit(batch)));
            }
        }
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let position = |(split, progress): (&String, &Progress)| SplitPosition {
            split: split.clone(),
            position: progress.encode(),
        };
        Ok(self.emitted.iter().map(position).collect())
    }

    fn skipped(&self) -> Option<Count> {
        Some(self.skipped.clone())
    }
}

fn skipped_by(plan: &Arc<dyn ExecutionPlan>) -> usize {
    let own = plan.metrics().and_then(|metrics| metrics.sum_by_name(SKIPPED_ROWS));
    own.map_or(0, |count| count.as_usize()) + plan.children().into_iter().map(skipped_by).sum::<usize>()
}

impl Progress {
    fn encode(self) -> Bytes {
        let end = if self.ended { " end" } else { "" };
        format!("{}{end}", self.rows).into()
    }

    fn decode(position: &[u8]) -> Result<Self> {
        let text = std::str::from_utf8(position).unwrap_or_default();
        let (rows, ended) = match text.strip_suffix(" end") {
            Some(rows) => (rows, true),
            None => (text, false),
        };
        let rows =
            rows.parse().map_err(|_| Error::Invalid(format!("`{text}` is not a valid file position")))?;
        Ok(Self { rows, ended })
    }
}

/// DataFusion's scans spell a local file `file:/a`, and the connectors' scans `file:///a`. Older checkpoints
/// have the first spelling for Avro files.
fn is_same_split(planned: &str, saved: &str) -> bool {
    planned == saved
        || planned.strip_prefix("file://").is_some_and(|path| saved.strip_prefix("file:") == Some(path))
}

/// Returns whether both splits begin the same file. If its size differs, it was corrected: [`check_ranges`] has
/// ruled out that it was divided in another way.
fn is_corrected(planned: &str, saved: &str) -> bool {
    match (file_range(planned), file_range(saved)) {
        (Some((planned, new)), Some((saved, old))) => {
            new.start == 0 && old.start == 0 && is_same_split(planned, saved)
        }
        _ => false,
    }
}

/// Fails if a planned split would repeat rows that were emitted from another range of its file. An undivided
/// file whose size has changed counts as corrected if it was partly read, and as a new file otherwise.
pub fn check_ranges<'a>(planned: impl Iterator<Item = &'a str>, restored: &[SplitPosition]) -> Result<()> {
    let mut by_file = BTreeMap::<_, Vec<_>>::new();
    for at in restored {
        if let Some((url, range)) = file_range(&at.split) {
            by_file.entry(url).or_default().push((range, Progress::decode(&at.position)?.rows));
        }
    }
    for (url, new) in planned.filter_map(file_range) {
        let Some(saved) = by_file.get(url) else { continue };
        let is_divided = new.start > 0 || saved.iter().any(|(old, _)| old.start > 0);
        let conflicts = |old: &Range<u64>| *old != new && old.start < new.end && new.start < old.end;
        if is_divided && let Some((old, _)) = saved.iter().find(|(old, rows)| *rows > 0 && conflicts(old)) {
            return Err(Error::Invalid(format!(
                "restoring would repeat rows of `{url}`: its position was saved for bytes {old:?}, but the \
                 job now reads bytes {new:?}; restore with the parallelism and the files that the job had"
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn restores(saved: &[(&str, u64)], planned: &str) -> bool {
        let position = |&(name, rows): &(&str, u64)| SplitPosition {
            split: format!("file:/{name}"),
            position: Progress { rows, ended: false }.encode(),
        };
        let saved: Vec<_> = saved.iter().map(position).collect();
        check_ranges([format!("file:/{planned}").as_str()].into_iter(), &saved).is_ok()
    }

    #[test]
    fn a_local_file_is_found_under_its_older_spelling() {
        assert!(is_same_split("file:///a[0..9]", "file:/a[0..9]"));
        assert!(!is_same_split("file:///a[0..9]", "file:/b[0..9]"));
    }

    #[test]
    fn a_restore_fails_only_if_new_ranges_would_repeat_rows() {
        let halves = [("a[0..50]", 7), ("a[50..100]", 0)];
        for planned in ["a[0..50]", "a[50..100]", "a[50..75]", "b[25..50]"] {
            assert!(restores(&halves, planned), "{planned}");
        }
        for planned in ["a[0..100]", "a[0..25]", "a[33..66]"] {
            assert!(!restores(&halves, planned), "{planned}");
        }
        assert!(!restores(&[("a[0..100]", 7)], "a[50..100]"));
        assert!(restores(&[("a[0..100]", 7)], "a[0..120]"));
    }
}
