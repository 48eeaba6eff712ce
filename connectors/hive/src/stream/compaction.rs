//! Finds out which rows are new after files that a stream has read were replaced.
//!
//! A compaction moves rows into new files, and others may be added before the next poll. The new files are read
//! once to find the rows with the digest of the replaced files. If there are none, rows have been changed.

use std::{collections::HashMap, ops::Range};

use futures::TryStreamExt as _;
use thalweg_connector_core::{error::Result, guarantees::LossPolicy};
use thalweg_files::file_list::{DataFile, FileReader};

use super::{
    digest::RowDigest,
    progress::{FileVersion, PartitionProgress},
};
use crate::padding::PaddedColumns;

/// Compares new files with replaced ones, by the columns that the stream reads.
pub struct CompactionCheck {
    pub files: FileReader,
    pub padded: PaddedColumns,
    pub policy: LossPolicy,
}

impl CompactionCheck {
    /// Marks the rows in a partition's new files as read if they come from its replaced files.
    pub async fn apply(
        &self,
        partition: &str,
        listed: &[DataFile],
        progress: &mut PartitionProgress,
    ) -> Result<()> {
        let versions = Vec::from_iter(listed.iter().map(FileVersion::of));
        if !progress.is_rewritten(&versions) {
            return Ok(());
        }
        let mut added = Vec::from_iter(listed.iter().filter(|file| !progress.knows(&FileVersion::of(file))));
        added.sort_by(|a, b| (a.modified_ms, &a.url).cmp(&(b.modified_ms, &b.url)));
        let mut digests = Vec::new();
        for file in &added {
            digests.push(self.digest(file, u64::MAX).await?);
        }
        let replaced = progress.forget_replaced(&versions);
        if let Some(replaced) = replaced
            && let Some(moved) = self.moved_rows(&added, &digests, replaced).await?
            && progress.skip_moved(&versions, &moved)
        {
            return Ok(());
        }
        if added.is_empty() {
            self.policy.possible(format!(
                "files of partition `{partition}` were deleted after they were read; if a compaction has moved their \
                 rows to other files, those rows are read twice"
            ));
        } else if replaced.is_none() {
            self.policy.possible(format!(
                "partition `{partition}` was rewritten, and the restored state cannot tell whether it has gained \
                 rows; its new files are skipped"
            ));
        } else {
            self.policy.found(format!(
                "partition `{partition}` was rewritten with other rows than the stream has read, so its new files \
                 can only be skipped; to read them, start the job without its state"
            ))?;
        }
        for (file, digest) in added.into_iter().zip(digests) {
            progress.skip(&FileVersion::of(file), digest);
        }
        Ok(())
    }

    /// Finds the `replaced` rows in consecutive files, or else at the start of all, where a concatenation with
    /// unread files leaves them. Returns each file with its share of them, and whether that is the whole file.
    async fn moved_rows(
        &self,
        added: &[&DataFile],
        digests: &[RowDigest],
        replaced: RowDigest,
    ) -> Result<Option<Vec<(FileVersion, RowDigest, bool)>>> {
        let whole = |index: usize| (FileVersion::of(added[index]), digests[index], true);
        if let Some(files) = consecutive(digests, replaced) {
            return Ok(Some(files.map(whole).collect()));
        }
        let mut before = RowDigest::default();
        for (index, digest) in digests.iter().enumerate() {
            let missing = replaced.rows - before.rows;
            if missing < digest.rows {
                let start = self.digest(added[index], missing).await?;
                let moved = (0..index).map(whole).chain([(FileVersion::of(added[index]), start, false)]);
                return Ok((before.plus(start) == replaced).then(|| moved.collect()));
            }
            before = before.plus(*digest);
        }
        Ok(None)
    }

    /// Returns the digest of a file's first rows.
    async fn digest(&self, file: &DataFile, rows_max: u64) -> Result<RowDigest> {
        let mut batches = self.files.read(file.clone(), 0);
        let mut digest = RowDigest::default();
        while digest.rows < rows_max
            && let Some(read) = batches.try_next().await?
        {
            let rows = (rows_max - digest.rows).min(read.batch.num_rows() as u64);
            digest =
                digest.plus(RowDigest::of(&self.padded.trim_batch(read.batch.slice(0, rows as usize))?)?);
        }
        Ok(digest)
    }
}

/// Returns the consecutive digests that add up to `wanted`.
fn consecutive(digests: &[RowDigest], wanted: RowDigest) -> Option<Range<usize>> {
    // Each start, by the running total at which its range would end.
    let mut starts = HashMap::new();
    let mut total = RowDigest::default();
    (0..=digests.len()).find_map(|end| {
        starts.insert(total.plus(wanted), end);
        let found = starts.get(&total).map(|start| *start..end);
        total = total.plus(digests.get(end).copied().unwrap_or_default());
        found
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, Int32Array, RecordBatch};

    use super::*;

    fn digest(ids: &[i32]) -> RowDigest {
        let ids: ArrayRef = Arc::new(Int32Array::from(ids.to_vec()));
        RowDigest::of(&RecordBatch::try_from_iter([("id", ids)]).unwrap()).unwrap()
    }

    #[test]
    fn compacted_rows_are_found_in_any_order_between_new_files() {
        let files = [digest(&[7, 8, 9]), digest(&[3, 1]), digest(&[2]), digest(&[4])];
        assert_eq!(consecutive(&files, digest(&[1, 2, 3])), Some(1..3));
        assert_eq!(consecutive(&files, digest(&[1, 2, 5])), None);
        assert_eq!(consecutive(&files, digest(&[])), Some(0..0));
    }
}
