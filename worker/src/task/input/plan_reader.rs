//! Reads a bounded table in a streaming job by executing its scan plan, one split at a time.
//!
//! A split's position is the number of rows emitted. After a restore the split is read from the start and
//! those rows are skipped. That is exact only if the split yields the same rows in the same order, which
//! `progress` checks for files.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

use arrow::array::RecordBatch;
use async_trait::async_trait;
use datafusion::{
    execution::{SendableRecordBatchStream, TaskContext},
    physical_plan::{ExecutionPlan, metrics::Count},
};
use futures::StreamExt as _;
use thalweg_connector_core::{
    Error,
    batch_limit::UNDIVIDED_ROWS_MAX,
    error::Result,
    guarantees::LossPolicy,
    source::{SourceEvent, SourceReader, SplitPosition},
};
use thalweg_graph::source::file_range;
use thalweg_plan::{exec::SKIPPED_ROWS, guarantees};

use super::progress::{FileCheck, ScanPosition};

/// A split and the plan that scans it.
pub struct PlannedSplit {
    /// Identifies the split in checkpoints.
    pub name: String,
    /// The hash of the split's descriptor, which for a file has its size and time.
    pub version: u64,
    pub plan: Arc<dyn ExecutionPlan>,
    /// The partition of `plan` that yields the split's rows.
    pub partition: usize,
}

/// A `SourceReader` that executes one DataFusion plan per split.
pub struct PlanReader {
    splits: Vec<PlannedSplit>,
    context: Arc<TaskContext>,
    /// The progress by split name.
    emitted: BTreeMap<String, ScanPosition>,
    /// How many splits have been announced with `SourceEvent::Begin`.
    announced: usize,
    /// The index of the split being read.
    current: usize,
    /// The current split's stream, and how many of its rows must still be skipped.
    rows: Option<(SendableRecordBatchStream, u64)>,
    /// The maximum size of an emitted batch. The remainder of a larger batch waits in `rest`.
    batch_rows: usize,
    rest: Option<RecordBatch>,
    /// The size that the task asks for at the moment.
    limit_rows: usize,
    /// Counts what the scans of the finished splits have skipped as malformed.
    skipped: Count,
    /// Set if the table may have changed since the checkpoint.
    policy: Option<LossPolicy>,
    files: Option<FileCheck>,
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
        files: Option<FileCheck>,
    ) -> Result<Self> {
        // Unread splits are saved too, so that a restore can tell a first range from a whole file, and knows
        // which files are new.
        let mut emitted: BTreeMap<_, _> =
            splits.iter().map(|split| (split.name.clone(), ScanPosition::default())).collect();
        let mut saved = Vec::new();
        for at in restored.into_iter().flatten() {
            saved.push((at.split.as_str(), ScanPosition::decode(&at.position)?));
        }
        let unfinished = saved.iter().filter(|(_, progress)| !progress.ended);
        let unfinished: BTreeSet<_> = unfinished.filter_map(|&(name, _)| Some(file_range(name)?.0)).collect();
        for (name, mut progress) in saved {
            let version = files.as_ref().and(progress.read).map(|(version, _)| version);
            if let Some(split) = splits.iter().find(|split| is_same_split(&split.name, name)) {
                // The other ranges of a changed file are read only if this one still has its rows.
                if version.is_some_and(|version| version != split.version)
                    && file_range(name).is_some_and(|(url, _)| unfinished.contains(url))
                {
                    progress.ended = false;
                }
                emitted.insert(split.name.clone(), progress);
            } else if progress.rows > 0
                && let Some(split) = splits.iter().find(|split| is_corrected(&split.name, name))
            {
                if progress.ended && version.is_none() {
                    guarantees::warn(&format!(
                        "`{name}` has changed its size since it was read, so it counts as a new file and may repeat \
                         rows"
                    ));
                    continue;
                }
                if version.is_none() {
                    let rows = progress.rows;
                    guarantees::warn(&format!(
                        "`{name}` has changed its size; going on after its first {rows} rows"
                    ));
                }
                emitted.insert(split.name.clone(), ScanPosition { ended: false, ..progress });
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
            limit_rows: batch_rows,
            skipped: Count::new(),
            policy,
            files,
        })
    }

    /// Emits up to `rows_max` rows and keeps the rest for the next call.
    fn emit(&mut self, batch: RecordBatch, rows_max: usize) -> Result<SourceEvent> {
        let rows = batch.num_rows().min(rows_max);
        self.rest = (rows < batch.num_rows()).then(|| batch.slice(rows, batch.num_rows() - rows));
        let batch = batch.slice(0, rows);
        self.files.iter_mut().try_for_each(|files| files.add(&batch))?;
        self.advance(rows as u64);
        Ok(SourceEvent::Rows { split: self.current as u32, batch })
    }

    fn advance(&mut self, rows: u64) {
        let read = self.files.as_ref().map(|files| (self.splits[self.current].version, files.digest));
        let progress = self.progress();
        progress.rows += rows;
        progress.read = read;
    }

    /// Checks the rows that were skipped, of which the split has lacked `missing`. Returns `false` if it
    /// starts over.
    fn resume(&mut self, missing: u64) -> Result<bool> {
        let saved = *self.progress();
        let split = &self.splits[self.current];
        if let Some(files) = &self.files
            && !files.resumes(&split.name, split.version, saved, missing > 0)?
        {
            *self.progress() = ScanPosition::default();
            self.rows = None;
            return Ok(false);
        }
        if let Some(policy) = &self.policy
            && missing > 0
        {
            policy.found(format!(
                "a split has {missing} rows fewer than the job had read of it, so the restored scan cannot find its \
                 place; start the job without state"
            ))?;
        }
        self.advance(0);
        Ok(true)
    }

    fn progress(&mut self) -> &mut ScanPosition {
        self.emitted.entry(self.splits[self.current].name.clone()).or_default()
    }
}

#[async_trait]
impl SourceReader for PlanReader {
    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        loop {
            if let Some(rest) = self.rest.take() {
                return self.emit(rest, self.limit_rows).map(Some);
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
                self.files.iter_mut().for_each(FileCheck::start_split);
                continue;
            };
            let Some(batch) = rows.next().await else {
                let missing = *skip;
                if missing > 0 && !self.resume(missing)? {
                    continue;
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
            let is_at_position = *skip == 0;
            if skipped > 0 {
                self.files.iter_mut().try_for_each(|files| files.add(&batch.slice(0, skipped as usize)))?;
                if is_at_position && !self.resume(0)? {
                    continue;
                }
            }
            let batch = batch.slice(skipped as usize, batch.num_rows() - skipped as usize);
            if batch.num_rows() > 0 {
                let is_small = batch.num_rows() <= UNDIVIDED_ROWS_MAX;
                return self.emit(batch, if is_small { self.batch_rows } else { self.limit_rows }).map(Some);
            }
        }
    }

    fn limit_batch_rows(&mut self, rows: usize) {
        self.limit_rows = rows;
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let position = |(split, progress): (&String, &ScanPosition)| SplitPosition {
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

/// DataFusion's scans spell a local file `file:/a`, and the connectors' scans `file:///a`. Older checkpoints
/// have the first spelling for Avro files.
fn is_same_split(planned: &str, saved: &str) -> bool {
    planned == saved
        || planned.strip_prefix("file://").is_some_and(|path| saved.strip_prefix("file:") == Some(path))
}

/// Returns whether both splits begin the same file. If its size differs, it was corrected: [`check_ranges`]
/// has ruled out that it was divided in another way.
fn is_corrected(planned: &str, saved: &str) -> bool {
    match (file_range(planned), file_range(saved)) {
        (Some((planned, new)), Some((saved, old))) => {
            new.start == 0 && old.start == 0 && is_same_split(planned, saved)
        }
        _ => false,
    }
}

/// Fails if a planned split would repeat rows that were emitted from another range of its file. An undivided
/// file whose size has changed counts as corrected.
pub fn check_ranges<'a>(planned: impl Iterator<Item = &'a str>, restored: &[SplitPosition]) -> Result<()> {
    let mut by_file = BTreeMap::<_, Vec<_>>::new();
    for at in restored {
        if let Some((url, range)) = file_range(&at.split) {
            by_file.entry(url).or_default().push((range, ScanPosition::decode(&at.position)?.rows));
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
    use arrow::{
        array::{ArrayRef, AsArray as _, Int32Array},
        datatypes::Int32Type,
    };
    use datafusion::datasource::memory::MemorySourceConfig;
    use thalweg_files::digest::Digester;
    use thalweg_plan::warning_log::WarningLog;

    use super::*;

    /// Reads a file that has a byte for each row, and a new version after a restore.
    fn open(rows: &[i32], restored: Option<&[SplitPosition]>, allows_loss: bool) -> PlanReader {
        let column: ArrayRef = Arc::new(Int32Array::from(rows.to_vec()));
        let batch = RecordBatch::try_from_iter([("a", column)]).unwrap();
        let schema = batch.schema();
        let files = FileCheck::new(Digester::new(&schema, &[]).unwrap(), allows_loss);
        let plan = MemorySourceConfig::try_new_exec(&[vec![batch]], schema, None).unwrap();
        let name = format!("file:/a[0..{}]", rows.len());
        let split = PlannedSplit { name, version: u64::from(restored.is_some()), plan, partition: 0 };
        PlanReader::new(vec![split], 1, Arc::default(), restored, None, Some(files)).unwrap()
    }

    async fn take(reader: &mut PlanReader, count: usize) -> Result<Vec<i32>> {
        let mut rows = Vec::new();
        while rows.len() < count
            && let Some(event) = reader.next().await?
        {
            if let SourceEvent::Rows { batch, .. } = event {
                rows.push(batch.column(0).as_primitive::<Int32Type>().value(0));
            }
        }
        Ok(rows)
    }

    #[tokio::test]
    async fn a_changed_file_is_resumed_only_if_it_has_the_rows_that_were_read() {
        for (count, changed, expected) in [
            (2, vec![1, 2, 7], Some(vec![7])),
            (2, vec![7, 2, 3], None),
            (2, vec![1], None),
            (9, vec![1, 2, 3, 4], Some(vec![4])),
            (9, vec![0, 1, 2, 3], None),
        ] {
            let mut reader = open(&[1, 2, 3], None, false);
            take(&mut reader, count).await.unwrap();
            // A checkpoint may come before the restored reader has compared the rows.
            let saved = open(&changed, Some(&reader.positions().unwrap()), false).positions().unwrap();
            assert_eq!(take(&mut open(&changed, Some(&saved), false), 9).await.ok(), expected);
            let opted_in = take(&mut open(&changed, Some(&saved), true), 9).await.unwrap();
            assert_eq!(opted_in, expected.unwrap_or(changed));
        }
    }

    #[tokio::test]
    async fn a_position_without_hashes_resumes_with_a_warning() {
        for (bytes, position, expected, warning) in [
            (3, "2", vec![3], "resumes by row count"),
            (4, "2", vec![3], "has changed its size; going on"),
            (2, "2 end", vec![1, 2, 3], "counts as a new file"),
        ] {
            let log = WarningLog::start();
            let saved = [SplitPosition { split: format!("file:/a[0..{bytes}]"), position: position.into() }];
            assert_eq!(take(&mut open(&[1, 2, 3], Some(&saved), false), 9).await.unwrap(), expected);
            assert_eq!(log.count(warning), 1, "{warning}");
        }
    }

    fn restores(saved: &[(&str, u64)], planned: &str) -> bool {
        let position = |&(name, rows): &(&str, u64)| SplitPosition {
            split: format!("file:/{name}"),
            position: ScanPosition { rows, ..ScanPosition::default() }.encode(),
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
